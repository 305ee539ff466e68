//! Completes the watermarks of origins that are absent or behind.
//!
//! A reader of a tentative write depends on all earlier writes of its origin, on all shards. Only
//! the origin has that list, so with new writes, and with each batch of a backlog, it
//! also sends which of its writes are still unresolved. If its own watermark does not follow in
//! time, any node with this list queries the shards in it. That node broadcasts a watermark for the
//! writes that they have resolved. Readers' sessions therefore need not wait for the origin to
//! return, or to catch up.
//!
//! An origin whose own replicas are not current does the same for its sessions.
//!
//! The last watermark of a removed node is completed in the same way, once all shards have closed
//! the node's origins.
//!
//! A write that reached no other node stays unresolved, and limits all watermarks that list it.
//! Some earlier lists are therefore kept too.
//!
//! A batch of a backlog has the list of the writes sent so far, its *prefix*. Otherwise its readers
//! would wait for the rest. Each worker sends its own backlog at its own pace, so that list passes
//! through every worker, and the last one sends it to the peer.
//!
//! Invariant: a completed watermark is as reliable as one from the origin. It omits no shard.

use super::streams::StreamId;
use super::{Tentative, TentativeContext};
use crate::limits::MAX_UNRESOLVED_SHARDS;
use group::UnresolvedWrites;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, CoreId, GroupId, NodeId};
use proto::log::tentative::{Dot, LAST_NUMBER, Origin, PendingWatermark, Watermark};
use proto::peer::Message;
use proto::time::Mono;
use shard::ShardMachine;
use std::collections::{BTreeMap, BTreeSet};
use worker::levels::Watermarks;
use worker::limits::MAX_WATERMARKS_PER_ORIGIN;
use worker::network::ResendTimer;
use worker::siblings::{Prefix, WorkerMessage};

/// This many pending watermarks that arrived last are kept, because the link may break after any.
const RECENT_ARRIVALS: u64 = MAX_WATERMARKS_PER_ORIGIN as u64 / 4;

#[derive(Debug)]
struct Received {
    pending: PendingWatermark,
    at: Mono,
    /// Its place in the order of arrival.
    arrival: u64,
}

impl Received {
    fn number(&self) -> u64 {
        self.pending.watermark.number
    }
}

/// The pending watermarks of one origin.
#[derive(Debug, Default)]
struct OfOrigin {
    /// In ascending order. Those of a backlog arrive between those of new writes.
    received: Vec<Received>,
    arrivals: u64,
}

impl OfOrigin {
    /// Over the limit, this drops the one that is closest to its predecessor. So many new writes
    /// cannot displace the batches of a backlog.
    fn add(&mut self, pending: PendingWatermark, now: Mono) {
        let all = &mut self.received;
        let Err(place) = all.binary_search_by_key(&pending.watermark.number, Received::number) else {
            return;
        };
        self.arrivals += 1;
        all.insert(place, Received { pending, at: now, arrival: self.arrivals });
        if all.len() > MAX_WATERMARKS_PER_ORIGIN {
            let older = (1..all.len() - 1).filter(|nth| all[*nth].arrival + RECENT_ARRIVALS <= self.arrivals);
            let closest = older.min_by_key(|nth| all[*nth].number() - all[nth - 1].number());
            all.remove(closest.expect("most of them are not recent"));
        }
    }

    /// Whether a connected origin with current replicas would have completed one of them by now.
    fn is_overdue(&self, ctx: &TentativeContext<'_>, node: NodeId) -> bool {
        let round_trips = ctx.outbox.round_trips();
        let timeout = round_trips.request_timeout(node) + round_trips.farthest();
        !ctx.outbox.reaches(node)
            || ctx.outbox.standings().slowness(node).is_some()
            || !ctx.facts.planted().is(Planted::WatermarkOfWholeBacklog)
                && self.received.iter().any(|it| ctx.facts.now.mono - it.at >= timeout)
    }
}

