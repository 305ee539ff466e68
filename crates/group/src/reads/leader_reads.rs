//! Linearizable reads at a group's leader, using ReadIndex and leases instead of log writes.
//!
//! Reads that arrive together share one quorum round (Ongaro 2014, section 6.4). The round proves
//! that this replica was still the leader when it began, and yields the index that must be applied
//! before the reads are served. A round is lost if no entry of the term is committed yet or a
//! message is dropped, so a timer restarts it.
//!
//! A proven round also grants the **lease**. No other replica can be elected before `sent +
//! election timeout - margin`, so until then reads need no round. The lease counts from the moment
//! at which the round was *sent*, and ends one tick early. It is void for the rest of a term in
//! which a leadership transfer began. It depends on the monotonic clock. While a shard is read, a
//! distant leader begins rounds without reads, early enough that the lease does not end.
//!
//! A reply read under the lease is held until the core has read the clock again (`release_held`).
//! If the lease still held, the state was current when it was read, which was after the read
//! arrived. From then on the reply may be delayed arbitrarily, including on its way to another
//! node.
//!
//! A read that outlasts its lease, during a pause or behind a lock, is proven by a round. That
//! proof does not expire, so a key that is locked again and again cannot starve the read.
//!
//! A proof for one read also covers those that arrived before it, so reads are usually served in
//! order. Some wait longer, for an expiry or for their session's dependencies. The coordinator
//! restores the order of a connection's replies.
//!
//! Invariant: the state that serves a read includes every write acknowledged before the read
//! arrived, and every earlier write on the read's own connection.

use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use proto::ids::{CoordinatorId, Incarnation, LogIndex, Term};
use proto::log::tentative::Dots;
use proto::ops::Read;
use proto::peer::Message;
use proto::time::Mono;
use std::cell::Cell;
use std::time::Duration;
use worker::config::Config;

/// Below this round trip, renewals would cost more than an occasional read that waits for a round.
pub(crate) const RENEWAL_FROM_ROUND_TRIP: Duration = Duration::from_millis(5);
/// A leader renews its lease for this long after a read.
const RENEWAL_PERIOD: Duration = Duration::from_secs(10);

/// A read that waits at the leader.
#[derive(Clone, Debug)]
pub struct PendingRead {
    /// The node and core whose client waits.
    pub coordinator: CoordinatorId,
    /// That node's incarnation.
    pub incarnation: Incarnation,
    /// The read's ID at the coordinator.
    pub id: u64,
    /// The write on the same coordinator's write channel that must be applied first; 0 for none.
    pub after_write: u64,
    /// The dots of the read's session. The shard's writes that they cover must be resolved and
    /// applied first.
    pub dots: Dots,
    /// The client's deadline.
    pub deadline: Mono,
    /// The read itself.
    pub read: Read,
    /// The wall time in milliseconds against which expiry is checked. It is set when the read is
    /// first attempted.
    pub expiry_time_ms: Option<u64>,
    /// In a read of several shards, the other legs may show expiries up to this time.
    pub min_expiry_time_ms: u64,
    /// The read may take longer than a lease lasts, or has already done so. Only a round proves it.
    pub is_slow: bool,
    /// Whether it has waited for a locked key.
    pub met_lock: bool,
}

impl PendingRead {
    /// A read that has just arrived.
    pub fn new(
        coordinator: CoordinatorId,
        incarnation: Incarnation,
        id: u64,
        deadline: Mono,
        read: Read,
    ) -> PendingRead {
        let after_write = 0;
        let dots = Dots::NONE;
        let expiry_time_ms = None;
        PendingRead {
            coordinator,
            incarnation,
            id,
            after_write,
            dots,
            deadline,
            read,
            expiry_time_ms,
            min_expiry_time_ms: 0,
            is_slow: false,
            met_lock: false,
        }
    }
}

