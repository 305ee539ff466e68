//! Collects the gc floor: the time up to which a shard may forget deletions, because every write
//! that can still arrive has seen them.
//!
//! While its shard keeps deletions or winners, a leader requests a promise from every listed
//! origin. An origin promises its safe time, or the lowest `seen` of its unresolved writes if that
//! is lower. It appends the promise to its journal before sending it. From then on it accepts no
//! write while its safe time is below the promise, which can happen after a restart. The lowest
//! promise goes into the log, with the newest watermark of each origin.
//!
//! An origin that cannot reply holds back the gc floor until it is closed. This includes the origin
//! of a lost data directory, because other nodes may hold its unresolved writes. Histories are
//! still bounded: beyond `MAX_MARKS`, the state machine drops the oldest and raises the gc floor
//! itself (`state_machine::arbitration`).

use super::journal::JournalEntry;
use super::{Pending, Shard, Tentative, TentativeContext};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::resources::resend_timer::ResendTimer;
use crate::small_map::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::tentative::{Origin, Watermark};
use std::collections::BTreeSet;

/// The promises that a leader collects.
#[derive(Debug, Default)]
pub(super) struct FloorCollection {
    promises: SmallMap<Origin, Timestamp>,
    query: ResendTimer,
    /// The leader that asked this node last, and receives its promise.
    asker: Option<NodeId>,
    /// The sum of all watermarks' numbers when a gc floor was last proposed.
    folded: u64,
}

impl Tentative {
    /// At the leader, periodically requests promises from the shard's origins while a higher gc
    /// floor could free something.
    pub(super) fn collect_floor(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.now.mono;
        let Some((machine, _)) = ctx.groups.led(id) else { return };
        let shard = self.shards.get_mut(&id).expect("the caller checked that the shard exists");
        let interval =
            ctx.config.safe_time_interval.max(ctx.outbox.round_trips().commit_timeout(ctx.outbox.me()));
        if !machine.arbitration.wants_floor() || !shard.gc_floor.query.poll(now, interval) {
            return;
        }
        shard.gc_floor.promises.clear();
        let nodes: BTreeSet<NodeId> = machine.origins.iter().map(|origin| origin.node).collect();
        for node in nodes {
            ctx.outbox.send(node, Message::GcFloorWanted { group: id });
        }
    }

    /// Handles a leader's request for a promise.
    pub(crate) fn handle_promise_request(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
    ) {
        let origin = self.origin;
        let Some(last) = ctx.groups.shard(id).map(|machine| machine.state.last()) else { return };
        let Some(Shard { holdings, gc_floor, .. }) = self.shards.get_mut(&id) else { return };
        let promise = holdings.least_seen(origin).map_or(last, |seen| seen.min(last));
        gc_floor.asker = Some(from);
        if promise <= holdings.promised {
            // The existing promise is sufficient. If it is not durable yet, it is sent once it is.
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
    pub(crate) fn handle_promise(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
        gc_floor: Timestamp,
    ) {
        if origin.node != from || origin.is_hints() {
            return;
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let Some((machine, leader_state)) = ctx.groups.led(id) else { return };
        if machine.origins.get(origin).is_none() {
            return;
        }
        shard.gc_floor.promises.insert(origin, gc_floor);
        let promised = |origin| shard.gc_floor.promises.get(&origin).copied();
        let of_replicas = ctx.config.planted.is(Planted::FloorOfReplicas);
        let is_newest = |origin: &Origin| {
            machine.origins.iter().all(|other| other.node != origin.node || other <= *origin)
        };
        let asked = machine.origins.iter().filter(|origin| !of_replicas || is_newest(origin));
        let all: Option<Vec<Timestamp>> = asked.map(promised).collect();
        let Some(gc_floor) = all.and_then(|all| all.into_iter().min()) else { return };
        let watermarks: Vec<Watermark> = self.watermarks.newest().collect();
        let folded = watermarks.iter().map(|watermark| watermark.number).sum();
        shard.gc_floor.promises.clear();
        // The entry itself advances the shard's time, and with it the next promise. Without this
        // condition, a shard with a dot that no watermark covers would never become idle.
        if machine.arbitration.would_forget(gc_floor) || folded != shard.gc_floor.folded {
            shard.gc_floor.folded = folded;
            reached(Mark::FloorProposed);
            leader_state.propose_floor(gc_floor, watermarks);
            ctx.dirty.insert(id);
        }
    }
}
