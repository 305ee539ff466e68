//! Shares the room in the send windows (`worker::network::send_window`) among the kinds of bulk
//! data.
//!
//! This runs at the end of each flush, after everything urgent is queued. Tentative writes, entries
//! for lagging followers, snapshots and large replies take turns at going first, and so do the
//! groups of one follower. None of them can therefore starve another. A group at which the
//! follower's requests wait gets every second turn, so that they need not wait for all groups to
//! catch up.
//!
//! It also lets large replies from other nodes arrive only while the worker's clients have room.

use crate::core::Core;
use maps::SmallMap;
use proto::ids::{ConnectionId, CoordinatorId, GroupId, Incarnation, NodeId};
use proto::peer::{Awaited, BundleReply, ParcelId, ParcelStep};
use std::collections::BTreeSet;
use std::ops::Bound;
use worker::network::parcels::{Arriving, Chunk};

/// The groups in which one peer lacks entries that were not sent to it.
#[derive(Debug, Default)]
struct Lagging {
    groups: BTreeSet<GroupId>,
    /// The group that had the last regular turn.
    last: Option<GroupId>,
    /// The group for which the peer has last asked, and whether it has the current turn.
    awaited: Option<GroupId>,
    is_extra_turn: bool,
}

impl Lagging {
    fn next_turn(&mut self) -> Option<GroupId> {
        self.awaited.take_if(|group| !self.groups.contains(group));
        self.is_extra_turn = self.awaited.is_some() && !self.is_extra_turn;
        if self.is_extra_turn {
            return self.awaited;
        }
        let after = self.last.map_or(Bound::Unbounded, Bound::Excluded);
        self.last = self.groups.range((after, Bound::Unbounded)).next().or(self.groups.first()).copied();
        self.last
    }
}

/// Whose turn it is. It has at most one entry for each follower of a group that this worker leads.
#[derive(Debug, Default)]
pub(crate) struct BulkTurns {
    lagging: SmallMap<NodeId, Lagging>,
    /// The kind of data that goes first.
    first_kind: usize,
    /// The large replies that this worker fetches, one from each node at a time.
    arriving: Arriving,
    /// Whether room has appeared for one of them.
    may_fetch: bool,
}

impl BulkTurns {
    /// Records that the follower on `node` lacks entries of a group.
    pub(crate) fn add_lagging(&mut self, node: NodeId, group: GroupId) {
        self.lagging.entry(node).or_default().groups.insert(group);
    }

    /// Records that requests at `node` wait for the entries of a group.
    pub(crate) fn prefer(&mut self, node: NodeId, group: GroupId) {
        if let Some(lagging) = self.lagging.get_mut(&node).filter(|it| it.groups.contains(&group)) {
            lagging.awaited = Some(group);
        }
    }
}

impl Core {
    /// Sends as much bulk data as the windows allow.
    pub(super) fn send_bulk(&mut self) {
        const KINDS: [fn(&mut Core); 4] =
            [Core::send_tentative, Core::send_missing_entries, Core::send_snapshots, Core::send_parcels];
        if std::mem::take(&mut self.bulk.may_fetch) {
            self.bulk.arriving.resume(self.env.facts.now.mono, &mut self.env.outputs.outbox);
        }
        if !self.tentative.has_unsent()
            && self.bulk.lagging.is_empty()
            && !self.transfers.streams().is_sending()
            && !self.env.outputs.outbox.has_parcels()
        {
            return;
        }
        let first_kind = self.bulk.first_kind;
        for kind in (first_kind..first_kind + KINDS.len()).map(|kind| kind % KINDS.len()) {
            let before = self.env.outputs.outbox.bulk_bytes();
            KINDS[kind](self);
            if self.env.outputs.outbox.bulk_bytes() > before && self.bulk.first_kind == first_kind {
                self.bulk.first_kind = kind + 1;
            }
        }
    }

    fn send_tentative(&mut self) {
        if self.tentative.has_unsent() {
            self.with_tentative(|tentative, ctx| tentative.send_unsent(ctx));
        }
    }

    fn send_snapshots(&mut self) {
        self.transfers.send(&mut self.env.outputs.outbox);
    }

    fn send_parcels(&mut self) {
        self.env.outputs.outbox.send_parcels();
    }

    /// Handles a message about a large reply, at either end.
    pub(super) fn parcel_step(&mut self, sender: CoordinatorId, id: ParcelId, step: ParcelStep) {
        let now = self.env.facts.now.mono;
        let outbox = &mut self.env.outputs.outbox;
        let arriving = &mut self.bulk.arriving;
        match step {
            ParcelStep::Offer(incarnation, request) => {
                let is_own = incarnation == self.env.facts.config.identity.incarnation;
                let is_awaited =
                    self.sequencer.awaits(request) || is_own && self.coordinator.accept_offer(request);
                arriving.offered(sender, id, is_awaited.then_some(request), now, outbox);
                self.sequencer.wait_for_votes(&[request], now);
            }
            ParcelStep::Chunk { total_bytes, offset, bytes } => {
                let chunk = Chunk { offset: offset as usize, total_bytes: total_bytes as usize, bytes };
                if let Some(reply) = arriving.add_chunk(sender, id, &chunk, now, outbox) {
                    self.message_of_peer(sender, reply);
                }
            }
            ParcelStep::Gone => arriving.gone(sender, id, now, outbox),
            ParcelStep::Fetch(_) | ParcelStep::Keep | ParcelStep::Release => {
                outbox.parcel_step(sender, id, &step)
            }
        }
    }

