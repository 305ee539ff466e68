//! The statistics of `INFO commandstats`, `errorstats` and `latencystats`, and `LATENCY HISTOGRAM`.
//!
//! A command's time is that of its execution, as in SLOWLOG. Commands that the frontend answers
//! itself count as taking no time.

use crate::limits::MAX_ERROR_CODES;
use bytes::Bytes;
use proto::commands::{Row, table};
use proto::request::script_calls::{Ending, error_code};
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::time::Duration;

/// Each doubling of the time has `1 << PRECISION` buckets.
const PRECISION: u32 = 3;

/// The number of error replies, by their first word.
#[derive(Debug, Default)]
pub(crate) struct ErrorCounts(BTreeMap<String, u64>);

impl ErrorCounts {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[cold]
    pub(crate) fn count(&mut self, error: &str, times: u64) {
        self.add(error_code(error), times);
    }

    /// Scripts can return any code. Those beyond the limit count as `ERR`.
    fn add(&mut self, code: &str, count: u64) {
        let has_room = self.0.len() < MAX_ERROR_CODES;
        match self.0.get_mut(code) {
            Some(known) => *known += count,
            None => *self.0.entry(if has_room { code } else { "ERR" }.to_owned()).or_default() += count,
        }
    }

    /// Takes over the counts of `other`, and returns their sum.
    pub(crate) fn collect(&mut self, other: &mut ErrorCounts) -> u64 {
        let taken = std::mem::take(&mut other.0);
        for (code, count) in &taken {
            self.add(code, *count);
        }
        taken.values().sum()
    }
}

#[derive(Clone, Debug, Default)]
struct Calls {
    executed: u64,
    rejected: u64,
    failed: u64,
    total_us: u64,
    buckets: Vec<u64>,
}

/// The statistics of a node since its start or CONFIG RESETSTAT, or the newest of one worker.
#[derive(Debug, Default)]
pub(crate) struct CommandStats {
    /// By row number.
    calls: Vec<Calls>,
    pub errors: ErrorCounts,
}

fn bucket_of(us: u64) -> usize {
    let shift = (us | 1).ilog2().saturating_sub(PRECISION);
    ((u64::from(shift) << PRECISION) + (us >> shift)) as usize
}

/// The longest time in a bucket.
fn upper_bound_us(bucket: usize) -> u64 {
    let shift = (bucket >> PRECISION).saturating_sub(1);
    ((bucket - (shift << PRECISION) + 1) << shift) as u64 - 1
}

#[inline]
fn slot<T: Clone + Default>(all: &mut Vec<T>, at: usize) -> &mut T {
    if at >= all.len() {
        all.resize(at + 1, T::default());
    }
    &mut all[at]
}

impl Calls {
    /// The upper bound of each bucket that is not empty, with the number of calls up to it.
    fn cumulative(&self) -> impl Iterator<Item = (u64, u64)> {
        let used = self.buckets.iter().enumerate().filter(|(_, count)| **count > 0);
        used.scan(0, |sum, (bucket, count)| {
            *sum += count;
            Some((upper_bound_us(bucket), *sum))
        })
    }

    /// The number of calls with a time of their own.
    fn timed(&self) -> u64 {
        self.buckets.iter().sum()
    }

    fn percentile_us(&self, percent: f64) -> u64 {
        let rank = self.timed() as f64 * percent / 100.0;
        self.cumulative().find(|(_, count)| *count as f64 >= rank).map_or(0, |(bound, _)| bound)
    }
}

impl CommandStats {
    /// Counts calls of a command. Within a transaction or a script, they have no time of their own.
    #[inline]
    pub(crate) fn count(&mut self, row: usize, ending: Ending, times: u64) {
        let calls = slot(&mut self.calls, row);
        match ending {
            Ending::Succeeded => calls.executed += times,
            Ending::Failed => {
                calls.executed += times;
                calls.failed += times;
            }
            Ending::Rejected => calls.rejected += times,
        }
    }

    /// Counts calls with the sum of their times. The histogram gets their mean.
    #[inline]
    pub(crate) fn count_timed(&mut self, row: usize, ending: Ending, took: Duration, times: u32) {
        let times = u64::from(times);
        self.count(row, ending, times);
        if ending != Ending::Rejected {
            let calls = &mut self.calls[row];
            let us = took.as_micros() as u64;
            calls.total_us += us;
            *slot(&mut calls.buckets, bucket_of(us / times)) += times;
        }
    }

    /// Takes over the statistics of another worker.
    pub(crate) fn collect(&mut self, other: &mut CommandStats) {
        self.errors.collect(&mut other.errors);
        for (row, more) in other.calls.iter_mut().enumerate().filter(|(_, it)| it.executed + it.rejected > 0)
        {
            let calls = slot(&mut self.calls, row);
            let more = std::mem::take(more);
            calls.executed += more.executed;
            calls.rejected += more.rejected;
            calls.failed += more.failed;
            calls.total_us += more.total_us;
            for (at, count) in more.buckets.iter().enumerate() {
                *slot(&mut calls.buckets, at) += count;
            }
        }
    }

