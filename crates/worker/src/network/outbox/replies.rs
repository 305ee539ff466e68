//! Sends replies to coordinators. A large one for another node becomes a parcel (`parcels`).

use super::{Outbox, weight_bytes};
use crate::limits::MAX_FORWARDED_REPLY_BYTES;
use crate::network::parcels::Offered;
use proto::ids::{CoordinatorId, Incarnation, NodeId};
use proto::legacy::two_phase::TwoPhaseStep;
use proto::log::upload::Chunking;
use proto::peer::sequencer::HOME;
use proto::peer::{Message, ParcelId, ParcelStep};
use proto::request::error::Failure;
use proto::request::outcome::Outcome;
use proto::time::Mono;
use proto::values::reply::Reply;

impl Outbox {
    /// Sets which replies become parcels, in this incarnation of the node.
    pub fn set_chunking(&mut self, incarnation: Incarnation, chunking: Chunking) {
        self.offered = Offered::new(incarnation, chunking);
    }

    /// The size of the chunks in which a message with so many bytes must travel, unless it may
    /// travel whole.
    pub fn chunk_bytes_for(&self, bytes: usize) -> Option<usize> {
        let Chunking { whole_bytes, chunk_bytes } = self.offered.chunking();
        (bytes > whole_bytes).then_some(chunk_bytes)
    }

    /// Queues a reply.
    #[inline]
    pub fn answer(&mut self, to: CoordinatorId, mut message: Message) {
        if to.node() != self.me {
            replace_oversized_reply(&mut message);
            self.separate_large_replies(to, &mut message);
            self.offered.offer_if_large(to, &mut message);
        }
        self.queue(to.node(), to.core(), message);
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
fn replace_oversized_reply(message: &mut Message) {
    let is_read = matches!(message, Message::ReadReply { .. });
    if let Message::WriteReply { outcome, .. }
    | Message::ReadReply { outcome, .. }
    | Message::TwoPhase { step: TwoPhaseStep::Answered { outcome: Some(outcome), .. }, .. } = message
        && let Outcome::Done { reply, .. } = outcome
        && reply.weight_bytes() > MAX_FORWARDED_REPLY_BYTES
    {
        if is_read {
            *reply = Reply::too_large(MAX_FORWARDED_REPLY_BYTES);
        } else {
            *outcome = Outcome::Failed(Failure::undeliverable(MAX_FORWARDED_REPLY_BYTES));
        }
    }
}
