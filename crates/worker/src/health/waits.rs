//! The recent waits for one resource, such as the fsyncs of the WAL.
//!
//! Invariant: there are at most `MAX_SAMPLES`, and the newest `MIN_SAMPLES` are kept however old.

use proto::time::Mono;
use std::collections::VecDeque;
use std::time::Duration;

/// Waits count as recent for this long after their end.
const WINDOW: Duration = Duration::from_secs(1);
/// Short waits are sampled at most this often, so that the samples span the window under load.
const SPACING: Duration = Duration::from_millis(20);
/// The median of this many ignores a single outlier.
const MIN_SAMPLES: usize = 3;
const MAX_SAMPLES: usize = 64;

/// Samples of waits that follow each other.
#[derive(Clone, Debug, Default)]
pub struct Waits {
    /// The end and the length of each, the oldest first.
    samples: VecDeque<(Mono, Duration)>,
}

impl Waits {
    /// Records a wait that has just ended.
    pub fn record(&mut self, wait: Duration, now: Mono) {
        if wait < SPACING && self.samples.back().is_some_and(|(ended, _)| now - *ended < SPACING) {
            return;
        }
        if self.samples.len() == MAX_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back((now, wait));
    }

    fn recent(&self, now: Mono) -> impl Iterator<Item = Duration> + '_ {
        self.samples.iter().rev().take_while(move |(ended, _)| now - *ended < WINDOW).map(|(_, wait)| *wait)
    }

    /// The median of the recent waits, or of the last three if there were fewer.
    pub fn typical(&self, now: Mono) -> Option<Duration> {
        let count = self.recent(now).count().max(MIN_SAMPLES);
        let mut waits: Vec<Duration> = self.samples.iter().rev().take(count).map(|(_, wait)| *wait).collect();
        waits.sort_unstable();
        waits.get(waits.len().saturating_sub(1) / 2).copied()
    }

    /// The longest recent wait.
    pub fn longest(&self, now: Mono) -> Duration {
        self.recent(now).max().unwrap_or_default()
    }

    /// The sum of the recent waits, up to the length of the window.
    pub fn total(&self, now: Mono) -> Duration {
        self.recent(now).sum::<Duration>().min(WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn one_outlier_is_not_typical_and_is_forgotten_after_a_second() {
        let mut waits = Waits::default();
        assert_eq!(waits.typical(Mono(0)), None);
        for (at_ms, wait_ms) in [(0, 1), (5_000, 1), (10_000, 400)] {
            waits.record(ms(wait_ms), Mono(0) + ms(at_ms));
        }
        let figures = |at_ms| (waits.typical(Mono(0) + ms(at_ms)), waits.longest(Mono(0) + ms(at_ms)));
        assert_eq!(figures(10_999), (Some(ms(1)), ms(400)));
        assert_eq!(figures(11_000), (Some(ms(1)), ms(0)));
    }

    #[test]
    fn the_samples_span_the_window_however_frequent_the_waits_are() {
        let mut waits = Waits::default();
        for at_ms in 0..5_000 {
            waits.record(ms(if at_ms < 4_700 { 1 } else { 9 }), Mono(0) + ms(at_ms));
        }
        assert_eq!(waits.typical(Mono(0) + ms(5_000)), Some(ms(1)));
        assert_eq!(waits.samples.len(), MAX_SAMPLES);
    }
}
