//! Bounds the bytes that a write causes on slow links, above the traffic of the idle cluster.
//!
//! The phase runs on a converged cluster without faults or other clients. It measures the idle
//! traffic, and then writes *bursts* through random nodes. A burst lasts until the cluster has
//! converged again. None of its writes may fail, and none may cause an election. The last burst is
//! a backlog: a node accepts it in isolation and then returns, and only that may change leaders.
//!
//! A node or link that a fault has slowed down is avoided for a while longer. Until that has ended,
//! frames may be relayed and leaderships may return, so the idle traffic is measured again.
//!
//! A weak write travels to each replica, to the leader, and to each replica again in the log. The
//! bound allows these copies and one more, so it fails if writes are routinely sent twice.

use crate::runner::run_until_quiescent;
use crate::runner::verdict::Failure;
use crate::workload::bulk::{Bulk, BulkWriter};
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{World, id_of};
use proto::peer::SlowCause;
use proto::request::level::Level;
use proto::status::NodeStatus;

/// How long the idle traffic is measured, in nanoseconds.
const IDLE_NS: u64 = 10 * SECOND;
/// How often it may be measured. That covers the longest time for which a node is avoided.
const MAX_IDLE_PERIODS: u64 = 35;
/// The allowance for a write's key, headers and acknowledgements, in each of its copies.
const OVERHEAD_BYTES: u64 = 100;
const DEADLINE_MS: u64 = 30_000;

/// The level, number and value size of the writes of each burst on a whole network.
const BURSTS: [(Level, u64, usize); 4] = [
    (Level::Linearizable, 500, 1_000),
    (Level::Eventual, 500, 1_000),
    (Level::Linearizable, 1, 1_000_000),
    (Level::Eventual, 1, 1_000_000),
];
const BACKLOG: (Level, u64, usize) = (Level::Eventual, 4_000, 200);

/// The most bytes that all links may carry for one write.
fn allowed_bytes(replicas: usize, value_bytes: usize) -> u64 {
    (2 * replicas as u64 + 2) * (value_bytes as u64 + OVERHEAD_BYTES)
}

/// Whether a member or its link is avoided for another reason than its lasting distance.
fn is_avoided_after_fault(member: &NodeStatus) -> bool {
    let is_marked = member
        .slowness
        .as_ref()
        .is_some_and(|it| it.has_recovered || it.cause != SlowCause::RoundTrip.name());
    is_marked || member.is_link_lossy
}

impl World {
    /// Runs the phase.
    pub(crate) fn check_traffic(&mut self) {
        self.trace.add(self.schedule.now(), None, "traffic", &[], String::new);
        let Some(idle_bytes) = (0..MAX_IDLE_PERIODS).find_map(|_| self.idle_bytes()) else {
            let explanation = format!("one still is after {} s", MAX_IDLE_PERIODS * IDLE_NS / SECOND);
            return self.fail(Failure::liveness("no node is avoided long after its fault", explanation));
        };
        for (number, burst) in BURSTS.into_iter().chain([BACKLOG]).enumerate() {
            if self.failure.is_none()
                && let Err(failure) = self.check_burst(number, burst, idle_bytes)
            {
                self.fail(failure);
            }
        }
    }

    /// Measures the idle traffic once. Returns `None` if a fault has still had effects.
    fn idle_bytes(&mut self) -> Option<u64> {
        let was_avoiding = self.avoids_after_fault();
        let before = self.wires.sent_bytes();
        self.run_until(self.now().after(IDLE_NS));
        (!was_avoiding && !self.avoids_after_fault()).then(|| self.wires.sent_bytes() - before)
    }

    fn avoids_after_fault(&self) -> bool {
        let mut statuses = (0..self.nodes()).filter_map(|node| self.status_of(node));
        statuses.any(|status| status.nodes.iter().any(is_avoided_after_fault))
    }

    fn check_burst(
        &mut self,
        number: usize,
        burst: (Level, u64, usize),
        idle_bytes: u64,
    ) -> Result<(), Failure> {
        let (level, writes, value_bytes) = burst;
        let is_backlog = number == BURSTS.len();
        let serving: Vec<usize> =
            (0..self.nodes()).filter(|node| self.serving_process(*node).is_some()).collect();
        let node = *self.random.pick(&serving);
        let place = if is_backlog { "the isolated node" } else { "node" };
        let what = format!("{writes} {level} writes of {value_bytes} bytes at {place} {}", id_of(node));
        let began = self.now();
        let before = self.wires.sent_bytes();
        let elections = self.coverage.elections;
        if is_backlog {
            for other in (0..self.nodes()).filter(|other| *other != node) {
                self.network.cut_pair(node, other);
            }
            self.update_links();
            self.run_until(self.now().after(2 * self.params.network.notice_ns + SECOND));
        }
        let bulk = Bulk { writes, value_bytes, level, window: 100, deadline_ms: Some(DEADLINE_MS) };
        let mut writer = BulkWriter::connect(self, node, number as u64, bulk).expect("the node serves");
        self.write_bulk(&mut writer);
        if writer.acknowledged() < writes {
            let explanation =
                format!("{} of {what} succeeded: {:?}", writer.acknowledged(), writer.failures().first());
            return Err(Failure::liveness("slow links cause no errors", explanation));
        }
        self.network.heal();
        self.update_links();
        let written_at = self.now();
        run_until_quiescent(self, written_at);
        // Shards that are in use send a little more than idle ones, so idle traffic counts 1.25
        // times.
        let idle_bytes =
            idle_bytes * ((self.now().0 - began.0) / MILLISECOND) / (IDLE_NS / MILLISECOND) * 5 / 4;
        let each = (self.wires.sent_bytes() - before).saturating_sub(idle_bytes) / writes;
        let allowed = allowed_bytes(self.params.replicas, value_bytes);
        self.trace
            .add(self.schedule.now(), None, "traffic", &[], || format!("{what}: {each} of {allowed} bytes"));
        if each > allowed {
            let explanation = format!("{what} caused {each} bytes each, and {allowed} are allowed");
            return Err(Failure::safety("the traffic of a write is bounded", explanation));
        }
        if !is_backlog && self.coverage.elections > elections {
            let explanation = format!("{what} caused {}", self.coverage.elections - elections);
            return Err(Failure::liveness("slow links cause no elections", explanation));
        }
        Ok(())
    }

    /// Runs a writer until it is done, or has had no reply for longer than its deadline.
    fn write_bulk(&mut self, writer: &mut BulkWriter) {
        let mut sent_at = self.now();
        while self.failure.is_none()
            && !writer.is_done()
            && self.now() < sent_at.after(2 * DEADLINE_MS * MILLISECOND)
        {
            while writer.send(self) {
                sent_at = self.now();
            }
            self.run_until(self.next_event_at().after(MILLISECOND));
            writer.receive(self);
        }
    }
}
