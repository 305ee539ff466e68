//! Divides the limits on work and replies among the sub-batches of a batch.
//!
//! One node may hold every shard, so limits for each shard would not protect it. All sub-batches
//! start with equal fractions. Those that need more are sent again, and divide the limit among
//! themselves. For example, if 2 of 32 sub-batches exceed their fraction, each of them gets a half
//! next.
//!
//! A request is therefore rejected only when `k` sub-batches have each exceeded a `k`th of a limit,
//! which proves that together they exceed all of it.

use crate::batch::Batch;
use crate::sub_batches::Participant;
use proto::log::batch::{LimitFraction, SubBatchRejection};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use shard::limits::MAX_BATCH_REPLY_BYTES;

impl Participant {
    pub(crate) fn is_truncated(&self) -> bool {
        self.vote().is_some_and(|vote| vote.is_truncated)
    }

    fn has_too_much_work(&self) -> bool {
        matches!(self.reply, Some(Err(SubBatchRejection::TooMuchWork(_))))
    }

    /// The fraction of its next attempt, if this many sub-batches have steps.
    pub(crate) fn fraction_among(&self, sub_batches: usize) -> LimitFraction {
        let equal = LimitFraction::one_of(sub_batches);
        self.granted_fraction.filter(|granted| granted.exceeds(equal)).unwrap_or(equal)
    }
}

impl Batch {
    /// Grants larger fractions to the sub-batches that have exceeded theirs. Returns whether any
    /// got one.
    pub(crate) fn enlarge_fractions(&mut self) -> bool {
        let has_room = self.has_room_for_replies();
        let for_work = self.enlarge_fractions_where(Participant::has_too_much_work);
        let for_replies = has_room && self.enlarge_fractions_where(Participant::is_truncated);
        for_work || for_replies
    }

    fn enlarge_fractions_where(&mut self, needs_more: fn(&Participant) -> bool) -> bool {
        let fraction =
            LimitFraction::one_of(self.participants.values().filter(|known| needs_more(known)).count());
        let mut has_granted = false;
        for known in self.participants.values_mut() {
            if needs_more(known) && fraction.exceeds(known.sub_batch.fraction) {
                known.granted_fraction = Some(fraction);
                has_granted = true;
            }
        }
        has_granted
    }

    fn has_room_for_replies(&self) -> bool {
        let votes = self.participants.values().filter_map(Participant::vote);
        let bytes: usize = votes.flat_map(|vote| &vote.replies).map(Reply::weight_bytes).sum();
        bytes < Limit::TransactionReply.of(MAX_BATCH_REPLY_BYTES)
    }

    /// Whether the votes lack replies, or have more than a client can get.
    pub(crate) fn exceeds_reply_limit(&self) -> bool {
        self.participants.values().any(Participant::is_truncated) || !self.has_room_for_replies()
    }
}
