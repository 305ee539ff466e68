//! The dedup table: which writes have been applied, and their replies.
//!
//! It has two parts. Both are replicated state and are included in snapshots:
//! * **coordinators**: for each node that forwards writes, the sequence number up to which its
//!   write channel is applied, and the replies that it has not acknowledged. This is the client
//!   table of Viewstamped Replication, with the watermark of RIFL;
//! * **request IDs**: the idempotent writes of clients (`request_ids`).
//!
//! Invariant: a number is applied at most once. A duplicate whose reply has been dropped is
//! rejected, never applied again. For a client this holds for all attempts that it sends within
//! `IDEMPOTENT_REPLY_RETENTION_MS`.
//!
//! A return stays until it is acknowledged, even above the limit of bytes, because a new leader
//! must know the series that it has closed. The channel's window bounds their number.
//!
//! The counts of bytes come from snapshots too, so their arithmetic saturates instead of panicking.
//!
//! State digests cover the stored replies, including their error texts. Changing such a text would
//! make replicas of different releases diverge.

mod fingerprints;
mod independent_replies;
mod request_ids;

pub(crate) use independent_replies::IndependentReplies;
pub(crate) use request_ids::StoredWindows;
pub(crate) use request_ids::{IdState, RequestIds};

use crate::limits::MAX_DEDUP_REPLY_BYTES;
use proto::ids::{CoordinatorId, Incarnation};
use proto::limit_scale::LimitScale;
use proto::log::entry::ChannelPosition;
use proto::request::outcome::Outcome;
use proto::request::returned::Return;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The position of an entry relative to its write channel.
#[derive(Clone, Debug, PartialEq)]
pub enum ChannelOrder {
    /// It is the next entry of its channel, and must be applied.
    Next,
    /// It was applied before. The outcome is here if the table still has it.
    Repeat(Option<Outcome>),
    /// An earlier entry is missing. The channel is applied up to this number, and the coordinator
    /// resends from there.
    Gap(u64),
    /// It comes from an earlier incarnation of its coordinator, and no client waits for it.
    Stale,
}

/// Both parts of one shard's table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct DedupTable {
    coordinators: BTreeMap<CoordinatorId, Coordinator>,
    /// The idempotent writes of clients.
    pub(crate) ids: RequestIds,
    #[serde(skip)]
    scale: LimitScale,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Coordinator {
    incarnation: Incarnation,
    mark: u64,
    replies: VecDeque<(u64, Outcome)>,
    reply_bytes: usize,
}

impl Coordinator {
    /// Enforces the limit of bytes. The newest reply and all returns stay.
    #[cold]
    fn drop_oldest_replies(&mut self, limit_bytes: usize) {
        let mut at = 0;
        while self.reply_bytes > limit_bytes && at + 1 < self.replies.len() {
            if self.replies[at].1.as_return().is_some() {
                at += 1;
            } else if let Some((_, oldest)) = self.replies.remove(at) {
                self.reply_bytes = self.reply_bytes.saturating_sub(weight(&oldest));
            }
        }
    }
}

fn weight(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Done { reply, .. } => 64 + reply.weight_bytes(),
        Outcome::Failed(failure) => 64 + failure.message.len(),
    }
}

impl DedupTable {
    /// Sets the factor for the limits of both parts. Replicas must do so at the same entry.
    pub(crate) fn set_scale(&mut self, scale: LimitScale) {
        self.scale = scale;
        self.ids.set_scale(scale);
    }

    /// The clients' request IDs.
    pub fn ids(&self) -> &RequestIds {
        &self.ids
    }

    /// Classifies a forwarded write by its position.
    pub fn place(&self, position: &ChannelPosition) -> ChannelOrder {
        let coordinator = match self.coordinators.get(&position.coordinator) {
            Some(_) if self.is_stale(position.coordinator, position.incarnation) => {
                return ChannelOrder::Stale;
            }
            Some(coordinator) if coordinator.incarnation == position.incarnation => coordinator,
            // Numbers begin at 1, and a new row has the mark 0.
            _ if position.number == 0 => return ChannelOrder::Repeat(None),
            _ if position.previous == 0 => return ChannelOrder::Next,
            _ => return ChannelOrder::Gap(0),
        };
        if position.number <= coordinator.mark {
            let kept = coordinator.replies.iter().find(|(number, _)| *number == position.number);
            return ChannelOrder::Repeat(kept.map(|(_, outcome)| outcome.clone()));
        }
        if position.previous == coordinator.mark {
            ChannelOrder::Next
        } else {
            ChannelOrder::Gap(coordinator.mark)
        }
    }

