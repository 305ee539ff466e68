//! The node's hybrid logical clock (Kulkarni et al., 2014).
//!
//! The clock is monotonic and never falls behind a timestamp that it has merged. Otherwise it
//! follows the time from `cluster_time`. It always merges the timestamps of log entries, and a time
//! that at least two peers report for logs that this node does not replicate. It merges a time from
//! a single peer or session only if that time is behind this clock, or at most
//! `MAX_CLOCK_OFFSET_MS` ahead of the node's time. One faulty node therefore cannot move the time
//! of the cluster.
//!
//! Timestamps of tentative writes are tracked separately. They order those writes among themselves,
//! and never move a log into the future.

use proto::hlc::Timestamp;
use proto::limits::MAX_CLOCK_OFFSET_MS;

/// A tentative write up to this far in the future waits until its time is reached. The bound is
/// large because a process that was paused, and has not read its clock since, sees the other nodes
/// far ahead.
const MAX_FUTURE_WAIT_MS: u64 = 60_000;

/// The clock of one worker.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock {
    /// The newest timestamp that some log has, or is about to have.
    last: Timestamp,
    /// The newest time of a tentative write, this node's or another's.
    newest_operation: Timestamp,
    /// The newest time at which something was committed, or that a session has seen.
    newest_seen: Timestamp,
    /// Whether the wall time is only this node's estimate. A tentative write stamped with an
    /// estimated time must not advance this clock, or the estimate would confirm itself.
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

    /// Returns a timestamp for a tentative write that this node accepts, above every time that it
    /// has seen.
    pub fn next_operation(&mut self, wall_ms: u64) -> Timestamp {
        self.newest_operation = self.newest_stamp().next().max(Timestamp::from_wall_ms(wall_ms));
        self.newest_operation
    }

    /// The current time, without consuming a timestamp.
    pub fn peek(&self, wall_ms: u64) -> Timestamp {
        self.last.max(Timestamp::from_wall_ms(wall_ms))
    }

    /// How far the time of the next tentative write is ahead of the current time, in milliseconds.
    pub fn operation_lead_ms(&self, wall_ms: u64) -> u64 {
        self.newest_operation.wall_ms().saturating_sub(self.peek(wall_ms).wall_ms())
    }

    /// The newest timestamp that this node has seen of any log or tentative write.
    pub fn newest_stamp(&self) -> Timestamp {
        self.newest_operation.max(self.last)
    }

    /// The newest timestamp that this node has seen of any log.
    pub fn newest(&self) -> Timestamp {
        self.last
    }

    /// Merges the clock of another worker of this node.
    pub fn merge_sibling(&mut self, other: &Clock) {
        self.last = self.last.max(other.last);
        self.newest_operation = self.newest_operation.max(other.newest_operation);
        self.newest_seen = self.newest_seen.max(other.newest_seen);
    }

    /// Merges a committed timestamp.
    pub fn merge_committed(&mut self, seen: Timestamp) {
        self.last = self.last.max(seen);
        self.newest_seen = self.newest_seen.max(seen);
    }

    /// The newest time that a session can carry. Readers of any shard may soon request it. It does
    /// not advance in an idle cluster.
    pub fn newest_seen(&self) -> Timestamp {
        self.newest_seen
    }

    /// Merges the time that a session has seen. Returns `false` if that is too far ahead; the
    /// caller then rejects the whole message.
    pub fn merge_session(&mut self, seen: Timestamp, wall_ms: u64) -> bool {
        let accepts = self.accepts(seen, wall_ms);
        if accepts {
            self.merge_committed(seen);
        }
        accepts
    }

    /// Merges the time that one peer reports for some log. Returns `false` if it is too far ahead.
    /// No reader carries this time, so other logs need not advance to it.
    pub fn merge_reported(&mut self, newest: Timestamp, wall_ms: u64) -> bool {
        let accepts = self.accepts(newest, wall_ms);
        if accepts {
            self.last = self.last.max(newest);
        }
        accepts
    }

    /// Merges a time that several peers confirm, however far ahead it is.
    pub fn merge_witnessed(&mut self, newest: Timestamp) {
        self.last = self.last.max(newest);
    }

    /// Returns how far a log may advance for a reader that needs the time `wanted`: only to the
    /// present if `wanted` is too far ahead.
    pub fn grant(&mut self, wanted: Timestamp, wall_ms: u64) -> Timestamp {
        let granted =
            if self.accepts(wanted, wall_ms) { wanted } else { Timestamp::from_wall_ms(wall_ms).min(wanted) };
        self.merge_committed(granted);
        granted
    }

    /// Merges the time of a tentative write that this node holds, so that later writes get newer
    /// times.
    pub fn merge_operation(&mut self, time: Timestamp, wall_ms: u64) {
        self.newest_operation = self.newest_operation.max(time);
        if !self.is_wall_guessed && self.accepts(time, wall_ms) {
            self.last = self.last.max(time);
        }
    }

    /// The timestamp with which the leader proposes a tentative write: usually the write's own.
    /// Returns `None` if that is still in the future; the custodian resends the write later. A
    /// write too far in the future was accepted by a node with a wrong clock, and gets the current
    /// time.
    pub fn admit_operation(&mut self, time: Timestamp, wall_ms: u64) -> Option<Timestamp> {
        self.merge_operation(time, wall_ms);
        if time <= self.last {
            return Some(time);
        }
        if self.is_wall_guessed {
            return None;
        }
        (time.wall_ms() > wall_ms.saturating_add(MAX_FUTURE_WAIT_MS)).then(|| self.next(wall_ms))
    }

    /// Whether a time from one peer may be merged. A time behind this clock is always accepted,
    /// however slow the wall clock is.
    pub fn accepts(&self, seen: Timestamp, wall_ms: u64) -> bool {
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
    fn future_time_request_is_granted_the_present() {
        let mut clock = Clock::default();
        assert_eq!(clock.grant(at(1_501), 1_000), at(1_000));
        assert_eq!(clock.grant(at(1_500), 1_000), at(1_500));
        assert_eq!(clock.next(1_000).wall_ms(), 1_500);
        clock.merge_committed(at(9_000));
        assert_eq!(clock.grant(at(9_000), 1_000), at(9_000), "a committed time is not in the future");
        assert_eq!(clock.newest_seen(), at(9_000));
    }

    #[test]
    fn session_time_up_to_the_clock_is_accepted() {
        let mut clock = Clock::default();
        assert!(!clock.merge_session(at(1_501), 1_000));
        clock.merge_witnessed(at(9_000));
        assert_eq!(clock.newest_seen(), Timestamp::ZERO);
        assert!(clock.merge_session(at(9_000), 1_000) && !clock.merge_session(at(9_001), 1_000));
        assert_eq!(clock.newest_seen(), at(9_000));
    }

    #[test]
    fn future_tentative_write_orders_later_writes_but_not_the_log() {
        let mut clock = Clock::default();
        clock.merge_operation(at(9_000), 1_000);
        assert!(clock.next_operation(1_001) > at(9_000));
        assert_eq!(clock.next(1_001), at(1_001));
        let mut admit = |time| clock.admit_operation(at(time), 1_002);
        assert_eq!(admit(9_000), None, "the write waits for its time");
        assert_eq!(admit(1_400), Some(at(1_400)));
        let first = admit(3_600_000);
        let second = admit(3_600_001);
        assert!(first < second && second.is_some_and(|at| at.wall_ms() == 1_400), "{first:?} {second:?}");
    }

    #[test]
    fn writes_at_an_estimated_time_do_not_advance_the_clock() {
        let mut clock = Clock::default();
        clock.merge_committed(at(1_000));
        clock.set_wall_guessed(true);
        let taken = clock.next_operation(3_600_000);
        clock.merge_operation(taken, 3_600_000);
        assert_eq!(clock.admit_operation(taken, 3_600_000), None);
        assert_eq!(clock.newest(), at(1_000));
        clock.set_wall_guessed(false);
        assert_eq!(
            clock.admit_operation(taken, 1_001).map(Timestamp::wall_ms),
            Some(1_001),
            "the write gets the current time"
        );
    }
}