/// The incomplete watermarks that this node has received.
#[derive(Debug, Default)]
pub(super) struct PendingWatermarks {
    pending: SmallMap<Origin, OfOrigin>,
    /// Reports from the leaders of other shards: the number up to which all writes are resolved,
    /// and by when.
    resolved: BTreeMap<(GroupId, Origin), (u64, Timestamp)>,
    /// When to ask the leaders of shards without a local replica again.
    query: ResendTimer,
    /// When to look for removed nodes again.
    removals: ResendTimer,
}

impl PendingWatermarks {
    /// Returns the part of a watermark that is complete, and adds the shards that hold back the
    /// rest to `unknown`. A shard resolves the writes of an origin in their order.
    fn complete(
        &self,
        ctx: &TentativeContext<'_>,
        pending: &PendingWatermark,
        unknown: &mut BTreeSet<(GroupId, Origin)>,
    ) -> Watermark {
        let mut watermark = pending.watermark;
        let origin = watermark.origin;
        let planted = ctx.facts.planted();
        for (id, number) in &pending.unresolved {
            // Use only the marks of a local replica, not its list of origins: the replica may be
            // behind and not list the origin yet.
            let here = ctx.groups.shard(*id);
            let here = here.map(|machine| (machine.resolved().of(origin), machine.last()));
            let told = self.resolved.get(&(*id, origin)).copied();
            let (resolved, at) =
                here.filter(|(mark, _)| mark >= number).or(here.max(told)).unwrap_or_default();
            watermark.at = watermark.at.max(at);
            if resolved < *number && (here.is_some() || !planted.is(Planted::FoldOfOwnShards)) {
                unknown.insert((*id, origin));
                let limit = if planted.is(Planted::WatermarkOfWholeBacklog) { 0 } else { resolved };
                watermark.number = watermark.number.min(limit);
            }
        }
        watermark
    }
}

impl Tentative {
    /// Sends this origin's pending watermark to the replicas of the shards with unresolved writes.
    pub(super) fn send_pending_watermark(ctx: &mut TentativeContext<'_>, pending: &PendingWatermark) {
        if pending.unresolved.len() > MAX_UNRESOLVED_SHARDS {
            return;
        }
        let mut replicas: BTreeSet<NodeId> = BTreeSet::new();
        replicas.extend(pending.unresolved.iter().flat_map(|(id, _)| ctx.facts.routing.replicas(*id)));
        for node in replicas {
            if node != ctx.outbox.me() && ctx.outbox.reaches(node) {
                ctx.outbox.send(node, Message::PendingWatermark(pending.clone()));
            }
        }
    }

    /// Handles an origin's pending watermark.
    pub(super) fn pending_watermark(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        pending: PendingWatermark,
    ) {
        let Watermark { origin, number, .. } = pending.watermark;
        let are_shards =
            || pending.unresolved.iter().all(|(id, _)| !ctx.facts.routing.replicas(*id).is_empty());
        let is_its_own = origin.node == from && number <= LAST_NUMBER;
        if !is_its_own || pending.unresolved.len() > MAX_UNRESOLVED_SHARDS || !are_shards() {
            let why = "it sent a pending watermark that is invalid, belongs to another node or names unknown shards";
            return ctx.reject(from, why);
        }
        if number > self.watermarks.newest_of(origin) {
            self.to_complete.pending.entry(origin).or_default().add(pending, ctx.facts.now.mono);
        }
    }

