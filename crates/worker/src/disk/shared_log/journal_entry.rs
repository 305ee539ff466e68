//! The entries of the tentative journal, which shares the WAL with the groups.

use crate::levels::stable_cut::Cut;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::limits::MAX_SHARDS;

use proto::log::tentative::Operation;
use serde::{Deserialize, Serialize};

/// The group ID of the journal in the log. No shard has this ID.
pub const JOURNAL: GroupId = GroupId(u32::MAX);

/// An entry of the journal.
#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum JournalEntry {
    /// A tentative write of a shard that this node replicates. Its origin is this node or another.
    Operation(GroupId, Operation),
    /// This origin's promise for a shard: none of its unresolved or future writes has a lower
    /// `seen`. On a node without a replica, it is for what its hints have heard.
    Promise(GroupId, Timestamp),
    /// A hint: a tentative write of a shard that this node does not replicate.
    Hint(GroupId, Operation),
    /// This node's hints of a shard are resolved up to this number. The entry also keeps the number
    /// from being used again.
    Handed(GroupId, u64),
    /// This origin's progress, which was recorded in the states of replicas that are now gone.
    Numbers {
        /// The newest number that it has used.
        newest: u64,
        /// Its writes up to the watermark were resolved by this time.
        resolved_by: Timestamp,
    },
    /// A key with the encoded value that this origin has renewed (`kept_values`).
    Value(GroupId, Bytes, Bytes),
    /// The cut from which the node serves causal requests, if it does (`weak::stable`).
    Cut(Option<Cut>),
}

impl JournalEntry {
    /// The shard that the entry is about.
    pub(crate) fn shard(&self) -> Option<GroupId> {
        match self {
            JournalEntry::Operation(id, _)
            | JournalEntry::Promise(id, _)
            | JournalEntry::Hint(id, _)
            | JournalEntry::Value(id, ..)
            | JournalEntry::Handed(id, _) => Some(*id),
            JournalEntry::Numbers { .. } | JournalEntry::Cut(_) => None,
        }
    }

    /// Whether some cluster could have its shard and its number.
    pub fn is_in_range(&self) -> bool {
        let number = match self {
            JournalEntry::Operation(_, operation) | JournalEntry::Hint(_, operation) => operation.dot.number,
            JournalEntry::Handed(_, number) | JournalEntry::Numbers { newest: number, .. } => *number,
            JournalEntry::Promise(..) | JournalEntry::Value(..) | JournalEntry::Cut(_) => 0,
        };
        // The mark of a closed origin is already `LAST_NUMBER`, so only an overflow is excluded.
        number < u64::MAX / 2 && self.shard().is_none_or(|id| id.0 <= MAX_SHARDS)
    }

    /// About how many bytes the entry takes in the log.
    pub fn weight_bytes(&self) -> usize {
        match self {
            JournalEntry::Operation(_, operation) | JournalEntry::Hint(_, operation) => {
                operation.weight_bytes()
            }
            JournalEntry::Value(_, key, value) => key.len() + value.len(),
            JournalEntry::Promise(..)
            | JournalEntry::Handed(..)
            | JournalEntry::Numbers { .. }
            | JournalEntry::Cut(_) => 32,
        }
    }
}
