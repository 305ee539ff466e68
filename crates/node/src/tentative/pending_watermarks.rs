//! Completing the watermarks of origins that are away.
//!
//! A reader of a tentative write depends on all that its origin took before it, on all shards. Only
//! the origin knows what that is. So with new writes it also sends which of its writes are still
//! unresolved. If the origin then goes away, any node that has this list can ask the shards in it.
//! Once they have resolved those writes, the watermark is whole, and the node sends it to
//! everybody. So the sessions of readers need not wait until the origin is back.
//!
//! The last watermark of a node that was removed is completed in the same way: it is whole once all
//! shards have closed the node's origins.
//!
//! A write that reached no other node stays unresolved, and so do all watermarks that list it. That
//! is why some earlier lists are kept, too.
//!
//! Invariant: a completed watermark is as true as one of the origin's own. It leaves out no shard.

use super::replicate::LAST_NUMBER;
use super::watermarks::{Folds, thin_out};
use super::{Tentative, TentativeContext};
use crate::event::Event;
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::state_machine::ShardMachine;
use directory::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, NodeId};
use proto::limits::{MAX_FOLDS_OF_ORIGIN, MAX_UNRESOLVED_SHARDS};
use proto::peer::Message;
use proto::tentative::{Origin, PendingWatermark, Watermark};
use proto::time::Mono;
use proto::versions::Versions;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often a node asks the leaders of shards of which it has no replica.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// What this node has heard of the watermarks to come.
#[derive(Debug, Default)]
pub(super) struct PendingWatermarks {
    /// Those of each origin, with rising numbers.
    pending: BTreeMap<Origin, Vec<PendingWatermark>>,
    /// What the leaders of other shards said: the number up to which all is resolved, and by when.
    resolved: BTreeMap<(GroupId, Origin), (u64, Timestamp)>,
    asked: Mono,
}

impl PendingWatermarks {
    fn add(&mut self, pending: PendingWatermark) {
        let all = self.pending.entry(pending.watermark.origin).or_default();
        if all.last().is_none_or(|newest| newest.watermark.number < pending.watermark.number) {
            all.push(pending);
            thin_out(all, MAX_FOLDS_OF_ORIGIN);
        }
    }

    /// The watermark, if nothing is left that it lacks. Otherwise notes what is `unknown` here.
    fn complete(
        &self,
        ctx: &TentativeContext<'_>,
        pending: &PendingWatermark,
        unknown: &mut BTreeSet<(GroupId, Origin)>,
    ) -> Option<Watermark> {
        let (mut watermark, mut is_whole) = (pending.watermark, true);
        let origin = watermark.origin;
        for (id, number) in &pending.unresolved {
            // Only the marks of a replica here count, and not its list: it may be behind, and not
            // know yet that the origin was listed.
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
    /// Tells the replicas of the shards with unresolved writes of this origin what its watermark
    /// still lacks.
    pub(super) fn tell_pending_watermark(ctx: &mut TentativeContext<'_>, pending: &PendingWatermark) {
        if ctx.routing.protocol() < Versions::COMPLETED || pending.unresolved.len() > MAX_UNRESOLVED_SHARDS {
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

    /// An origin tells what its watermark lacks.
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
            let why = "a watermark that is not its own, or of shards that do not exist".to_owned();
            return ctx.events.push(Event::PeerRefused { node: from, why });
        }
        if number > self.watermarks.newest_of(origin) {
            self.to_complete.add(pending);
        }
    }

    /// Completes the watermarks of origins that are away, as far as that is possible. Called once a
    /// tick.
    pub(super) fn complete_watermarks(&mut self, ctx: &mut TentativeContext<'_>) {
        let Tentative { to_complete, watermarks, .. } = self;
        to_complete.pending.retain(|origin, all| {
            all.retain(|pending| pending.watermark.number > watermarks.newest_of(*origin));
            !all.is_empty()
        });
        let is_due = ctx.now.mono - to_complete.asked >= ASK_AGAIN;
        if is_due {
            to_complete.asked = ctx.now.mono;
        }
        let last = if is_due { last_watermarks(ctx, watermarks) } else { Vec::new() };
        let away = to_complete.pending.iter().filter(|(origin, _)| !ctx.outbox.reaches(origin.node));
        // Of each origin the newest that is whole is enough.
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

    /// Another node asks up to where the writes of an origin are resolved in a shard that this node
    /// leads.
    pub(crate) fn resolved_wanted(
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

    /// The leader of a shard has answered.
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

/// The last watermarks of removed nodes, for all numbers. Each lacks what any shard has not closed.
fn last_watermarks(ctx: &TentativeContext<'_>, known: &Folds) -> Vec<PendingWatermark> {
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