/// A read that is proven, with the index that it needs.
#[derive(Clone, Debug)]
pub(crate) struct ProvenRead {
    /// The read.
    pub read: PendingRead,
    /// The read may be served once this entry is applied.
    pub index: LogIndex,
    /// The end of the lease that proved the read; `None` if a round proved it.
    pub valid_until: Option<Mono>,
}

/// A reply read under a lease. It may be sent once a later clock reading shows that the lease still
/// held.
#[derive(Debug)]
struct LeasedReply {
    read: PendingRead,
    answer: Message,
    until: Mono,
}

#[derive(Debug)]
struct Round {
    number: u64,
    sent: Mono,
    reads: Vec<PendingRead>,
}

/// All reads of one group.
#[derive(Debug, Default)]
pub struct Reads {
    waiting: Vec<PendingRead>,
    rounds: Vec<Round>,
    proven: Vec<ProvenRead>,
    held: Vec<LeasedReply>,
    next_round: u64,
    lease: Option<(Term, Mono)>,
    /// The term in which a leadership transfer began. No further lease is granted in it.
    no_lease_in: Option<Term>,
    /// When a read last needed the lease. Direct reads have only a shared reference.
    last_read: Cell<Option<Mono>>,
    /// When the newest round began.
    last_round: Mono,
    must_renew: bool,
}

/// How long a proven round keeps other replicas from being elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTerms {
    /// Whether leases are used at all.
    pub enabled: bool,
    /// The election timeout minus one tick and the drift between two monotonic clocks.
    pub span: Duration,
}

impl LeaseTerms {
    /// The terms for this configuration.
    pub fn of(config: &Config) -> LeaseTerms {
        if !config.lease {
            return LeaseTerms { enabled: false, span: Duration::ZERO };
        }
        let ticks = u32::try_from(config.pace.election_timeout_ticks.saturating_sub(1)).unwrap_or(u32::MAX);
        let whole = config.tick.saturating_mul(ticks);
        let drift = whole / 1000 * config.drift_per_mille;
        let span = whole.saturating_sub(drift);
        let span = if config.planted.is(Planted::LeaseTooLong) { 20 * span } else { span };
        LeaseTerms { enabled: true, span }
    }
}

impl Reads {
    /// Whether a lease of this term holds at this moment.
    pub(crate) fn has_lease(&self, now: Mono, term: Term) -> bool {
        self.last_read.set(Some(now));
        self.lease.is_some_and(|(of, until)| of == term && now < until)
    }

    /// Asks for a round if the shard was read recently and none has begun for an `interval`.
    pub(crate) fn keep_lease(&mut self, now: Mono, interval: Duration) {
        self.must_renew |= self.is_lease_in_use(now) && now - self.last_round >= interval;
    }

    /// The end of the lease, which limits those of followers. Asks for a round if none has begun
    /// for an `interval`.
    pub(crate) fn lease_for_holders(&mut self, now: Mono, term: Term, interval: Duration) -> Option<Mono> {
        if self.no_lease_in == Some(term) {
            return None;
        }
        self.must_renew |= now - self.last_round >= interval;
        self.lease.filter(|(of, until)| *of == term && now < *until).map(|(_, until)| until)
    }

    pub(crate) fn is_lease_in_use(&self, now: Mono) -> bool {
        self.lease.is_some() && self.last_read.get().is_some_and(|at| now - at < RENEWAL_PERIOD)
    }

    /// Queues a read.
    ///
    /// A read with dots may wait a long time, and its coordinator resends it. Such a duplicate is
    /// dropped, unless its dots have changed, in which case it replaces the original. Reads without
    /// dots are not compared, because there may be very many.
    pub(crate) fn add(&mut self, read: PendingRead) {
        if read.dots.is_empty() {
            return self.waiting.push(read);
        }
        let same = |known: &PendingRead| {
            (known.coordinator, known.incarnation, known.id) == (read.coordinator, read.incarnation, read.id)
        };
        let known = self
            .waiting
            .iter()
            .chain(self.rounds.iter().flat_map(|round| &round.reads))
            .chain(self.proven.iter().map(|proven| &proven.read))
            .chain(self.held.iter().map(|held| &held.read))
            .find(|known| same(known));
        if known.is_some_and(|known| known.dots == read.dots) {
            return;
        }
        if known.is_some() {
            self.waiting.retain(|known| !same(known));
            for round in &mut self.rounds {
                round.reads.retain(|known| !same(known));
            }
            self.proven.retain(|proven| !same(&proven.read));
            self.held.retain(|held| !same(&held.read));
        }
        self.waiting.push(read);
    }

