//! Newtypes for numeric IDs, so that a shard cannot be passed where a group is expected. They
//! compare and print as their numbers.
//!
//! The metadata group assigns node IDs from a counter and never reuses one.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($repr:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $repr);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id!(
    /// A node: one process with one data directory. The metadata group assigns IDs from 1; 0 means
    /// "none".
    NodeId(u64)
);
id!(
    /// One core of a node, from 0.
    CoreId(u8)
);
id!(
    /// The coordinator of one core: `core × 2^20 + node`. For a node's first core this equals the
    /// node ID, which is what earlier versions stored.
    CoordinatorId(u64)
);
id!(
    /// One lifetime of a replica. Replicas created at bootstrap have number 0. Later numbers are
    /// never reused, so state about one replica is never mistaken for that of its successor.
    ReplicaNumber(u64)
);
id!(
    /// One replica of one group: `number × 2^20 + node`. 0 means "none".
    ///
    /// A replica keeps its ID when it is rebuilt. A nonce distinguishes the rebuilt one from the
    /// one before (`peer::Message::RebuildWanted`).
    ReplicaId(u64)
);
id!(
    /// A shard: a range of hash slots. From 0.
    ShardId(u32)
);
id!(
    /// A Raft group: 0 is the metadata group, and `shard + 1` is a shard.
    GroupId(u32)
);
id!(
    /// A hash slot, 0 to 16,383.
    Slot(u16)
);
id!(
    /// One run of a node. The data directory counts the starts, so that nothing from before a
    /// restart is mistaken for current.
    Incarnation(u64)
);
id!(
    /// A client connection, unique within one incarnation of the node that holds it.
    ConnectionId(u64)
);
id!(
    /// A request of one connection. The frontend numbers them from 1 in arrival order.
    RequestId(u64)
);
id!(
    /// An index in a group's log.
    LogIndex(u64)
);
id!(
    /// A Raft term.
    Term(u64)
);

/// The permanent ID of a cluster: 128 random bits, chosen during bootstrap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct ClusterId(pub [u8; 16]);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// All node IDs are below this.
const NODES: u64 = 1 << 20;

impl CoreId {
    /// The core that also owns the node-wide resources: links, WAL and cluster metadata.
    pub const FIRST: CoreId = CoreId(0);

    /// Its index in a list of all cores.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// Set in the ID under which a coordinator uses its write channel to the sequencer.
const TO_SEQUENCER: u64 = 1 << 25;
const _: () = assert!(TO_SEQUENCER == NODES * crate::limits::MAX_CORES as u64);

impl CoordinatorId {
    /// The ID under which this coordinator writes to the sequencer. The home shard's dedup table
    /// keeps that channel apart from the one for plain writes.
    pub fn to_sequencer(self) -> CoordinatorId {
        CoordinatorId(self.0 | TO_SEQUENCER)
    }

    /// Whether this is the ID of a write channel to the sequencer.
    pub fn is_to_sequencer(self) -> bool {
        self.0 & TO_SEQUENCER != 0
    }

    /// The coordinator of this core of this node.
    pub fn of(node: NodeId, core: CoreId) -> CoordinatorId {
        CoordinatorId(u64::from(core.0) * NODES + node.0 % NODES)
    }

    /// Its node.
    pub fn node(self) -> NodeId {
        NodeId(self.0 % NODES)
    }

    /// Its core.
    pub fn core(self) -> CoreId {
        CoreId((self.0 / NODES % u64::from(crate::limits::MAX_CORES)) as u8)
    }
}

impl ReplicaNumber {
    /// The number of every replica that was created at bootstrap.
    pub const INITIAL: ReplicaNumber = ReplicaNumber(0);
}

impl ReplicaId {
    /// The replica with this number on this node.
    pub fn of(number: ReplicaNumber, node: NodeId) -> ReplicaId {
        ReplicaId(number.0 * NODES + node.0)
    }

    /// The node that has the replica; 0 for no replica.
    pub fn node(self) -> NodeId {
        NodeId(self.0 % NODES)
    }

    /// The number of the replica.
    pub fn number(self) -> ReplicaNumber {
        ReplicaNumber(self.0 / NODES)
    }
}

impl GroupId {
    /// The group that holds members, shard map and settings.
    pub const METADATA: GroupId = GroupId(0);

    /// The shard that this group replicates; `None` for the metadata group.
    pub fn shard(self) -> Option<ShardId> {
        self.0.checked_sub(1).map(ShardId)
    }
}

impl ShardId {
    /// The Raft group that replicates this shard.
    pub fn group(self) -> GroupId {
        GroupId(self.0 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Logs and snapshots of the earliest clusters store node IDs where replica IDs are expected.
    #[test]
    fn initial_replicas_have_the_ids_of_their_nodes() {
        let initial = ReplicaId::of(ReplicaNumber::INITIAL, NodeId(3));
        assert_eq!((initial, initial.node(), initial.number()), (ReplicaId(3), NodeId(3), ReplicaNumber(0)));
        let later = ReplicaId::of(ReplicaNumber(7), NodeId(3));
        assert_eq!((later.node(), later.number()), (NodeId(3), ReplicaNumber(7)));
        assert_ne!(later, initial);
        assert_eq!(ReplicaId(0).node(), NodeId(0), "none");
    }
}
