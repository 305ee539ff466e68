//! The memory that the earlier versions of a worker's shards may use together.
//!
//! One run of short entries can replace a large value thousands of times, so each shard checks the
//! budget after every entry. All handles belong to one worker. The counters are atomic only because
//! that worker is created on another thread than the one that runs it.
//!
//! Invariant: `used_bytes` is the sum of what the living `Charge`s have recorded.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

#[derive(Debug, Default)]
struct Counters {
    limit_bytes: AtomicU64,
    used_bytes: AtomicU64,
    was_exceeded: AtomicBool,
}

/// The budget of one worker.
#[derive(Debug)]
pub struct VersionBudget(Arc<Counters>);

impl VersionBudget {
    /// A budget of which nothing is used.
    pub fn new(limit_bytes: u64) -> VersionBudget {
        VersionBudget(Arc::new(Counters { limit_bytes: limit_bytes.into(), ..Counters::default() }))
    }

    /// Changes the limit. The shards follow it from their next entry on.
    pub fn set_limit(&mut self, limit_bytes: u64) {
        self.0.limit_bytes.store(limit_bytes, Relaxed);
    }

    /// About how much memory the earlier versions occupy.
    pub fn used_bytes(&self) -> u64 {
        self.0.used_bytes.load(Relaxed)
    }

    /// Whether a shard has dropped its earlier versions for lack of memory, since `forget_excess`.
    pub fn was_exceeded(&self) -> bool {
        self.0.was_exceeded.load(Relaxed)
    }

    /// See [`VersionBudget::was_exceeded`].
    pub fn forget_excess(&mut self) {
        self.0.was_exceeded.store(false, Relaxed);
    }

    pub(super) fn new_charge(&self) -> Charge {
        Charge { counters: Arc::clone(&self.0), bytes: 0 }
    }
}

/// What one shard uses of the budget. Dropping it releases that.
#[derive(Debug)]
pub(super) struct Charge {
    counters: Arc<Counters>,
    bytes: u64,
}

impl Charge {
    /// An empty charge to the same budget.
    pub(super) fn renewed(&self) -> Charge {
        Charge { counters: Arc::clone(&self.counters), bytes: 0 }
    }

    /// Records the size of the shard's earlier versions.
    pub(super) fn set(&mut self, bytes: u64) {
        let used_bytes = &self.counters.used_bytes;
        used_bytes.store(used_bytes.load(Relaxed) - self.bytes + bytes, Relaxed);
        self.bytes = bytes;
    }

    /// Like `set`. Returns `false` if the size has grown beyond the budget, and records that.
    pub(super) fn try_set(&mut self, bytes: u64) -> bool {
        let has_grown = bytes > self.bytes;
        self.set(bytes);
        let Counters { limit_bytes, used_bytes, was_exceeded } = &*self.counters;
        let is_exceeded = has_grown && used_bytes.load(Relaxed) > limit_bytes.load(Relaxed);
        if is_exceeded {
            was_exceeded.store(true, Relaxed);
        }
        !is_exceeded
    }

    #[cfg(debug_assertions)]
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_share_the_limit_and_release_their_part_when_they_are_dropped() {
        let budget = VersionBudget::new(100);
        let mut first = budget.new_charge();
        let mut second = budget.new_charge();
        assert!(first.try_set(70) && second.try_set(30) && !budget.was_exceeded());
        assert!(!second.try_set(31) && budget.was_exceeded());
        drop(first);
        assert_eq!(budget.used_bytes(), 31);
    }
}