    /// Whether a read waits for the writes that its session's dots cover.
    pub(crate) fn has_dots(&self) -> bool {
        self.proven.iter().any(|proven| !proven.read.dots.is_empty())
    }

    /// Whether no read waits.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of reads that wait.
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
            + self.proven.len()
            + self.held.len()
            + self.rounds.iter().map(|round| round.reads.len()).sum::<usize>()
    }

    /// Whether reads or the lease need a round.
    pub(crate) fn wants_round(&self) -> bool {
        !self.waiting.is_empty() || self.must_renew
    }

    /// Proves the waiting reads by the lease, if it holds. They need only what is committed by now.
    /// Reads that wait for a round arrived earlier, and are proven with them.
    pub(crate) fn use_lease(&mut self, now: Mono, term: Term, committed: LogIndex, terms: LeaseTerms) {
        if self.waiting.is_empty() {
            return;
        }
        self.last_read.set(Some(now));
        let Some((_, until)) = self.lease.filter(|(of, until)| terms.enabled && *of == term && now < *until)
        else {
            return;
        };
        let earlier = self.rounds.iter_mut().map(|round| &mut round.reads);
        for reads in earlier.chain([&mut self.waiting]) {
            for read in reads.extract_if(.., |read| !read.is_slow) {
                reached(Mark::ReadByLease);
                self.proven.push(ProvenRead { read, index: committed, valid_until: Some(until) });
            }
        }
    }

    /// Holds a reply that was read under a lease until `until`.
    pub(crate) fn hold(&mut self, read: PendingRead, answer: Message, until: Mono) {
        self.held.push(LeasedReply { read, answer, until });
    }

    /// Whether a reply was read under a lease and the clock has not been read since.
    pub fn needs_lease_recheck(&self) -> bool {
        !self.held.is_empty()
    }

    /// Checks the held replies against a new clock reading. Returns those that may be sent, with
    /// their coordinators. A read whose lease has expired waits for a round.
    pub(crate) fn release_held(&mut self, now: Mono) -> Vec<(CoordinatorId, Message)> {
        let mut good = Vec::with_capacity(self.held.len());
        for LeasedReply { read, answer, until } in self.held.drain(..) {
            if now < until {
                good.push((read.coordinator, answer));
            } else {
                reached(Mark::LeaseEndedMeanwhile);
                self.waiting.push(PendingRead { is_slow: true, ..read });
            }
        }
        good
    }

    /// Begins a round for the waiting reads. Returns its number for `Replica::read_index`.
    pub(crate) fn begin_round(&mut self, now: Mono) -> u64 {
        self.next_round += 1;
        self.last_round = now;
        self.must_renew = false;
        self.rounds.push(Round {
            number: self.next_round,
            sent: now,
            reads: std::mem::take(&mut self.waiting),
        });
        self.next_round
    }

    /// Restarts rounds that have had no response within `timeout`, and asks for one for reads that
    /// have outlasted their lease. Drops reads past their deadline, because their coordinator has
    /// already replied to the client.
    pub(crate) fn retry(&mut self, now: Mono, timeout: Duration) {
        for round in self.rounds.extract_if(.., |round| now - round.sent > timeout) {
            reached(Mark::ReadRoundRepeated);
            self.waiting.extend(round.reads);
        }
        let expired =
            self.proven.extract_if(.., |proven| proven.valid_until.is_some_and(|until| until <= now));
        self.waiting.extend(expired.map(|proven| PendingRead { is_slow: true, ..proven.read }));
        self.waiting.retain(|read| now < read.deadline);
        self.proven.retain(|proven| now < proven.read.deadline);
    }

    /// A round is proven. Its reads, and those of earlier rounds, need `index` applied. It also
    /// renews the lease.
    pub(crate) fn proven(&mut self, number: u64, index: LogIndex, term: Term, terms: LeaseTerms) {
        let Some(at) = self.rounds.iter().position(|round| round.number == number) else { return };
        let later = self.rounds.split_off(at + 1);
        let earlier = std::mem::replace(&mut self.rounds, later);
        let Some(round) = earlier.last() else { return impossible() };
        if terms.enabled && self.no_lease_in != Some(term) {
            let until = round.sent + terms.span;
            let held = self.lease.filter(|(of, _)| *of == term).map_or(Mono(0), |(_, until)| until);
            self.lease = Some((term, held.max(until)));
        }
        let reads = earlier.into_iter().flat_map(|round| round.reads);
        self.proven.extend(reads.map(|read| ProvenRead { read, index, valid_until: None }));
    }

    /// Ends the lease, if there is one. The reads that rely on it wait for a round.
    pub(crate) fn end_lease(&mut self) {
        if self.lease.take().is_none() {
            return;
        }
        let under_it = self.proven.extract_if(.., |proven| proven.valid_until.is_some());
        self.waiting.extend(under_it.map(|proven| proven.read));
        self.waiting.extend(std::mem::take(&mut self.held).into_iter().map(|held| held.read));
    }

    /// Gives up the lease for the rest of this term, because a leadership transfer begins.
    pub(crate) fn give_up_lease(&mut self, term: Term) {
        self.end_lease();
        self.no_lease_in = Some(term);
    }

    /// Takes the reads that can be served now. `applied` is the last applied entry, and `ready`
    /// checks all other conditions.
    pub(crate) fn take_answerable(
        &mut self,
        applied: LogIndex,
        mut ready: impl FnMut(&mut PendingRead) -> bool,
    ) -> Vec<ProvenRead> {
        self.proven.extract_if(.., |proven| proven.index <= applied && ready(&mut proven.read)).collect()
    }

    /// Puts a proven read back, because it must wait for longer.
    pub(crate) fn put_back(&mut self, proven: ProvenRead) {
        self.proven.push(proven);
    }

    /// Ends a leadership. Returns all reads, to be sent back to their coordinators.
    pub(crate) fn give_up(&mut self) -> Vec<PendingRead> {
        self.lease = None;
        let mut all = std::mem::take(&mut self.waiting);
        all.extend(std::mem::take(&mut self.rounds).into_iter().flat_map(|round| round.reads));
        all.extend(std::mem::take(&mut self.proven).into_iter().map(|proven| proven.read));
        all.extend(std::mem::take(&mut self.held).into_iter().map(|held| held.read));
        all
    }
}

