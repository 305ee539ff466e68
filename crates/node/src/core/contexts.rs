//! Builds the contexts that the core passes to its components for one call.
//!
//! No component sees the core itself. Its context lists the state that it may use, and is defined
//! next to the component (`GroupContext` in `group`, for example).

use crate::core::Core;
use crate::direct_reads::{DirectReads, ReadContext};
use crate::env::Env;
use group::eviction::{Eviction, EvictionContext};
use group::rebuild::{RebuildContext, RebuildingReplicas};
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
        let group = env.groups.get_mut(&id)?;
        let mut ctx = GroupContext {
            now: env.now,
            incarnation: env.config.identity.incarnation,
            clock: &mut env.clock,
            log: &mut env.log,
            outbox: &mut env.outbox,
            events: &mut env.events,
            lease: self.agenda.lease_terms(),
            expired_at_once: env.config.expired_at_once,
            config: &env.config,
            shards: env.routing.map().shards.len(),
            conflict_records: env.jobs.conflict_records(),
            effort: self.agenda.effort(),
            memory: &mut env.memory,
            removals: &mut env.removals,
            archive: &mut env.archive,
            takes_entries: !env.disk_health.is_out(),
            knows_time: env.time.is_known_for_logs(),
            step: env.time.newest_step(),
            scripts: &mut self.scripts,
            subscribers: self.pubsub.subscriber_counts(),
            protocol: env.routing.protocol(),
            awaits_protocol: env.routing.awaits_protocol(),
            tentative: &self.tentative,
            key_events: env.metadata.key_events(),
            changed: self.tracking.recorder(),
            batch_stats: &mut env.batch_stats,
            planted: env.config.planted,
            stepped_at: env.stepped_at,
        };
        Some(body(group, &mut ctx))
    }

    /// Runs `body` on the direct reads with their context.
    pub(super) fn with_reads(&mut self, body: impl FnOnce(&mut DirectReads, &mut ReadContext<'_>)) {
        let Core { reads, env, coordinator, tentative, stable, .. } = self;
        body(reads, &mut ReadContext { env, coordinator, tentative, stable });
    }

    /// Runs `body` on the sequencer with its context.
    pub(super) fn with_sequencer<R>(
        &mut self,
        body: impl FnOnce(&mut Sequencer, &mut SequencerContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = SequencerContext {
            now: env.now,
            layout: env.layout,
            routing: &env.routing,
            groups: &mut env.groups,
            dirty: &mut env.dirty,
            clock: &mut env.clock,
            outbox: &mut env.outbox,
            scripts: &mut self.scripts,
            subscribers: self.pubsub.subscriber_counts(),
            watermarks: self.coordinator.watermarks(),
            knows_time: env.time.is_known_for_logs(),
            stats: &mut env.batch_stats,
            events: &mut env.events,
            config: &env.config,
        };
        body(&mut self.sequencer, &mut ctx)
    }

    /// Runs `body` on the eviction state with its context.
    pub(super) fn with_eviction<R>(
        &mut self,
        body: impl FnOnce(&mut Eviction, &mut EvictionContext<'_>) -> R,
    ) -> R {
        let Env { now, groups, routing, memory, outbox, .. } = &mut self.env;
        body(&mut self.eviction, &mut EvictionContext { now: *now, groups, routing, memory, outbox })
    }

    /// Runs `body` on the tentative writes with their context, then passes new watermarks to the
    /// coordinator.
    pub(super) fn with_tentative<R>(
        &mut self,
        body: impl FnOnce(&mut Tentative, &mut TentativeContext<'_>) -> R,
    ) -> R {
        let env = &mut self.env;
        let mut ctx = TentativeContext {
            now: env.now,
            config: &env.config,
            time: &env.time,
            clock: &mut env.clock,
            takes_entries: !env.disk_health.is_out(),
            is_disk_low: env.disk_health.is_low(),
            memory: &mut env.memory,
            conflict_records: env.jobs.conflict_records(),
            log: &mut env.log,
            outbox: &mut env.outbox,
            events: &mut env.events,
            routing: &env.routing,
            groups: Groups(&mut env.groups),
            rebuilding: &env.rebuilding,
            dirty: &mut env.dirty,
            snapshots: &self.snapshots,
            stable: &mut self.stable,
            heard: self.coordinator.heard_mut(),
            learnt: Vec::new(),
        };
        let result = body(&mut self.tentative, &mut ctx);
        for watermark in ctx.learnt {
            self.coordinator.folded(watermark, &env.routing);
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
            now: env.now,
            routing: &env.routing,
            groups: &mut env.groups,
            dirty: &mut env.dirty,
            tentative: &mut self.tentative,
            log: &mut env.log,
            outbox: &mut env.outbox,
            takes_entries: !env.disk_health.is_out(),
            memory: &env.memory,
            planted: env.config.planted,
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
            now: env.now.mono,
            data_dir: self.replicas.data_dir_number(),
            routing: &env.routing,
            tentative: &self.tentative,
            planted: env.config.planted,
            log: &mut env.log,
            outbox: &mut env.outbox,
            transfers: self.transfers.streams(),
            snapshots: &mut self.snapshots,
        };
        body(&mut env.rebuilding, &mut ctx)
    }
}
