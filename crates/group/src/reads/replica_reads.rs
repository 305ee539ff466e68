//! Sequential reads at any replica of a group. They need sufficiently new committed state, and no
//! quorum round.
//!
//! A replica's *safe time* is the timestamp of its last applied entry. For a locked key it is just
//! before the sub-batch that waits for its outcome. Nothing will ever be committed at or below it,
//! because log order is timestamp order. So a read that needs every write up to some time waits
//! until the safe time has reached it, and is then served from the local state. Its position in the
//! cluster's total order is the later of its session's time and the version that it read
//! (`docs/internals/reads.md`, *Sessions*, rule 2).
//!
//! An idle shard writes nothing, so its safe time does not advance. The replica then asks the
//! leader for an empty entry (`Message::TimeWanted`). It repeats the request until the entry
//! arrives, because leaders change and messages get lost.
//!
//! If a key expires between the safe time and now, the read needs an entry of the present too. Only
//! the log can tell whether the key has expired or was renewed, so a replica that reaches no leader
//! cannot serve it.
//!
//! Invariant: no read is served from a state older than it requires.

use crate::limits::MAX_WAITING_READS;
use crate::reads::leader_reads::PendingRead;
use proto::hlc::Timestamp;
use proto::ops::Read;
use proto::time::Mono;
use std::time::Duration;
use worker::network::ResendTimer;

/// A read that waits for the safe time.
#[derive(Clone, Debug)]
pub(crate) struct WaitingRead {
    /// The read.
    pub read: PendingRead,
    /// The safe time that the read needs, for its session, its staleness bound or an expiry.
    pub at: Timestamp,
    /// The time for which the leader is asked. It is later than the read needs if the next reader
    /// will need more.
    pub ask_for: Timestamp,
    /// Whether `at` covers the expiries that the read has found.
    pub awaits_expiry: bool,
}

/// All sequential reads that wait at one replica.
#[derive(Debug, Default)]
pub(crate) struct SafeReads {
    waiting: Vec<WaitingRead>,
    /// The time for which the leader was asked last, and when to ask again.
    asked: Option<(Timestamp, ResendTimer)>,
}

impl WaitingRead {
    /// Lets the read wait until an entry of this time decides an expiry. That happens only once for
    /// each read, because other keys may keep expiring.
    pub(crate) fn await_expiry(&mut self, at: Timestamp) {
        instruments::marks::reached(instruments::marks::Mark::SequentialReadAwaitsExpiry);
        self.at = self.at.max(at);
        self.ask_for = self.ask_for.max(at);
        self.awaits_expiry = true;
    }
}

impl SafeReads {
    /// Queues a read. Returns `false` if it would have to wait and the queue is full. If the
    /// coordinator resends a read, only its requirements change.
    pub(crate) fn add(
        &mut self,
        read: PendingRead,
        at: Timestamp,
        ask_for: Timestamp,
        safe: Timestamp,
    ) -> bool {
        let of = |read: &PendingRead| (read.coordinator, read.incarnation, read.id);
        let known = self.waiting.iter_mut().find(|waiting| of(&waiting.read) == of(&read));
        if let Some(known) = known {
            // Dots that have been resolved meanwhile are part of the time now.
            known.read.dots = read.dots;
            known.at = known.at.max(at);
            known.ask_for = known.ask_for.max(at);
            return true;
        }
        let has_room = at <= safe || self.waiting.len() < MAX_WAITING_READS;
        if has_room {
            self.waiting.push(WaitingRead { read, at, ask_for: at.max(ask_for), awaits_expiry: false });
        }
        has_room
    }

    /// Whether no read waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether a read waits for the writes that its session's dots cover.
    pub(crate) fn has_dots(&self) -> bool {
        self.waiting.iter().any(|waiting| !waiting.read.dots.is_empty())
    }

    /// Takes the reads that the state may serve. `safe_time` gives the safe time of a read's keys,
    /// and `is_ready` checks its other conditions.
    pub(crate) fn take_answerable(
        &mut self,
        safe_time: impl Fn(&Read) -> Timestamp,
        is_ready: impl Fn(&PendingRead) -> bool,
    ) -> Vec<WaitingRead> {
        let may = |waiting: &mut WaitingRead| {
            waiting.at <= safe_time(&waiting.read.read) && is_ready(&waiting.read)
        };
        self.waiting.extract_if(.., may).collect()
    }

    /// Puts a read back.
    pub(crate) fn put_back(&mut self, waiting: WaitingRead) {
        self.waiting.push(waiting);
    }

