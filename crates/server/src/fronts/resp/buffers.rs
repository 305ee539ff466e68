//! The bytes that the clients of all cores hold, for the node's two budgets.
//!
//! Each front counts its own, and compares with the others once a turn.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A front tells the others of no smaller change, so that threads rarely write to shared memory.
const STEP_BYTES: usize = 256 * 1024;

/// The accounts of one front. A copy of a new one is that of another front.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buffers {
    pub(super) requests: Account,
    pub(super) replies: Account,
}

/// The bytes of one kind.
#[derive(Clone, Debug, Default)]
pub(super) struct Account {
    pub(super) own_bytes: usize,
    told_bytes: usize,
    elsewhere_bytes: usize,
    /// The sum of what all fronts have told.
    sum: Arc<AtomicUsize>,
}

impl Account {
    /// The bytes of the whole node.
    pub(super) fn bytes(&self) -> usize {
        self.own_bytes + self.elsewhere_bytes
    }

    /// A connection holds so many bytes now, and held so many before.
    pub(super) fn count(&mut self, now_bytes: usize, before_bytes: usize) {
        self.own_bytes = self.own_bytes + now_bytes - before_bytes;
    }

    /// Tells the other fronts, and hears from them.
    pub(super) fn exchange(&mut self) {
        if self.own_bytes.abs_diff(self.told_bytes) >= STEP_BYTES {
            self.sum.fetch_add(self.own_bytes.wrapping_sub(self.told_bytes), Ordering::Relaxed);
            self.told_bytes = self.own_bytes;
        }
        self.elsewhere_bytes = self.sum.load(Ordering::Relaxed) - self.told_bytes;
    }
}
