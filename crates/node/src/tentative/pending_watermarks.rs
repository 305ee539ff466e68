//! Completes the watermarks of unreachable origins.
//!
//! A reader of a tentative write depends on all earlier writes of its origin, on all shards. Only
//! the origin has that list, so with new writes it also sends which of its writes are still
//! unresolved. If the origin becomes unreachable, any node with this list can query the shards in
//! it. Once they have resolved those writes, the watermark is complete and the node broadcasts it.
//! Readers' sessions therefore need not wait for the origin to return.
//!
//! The last watermark of a removed node is completed in the same way, once all shards have closed
//! the node's origins.
//!
//! A write that reached no other node stays unresolved, and blocks all watermarks that list it.
//! Some earlier lists are therefore kept too.
//!
//! Invariant: a completed watermark is as reliable as one from the origin. It omits no shard.

use super::replicate::LAST_NUMBER;
use super::watermarks::{Watermarks, thin_out};
use super::{Tentative, TentativeContext};
use crate::event::Event;
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::resources::resend_timer::ResendTimer;
use crate::small_map::SmallMap;
use crate::state_machine::ShardMachine;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, NodeId};
use proto::limits::{MAX_UNRESOLVED_SHARDS, MAX_WATERMARKS_PER_ORIGIN};
use proto::peer::Message;
use proto::tentative::{Origin, PendingWatermark, Watermark};
use std::collections::{BTreeMap, BTreeSet};

/// The incomplete watermarks that this node has received.
#[derive(Debug, Default)]
pub(super) struct PendingWatermarks {
    /// Per origin, in ascending order.
    pending: SmallMap<Origin, Vec<PendingWatermark>>,
    /// Reports from the leaders of other shards: the number up to which all writes are resolved,
    /// and by when.
    resolved: BTreeMap<(GroupId, Origin), (u64, Timestamp)>,
    /// When to ask the leaders of shards without a local replica again.
    query: ResendTimer,
}

impl PendingWatermarks {
    fn add(&mut self, pending: PendingWatermark) {
        let all = self.pending.entry(pending.watermark.origin).or_default();
        if all.last().is_none_or(|newest| newest.watermark.number < pending.watermark.number) {
            all.push(pending);
            thin_out(all, MAX_WATERMARKS_PER_ORIGIN);
        }
    }

    /// Returns the watermark if it is complete. Otherwise adds the missing shards to `unknown`.
    fn complete(
        &self,
        ctx: &TentativeContext<'_>,
        pending: &PendingWatermark,
        unknown: &mut BTreeSet<(GroupId, Origin)>,
    ) -> Option<Watermark> {
        let (mut watermark, mut is_whole) = (pending.watermark, true);
        let origin = watermark.origin;
        for (id, number) in &pending.unresolved {
            // Use only the marks of a local replica, not its list of origins: the replica may be
            // behind and not list the origin yet.
            let here = ctx.groups.shard(*id);
            let here = here.map(|machine| (machine.arbitration.mark(origin), machine.state.last()));
            let told = self.resolved.get(&(*id, origin)).copied();
            let known = here.into_iter().chain(told).find(|(resolved, _)| resolved >= number);
            if let Some((_, at)) = known {
                watermark.at = watermark.at.max(at);
            } else if here.is_some() || !ctx.config.planted.is(Planted::FoldOfOwnShards) {
                unknown.insert((*id, origin));
                is_whole = false;
            }
        }
        is_whole.then_some(watermark)
    }
}

impl Tentative {
    /// Sends this origin's pending watermark to the replicas of the shards with unresolved writes.
    pub(super) fn send_pending_watermark(ctx: &mut TentativeContext<'_>, pending: &PendingWatermark) {
        if pending.unresolved.len() > MAX_UNRESOLVED_SHARDS {
            return;
        }
        let mut replicas: BTreeSet<NodeId> = BTreeSet::new();
        replicas.extend(pending.unresolved.iter().flat_map(|(id, _)| ctx.routing.replicas(*id)));
        for node in replicas {
            if node != ctx.outbox.me() && ctx.outbox.reaches(node) {
                ctx.outbox.send(node, Message::PendingWatermark(pending.clone()));
            }
        }
    }

    /// Handles an origin's pending watermark.
    pub(crate) fn pending_watermark(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        pending: PendingWatermark,
    ) {
        let Watermark { origin, number, .. } = pending.watermark;
        let are_shards = || pending.unresolved.iter().all(|(id, _)| !ctx.routing.replicas(*id).is_empty());
        let is_its_own = origin.node == from && number <= LAST_NUMBER;
        if !is_its_own || pending.unresolved.len() > MAX_UNRESOLVED_SHARDS || !are_shards() {
            let why = "it sent a pending watermark that is invalid, belongs to another node or names unknown shards".to_owned();
            return ctx.events.push(Event::PeerRejected { node: from, why });
        }
        if number > self.watermarks.newest_of(origin) {
            self.to_complete.add(pending);
        }
    }

