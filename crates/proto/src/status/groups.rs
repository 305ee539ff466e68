//! The shards and the metadata group in a status, with their local replicas.

use crate::log::migration::Stage;
use crate::peer::quota::{FalseMatchRates, Quota};
use serde::{Deserialize, Serialize};

/// A shard.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ShardStatus {
    /// Its ID.
    pub shard: u32,
    /// Its first hash slot.
    pub first_slot: u16,
    /// Its last hash slot.
    pub last_slot: u16,
    /// The nodes that replicate it.
    pub replicas: Vec<u64>,
    /// The nodes among them whose replica is a learner.
    #[serde(rename = "followers")]
    pub learners: Vec<u64>,
    /// The nodes that are to replicate it, if that is changing.
    pub next: Option<Vec<u64>>,
    /// Its leader, if one is known.
    pub leader: Option<u64>,
    /// Whether this node's replica is being rebuilt. If so, `local` is empty.
    pub rebuilding: bool,
    /// The local replica, if there is one.
    pub local: Option<GroupStatus>,
}

impl ShardStatus {
    /// Whether a node has a replica, or gets one by the move in progress.
    pub fn is_placed_on(&self, node: u64) -> bool {
        self.replicas.contains(&node) || self.next.as_ref().is_some_and(|next| next.contains(&node))
    }
}

/// The replicas of the metadata group. The fields mean the same as those of [`ShardStatus`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MetadataPlacement {
    /// The nodes that replicate it.
    pub replicas: Vec<u64>,
    /// Those of them that do not vote.
    #[serde(rename = "followers")]
    pub learners: Vec<u64>,
    /// Its leader, if one is known.
    pub leader: Option<u64>,
}

/// A local replica of a group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct GroupStatus {
    /// The group: 0 for the metadata group, otherwise the shard number plus one.
    pub group: u32,
    /// Its term.
    pub term: u64,
    /// Its leader, if one is known.
    pub leader: Option<u64>,
    /// The stage of migration that this replica has reached, if there ever was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<Stage>,
    /// The commit index known to this replica.
    #[serde(rename = "decided")]
    pub committed: u64,
    /// The last applied entry.
    pub applied: u64,
    /// How many committed entries are not yet applied.
    pub lag: u64,
    /// The last entry in the log.
    pub last: u64,
    /// The term of that entry.
    pub last_term: u64,
    /// The commit timestamp of the last applied entry, in milliseconds since the Unix epoch.
    pub applied_at_ms: u64,
    /// The last entry that the durable snapshot contains.
    pub snapshot: u64,
    /// Keys.
    pub keys: u64,
    /// The memory of its data.
    pub data_bytes: u64,
    /// Their weight, which bounds the size of a snapshot.
    pub weight_bytes: u64,
    /// The slot with most of its data, if the shard takes half of the node's memory limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub large_slot: Option<LargeSlot>,
    /// The shard's request IDs, if it has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_ids: Option<RequestIdStatus>,
    /// The shard's bookkeeping, once its log has a quota.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bookkeeping: Option<BookkeepingStatus>,
}

/// A slot with most of the data of a large shard.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct LargeSlot {
    /// Its number.
    pub slot: u16,
    /// The numbered database that has keys in it, if there is one.
    pub database: Option<u8>,
}

/// The histories, request IDs and filters of one shard or of several.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct BookkeepingStatus {
    /// Their limits.
    pub quota: Quota,
    /// Their memory.
    pub used: Quota,
    /// How likely their filters are to match by mistake.
    pub false_match_rates: FalseMatchRates,
}

impl BookkeepingStatus {
    /// Adds the bytes of other shards, and keeps the highest rates.
    pub fn join(self, other: BookkeepingStatus) -> BookkeepingStatus {
        let sum = |one: Quota, other: Quota| {
            Quota::of_parts([0, 1, 2].map(|part| one.parts()[part].saturating_add(other.parts()[part])))
        };
        let own = self.false_match_rates;
        let others = other.false_match_rates;
        BookkeepingStatus {
            quota: sum(self.quota, other.quota),
            used: sum(self.used, other.used),
            false_match_rates: FalseMatchRates {
                origins: own.origins.max(others.origins),
                hints: own.hints.max(others.hints),
                clients: own.clients.max(others.clients),
            },
        }
    }
}

/// A shard's table of request IDs.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct RequestIdStatus {
    /// Its memory, with the replies.
    pub bytes: u64,
    /// Whether it rejects writes with new IDs.
    pub is_full: bool,
    /// If it has recently dropped a reply whose client may still retry: that reply's age.
    pub early_drop_age_ms: Option<u64>,
    /// Whether a strong retry has recently found its reply dropped.
    pub has_missed_retry: bool,
}

/// A transfer of a snapshot.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct TransferStatus {
    /// The group: 0 for the metadata group, otherwise the shard number plus one.
    pub group: u32,
    /// The node at the other end.
    pub peer: u64,
    /// Whether this node sends it.
    pub outgoing: bool,
    /// Bytes transferred so far.
    pub bytes: u64,
    /// The estimated total, if this node is the sender.
    pub of_bytes: Option<u64>,
    /// For how long it has been running, in milliseconds.
    pub running_ms: u64,
    /// On the receiver: how many snapshots of this group it has begun in a row, including this one.
    pub attempt: Option<u32>,
}
