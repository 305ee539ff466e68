//! Even samples of a shard's keys, from which eviction chooses.

use super::{ItemRef, ShardState};

impl ShardState {
    /// Skips `skip` items, and then visits every `stride`th. Returns how many to skip in the next
    /// shard. Keys are ordered by their hashes, so this is a random sample.
    pub fn sample<'a>(
        &'a self,
        mut skip: usize,
        stride: usize,
        mut visit: impl FnMut(&'a [u8], ItemRef<'a>),
    ) -> usize {
        for slot in &self.slots {
            while skip < slot.len() {
                if let Some((key, item)) = slot.nth(skip).filter(|(_, item)| !self.is_overdue(*item)) {
                    visit(key, item);
                }
                skip += stride;
            }
            skip -= slot.len();
        }
        skip
    }
}
