//! Builds the contexts that the core passes to its components for one call.
//!
//! No component sees the core itself. Its context lists the state that it may use, and is defined
//! next to the component (`GroupContext` in `group`, for example).

use crate::core::Core;
use crate::direct_reads::{DirectReads, ReadContext};
use crate::disk::snapshot_files::SnapshotContext;
use crate::transfers::{TransferContext, Transfers};
use group::eviction::{Eviction, EvictionContext};
use group::rebuild::{RebuildContext, RebuildingReplicas};
use group::snapshots::Snapshots;
use group::{Group, GroupContext};
use proto::ids::GroupId;
use sequencer::{Sequencer, SequencerContext};
use weak::{Groups, StableContext, StableReads, Tentative, TentativeContext};

impl Core {
    /// Runs `body` on a group with its context.
    pub(super) fn with_group<R>(
        &mut self,
        id: GroupId,
        body: impl FnOnce(&mut Group, &mut GroupContext<'_>) -> R,
    ) -> Option<R> {
        let env = &mut self.env;
        let group = env.replicas.groups.get_mut(&id)?;
        let mut ctx = GroupContext {
            facts: &env.facts,
            tentative: &self.tentative,
            subscribers: self.pubsub.subscriber_counts(),
            clock: &mut env.clock,
            log: &mut env.log,
            memory: &mut env.memory,
            reads: self.agenda.read_allowance(),
            penalties: env.local_reads.penalties(),
            scripts: &mut self.scripts,
            outbox: &mut env.outputs.outbox,
            events: &mut env.outputs.events,
            conflict_records: env.outputs.jobs.conflict_records(),
            archive: &mut env.archive,
            changed: self.tracking.recorder(),
            counts: &mut env.leader_counts,
        };
        Some(body(group, &mut ctx))
    }

    /// Runs `body` on the direct reads with their context.
    #[inline]
    pub(super) fn with_reads<R>(
        &mut self,
        body: impl FnOnce(&mut DirectReads, &mut ReadContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = ReadContext {
            facts: &env.facts,
            groups: &mut env.replicas.groups,
            dirty: &mut env.replicas.dirty,
            clock: &mut env.clock,
            outputs: &mut env.outputs,
            coordinator: &mut self.coordinator,
            tentative: &self.tentative,
            stable: &self.stable,
            leases: &mut env.local_reads,
        };
        body(&mut self.reads, &mut ctx)
    }

    /// Runs `body` on the snapshots of local replicas with their context.
    pub(super) fn with_snapshots<R>(
        &mut self,
        body: impl FnOnce(&mut Snapshots, &mut SnapshotContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = SnapshotContext {
            facts: &env.facts,
            replicas: &env.replicas,
            memory: &env.memory,
            tentative: &self.tentative,
            stable: &self.stable,
            transfers: &self.transfers,
            log: &mut env.log,
            outputs: &mut env.outputs,
        };
        body(&mut self.snapshots, &mut ctx)
    }

    /// Runs `body` on the snapshot transfers with their context.
    pub(super) fn with_transfers(&mut self, body: impl FnOnce(&mut Transfers, &mut TransferContext<'_>)) {
        let env = &mut self.env;
        let mut ctx = TransferContext {
            facts: &env.facts,
            memory: &env.memory,
            planner: &self.planner,
            replicas: &mut env.replicas,
            outputs: &mut env.outputs,
        };
        body(&mut self.transfers, &mut ctx);
    }

    /// Runs `body` on the sequencer with its context.
    pub(super) fn with_sequencer<R>(
        &mut self,
        body: impl FnOnce(&mut Sequencer, &mut SequencerContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = SequencerContext {
            now: env.facts.now,
            layout: env.facts.layout,
            routing: &env.facts.routing,
            groups: &mut env.replicas.groups,
            dirty: &mut env.replicas.dirty,
            clock: &mut env.clock,
            outbox: &mut env.outputs.outbox,
            scripts: &mut self.scripts,
            subscribers: self.pubsub.subscriber_counts(),
            watermarks: self.coordinator.watermarks(),
            memory: &env.memory,
            knows_time: env.facts.knows_time(),
            lead: env.facts.clock_lead(),
            stats: &mut env.batch_stats,
            events: &mut env.outputs.events,
            config: &env.facts.config,
        };
        body(&mut self.sequencer, &mut ctx)
    }

    /// Runs `body` on the eviction state with its context.
    pub(super) fn with_eviction<R>(
        &mut self,
        body: impl FnOnce(&mut Eviction, &mut EvictionContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = EvictionContext {
            now: env.facts.now,
            groups: &mut env.replicas.groups,
            routing: &env.facts.routing,
            memory: &mut env.memory,
            outbox: &mut env.outputs.outbox,
        };
        body(&mut self.eviction, &mut ctx)
    }

    /// Runs `body` on the tentative writes with their context, then passes new watermarks to the
    /// coordinator.
    pub(super) fn with_tentative<R>(
        &mut self,
        body: impl FnOnce(&mut Tentative, &mut TentativeContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let (groups, dirty) = Groups::split(&mut env.replicas);
        let mut ctx = TentativeContext {
            facts: &env.facts,
            snapshots: &self.snapshots,
            groups,
            dirty,
            clock: &mut env.clock,
            log: &mut env.log,
            memory: &mut env.memory,
            stable: &mut self.stable,
            heard: self.coordinator.heard_mut(),
            outbox: &mut env.outputs.outbox,
            events: &mut env.outputs.events,
            conflict_records: env.outputs.jobs.conflict_records(),
            learnt: Vec::new(),
        };
        let result = body(&mut self.tentative, &mut ctx);
        for watermark in ctx.learnt {
            self.coordinator.folded(watermark, &env.facts.routing);
        }
        result
    }

    /// Runs `body` on the stable reads with their context, then passes the cut to the coordinator.
    pub(super) fn with_stable<R>(
        &mut self,
        body: impl FnOnce(&mut StableReads, &mut StableContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = StableContext {
            facts: &env.facts,
            replicas: &mut env.replicas,
            tentative: &mut self.tentative,
            log: &mut env.log,
            outbox: &mut env.outputs.outbox,
            memory: &env.memory,
        };
        let result = body(&mut self.stable, &mut ctx);
        self.coordinator.follow_cut(self.stable.cut().map(|cut| cut.time), self.stable.is_isolated());
        result
    }

    /// Runs `body` on the replicas that are being rebuilt with their context.
    pub(super) fn with_rebuilding<R>(
        &mut self,
        body: impl FnOnce(&mut RebuildingReplicas, &mut RebuildContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = RebuildContext {
            facts: &env.facts,
            data_dir: self.replica_changes.data_dir_number(),
            tentative: &self.tentative,
            log: &mut env.log,
            outbox: &mut env.outputs.outbox,
            transfers: self.transfers.streams(),
            snapshots: &mut self.snapshots,
        };
        body(&mut env.replicas.rebuilding, &mut ctx)
    }
}
