//! QUARTET ACTIVITY: the node's request counts by level, now and during the last minutes.
//!
//! The history lets the dashboard open with filled charts. Samples are taken at multiples of their
//! interval on the wall clock, so that those of different nodes cover the same spans.

use observe::level_metrics::{FAILURES, LevelMetrics};
use observe::tally::BUCKETS;
use proto::request::level::Level;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};

const INTERVAL_MS: u64 = 5_000;
/// Five minutes. The oldest sample makes room for a new one.
const MAX_SAMPLES: usize = 60;

/// The counts since the node's start.
#[derive(Clone, Copy, Debug)]
struct Counts {
    time_ms: u64,
    /// By level.
    buckets: [[u64; BUCKETS]; Level::ALL.len()],
    failures: [[u64; FAILURES.len()]; Level::ALL.len()],
}

impl Counts {
    fn of(metrics: &LevelMetrics, time_ms: u64) -> Counts {
        let failures = Level::ALL.map(|level| FAILURES.map(|(_, error)| metrics.failures(level, error)));
        Counts { time_ms, buckets: Level::ALL.map(|level| metrics.buckets(level)), failures }
    }

    fn json(&self) -> Value {
        let levels =
            Level::ALL.iter().zip(self.buckets).zip(self.failures).map(|((level, buckets), failures)| {
                let failures: u64 = failures.iter().sum();
                let requests = buckets.iter().sum::<u64>() + failures;
                (level.name(), json!({ "requests": requests, "failures": failures, "buckets": buckets }))
            });
        let errors = FAILURES.iter().enumerate();
        let errors = errors
            .map(|(at, (_, error))| (*error, self.failures.iter().map(|counts| counts[at]).sum::<u64>()));
        let levels: BTreeMap<_, _> = levels.collect();
        let errors: BTreeMap<_, _> = errors.collect();
        json!({ "time_ms": self.time_ms, "levels": levels, "errors": errors })
    }
}

/// The latest samples, oldest first.
#[derive(Debug, Default)]
pub(crate) struct ActivityHistory(VecDeque<Counts>);

impl ActivityHistory {
    /// Whether this interval has no sample yet.
    pub(crate) fn is_due(&self, wall_ms: u64) -> bool {
        self.0.back().is_none_or(|last| last.time_ms / INTERVAL_MS != wall_ms / INTERVAL_MS)
    }

    pub(crate) fn sample(&mut self, metrics: &LevelMetrics, wall_ms: u64) {
        // The clock may have been set back.
        while self.0.pop_back_if(|last| last.time_ms >= wall_ms).is_some() {}
        if self.0.len() == MAX_SAMPLES {
            self.0.pop_front();
        }
        self.0.push_back(Counts::of(metrics, wall_ms));
    }
}

/// The reply to QUARTET ACTIVITY, with the history if one is given.
pub(crate) fn report(metrics: &LevelMetrics, wall_ms: u64, history: Option<&ActivityHistory>) -> Value {
    let mut report = Counts::of(metrics, wall_ms).json();
    if let Some(ActivityHistory(samples)) = history {
        report["history"] = samples.iter().map(Counts::json).collect();
    }
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_has_one_sample_for_each_of_the_latest_intervals() {
        let mut history = ActivityHistory::default();
        let metrics = LevelMetrics::default();
        let mut times_after = |seconds: std::ops::Range<u64>| {
            for wall_ms in seconds.map(|second| second * 1_000 + 7) {
                if history.is_due(wall_ms) {
                    history.sample(&metrics, wall_ms);
                }
            }
            history.0.iter().map(|sample| sample.time_ms / 1_000).collect::<Vec<_>>()
        };
        assert_eq!(times_after(3..12), [3, 5, 10]);
        assert_eq!(times_after(4..6), [3, 4, 5], "the clock was set back");
        assert_eq!(times_after(6..1_000), (700..1_000).step_by(5).collect::<Vec<_>>());
    }
}
