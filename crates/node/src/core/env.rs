//! The parts of a worker that several components use. Only the core sees them together. It passes
//! each function those that it needs, and a mutable reference only to what it may change.
//!
//! State that only one or two components need does not belong here.

use crate::inspect::info_stats::WorkCounts;
use crate::local_reads::LocalReads;
use crate::members::health::Health;
use crate::outputs::Outputs;
use group::archive_buffer::ArchiveBuffer;
use group::{LeaderCounts, Replicas};
use proto::ids::NodeId;
use storage::state::LazyFree;
use worker::disk::{DiskContext, DiskHealth, SharedLog};
use worker::facts::Facts;
use worker::memory::Memory;
use worker::status::BatchStats;
use worker::time::Clock;

/// The parts of a worker that several components use.
pub(super) struct Env {
    /// What the worker knows. Components only read it.
    pub(super) facts: Facts,

    // The local replicas, and the resources that they share.
    pub(super) replicas: Replicas,
    pub(super) clock: Clock,
    pub(super) log: SharedLog,
    pub(super) memory: Memory,
    pub(super) archive: ArchiveBuffer,
    /// Deleted data of groups, snapshots and transfers that is not freed yet.
    pub(super) remains: LazyFree,

    /// The source of the standings in the outbox.
    pub(super) health: Health,
    /// The read leases, which groups grant and direct reads use.
    pub(super) local_reads: LocalReads,

    // What leaves the worker, and the counts for its statistics.
    pub(super) outputs: Outputs,
    pub(super) leader_counts: LeaderCounts,
    pub(super) batch_stats: BatchStats,
    pub(super) work: WorkCounts,
}

impl Env {
    /// A frame of this peer has arrived, so it is neither silent nor overdue.
    #[inline]
    pub(super) fn peer_responds(&mut self, node: NodeId) {
        let Outputs { outbox, events, .. } = &mut self.outputs;
        if self.facts.peers.frame_received(node, self.facts.now.mono, self.facts.config.silence, events)
            || outbox.has_overdue() && !self.facts.peers.is_deaf(node)
        {
            outbox.set_silent(node, false);
        }
    }

    /// Runs `body` on the disk health with its context.
    pub(super) fn with_disk_health<R>(
        &mut self,
        body: impl FnOnce(&mut DiskHealth, &mut DiskContext<'_>) -> R,
    ) -> R {
        let Facts { now, config, disk_health, .. } = &mut self.facts;
        let events = &mut self.outputs.events;
        body(disk_health, &mut DiskContext { now: now.mono, config, log: self.log.owned_mut(), events })
    }
}
