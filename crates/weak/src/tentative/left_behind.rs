//! Tentative writes of shards whose local replica is gone.
//!
//! A replica that moves away takes only committed state with it. Unresolved tentative writes,
//! including those of other origins, stay in this node's journal until the shard's leader reports
//! them as resolved. Until then this node keeps proposing them (`retransmit`), like any custodian.
//!
//! The shard still lists this node's origin (`shard::origins`), so its gc floor waits for
//! it. When no write is left here, the origin asks to be removed from the list.
//!
//! Invariants:
//! * A number of this origin is never reused: the newest one is in the journal before a replica
//!   whose state contained it is removed.
//! * This origin's watermark is not earlier than the time by which the leader had resolved its
//!   writes.
//!
//! `node::members::replica_changes` determines when a replica is removed.

use super::{Tentative, TentativeContext};
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::log::lifetime::{ValueSummary, ValuesReport};
use proto::log::tentative::{Dots, Origin};
use proto::peer::Message;
use proto::values::slots::slot_of;
use worker::disk::JournalEntry;

impl Tentative {
    /// Handles the removal of a shard's local replica.
    pub fn replica_gone(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        shard.hinters.clear();
        // The peers' announcements have advanced the clock past any state that was lost here.
        self.own.restore_time(id, ctx.clock.newest());
        if ctx.facts.planted().is(Planted::OutboxGoesWithReplica) {
            self.shards.remove(&id);
            self.own.forget_unresolved();
        }
        self.journal.release(id);
        self.keep_numbers(ctx);
    }

    /// Journals this origin's progress, which is otherwise recorded only in the states of its
    /// shards.
    pub(super) fn keep_numbers(&mut self, ctx: &mut TentativeContext<'_>) {
        if ctx.facts.planted().is(Planted::NumbersForgotten) {
            return;
        }
        let kept = JournalEntry::Numbers { newest: self.newest, resolved_by: self.own.latest() };
        self.journal.push(ctx.log, &kept);
    }

    /// Handles a sign that a shard without a local replica still lists this node. A restart has
    /// then interrupted the leaving, of which the journal has no record.
    pub(super) fn resume_leaving(&mut self, ctx: &TentativeContext<'_>, id: GroupId) {
        if id.shard().is_some()
            && ctx.facts.routing.group_leader(id).is_some()
            && !ctx.groups.awaits_state(id)
        {
            self.shards.get_or_insert_with(id, Default::default);
        }
    }

    /// Queries the leaders of the shards that have left writes behind here. Called once per tick.
    pub(super) fn query_left_behind(&mut self, ctx: &mut TentativeContext<'_>) {
        let now = ctx.facts.now.mono;
        let origin = self.origin;
        for (id, shard) in self.shards.iter_mut() {
            if !is_left_behind(ctx, *id) {
                continue;
            }
            let Some((_, leader)) = ctx.facts.routing.group_leader(*id) else { continue };
            if !shard.query.poll(now, ctx.outbox.round_trips().request_timeout(leader)) {
                continue;
            }
            let leaves_early = ctx.facts.planted().is(Planted::LeavesWithReplica);
            let since = if leaves_early || shard.holdings.is_empty() { shard.listed } else { None };
            ctx.outbox.send(leader, Message::OriginLeaving { group: *id, origin, since });
        }
    }

    /// At the leader, handles a query from a node without a replica: reports which writes are
    /// resolved, and unlists the origin if it requests that.
    pub(super) fn origin_leaving(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
        since: Option<Timestamp>,
    ) {
        let Some((machine, leader_state)) = ctx.groups.led(id) else { return };
        let listed = machine.origins().get(origin).map(|listing| listing.since.unwrap_or_default());
        if origin.node != from {
            return;
        }
        if let Some(shard) = self.shards.get_mut(&id) {
            shard.leftovers.heard_from(origin);
        }
        let is_old_taken = ctx.facts.planted().is(Planted::StaleLeaveUnlists) && listed.is_some();
        let since = if is_old_taken && since.is_some() { listed } else { since };
        if since.is_some() && since == listed {
            leader_state.propose_left(origin, since.unwrap_or_default());
            ctx.dirty.insert(id);
        }
        let resolved = machine.resolved().clone();
        let at = machine.last();
        ctx.outbox.send(from, Message::OriginState { group: id, origin, resolved, at, since: listed });
    }

    /// Handles the leader's report of which writes are resolved and since when it lists this
    /// origin.
    pub(super) fn left_behind(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        origin: Origin,
        listed: Option<Timestamp>,
        resolved: &Dots,
        at: Timestamp,
    ) {
        // A replica that was created here in the meantime has newer information.
        if origin != self.origin || !is_left_behind(ctx, id) {
            return;
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        shard.listed = listed;
        let is_over = listed.is_none() && shard.holdings.is_empty();
        let at = if ctx.facts.planted().is(Planted::FoldWithoutTime) { Timestamp::ZERO } else { at };
        self.values_reported(ctx, id, &ValuesReport { resolved: resolved.clone(), at, values: Vec::new() });
        if is_over {
            reached(Mark::OriginLeft);
            self.shards.remove(&id);
        }
    }

    /// At the leader, reports what has become of the values that such an origin has renewed.
    pub(super) fn summaries_wanted(
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        keys: Vec<Bytes>,
    ) {
        let Some((machine, _)) = ctx.groups.led(id) else { return };
        let with_summary = |key: Bytes| {
            let summary = machine.state().get(&key).map(|item| ValueSummary {
                born_ms: item.past.born_ms(),
                elements: item.value.elements() as u64,
            });
            (key, summary)
        };
        let values =
            keys.into_iter().filter(|key| machine.state().covers(slot_of(key))).map(with_summary).collect();
        let report = ValuesReport { resolved: machine.resolved().clone(), at: machine.last(), values };
        ctx.outbox.send(from, Message::Summaries { group: id, report: Box::new(report) });
    }

    /// Drops the writes that the leader reports as resolved, once their values are checked.
    pub(super) fn values_reported(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        report: &ValuesReport,
    ) {
        if is_left_behind(ctx, id)
            && self.follow_report(ctx, id, report)
            && self.prune(id, &report.resolved, report.at, LogIndex(0))
        {
            reached(Mark::LeftBehindResolved);
            self.journal.release(id);
            self.keep_numbers(ctx);
        }
    }
}

fn is_left_behind(ctx: &TentativeContext<'_>, id: GroupId) -> bool {
    ctx.groups.shard(id).is_none() && !ctx.groups.awaits_state(id)
}
