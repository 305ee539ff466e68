//! The versions of the peer protocol: which ones a build supports, and when two builds are
//! compatible (`docs/internals/protocol.md`, *Versions*).

use serde::{Deserialize, Serialize};

/// The version of Redis that clients and scripts are shown.
pub const REDIS_VERSION: &str = "7.4.0";

/// The error text for a request that needs a newer protocol version than the cluster uses.
pub const UPGRADE_INCOMPLETE: &str = "this request is not supported until the upgrade is complete: a node runs an earlier version or has been unreachable since the upgrade; upgrade all nodes (`quartet status` shows their versions)";

/// The range of versions that a build supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest.
    pub oldest: u8,
    /// The newest.
    pub newest: u8,
}

impl Versions {
    /// The versions of this build.
    pub const OURS: Versions = Versions { oldest: 6, newest: 14 };
    /// The newest version of the previous release.
    pub const PREVIOUS_RELEASE: u8 = 13;
    /// The version of a cluster that has never been upgraded. It is the first that supports rolling
    /// upgrades.
    pub const FIRST: u8 = 6;
    /// The first version with transactions, scripts and numbered databases.
    pub const TOGETHER: u8 = 7;
    /// The first version with cross-shard transactions.
    pub const TWO_PHASE: u8 = 8;
    /// The first version in which a command can have keys in several shards.
    pub const ACROSS: u8 = 9;
    /// The first version in which nodes complete each other's watermarks and report changed keys.
    pub const COMPLETED: u8 = 10;
    /// The first version with hash field TTLs.
    pub const FIELD_EXPIRY: u8 = 11;
    /// The first version in which a node proposes its own removal.
    pub const LEAVES_ITSELF: u8 = 11;
    /// The first version in which every core of a node can have clients.
    pub const CORES: u8 = 12;
    /// The first version in which nodes relay administrative commands to each other.
    pub const ADMIN_RELAY: u8 = 13;
    /// The first version in which a reply can contain big numbers and nest `MAX_NESTING` deep.
    pub const SCRIPT_REPLIES: u8 = 13;
    /// The first version in which nodes report their limits and the sizes of their shards.
    pub const USAGE: u8 = 13;
    /// The first version in which the number of replicas and the replacement delay can be changed.
    pub const SETTINGS: u8 = 13;
    /// The first version in which a group that shrinks to two nodes keeps two voters.
    pub const KEEPS_TWO_VOTERS: u8 = 13;
    /// The first version in which a sequencer executes cross-shard requests in batches.
    pub const BATCHES: u8 = 13;
    /// The first version in which a Raft entry can contain several writes, and messages share
    /// headers.
    pub const RUNS: u8 = 13;
    /// The first version in which links between nodes with a cluster secret use TLS.
    pub const ENCRYPTED_LINKS: u8 = 13;
    /// The first version in which the metadata has users, and scripts carry their rights.
    pub const USERS: u8 = 13;
    /// The first version in which peers reply to pings, for flow control.
    pub const PINGS: u8 = 14;
    /// The first version in which nodes report their numbers of subscribers.
    pub const SUBSCRIBER_COUNTS: u8 = 13;
    /// The first version with `maxmemory` and eviction.
    pub const EVICTION: u8 = 13;
    /// The first version with change streams and DESCRIBE.
    pub const WATCHES: u8 = 13;
    /// The first version with HSETEX, MSETEX, XDELEX, MOVE and related commands, and with revised
    /// operations (`ops::Flag`).
    pub const REDIS_8: u8 = 13;
    /// The first version in which a request ID outlives its reply.
    pub const REQUEST_ID_QUOTA: u8 = 14;

    /// Whether both support a common version.
    pub fn overlaps(self, other: Versions) -> bool {
        self.oldest <= other.newest && other.oldest <= self.newest
    }

    /// Whether the range contains this version.
    pub fn contains(self, version: u8) -> bool {
        (self.oldest..=self.newest).contains(&version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_builds_are_compatible() {
        let build = |newest: u8| Versions { oldest: newest - 1, newest };
        assert!(build(7).overlaps(build(7)) && build(7).overlaps(build(8)) && build(8).overlaps(build(7)));
        assert!(!build(7).overlaps(build(9)) && !build(9).overlaps(build(7)));
        assert!(build(8).contains(7) && !build(8).contains(6) && !build(8).contains(9));
    }
}
