//! The node's hybrid logical clock (Kulkarni et al., 2014).
//!
//! It never goes back and never falls behind a timestamp that it has merged. Otherwise it follows
//! the time that `cluster_time` hands it. It always merges the timestamps of log entries, and a
//! time that at least two peers report for logs that this node does not have. It merges a time from
//! one peer or one session only if that lies behind this clock, or at most `MAX_CLOCK_OFFSET_MS`
//! ahead of the node's time. So one node's mistake does not become the time of all.
//!
//! The times of tentative writes are counted apart. They order these writes among themselves, and
//! no log follows them into the future.

use proto::hlc::Timestamp;
use proto::limits::MAX_CLOCK_OFFSET_MS;

/// A tentative write from up to so far in the future waits until its time has come. It is this much
/// because a process that has slept, and has not read its clock since, finds the other nodes far
/// ahead.
const WORTH_WAITING_MS: u64 = 60_000;

/// The clock of one core.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    /// The newest timestamp that some log has, or is about to have.
    last: Timestamp,
    /// The newest time of a tentative write, this node's or another's.
    newest_operation: Timestamp,
    /// The newest time at which something was committed, or that a session has seen.
    newest_seen: Timestamp,
    /// Whether the wall clock's time is only this node's guess. A tentative write that was taken by
    /// a guessed time must not move this clock: the guess would confirm itself.
    is_wall_guessed: bool,
}

impl Clock {
    /// Sets whether the wall clock's time in the next calls is only a guess.
    pub fn set_wall_guessed(&mut self, is_guessed: bool) {
        self.is_wall_guessed = is_guessed;
    }

    /// Returns a new timestamp for an entry, above every one that was returned or merged before.
    pub fn next(&mut self, wall_ms: u64) -> Timestamp {
        self.last = self.last.next().max(Timestamp::from_wall_ms(wall_ms));
        self.last
    }

    /// Returns a time for a tentative write that this node takes, above every time that it has
    /// seen.
    pub fn next_operation(&mut self, wall_ms: u64) -> Timestamp {
        let seen = self.newest_operation.max(self.last);
        self.newest_operation = seen.next().max(Timestamp::from_wall_ms(wall_ms));
        self.newest_operation
    }

    /// The clock's present time, without using up a timestamp.
    pub fn peek(&self, wall_ms: u64) -> Timestamp {
        self.last.max(Timestamp::from_wall_ms(wall_ms))
    }

    /// The newest timestamp that this node has seen of any log.
    pub fn newest(&self) -> Timestamp {
        self.last
    }

    /// Merges the clock of another core of this node.
    pub(crate) fn merge_sibling(&mut self, other: &Clock) {
        self.last = self.last.max(other.last);
        self.newest_operation = self.newest_operation.max(other.newest_operation);
        self.newest_seen = self.newest_seen.max(other.newest_seen);
    }

    /// Merges a committed timestamp.
    pub fn merge_decided(&mut self, seen: Timestamp) {
        self.last = self.last.max(seen);
        self.newest_seen = self.newest_seen.max(seen);
    }

    /// The newest time with which a session may come. Readers of every shard may soon ask for it. A
    /// cluster at rest does not move it.
    pub fn newest_seen(&self) -> Timestamp {
        self.newest_seen
    }

    /// Merges the time that a session has seen. Returns `false` if that is too far ahead; the
    /// caller then refuses the whole message.
    pub fn merge_session(&mut self, seen: Timestamp, wall_ms: u64) -> bool {
        let accepts = self.accepts(seen, wall_ms);
        if accepts {
            self.merge_decided(seen);
        }
        accepts
    }

    /// Merges the time that one peer reports for some log. Returns `false` as for a session. No
    /// reader came with this time, so other logs need not follow it.
    pub fn merge_told(&mut self, newest: Timestamp, wall_ms: u64) -> bool {
        let accepts = self.accepts(newest, wall_ms);
        if accepts {
            self.last = self.last.max(newest);
        }
        accepts
    }

    /// Merges a time that several peers report alike, however far ahead it is.
    pub fn merge_witnessed(&mut self, newest: Timestamp) {
        self.last = self.last.max(newest);
    }

    /// A reader wants a log to reach the time `wanted`. Returns how far the log may go: if `wanted`
    /// is too far ahead, only to the present.
    pub fn grant(&mut self, wanted: Timestamp, wall_ms: u64) -> Timestamp {
        let granted =
            if self.accepts(wanted, wall_ms) { wanted } else { Timestamp::from_wall_ms(wall_ms).min(wanted) };
        self.merge_decided(granted);
        granted
    }