    /// Takes room for another node's reply to a read. Returns false if it has deferred the read.
    #[inline]
    pub(super) fn admit_reply(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        id: u64,
        bytes: usize,
    ) -> bool {
        let outbox = &mut self.env.outputs.outbox;
        if !outbox.room().is_large(bytes) {
            return true;
        }
        let is_parcel = outbox.chunk_bytes_for(bytes).is_some();
        if let Some(group) = self.coordinator.group_of_read(id) {
            let cost_bytes = if is_parcel { usize::MAX } else { bytes };
            self.env.local_reads.note_large_reply(&self.env.facts, group, cost_bytes);
        }
        // A parcel was fetched because there was room, and has taken it.
        if is_parcel {
            return true;
        }
        let has_room = self.coordinator.has_room_for_read(id, outbox.room().free_bytes());
        if has_room {
            outbox.room_mut().take(bytes);
        } else {
            self.coordinator.deferred(from, incarnation, Awaited::Read(id), bytes);
        }
        has_room
    }

    /// Takes room for another node's reply to a bundle. Returns false if it has deferred the legs.
    pub(super) fn admit_bundle(&mut self, from: NodeId, reply: &BundleReply) -> bool {
        let room = self.env.outputs.outbox.room_mut();
        let bytes = reply.weight_bytes();
        if !room.is_large(bytes) {
            return true;
        }
        if reply.legs.first().is_none_or(|leg| self.coordinator.has_room_for_read(leg.id, room.free_bytes()))
        {
            room.take(bytes);
            return true;
        }
        for leg in &reply.legs {
            self.coordinator.deferred(
                from,
                reply.incarnation,
                Awaited::Read(leg.id),
                bytes / reply.legs.len(),
            );
        }
        false
    }

    /// Records the frontend's room for replies, and fetches the parcels that have waited for it.
    pub(super) fn report_reply_room(&mut self, bytes: usize) {
        let outbox = &mut self.env.outputs.outbox;
        let was_full = outbox.room().free_bytes() == 0;
        outbox.report_room(bytes);
        self.bulk.may_fetch |= was_full && bytes > 0 && !self.bulk.arriving.is_empty();
    }

    /// The room that the frontend has last reported, less the replies since then.
    #[inline]
    pub fn reply_room(&self) -> usize {
        self.env.outputs.outbox.room().reported_bytes()
    }

    /// The bytes of the large replies that this worker has for other nodes.
    pub fn peer_reply_bytes(&self) -> usize {
        self.env.outputs.outbox.peer_reply_bytes()
    }

    /// The connections whose requests wait for room for their replies.
    pub fn connections_without_room(&self) -> BTreeSet<ConnectionId> {
        self.coordinator.connections_without_room(self.bulk.arriving.unfetched())
    }

    /// Whether such a request can go on in the next flush.
    #[inline]
    pub(super) fn has_room_for_waiting(&self) -> bool {
        self.bulk.may_fetch
            || self.coordinator.can_release_deferred(self.env.outputs.outbox.room().free_bytes())
    }

    /// Renews and drops large replies, and gives their requests time. Called once per tick.
    pub(super) fn tick_parcels(&mut self) {
        let now = self.env.facts.now.mono;
        let outbox = &mut self.env.outputs.outbox;
        outbox.expire_parcels(now);
        outbox.tick_room(self.env.memory.limit_bytes(), self.env.facts.layout.count(), now);
        self.coordinator.tick_deferred(outbox);
        if !self.bulk.arriving.is_empty() {
            let is_awaited = |request| self.coordinator.awaits(request) || self.sequencer.awaits(request);
            let moving = self.bulk.arriving.tick(is_awaited, now, outbox);
            self.sequencer.wait_for_votes(&moving, now);
            self.coordinator.wait_for_replies(&moving);
        }
    }

    fn send_missing_entries(&mut self) {
        let mut lagging = std::mem::take(&mut self.bulk.lagging);
        lagging.retain(|node, lagging| {
            let turns_per_group = 1 + usize::from(lagging.awaited.is_some());
            for _ in 0..turns_per_group * lagging.groups.len() {
                if self.env.outputs.outbox.bulk_room(*node) == 0 {
                    break;
                }
                let Some(id) = lagging.next_turn() else { break };
                if self.with_group(id, |group, ctx| group.catch_up(*node, ctx)) != Some(true) {
                    lagging.groups.remove(&id);
                }
            }
            // The leader probes a follower again once it is reachable.
            self.env.outputs.outbox.reaches(*node) && !lagging.groups.is_empty()
        });
        self.bulk.lagging = lagging;
    }
}
