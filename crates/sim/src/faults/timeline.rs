//! When the faults of a run occurred, as an operator could have logged it. Actors use this to tell
//! what their requests were promised.
//!
//! The cluster is *healthy* while no fault affects a node, its links lose nothing, and all nodes
//! have been ready for a while.
//!
//! Invariant: it contains nothing about any key. Of requests, it has only how long the slow ones
//! took, as their clients have measured it.

use crate::world::World;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::wires::PIECE_NS;
use std::ops::Range;

/// How long ready nodes may take to restore their links, replace a leader and deliver a backlog.
const RECOVERY_NS: u64 = SECOND;
/// How long a healthy cluster may take to resolve a write, and to inform every node of it.
const SPREAD_NS: u64 = 600 * MILLISECOND;
/// Both grow by this many times the latency of a link.
const HOPS: u64 = 10;
/// Half of the default deadline, on a clock that may be fast.
pub(crate) const WAIT_NS: u64 = 990 * MILLISECOND;
const NEVER: Instant = Instant(u64::MAX);

/// The periods in which a condition held.
#[derive(Clone, Default)]
struct Periods(Vec<Range<Instant>>);

impl Periods {
    fn observe(&mut self, now: Instant, holds: bool) {
        match self.0.last_mut().filter(|last| last.end == NEVER) {
            Some(last) if !holds => last.end = now,
            None if holds => self.0.push(now..NEVER),
            _ => {}
        }
    }

    fn around(&self, from: Instant, to: Instant) -> Option<Range<Instant>> {
        self.0.iter().find(|period| period.start <= from && to < period.end).cloned()
    }
}

#[derive(Clone, Default)]
struct Node {
    running: Periods,
    isolated: Periods,
    /// The strong requests that succeeded only after half of the default deadline.
    long_waits: Vec<Range<Instant>>,
}

/// The faults of a run so far.
#[derive(Default)]
pub(crate) struct Timeline {
    nodes: Vec<Node>,
    faultless: Periods,
    rules_since: Option<Instant>,
    has_undated_writes: bool,
    skew_ns: u64,
    travel_ns: u64,
}

impl Timeline {
    /// Whether some shard has had too little memory for the times of its compacted writes.
    pub(crate) fn has_undated_writes(&self) -> bool {
        self.has_undated_writes
    }

    /// Whether the cluster was healthy all this time.
    pub(crate) fn is_healthy(&self, from: Instant, to: Instant) -> bool {
        self.healthy().any(|period| period.start <= from && to < period.end)
    }

    /// Whether it was healthy for `span_ns` without a break, at some point of this time.
    pub(crate) fn was_healthy_for(&self, span_ns: u64, from: Instant, to: Instant) -> bool {
        self.healthy().any(|period| period.start.max(from).after(span_ns) <= period.end.min(to))
    }

    fn healthy(&self) -> impl Iterator<Item = Range<Instant>> {
        self.faultless.0.iter().map(|period| period.start.after(RECOVERY_NS + self.travel_ns)..period.end)
    }

    /// How long a healthy cluster may take to resolve a write, and to inform every node of it.
    pub(crate) fn spread_ns(&self) -> u64 {
        SPREAD_NS + self.travel_ns
    }

    /// The largest difference between two wall clocks.
    pub(crate) fn skew_ns(&self) -> u64 {
        self.skew_ns
    }

    /// Whether a node's process ended in this time.
    pub(crate) fn has_restarted(&self, node: usize, from: Instant, to: Instant) -> bool {
        self.nodes[node].running.0.iter().any(|period| (from..=to).contains(&period.end))
    }

    /// The period without any link of this node that includes all this time.
    pub(crate) fn isolation(&self, node: usize, from: Instant, to: Instant) -> Option<Range<Instant>> {
        self.nodes[node].isolated.around(from, to)
    }

    /// Records a strong request through this node that has succeeded.
    pub(crate) fn note_strong_request(&mut self, node: usize, sent: Instant, ended: Instant) {
        if let Some(node) = self.nodes.get_mut(node)
            && sent.after(WAIT_NS) <= ended
        {
            node.long_waits.push(sent..ended);
        }
    }

    /// Whether a request through this node had waited for half of its deadline by this time, and
    /// the cluster has not been healthy since.
    pub(crate) fn has_waited_in_vain(&self, node: usize, at: Instant) -> bool {
        let mut waits = self.nodes[node].long_waits.iter();
        waits.any(|wait| wait.start.after(WAIT_NS) <= at && !self.was_healthy_for(1, wait.end, at))
    }

    /// Whether all nodes of the new cluster had enabled a supported protocol by this time, and all
    /// shards had logged its rules.
    pub(crate) fn has_rules(&self, at: Instant) -> bool {
        self.rules_since.is_some_and(|since| since <= at)
    }

    /// Records the beginning of a fault, which may be too short for any observation.
    pub(super) fn interrupt(&mut self, now: Instant) {
        self.faultless.observe(now, false);
    }
}

#[cfg(test)]
impl Timeline {
    /// Three nodes with exact clocks, of which the last is isolated in this period.
    pub(crate) fn with_partition(cut: Range<Instant>) -> Timeline {
        let faultless = Periods(vec![Instant(0)..cut.start, cut.end..NEVER]);
        let mut nodes = vec![Node::default(); 3];
        nodes[2].isolated.0.push(cut);
        Timeline { nodes, faultless, rules_since: Some(Instant(0)), ..Timeline::default() }
    }
}

impl World {
    /// Starts the timeline. Worlds without actors have none.
    pub(crate) fn begin_timeline(&mut self) {
        let nodes = vec![Node::default(); self.nodes()];
        let travel_ns = HOPS * self.params.network.latency_ns;
        self.timeline.replace(Timeline { nodes, travel_ns, ..Timeline::default() });
        self.poll_presence();
    }

    /// Adds the present moment to the timeline.
    pub(crate) fn extend_timeline(&self) {
        let mut timeline = self.timeline.borrow_mut();
        let now = self.now();
        let nodes = 0..self.nodes();
        if timeline.nodes.is_empty() {
            return;
        }
        for (node, periods) in timeline.nodes.iter_mut().enumerate() {
            let is_cut = |peer| self.network.is_cut(node, peer) && self.network.is_cut(peer, node);
            periods.isolated.observe(now, nodes.clone().all(|peer| peer == node || is_cut(peer)));
            periods.running.observe(now, self.machines[node].core().is_some());
        }
        let cores = || self.machines.iter().map(|machine| machine.core());
        let is_faultless = self.params.network.loss_ppm == 0
            && self.affected_nodes().is_empty()
            && cores().all(|core| core.is_some_and(|it| it.is_ready()))
            && self.wires.backlog_ns() <= PIECE_NS;
        timeline.faultless.observe(now, is_faultless);
        timeline.has_undated_writes = self.checkers.has_undated_writes;
        if cores().all(|node| node.is_some_and(|it| it.is_ready())) {
            // Each shard gets its rules with a log entry.
            let at = now.after(timeline.travel_ns + 200 * MILLISECOND);
            timeline.rules_since.get_or_insert(at);
        }
        let walls = || self.machines.iter().map(|machine| machine.clocks.now(now).wall_ms);
        let skew_ms = walls().max().unwrap_or_default() - walls().min().unwrap_or_default();
        timeline.skew_ns = timeline.skew_ns.max(skew_ms * MILLISECOND);
    }
}
