//! Submits a change to the cluster metadata: validates it, then resends it until it takes effect. A
//! request can be lost in a failover, and resending it is harmless.
//!
//! The node performs the validation (`resp::support::cluster_changes`).

use crate::arguments::SafetyChecks;
use console::connect::access::Access;
use console::connect::reply::json_of;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use quartet_client::Reply;
use serde::Deserialize;
use std::time::{Duration, Instant};

/// The interval between status polls.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The interval at which the request is resent.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);
/// After this long without progress, the command reports what blocks the change.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The progress of a request.
pub(crate) enum Progress {
    Done,
    /// The cluster metadata does not show the change yet.
    Unconfirmed,
    /// The change is in progress; the text describes the remaining work.
    Pending(String),
}

/// The arguments of a `QUARTET` command that changes the cluster metadata.
pub(crate) struct AdminRequest(Vec<String>);

/// The reply to a dry run.
#[derive(Deserialize)]
struct DryRun {
    warnings: Vec<String>,
}

/// The reply to `QUARTET PLAN`.
#[derive(Debug, Deserialize)]
pub(crate) struct Moves {
    pub(crate) now: Vec<String>,
    pub(crate) next: Vec<String>,
    pub(crate) blocked: Vec<String>,
    pub(crate) paused: bool,
}

impl AdminRequest {
    pub(crate) fn new(words: &[impl AsRef<str>]) -> AdminRequest {
        AdminRequest(words.iter().map(|word| word.as_ref().to_owned()).collect())
    }

    /// Has the node validate the request, and prints its warnings.
    pub(crate) fn check(&mut self, access: &Access, checks: SafetyChecks) -> Result<(), Failure> {
        let mut words = self.0.clone();
        words.extend(checks.allow_unsafe.then(|| "UNSAFE".to_owned()));
        let reply = send(access, &[&words[..], &["DRYRUN".to_owned()]].concat())?;
        let DryRun { warnings } =
            serde_json::from_str(json_of(&accepted(reply)?).map_err(Failure::bad_input)?)
                .map_err(|error| Failure::bad_input(format!("cannot parse the node's reply: {error}")))?;
        for warning in &warnings {
            output::eprint(format_args!("warning: {warning}"));
        }
        if checks.dry_run {
            output::eprint(format_args!("dry run: the cluster would accept this; nothing was changed"));
        }
        self.0 = words;
        Ok(())
    }

    /// Resends the request periodically until `step` reports completion. Fails if it is still
    /// unconfirmed after `limit`.
    pub(crate) fn repeat(
        &self,
        access: &Access,
        limit: Option<Duration>,
        mut step: impl FnMut() -> Result<Progress, Failure>,
    ) -> Result<Exit, Failure> {
        let started = Instant::now();
        let mut sent_at = None::<Instant>;
        let mut reported = String::new();
        let mut reported_at = started;
        loop {
            if sent_at.is_none_or(|sent_at| sent_at.elapsed() >= RESEND_INTERVAL) {
                sent_at = Some(Instant::now());
                accepted(send(access, &self.0)?)?;
            }
            match step()? {
                Progress::Done => return Ok(Exit::Done),
                Progress::Unconfirmed if limit.is_some_and(|limit| started.elapsed() >= limit) => {
                    let why = "the cluster has not confirmed the change in time, and may still apply it; check `quartet doctor`, then repeat the command";
                    return Err(Failure::new(Exit::Unknown, why));
                }
                Progress::Pending(what) if what != reported => {
                    output::eprint(format_args!("{what}"));
                    reported = what;
                    reported_at = Instant::now();
                }
                _ if reported_at.elapsed() >= STALL_TIMEOUT => {
                    reported_at = Instant::now();
                    print_blockers(access)?;
                }
                _ => {}
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

fn print_blockers(access: &Access) -> Result<(), Failure> {
    let moves = moves(access)?;
    if moves.paused {
        output::eprint(format_args!("waiting: moves are paused (`quartet plan --resume`)"));
    }
    for why in &moves.blocked {
        output::eprint(format_args!("waiting: {why}"));
    }
    Ok(())
}

/// Returns the moves that are in progress, planned and blocked.
pub(crate) fn moves(access: &Access) -> Result<Moves, Failure> {
    let reply = accepted(send(access, &["PLAN".to_owned()])?)?;
    serde_json::from_str(json_of(&reply).map_err(Failure::bad_input)?)
        .map_err(|error| Failure::bad_input(format!("cannot parse the node's plan: {error}")))
}

/// Sends `QUARTET` with these arguments.
pub(crate) fn send(access: &Access, words: &[String]) -> Result<Reply, Failure> {
    let words = std::iter::once("QUARTET").chain(words.iter().map(String::as_str));
    connect::send(access, &words.map(str::as_bytes).collect::<Vec<_>>(), Retry::UntilDeadline)
}

/// The reply, unless it is an error.
pub(crate) fn accepted(reply: Reply) -> Result<Reply, Failure> {
    let Reply::Error(text) = &reply else { return Ok(reply) };
    Err(match text.split_once(' ') {
        Some(("UNSAFE", why)) => Failure::new(
            Exit::Rejected,
            format!("{why}. Nothing was changed; --allow-unsafe skips this check"),
        ),
        Some(("TRYAGAIN", why)) => Failure::new(Exit::Rejected, why),
        Some(("ERR", why)) => Failure::bad_input(why),
        _ => Failure::bad_input(text.clone()),
    })
}
