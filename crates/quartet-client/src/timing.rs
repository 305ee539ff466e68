//! When a driver gives up an exchange with a node, and when it checks that the node still responds.

use crate::core::{Attempt, Call, Failed};
use crate::options::Options;
use proto::time::Mono;
use std::time::{Duration, Instant};

/// The bytes of one write to a socket. The time limits are checked between writes.
pub(crate) const WRITE_BYTES: usize = 256 * 1024;
/// An idle connection keeps no input buffer that has held more than this.
pub(crate) const KEPT_INPUT_BYTES: usize = 1024 * 1024;

/// The time limits of one exchange.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    until: Instant,
    /// A reply that keeps arriving moves `until` up to here.
    latest: Instant,
    /// How long such a reply may pause.
    pause: Duration,
    /// After this time without progress, the driver probes the node.
    silence: Duration,
}

impl Timing {
    /// Limits that never move, and without probes.
    pub(crate) fn fixed(until: Instant) -> Timing {
        Timing { until, latest: until, pause: Duration::ZERO, silence: Duration::MAX }
    }

    /// The limits of a call's current attempt. `now` is the time on its clock.
    pub(crate) fn of(call: &Call, attempt: &Attempt, options: &Options, now: Mono) -> Timing {
        let began = Instant::now();
        let instant = |time: Mono| began + (time - now);
        Timing {
            until: instant(attempt.until),
            latest: instant(call.latest_end()),
            pause: options.silence_timeout(),
            silence: if call.is_patient() { options.attempt } else { options.silence_timeout() },
        }
    }

    /// The limit for a new connection. A reply may take long, but not a handshake.
    pub(crate) fn connect_until(&self, options: &Options) -> Instant {
        self.until.min(Instant::now() + options.attempt)
    }

    /// Notes that a part of a reply has arrived.
    pub(crate) fn received(&mut self) {
        let resumes_by = Instant::now().checked_add(self.pause).unwrap_or(self.latest);
        self.until = self.until.max(resumes_by.min(self.latest));
    }

    /// The timeout of the next read or write, and whether a probe should follow it.
    pub(crate) fn next_wait(&self) -> Result<(Duration, bool), (Failed, String)> {
        match self.until.saturating_duration_since(Instant::now()) {
            Duration::ZERO => Err(timed_out()),
            left => Ok((left.min(self.silence), self.silence < left)),
        }
    }
}

pub(crate) fn timed_out() -> (Failed, String) {
    (Failed::TimedOut, "timed out waiting for a reply".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_that_keeps_arriving_gets_time_up_to_the_latest_end() {
        let now = Instant::now();
        let hour = Duration::from_secs(3_600);
        let mut timing = Timing { until: now, latest: now + hour, pause: 2 * hour, silence: hour / 60 };
        assert_eq!(timing.next_wait(), Err(timed_out()));
        timing.received();
        assert_eq!((timing.until, timing.next_wait()), (now + hour, Ok((hour / 60, true))));
        let mut fixed = Timing::fixed(now);
        fixed.received();
        assert_eq!(fixed.next_wait(), Err(timed_out()));
    }
}
