//! The versions of the protocol between nodes: which ones a build speaks, and when two builds work
//! together (`docs/internals/protocol.md`, *Versions*).

use serde::{Deserialize, Serialize};

/// The version of Redis that clients and scripts are shown.
pub const REDIS_VERSION: &str = "7.4.0";

/// The versions that a build speaks, from the oldest to the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest.
    pub oldest: u8,
    /// The newest.
    pub newest: u8,
}

impl Versions {
    /// Those of this build.
    pub const OURS: Versions = Versions { oldest: 6, newest: 13 };
    /// The version of a cluster that has never gone on to another: the first that can be upgraded
    /// node by node.
    pub const FIRST: u8 = 6;
    /// The version from which on there are transactions, scripts and numbered databases.
    pub const TOGETHER: u8 = 7;
    /// The version from which on a transaction may go over several shards.
    pub const TWO_PHASE: u8 = 8;
    /// The version from which on a command may have its keys in several shards.
    pub const ACROSS: u8 = 9;
    /// The version from which on nodes complete each other's watermarks, and tell which keys
    /// change.
    pub const COMPLETED: u8 = 10;
    /// The version from which on fields of hashes expire.
    pub const FIELD_EXPIRY: u8 = 11;
    /// The version from which on a node proposes its own removal.
    pub const LEAVES_ITSELF: u8 = 11;
    /// The version from which on each core of a node may have clients.
    pub const CORES: u8 = 12;
    /// The first version in which nodes relay administrative commands to each other.
    pub const ADMIN_RELAY: u8 = 13;
    /// The version from which on a reply may contain big numbers and nest `MAX_NESTING` deep.
    pub const SCRIPT_REPLIES: u8 = 13;
    /// The version from which on nodes report their limits and the sizes of their shards.
    pub const USAGE: u8 = 13;
    /// The version from which on the number of replicas and the replacement delay can be changed.
    pub const SETTINGS: u8 = 13;
    /// The version from which on a group that shrinks to two nodes keeps two voters.
    pub const KEEPS_TWO_VOTERS: u8 = 13;

    /// Whether there is a version that both speak.
    pub fn meet(self, other: Versions) -> bool {
        self.oldest <= other.newest && other.oldest <= self.newest
    }

    /// Whether this version is among them.
    pub fn have(self, version: u8) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_work_together_if_they_are_next_to_each_other() {
        let build = |newest: u8| Versions { oldest: newest - 1, newest };
        assert!(build(7).meet(build(7)) && build(7).meet(build(8)) && build(8).meet(build(7)));
        assert!(!build(7).meet(build(9)) && !build(9).meet(build(7)));
        assert!(build(8).have(7) && !build(8).have(6) && !build(8).have(9));
    }
}
