//! Collects the gc floor: the time up to which a shard may forget deletions, because every write
//! that can still arrive has seen them.
//!
//! While its shard keeps deletions or winners, or its clients write, a leader requests a promise
//! from every listed origin. An origin promises its safe time, or the lowest `seen` of its
//! unresolved writes or its node's cut if that is lower. It appends the promise to its journal
//! before sending it. From then on it accepts no write while its safe time is below the promise.
//! The promises go into the log, and the lowest is the gc floor. With them goes each origin's
//! newest watermark up to that floor. A later one would put the readers of a key ahead of their
//! node's cut.
//!
//! The other members promise for their hints (`hint_floors`).
//!
//! An origin that cannot reply holds back the gc floor until it is closed. This includes the origin
//! of a lost data directory, because other nodes may hold its unresolved writes. The others'
//! promises are still logged, so that only its own filters grow (`shard::origin_filters`).

use super::{Pending, Shard, Tentative, TentativeContext, hint_floors};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::{Origin, Watermark};
use proto::peer::Message;
use shard::{ShardMachine, speaks_for};
use std::collections::BTreeSet;
use std::time::Duration;
use worker::disk::JournalEntry;
use worker::levels::Watermarks;
use worker::network::ResendTimer;

/// The time between two requests while they cannot raise the gc floor past a history, or while the
/// shard has only a few records of strong writes.
const SLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The promises that a leader collects.
#[derive(Debug, Default)]
pub(super) struct FloorCollection {
    promises: SmallMap<Origin, Timestamp>,
    query: ResendTimer,
    /// The members whose promise for their hints is missing in this round.
    awaited_members: Vec<NodeId>,
    /// The leader that asked this node last, and receives its promise.
    asker: Option<NodeId>,
    /// The sum of all watermarks' numbers when a gc floor was last proposed.
    folded: u64,
}

impl Tentative {
    /// At the leader, periodically requests promises from the shard's origins while a higher gc
    /// floor could free something.
    pub(super) fn collect_floor(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.facts.now.mono;
        let Some((machine, _)) = ctx.groups.led(id) else { return };
        let shard = self.shards.get_mut(&id).expect("the caller checked that the shard exists");
        let is_heard = |origin: Origin| ctx.outbox.is_current(origin.node);
        let wants_floor = machine.arbitration().wants_floor();
        let lags = |(origin, promise)| promise < machine.written_at() && is_heard(origin);
        if !wants_floor && !machine.filters().promises().any(lags) {
            return;
        }
        let is_pressed = machine.has_many_histories();
        let is_urgent = (is_pressed || machine.arbitration().wants_floor_soon())
            && machine.filters().promises().all(|(origin, _)| is_heard(origin));
        let interval = if is_urgent { ctx.facts.config.safe_time_interval } else { SLOW_INTERVAL };
        let interval = interval.max(ctx.outbox.round_trips().commit_timeout(ctx.outbox.me()));
        if is_pressed {
            shard.gc_floor.query.expire_by(now + interval);
        }
        if !shard.gc_floor.query.poll(now, interval) {
            return;
        }
        // Some origin did not reply to the last request.
        self.propose_promises(ctx, id);
        let (Some((machine, leader_state)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id))
        else {
            return;
        };
        if let Some(nodes) = hint_floors::unrecorded_members(machine, &ctx.facts.routing) {
            leader_state.propose_hint_origins(nodes);
            ctx.dirty.insert(id);
        }
        shard.gc_floor.awaited_members = hint_floors::request_promises(id, machine, ctx.outbox);
        let nodes: BTreeSet<NodeId> = machine.origins().iter().map(|origin| origin.node).collect();
        for node in nodes {
            ctx.outbox.send(node, Message::GcFloorWanted { group: id });
        }
    }

