//! Checks that causal and eventual writes do not lose by mistake, and that those which lose are
//! recorded.

use super::finding::{Finding, Kind, node_list};
use super::survey::Survey;
use proto::peer::quota::FalseMatchRates;
use proto::status::Status;

/// A false match is reported from this probability on. For an origin it supersedes a write, which
/// is recorded; for a client it rejects a write that nothing else would have hindered.
const NOTABLE_FOR_ORIGINS: f64 = 1e-4;
const NOTABLE_FOR_CLIENTS: f64 = 1e-6;
/// How long dropped records are reported.
const DROPS_REPORTED_S: u64 = 3_600;

pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    let highest = |rate: fn(&FalseMatchRates) -> f64| {
        survey.statuses.values().map(|status| rate(&status.bookkeeping.false_match_rates)).fold(0.0, f64::max)
    };
    let mut report = |rate: f64, notable: f64, consequence: &str, action: &str| {
        if rate >= notable {
            let message =
                format!("the bookkeeping budget is exhausted, so up to {} of {consequence}", share(rate));
            let action =
                format!("{action}, or raise the smallest memory limit, of which the budget is an eighth");
            found.push(Kind::FalseMatches.finding([], message, action));
        }
    };
    report(
        highest(|rates| rates.origins),
        NOTABLE_FOR_ORIGINS,
        "the causal and eventual writes of a node that is out of contact are superseded by mistake",
        "reconnect that node and review `quartet conflicts --all`, or remove it, which discards the writes that only it holds",
    );
    // The filter for hints holds all recent request IDs, so its rate matters only if there are
    // hints.
    if survey.statuses.values().any(|status| status.hints > 0) {
        report(
            highest(|rates| rates.hints),
            NOTABLE_FOR_ORIGINS,
            "the hints with a request ID are superseded by mistake",
            "review `quartet conflicts --all` after the hints are resolved",
        );
    }
    report(
        highest(|rates| rates.clients),
        NOTABLE_FOR_CLIENTS,
        "the writes with a new request ID fail with `TRYAGAIN`",
        "use fewer client names, with increasing numbers",
    );
    check_files(survey, found);
}

/// A note on the writes that have lost a conflict. Each replica records the same write, so only the
/// highest count of any node is certain.
pub(super) fn lost_writes(survey: &Survey) -> Option<Finding> {
    let counts = survey.statuses.values().map(|status| status.conflict_file.recent_losses);
    let writes = match counts.max()? {
        0 => return None,
        1 => "1 acknowledged causal or eventual write was".to_owned(),
        count => format!("{count} acknowledged causal or eventual writes were"),
    };
    let message = format!("at least {writes} lost to conflicts in the last hour");
    let action = "run `quartet conflicts --all --skip-routine` to see each write and what it lost to";
    Some(Kind::WritesLost.finding([], message, action))
}

fn share(rate: f64) -> String {
    if rate >= 0.01 { format!("{:.0}%", 100.0 * rate) } else { format!("1 in {:.0}", 1.0 / rate) }
}

fn check_files(survey: &Survey, found: &mut Vec<Finding>) {
    let nodes_with = |is_affected: fn(&Status) -> bool| {
        let nodes: Vec<u64> =
            survey.statuses.values().filter(|it| is_affected(it)).map(|it| it.node).collect();
        (!nodes.is_empty()).then(|| (node_list(&nodes), nodes))
    };
    if let Some((names, nodes)) = nodes_with(|status| status.conflict_file.is_failing) {
        found.push(Kind::ConflictFileFailing.finding(
            nodes,
            format!("{names} cannot write the conflict file, so records of lost writes wait in memory"),
            "free disk space or fix the error in the node's log before you restart it",
        ));
    }
    let has_dropped =
        |status: &Status| status.conflict_file.dropped_s_ago.is_some_and(|s| s < DROPS_REPORTED_S);
    if let Some((names, nodes)) = nodes_with(has_dropped) {
        found.push(Kind::ConflictRecordsDropped.finding(
            nodes,
            format!("{names} dropped records of lost writes in the last hour, because the conflict file is full or its disk is too slow"),
            "save the remaining records with `quartet conflicts --all --json`, and look there for the keys that conflict",
        ));
    }
}
