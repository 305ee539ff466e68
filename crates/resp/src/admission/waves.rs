//! Waves: pipelined writes start together, so that those for one shard share a log entry.
//!
//! If each reply made room for one more command, a busy worker would start a few commands per turn,
//! each for another shard. So a turn starts pipelined commands only if a whole wave fits below the
//! concurrency limit at its beginning. It may then exceed the limit by up to half, because a wave
//! drains before the next one starts: on average, no more commands are in flight.
//!
//! Only [`Pipeline::in_wave`](crate::connection::pipeline::Pipeline::in_wave) counts here. Blocked
//! clients and those that do not pipeline therefore delay no wave, and wait for none.
//!
//! Writes to a stalled shard leave no room for a wave. After `MAX_WAIT`, only the limit applies.

use proto::time::Mono;
use std::time::Duration;

/// The room that a wave needs: several writes for each of the default 32 shards.
const WAVE_COMMANDS: usize = 172;
/// The most commands by which a wave exceeds the limit.
const MAX_EXCESS: usize = 128;
/// The first turn after this time stops waiting for that room.
const MAX_WAIT: Duration = Duration::from_millis(50);
/// How often the wait is repeated. Otherwise a busy worker would never have that room again.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Decides in which turns pipelined commands may start.
#[derive(Debug, Default)]
pub(super) struct Waves {
    /// The sum of `in_wave` over all connections.
    in_flight: usize,
    /// When the wait for room began.
    since: Mono,
    /// Whether a wave fitted at the beginning of this turn.
    is_starting: bool,
    is_overdue: bool,
}

impl Waves {
    pub(super) fn count(&mut self, own: usize, counted: usize) {
        self.in_flight = self.in_flight + own - counted;
    }

    pub(super) fn begin_turn(&mut self, limit: usize, now: Mono) {
        self.is_starting = self.fits(limit);
        if self.is_starting || now - self.since >= RETRY_INTERVAL {
            self.since = now;
        }
        self.is_overdue = now - self.since >= MAX_WAIT;
    }

    pub(super) fn end_turn(&mut self) {
        self.is_starting = false;
    }

    /// Whether a pipelined command may start beside so many commands of all kinds.
    pub(super) fn admits(&self, all_in_flight: usize, limit: usize) -> bool {
        let excess = if self.is_starting { MAX_EXCESS.min(self.in_flight / 3) } else { 0 };
        all_in_flight < limit + excess && self.is_open(limit)
    }

    /// Whether pipelined commands may start in this turn, or between two turns in the next.
    fn is_open(&self, limit: usize) -> bool {
        self.is_starting || self.is_overdue || self.fits(limit)
    }

    fn fits(&self, limit: usize) -> bool {
        self.in_flight <= limit.saturating_sub(WAVE_COMMANDS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = WAVE_COMMANDS + 50;

    fn after_a_full_wave() -> Waves {
        let mut waves = Waves::default();
        waves.begin_turn(LIMIT, Mono(0));
        waves.count(LIMIT, 0);
        assert!(waves.is_open(LIMIT), "a wave lasts for its whole turn");
        waves.end_turn();
        waves
    }

    #[test]
    fn the_next_wave_waits_until_all_of_it_fits() {
        let mut waves = after_a_full_wave();
        waves.count(51, LIMIT);
        assert!(!waves.is_open(LIMIT));
        waves.count(50, 51);
        assert!(waves.is_open(LIMIT));
    }

    #[test]
    fn only_a_starting_wave_exceeds_the_limit() {
        let mut waves = Waves::default();
        waves.begin_turn(256, Mono(0));
        assert!(!waves.admits(256, 256), "these are reads");
        waves.count(380, 0);
        assert!(waves.admits(380, 256) && !waves.admits(384, 256));
        waves.begin_turn(256, Mono(0) + MAX_WAIT);
        assert!(!waves.admits(380, 256), "the writes are stalled");
    }

    #[test]
    fn stalled_writes_delay_the_others_only_for_a_part_of_each_interval() {
        let mut waves = after_a_full_wave();
        for (elapsed, is_open) in [
            (MAX_WAIT / 2, false),
            (MAX_WAIT, true),
            (RETRY_INTERVAL, false),
            (RETRY_INTERVAL + MAX_WAIT, true),
        ] {
            waves.begin_turn(LIMIT, Mono(0) + elapsed);
            assert_eq!(waves.is_open(LIMIT), is_open, "after {elapsed:?}");
            waves.end_turn();
        }
    }
}
