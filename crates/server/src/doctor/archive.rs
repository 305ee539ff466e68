//! Checks that a cluster which expects an archiver has a recent restorable time, and that its time,
//! by which a restore chooses a state, is that of the clocks.
//!
//! Invariant: a missing report is never taken for health, beyond the time that it may need.

use super::Survey;
use super::finding::{Finding, Kind};
use proto::status::ProcessStatus;

/// An idle cluster's archive advances once a minute, so this allows for a few missed objects. A new
/// archiver has as long for its first base.
const MAX_AGE_S: u64 = 180;
/// A running archiver finds a node within this time after the node's start.
const FIRST_CALL_S: u64 = 30;
/// A restored cluster often serves only to copy some keys back, and needs no archiver for that.
const RESTORED_GRACE_S: u64 = 3_600;
/// Cluster time may be ahead of the clocks by this much.
const MAX_AHEAD_MS: i64 = 5_000;

const RETIRE: &str = "if the cluster needs no archive any more, run `quartet settings --archive off`";

pub(super) fn check(survey: &Survey) -> impl Iterator<Item = Finding> {
    behind(survey).into_iter().chain(time_ahead(survey))
}

/// The note for a cluster that was restored a short while ago.
pub(super) fn awaited(survey: &Survey) -> Option<Finding> {
    let message = "the cluster was restored from one that had an archive, and has no archiver yet";
    let action = format!(
        "start `quartet backup --follow`, or this becomes a warning an hour after the restore; {RETIRE}"
    );
    is_newly_restored(survey).then(|| Kind::ArchiverAwaited.finding(Vec::new(), message, action))
}

fn is_newly_restored(survey: &Survey) -> bool {
    let age_s = survey.statuses.values().find_map(|status| status.archive?.restored_age_s);
    age_s.is_some_and(|age_s| age_s < RESTORED_GRACE_S)
}

fn behind(survey: &Survey) -> Option<Finding> {
    let processes: Vec<&ProcessStatus> = survey
        .statuses
        .values()
        .filter(|status| status.archive.is_some())
        .map(|status| &status.process)
        .collect();
    let restorable_age_s = processes.iter().filter_map(|process| process.restorable_age_s).min();
    let archiver_age_s = processes.iter().filter_map(|process| process.archiver_age_s).max();
    let uptime_s = processes.iter().map(|process| process.uptime_s).max()?;
    let message = match (restorable_age_s, archiver_age_s) {
        (Some(age_s), _) if age_s > MAX_AGE_S => {
            format!(
                "the archive's latest restorable time is {age_s} s old; later writes could not be restored"
            )
        }
        (None, Some(age_s)) if age_s > MAX_AGE_S => {
            format!("the archive has no restorable time, although an archiver first called {age_s} s ago")
        }
        (None, None) if uptime_s > FIRST_CALL_S && !is_newly_restored(survey) => {
            "the cluster expects an archiver, but none has called since the nodes started".to_owned()
        }
        _ => return None,
    };
    let action = format!("check that `quartet backup --follow` is running, and read its output; {RETIRE}");
    Some(Kind::ArchiveBehind.finding(Vec::new(), message, action))
}

/// A node whose own clock is wrong cannot tell.
fn time_ahead(survey: &Survey) -> Option<Finding> {
    let with_good_clocks = survey.statuses.values().filter(|status| status.clock == "ok");
    let ahead_ms = with_good_clocks.map(|status| status.time_ahead_ms.unwrap_or(0)).min()?;
    let message = format!(
        "the cluster's time is {} s ahead of the nodes' clocks, which were set back; the nodes convert the times in commands and replies, but an expiry that was set before the clocks went wrong comes early by up to that much",
        ahead_ms / 1_000
    );
    let action = "set the expiries of older keys again where they must be exact, and keep the clocks synchronized; the difference shrinks by 6 minutes an hour";
    (ahead_ms > MAX_AHEAD_MS).then(|| Kind::TimeAhead.finding(Vec::new(), message, action))
}
