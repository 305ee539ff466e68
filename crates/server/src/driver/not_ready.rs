//! Logs which nodes and shards a node is waiting for while it is not ready. Otherwise a start that
//! waits for peers would look like a hang.
//!
//! The first line is logged after four seconds, to allow for elections. Then one follows every ten
//! seconds: often enough to be near the end of the log, but not enough to fill a disk.

use node::core::Core;
use node::resources::status::Status;
use proto::time::{Mono, Now};
use std::time::Duration;

/// How often readiness is checked.
const GLANCE: Duration = Duration::from_secs(1);
/// How long a node may be not ready before the first line.
const PATIENCE: Duration = Duration::from_secs(4);
/// From one line to the next.
const BETWEEN_LINES: Duration = Duration::from_secs(10);
/// The maximum number of nodes listed in a line.
const NAMED_NODES: usize = 7;

/// Since when a node is not ready, and whether that was logged.
#[derive(Debug)]
pub(crate) struct Unready {
    next_glance: Mono,
    /// When the next line is due; `None` while the node is ready.
    next_line: Option<Mono>,
    has_told: bool,
}

impl Unready {
    /// For a node that has just started.
    pub(crate) fn new(now: Mono) -> Unready {
        Unready { next_glance: now + GLANCE, next_line: Some(now + PATIENCE), has_told: false }
    }

    /// Checks readiness once a second. Returns whether it is time to call [`log_reasons`].
    pub(crate) fn look(&mut self, core: &Core, now: Now) -> bool {
        if now.mono < self.next_glance {
            return false;
        }
        self.next_glance = now.mono + GLANCE;
        let word = self.judge(core.is_ready(), now.mono);
        if word == Word::Ready {
            tracing::info!("ready again: every shard has a reachable leader");
        }
        word == Word::Waits
    }

    fn judge(&mut self, is_ready: bool, now: Mono) -> Word {
        if is_ready {
            self.next_line = None;
            return if std::mem::take(&mut self.has_told) { Word::Ready } else { Word::Nothing };
        }
        if now < *self.next_line.get_or_insert(now + PATIENCE) {
            return Word::Nothing;
        }
        (self.next_line, self.has_told) = (Some(now + BETWEEN_LINES), true);
        Word::Waits
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Word {
    Nothing,
    Waits,
    Ready,
}

/// Logs why a node is not ready.
pub(crate) fn tell(status: &Status) {
    tracing::warn!("{}", waits_for(status));
}

/// Why a node that is not yet a voter in this many groups is not ready.
pub(crate) fn taking_over(groups: usize) -> String {
    format!("it is not yet a voter in {groups} of the groups that it is taking over (see `quartet plan`)")
}

/// Why a node is not ready, as far as its status shows it.
fn waits_for(status: &Status) -> String {
    let unheard: Vec<String> = status
        .nodes
        .iter()
        .filter(|node| matches!(node.state, "never heard" | "silent") && node.replaced_by.is_none())
        .map(|node| format!("node {} at {}", node.id, node.peer))
        .collect();
    let leaderless = status.shards.iter().filter(|shard| shard.leader.is_none()).count();
    let mut reasons = Vec::new();
    if !unheard.is_empty() {
        let more = unheard.len().saturating_sub(NAMED_NODES);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let named = &unheard[..unheard.len().min(NAMED_NODES)];
        reasons.push(format!("it cannot reach {}{more}", named.join(", ")));
    }
    if leaderless > 0 {
        reasons.push(format!("it sees no leader for {leaderless} of {} shards", status.shards.len()));
    }
    if status.rebuilding > 0 {
        reasons.push(format!("{} of its replicas are being rebuilt from snapshots", status.rebuilding));
    }
    if status.taking_over > 0 {
        reasons.push(taking_over(status.taking_over));
    }
    if reasons.is_empty() {
        reasons.push("a failover is in progress".to_owned());
    }
    let advice =
        if unheard.is_empty() { "" } else { "; start those nodes, or check the network" };
    format!("this node is not ready: {}{advice}", reasons.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_waits_says_so_every_ten_seconds_and_no_more() {
        let at = |seconds: u64| Mono::default() + Duration::from_secs(seconds);
        let mut unready = Unready::new(at(0));
        let mut words = |from: u64, to: u64, is_ready: bool| -> Vec<u64> {
            (from..to).filter(|second| unready.judge(is_ready, at(*second)) != Word::Nothing).collect()
        };
        assert_eq!(words(1, 30, false), [4, 14, 24]);
        assert_eq!(words(30, 40, true), [30], "recovery is logged once");
        assert_eq!(words(40, 43, false), [0; 0], "an election");
        assert_eq!(words(43, 60, true), [0; 0]);
        assert_eq!(words(60, 70, false), [64], "it waits again");
    }
}
