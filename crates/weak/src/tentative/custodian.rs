//! Keeps what a custodian derives from its unresolved writes in step with the replica's state, and
//! counts their memory as data.

use super::at_cut::Views;
use super::kept_values::{Keeper, KeptValues};
use super::overlays::Source;
use super::withheld::Withheld;
use super::{Shard, Tentative, TentativeContext};
use bytes::Bytes;
use instruments::Planted;
use proto::ids::GroupId;
use proto::log::lifetime::ValuesReport;
use proto::log::tentative::{Operation, Origin};
use proto::peer::Message;
use shard::arbitration::Supply;
use shard::arbitration::overlay::OverlayWrite;
use shard::{Followed, ShardMachine};
use worker::memory::Memory;

impl Shard {
    fn memory_bytes(&self) -> u64 {
        (self.holdings.memory_bytes() + self.kept.bytes() + self.copies.bytes()) as u64
            + self.overlays.bytes()
            + self.stable_views.bytes()
    }

    /// Updates the node's count of memory after a change here.
    pub(super) fn count(&mut self, memory: &mut Memory, planted: Planted) {
        let bytes = if planted.is(Planted::HeldWritesNotCounted) { 0 } else { self.memory_bytes() };
        memory.count_held(std::mem::replace(&mut self.counted_bytes, bytes), bytes);
    }

    /// This node's copy of the value that a write needs.
    pub fn own_copy(&self, machine: &ShardMachine, operation: &Operation) -> Supply {
        self.kept.copy_for(Some(machine), &self.holdings, operation).map_or(Supply::Nothing, Supply::Value)
    }

    /// The durable unresolved writes of a key, in the order of their stamps.
    pub fn writes_of(&self, machine: &ShardMachine, key: &Bytes) -> Vec<OverlayWrite<'_>> {
        self.holdings.visible(key, machine.resolved(), None)
    }

    /// The cache of views, and what they are made of.
    pub(super) fn views<'a>(
        &'a mut self,
        ctx: &TentativeContext<'_>,
        machine: &'a ShardMachine,
        own: Origin,
        withheld: Option<&'a Withheld>,
    ) -> Views<'a> {
        let Shard { holdings, kept, overlays: newest, stable_views: stable, .. } = self;
        let source = Source {
            machine,
            holdings,
            withheld,
            kept,
            own,
            now: ctx.facts.now.mono,
            now_ms: ctx.now_ms(machine),
        };
        Views { source, newest, stable }
    }
}

impl Tentative {
    /// Runs `body` on a shard's kept values, with the state of its replica if there is one.
    fn with_keeper(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        body: impl FnOnce(&mut KeptValues, &mut Keeper<'_>, Option<&ShardMachine>),
    ) {
        let Some(Shard { holdings, kept, .. }) =
            self.shards.get_mut(&id).filter(|it| !it.holdings.is_empty())
        else {
            return;
        };
        let log = ctx.facts.takes_entries().then_some(&mut *ctx.log);
        let records = &mut *ctx.conflict_records;
        let journal = &mut self.journal;
        let mut keeper =
            Keeper { group: id, own: self.origin, now: ctx.facts.now, holdings, journal, log, records };
        body(kept, &mut keeper, ctx.groups.shard(id));
    }

    /// Handles the entries that a shard has applied. Call it before their writes are dropped.
    pub(super) fn follow_log(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let followed = ctx.groups.take_followed(id);
        if let (Some(shard), Some(machine)) = (self.shards.get_mut(&id), ctx.groups.shard(id)) {
            shard.overlays.follow(machine, &followed);
        }
        let Followed { expired, mut duplicates, .. } = followed;
        duplicates.sort_unstable();
        self.with_keeper(ctx, id, |kept, keeper, machine| {
            if let Some(machine) = machine {
                kept.follow(keeper, Some(machine), expired, machine.resolved(), &duplicates);
            }
        });
    }

    /// Updates the kept values for writes that were left behind, and that the shard's leader
    /// reports as resolved. Returns whether they can be dropped. If not, it asks for the summaries
    /// that are missing.
    pub(super) fn follow_report(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        report: &ValuesReport,
    ) -> bool {
        let mut keys = Vec::new();
        let mut is_repeat = false;
        let checks_values = !ctx.facts.planted().is(Planted::LeftValuesNotChecked);
        self.with_keeper(ctx, id, |kept, keeper, _| {
            if checks_values {
                is_repeat = !kept.check_report(keeper, report) && !report.values.is_empty();
                keys = kept.unchecked_keys(keeper, report);
            }
            if keys.is_empty() {
                kept.follow(keeper, None, Vec::new(), &report.resolved, &[]);
            }
        });
        if keys.is_empty() {
            return true;
        }
        // A repeated reply does not start a second series of queries.
        if !is_repeat && let Some((_, leader)) = ctx.facts.routing.group_leader(id) {
            ctx.outbox.send(leader, Message::SummariesWanted { group: id, keys });
        }
        false
    }

    /// Journals the kept values that have changed. Call it before a promise.
    pub(super) fn journal_values(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        if self.shard(id).is_some_and(|shard| shard.kept.has_changed()) {
            // A restart must not find a write unresolved that its value already has.
            ctx.log_applied(id);
            self.with_keeper(ctx, id, |kept, keeper, _| kept.persist_changed(keeper));
        }
    }

    /// Call this when a snapshot of the replica's present state is begun or installed.
    pub fn journal_values_for_snapshot(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        if self.shard(id).is_some_and(|shard| shard.holdings.has_expiring()) {
            self.tentative_applied(ctx, id);
            self.journal_values(ctx, id);
        }
    }

    /// Call this before a replica's state is replaced or removed.
    pub fn keep_values(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        self.tentative_applied(ctx, id);
        if let Some(machine) = ctx.groups.shard(id) {
            ctx.heard.share(id, machine.last());
        }
        self.with_keeper(ctx, id, |kept, keeper, machine| {
            if let Some(machine) = machine {
                kept.keep_all(keeper, machine);
            }
        });
    }

    /// Keeps the values that are about to expire, and recounts the memory. Called once per tick.
    pub(super) fn tick_holdings(&mut self, ctx: &mut TentativeContext<'_>, ids: &[GroupId]) {
        for &id in ids {
            self.with_keeper(ctx, id, |kept, keeper, machine| {
                if let Some(machine) = machine {
                    kept.tick(keeper, machine);
                }
            });
        }
        ctx.memory.forget_held(ctx.facts.now.mono);
        self.hints.recount(ctx.memory);
        for (id, shard) in self.shards.iter_mut() {
            if shard.holdings.is_empty() || ctx.groups.shard(*id).is_none() {
                shard.overlays.clear();
            }
            shard.stable_views.follow_cut(ctx.stable.cut().map(|cut| cut.time));
            if shard.holdings.is_empty() {
                shard.kept = Default::default();
            }
            if !ctx.groups.view(*id).is_some_and(|view| view.leads) {
                shard.copies = Default::default();
            }
            shard.counted_bytes = 0;
            shard.count(ctx.memory, ctx.facts.planted());
        }
    }
}
