//! Up to protocol 13, a shard had no quota and no summary. It had a fixed limit for its histories,
//! and raised the gc floor past those that exceeded it.

use crate::arbitration::Arbitration;
use crate::arbitration::gc_floor::HISTORIES_PER_ENTRY;
use crate::limits::MAX_KEY_HISTORIES;
use instruments::impossible;

/// The bytes that are counted for a history, or the mark of an element in it.
const MARK_BYTES: usize = 256;

impl Arbitration {
    /// Drops the oldest histories while there are too many, and raises the gc floor to them. So an
    /// assignment that had not seen them is superseded.
    pub(crate) fn bound_histories(&mut self) {
        self.bound_histories_to(MAX_KEY_HISTORIES);
    }

    /// Like `bound_histories` with a lower bound, which one entry may not reach.
    pub(crate) fn shrink_histories(&mut self, max_bytes: u64) {
        let most = usize::try_from(max_bytes).unwrap_or(usize::MAX) / MARK_BYTES;
        self.bound_histories_to(most.max(self.keys.weight().saturating_sub(HISTORIES_PER_ENTRY)));
    }

    pub(in crate::arbitration) fn bound_histories_to(&mut self, most: usize) {
        while self.keys.weight() > most {
            let Some(key) = self.keys.oldest() else { return impossible() };
            self.gc_floor =
                self.keys.get(&key).map_or(self.gc_floor, |history| history.resolved_at.max(self.gc_floor));
            self.forget(&key);
        }
    }
}
