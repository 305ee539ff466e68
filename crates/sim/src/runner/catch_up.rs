//! The one case in which the liveness phase waits for clocks (`docs/reference/guarantees.md`,
//! "Clocks").
//!
//! A shard with one replica may have been written by a clock that was ahead. Other nodes do not
//! follow the time of a single node, so sessions that have seen it get `BEHIND` or `UNKNOWN` at
//! their shards. This outlasts healing: the time of a log never goes back, and runs only a tenth
//! slower until the clocks have caught up.
//!
//! The liveness timeout starts when that state ends, or when it should have ended if that is
//! earlier. So a cluster that never catches up still fails.

use crate::checkers::excuses::Excuse;
use crate::world::World;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use proto::limits::MAX_CLOCK_OFFSET_MS;

/// How long a node waits before it reacts to clocks that differ from its time.
const REACTION_NS: u64 = 5 * SECOND;
/// How much slower its time runs afterwards, in parts per million.
const SLOWDOWN_PPM: u64 = 100_000;

/// The wall clock of a node and the commit times of its shards, in milliseconds.
#[derive(Clone, Copy, Debug)]
struct NodeTimes {
    wall_ms: u64,
    /// The newest commit time of any shard on the node.
    newest_ms: u64,
    /// The newest commit time of a shard that has no other replica.
    unreplicated_ms: u64,
}

/// How far a shard with one replica is ahead of the clocks, in milliseconds. `None` unless it is at
/// a time that no other node has reached and that some node must reject.
pub(crate) fn unshared_lead_ms(world: &World) -> Option<u64> {
    let nodes = world.machines.iter().filter_map(|machine| {
        let now = machine.clocks.now(world.now());
        let mut times = NodeTimes { wall_ms: now.wall_ms, newest_ms: 0, unreplicated_ms: 0 };
        for shard in machine.core()?.status(now).shards {
            let Some(local) = shard.local else { continue };
            times.newest_ms = times.newest_ms.max(local.applied_at_ms);
            if shard.replicas.len() == 1 {
                times.unreplicated_ms = times.unreplicated_ms.max(local.applied_at_ms);
            }
        }
        Some(times)
    });
    lead_ms(nodes.collect())
}

fn lead_ms(mut nodes: Vec<NodeTimes>) -> Option<u64> {
    nodes.sort_by_key(|node| node.newest_ms);
    let (ahead, others) = nodes.split_last()?;
    let wall_ms = others.iter().map(|node| node.wall_ms).min()?;
    // All nodes follow a time that two of them have reached.
    let shared_ms = wall_ms.max(others.last()?.newest_ms);
    (ahead.unreplicated_ms > shared_ms + MAX_CLOCK_OFFSET_MS).then(|| ahead.unreplicated_ms - wall_ms)
}

/// The deadline of one wait for convergence.
pub(crate) struct Deadline {
    began: Instant,
    timeout_ns: u64,
    drift_ppm: u64,
    largest_lead_ms: u64,
    /// When the clocks must have caught up with the largest lead.
    catch_up_due: Instant,
    /// When a lead was last observed.
    last_lead: Instant,
}

impl Deadline {
    /// A deadline `timeout_ns` after `began`. Monotonic clocks are off by up to `drift_ppm`.
    pub(crate) fn new(began: Instant, timeout_ns: u64, drift_ppm: u64) -> Deadline {
        Deadline { began, timeout_ns, drift_ppm, largest_lead_ms: 0, catch_up_due: began, last_lead: began }
    }

    /// Records a result of [`unshared_lead_ms`].
    pub(crate) fn observe(&mut self, now: Instant, lead_ms: Option<u64>) {
        Excuse::ClockLead.applies(lead_ms.is_some());
        let Some(lead_ms) = lead_ms else { return };
        self.last_lead = now;
        // An idle shard shows the full lead only with its next entry. Growth after the normal
        // timeout does not count, so that every run ends.
        if lead_ms > self.largest_lead_ms && now < self.began.after(self.timeout_ns) {
            let gain_ppm = SLOWDOWN_PPM.saturating_sub(self.drift_ppm).max(1);
            let catch_up_ns = (lead_ms * 1_000_000 / gain_ppm).saturating_mul(MILLISECOND);
            self.largest_lead_ms = lead_ms;
            self.catch_up_due = now.after(REACTION_NS).after(catch_up_ns);
        }
    }

    /// When the cluster must have converged.
    pub(crate) fn at(&self) -> Instant {
        self.last_lead.min(self.catch_up_due).after(self.timeout_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WALL_MS: u64 = 1_000_000;

    fn unreplicated(ahead_ms: u64) -> NodeTimes {
        NodeTimes { wall_ms: WALL_MS, newest_ms: WALL_MS + ahead_ms, unreplicated_ms: WALL_MS + ahead_ms }
    }

    #[test]
    fn only_a_time_that_other_nodes_reject_is_a_lead() {
        assert_eq!(lead_ms(vec![unreplicated(17_000), unreplicated(0)]), Some(17_000));
        assert_eq!(lead_ms(vec![unreplicated(9_000), unreplicated(17_000), unreplicated(0)]), Some(17_000));
        assert_eq!(lead_ms(vec![unreplicated(MAX_CLOCK_OFFSET_MS), unreplicated(0)]), None);
        assert_eq!(lead_ms(vec![unreplicated(17_000)]), None, "a single node");
        let two_witnesses = vec![unreplicated(17_000), unreplicated(17_000), unreplicated(0)];
        assert_eq!(lead_ms(two_witnesses), None);
        let replicated = NodeTimes { unreplicated_ms: 0, ..unreplicated(17_000) };
        assert_eq!(lead_ms(vec![replicated, unreplicated(0)]), None);
    }

    /// The second at which a 60 s timeout expires, given the lead at each second.
    fn expiry(lead_ms: impl Fn(u64) -> Option<u64>) -> Option<u64> {
        let mut deadline = Deadline::new(Instant(0), 60 * SECOND, 0);
        (0..10_000).find(|second| {
            let now = Instant(second * SECOND);
            deadline.observe(now, lead_ms(*second));
            now >= deadline.at()
        })
    }

    #[test]
    fn the_timeout_starts_when_the_clocks_have_caught_up() {
        assert_eq!(expiry(|_| None), Some(60));
        assert_eq!(expiry(|second| (second <= 20).then_some(17_000)), Some(20 + 60));
    }

    #[test]
    fn the_timeout_expires_if_the_clocks_never_catch_up() {
        assert_eq!(expiry(|_| Some(17_000)), Some(5 + 170 + 60));
        assert_eq!(expiry(|second| Some(1_000 * (second + 1))), Some(59 + 5 + 600 + 60));
    }
}
