//! The state of the conflict file, as `QUARTET STATUS` shows it. The metrics hold the figures.

use super::segment::Series;
use crate::os::clock;
use observe::metrics::Metrics;
use proto::status::{ConflictFileStatus, RecordCounts};

pub(crate) fn file_status(metrics: &Metrics) -> ConflictFileStatus {
    let metrics = &metrics.conflicts;
    let counts = |[lost, routine]: [u64; 2]| RecordCounts { lost, routine };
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

fn now_s() -> u64 {
    clock::wall_us() / 1_000_000
}

pub(super) fn count_dropped(metrics: &Metrics, series: Series, records: usize) {
    metrics.conflicts.dropped[series as usize].inc_by(records as u64);
    if series == Series::Lost && records > 0 {
        metrics.conflicts.last_drop_s.set(now_s().cast_signed());
    }
}