    fn used(&self) -> impl Iterator<Item = (&'static Row, &Calls)> {
        table().iter().zip(&self.calls).filter(|(_, calls)| calls.executed + calls.rejected > 0)
    }

    /// The lines of an INFO section; none for other sections than these three.
    pub(crate) fn info(&self, section: &str) -> Vec<String> {
        let command = |(row, calls): (&Row, &Calls)| {
            let Calls { executed, rejected, failed, total_us, .. } = calls;
            let mean_us = *total_us as f64 / (*executed).max(1) as f64;
            format!(
                "cmdstat_{}:calls={executed},usec={total_us},usec_per_call={mean_us:.2},rejected_calls={rejected},failed_calls={failed}",
                row.name
            )
        };
        let latency = |(row, calls): (&Row, &Calls)| {
            let [p50, p99, p999] = [50.0, 99.0, 99.9].map(|percent| calls.percentile_us(percent));
            format!("latency_percentiles_usec_{}:p50={p50}.000,p99={p99}.000,p99.9={p999}.000", row.name)
        };
        match section {
            "commandstats" => self.used().map(command).collect(),
            "latencystats" => self.used().filter(|(_, calls)| calls.timed() > 0).map(latency).collect(),
            "errorstats" => {
                self.errors.0.iter().map(|(code, count)| format!("errorstat_{code}:count={count}")).collect()
            }
            _ => Vec::new(),
        }
    }

    /// LATENCY HISTOGRAM [command…]: cumulative counts by powers of two of microseconds.
    pub(crate) fn histogram(&self, names: &[Bytes]) -> Reply {
        let is_named = |row: &Row| {
            let is_row = |name: &Bytes| {
                [row.name].iter().chain(&row.container()).any(|own| name.eq_ignore_ascii_case(own.as_bytes()))
            };
            names.is_empty() || names.iter().any(is_row)
        };
        let entry = |(row, calls): (&Row, &Calls)| {
            let doubling: BTreeMap<u64, u64> =
                calls.cumulative().map(|(us, count)| ((us + 1).next_power_of_two(), count)).collect();
            let pairs =
                doubling.into_iter().map(|(us, count)| (Reply::Int(us as i64), Reply::Int(count as i64)));
            let fields = vec![
                (Reply::bulk("calls"), Reply::Int(calls.timed() as i64)),
                (Reply::bulk("histogram_usec"), Reply::Map(pairs.collect())),
            ];
            (Reply::bulk(row.name), Reply::Map(fields))
        };
        Reply::Map(self.used().filter(|(row, calls)| calls.timed() > 0 && is_named(row)).map(entry).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_bounds_its_times_within_an_eighth() {
        for us in (0..5_000).chain([1 << 20, (1 << 30) - 1, 3_600_000_000]) {
            let bound = upper_bound_us(bucket_of(us));
            assert!((us..=us + us / 8).contains(&bound), "{us}: {bound}");
            assert_eq!(bucket_of(bound + 1), bucket_of(us) + 1);
        }
    }

    #[test]
    fn the_statistics_of_workers_are_merged() {
        let get = table().iter().position(|row| row.name == "get").unwrap();
        let mut first = CommandStats::default();
        let mut second = CommandStats::default();
        first.count_timed(get, Ending::Succeeded, Duration::from_micros(7 * 99), 99);
        second.count_timed(get, Ending::Failed, Duration::from_micros(1_000), 1);
        second.count(get, Ending::Rejected, 1);
        first.collect(&mut second);
        assert_eq!(
            first.info("commandstats"),
            ["cmdstat_get:calls=100,usec=1693,usec_per_call=16.93,rejected_calls=1,failed_calls=1"]
        );
        assert_eq!(
            first.info("latencystats"),
            ["latency_percentiles_usec_get:p50=7.000,p99=7.000,p99.9=1023.000"]
        );
        assert!(second.info("commandstats").is_empty());
        let histogram = format!("{:?}", first.histogram(&["GET".into()]));
        assert!(histogram.contains("[(Int(8), Int(99)), (Int(1024), Int(100))]"), "{histogram}");
        assert_eq!(first.histogram(&["set".into()]), Reply::Map(Vec::new()));
    }

    #[test]
    fn error_codes_are_limited_and_cannot_break_a_line() {
        let mut stats = CommandStats::default();
        for error in ["WRONGTYPE a", "a:b\r\nc", ""] {
            stats.errors.count(error, 1);
        }
        assert_eq!(stats.info("errorstats"), ["errorstat_ERR:count=2", "errorstat_WRONGTYPE:count=1"]);
        for number in 0..10 * MAX_ERROR_CODES {
            stats.errors.count(&format!("E{number}"), 1);
        }
        assert_eq!(stats.info("errorstats").len(), MAX_ERROR_CODES);
    }
}
