//! Tells persistent slowness from an accident.
//!
//! Slow time is added up, and normal time takes an eighth of its length away again. So bursts that
//! recur add up as unbroken slowness does, while a pause now and then is forgotten.

use proto::time::Mono;
use std::time::Duration;

/// Slowness is persistent once it has recurred for this long, and has added up to `MIN_SLOW_TIME`.
const ONSET: Duration = Duration::from_secs(5);
const MIN_SLOW_TIME: Duration = Duration::from_secs(3);
/// This much normal time cancels one unit of slow time.
const FORGIVENESS: u32 = 8;
/// One observation stands for at most this long, because the observer may have been paused.
const MAX_STEP: Duration = Duration::from_secs(1);
/// Slowness that has not recurred for this long seems to be over.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);

/// The evidence that one thing is slow.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Suspicion {
    observed: Mono,
    slow_time: Duration,
    /// Since when there has been any.
    since: Mono,
}

impl Suspicion {
    /// Records an observation. Returns whether it is slow, and persistently so.
    pub(super) fn observe(&mut self, is_slow: bool, now: Mono) -> bool {
        let step = (now - std::mem::replace(&mut self.observed, now)).min(MAX_STEP);
        if self.slow_time.is_zero() {
            self.since = now;
        }
        self.slow_time = if is_slow {
            (self.slow_time + step).min(MIN_SLOW_TIME)
        } else {
            self.slow_time.saturating_sub(step / FORGIVENESS)
        };
        is_slow && self.slow_time == MIN_SLOW_TIME && now - self.since >= ONSET
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many tenths of a second bursts are found persistent, within ten minutes.
    fn onset(slow_tenths: u64, period_tenths: u64) -> Option<u64> {
        let mut suspicion = Suspicion::default();
        let at = |tenths: u64| Mono(0) + Duration::from_millis(100 * (tenths + 1));
        (0..6_000).find(|tenths| suspicion.observe(tenths % period_tenths < slow_tenths, at(*tenths)))
    }

    #[test]
    fn bursts_add_up_unless_they_are_rare() {
        assert_eq!(onset(1, 1), Some(50));
        assert_eq!(onset(40, 100), Some(107));
        assert_eq!(onset(15, 40), Some(86));
        assert_eq!(onset(10, 100), None);
        assert_eq!(onset(45, 600), None);
    }
}
