//! The dedup table: which writes have been applied, and their replies.
//!
//! It has two parts. Both are replicated state and are included in snapshots:
//! * **coordinators**: for each node that forwards writes, the sequence number up to which its
//!   write channel is applied, and the replies that it has not acknowledged. This is the client
//!   table of Viewstamped Replication, with the watermark of RIFL;
//! * **clients**: for each client that sends request IDs, its newest replies, so that it can retry
//!   a write through any node.
//!
//! Invariant: a number is applied at most once. A duplicate whose reply has been dropped is
//! rejected, never applied again. For a client this holds until it has been idle for
//! `IDEMPOTENT_REPLY_RETENTION_MS`.
//!
//! State digests cover the stored replies, including their error texts. Changing such a text would
//! make replicas of different releases diverge.

use bytes::Bytes;
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, Incarnation};
use proto::limits::{
    IDEMPOTENT_REPLY_RETENTION_MS, MAX_DEDUP_REPLY_BYTES, MAX_IDEMPOTENT_CLIENTS, MAX_IDEMPOTENT_REPLY_BYTES,
    MAX_REPLIES_PER_CLIENT, MAX_REPLY_BYTES_PER_CLIENT,
};
use proto::log_entry::{ChannelPosition, ClientRequestId};
use proto::outcome::Outcome;
use proto::stored_errors;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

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
    clients: BTreeMap<Bytes, Client>,
    /// Clients by the commit timestamp of their last write, the oldest first.
    by_age: BTreeSet<(Timestamp, Bytes)>,
    client_reply_bytes: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Coordinator {
    incarnation: Incarnation,
    mark: u64,
    replies: VecDeque<(u64, Outcome)>,
    reply_bytes: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Client {
    /// The replies of numbers below this one are forgotten.
    kept_from: u64,
    replies: BTreeMap<u64, Outcome>,
    reply_bytes: usize,
    last: Timestamp,
}

fn weight(outcome: &Outcome) -> usize {
    match outcome {
        Outcome::Done { reply, .. } => 64 + reply.weight_bytes(),
        Outcome::Failed(failure) => 64 + failure.message.len(),
    }
}

impl DedupTable {
    /// Classifies a forwarded write by its position.
    pub fn place(&self, position: &ChannelPosition) -> ChannelOrder {
        let coordinator = match self.coordinators.get(&position.coordinator) {
            Some(_) if self.is_stale(position.coordinator, position.incarnation) => {
                return ChannelOrder::Stale;
            }
            Some(coordinator) if coordinator.incarnation == position.incarnation => coordinator,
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

    /// Merges in the clients of another shard's table.
    pub fn join_clients(&mut self, other: &DedupTable) {
        for (client, known) in &other.clients {
            let kept_from = self.clients.get(client).map_or(0, |row| row.kept_from).max(known.kept_from);
            for (number, outcome) in &known.replies {
                let number = ClientRequestId { client: client.clone(), number: *number };
                let last = self.clients.get(client).map_or(known.last, |row| row.last.max(known.last));
                self.remember(number, outcome.clone(), last);
            }
            if let Some(row) = self.clients.get_mut(client) {
                row.kept_from = row.kept_from.max(kept_from);
            }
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
    pub fn applied(&mut self, position: &ChannelPosition, outcome: Outcome) {
        let coordinator = self.passed(position);
        coordinator.reply_bytes += weight(&outcome);
        coordinator.replies.push_back((position.number, outcome));
        while let Some((number, oldest)) = coordinator.replies.front() {
            let newest = *number == coordinator.mark;
            if *number > position.acknowledged && (newest || coordinator.reply_bytes <= MAX_DEDUP_REPLY_BYTES)
            {
                break;
            }
            coordinator.reply_bytes -= weight(oldest);
            coordinator.replies.pop_front();
        }
    }

    /// Records a read at `position`. The reply is not stored: it can be large, and the client can
    /// retry.
    pub fn read(&mut self, position: &ChannelPosition) {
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

    /// The stored outcome of an idempotent write, or the reason to reject it. `None` if it must be
    /// applied now.
    pub fn repeated(&self, client: &ClientRequestId) -> Option<Outcome> {
        let row = self.clients.get(&client.client);
        if let Some(outcome) = row.and_then(|row| row.replies.get(&client.number)) {
            return Some(outcome.clone());
        }
        if row.is_some_and(|row| client.number < row.kept_from) {
            return Some(Outcome::Failed(Failure::new(
                ErrorKind::Expired,
                stored_errors::REQUEST_ID_EXPIRED,
            )));
        }
        let full = self.client_reply_bytes >= MAX_IDEMPOTENT_REPLY_BYTES
            || (row.is_none() && self.clients.len() >= MAX_IDEMPOTENT_CLIENTS);
        full.then(|| Outcome::Failed(Failure::new(ErrorKind::Retry, stored_errors::TOO_MANY_CLIENTS)))
    }

    /// Records the outcome of an idempotent write at commit timestamp `at`.
    pub fn remember(&mut self, client: ClientRequestId, outcome: Outcome, at: Timestamp) {
        let row = self.clients.entry(client.client.clone()).or_default();
        self.by_age.remove(&(row.last, client.client.clone()));
        self.by_age.insert((at, client.client));
        row.last = at;
        row.reply_bytes += weight(&outcome);
        self.client_reply_bytes += weight(&outcome);
        row.replies.insert(client.number, outcome);
        while row.replies.len() > MAX_REPLIES_PER_CLIENT
            || (row.reply_bytes > MAX_REPLY_BYTES_PER_CLIENT && row.replies.len() > 1)
        {
            let (number, oldest) = row.replies.pop_first().expect("not empty");
            row.reply_bytes -= weight(&oldest);
            self.client_reply_bytes -= weight(&oldest);
            row.kept_from = number + 1;
        }
    }

    /// Compensates for a forward clock step of `by_ms`, which must not count as client idle time.
    pub fn keep_longer(&mut self, by_ms: u64) {
        for row in self.clients.values_mut() {
            row.last = Timestamp::from_wall_ms(row.last.wall_ms().saturating_add(by_ms));
        }
        self.by_age = self.clients.iter().map(|(client, row)| (row.last, client.clone())).collect();
    }

    /// Drops the clients that have been idle for too long at commit timestamp `now`.
    pub fn age(&mut self, now: Timestamp) {
        while let Some((last, client)) = self.by_age.first() {
            if last.wall_ms() + IDEMPOTENT_REPLY_RETENTION_MS > now.wall_ms() {
                break;
            }
            if let Some(row) = self.clients.remove(client) {
                self.client_reply_bytes -= row.reply_bytes;
            }
            self.by_age.pop_first();
        }
    }

    /// The number of clients in the table.
    pub fn clients(&self) -> usize {
        self.clients.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::outcome::Certificate;
    use proto::reply::Reply;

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
    fn an_earlier_incarnation_is_stale_and_a_later_one_restarts_the_sequence() {
        let mut dedup = DedupTable::default();
        let later = ChannelPosition { incarnation: Incarnation(2), ..position(1, 0, 0) };
        dedup.applied(&later, done(1));
        assert_eq!(dedup.place(&position(1, 0, 0)), ChannelOrder::Stale);
        assert_eq!(dedup.mark(CoordinatorId(1), Incarnation(2)), 1);
    }

    #[test]
    fn the_newest_64_replies_of_a_client_are_kept_and_older_numbers_expire() {
        let mut dedup = DedupTable::default();
        let client = |number| ClientRequestId { client: Bytes::from_static(b"c"), number };
        for number in 1..=65 {
            assert_eq!(dedup.repeated(&client(number)), None);
            dedup.remember(client(number), done(number as i64), Timestamp::from_wall_ms(number));
        }
        assert_eq!(dedup.repeated(&client(65)), Some(done(65)));
        assert!(
            matches!(dedup.repeated(&client(1)), Some(Outcome::Failed(failure)) if failure.kind == ErrorKind::Expired)
        );
        dedup.age(Timestamp::from_wall_ms(65 + IDEMPOTENT_REPLY_RETENTION_MS));
        assert_eq!(dedup.clients(), 0);
    }

    #[test]
    fn the_client_tables_of_two_shards_are_merged() {
        let client = |name: &'static str, number| ClientRequestId {
            client: Bytes::from_static(name.as_bytes()),
            number,
        };
        let (mut one, mut two) = (DedupTable::default(), DedupTable::default());
        one.remember(client("a", 1), done(1), Timestamp::from_wall_ms(5));
        two.remember(client("a", 2), done(2), Timestamp::from_wall_ms(9));
        two.remember(client("b", 7), done(7), Timestamp::from_wall_ms(1));
        one.join_clients(&two);
        assert_eq!(one.repeated(&client("a", 1)), Some(done(1)));
        assert_eq!(one.repeated(&client("a", 2)), Some(done(2)));
        assert_eq!((one.repeated(&client("b", 7)), one.repeated(&client("b", 8))), (Some(done(7)), None));
        one.age(Timestamp::from_wall_ms(2 + IDEMPOTENT_REPLY_RETENTION_MS));
        assert_eq!(one.clients(), 1, "each is as old as its newest write");
    }

    #[test]
    fn a_client_is_forgotten_when_the_time_has_passed_and_not_when_clocks_were_set_forward() {
        let mut dedup = DedupTable::default();
        let number = ClientRequestId { client: Bytes::from_static(b"c"), number: 1 };
        dedup.remember(number.clone(), done(1), Timestamp::from_wall_ms(1_000));
        let hour_ms = 3_600_000;
        dedup.keep_longer(hour_ms);
        dedup.age(Timestamp::from_wall_ms(2_000 + hour_ms));
        assert_eq!(dedup.repeated(&number), Some(done(1)));
        dedup.age(Timestamp::from_wall_ms(1_000 + hour_ms + IDEMPOTENT_REPLY_RETENTION_MS));
        assert_eq!(dedup.repeated(&number), None);
    }
}