    /// Handles a leader's request for a promise.
    pub(super) fn handle_promise_request(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
    ) {
        let origin = self.origin;
        let Some((last, base)) = ctx.groups.shard(id).map(|it| (it.last(), it.base())) else {
            return self.resume_leaving(ctx, id);
        };
        let last = self.limit_by_hints(id, last);
        let Some(Shard { holdings, gc_floor, kept, .. }) = self.shards.get_mut(&id) else { return };
        let promise = holdings
            .least_seen(origin)
            .map_or(last, |seen| seen.min(last))
            .min(ctx.stable.highest_promise(base));
        gc_floor.asker = Some(from);
        if promise <= holdings.promised || kept.has_changed() && !ctx.facts.takes_entries() {
            // The existing promise is sufficient, or a new one would outdate a journaled value. If
            // it is not durable yet, it is sent once it is.
            let is_pending = self
                .pending
                .iter()
                .any(|(_, pending)| matches!(pending, Pending::Promise(group, _) if *group == id));
            if !is_pending {
                reached(Mark::PromiseRepeated);
                let gc_floor = holdings.promised;
                ctx.outbox.send(from, Message::GcFloorPromise { group: id, origin, gc_floor });
            }
            return;
        }
        holdings.promised = promise;
        self.journal_values(ctx, id);
        ctx.log_applied(id);
        let at = self.journal.push(ctx.log, &JournalEntry::Promise(id, promise));
        self.pending.push_back((at, Pending::Promise(id, promise)));
    }

    /// Sends a promise that has become durable.
    pub(super) fn promise_durable(&self, ctx: &mut TentativeContext<'_>, id: GroupId, gc_floor: Timestamp) {
        let asker = self.shards.get(&id).and_then(|shard| shard.gc_floor.asker);
        if let Some(asker) = asker {
            ctx.outbox.send(asker, Message::GcFloorPromise { group: id, origin: self.origin, gc_floor });
        }
    }

    /// Handles an origin's promise.
    pub(super) fn handle_promise(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
        gc_floor: Timestamp,
    ) {
        if origin.node != from {
            return;
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let Some((machine, _)) = ctx.groups.led(id) else { return };
        if !machine.filters().promises().any(|(recorded, _)| speaks_for(origin, recorded)) {
            return;
        }
        shard.gc_floor.promises.insert(origin, gc_floor);
        shard.gc_floor.awaited_members.retain(|node| *node != from);
        let has_replied =
            |it: Origin| shard.gc_floor.promises.contains_key(&it) || !ctx.outbox.is_current(it.node);
        if machine.origins().iter().all(has_replied) && shard.gc_floor.awaited_members.is_empty() {
            self.propose_promises(ctx, id);
        }
    }

    /// Ends a round of requests. Proposes its promises if they are of any use.
    fn propose_promises(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let (Some((machine, leader_state)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id))
        else {
            return;
        };
        let promises: Vec<_> = std::mem::take(&mut shard.gc_floor.promises).into_iter().collect();
        if promises.is_empty() || hint_floors::unrecorded_members(machine, &ctx.facts.routing).is_some() {
            return;
        }
        let gc_floor = machine.floor_with(&promises);
        let (watermarks, folded) = watermarks_for(gc_floor, &self.watermarks, ctx.facts.planted());
        // The entry itself advances the shard's time, and with it the next promises. Without these
        // conditions, a shard would never become idle.
        if passes_write(machine, &promises)
            || machine.arbitration().would_forget(gc_floor)
            || machine.arbitration().wants_floor()
                && folded != shard.gc_floor.folded
                && machine.arbitration().has_dots()
        {
            shard.gc_floor.folded = folded;
            reached(Mark::FloorProposed);
            leader_state.propose_promises(
                promises,
                shard.hint_promises.lowest(&ctx.facts.routing),
                watermarks,
            );
            ctx.dirty.insert(id);
        }
    }
}

/// The watermarks for an entry with this gc floor, and the sum of their numbers.
fn watermarks_for(gc_floor: Timestamp, known: &Watermarks, planted: Planted) -> (Vec<Watermark>, u64) {
    let limit = if planted.is(Planted::WatermarkAboveFloor) { Timestamp(u64::MAX) } else { gc_floor };
    let watermarks: Vec<Watermark> = known.newest_by(limit).collect();
    let sum = watermarks.iter().map(|watermark| watermark.number).sum();
    (watermarks, sum)
}

/// Whether one of these promises advances a recorded one that is older than a client's write.
fn passes_write(machine: &ShardMachine, promises: &[(Origin, Timestamp)]) -> bool {
    let mut older = machine.filters().promises().filter(|(_, recorded)| *recorded < machine.written_at());
    older.any(|(origin, recorded)| {
        promises.iter().any(|(of, promise)| speaks_for(*of, origin) && *promise > recorded)
    })
}