    /// Merges the time of a tentative write that this node holds. The writes that it takes later
    /// get newer times.
    pub fn merge_operation(&mut self, time: Timestamp, wall_ms: u64) {
        self.newest_operation = self.newest_operation.max(time);
        if !self.is_wall_guessed && self.accepts(time, wall_ms) {
            self.last = self.last.max(time);
        }
    }

    /// The time with which the leader proposes a tentative write: usually its own. `None` if that
    /// time has not come yet; the holder sends the write again later. A write from too far in the
    /// future was taken by a node with a wrong clock, and gets the present time.
    pub fn admit_operation(&mut self, time: Timestamp, wall_ms: u64) -> Option<Timestamp> {
        self.merge_operation(time, wall_ms);
        if time <= self.last {
            return Some(time);
        }
        if self.is_wall_guessed {
            return None;
        }
        (time.wall_ms() > wall_ms.saturating_add(WORTH_WAITING_MS)).then(|| self.next(wall_ms))
    }

    /// A time behind this clock is always accepted, however slow the wall clock is.
    fn accepts(&self, seen: Timestamp, wall_ms: u64) -> bool {
        seen <= self.last || seen.wall_ms() <= wall_ms.saturating_add(MAX_CLOCK_OFFSET_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(wall_ms: u64) -> Timestamp {
        Timestamp::from_wall_ms(wall_ms)
    }

    #[test]
    fn the_clock_never_goes_back_when_the_wall_clock_does() {
        let mut clock = Clock::default();
        let first = clock.next(1_000);
        assert!(clock.next(10) > first);
        let first = clock.next_operation(1_000);
        assert!(clock.next_operation(10) > first);
    }

    #[test]
    fn a_reader_who_wants_a_time_of_the_future_gets_the_present() {
        let mut clock = Clock::default();
        assert_eq!(clock.grant(at(1_501), 1_000), at(1_000));
        assert_eq!(clock.grant(at(1_500), 1_000), at(1_500));
        assert_eq!(clock.next(1_000).wall_ms(), 1_500);
        clock.merge_decided(at(9_000));
        assert_eq!(clock.grant(at(9_000), 1_000), at(9_000), "what is decided already is no future");
        assert_eq!(clock.newest_seen(), at(9_000));
    }

    #[test]
    fn a_session_may_come_with_what_the_clock_knows_already() {
        let mut clock = Clock::default();
        assert!(!clock.merge_session(at(1_501), 1_000));
        clock.merge_witnessed(at(9_000));
        assert_eq!(clock.newest_seen(), Timestamp::ZERO);
        assert!(clock.merge_session(at(9_000), 1_000) && !clock.merge_session(at(9_001), 1_000));
        assert_eq!(clock.newest_seen(), at(9_000));
    }

    #[test]
    fn no_log_follows_an_operation_into_the_future_and_later_operations_are_newer_all_the_same() {
        let mut clock = Clock::default();
        clock.merge_operation(at(9_000), 1_000);
        assert!(clock.next_operation(1_001) > at(9_000));
        assert_eq!(clock.next(1_001), at(1_001));
        let mut admit = |time| clock.admit_operation(at(time), 1_002);
        assert_eq!(admit(9_000), None, "its time will come");
        assert_eq!(admit(1_400), Some(at(1_400)));
        let (first, second) = (admit(3_600_000), admit(3_600_001));
        assert!(first < second && second.is_some_and(|at| at.wall_ms() == 1_400), "{first:?} {second:?}");
    }

    #[test]
    fn operations_of_a_node_that_guesses_the_time_are_no_reason_to_believe_its_guess() {
        let mut clock = Clock::default();
        clock.merge_decided(at(1_000));
        clock.set_wall_guessed(true);
        let taken = clock.next_operation(3_600_000);
        clock.merge_operation(taken, 3_600_000);
        assert_eq!(clock.admit_operation(taken, 3_600_000), None);
        assert_eq!(clock.newest(), at(1_000));
        clock.set_wall_guessed(false);
        assert_eq!(
            clock.admit_operation(taken, 1_001).map(Timestamp::wall_ms),
            Some(1_001),
            "it counts as of now"
        );
    }
}
