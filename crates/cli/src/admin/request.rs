//! Submits a change to the cluster metadata: validates it, then resends it until it takes effect. A
//! request can be lost in a failover, and resending it is harmless.
//!
//! The node performs the validation (`server::frontends::cluster_changes`).

use crate::connect::access::Access;
use crate::arguments::Checks;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
use crate::connect::{self, Kind};
use crate::connect::reply::json_of;
use client::Reply;
use serde::Deserialize;
use std::time::{Duration, Instant};

/// The interval between status polls.
pub(crate) const PAUSE: Duration = Duration::from_millis(200);
/// The interval at which the request is resent.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// After this long without progress, the command reports what blocks the change.
const PATIENCE: Duration = Duration::from_secs(5);

/// The progress of a request.
pub(crate) enum Step {
    Over,
    /// The cluster metadata does not show the change yet.
    Unconfirmed,
    /// The change is in progress; the text describes the remaining work.
    Waits(String),
}

/// The arguments of a `QUARTET` command that changes the cluster metadata.
pub(crate) struct Order(Vec<String>);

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
    /// Older nodes omit this.
    #[serde(default)]
    pub(crate) blocked: Vec<String>,
    pub(crate) paused: bool,
}

impl Order {
    pub(crate) fn new(words: &[impl AsRef<str>]) -> Order {
        Order(words.iter().map(|word| word.as_ref().to_owned()).collect())
    }

    /// Has the node validate the request, and prints its warnings. Returns false if the node is too
    /// old to validate requests.
    pub(crate) fn check(&mut self, access: &Access, checks: Checks) -> Result<bool, Failure> {
        let mut words = self.0.clone();
        words.extend(checks.allow_unsafe.then(|| "UNSAFE".to_owned()));
        let reply = ask(access, &[&words[..], &["DRYRUN".to_owned()]].concat())?;
        if matches!(&reply, Reply::Error(text) if text.starts_with("ERR use QUARTET MEMBER")) {
            return match checks.dry_run {
                true => Err(Failure::bad_input("this node is too old for --dry-run; upgrade it first")),
                false => Ok(false),
            };
        }
        let DryRun { warnings } =
            serde_json::from_str(json_of(&accepted(reply)?).map_err(Failure::bad_input)?)
                .map_err(|error| Failure::bad_input(format!("cannot parse the node's reply: {error}")))?;
        warnings.iter().for_each(|warning| output::say(format_args!("warning: {warning}")));
        if checks.dry_run {
            output::say(format_args!("dry run: the cluster would accept this; nothing was changed"));
        }
        self.0 = words;
        Ok(true)
    }

    /// Resends the request periodically until `step` reports completion. Fails if it is still
    /// unconfirmed after `limit`.
    pub(crate) fn repeat(
        &self,
        access: &Access,
        limit: Option<Duration>,
        mut step: impl FnMut() -> Result<Step, Failure>,
    ) -> Result<Exit, Failure> {
        let begun = Instant::now();
        let (mut asked, mut told, mut told_at) = (None::<Instant>, String::new(), begun);
        loop {
            if asked.is_none_or(|asked| asked.elapsed() >= ASK_AGAIN) {
                asked = Some(Instant::now());
                accepted(ask(access, &self.0)?)?;
            }
            match step()? {
                Step::Over => return Ok(Exit::Done),
                Step::Unconfirmed if limit.is_some_and(|limit| begun.elapsed() >= limit) => {
                    let why = "the cluster has not confirmed the change in time, and may still apply it; check `quartet doctor`, then repeat the command";
                    return Err(Failure::new(Exit::Unknown, why));
                }
                Step::Waits(what) if what != told => {
                    output::say(format_args!("{what}"));
                    (told, told_at) = (what, Instant::now());
                }
                _ if told_at.elapsed() >= PATIENCE => {
                    told_at = Instant::now();
                    tell_obstacles(access)?;
                }
                _ => {}
            }
            std::thread::sleep(PAUSE);
        }
    }
}

fn tell_obstacles(access: &Access) -> Result<(), Failure> {
    let moves = moves(access)?;
    if moves.paused {
        output::say(format_args!("waiting: moves are paused (`quartet plan --resume`)"));
    }
    moves.blocked.iter().for_each(|why| output::say(format_args!("waiting: {why}")));
    Ok(())
}

/// Returns the moves that are in progress, planned and blocked.
pub(crate) fn moves(access: &Access) -> Result<Moves, Failure> {
    let reply = accepted(ask(access, &["PLAN".to_owned()])?)?;
    serde_json::from_str(json_of(&reply).map_err(Failure::bad_input)?)
        .map_err(|error| Failure::bad_input(format!("cannot parse the node's plan: {error}")))
}

/// Sends `QUARTET` with these arguments.
pub(crate) fn ask(access: &Access, words: &[String]) -> Result<Reply, Failure> {
    let words = std::iter::once("QUARTET").chain(words.iter().map(String::as_str));
    connect::ask(access, &words.map(str::as_bytes).collect::<Vec<_>>(), Kind::Question)
}

/// The reply, unless it is an error.
pub(crate) fn accepted(reply: Reply) -> Result<Reply, Failure> {
    let Reply::Error(text) = &reply else { return Ok(reply) };
    Err(match text.split_once(' ') {
        Some(("UNSAFE", why)) => Failure::new(
            Exit::Refused,
            format!("{why}. Nothing was changed; --allow-unsafe skips this check"),
        ),
        Some(("TRYAGAIN", why)) => Failure::new(Exit::Refused, why),
        Some(("ERR", why)) => Failure::bad_input(why),
        _ => Failure::bad_input(text.clone()),
    })
}