    /// Completes the watermarks of unreachable origins where possible. Called once per tick.
    pub(super) fn complete_watermarks(&mut self, ctx: &mut TentativeContext<'_>) {
        let Tentative { to_complete, watermarks, .. } = self;
        to_complete.pending.retain(|origin, all| {
            all.retain(|pending| pending.watermark.number > watermarks.newest_of(*origin));
            !all.is_empty()
        });
        let timeout = ctx.outbox.round_trips().request_timeout(ctx.outbox.me());
        let is_due = to_complete.query.poll(ctx.now.mono, timeout);
        let last = if is_due { last_watermarks(ctx, watermarks) } else { Vec::new() };
        let away = to_complete.pending.iter().filter(|(origin, _)| !ctx.outbox.reaches(origin.node));
        // The newest complete watermark of each origin is sufficient.
        let groups: Vec<Vec<&PendingWatermark>> = away.map(|(_, all)| all.iter().rev().collect()).collect();
        let (mut whole, mut unknown) = (Vec::new(), BTreeSet::new());
        for all in last.iter().map(|pending| vec![pending]).chain(groups) {
            let complete = |pending: &&PendingWatermark| to_complete.complete(ctx, pending, &mut unknown);
            whole.extend(all.iter().find_map(complete));
        }
        if is_due {
            for (id, origin) in unknown {
                if let Some((_, leader)) = ctx.routing.group_leader(id) {
                    ctx.outbox.send(leader, Message::ResolvedWanted { group: id, origin });
                }
            }
        }
        if !whole.is_empty() {
            reached(Mark::WatermarkCompleted);
            let done: BTreeSet<Origin> = whole.iter().map(|watermark| watermark.origin).collect();
            to_complete.resolved.retain(|(_, origin), _| !done.contains(origin));
            let peers: Vec<NodeId> = ctx.outbox.reachable().collect();
            for peer in peers {
                ctx.outbox.send(peer, Message::Watermark { watermarks: whole.clone() });
            }
            ctx.outbox.send(ctx.outbox.me(), Message::Watermark { watermarks: whole });
        }
    }

    /// At a shard's leader, reports up to which number an origin's writes are resolved.
    pub(crate) fn handle_resolved_query(
        &self,
        ctx: &mut TentativeContext<'_>,
        from: CoordinatorId,
        id: GroupId,
        origin: Origin,
    ) {
        if let Some((machine, _)) = ctx.groups.led(id) {
            let (number, at) = (resolved(machine, ctx.routing, origin), machine.state.last());
            ctx.outbox.answer(from, Message::Resolved { group: id, origin, number, at });
        }
    }

    /// Records such a report from a shard's leader.
    pub(crate) fn resolved_elsewhere(&mut self, id: GroupId, origin: Origin, number: u64, at: Timestamp) {
        // A pending watermark may list a write that an earlier, complete one covers.
        if self.watermarks.newest_of(origin) < number || self.to_complete.pending.contains_key(&origin) {
            self.to_complete.resolved.insert((id, origin), (number, at));
        }
    }
}

/// The number up to which the writes of an origin are resolved, as the leader of the shard has it.
/// Once the node is removed and the shard does not list the origin any more, nothing is left.
fn resolved(machine: &ShardMachine, routing: &Routing, origin: Origin) -> u64 {
    let is_over = routing.is_former(origin.node) && machine.origins.get(origin).is_none();
    if is_over { LAST_NUMBER } else { machine.arbitration.mark(origin) }
}

/// The final watermarks of removed nodes, for all numbers. Each is complete once every shard has
/// closed the origin.
fn last_watermarks(ctx: &TentativeContext<'_>, known: &Watermarks) -> Vec<PendingWatermark> {
    let marks = ctx.groups.shards().flat_map(|machine| machine.arbitration.marks().iter());
    let is_open = |origin: &Origin| {
        !origin.is_hints() && ctx.routing.is_former(origin.node) && known.newest_of(*origin) < LAST_NUMBER
    };
    let former: BTreeSet<Origin> = marks.map(|mark| mark.origin).filter(is_open).collect();
    let shards = || ctx.routing.map().shards.iter().map(|place| (place.shard.group(), LAST_NUMBER)).collect();
    let last = |origin| Watermark { origin, number: LAST_NUMBER, at: Timestamp::ZERO };
    former
        .into_iter()
        .map(|origin| PendingWatermark { watermark: last(origin), unresolved: shards() })
        .collect()
}

#[cfg(debug_assertions)]
impl PendingWatermarks {
    pub(super) fn check_invariants(&self) {
        for all in self.pending.values() {
            assert!(all.len() <= MAX_WATERMARKS_PER_ORIGIN, "an origin has too many pending watermarks");
            assert!(all.is_sorted_by_key(|it| it.watermark.number), "pending watermarks are out of order");
        }
    }
}