    /// Whether a write of a newer incarnation of the coordinator has been applied.
    pub fn is_stale(&self, coordinator: CoordinatorId, incarnation: Incarnation) -> bool {
        self.coordinators.get(&coordinator).is_some_and(|row| row.incarnation > incarnation)
    }

    /// The number up to which a coordinator's write channel is applied; 0 if nothing of this
    /// incarnation is.
    pub fn mark(&self, coordinator: CoordinatorId, incarnation: Incarnation) -> u64 {
        self.coordinators
            .get(&coordinator)
            .filter(|row| row.incarnation == incarnation)
            .map_or(0, |row| row.mark)
    }

    /// The planted bug: drops a coordinator's row.
    pub(super) fn forget_coordinator(&mut self, coordinator: CoordinatorId) {
        self.coordinators.remove(&coordinator);
    }

    /// Records that the write at `position` was applied, with its outcome.
    pub(crate) fn applied(&mut self, position: &ChannelPosition, outcome: Outcome) {
        let limit_bytes = self.scale.times(MAX_DEDUP_REPLY_BYTES);
        let coordinator = self.passed(position);
        coordinator.reply_bytes = coordinator.reply_bytes.saturating_add(weight(&outcome));
        coordinator.replies.push_back((position.number, outcome));
        while let Some((_, oldest)) =
            coordinator.replies.front().filter(|(number, _)| *number <= position.acknowledged)
        {
            coordinator.reply_bytes = coordinator.reply_bytes.saturating_sub(weight(oldest));
            coordinator.replies.pop_front();
        }
        if coordinator.reply_bytes > limit_bytes {
            coordinator.drop_oldest_replies(limit_bytes);
        }
    }

    /// The returns that their coordinators have not acknowledged, each with its channel and number.
    pub fn returns(&self) -> impl Iterator<Item = (CoordinatorId, Incarnation, u64, Return)> {
        self.coordinators.iter().flat_map(|(coordinator, row)| {
            row.replies.iter().filter_map(|(number, outcome)| {
                Some((*coordinator, row.incarnation, *number, outcome.as_return()?))
            })
        })
    }

    /// Whether a number is applied and its reply is gone, or its incarnation has ended.
    pub fn has_forgotten(&self, coordinator: CoordinatorId, incarnation: Incarnation, number: u64) -> bool {
        self.coordinators.get(&coordinator).is_some_and(|row| {
            row.incarnation > incarnation
                || row.incarnation == incarnation
                    && number <= row.mark
                    && row.replies.binary_search_by_key(&number, |(number, _)| *number).is_err()
        })
    }

    /// Records a read at `position`. The reply is not stored: it can be large, and the client can
    /// retry.
    pub(crate) fn read(&mut self, position: &ChannelPosition) {
        self.passed(position);
    }

    fn passed(&mut self, position: &ChannelPosition) -> &mut Coordinator {
        let coordinator = self.coordinators.entry(position.coordinator).or_default();
        if coordinator.incarnation < position.incarnation {
            *coordinator = Coordinator { incarnation: position.incarnation, ..Coordinator::default() };
        }
        assert!(
            position.number > coordinator.mark,
            "write {} applied twice, the mark is {}",
            position.number,
            coordinator.mark
        );
        coordinator.mark = position.number;
        coordinator
    }
}