    /// Completes the watermarks that are overdue, as far as possible. Called once per tick.
    pub(super) fn complete_watermarks(&mut self, ctx: &mut TentativeContext<'_>) {
        let is_current = ctx.outbox.standings().own().is_current();
        if !is_current && self.layout.is_first() && !self.awaits_time() {
            let own = self.own_pending_watermark();
            self.to_complete.pending.entry(self.origin).or_default().add(own, ctx.facts.now.mono);
        }
        let Tentative { to_complete, watermarks, .. } = self;
        to_complete.pending.retain(|origin, all| {
            all.received.retain(|it| it.number() > watermarks.newest_of(*origin));
            !all.received.is_empty()
        });
        to_complete.resolved.retain(|(_, origin), (number, _)| {
            to_complete.pending.contains_key(origin) || watermarks.newest_of(*origin) < *number
        });
        let now = ctx.facts.now.mono;
        let me = ctx.outbox.me();
        let timeout = ctx.outbox.round_trips().request_timeout(me);
        let mut completed = Vec::new();
        let mut unknown = BTreeSet::new();
        if to_complete.removals.poll(now, timeout) {
            let last = last_watermarks(ctx, watermarks);
            let parts = last.iter().map(|pending| to_complete.complete(ctx, pending, &mut unknown));
            completed.extend(parts.filter(|watermark| watermark.number == LAST_NUMBER));
            if !unknown.is_empty() {
                to_complete.query.expire_by(now);
            }
        }
        for (origin, all) in to_complete.pending.iter().filter(|(it, all)| all.is_overdue(ctx, it.node)) {
            let mut number = watermarks.newest_of(*origin);
            let mut best = None;
            for received in all.received.iter().rev() {
                if received.number() > number
                    && let part = to_complete.complete(ctx, &received.pending, &mut unknown)
                    && part.number > number
                {
                    number = part.number;
                    best = Some(part);
                }
            }
            completed.extend(best);
        }
        if !unknown.is_empty() && to_complete.query.poll(now, timeout) {
            for (id, origin) in unknown {
                if let Some((_, leader)) = ctx.facts.routing.group_leader(id) {
                    ctx.outbox.send(leader, Message::ResolvedWanted { group: id, origin });
                }
            }
        }
        if !completed.is_empty() {
            reached(Mark::WatermarkCompleted);
            for node in ctx.outbox.reachable().chain([me]).collect::<Vec<_>>() {
                // The origin has its writes, but its sessions would wait for the watermark's time.
                // Only one that does not use its own replicas gains by that.
                let is_useful = |it: &&Watermark| it.origin.node != node || node == me && !is_current;
                let watermarks: Vec<_> = completed.iter().filter(is_useful).copied().collect();
                if !watermarks.is_empty() {
                    ctx.outbox.send(node, Message::Watermark { watermarks });
                }
            }
        }
    }

    /// At a shard's leader, reports up to which number an origin's writes are resolved.
    pub(super) fn handle_resolved_query(
        &self,
        ctx: &mut TentativeContext<'_>,
        from: CoordinatorId,
        id: GroupId,
        origin: Origin,
    ) {
        if let Some((machine, _)) = ctx.groups.led(id) {
            let number = resolved(machine, &ctx.facts.routing, origin);
            let at = machine.last();
            ctx.outbox.answer(from, Message::Resolved { group: id, origin, number, at });
        }
    }

    /// Records such a report from a shard's leader.
    pub(super) fn resolved_elsewhere(&mut self, id: GroupId, origin: Origin, number: u64, at: Timestamp) {
        // A pending watermark may list a write that an earlier, complete one covers.
        if self.watermarks.newest_of(origin) < number || self.to_complete.pending.contains_key(&origin) {
            self.to_complete.resolved.insert((id, origin), (number, at));
        }
    }

    /// Whether this write is sent so late that the peer may lack its own pending watermark.
    pub(super) fn is_backlog(&self, ctx: &TentativeContext<'_>, stream: StreamId, write: Dot) -> bool {
        write.origin == self.origin
            && !ctx.facts.planted().is(Planted::WatermarkOfWholeBacklog)
            && self.shards[&stream.group].holdings.get(write).is_some_and(|held| {
                held.since <= self.relinked_at
                    || ctx.facts.now.mono - held.since > ctx.outbox.round_trips().request_timeout(stream.peer)
            })
    }

    /// Sends a peer the pending watermark of all writes before the first that still waits for it.
    pub(super) fn send_prefix(&self, ctx: &mut TentativeContext<'_>, peer: NodeId) {
        let unsent = self.shards.keys().filter_map(|id| self.first_unsent(peer, *id));
        let number = unsent.map(|dot| dot.number - 1).fold(self.durable, u64::min);
        let watermark = Watermark { origin: self.origin, number, at: Timestamp::ZERO };
        let pending = PendingWatermark { watermark, unresolved: Vec::new() };
        self.extend_prefix(ctx, Prefix { peer, sender: self.layout.me, pending });
    }

