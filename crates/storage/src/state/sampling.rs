//! Even samples of a shard's keys, from which eviction chooses.
//!
//! Keys are ordered by their hashes, so neighbours are as random as any others, and reading several
//! from one page costs little more than reading one.

use super::{ItemRef, ShardState};

/// The neighbours that are sampled together.
const RUN_KEYS: usize = 8;

impl ShardState {
    /// Divides the items into short runs, skips `skip` of these, and then visits every `stride`th.
    /// Returns how many to skip in the next shard.
    pub fn sample<'a>(
        &'a self,
        mut skip: usize,
        stride: usize,
        mut visit: impl FnMut(&'a [u8], ItemRef<'a>),
    ) -> usize {
        // The slot that the search has reached, and the index of its first item.
        let mut slot = 0;
        let mut first = 0;
        while let Some((near, offset)) = self.counts.locate(skip * RUN_KEYS) {
            let mut index = skip * RUN_KEYS;
            if near > slot {
                slot = near;
                first = index - offset;
            }
            let end = self.counts.total().min(index + RUN_KEYS);
            while index < end {
                let content = &self.slots[slot];
                let count = end.min(first + content.len()).saturating_sub(index);
                if count == 0 {
                    slot += 1;
                    first += content.len();
                    continue;
                }
                let items = content.pages().iter_from(index - first).take(count);
                for (key, item) in items.filter(|(_, item)| !self.is_overdue(*item)) {
                    visit(key, item);
                }
                index += count;
            }
            skip += stride;
        }
        skip - self.counts.total().div_ceil(RUN_KEYS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::ids::Slot;
    use proto::limits::SLOT_COUNT;
    use std::collections::BTreeSet;

    #[test]
    fn the_samples_of_one_stride_divide_the_keys_evenly() {
        for (keys, tags, stride) in [(0, 1, 2), (5, 5, 1), (1_001, 1_001, 7), (1_001, 3, 7)] {
            let mut state = ShardState::new(Slot(0), SLOT_COUNT);
            let mut seen = BTreeSet::new();
            for key in 0..keys {
                state.put_string(format!("{{{}}}{key}", key % tags).as_bytes(), b"v", Timestamp(1), None);
            }
            for skip in 0..stride {
                let before = seen.len();
                assert!(state.sample(skip, stride, |key, _| assert!(seen.insert(key))) < stride);
                assert!((seen.len() - before).abs_diff(keys / stride) <= RUN_KEYS);
            }
            assert_eq!(seen.len(), keys);
        }
    }
}
