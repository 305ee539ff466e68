//! Names a Raft group in the checks, and finds it in a status.

use proto::status::{GroupStatus, Status, TransferStatus};

/// A Raft group. A shard's number is its position in the status. Findings list the shards first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GroupId {
    Shard(usize),
    Metadata,
}

impl GroupId {
    /// All shards of the cluster, then the metadata group.
    pub(super) fn all(status: &Status) -> impl Iterator<Item = GroupId> + use<> {
        (0..status.shards.len()).map(GroupId::Shard).chain([GroupId::Metadata])
    }

    pub(super) fn of(transfer: &TransferStatus) -> GroupId {
        (transfer.group as usize).checked_sub(1).map_or(GroupId::Metadata, GroupId::Shard)
    }

    /// The reporting node's replica of this group.
    pub(super) fn replica_in(self, status: &Status) -> Option<&GroupStatus> {
        match self {
            GroupId::Shard(shard) => status.shards.get(shard)?.local.as_ref(),
            GroupId::Metadata => status.metadata.as_ref(),
        }
    }

    /// Whether the reporting node is rebuilding that replica.
    pub(super) fn is_rebuilding_in(self, status: &Status) -> bool {
        match self {
            GroupId::Shard(shard) => status.shards.get(shard).is_some_and(|shard| shard.rebuilding),
            GroupId::Metadata => status.rebuilds(None),
        }
    }
}
