//! Checks of the members: whether they are up and were inspected, their links, clocks
//! and versions.

use super::finding::{Finding, Kind, Severity};
use super::survey::Survey;
use proto::status::NodeStatus;
use std::collections::BTreeSet;

const DISCARDS: &str = "which discards the causal and eventual writes that only it holds";

/// `found` must have the findings about groups already.
pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    readiness(survey, found);
    presence(survey, found);
    links(survey, found);
    clocks(survey, found);
    super::versions::mixed(survey, found);
    if survey.first().moves_paused {
        let message = "moves are paused, so lost replicas are not replaced";
        found.push(Kind::MovesPaused.finding([], message, "run `quartet plan --resume`"));
    }
}

/// Nodes that are not ready, for a reason that no other finding gives.
fn readiness(survey: &Survey, found: &mut Vec<Finding>) {
    if found.iter().any(|finding| finding.severity == Severity::Critical) {
        return;
    }
    for status in survey
        .statuses
        .values()
        .filter(|status| !status.ready && status.rebuilding == 0 && !status.health.is_stuck)
    {
        found.push(Kind::NodeNotReady.finding(
            [status.node],
            format!("node {} is not ready", status.node),
            "wait a few seconds; if this persists, check its log for the reason",
        ));
    }
}

fn presence(survey: &Survey, found: &mut Vec<Finding>) {
    let members = &survey.first().nodes;
    for member @ NodeStatus { id, state, peer, .. } in members {
        let absence =
            if state == "never heard" { "has not responded yet".to_owned() } else { format!("is {state}") };
        if member.is_up() {
            if !survey.statuses.contains_key(id) {
                let why = survey.errors.get(id).map_or("it was not queried", String::as_str);
                found.push(Kind::NodeNotInspected.finding(
                    [*id],
                    format!("node {id} is up, but its state is unknown: {why}"),
                    "run `quartet doctor` on a machine that reaches its client port",
                ));
            }
        } else if member.leaving == "removed" {
            // Stored metadata can list a removed node that has no replicas.
            if member.replicas > 0 {
                found.push(Kind::NodeDown.finding(
                    [*id],
                    format!(
                        "node {id} was removed, and {} of its replicas are not replaced yet",
                        member.replicas
                    ),
                    "`quartet plan` shows the moves; if there are none, add a node with --join",
                ));
            }
        } else if let Some(new) = member.replaced_by {
            found.push(Kind::NodeReplaced.finding(
                [*id],
                format!("node {id} {absence}, and node {new} now has its address {peer}"),
                format!(
                    "unless its data directory can be brought back, it can be removed: `quartet remove {id} --force`, {DISCARDS}"
                ),
            ));
        } else if member.is_deaf {
            found.push(Kind::NodeDown.finding(
                [*id],
                format!("the network works in only one direction: node {id} is running, but receives nothing from node {}", survey.first().node),
                "check the firewalls and routes between their peer ports",
            ));
        } else {
            found.push(Kind::NodeDown.finding(
                [*id],
                format!("node {id} {absence}"),
                format!(
                    "start it, or run `quartet remove {id} --force` if it is permanently lost, {DISCARDS}"
                ),
            ));
        }
    }
}

/// Pairs of nodes that are both up, and have no direct link.
fn links(survey: &Survey, found: &mut Vec<Finding>) {
    let mut pairs = BTreeSet::new();
    for status in survey.statuses.values() {
        let others =
            status.nodes.iter().filter(|other| other.id != status.node && survey.first().is_up(other.id));
        for other in others.filter(|other| other.via.is_some() || !other.is_up()) {
            pairs.insert((status.node.min(other.id), status.node.max(other.id)));
        }
    }
    if let Some((a, b)) = pairs.first() {
        let more = match pairs.len() {
            1 => String::new(),
            count => format!(" ({count} links are down in all)"),
        };
        let is_lossy = |at: &u64, to: &u64| {
            survey.statuses.get(at).and_then(|it| it.member(*to)).is_some_and(|it| it.is_link_lossy)
        };
        let state = if is_lossy(a, b) || is_lossy(b, a) {
            "bypass their direct link, which has been losing packets"
        } else {
            "have no direct link"
        };
        found.push(Kind::LinkDown.finding(
            pairs.iter().flat_map(|(a, b)| [*a, *b]).collect::<BTreeSet<u64>>(),
            format!("nodes {a} and {b} {state}{more}"),
            "check the network between their peer ports",
        ));
    }
}

fn clocks(survey: &Survey, found: &mut Vec<Finding>) {
    let action = "set the time, and keep it synchronized with NTP";
    for member in survey.first().nodes.iter().filter(|member| member.clock_ahead_ms.is_some()) {
        let message = format!("the clock of node {} is wrong", member.id);
        found.push(Kind::ClockWrong.finding([member.id], message, action));
    }
    if survey.first().clock == "disputed" {
        found.push(Kind::ClockWrong.finding(
            [],
            "the clocks of the nodes differ, and no majority agrees",
            action,
        ));
    }
}
