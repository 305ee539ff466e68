//! Builds the contexts that the core passes to its components for one call.
//!
//! No component sees the core itself. Its context lists the state that it may use, and is defined
//! next to the component (`GroupContext` in `group`, for example).

use crate::Core;
use group::eviction::{Eviction, EvictionContext};
use group::rebuild::{RebuildContext, RebuildingReplicas};
use group::state_digests::{DigestContext, Digests};
use group::{Group, GroupContext};
use proto::ids::GroupId;
use sequencer::{Sequencer, SequencerContext};
use weak::stable::{StableContext, StableReads};
use weak::tentative::{Groups, Tentative, TentativeContext};
use worker::disk_health::{DiskContext, DiskHealth};

impl Core {
    /// Runs `body` on a group with its context.
    pub(super) fn with_group<R>(
        &mut self,
        id: GroupId,
        body: impl FnOnce(&mut Group, &mut GroupContext<'_>) -> R,
    ) -> Option<R> {
        let group = self.groups.get_mut(&id)?;
        let mut ctx = GroupContext {
            now: self.now,
            incarnation: self.config.identity.incarnation,
            clock: &mut self.clock,
            log: &mut self.log,
            outbox: &mut self.outbox,
            events: &mut self.events,
            lease: self.lease,
            expired_at_once: self.config.expired_at_once,
            config: &self.config,
            shards: self.routing.map().shards.len(),
            conflict_records: &mut self.conflict_records,
            effort: &mut self.effort,
            memory: &mut self.memory,
            takes_entries: !self.disk_health.is_out(),
            knows_time: self.time.is_known_for_logs(),
            step: self.time.newest_step(),
            scripts: &mut self.scripts,
            subscribers: &self.subscriber_counts,
            protocol: self.routing.protocol(),
            awaits_protocol: self.routing.awaits_protocol(),
            tentative: &self.tentative,
            key_events: self.key_events,
            changed: &mut self.changed,
            batch_stats: &mut self.batch_stats,
            planted: self.config.planted,
            stepped_at: self.stepped_at,
        };
        Some(body(group, &mut ctx))
    }

    /// Runs `body` on the sequencer with its context.
    pub(super) fn with_sequencer<R>(
        &mut self,
        body: impl FnOnce(&mut Sequencer, &mut SequencerContext<'_>) -> R,
    ) -> R {
        let mut ctx = SequencerContext {
            now: self.now,
            layout: self.layout,
            routing: &self.routing,
            groups: &mut self.groups,
            dirty: &mut self.dirty,
            clock: &mut self.clock,
            outbox: &mut self.outbox,
            scripts: &mut self.scripts,
            subscribers: &self.subscriber_counts,
            watermarks: &self.coordinator.watermarks,
            knows_time: self.time.is_known_for_logs(),
            stats: &mut self.batch_stats,
            events: &mut self.events,
            chunk_bytes: self.config.value_chunk_bytes,
            small_value_bytes: self.config.small_value_bytes,
            planted: self.config.planted,
        };
        body(&mut self.sequencer, &mut ctx)
    }

    /// Runs `body` on the eviction state with its context.
    pub(super) fn with_eviction<R>(
        &mut self,
        body: impl FnOnce(&mut Eviction, &mut EvictionContext<'_>) -> R,
    ) -> R {
        let mut ctx = EvictionContext {
            now: self.now,
            groups: &mut self.groups,
            routing: &self.routing,
            memory: &mut self.memory,
            outbox: &mut self.outbox,
        };
        body(&mut self.eviction, &mut ctx)
    }

    /// Runs `body` on the tentative writes with their context, then passes new watermarks to the
    /// coordinator.
    pub(super) fn with_tentative<R>(
        &mut self,
        body: impl FnOnce(&mut Tentative, &mut TentativeContext<'_>) -> R,
    ) -> R {
        let mut ctx = TentativeContext {
            now: self.now,
            config: &self.config,
            time: &self.time,
            clock: &mut self.clock,
            takes_entries: !self.disk_health.is_out(),
            is_disk_low: self.disk_health.is_low(),
            memory: &mut self.memory,
            conflict_records: &mut self.conflict_records,
            log: &mut self.log,
            outbox: &mut self.outbox,
            events: &mut self.events,
            routing: &self.routing,
            groups: Groups(&mut self.groups),
            rebuilding: &self.rebuilding,
            dirty: &mut self.dirty,
            snapshots: &self.snapshots,
            stable: &mut self.stable,
            heard: &mut self.coordinator.heard,
            learnt: Vec::new(),
        };
        let result = body(&mut self.tentative, &mut ctx);
        for watermark in ctx.learnt {
            self.coordinator.folded(watermark, self.now.mono, &self.routing);
        }
        result
    }

    /// Runs `body` on the stable reads with their context, then passes the cut to the coordinator.
    pub(super) fn with_stable<R>(
        &mut self,
        body: impl FnOnce(&mut StableReads, &mut StableContext<'_>) -> R,
    ) -> R {
        let mut ctx = StableContext {
            now: self.now,
            routing: &self.routing,
            groups: &mut self.groups,
            dirty: &mut self.dirty,
            tentative: &mut self.tentative,
            log: &mut self.log,
            outbox: &mut self.outbox,
            takes_entries: !self.disk_health.is_out(),
            memory_limit_bytes: self.memory.limit_bytes(),
            planted: self.config.planted,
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
        let mut ctx = RebuildContext {
            now: self.now.mono,
            data_dir: self.data_dir.number,
            routing: &self.routing,
            tentative: &self.tentative,
            planted: self.config.planted,
            log: &mut self.log,
            outbox: &mut self.outbox,
            transfers: &self.transfers,
            snapshots: &mut self.snapshots,
        };
        body(&mut self.rebuilding, &mut ctx)
    }

    /// Runs `body` on the state digests with their context.
    pub(super) fn with_digests<R>(
        &mut self,
        body: impl FnOnce(&mut Digests, &mut DigestContext<'_>) -> R,
    ) -> R {
        let mut ctx = DigestContext {
            now: self.now.mono,
            routing: &self.routing,
            groups: &self.groups,
            outbox: &mut self.outbox,
            events: &mut self.events,
        };
        body(&mut self.digests, &mut ctx)
    }

    /// Runs `body` on the disk health with its context.
    pub(super) fn with_disk_health<R>(
        &mut self,
        body: impl FnOnce(&mut DiskHealth, &mut DiskContext<'_>) -> R,
    ) -> R {
        let mut ctx = DiskContext {
            now: self.now.mono,
            config: &self.config,
            log: self.log.owned_mut(),
            events: &mut self.events,
        };
        body(&mut self.disk_health, &mut ctx)
    }
}
