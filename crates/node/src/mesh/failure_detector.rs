//! Adaptive failure detection, based on how regularly a node's link states arrive.
//!
//! The timeout adapts like TCP's (Jacobson 1988), following the mean and mean deviation of the gaps
//! with the usual weights. So an idle machine detects a broken link after three missed link states,
//! and a busy or lossy one does not mistake every pause for a partition.
//!
//! Flapping is damped. Each time a link falls silent, it must work for twice as long before it is
//! used again. Every ten seconds without a silence undo one doubling.

use proto::time::Mono;
use std::time::Duration;

/// The minimum number of missed link states before a link counts as silent.
const MIN_MISSED_STATES: u32 = 3;
const DEVIATIONS: u32 = 4;
/// After its first silence, a link must work for this long before it counts again. Each further
/// silence doubles this.
const INITIAL_PROBATION: Duration = Duration::from_millis(100);
/// A gap counts for less time than the delays of the nodes that may explain it.
const GAP_MEMORY: Duration = Duration::from_millis(800);
const MAX_DOUBLINGS: u32 = 6;
const STABLE_PERIOD: Duration = Duration::from_secs(10);

/// Arrival statistics of one node's link states.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailureDetector {
    last: Mono,
    mean: Duration,
    deviation: Duration,
}

impl FailureDetector {
    /// The first link state of a node has arrived. The node sends one every `interval`.
    pub(super) fn new(now: Mono, interval: Duration) -> FailureDetector {
        FailureDetector { last: now, mean: interval, deviation: interval / 8 }
    }

    /// Records a link state. A gap is capped at `longest`, because an outage is not representative.
    pub(super) fn beat(&mut self, now: Mono, longest: Duration) {
        let gap = (now - self.last).min(longest);
        let error = gap.abs_diff(self.mean);
        self.deviation = (self.deviation * 3 + error) / 4;
        self.mean = (self.mean * 7 + gap) / 8;
        self.last = now;
    }

    /// When the newest link state arrived.
    pub(super) fn last(&self) -> Mono {
        self.last
    }

    /// How long a silence may last before it counts as a failure.
    pub(super) fn timeout(&self, interval: Duration, longest: Duration) -> Duration {
        let expected = self.mean + self.deviation * DEVIATIONS;
        expected.max(interval * MIN_MISSED_STATES + interval / 2).min(longest)
    }
}

/// A direct link from a peer, and whether it counts as working.
#[derive(Clone, Copy, Debug)]
pub(super) struct LinkHealth {
    /// When the newest frame arrived.
    pub(super) last: Mono,
    /// Since when frames have arrived without a silence. `None` while the link is silent.
    since: Option<Mono>,
    falls: u32,
    stable_since: Mono,
    /// The longest recent gap between two frames, and its end.
    gap: (Duration, Mono),
}

impl LinkHealth {
    /// The first frame has arrived on the link.
    pub(super) fn new(now: Mono) -> LinkHealth {
        LinkHealth { last: now, since: Some(now), falls: 0, stable_since: now, gap: (Duration::ZERO, now) }
    }

    /// A frame has arrived.
    pub(super) fn frame(&mut self, now: Mono) {
        if now > self.last && now - self.last > self.recent_gap(now) {
            self.gap = (now - self.last, now);
        }
        self.last = now;
        self.since.get_or_insert(now);
    }

    /// The longest gap between two frames that has recently ended.
    pub(super) fn recent_gap(&self, now: Mono) -> Duration {
        let (gap, ended) = self.gap;
        if now - ended < GAP_MEMORY { gap } else { Duration::ZERO }
    }

    /// Marks the link as down after a silence longer than `timeout`.
    pub(super) fn update(&mut self, now: Mono, timeout: Duration) {
        if self.since.is_some() && now - self.last > timeout {
            self.fall(now);
        }
        if self.falls > 0 && self.since.is_some() && now - self.stable_since > STABLE_PERIOD {
            self.falls -= 1;
            self.stable_since = now;
        }
    }

    /// The link fell silent, or broke.
    pub(super) fn fall(&mut self, now: Mono) {
        if self.since.take().is_some() {
            self.falls = (self.falls + 1).min(MAX_DOUBLINGS);
        }
        self.stable_since = now;
    }

    /// Whether the link counts as working.
    pub(super) fn is_usable(&self, now: Mono) -> bool {
        let probation = match self.falls {
            0 => Duration::ZERO,
            falls => INITIAL_PROBATION * (1 << (falls - 1)),
        };
        self.since.is_some_and(|since| now - since >= probation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(100);
    const LONGEST: Duration = Duration::from_millis(1_000);

    fn ms(n: u64) -> Mono {
        Mono(n * 1_000_000)
    }

    #[test]
    fn timeout_is_three_intervals_and_grows_with_jitter() {
        let mut regular = FailureDetector::new(ms(0), INTERVAL);
        let mut irregular = FailureDetector::new(ms(0), INTERVAL);
        let mut at = 0;
        for n in 1..50 {
            regular.beat(ms(n * 100), LONGEST);
            at += if n % 2 == 0 { 40 } else { 260 };
            irregular.beat(ms(at), LONGEST);
        }
        assert_eq!(regular.timeout(INTERVAL, LONGEST), Duration::from_millis(350));
        let timeout = irregular.timeout(INTERVAL, LONGEST);
        assert!(timeout > Duration::from_millis(450) && timeout < LONGEST, "{timeout:?}");
        irregular.beat(ms(at + 60_000), LONGEST);
        assert_eq!(irregular.timeout(INTERVAL, LONGEST), LONGEST);
    }

    #[test]
    fn flapping_link_backs_off_and_recovers_when_stable() {
        let timeout = Duration::from_millis(350);
        let mut health = LinkHealth::new(ms(0));
        assert!(health.is_usable(ms(0)), "the first frame of a new link counts at once");
        let mut at = 0;
        let mut waits = Vec::new();
        for _ in 0..4 {
            at += 400;
            health.update(ms(at), timeout);
            assert!(!health.is_usable(ms(at)));
            health.frame(ms(at));
            let began = at;
            while !health.is_usable(ms(at)) {
                at += 10;
                health.frame(ms(at));
            }
            waits.push(at - began);
        }
        assert_eq!(waits, [100, 200, 400, 800]);
        for _ in 0..400 {
            at += 100;
            health.frame(ms(at));
            health.update(ms(at), timeout);
        }
        health.update(ms(at + 400), timeout);
        health.frame(ms(at + 400));
        assert!(health.is_usable(ms(at + 600)), "forty stable seconds have undone the doublings");
    }
}
