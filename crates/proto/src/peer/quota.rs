//! The memory for a shard's bookkeeping, and the reports by which it is divided among the shards
//! (`docs/internals/arbitration.md`, *Bookkeeping*).

use crate::hlc::Timestamp;
use crate::ids::GroupId;
use serde::{Deserialize, Serialize};

/// Bytes of the three kinds of bookkeeping: a limit, or their use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// For the histories of keys.
    pub history_bytes: u64,
    /// For request IDs with their replies.
    pub reply_bytes: u64,
    /// For the hashes of what no longer fits in those two.
    pub filter_bytes: u64,
}

impl Quota {
    /// Divides a budget: a quarter each for histories and replies, and half for filters.
    pub const fn of_budget(bytes: u64) -> Quota {
        Quota { history_bytes: bytes / 4, reply_bytes: bytes / 4, filter_bytes: bytes / 2 }
    }

    /// The three parts.
    pub fn parts(self) -> [u64; 3] {
        [self.history_bytes, self.reply_bytes, self.filter_bytes]
    }

    /// The inverse of [`Quota::parts`].
    pub fn of_parts([history_bytes, reply_bytes, filter_bytes]: [u64; 3]) -> Quota {
        Quota { history_bytes, reply_bytes, filter_bytes }
    }

    /// The sum of the parts.
    pub fn bytes(self) -> u64 {
        self.parts().into_iter().fold(0, u64::saturating_add)
    }
}

/// What a replica reports about its shard's quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaUse {
    /// The shard's group.
    pub group: GroupId,
    /// The commit timestamp of the entry that set the quota.
    pub since: Timestamp,
    /// The quota.
    pub quota: Quota,
    /// How much of it is in use.
    pub used: Quota,
}

/// The highest probability of a false match, by the writes that it affects.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct FalseMatchRates {
    /// It supersedes a tentative write of an origin that was out of contact.
    pub origins: f64,
    /// It supersedes a hint that has a request ID.
    pub hints: f64,
    /// It rejects a write with a new request ID.
    pub clients: f64,
}

impl FalseMatchRates {
    /// Each rate with the name of its field.
    pub fn by_name(self) -> [(&'static str, f64); 3] {
        [("origins", self.origins), ("hints", self.hints), ("clients", self.clients)]
    }
}

/// The quota with which each of this many shards begins.
pub fn first_quota(budget_bytes: u64, shards: usize) -> Quota {
    Quota::of_budget(budget_bytes / (2 * shards.max(1) as u64))
}
