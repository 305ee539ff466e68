//! Deadlines and timeouts that do not count the time of slow commands.
//!
//! Each worker has one count of *excused time*: for how long some worker of the cluster has been
//! reported as busy. The monotonic clock less that count is a second clock, which stands still
//! during a slow command. A [`Stopwatch`] runs on that clock. A [`Deadline`] is a limit on each of
//! the two, and is due at whichever comes first.
//!
//! Invariant: neither changes after it was created, so all copies agree and a report visits no
//! request. A timer that was set for [`Deadline::due`] can fire early, and its owner sets it again.
//!
//! Caveats: these values mean nothing to another worker, which has its own count. A report excuses
//! time that has already passed, so a deadline that was just due may no longer be.

use proto::limits::MAX_BUSY_MS;
use proto::time::Mono;
use std::ops::{AddAssign, Sub};
use std::time::Duration;

/// The most excused time for which a request waits.
pub const MAX_ALLOWANCE: Duration = Duration::from_millis(MAX_BUSY_MS);

/// A worker's count of excused time, in nanoseconds. It never exceeds the monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Excused(u64);

impl Excused {
    /// Converts a time to the clock that stands still during slow commands.
    #[inline]
    fn deduct_from(self, time: Mono) -> Mono {
        Mono(time.0.saturating_sub(self.0))
    }

    /// Converts a time back to the monotonic clock.
    #[inline]
    fn add_to(self, net: Mono) -> Mono {
        Mono(net.0.saturating_add(self.0))
    }
}

impl AddAssign<Duration> for Excused {
    fn add_assign(&mut self, span: Duration) {
        self.0 = (Mono(self.0) + span).0;
    }
}

impl Sub for Excused {
    type Output = Duration;
    #[inline]
    fn sub(self, earlier: Excused) -> Duration {
        Mono(self.0) - Mono(earlier.0)
    }
}

/// When a request, or a step of it, ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// The limit without excused time. `NEVER` if the deadline is fixed.
    net: Mono,
    /// The limit on the monotonic clock.
    latest: Mono,
}

const NEVER: Mono = Mono(u64::MAX);

impl Deadline {
    /// A deadline that ignores slow commands.
    #[inline]
    pub const fn fixed(at: Mono) -> Deadline {
        Deadline { net: NEVER, latest: at }
    }

    /// A deadline that is due `at` this time plus the time excused from now on, up to `allowance`.
    #[inline]
    pub fn excusing(allowance: Duration, at: Mono, excused: Excused) -> Deadline {
        Deadline { net: excused.deduct_from(at), latest: at + allowance }
    }

    /// The deadline of a client's request. Only a default one waits for slow commands.
    #[inline]
    pub fn of_request(is_default: bool, at: Mono, excused: Excused) -> Deadline {
        if is_default { Deadline::excusing(MAX_ALLOWANCE, at, excused) } else { Deadline::fixed(at) }
    }

    /// When it is due, unless more time is excused.
    #[inline]
    pub fn due(self, excused: Excused) -> Mono {
        excused.add_to(self.net).min(self.latest)
    }

    /// Whether it was created as one that ignores slow commands.
    pub fn is_fixed(self) -> bool {
        self.net == NEVER
    }

    /// For how much more excused time it waits.
    #[inline]
    pub fn allowance(self, excused: Excused) -> Duration {
        self.latest - self.due(excused)
    }

    /// The deadline whose allowance began at this count, if that is later than its own.
    #[inline]
    pub fn with_allowance_from(self, start: Excused) -> Deadline {
        match self.net {
            NEVER => self,
            net => Deadline { net, latest: self.latest.max(start.add_to(net) + MAX_ALLOWANCE) },
        }
    }
}

/// Measures a wait without its excused time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stopwatch(Mono);

impl Stopwatch {
    /// A stopwatch that starts now.
    #[inline]
    pub fn start(now: Mono, excused: Excused) -> Stopwatch {
        Stopwatch(excused.deduct_from(now))
    }

    /// The time since its start that is not excused.
    #[inline]
    pub fn elapsed(self, now: Mono, excused: Excused) -> Duration {
        excused.deduct_from(now) - self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// The seconds at which it is due after 5, 8 and 90 excused seconds.
    fn due(deadline: Deadline) -> [u64; 3] {
        [5, 8, 90].map(|excused| deadline.due(Excused(excused * SECOND)).0 / SECOND)
    }

    #[test]
    fn only_a_default_deadline_waits_and_only_within_its_allowance() {
        let excused = Excused(5 * SECOND);
        let both =
            [true, false].map(|is_default| Deadline::of_request(is_default, Mono(100 * SECOND), excused));
        assert_eq!(both.map(due), [[100, 103, 120], [100; 3]]);
        assert_eq!(
            both.map(|it| due(it.with_allowance_from(Excused(9 * SECOND)))),
            [[100, 103, 124], [100; 3]]
        );
        assert_eq!(both.map(|it| it.with_allowance_from(Excused(SECOND))), both);
    }
}
