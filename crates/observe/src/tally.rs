//! One frontend's request counts since the last scrape.
//!
//! These are plain integers, so threads share nothing on the request path.
//! [`Metrics::add`](crate::metrics::Metrics::add) merges them into the metrics.

use crate::level_metrics::FAILURES;
use crate::metrics::OutcomeClass;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::{MetricType, TypedMetric};
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::timing::WaitCause;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

const SHORTEST_NS: u64 = 50_000;
/// One for each bound, and one for overflow.
pub const BUCKETS: usize = 20;

/// The bucket bounds of duration histograms, in seconds: 50 µs to about 13 s, doubling.
pub fn bounds_s() -> impl Iterator<Item = f64> {
    (0..BUCKETS - 1).map(|exponent| SHORTEST_NS as f64 / 1e9 * f64::from(1 << exponent))
}

/// Request counts, latencies and byte counts of one frontend.
#[derive(Debug, Default)]
pub struct Tally {
    pub(crate) commands: Vec<(&'static str, Box<CommandTally>)>,
    pub(crate) answers: [u64; Level::ALL.len()],
    pub(crate) levels: [LevelTally; Level::ALL.len()],
    pub(crate) execution: Duration,
    pub(crate) waits: [Duration; WaitCause::ALL.len()],
    /// Bytes from clients.
    pub input_bytes: u64,
    /// Bytes to clients.
    pub output_bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct CommandTally {
    pub(crate) by_outcome: [u64; 4],
    pub(crate) durations: Durations,
}

#[derive(Debug, Default)]
pub(crate) struct LevelTally {
    pub(crate) failures: [u64; FAILURES.len()],
    pub(crate) durations: Durations,
}

#[derive(Debug, Default)]
pub(crate) struct Durations {
    buckets: [u64; BUCKETS],
    sum_ns: u64,
}

impl Durations {
    #[inline]
    fn count(&mut self, took: Duration, times: u64) {
        let ns = took.as_nanos() as u64;
        self.buckets[(ns.div_ceil(SHORTEST_NS).next_power_of_two().ilog2() as usize).min(BUCKETS - 1)] +=
            times;
        self.sum_ns = self.sum_ns.saturating_add(ns.saturating_mul(times));
    }
}

impl Tally {
    /// Counts one request that took this long.
    pub fn count(&mut self, command: &'static str, outcome: OutcomeClass, took: Duration) {
        self.count_several(command, outcome, took, 1);
    }

    /// Counts several requests, each of which took this long.
    #[inline]
    pub fn count_several(
        &mut self,
        command: &'static str,
        outcome: OutcomeClass,
        took: Duration,
        times: u64,
    ) {
        // Clients use few commands, so a linear search by address is fast. A name with two
        // addresses only gets two rows here.
        let known = self.commands.iter().position(|(name, _)| std::ptr::eq(*name, command));
        let at = known.unwrap_or_else(|| {
            self.commands.push((command, Box::default()));
            self.commands.len() - 1
        });
        let tally = &mut self.commands[at].1;
        tally.by_outcome[outcome as usize] += times;
        tally.durations.count(took, times);
    }

    /// Counts the duration of requests by the level that they achieved.
    #[inline]
    pub fn served(&mut self, level: Level, took: Duration, times: u64) {
        self.levels[level as usize].durations.count(took, times);
    }

    /// Divides the time of a request into its execution and its wait.
    #[inline]
    pub fn spent(&mut self, execution: Duration, waited: Duration, cause: WaitCause) {
        self.execution += execution;
        self.waits[cause as usize] += waited;
    }

    /// Counts a failed request by its strongest level, unless the client has caused the failure.
    pub fn failed(&mut self, level: Level, kind: ErrorKind) {
        if let Some(at) = FAILURES.iter().position(|(counted, _)| *counted == kind) {
            self.levels[level as usize].failures[at] += 1;
        }
    }

    /// Counts replies by the level that they achieved.
    pub fn answered(&mut self, level: Level, times: u64) {
        self.answers[level as usize] += times;
    }
}

/// A histogram that merges tallies. The library's histogram takes one value at a time, under a
/// lock.
#[derive(Debug, Default)]
pub(crate) struct Latencies {
    buckets: [Counter; BUCKETS],
    sum_s: Counter<f64, AtomicU64>,
}

impl Latencies {
    pub(crate) fn add(&self, tally: &Durations) {
        for (bucket, more) in self.buckets.iter().zip(tally.buckets) {
            bucket.inc_by(more);
        }
        self.sum_s.inc_by(tally.sum_ns as f64 / 1e9);
    }

    pub(crate) fn buckets(&self) -> [u64; BUCKETS] {
        self.buckets.each_ref().map(Counter::get)
    }
}

impl TypedMetric for Latencies {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for Latencies {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> std::fmt::Result {
        let counts = self.buckets.iter().map(Counter::get);
        let buckets: Vec<(f64, u64)> = bounds_s().chain([f64::INFINITY]).zip(counts.clone()).collect();
        encoder.encode_histogram::<NoLabelSet>(self.sum_s.get(), counts.sum(), &buckets, None)
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus_client::encoding::text::encode;
    use prometheus_client::metrics::histogram::Histogram;
    use prometheus_client::registry::{Metric, Registry};

    fn counts(metric: impl Metric) -> Vec<String> {
        let mut registry = Registry::default();
        let mut text = String::new();
        registry.register("took", "", metric);
        encode(&mut text, &registry).unwrap();
        text.lines().filter(|line| !line.starts_with("took_sum")).map(str::to_owned).collect()
    }

    #[test]
    fn tallies_make_the_histogram_that_the_library_would() {
        let theirs = Histogram::new((0..19).map(|exponent| 50e-6 * f64::from(1 << exponent)));
        let ours = Latencies::default();
        for took in
            [0, 49, 50, 51, 100, 101, 3_000, 13_000_000, 14_000_000, 900_000_000].map(Duration::from_micros)
        {
            let mut tally = Tally::default();
            tally.count("get", OutcomeClass::Ok, took);
            ours.add(&tally.commands[0].1.durations);
            theirs.observe(took.as_secs_f64());
        }
        assert_eq!(counts(ours), counts(theirs));
    }
}
