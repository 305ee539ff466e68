//! Reports how old the restorable time of an archive is.

use super::Survey;
use super::finding::{Finding, Kind};

/// An idle cluster's archive advances once a minute, so this allows for a few missed objects.
const MAX_AGE_S: u64 = 180;

pub(super) fn check(survey: &Survey) -> Option<Finding> {
    let age_s = survey.statuses.values().filter_map(|status| status.process.restorable_age_s).min()?;
    if age_s <= MAX_AGE_S {
        return None;
    }
    let message =
        format!("the archive's latest restorable time is {age_s} s old; later writes could not be restored");
    let action = "check that `quartet backup --follow` is running, and read its output; if you have stopped it permanently, this warning ends when the nodes have restarted";
    Some(Kind::ArchiveBehind.finding(Vec::new(), message, action))
}
