//! Request durations and failures by consistency level. All series exist from the start.

use crate::tally::{BUCKETS, Latencies, Tally};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::{Registry, Unit};
use proto::request::error::ErrorKind;
use proto::request::level::Level;

/// The failures that are not the client's own mistake, with their labels.
pub const FAILURES: [(ErrorKind, &str); 7] = [
    (ErrorKind::NoQuorum, "noquorum"),
    (ErrorKind::Unknown, "unknown"),
    (ErrorKind::Behind, "behind"),
    (ErrorKind::OutOfMemory, "oom"),
    (ErrorKind::DiskFull, "disk_full"),
    (ErrorKind::Retry, "busy"),
    (ErrorKind::Closed, "closed"),
];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LevelLabels {
    level: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FailureLabels {
    level: &'static str,
    error: &'static str,
}

/// A part of [`Metrics`](crate::metrics::Metrics).
#[derive(Debug, Default)]
pub struct LevelMetrics {
    durations: Family<LevelLabels, Latencies>,
    failures: Family<FailureLabels, Counter>,
}

impl LevelMetrics {
    pub(crate) fn register(&self, r: &mut Registry) {
        let help = "Seconds from the arrival of a request to its reply, by the consistency level achieved; \
                    excludes failed requests and blocking commands";
        r.register_with_unit("level_duration", help, Unit::Seconds, self.durations.clone());
        let help = "Requests that the cluster could not serve, by their strongest level and `error` \
                    (noquorum, unknown, behind, oom, disk_full, busy or closed); excludes client errors";
        r.register("request_failures", help, self.failures.clone());
        self.add(&Tally::default());
    }

    pub(crate) fn add(&self, tally: &Tally) {
        for (level, counted) in Level::ALL.map(|level| (level.name(), &tally.levels[level as usize])) {
            self.durations.get_or_create(&LevelLabels { level }).add(&counted.durations);
            for ((_, error), count) in FAILURES.into_iter().zip(counted.failures) {
                self.failures.get_or_create(&FailureLabels { level, error }).inc_by(count);
            }
        }
    }

    /// The number of served requests in each bucket of [`bounds_s`](crate::tally::bounds_s).
    pub fn buckets(&self, level: Level) -> [u64; BUCKETS] {
        self.durations.get_or_create(&LevelLabels { level: level.name() }).buckets()
    }

    /// The numbers of served and of failed requests, at all levels. Every stop of a node can close
    /// connections, so those do not count as failures.
    pub fn totals(&self) -> (u64, u64) {
        let served = Level::ALL.into_iter().flat_map(|level| self.buckets(level)).sum();
        let errors = || FAILURES.into_iter().map(|(_, error)| error).filter(|error| *error != "closed");
        let failed =
            Level::ALL.into_iter().flat_map(|level| errors().map(move |it| self.failures(level, it)));
        (served, failed.sum())
    }

    /// The number of failures with a label of [`FAILURES`].
    pub fn failures(&self, level: Level, error: &'static str) -> u64 {
        self.failures.get_or_create(&FailureLabels { level: level.name(), error }).get()
    }
}
