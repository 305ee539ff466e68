//! Sends replies to coordinators. A large one needs room (`reply_room`), or else its request is
//! deferred. One that is too large for a frame to another node becomes a parcel (`parcels`).

use super::{Outbox, weight_bytes};
use crate::limits::{MAX_FORWARDED_REPLY_BYTES, MAX_REPLY_BYTES};
use crate::network::ReplyRoom;
use crate::network::parcels::{Offered, reply_bytes};
use proto::ids::{CoordinatorId, GroupId, Incarnation, NodeId};
use proto::legacy::two_phase::TwoPhaseStep;
use proto::log::upload::Chunking;
use proto::peer::sequencer::HOME;
use proto::peer::versions::Versions;
use proto::peer::{Awaited, Message, ParcelId, ParcelStep};
use proto::request::error::Failure;
use proto::request::outcome::Outcome;
use proto::time::Mono;
use proto::values::reply::Reply;

impl Outbox {
    /// Sets which replies become parcels, in this incarnation of the node.
    pub fn set_chunking(&mut self, incarnation: Incarnation, chunking: Chunking) {
        self.offered = Offered::new(incarnation, chunking);
        self.room = ReplyRoom::new(chunking);
    }

    /// The room for large replies.
    #[inline]
    pub fn room(&self) -> &ReplyRoom {
        &self.room
    }

    /// The room for large replies, to take some.
    #[inline]
    pub fn room_mut(&mut self) -> &mut ReplyRoom {
        &mut self.room
    }

    /// Whether a large reply for a coordinator of this node may be made now.
    pub fn has_room_for_reply(&self, node: NodeId) -> bool {
        if node == self.me {
            return self.room.free_bytes() > 0;
        }
        !self.can_defer(node)
            || !self.full_nodes.contains(node)
                && self.windows.get(&node).is_none_or(|window| window.has_room_for_reply())
                && self.room.has_room_for_peers(self.peer_reply_bytes())
    }

    /// Records the frontend's room for replies. With any, other nodes may admit writes again.
    pub fn report_room(&mut self, bytes: usize) {
        self.room.report(bytes);
        while bytes > 0
            && let Some(to) = self.full_nodes.withdraw()
        {
            self.answer(to, Message::RepliesFull(false));
        }
    }

    /// Tells a worker that has replied to a write that this node has no room for more.
    #[cold]
    pub fn report_full(&mut self, to: CoordinatorId) {
        if to.node() != self.me && self.can_defer(to.node()) && self.full_nodes.notify(to) {
            self.answer(to, Message::RepliesFull(true));
        }
    }

    /// Handles such a message of another node.
    pub fn note_full(&mut self, node: NodeId, is_full: bool) {
        self.full_nodes.receive(node, is_full);
    }

    /// Follows the memory limit of a node with so many workers, and ends old promises and notices.
    pub fn tick_room(&mut self, limit_bytes: Option<u64>, workers: usize, now: Mono) {
        self.room.tick(limit_bytes, workers, now);
        self.full_nodes.tick(now);
    }

    /// The bytes of the large replies that are on their way to other nodes, or wait to be fetched.
    pub fn peer_reply_bytes(&self) -> usize {
        let reachable = self.windows.iter().filter(|(peer, _)| self.reaches(**peer));
        reachable.map(|(_, window)| window.reply_bytes()).sum::<usize>() + self.offered.bytes()
    }

    /// Whether a write with a reply of this weight must be deferred.
    #[inline]
    pub fn must_defer_write(&self, to: CoordinatorId, bytes: usize) -> bool {
        self.room.is_large(bytes)
            && self.can_defer(to.node())
            && !(self.room.may_promise() && self.has_room_for_reply(to.node()))
    }

    /// The size with which a write that has waited long is deferred instead of returned, if large
    /// replies have made it wait.
    pub fn deferral_of_late_write(&self, to: CoordinatorId) -> Option<usize> {
        if self.can_defer(to.node()) { self.room.recent_bytes() } else { None }
    }

    fn can_defer(&self, node: NodeId) -> bool {
        node == self.me || self.version >= Versions::DEFERRED_REPLIES
    }

    /// Promises room for the reply to a write, if that is large. A strong write has a `group`.
    #[inline]
    pub fn promise_reply(&mut self, to: CoordinatorId, group: Option<GroupId>, number: u64, bytes: usize) {
        if self.room.is_large(bytes) {
            self.room.promise((to, group, number), bytes, to.node() == self.me);
        }
    }

    /// Tells a coordinator that a request has had no effect, because such a reply has no room.
    pub fn defer(&mut self, to: CoordinatorId, incarnation: Incarnation, request: Awaited, bytes: usize) {
        self.answer(to, Message::Deferred { incarnation, request, bytes: bytes as u64 });
    }

    /// The size of the chunks in which a message with so many bytes must travel, unless it may
    /// travel whole.
    pub fn chunk_bytes_for(&self, bytes: usize) -> Option<usize> {
        let Chunking { whole_bytes, chunk_bytes } = self.offered.chunking();
        (bytes > whole_bytes).then_some(chunk_bytes)
    }

