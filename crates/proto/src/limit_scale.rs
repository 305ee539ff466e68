//! Raises the limits of a shard that has many slots.
//!
//! The limits for one shard are stated for a cluster of 32. With fewer shards, they grow so that
//! the cluster's total stays the same.

use crate::limits::SLOT_COUNT;

/// The number of shards for which the limits are stated.
const USUAL_SHARDS: u16 = 32;

/// The factor for one shard's limits. The default leaves them as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LimitScale(usize);

impl Default for LimitScale {
    fn default() -> LimitScale {
        LimitScale(1)
    }
}

impl LimitScale {
    /// That of a cluster's only shard.
    pub const MAX: LimitScale = LimitScale(USUAL_SHARDS as usize);

    /// For a shard with this many slots.
    pub fn of_slots(slots: u16) -> LimitScale {
        LimitScale(usize::from(slots / (SLOT_COUNT / USUAL_SHARDS)).max(1))
    }

    /// For each shard of a cluster with this many.
    pub fn of_shards(shards: usize) -> LimitScale {
        LimitScale((usize::from(USUAL_SHARDS) / shards).max(1))
    }

    /// The shard's value of a limit.
    pub const fn times(self, limit: usize) -> usize {
        self.0 * limit
    }
}
