//! The replicated record of replica rebuilds. `group::rebuild` has the rebuild protocol.

use proto::ids::ReplicaId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The newest rebuild of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebuild {
    /// The nonce that the replica picked.
    pub nonce: u64,
    /// The number of the replica's data directory, counted from 1.
    pub data_dir: u32,
}

/// The replicas of a group that were ever rebuilt. It is replicated state and travels with
/// snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebuilds(BTreeMap<ReplicaId, Rebuild>);

impl Rebuilds {
    /// Whether the group was ever force-recovered. The replica created by a forced recovery uses
    /// its own ID as its nonce.
    pub fn was_force_recovered(&self) -> bool {
        self.0.iter().any(|(replica, rebuild)| rebuild.nonce == replica.0)
    }

    /// Whether the newest rebuild of this replica has this nonce.
    pub fn has_nonce(&self, replica: ReplicaId, nonce: u64) -> bool {
        self.0.get(&replica).is_some_and(|rebuild| rebuild.nonce == nonce)
    }

    /// Records a rebuild. One from an earlier data directory than the newest is ignored. Returns
    /// whether it was recorded.
    pub(crate) fn take_in(&mut self, replica: ReplicaId, rebuild: Rebuild) -> bool {
        let is_new = self.data_dir(replica) <= rebuild.data_dir;
        if is_new {
            // Earlier replicas on the same node are never looked up again.
            self.0.retain(|known, _| known.node() != replica.node() || *known >= replica);
            self.0.insert(replica, rebuild);
        }
        is_new
    }

    /// The newest data directory of a replica's node that the log has recorded.
    pub fn data_dir(&self, replica: ReplicaId) -> u32 {
        let of_node = self.0.iter().filter(|(known, _)| known.node() == replica.node());
        of_node.map(|(_, rebuild)| rebuild.data_dir).max().unwrap_or(1)
    }

    /// All replicas with their newest rebuilds.
    pub fn iter(&self) -> impl Iterator<Item = (ReplicaId, Rebuild)> + '_ {
        self.0.iter().map(|(replica, rebuild)| (*replica, *rebuild))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rebuild_from_an_earlier_data_dir_is_ignored() {
        let mut rebuilds = Rebuilds::default();
        let replica = ReplicaId(3);
        assert_eq!(rebuilds.data_dir(replica), 1);
        rebuilds.take_in(replica, Rebuild { nonce: 7, data_dir: 3 });
        rebuilds.take_in(replica, Rebuild { nonce: 5, data_dir: 2 });
        assert!(rebuilds.has_nonce(replica, 7) && !rebuilds.has_nonce(replica, 5));
        assert!(!rebuilds.has_nonce(ReplicaId(2), 7), "the nonce belongs to another replica");
        rebuilds.take_in(replica, Rebuild { nonce: 9, data_dir: 3 });
        assert!(rebuilds.has_nonce(replica, 9), "the same data directory may be rebuilt again");
    }

    #[test]
    fn no_nonce_matches_without_a_rebuild() {
        assert!(!Rebuilds::default().has_nonce(ReplicaId(1), 0));
    }
}