    /// Queues a reply. If it is the large reply to a read and has no room, the read is deferred.
    #[inline]
    pub fn answer(&mut self, to: CoordinatorId, mut message: Message) {
        match &message {
            Message::ReadReply { incarnation, id, outcome, .. } => {
                let bytes = outcome.weight_bytes();
                if self.room.is_large(bytes) && !self.admit_read(to.node(), bytes) {
                    let request = Awaited::Read(*id);
                    message = Message::Deferred { incarnation: *incarnation, request, bytes: bytes as u64 };
                }
            }
            Message::BundleReply(reply) if to.node() == self.me => {
                let bytes = reply.weight_bytes();
                if self.room.is_large(bytes) {
                    self.room.take(bytes);
                }
            }
            Message::WriteReply { group, number, .. } if self.room.has_promises() => {
                self.room.end_promise((to, Some(*group), *number));
            }
            Message::TentativeReply { id, .. } if self.room.has_promises() => {
                self.room.end_promise((to, None, *id));
            }
            _ => {}
        }
        if to.node() != self.me {
            self.prepare_for_peer(to, &mut message);
        }
        self.queue(to.node(), to.core(), message);
    }

    #[cold]
    fn admit_read(&mut self, node: NodeId, bytes: usize) -> bool {
        let has_room = self.has_room_for_reply(node);
        if has_room && node == self.me {
            self.room.take(bytes);
        }
        has_room
    }

    /// Counts a large reply in its link's window, or replaces it by an offer or an error.
    #[inline]
    fn prepare_for_peer(&mut self, to: CoordinatorId, message: &mut Message) {
        self.separate_large_replies(to, message);
        let bytes = reply_bytes(message);
        if !self.room.is_large(bytes) {
            return;
        }
        if self.chunk_bytes_for(bytes).is_some() {
            replace_oversized_reply(message, self.version);
            self.offered.offer_if_large(to, message);
        }
        if !matches!(message, Message::Parcel(..)) && self.reaches(to.node()) {
            self.windows.entry(to.node()).or_default().count_reply(reply_bytes(message));
        }
    }

    /// Queues a shard's vote for the sequencer on this node.
    pub fn send_vote(&mut self, to: NodeId, vote: Message) {
        if to == self.me { self.send(to, vote) } else { self.answer(self.worker_at(to, HOME), vote) }
    }

    /// Sends the large replies of a batch by themselves, so that the others need not wait for them.
    #[inline]
    fn separate_large_replies(&mut self, to: CoordinatorId, message: &mut Message) {
        if let Message::SequencerReplies { incarnation, replies } = message
            && replies.len() > 1
        {
            let large: Vec<_> = replies.extract_if(.., |it| self.offered.is_large(&it.outcome)).collect();
            for reply in large {
                let mut own = Message::SequencerReplies { incarnation: *incarnation, replies: vec![reply] };
                self.offered.offer_if_large(to, &mut own);
                self.queue(to.node(), to.core(), own);
            }
        }
    }

    /// Handles a coordinator's message about a parcel that this worker has offered.
    pub fn parcel_step(&mut self, from: CoordinatorId, id: ParcelId, step: &ParcelStep) {
        if let Some(reply) = self.offered.step(from, id, step) {
            self.queue(from.node(), from.core(), Message::Parcel(id, reply));
        }
    }

    /// Whether it keeps any parcel.
    #[inline]
    pub fn has_parcels(&self) -> bool {
        !self.offered.is_empty()
    }

    /// The size of those parcels.
    pub fn parcel_bytes(&self) -> usize {
        self.offered.bytes()
    }

    /// Sends as many chunks of parcels as the windows allow.
    pub fn send_parcels(&mut self) {
        for to in self.offered.fetchers().collect::<Vec<_>>() {
            while self.bulk_room(to.node()) > 0
                && let Some(chunk) = self.offered.next_chunk(to)
            {
                self.count_bulk(to.node(), weight_bytes(&chunk));
                self.queue(to.node(), to.core(), chunk);
            }
        }
    }

    /// Drops the parcels whose coordinators are silent. Called once per tick.
    pub fn expire_parcels(&mut self, now: Mono) {
        self.offered.tick(now);
    }
}

/// Replaces a reply above the limit by an error.
fn replace_oversized_reply(message: &mut Message, version: u8) {
    let is_read = matches!(message, Message::ReadReply { .. });
    let limit_bytes = if is_read && version >= Versions::EXACT_REPLIES {
        MAX_REPLY_BYTES
    } else {
        MAX_FORWARDED_REPLY_BYTES
    };
    if let Message::WriteReply { outcome, .. }
    | Message::ReadReply { outcome, .. }
    | Message::TwoPhase { step: TwoPhaseStep::Answered { outcome: Some(outcome), .. }, .. } = message
        && let Outcome::Done { reply, .. } = outcome
        && reply.weight_bytes() > limit_bytes
    {
        if is_read {
            *reply = Reply::too_large(limit_bytes);
        } else {
            *outcome = Outcome::Failed(Failure::undeliverable(limit_bytes));
        }
    }
}