    /// Adds this worker's writes, and passes the result on.
    pub fn extend_prefix(&self, ctx: &mut TentativeContext<'_>, mut prefix: Prefix) {
        let PendingWatermark { watermark, unresolved } = &mut prefix.pending;
        // The release of that number may not have waited for this worker (`shared_origin`).
        watermark.number = watermark.number.min(self.newest);
        watermark.at = watermark.at.max(self.own.latest());
        for (id, shard) in self.shards.iter() {
            let newest = shard.holdings.numbered(self.origin, ..=watermark.number).next_back();
            unresolved.extend(newest.map(|write| (*id, write.dot.number)));
        }
        if !self.own.awaited().is_empty() || unresolved.len() > MAX_UNRESOLVED_SHARDS {
            return;
        }
        let me = self.layout.me;
        let next = if me == self.layout.last { CoreId::FIRST } else { CoreId(me.0 + 1) };
        if next == prefix.sender {
            ctx.outbox.send(prefix.peer, Message::PendingWatermark(prefix.pending));
        } else {
            ctx.outbox.post(next, WorkerMessage::Prefix(prefix));
        }
    }
}

/// The number up to which the writes of an origin are resolved, as the leader of the shard has it.
/// Once the node is removed and the shard does not list the origin any more, nothing is left.
fn resolved(machine: &ShardMachine, routing: &Routing, origin: Origin) -> u64 {
    let is_over = routing.is_former(origin.node) && machine.origins().get(origin).is_none();
    if is_over { LAST_NUMBER } else { machine.resolved().of(origin) }
}

/// The final watermarks of removed nodes, for all numbers. Each is complete once every shard has
/// closed the origin.
fn last_watermarks(ctx: &TentativeContext<'_>, known: &Watermarks) -> Vec<PendingWatermark> {
    let resolved = ctx.groups.shards().flat_map(|machine| machine.resolved().iter());
    let is_open = |origin: &Origin| {
        !origin.is_hints()
            && ctx.facts.routing.is_former(origin.node)
            && known.newest_of(*origin) < LAST_NUMBER
    };
    let former: BTreeSet<Origin> = resolved.map(|mark| mark.origin).filter(is_open).collect();
    let shards =
        || ctx.facts.routing.map().shards.iter().map(|place| (place.shard.group(), LAST_NUMBER)).collect();
    let last = |origin| Watermark { origin, number: LAST_NUMBER, at: Timestamp::ZERO };
    former
        .into_iter()
        .map(|origin| PendingWatermark { watermark: last(origin), unresolved: shards() })
        .collect()
}

#[cfg(debug_assertions)]
impl PendingWatermarks {
    pub(super) fn check_invariants(&self) {
        for OfOrigin { received: all, .. } in self.pending.values() {
            assert!(all.len() <= MAX_WATERMARKS_PER_ORIGIN, "an origin has too many pending watermarks");
            assert!(all.is_sorted_by_key(Received::number), "pending watermarks are out of order");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers that remain after these have arrived.
    fn kept(numbers: impl Iterator<Item = u64>) -> Vec<u64> {
        let mut all = OfOrigin::default();
        for number in numbers {
            let watermark = Watermark { origin: Origin::first_of(NodeId(1)), number, at: Timestamp::ZERO };
            all.add(PendingWatermark { watermark, unresolved: Vec::new() }, Mono(0));
        }
        assert_eq!(all.received.len(), MAX_WATERMARKS_PER_ORIGIN);
        all.received.iter().map(Received::number).collect()
    }

    #[test]
    fn new_writes_do_not_displace_the_batches_of_a_backlog() {
        let with_new_writes =
            |batch: u64| (0..100).map(move |nth| 50_000 + 100 * batch + nth).chain([200 * batch]);
        assert_eq!(
            kept((1..=10).flat_map(with_new_writes))[..10],
            Vec::from_iter((1..=10).map(|it| 200 * it))
        );
    }

    #[test]
    fn the_first_and_the_latest_batches_of_a_long_backlog_are_kept() {
        let kept = kept([50_000].into_iter().chain(1..=1_000));
        assert!([1, 50_000].into_iter().chain(990..=1_000).all(|it| kept.contains(&it)), "{kept:?}");
    }
}
