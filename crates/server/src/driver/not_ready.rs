//! Logs which nodes and shards a node is waiting for while it is not ready. Otherwise a start that
//! waits for peers would look like a hang.
//!
//! The first line is logged after four seconds, to allow for elections. Then one follows every ten
//! seconds: often enough to be near the end of the log, but not enough to fill a disk.

use node::Core;
use proto::peer::versions::Versions;
use proto::status::Status;
use proto::time::{Mono, Now};
use std::time::Duration;

/// How often readiness is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node may be not ready before the first line.
const FIRST_LOG_DELAY: Duration = Duration::from_secs(4);
/// From one line to the next.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The maximum number of nodes listed in a line.
const NAMED_NODES: usize = 7;

/// Since when a node is not ready, and whether that was logged.
#[derive(Debug)]
pub(crate) struct Unready {
    next_poll: Mono,
    /// When the next line is due; `None` while the node is ready.
    next_line: Option<Mono>,
    has_logged: bool,
}

impl Unready {
    /// For a node that has just started.
    pub(crate) fn new(now: Mono) -> Unready {
        Unready { next_poll: now + POLL_INTERVAL, next_line: Some(now + FIRST_LOG_DELAY), has_logged: false }
    }

    /// Checks readiness once a second. Returns whether it is time to call [`log_reasons`].
    pub(crate) fn poll(&mut self, core: &Core, now: Now) -> bool {
        if now.mono < self.next_poll {
            return false;
        }
        self.next_poll = now.mono + POLL_INTERVAL;
        let report = self.update(core.is_ready(), now.mono);
        if report == Report::Ready {
            tracing::info!("ready again: every shard has a reachable leader");
        }
        report == Report::Waits
    }

    fn update(&mut self, is_ready: bool, now: Mono) -> Report {
        if is_ready {
            self.next_line = None;
            return if std::mem::take(&mut self.has_logged) { Report::Ready } else { Report::Nothing };
        }
        if now < *self.next_line.get_or_insert(now + FIRST_LOG_DELAY) {
            return Report::Nothing;
        }
        self.next_line = Some(now + LOG_INTERVAL);
        self.has_logged = true;
        Report::Waits
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Report {
    Nothing,
    Waits,
    Ready,
}

/// Logs why a node is not ready.
pub(crate) fn log_reasons(status: &Status) {
    tracing::warn!("{}", waits_for(status));
}

/// Why a node is not ready while the cluster's protocol version is too old.
const AWAITS_PROTOCOL: &str = "it has not reached a quorum since the cluster was created or upgraded";

/// Why a node is not ready although its peers are.
const STUCK: &str = "it cannot apply entries, because its disk is full or hung";

/// Why a node that is not yet a voter in this many groups is not ready.
fn taking_over(groups: usize) -> String {
    format!("it is not yet a voter in {groups} of the groups that it is taking over (see `quartet plan`)")
}

/// Why a node that is behind in this many groups is not ready.
fn catching_up(groups: usize) -> String {
    format!("it has not caught up in {groups} of its groups since its start")
}

/// Why a node fails a readiness probe.
pub(crate) fn reason(core: &Core) -> String {
    match (core.taking_over(), core.catching_up()) {
        _ if core.is_stuck() => format!("this node is not ready: {STUCK}"),
        (0, 0) if core.awaits_protocol() => format!("this node is not ready: {AWAITS_PROTOCOL}"),
        (0, 0) => "a shard has no known leader, or this node has not caught up".to_owned(),
        (0, groups) => format!("this node is not ready: {}", catching_up(groups)),
        (groups, _) => format!("this node is not ready: {}", taking_over(groups)),
    }
}

/// Why a node is not ready, as far as its status shows it.
fn waits_for(status: &Status) -> String {
    let unreachable: Vec<String> = status
        .nodes
        .iter()
        .filter(|node| matches!(node.state.as_str(), "never heard" | "silent") && node.replaced_by.is_none())
        .map(|node| format!("node {} at {}", node.id, node.peer))
        .collect();
    let leaderless = status.shards.iter().filter(|shard| shard.leader.is_none()).count();
    let mut reasons = Vec::new();
    if !unreachable.is_empty() {
        let more = unreachable.len().saturating_sub(NAMED_NODES);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let named = &unreachable[..unreachable.len().min(NAMED_NODES)];
        reasons.push(format!("it cannot reach {}{more}", named.join(", ")));
    }
    if status.health.is_stuck {
        reasons.push(STUCK.to_owned());
    }
    if leaderless > 0 {
        reasons.push(format!("it sees no leader for {leaderless} of {} shards", status.shards.len()));
    }
    if status.rebuilding > 0 {
        reasons.push(format!("{} of its replicas are being rebuilt from snapshots", status.rebuilding));
    }
    if status.taking_over > 0 {
        reasons.push(taking_over(status.taking_over));
    } else if status.catching_up > 0 {
        reasons.push(catching_up(status.catching_up));
    }
    if status.protocol < Versions::OURS.oldest {
        reasons.push(AWAITS_PROTOCOL.to_owned());
    }
    if reasons.is_empty() {
        reasons.push("a failover is in progress".to_owned());
    }
    let advice = if unreachable.is_empty() { "" } else { "; start those nodes, or check the network" };
    format!("this node is not ready: {}{advice}", reasons.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_node_logs_every_ten_seconds() {
        let at = |seconds: u64| Mono::default() + Duration::from_secs(seconds);
        let mut unready = Unready::new(at(0));
        let mut logged_at = |from: u64, to: u64, is_ready: bool| -> Vec<u64> {
            (from..to).filter(|second| unready.update(is_ready, at(*second)) != Report::Nothing).collect()
        };
        assert_eq!(logged_at(1, 30, false), [4, 14, 24]);
        assert_eq!(logged_at(30, 40, true), [30], "recovery is logged once");
        assert_eq!(logged_at(40, 43, false), [0; 0], "an election");
        assert_eq!(logged_at(43, 60, true), [0; 0]);
        assert_eq!(logged_at(60, 70, false), [64], "it waits again");
    }
}