#[cfg(debug_assertions)]
impl Reads {
    pub(crate) fn check_invariants(&self) {
        let mut previous = 0;
        for round in &self.rounds {
            assert!(
                previous < round.number && round.number <= self.next_round,
                "read rounds are out of order"
            );
            previous = round.number;
        }
        match self.lease {
            Some((term, _)) => assert!(self.no_lease_in != Some(term), "a lease has outlived a transfer"),
            None => assert!(
                self.held.is_empty() && self.proven.iter().all(|read| read.valid_until.is_none()),
                "a read relies on a lease that was given up"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::hlc::Timestamp;
    use proto::ops::StringRead;
    use proto::request::error::Failure;
    use proto::request::outcome::{Lookups, Outcome, State};

    const LEASE: LeaseTerms = LeaseTerms { enabled: true, span: Duration::from_millis(100) };

    fn read() -> PendingRead {
        PendingRead {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            id: 1,
            after_write: 0,
            dots: Dots::NONE,
            deadline: Mono(u64::MAX),
            read: Read::String(StringRead::Get { key: Bytes::from_static(b"k") }),
            expiry_time_ms: None,
            min_expiry_time_ms: 0,
            is_slow: false,
            met_lock: false,
        }
    }

    fn proven_lease(reads: &mut Reads) {
        reads.add(read());
        let round = reads.begin_round(Mono(0));
        reads.proven(round, LogIndex(5), Term(2), LEASE);
        assert_eq!(reads.take_answerable(LogIndex(5), |_| true).len(), 1);
    }

    #[test]
    fn a_read_waits_until_its_index_is_applied() {
        let mut reads = Reads::default();
        reads.add(read());
        let round = reads.begin_round(Mono(0));
        assert!(reads.take_answerable(LogIndex(9), |_| true).is_empty());
        reads.proven(round, LogIndex(5), Term(2), LeaseTerms { enabled: false, ..LEASE });
        assert!(reads.take_answerable(LogIndex(4), |_| true).is_empty());
        assert_eq!(reads.take_answerable(LogIndex(5), |_| true).len(), 1);
    }

    #[test]
    fn a_slow_read_is_proven_by_a_round_even_under_a_lease() {
        let mut reads = Reads::default();
        proven_lease(&mut reads);
        reads.add(PendingRead { is_slow: true, ..read() });
        let round = reads.begin_round(Mono(1));
        reads.add(read());
        reads.use_lease(Mono(2), Term(2), LogIndex(5), LEASE);
        std::assert_matches!(&reads.take_answerable(LogIndex(5), |_| true)[..], [only] if !only.read.is_slow);
        reads.proven(round, LogIndex(5), Term(2), LEASE);
        assert!(
            matches!(&reads.take_answerable(LogIndex(5), |_| true)[..], [slow] if slow.valid_until.is_none())
        );
    }

    #[test]
    fn a_read_that_outlasts_its_lease_gets_a_proof_that_does_not_expire() {
        let lease_end = Mono(100_000_000);
        let later = Mono(150_000_000);
        let mut reads = Reads::default();
        proven_lease(&mut reads);
        reads.add(read());
        reads.use_lease(Mono(1), Term(2), LogIndex(5), LEASE);
        reads.hold(read(), answer(), lease_end);
        let renewal = reads.begin_round(Mono(90_000_000));
        reads.proven(renewal, LogIndex(5), Term(2), LEASE);
        assert!(reads.release_held(later).is_empty());
        reads.retry(later, Duration::from_secs(1));
        reads.use_lease(later, Term(2), LogIndex(5), LEASE);
        let round = reads.begin_round(later);
        reads.proven(round, LogIndex(5), Term(2), LEASE);
        let proofs: Vec<_> =
            reads.take_answerable(LogIndex(5), |_| true).iter().map(|proven| proven.valid_until).collect();
        assert_eq!(proofs, [None, None]);
    }

    #[test]
    fn the_lease_counts_from_the_sending_of_the_round() {
        let mut reads = Reads::default();
        proven_lease(&mut reads);
        reads.add(read());
        let just_before = Mono(Duration::from_millis(99).as_nanos() as u64);
        reads.use_lease(just_before, Term(2), LogIndex(7), LEASE);
        let answerable = reads.take_answerable(LogIndex(7), |_| true);
        assert_eq!(answerable[0].valid_until, Some(Mono(100_000_000)));
        reads.add(read());
        reads.use_lease(Mono(100_000_000), Term(2), LogIndex(7), LEASE);
        assert!(reads.take_answerable(LogIndex(7), |_| true).is_empty());
    }

    #[test]
    fn a_lease_of_another_term_or_after_a_transfer_proves_nothing() {
        let mut reads = Reads::default();
        proven_lease(&mut reads);
        reads.add(read());
        reads.use_lease(Mono(1), Term(3), LogIndex(7), LEASE);
        assert!(reads.take_answerable(LogIndex(7), |_| true).is_empty());
        reads.give_up_lease(Term(2));
        reads.use_lease(Mono(1), Term(2), LogIndex(7), LEASE);
        assert!(reads.take_answerable(LogIndex(7), |_| true).is_empty());
        let round = reads.begin_round(Mono(1));
        reads.proven(round, LogIndex(7), Term(2), LEASE);
        reads.take_answerable(LogIndex(7), |_| true);
        reads.add(read());
        reads.use_lease(Mono(2), Term(2), LogIndex(7), LEASE);
        assert!(
            reads.take_answerable(LogIndex(7), |_| true).is_empty(),
            "no lease again in the term of a transfer"
        );
    }

    fn answer() -> Message {
        let outcome = Outcome::Failed(Failure::unknown());
        let seen = Timestamp::ZERO;
        let dots = Dots::NONE;
        let state = State::Committed;
        let incarnation = Incarnation(1);
        let id = 1;
        let age_ms = 0;
        let lookups = Lookups::default();
        Message::ReadReply { incarnation, id, outcome, seen, dots, state, age_ms, lookups }
    }

    #[test]
    fn lease_read_is_sent_only_if_the_lease_still_holds() {
        let mut reads = Reads::default();
        reads.hold(read(), answer(), Mono(100));
        reads.hold(read(), answer(), Mono(50));
        assert!(reads.needs_lease_recheck() && reads.len() == 2);
        assert_eq!(reads.release_held(Mono(99)).len(), 1);
        assert!(!reads.needs_lease_recheck());
        assert!(reads.wants_round(), "the other one must be proven again");
        let round = reads.begin_round(Mono(99));
        reads.proven(round, LogIndex(7), Term(2), LEASE);
        assert_eq!(reads.take_answerable(LogIndex(7), |_| true).len(), 1);
        reads.hold(read(), answer(), Mono(1_000));
        reads.give_up_lease(Term(2));
        assert!(reads.release_held(Mono(100)).is_empty(), "no reply is sent under a lease that was given up");
        assert_eq!(reads.give_up().len(), 1);
        reads.hold(read(), answer(), Mono(1_000));
        assert_eq!(reads.give_up().len(), 1, "leadership is gone");
        assert!(reads.is_empty());
    }

    #[test]
    fn proof_covers_all_earlier_reads() {
        let with_id = |id| PendingRead { id, ..read() };
        let answered = |reads: &mut Reads| {
            let proven = reads.take_answerable(LogIndex(7), |_| true);
            proven.iter().map(|proven| proven.read.id).collect::<Vec<_>>()
        };
        let mut reads = Reads::default();
        let rounds = [1, 2, 3].map(|id| {
            reads.add(with_id(id));
            reads.begin_round(Mono(id))
        });
        reads.proven(rounds[1], LogIndex(7), Term(2), LEASE);
        assert_eq!(answered(&mut reads), [1, 2]);
        reads.proven(rounds[0], LogIndex(7), Term(2), LEASE);
        reads.add(with_id(4));
        reads.use_lease(Mono(9), Term(2), LogIndex(7), LEASE);
        assert_eq!(answered(&mut reads), [3, 4], "also by the lease");
        assert!(reads.is_empty());
    }

    #[test]
    fn round_without_a_response_is_restarted() {
        let mut reads = Reads::default();
        reads.add(read());
        let first = reads.begin_round(Mono(0));
        reads.retry(Mono(1_000_000_000), Duration::from_millis(50));
        assert!(reads.wants_round());
        let second = reads.begin_round(Mono(1_000_000_000));
        reads.proven(first, LogIndex(1), Term(2), LEASE);
        assert!(reads.take_answerable(LogIndex(1), |_| true).is_empty(), "the old round is forgotten");
        reads.proven(second, LogIndex(1), Term(2), LEASE);
        assert_eq!(reads.take_answerable(LogIndex(1), |_| true).len(), 1);
    }
}
