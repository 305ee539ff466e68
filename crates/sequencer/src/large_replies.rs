//! Defers cross-shard requests while their replies would find no room.
//!
//! The sequencer learns the size of a reply only from the votes, when the request can no longer be
//! returned. But the replies of one batch have a limit. So after a batch with large replies, it
//! expects the same of each request whose reply may be large, for a while.

use crate::queue::Queued;
use proto::ops::Step;
use proto::peer::Awaited;
use proto::peer::sequencer::{CrossShardRequest, SEQUENCER_CHANNEL, SequencerReply};
use proto::request::returned::ReturnReason;
use proto::time::Mono;
use std::time::Duration;
use worker::network::Outbox;

/// For how long a large reply lets the sequencer expect others.
const MEMORY: Duration = Duration::from_secs(5);

/// The weight of the largest reply of a recent batch.
#[derive(Debug, Default)]
pub(crate) struct LargeReplies {
    bytes: usize,
    until: Mono,
}

impl LargeReplies {
    /// Records the replies of a batch.
    pub(crate) fn note(&mut self, replies: &[SequencerReply], outbox: &Outbox, now: Mono) {
        let bytes = replies.iter().map(|reply| reply.outcome.weight_bytes()).max().unwrap_or(0);
        if outbox.room().is_large(bytes) {
            *self = LargeReplies { bytes, until: now + MEMORY };
        }
    }

    /// Returns a request to its coordinator if such a reply has no room.
    #[inline]
    pub(crate) fn screen(&self, queued: &mut Queued, outbox: &mut Outbox, now: Mono) {
        let position = queued.position;
        if now < self.until
            && queued.is_live()
            && queued.can_be_returned()
            && !has_small_reply(&queued.request)
            && !outbox.has_room_for_reply(position.coordinator.node())
        {
            let request = Awaited::Write(SEQUENCER_CHANNEL, position.number);
            outbox.defer(position.coordinator, position.incarnation, request, self.bytes);
            queued.give_back(ReturnReason::Busy);
        }
    }
}

fn has_small_reply(request: &CrossShardRequest) -> bool {
    let CrossShardRequest::Steps { steps, .. } = request else { return false };
    steps.iter().all(|(_, step)| match step {
        Step::Read(read) => read.has_small_reply(),
        Step::Write(write) => write.has_small_reply(),
        Step::Publish(_) | Step::RequestId(_) => true,
    })
}
