//! The memory for the replies that clients have not read yet.
//!
//! The core makes a large reply only while this budget has room. Room appears when clients read, so
//! slow ones could hold up all others. Once a second, the budget therefore decides which readers
//! are *evicted*, from what all threads have reported: whether a request waits, and how much the
//! clients with a backlog have read.

use super::shared_values::SharedValues;
use crate::limits::{
    MAX_REPLY_BUDGET_BYTES, MAX_STALLED_SWEEPS, MIN_CLIENT_RATE_BYTES, MIN_EXCHANGE_REPLY_BYTES,
    MIN_REPLY_BUDGET_BYTES,
};
use proto::values::reply::Reply;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

/// The budget of one node. A clone refers to the same.
#[derive(Clone, Debug, Default)]
pub struct ReplyBudget(Arc<Budget>);

#[derive(Debug, Default)]
struct Budget {
    share_bytes: AtomicUsize,
    values: Arc<SharedValues>,
    counted_bytes: AtomicUsize,
    /// The reports since the last sweep.
    is_wanted: AtomicBool,
    drained_bytes: AtomicUsize,
    has_backlog: AtomicBool,
    stuck_at_bytes: AtomicUsize,
    /// What the last sweep has found.
    was_wanted: AtomicBool,
    was_flowing: AtomicBool,
    overdraft_bytes: AtomicUsize,
}

/// Which clients with unread replies must be disconnected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Eviction {
    /// None, because no request waits for room.
    Unneeded,
    /// Those that have stopped reading.
    Stalled,
    /// All slow ones, because together they read too little.
    Slow,
}

impl Eviction {
    /// Whether it applies to a client that has had a backlog for a whole second, has read so much
    /// in that second, and has read nothing for so many.
    pub fn applies(self, drained_bytes: usize, silent_sweeps: u32) -> bool {
        match self {
            Eviction::Unneeded => false,
            Eviction::Stalled => silent_sweeps >= MAX_STALLED_SWEEPS,
            Eviction::Slow => drained_bytes < MIN_CLIENT_RATE_BYTES / 2,
        }
    }
}

/// Bytes outside the Redis frontend that count until this is dropped.
#[derive(Debug)]
pub struct Counted {
    budget: ReplyBudget,
    bytes: usize,
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.budget.0.counted_bytes.fetch_sub(self.bytes, Relaxed);
    }
}

impl ReplyBudget {
    pub(super) fn resize(&self, bytes: usize) {
        self.0.share_bytes.store(bytes, Relaxed);
    }

    /// Its size.
    #[inline]
    pub(super) fn limit_bytes(&self) -> usize {
        self.0.share_bytes.load(Relaxed).clamp(MIN_REPLY_BUDGET_BYTES, MAX_REPLY_BUDGET_BYTES)
    }

    /// The bytes of the shared values, and of what is [counted](ReplyBudget::count).
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        self.0.values.bytes() + self.0.counted_bytes.load(Relaxed)
    }

    /// Lets the large values in a reply count until they are dropped, each once however many
    /// replies have it. Returns their length.
    pub fn share_in(&self, reply: &mut Reply) -> usize {
        self.0.values.share_in(reply)
    }

    /// Counts so many bytes.
    pub fn count(&self, bytes: usize) -> Counted {
        self.0.counted_bytes.fetch_add(bytes, Relaxed);
        Counted { budget: self.clone(), bytes }
    }

    /// Reports that a request waits for room.
    pub(crate) fn note_wanted(&self) {
        self.0.is_wanted.store(true, Relaxed);
    }

    /// Reports that large replies wait for a client to read them.
    pub fn note_backlog(&self) {
        self.0.has_backlog.store(true, Relaxed);
    }

    /// Reports replies that no client can read yet, and asks for room up to these bytes.
    pub(super) fn note_stuck(&self, bytes: usize) {
        self.0.stuck_at_bytes.fetch_max(bytes, Relaxed);
    }

    /// Until the next sweep, one more reply may be made while the node has fewer bytes than this.
    #[inline]
    pub(super) fn overdraft_bytes(&self) -> usize {
        self.0.overdraft_bytes.load(Relaxed)
    }

    /// Reports bytes that a client with a backlog has taken.
    pub fn note_drained(&self, bytes: usize) {
        self.0.drained_bytes.fetch_add(bytes, Relaxed);
    }

    /// Evaluates the reports. One thread calls it once a second.
    pub(crate) fn sweep(&self) {
        let budget = &self.0;
        // These bytes will be read, or their clients evicted.
        let will_shrink = budget.has_backlog.swap(false, Relaxed)
            || budget.counted_bytes.load(Relaxed) > MIN_EXCHANGE_REPLY_BYTES;
        let stuck_at_bytes = budget.stuck_at_bytes.swap(0, Relaxed);
        budget.overdraft_bytes.store(if will_shrink { 0 } else { stuck_at_bytes }, Relaxed);
        budget.was_wanted.store(budget.is_wanted.swap(false, Relaxed), Relaxed);
        budget.was_flowing.store(budget.drained_bytes.swap(0, Relaxed) >= MIN_CLIENT_RATE_BYTES, Relaxed);
    }

    /// The result of the last sweep.
    pub fn eviction(&self) -> Eviction {
        if !self.0.was_wanted.load(Relaxed) {
            Eviction::Unneeded
        } else if self.0.was_flowing.load(Relaxed) {
            Eviction::Stalled
        } else {
            Eviction::Slow
        }
    }
}
