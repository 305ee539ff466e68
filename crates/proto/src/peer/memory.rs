//! The reports from which leaders learn how full the nodes of their followers are.

use crate::ids::{GroupId, LogIndex};
use serde::{Deserialize, Serialize};

/// Sent to all nodes after a change, and repeated every second.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemoryReport {
    /// The sender's limit, if it has one.
    Limit(Option<NodeLimit>),
    /// The memory of shards that the sender leads.
    Sizes(Vec<(GroupId, u64)>),
}

/// How much data a node accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLimit {
    /// Its memory limit.
    pub limit_bytes: u64,
    /// The total size of its shards, as their leaders count it, at which they stop growing.
    pub ceiling_bytes: u64,
    /// Whether it has keys to evict. Writes at the ceiling then wait instead of failing.
    pub evicts: bool,
    /// The copy of the cluster metadata whose settings it has used.
    pub metadata: LogIndex,
}
