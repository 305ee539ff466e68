//! Time for the deterministic crates. The driver passes it in; they never read a clock.
//!
//! There are two clocks, because they fail in different ways. The monotonic clock measures
//! durations (deadlines, elections, leases) and is unaffected by steps of the wall clock. Key
//! expiries refer to the wall clock.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

/// Nanoseconds on this process's monotonic clock. They mean nothing to another process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Mono(pub u64);

impl Add<Duration> for Mono {
    type Output = Mono;
    fn add(self, span: Duration) -> Mono {
        Mono(self.0.saturating_add(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Mono> for Mono {
    type Output = Duration;
    /// The time since `earlier`; zero if `earlier` is later.
    fn sub(self, earlier: Mono) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl fmt::Display for Mono {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}", self.0 / 1_000_000_000, self.0 % 1_000_000_000 / 1_000)
    }
}

/// Both clocks. The driver reads them once per step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Nanoseconds of the monotonic clock.
    pub mono: Mono,
    /// Milliseconds since the Unix epoch, of the wall clock.
    pub wall_ms: u64,
}

/// While the cluster's time is ahead of the clocks, it runs slower by one part in this many.
const SLOWER_BY: u64 = 10;
/// The end of a lead is a multiple of this, so that nodes whose readings differ slightly arrive at
/// the same one.
const LEAD_END_STEP_MS: u64 = 5_000;

/// How far the cluster's time is ahead of Unix time, after the clocks were set back.
///
/// The cluster's time cannot go back, so it runs slower until the clocks have caught up. The moment
/// at which they do determines the lead at every other one. So a converted time keeps its meaning
/// while the lead shrinks. The default is no lead, and converts nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClockLead {
    ends_at_ms: u64,
}

impl ClockLead {
    /// The lead that is over at this Unix time.
    pub fn ending_at(ends_at_ms: u64) -> ClockLead {
        ClockLead { ends_at_ms }
    }

    /// The lead with which the cluster's time is `cluster_ms` at this Unix time, within 250 ms.
    pub fn between(cluster_ms: u64, unix_ms: u64) -> ClockLead {
        if cluster_ms <= unix_ms {
            return ClockLead::default();
        }
        let exact_ms = unix_ms.saturating_add((cluster_ms - unix_ms).saturating_mul(SLOWER_BY));
        ClockLead::ending_at(
            exact_ms.saturating_add(LEAD_END_STEP_MS / 2) / LEAD_END_STEP_MS * LEAD_END_STEP_MS,
        )
    }

    /// The Unix time at which it is over; `None` if there is no lead.
    #[inline]
    pub fn ends_at_ms(self) -> Option<u64> {
        (self.ends_at_ms > 0).then_some(self.ends_at_ms)
    }

    /// The cluster's time at a Unix time.
    #[inline]
    pub fn cluster_ms(self, unix_ms: u64) -> u64 {
        unix_ms + self.ends_at_ms.saturating_sub(unix_ms).div_ceil(SLOWER_BY)
    }

    /// The Unix time at a time of the cluster. It reverses [`ClockLead::cluster_ms`], except that
    /// one millisecond in ten comes back as the next. A multiple of ten never does.
    pub fn unix_ms(self, cluster_ms: u64) -> u64 {
        cluster_ms.saturating_sub(self.ends_at_ms.saturating_sub(cluster_ms).div_ceil(SLOWER_BY - 1))
    }

    /// By how much the cluster's time advances from `now_ms` on, while `span_ms` really pass.
    pub fn cluster_span_ms(self, now_ms: u64, span_ms: u64) -> u64 {
        let slowed_ms = span_ms.min(self.ends_at_ms.saturating_sub(self.unix_ms(now_ms)));
        (span_ms - slowed_ms.div_ceil(SLOWER_BY)).max(span_ms.min(1))
    }

    /// How long the cluster's time takes to advance by `span_ms` from `now_ms` on.
    pub fn real_span_ms(self, now_ms: u64, span_ms: u64) -> u64 {
        span_ms.saturating_add(span_ms.min(self.ends_at_ms.saturating_sub(now_ms)) / (SLOWER_BY - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_700_000_000_000;
    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn a_converted_time_comes_back_and_arrives_on_time() {
        let lead = ClockLead::between(NOW_MS + HOUR_MS + 99, NOW_MS);
        assert_eq!(lead.ends_at_ms(), Some(NOW_MS + 10 * HOUR_MS));
        assert_eq!(lead.cluster_ms(NOW_MS), NOW_MS + HOUR_MS);
        for unix_ms in (0..12).flat_map(|hours| (0..30).map(move |ms| NOW_MS + hours * HOUR_MS - 15 + ms)) {
            let back_ms = lead.unix_ms(lead.cluster_ms(unix_ms));
            assert!(
                back_ms == unix_ms || back_ms == unix_ms + 1 && unix_ms % 10 == 9,
                "{unix_ms}: {back_ms}"
            );
        }
        let now_ms = lead.cluster_ms(NOW_MS);
        for span_ms in [0, 1, 2, 9, 1_000, 1_009, 10 * HOUR_MS, 100 * HOUR_MS] {
            let stored_ms = lead.cluster_span_ms(now_ms, span_ms);
            assert!((now_ms + stored_ms).abs_diff(lead.cluster_ms(NOW_MS + span_ms)) <= 1, "{span_ms}");
            assert!(span_ms - lead.real_span_ms(now_ms, stored_ms) <= 1, "{span_ms}");
        }
    }
}
