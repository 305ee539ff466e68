//! Returns freed memory to the operating system.
//!
//! Once a second, each worker compares the anonymous memory of the process with the size of the
//! node's data. If it is much larger, and something has changed since the last pass, the worker
//! compacts its shards in short steps (`node::compaction`).
//!
//! The allocator returns empty pages only now and then while it is in use. So each check prompts it
//! to return those that have been empty for a few seconds, and the end of a pass to return all.
//!
//! Linux turns any 2 MiB that are partly in use into a huge page, and so would take the returned
//! memory again. A pass therefore pauses huge pages until the data has outgrown its earlier size.
//! They are also paused while there is little data, where they cost much and gain little.

use crate::os::memory;
use node::{CompactionCursor, Core};
use proto::time::Mono;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const MIB: u64 = 1024 * 1024;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A step copies this many bytes, which takes less than a millisecond.
const STEP_BYTES: usize = 1024 * 1024;
const STEP_INTERVAL: Duration = Duration::from_millis(3);
/// The memory that a node needs beyond its data and a tenth of that.
const OVERHEAD_BYTES: u64 = 32 * MIB;
/// With little data a pass is short, so it is worth a smaller gain, down to this one.
const MIN_GAIN_BYTES: u64 = 4 * MIB;
/// The time between two passes, if data was deleted or has stopped growing, and if only the unused
/// memory has grown.
const REST_AFTER_CHANGES: Duration = Duration::from_secs(3);
const REST: Duration = Duration::from_secs(60);

/// Partly used huge pages add about 15 MiB to a node of any size.
const MIN_DATA_BYTES_FOR_HUGE_PAGES: u64 = 64 * MIB;

/// The size of the data of all workers.
static DATA_BYTES: AtomicU64 = AtomicU64::new(0);
static PEAK_DATA_BYTES: AtomicU64 = AtomicU64::new(0);
/// The size of the data at which paused huge pages resume.
static HUGE_PAGES_FROM_BYTES: AtomicU64 = AtomicU64::new(u64::MAX);
static PASSES: AtomicU64 = AtomicU64::new(0);

/// The passes that the workers of this process have completed.
pub(crate) fn passes() -> u64 {
    PASSES.load(Relaxed)
}

/// The size of the node's data at the latest checks.
pub(crate) fn data_bytes() -> u64 {
    DATA_BYTES.load(Relaxed)
}

/// Records a size of the node's data, and returns the highest so far.
pub(crate) fn peak_data_bytes(now_bytes: u64) -> u64 {
    PEAK_DATA_BYTES.fetch_max(now_bytes, Relaxed).max(now_bytes)
}

/// Uses no new huge pages until the data has outgrown this size. If they were disabled from outside
/// the process, they stay so.
pub(crate) fn pause_huge_pages(data_bytes: u64) {
    if memory::allow_huge_pages(false) {
        let outgrown_bytes = data_bytes + data_bytes / 8 + OVERHEAD_BYTES;
        HUGE_PAGES_FROM_BYTES.store(outgrown_bytes.max(MIN_DATA_BYTES_FOR_HUGE_PAGES), Relaxed);
    }
}

/// Decides when a pass is worth its CPU time.
#[derive(Debug, Default)]
struct Trigger {
    /// The most data since the last pass began.
    most_data_bytes: u64,
    /// The least unused memory since then, or since the first check.
    least_unused_bytes: Option<u64>,
    /// The data when it began, and at the last check.
    first_data_bytes: u64,
    last_data_bytes: u64,
    last_pass_ended: Option<Mono>,
}

impl Trigger {
    /// Whether a pass begins now.
    fn check(&mut self, now: Mono, resident_bytes: u64, data_bytes: u64) -> bool {
        let unused_bytes = resident_bytes.saturating_sub(data_bytes);
        self.most_data_bytes = self.most_data_bytes.max(data_bytes);
        // Loading data leaves gaps too, so only part of a first reading counts as buffers.
        let least_unused_bytes = self.least_unused_bytes.unwrap_or(OVERHEAD_BYTES).min(unused_bytes);
        self.least_unused_bytes = Some(least_unused_bytes);
        let has_rested = |rest: Duration| self.last_pass_ended.is_none_or(|ended| now - ended >= rest);
        let has_shrunk = self.most_data_bytes - data_bytes >= (data_bytes / 16).max(MIN_GAIN_BYTES);
        let tolerated_bytes = (data_bytes / 2).clamp(MIN_GAIN_BYTES, OVERHEAD_BYTES);
        let has_spread = unused_bytes - least_unused_bytes >= (data_bytes / 8).max(tolerated_bytes);
        // Values that grow leave their smaller blocks behind.
        let is_steady = std::mem::replace(&mut self.last_data_bytes, data_bytes) == data_bytes;
        let has_grown = is_steady
            && data_bytes.saturating_sub(self.first_data_bytes) >= (data_bytes / 16).max(MIN_GAIN_BYTES);
        let has_changed = has_shrunk || has_spread && has_grown;
        let is_due = unused_bytes > data_bytes / 10 + tolerated_bytes
            && (has_changed && has_rested(REST_AFTER_CHANGES) || has_spread && has_rested(REST));
        if is_due {
            self.most_data_bytes = data_bytes;
            self.least_unused_bytes = Some(unused_bytes);
            self.first_data_bytes = data_bytes;
        }
        is_due
    }
}

