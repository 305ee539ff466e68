//! The timer of every message that its sender repeats until it gets a reply.
//!
//! The timer has no interval of its own. Its caller passes one that follows the measured round trip
//! (`round_trips`), so a request is not repeated while its reply can still be on the way.
//!
//! An expired timer is no evidence of loss: the link or the peer may only be slow. So it should
//! send something small. A payload is sent again after a reconnect, a failover, or a gap that the
//! receiver has reported.

use proto::time::Mono;
use std::time::Duration;

/// Backing off lengthens no timeout beyond this.
pub(crate) const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// How often a client's request is repeated before its timer backs off.
const STEADY_REPEATS: u8 = 5;

/// When to send a message again. A new timer is due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResendTimer {
    started: Mono,
    due: Mono,
    repeats: u8,
}

impl ResendTimer {
    /// A timer that expires after `timeout`.
    pub fn started(now: Mono, timeout: Duration) -> ResendTimer {
        ResendTimer { started: now, due: now + timeout, repeats: 0 }
    }

    /// Whether it has expired.
    pub fn is_due(&self, now: Mono) -> bool {
        now >= self.due
    }

    /// When it expires.
    pub fn due(&self) -> Mono {
        self.due
    }

    /// Starts it for a first attempt, or after progress.
    pub fn start(&mut self, now: Mono, timeout: Duration) {
        *self = ResendTimer::started(now, timeout);
    }

    /// Starts it for a repeated attempt. Each waits twice as long as the one before.
    pub fn back_off(&mut self, now: Mono, timeout: Duration) {
        self.back_off_after(0, now, timeout);
    }

    /// Starts it for a repeated attempt of a request that a client waits for. Its first repeats
    /// keep their interval, and only later ones double it. Otherwise only two would fit into the
    /// default deadline, too few for a lossy link.
    pub fn back_off_late(&mut self, now: Mono, timeout: Duration) {
        self.back_off_after(STEADY_REPEATS, now, timeout);
    }

    fn back_off_after(&mut self, steady_repeats: u8, now: Mono, timeout: Duration) {
        self.repeats = (self.repeats + 1).min(16);
        let doublings = self.repeats.saturating_sub(steady_repeats);
        self.started = now;
        self.due = now + doubled(timeout, doublings);
    }

    /// Returns whether it has expired, and if so starts it again without backing off. This is for
    /// small queries about a state that may change at any time.
    pub fn poll(&mut self, now: Mono, timeout: Duration) -> bool {
        let is_due = self.is_due(now);
        if is_due {
            self.start(now, timeout);
        }
        is_due
    }

    /// Lets it expire no later than if it had started with this `timeout`. A timer that started
    /// while a link was slow would otherwise run for seconds after the link has recovered.
    pub fn shorten_to(&mut self, timeout: Duration) {
        self.expire_by(self.started + doubled(timeout, self.repeats));
    }

    /// Lets it expire at `latest`, unless it does so earlier.
    pub fn expire_by(&mut self, latest: Mono) {
        self.due = self.due.min(latest);
    }
}

fn doubled(timeout: Duration, times: u8) -> Duration {
    timeout.saturating_mul(1 << times).min(MAX_BACKOFF.max(timeout))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(400);

    #[test]
    fn timeout_doubles_up_to_its_limit_until_there_is_progress() {
        let mut timer = ResendTimer::default();
        assert!(timer.poll(Mono(0), TIMEOUT) && !timer.poll(Mono(1), TIMEOUT));
        let mut next_wait_ms = || {
            let now = timer.due();
            timer.back_off(now, TIMEOUT);
            (timer.due() - now).as_millis()
        };
        assert_eq!([(); 5].map(|()| next_wait_ms()), [800, 1_600, 3_200, 5_000, 5_000]);
        assert!((0..300).all(|_| next_wait_ms() == 5_000));
        timer.start(Mono(0), TIMEOUT);
        timer.back_off(Mono(0), TIMEOUT);
        assert_eq!(timer.due(), Mono(0) + 2 * TIMEOUT);
    }

    #[test]
    fn a_shorter_timeout_counts_from_the_start_and_keeps_the_backoff() {
        let mut timer = ResendTimer::started(Mono(7), MAX_BACKOFF);
        timer.shorten_to(TIMEOUT);
        timer.shorten_to(MAX_BACKOFF);
        assert_eq!(timer.due(), Mono(7) + TIMEOUT);
        timer.back_off(Mono(9), MAX_BACKOFF);
        timer.shorten_to(TIMEOUT);
        assert_eq!(timer.due(), Mono(9) + 2 * TIMEOUT);
    }
}
