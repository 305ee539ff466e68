//! What an archiver and a node exchange in `QUARTET BACKUP LOG`, and what a status shows of that.

use crate::hlc::Timestamp;
use crate::ids::{LogIndex, ShardId};
use crate::time::ClockLead;
use crate::wire::put_derived;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The status of a cluster that expects an archiver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveStatus {
    /// The time since a restore has created the cluster, if no archiver has called it yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_age_s: Option<u64>,
}

/// A place in a shard's log. The time tells apart two logs that a forced recovery has separated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPosition {
    /// The last Raft entry before it.
    pub index: LogIndex,
    /// The commit timestamp of the last entry in that.
    pub last: Timestamp,
}

/// An archiver's request that a node keep the entries which it applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveLease {
    /// A random number of the archiver.
    pub archiver: u64,
    /// Up to where it has the entries of each shard. It needs all entries of other shards.
    pub received: BTreeMap<ShardId, LogIndex>,
    /// Whether idle shards must log an entry, so that their safe times advance.
    pub wants_time: bool,
}

/// What all workers of a node must do for an archiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ArchiveOrder {
    /// Keep the current state of the shards under this name, like a point-in-time snapshot.
    KeepBase(Timestamp),
    /// Keep the entries that the shards apply.
    KeepEntries(ArchiveLease),
    /// The archiver with this number has stopped.
    Release(u64),
}

/// Consecutive Raft entries of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPage {
    /// Their data. There may be none.
    pub entries: Vec<Bytes>,
    /// The position after them.
    pub end: LogPosition,
    /// The shard's state is final up to this time at that position.
    pub safe_time: Timestamp,
    /// The times of the flushes among them.
    pub flushes: Vec<Timestamp>,
}

/// What a replica has for an archiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardLog {
    /// Its shard.
    pub shard: ShardId,
    /// How far it has applied the log.
    pub applied: LogPosition,
    /// The entries after the archiver's position, or none of them if the archiver has not asked for
    /// them. `None` if the replica has not reached that position, or no longer has what follows.
    pub page: Option<LogPage>,
}

/// The reply to `QUARTET BACKUP LOG`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogReply {
    /// The node's cluster time.
    pub now: Timestamp,
    /// The number of shards of the cluster.
    pub shard_count: u32,
    /// The index of the node's cluster metadata.
    pub metadata_index: u64,
    /// Its `replicas`, `settings` and `users` in JSON, if the archiver has only earlier ones.
    pub metadata: Option<String>,
    /// The node's replicas.
    pub shards: Vec<ShardLog>,
    /// The lead of the node's cluster time. If there is one, its end follows the other fields,
    /// where archivers of earlier releases ignore it.
    #[serde(skip)]
    pub lead: ClockLead,
}

impl LogReply {
    /// Its encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_derived(self, &mut bytes);
        if let Some(ends_at_ms) = self.lead.ends_at_ms() {
            put_derived(&ends_at_ms, &mut bytes);
        }
        bytes
    }

    /// Reverses [`LogReply::encode`].
    pub fn decode(bytes: &[u8]) -> Option<LogReply> {
        let (reply, rest) = postcard::take_from_bytes(bytes).ok()?;
        Some(LogReply { lead: ClockLead::ending_at(postcard::from_bytes(rest).unwrap_or(0)), ..reply })
    }
}
