//! The versions of the peer protocol: which ones a build supports, and when two builds are
//! compatible (`docs/internals/protocol.md`, *Versions*).

use serde::{Deserialize, Serialize};

/// The name of the Rust client's connections. `cluster-node-scope` does not apply to them.
pub const OWN_CLIENT_NAME: &str = "quartet-client";

/// The version of Redis that clients and scripts are shown.
pub const REDIS_VERSION: &str = "7.4.0";

/// The error text for a request that needs a newer protocol version than the cluster uses.
pub const UPGRADE_INCOMPLETE: &str = "this request is not supported until the upgrade is complete: a node runs an earlier version or has been unreachable since the upgrade; upgrade and start all nodes (`quartet doctor` shows their versions)";

/// The range of versions that a build supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The oldest.
    pub oldest: u8,
    /// The newest.
    pub newest: u8,
}

impl Versions {
    /// The versions of this build. The oldest is the newest of the previous release.
    pub const OURS: Versions = Versions { oldest: 14, newest: 15 };
    /// The first version in which peers reply to pings, for flow control.
    pub const PINGS: u8 = 14;
    /// The first version in which shards have a quota for their bookkeeping.
    pub const QUOTA: u8 = 14;
    /// The first version in which a tentative write carries its lifetime.
    pub const LIFETIMES: u8 = 14;
    /// The first version in which nodes serve causal requests from a cut.
    pub const STABLE_READS: u8 = 14;
    /// Leaders queue the clients that wait for a key to be absent.
    pub const LOCK_QUEUES: u8 = 14;
    /// Idle watches share one pull for each shard, and a large commit is pulled in pages.
    pub const LOOKOUTS: u8 = 14;
    /// A forwarded write has the revision of the users that its node enforces.
    pub const USERS_REVISION: u8 = 14;
    /// A forwarded write has a series, and may be returned.
    pub const RETURNS: u8 = 14;
    /// A program can list the keys that it has read, and a part of a batch can pass the memory
    /// limit.
    pub const SCRIPT_EFFECTS: u8 = 14;
    /// The sequencer ships calls to large values instead of copying them.
    pub const SHIPPED_CALLS: u8 = 14;
    /// Nodes report their slow peers, and leaders avoid a node that a majority reports.
    pub const SLOW_PEERS: u8 = 14;
    /// `XSETID` has a revised form with `ENTRIESADDED` too.
    pub const REVISED_XSETID: u8 = 14;
    /// Reads return small collections in Redis's order, and in one scan call.
    pub const COMPACT_READS: u8 = 14;
    /// A small hash can keep the insertion order of its fields, and long strings have chunks.
    pub const LATER_KINDS: u8 = 14;
    /// Leaders report both the memory and the weight of their shards. Before, only the weight.
    pub const SHARD_WEIGHTS: u8 = 14;
    /// Nodes have regions, and a shard may have more replicas than `MAX_REPLICAS`, with learners.
    pub const REGIONS: u8 = 14;
    /// `BITOP` has `DIFF`, `DIFF1`, `ANDOR` and `ONE`.
    pub const BIT_COMPARISONS: u8 = 14;
    /// Shards can hold their expiry during a migration.
    pub const MIGRATIONS: u8 = 14;
    /// Idle groups share their heartbeats.
    pub const SLEEP: u8 = 14;
    /// Appends may leave out values (`abridged`).
    pub const ABRIDGED_APPENDS: u8 = 14;
    /// A data directory may have deltas and reserved WAL segments. Before, a node can return to a
    /// release that knows neither.
    pub const SNAPSHOT_DELTAS: u8 = 14;

    // No peer uses the remaining versions. The metadata group's log may have entries that were
    // applied under them, and those keep their effect.

    /// The version of metadata that has no setting for it, as right after bootstrap.
    pub const FIRST: u8 = 6;
    /// The first version in which a move may be cancelled or reported after its node was removed.
    pub const OUTLIVES_REMOVAL: u8 = 10;
    /// The first version in which every setting drops removed nodes from the member list.
    pub const FORGETS_REMOVED: u8 = 11;
    /// The first version in which a setting changes the number of replicas.
    pub const SETTINGS: u8 = 13;
    /// The first version in which a group that shrinks to two nodes keeps two voters.
    pub const KEEPS_TWO_VOTERS: u8 = 13;

    /// Whether both support a common version.
    pub fn overlaps(self, other: Versions) -> bool {
        self.oldest <= other.newest && other.oldest <= self.newest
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
    }
}