#[cfg(debug_assertions)]
impl DedupTable {
    pub(super) fn check_invariants(&self) {
        for row in self.coordinators.values() {
            let mut previous = 0;
            let mut bytes = 0;
            for (number, outcome) in &row.replies {
                assert!(
                    previous < *number && *number <= row.mark,
                    "a channel's stored replies are out of order"
                );
                previous = *number;
                bytes += weight(outcome);
            }
            assert_eq!(row.reply_bytes, bytes, "a channel has miscounted its stored replies");
            let mut earlier = row.replies.iter().rev().skip(1);
            assert!(
                bytes <= self.scale.times(MAX_DEDUP_REPLY_BYTES)
                    || earlier.all(|(_, outcome)| outcome.as_return().is_some()),
                "a channel stores too many replies"
            );
        }
        self.ids.check_invariants();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::request::outcome::Certificate;
    use proto::values::reply::Reply;

    fn position(number: u64, previous: u64, acknowledged: u64) -> ChannelPosition {
        ChannelPosition {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            number,
            previous,
            acknowledged,
        }
    }

    fn done(number: i64) -> Outcome {
        Outcome::Done { reply: Reply::Int(number), certificate: Certificate::default() }
    }

    #[test]
    fn a_duplicate_forward_returns_the_stored_reply_and_is_not_applied_again() {
        let mut dedup = DedupTable::default();
        assert_eq!(dedup.place(&position(1, 0, 0)), ChannelOrder::Next);
        dedup.applied(&position(1, 0, 0), done(10));
        assert_eq!(dedup.place(&position(1, 0, 0)), ChannelOrder::Repeat(Some(done(10))));
    }

    #[test]
    fn a_wrong_count_of_bytes_from_a_snapshot_causes_no_panic() {
        for wrong in [0, usize::MAX] {
            let mut dedup = DedupTable::default();
            for number in 1..=3 {
                dedup.applied(&position(number, number - 1, 0), done(1));
            }
            for row in dedup.coordinators.values_mut() {
                row.reply_bytes = wrong;
            }
            dedup.applied(&position(4, 3, 3), done(4));
            assert_eq!(dedup.place(&position(4, 3, 3)), ChannelOrder::Repeat(Some(done(4))));
        }
    }

    #[test]
    fn a_forward_whose_predecessor_is_missing_is_a_gap() {
        let mut dedup = DedupTable::default();
        dedup.applied(&position(1, 0, 0), done(1));
        assert_eq!(dedup.place(&position(3, 2, 0)), ChannelOrder::Gap(1));
        assert_eq!(dedup.place(&position(3, 1, 0)), ChannelOrder::Next);
    }

    #[test]
    fn a_read_consumes_its_number_and_stores_no_reply() {
        let mut dedup = DedupTable::default();
        dedup.applied(&position(1, 0, 0), done(1));
        dedup.read(&position(2, 1, 0));
        assert_eq!(dedup.place(&position(2, 1, 0)), ChannelOrder::Repeat(None));
        assert_eq!(dedup.place(&position(1, 0, 0)), ChannelOrder::Repeat(Some(done(1))));
        assert_eq!(dedup.place(&position(3, 2, 0)), ChannelOrder::Next);
    }

    #[test]
    fn acknowledged_replies_are_forgotten_but_their_numbers_are_not() {
        let mut dedup = DedupTable::default();
        dedup.applied(&position(1, 0, 0), done(1));
        dedup.applied(&position(2, 1, 1), done(2));
        assert_eq!(dedup.place(&position(1, 0, 0)), ChannelOrder::Repeat(None));
        assert_eq!(dedup.place(&position(2, 1, 1)), ChannelOrder::Repeat(Some(done(2))));
    }

    #[test]
    fn a_return_outlasts_the_limit_of_bytes_until_it_is_acknowledged() {
        let mut dedup = DedupTable::default();
        let record = Return { reason: Default::default(), series: proto::request::returned::Series(1) };
        let reply = Reply::bulk(vec![0; MAX_DEDUP_REPLY_BYTES]);
        dedup.applied(&position(1, 0, 0), done(1));
        dedup.applied(&position(2, 1, 0), Outcome::returned(record));
        dedup.applied(&position(3, 2, 0), Outcome::Done { reply, certificate: Certificate::default() });
        assert_eq!(dedup.place(&position(1, 0, 0)), ChannelOrder::Repeat(None));
        assert_eq!(dedup.returns().collect::<Vec<_>>(), [(CoordinatorId(1), Incarnation(1), 2, record)]);
        dedup.applied(&position(4, 3, 2), done(4));
        assert!(dedup.returns().next().is_none() && dedup.has_forgotten(CoordinatorId(1), Incarnation(1), 2));
    }

    #[test]
    fn an_earlier_incarnation_is_stale_and_a_later_one_restarts_the_sequence() {
        let mut dedup = DedupTable::default();
        let later = ChannelPosition { incarnation: Incarnation(2), ..position(1, 0, 0) };
        dedup.applied(&later, done(1));
        assert_eq!(dedup.place(&position(1, 0, 0)), ChannelOrder::Stale);
        assert_eq!(dedup.mark(CoordinatorId(1), Incarnation(2)), 1);
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "stored replies are out of order")]
    fn the_check_finds_a_reply_above_the_mark() {
        let mut dedup = DedupTable::default();
        dedup.applied(&position(1, 0, 0), done(1));
        for row in dedup.coordinators.values_mut() {
            row.mark = 0;
        }
        dedup.check_invariants();
    }

    #[test]
    fn no_write_has_the_number_zero() {
        assert_eq!(DedupTable::default().place(&position(0, 0, 0)), ChannelOrder::Repeat(None));
    }
}
