//! The state of the conflict file, as `QUARTET STATUS` shows it. The metrics hold the figures.

use super::segment::Series;
use crate::os::clock;
use observe::metrics::Metrics;
use serde::Serialize;

/// The counters start at zero when the process starts.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct ConflictFileStatus {
    pub bytes: i64,
    pub queued_bytes: i64,
    /// Whether records wait because the file cannot be written.
    pub is_failing: bool,
    pub written: Counts,
    pub dropped: Counts,
    /// How long ago a record that is not routine was last dropped.
    pub dropped_s_ago: Option<u64>,
    /// The writes that were lost in the last hour.
    pub recent_losses: i64,
}

/// Records by series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Counts {
    pub lost: u64,
    pub routine: u64,
}

impl ConflictFileStatus {
    pub(crate) fn of(metrics: &Metrics) -> ConflictFileStatus {
        let metrics = &metrics.conflicts;
        let counts = |[lost, routine]: [u64; 2]| Counts { lost, routine };
        let dropped_s = Some(metrics.last_drop_s.get().unsigned_abs()).filter(|at_s| *at_s > 0);
        ConflictFileStatus {
            bytes: metrics.file_bytes.get(),
            queued_bytes: metrics.queued_bytes.get(),
            is_failing: metrics.failing.get() > 0,
            written: counts(metrics.written.each_ref().map(|counter| counter.get())),
            dropped: counts(metrics.dropped.each_ref().map(|counter| counter.get())),
            dropped_s_ago: dropped_s.map(|at_s| now_s().saturating_sub(at_s)),
            recent_losses: metrics.recent_losses.get(),
        }
    }
}

fn now_s() -> u64 {
    clock::wall_us() / 1_000_000
}

pub(super) fn count_dropped(metrics: &Metrics, series: Series, records: usize) {
    metrics.conflicts.dropped[series as usize].inc_by(records as u64);
    if series == Series::Lost && records > 0 {
        metrics.conflicts.last_drop_s.set(now_s().cast_signed());
    }
}