    /// The latest time for which a read waits, to ask the leader for it; `None` if the leader was
    /// asked less than a `timeout` ago.
    pub(crate) fn time_to_ask_for(&mut self, now: Mono, timeout: impl Fn() -> Duration) -> Option<Timestamp> {
        let at = self.waiting.iter().map(|waiting| waiting.ask_for).max()?;
        self.should_ask(at, at, now, timeout).then_some(at)
    }

    /// Whether to ask the leader for the time `at`, because no recent request covers `needed`.
    pub(crate) fn should_ask(
        &mut self,
        needed: Timestamp,
        at: Timestamp,
        now: Mono,
        timeout: impl Fn() -> Duration,
    ) -> bool {
        let was_asked = self.asked.is_some_and(|(asked, timer)| needed <= asked && !timer.is_due(now));
        if !was_asked {
            self.asked = Some((at, ResendTimer::started(now, timeout())));
        }
        !was_asked
    }

    /// Drops reads past their deadline, because their coordinator has already replied to the
    /// client.
    pub(crate) fn drop_overdue(&mut self, now: Mono) {
        self.waiting.retain(|waiting| now < waiting.read.deadline);
    }
}

#[cfg(debug_assertions)]
impl SafeReads {
    pub(crate) fn check_invariants(&self) {
        for waiting in &self.waiting {
            assert!(
                waiting.at <= waiting.ask_for,
                "a read waits for a time that the leader is not asked for"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use proto::ids::{CoordinatorId, Incarnation};
    use proto::log::tentative::Dots;
    use proto::ops::StringRead;

    const MS: u64 = 1_000_000;

    fn read(id: u64) -> PendingRead {
        PendingRead {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            id,
            after_write: 0,
            dots: Dots::NONE,
            deadline: Mono(1_000 * MS),
            read: Read::String(StringRead::Get { key: Bytes::from_static(b"k") }),
            expiry_time_ms: None,
            min_expiry_time_ms: 0,
            is_slow: false,
            met_lock: false,
        }
    }

    #[test]
    fn a_read_waits_for_its_time_and_no_longer() {
        let mut reads = SafeReads::default();
        assert!(reads.add(read(1), Timestamp(5), Timestamp::ZERO, Timestamp::ZERO));
        assert!(reads.take_answerable(|_| Timestamp(4), |_| true).is_empty());
        assert_eq!(reads.take_answerable(|_| Timestamp(5), |_| true).len(), 1);
        assert!(reads.is_empty());
    }

    #[test]
    fn resent_read_is_queued_once_and_ready_read_bypasses_the_limit() {
        let mut reads = SafeReads::default();
        let late = Timestamp(9);
        let safe = Timestamp(5);
        for id in 0..MAX_WAITING_READS as u64 {
            assert!(reads.add(read(id), late, late, safe));
        }
        assert!(reads.add(read(3), late, late, safe));
        assert_eq!(reads.waiting.len(), MAX_WAITING_READS);
        assert!(!reads.add(read(u64::MAX), late, late, safe));
        assert!(reads.add(read(u64::MAX), Timestamp(5), late, safe));
        assert_eq!(reads.take_answerable(|_| safe, |_| true).len(), 1);
        reads.drop_overdue(Mono(1_000 * MS));
        assert!(reads.is_empty());
    }

    #[test]
    fn time_request_repeats_after_an_interval_or_for_a_later_time() {
        let mut reads = SafeReads::default();
        assert_eq!(reads.time_to_ask_for(Mono(0), || Duration::from_millis(50)), None);
        reads.add(read(1), Timestamp(4), Timestamp(5), Timestamp::ZERO);
        assert_eq!(reads.time_to_ask_for(Mono(0), || Duration::from_millis(50)), Some(Timestamp(5)));
        assert_eq!(reads.time_to_ask_for(Mono(1), || Duration::from_millis(50)), None);
        reads.add(read(2), Timestamp(7), Timestamp(6), Timestamp::ZERO);
        assert_eq!(reads.time_to_ask_for(Mono(2), || Duration::from_millis(50)), Some(Timestamp(7)));
        assert_eq!(reads.time_to_ask_for(Mono(49 * MS), || Duration::from_millis(50)), None);
        assert_eq!(reads.time_to_ask_for(Mono(51 * MS), || Duration::from_millis(50)), Some(Timestamp(7)));
    }

    #[test]
    fn the_leader_is_asked_for_the_later_time_of_a_resent_read() {
        let mut reads = SafeReads::default();
        for at in [Timestamp(5), Timestamp(9)] {
            assert!(reads.add(read(1), at, at, Timestamp::ZERO));
            assert_eq!(reads.time_to_ask_for(Mono(0), || Duration::from_millis(50)), Some(at));
        }
    }
}
