//! Consecutive reads of a burst that the statistics cannot tell apart. They are timed and counted
//! together, because reading the clock and counting would cost a fifth of each read.
//!
//! Invariant: a read has a series of its own if it has failed, has a long reply, or may appear in
//! the slow log or among the hot keys. If a longer series stalls, the slow log shows its first
//! read.

use crate::connection::pipeline::Answered;
use crate::state::context::Shared;
use proto::request::level::Level;
use proto::request::timing::{ExecutionClock, ExecutionTimer};
use proto::time::Mono;

/// A read with a longer reply can take much longer than the others.
const MAX_REPLY_BYTES: usize = 4 * 1024;

/// The reads that a burst has served and not yet recorded.
#[derive(Debug, Default)]
pub(crate) struct Series {
    /// It runs from the start of the first read.
    timer: Option<ExecutionTimer>,
    reads: Option<Answered>,
}

impl Series {
    /// Whether a successful read that arrived at this time can be counted with others.
    #[inline]
    pub(crate) fn may_share(shared: &Shared, reply_bytes: usize, arrived: Mono, now: Mono) -> bool {
        reply_bytes <= MAX_REPLY_BYTES
            && !shared.hot_keys.is_tracking(now)
            && shared.statistics.slow_log().ignores_brief_command(now - arrived)
    }

    /// Whether it must end before a read with this row and time of arrival is executed.
    #[inline]
    pub(crate) fn differs_from(&self, row: usize, arrived: Mono) -> bool {
        self.reads.as_ref().is_some_and(|reads| reads.row != row || reads.started != arrived)
    }

    /// Precedes the execution of each read.
    #[inline]
    pub(crate) fn keep_timing(&mut self, clock: ExecutionClock) {
        self.timer.get_or_insert_with(|| clock.start());
    }

    /// Counts one more read, unless it is the first or was served at another level.
    #[inline]
    #[must_use]
    pub(crate) fn extend(&mut self, level: Level) -> bool {
        let reads = self.reads.as_mut().filter(|reads| reads.level == Some(level));
        reads.map(|reads| reads.count += 1).is_some()
    }

    /// Makes a read the first. Returns the earlier ones, whose little time counts for this one.
    #[inline]
    #[must_use]
    pub(crate) fn restart(&mut self, first: Answered) -> Option<Answered> {
        self.reads.replace(first)
    }

    /// Takes the reads, with their execution time.
    #[inline]
    pub(crate) fn end(&mut self) -> Option<Answered> {
        let timer = self.timer.take()?;
        let mut reads = self.reads.take()?;
        reads.execution = timer.stop();
        reads.completed = reads.completed + reads.execution.duration();
        Some(reads)
    }
}
