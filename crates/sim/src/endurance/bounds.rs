//! The limits on the memory and the traffic of a case.

use crate::clients::tasks::Usage;
use crate::runner::verdict::Failure;
use crate::world::World;
use crate::world::schedule::{Instant, SECOND};

/// Heartbeats and announcements. No figure here includes the headers of TCP and IP.
const IDLE_BYTES_PER_LINK_SECOND: u64 = 3_000;
const BYTES_PER_ROUND_TRIP_AND_NODE: u64 = 500;
const BYTES_PER_COMMAND: u64 = 100;
/// Three replicas get a weak write from its origin and again in the log, and it may be forwarded
/// twice.
const COPIES: u64 = 8;

/// The counts at the start of a phase.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub at: Instant,
    sent_bytes: u64,
    usage: Usage,
}

impl Moment {
    pub(super) fn of(world: &World) -> Moment {
        Moment { at: world.now(), sent_bytes: world.wires.sent_bytes(), usage: world.tasks.usage() }
    }
}

/// The bytes that the links carried in a phase, and how many they may. The phase may deliver
/// everything that was written `since` an earlier moment.
pub(super) fn traffic(nodes: u64, [since, begin, end]: [Moment; 3]) -> (u64, u64) {
    let written = |moment: Moment| moment.usage.argument_bytes + BYTES_PER_COMMAND * moment.usage.commands;
    let allowed = (end.at.0 - begin.at.0) * IDLE_BYTES_PER_LINK_SECOND / SECOND * nodes * (nodes - 1)
        + (end.usage.round_trips - begin.usage.round_trips) * nodes * BYTES_PER_ROUND_TRIP_AND_NODE
        + COPIES * (written(end) - written(since));
    (end.sent_bytes - begin.sent_bytes, allowed)
}

/// Follows the data memory of the nodes.
pub(super) struct MemoryBound {
    allowed_bytes: u64,
    peak_bytes: u64,
    /// A returning node holds its backlog in addition to the majority's data.
    backlog_bytes: Vec<u64>,
}

impl MemoryBound {
    /// A node's data may exceed its limit by an eighth, because of writes in flight.
    pub(super) fn new(nodes: usize, limit_bytes: u64) -> MemoryBound {
        MemoryBound {
            allowed_bytes: limit_bytes + limit_bytes / 8,
            peak_bytes: 0,
            backlog_bytes: vec![0; nodes],
        }
    }

    /// Exempts the present backlog of a node, and returns its size.
    pub(super) fn allow_backlog(&mut self, world: &World, node: usize) -> u64 {
        let cores = world.machines[node].core().into_iter().flat_map(|it| it.cores());
        self.backlog_bytes[node] = cores.map(|core| core.unresolved_bytes()).sum();
        self.backlog_bytes[node]
    }

    pub(super) fn end_backlogs(&mut self) {
        self.backlog_bytes.fill(0);
    }

    pub(super) fn check(&mut self, world: &World) -> Result<(), Failure> {
        for (node, backlog_bytes) in self.backlog_bytes.iter().enumerate() {
            let cores = world.machines[node].core().into_iter().flat_map(|it| it.cores());
            let bytes: u64 = cores.map(|core| core.allocated_bytes() + core.unresolved_bytes()).sum();
            self.peak_bytes = self.peak_bytes.max(bytes.saturating_sub(*backlog_bytes));
            if self.peak_bytes > self.allowed_bytes {
                let explanation = format!("node {} has {}", node + 1, self.figures());
                return Err(Failure::safety("a node's data stays within its memory limit", explanation));
            }
        }
        Ok(())
    }

    pub(super) fn figures(&self) -> String {
        format!("{} of {} bytes of data", self.peak_bytes, self.allowed_bytes)
    }
}