/// The compaction of one worker's shards.
#[derive(Debug, Default)]
pub(super) struct Compactor {
    trigger: Trigger,
    /// This worker's part of `DATA_BYTES`.
    data_bytes: u64,
    pass: Option<CompactionCursor>,
    next_turn: Mono,
}

impl Compactor {
    pub(super) fn next_deadline(&self) -> Mono {
        self.next_turn
    }

    /// Runs a check or a step, if one is due.
    #[inline]
    pub(super) fn poll(&mut self, core: &mut Core, now: Mono) {
        if now >= self.next_turn {
            self.pass = match self.pass.take() {
                Some(cursor) => self.step(core, cursor, now),
                None => self.check(core, now).then(CompactionCursor::default),
            };
            self.next_turn = now + if self.pass.is_some() { STEP_INTERVAL } else { CHECK_INTERVAL };
        }
    }

    fn step(&mut self, core: &mut Core, cursor: CompactionCursor, now: Mono) -> Option<CompactionCursor> {
        let next = core.compact_memory(cursor, STEP_BYTES);
        if next.is_none() {
            self.trigger.last_pass_ended = Some(now);
            PASSES.fetch_add(1, Relaxed);
            mimalloc::collect(true);
        }
        next
    }

    fn check(&mut self, core: &Core, now: Mono) -> bool {
        mimalloc::collect(false);
        let own_bytes = core.allocated_bytes() + core.unresolved_bytes();
        let change = own_bytes.wrapping_sub(std::mem::replace(&mut self.data_bytes, own_bytes));
        let data_bytes = DATA_BYTES.fetch_add(change, Relaxed).wrapping_add(change);
        peak_data_bytes(data_bytes);
        let most_data_bytes = self.trigger.most_data_bytes.max(data_bytes);
        let is_due = self.trigger.check(now, memory::anonymous_bytes(), data_bytes);
        if is_due || data_bytes < MIN_DATA_BYTES_FOR_HUGE_PAGES {
            pause_huge_pages(most_data_bytes);
        } else if data_bytes >= HUGE_PAGES_FROM_BYTES.load(Relaxed) {
            HUGE_PAGES_FROM_BYTES.store(u64::MAX, Relaxed);
            memory::allow_huge_pages(true);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which passes begin. Each second has its resident memory and its data, in MiB.
    fn passes_during(seconds: impl Iterator<Item = (u64, u64)>) -> Vec<u64> {
        let mut trigger = Trigger::default();
        let passes = (0..).zip(seconds).filter(|(second, (resident, data))| {
            let now = Mono::default() + Duration::from_secs(*second);
            let is_due = trigger.check(now, resident * MIB, data * MIB);
            trigger.last_pass_ended = is_due.then_some(now).or(trigger.last_pass_ended);
            is_due
        });
        passes.map(|(second, _)| second).collect()
    }

    #[test]
    fn a_growing_store_is_not_compacted() {
        assert_eq!(passes_during((0..200).map(|second| (20 + second * 21, second * 20))), [0; 0]);
    }

    #[test]
    fn the_buffers_of_a_first_load_cause_no_pass() {
        let empty = [(17, 0); 3];
        let loaded = [(135, 100); 100];
        assert_eq!(passes_during(empty.into_iter().chain(loaded)), [0; 0]);
    }

    #[test]
    fn a_little_data_that_has_left_gaps_gets_one_pass() {
        let seconds = [(17, 0), (34, 6)].into_iter().chain([(27, 6); 100]);
        assert_eq!(passes_during(seconds), [1]);
    }

    #[test]
    fn a_pass_follows_the_last_deletions() {
        let data = [1_000, 700, 400, 100].into_iter().chain([100; 100]);
        assert_eq!(passes_during(data.map(|data| (1_050, data))), [1, 4]);
    }

    #[test]
    fn a_pass_follows_the_end_of_growth_that_has_left_gaps() {
        let data = (0..100).map(|second| 100 + 10 * second.min(20));
        assert_eq!(passes_during(data.map(|data| (2 * data, data))), [0, 21]);
    }

    #[test]
    fn memory_that_no_pass_returns_causes_one_pass() {
        assert_eq!(passes_during([(500, 100); 300].into_iter()), [0]);
    }

    #[test]
    fn buffers_that_come_and_go_cause_few_passes() {
        assert_eq!(passes_during((0..150).map(|second| (150 + second % 2 * 100, 100))), [1, 61, 121]);
    }
}
