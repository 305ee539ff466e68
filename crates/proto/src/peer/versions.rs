//! The versions of the peer protocol: which ones a build supports, and when two builds are
//! compatible (`docs/internals/membership.md`, *Versions*).

use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// The name of the Rust client's connections. `cluster-node-scope` does not apply to them.
pub const OWN_CLIENT_NAME: &str = "quartet-client";

/// The version of Redis that clients and scripts are shown.
pub const REDIS_VERSION: &str = "7.4.0";

/// The error text for a request that needs a newer protocol version than the cluster uses.
pub const UPGRADE_INCOMPLETE: &str = "this request is not supported until the upgrade is complete: a node runs an earlier version, has --hold-upgrade, or has been unreachable since the upgrade; run the new version on all nodes, without that option (`quartet doctor` names the nodes)";

/// The error of a node whose metadata is below the oldest version of this build, and that meets a
/// `peer` of the previous release.
pub fn unfinished_upgrade(peer: impl Display) -> String {
    let oldest = Versions::OURS.oldest;
    format!(
        "cannot take part in this cluster: {peer} runs release 0.4.0, and the upgrade to that release is not finished; finish that upgrade first: run 0.4.0 on every node, including this one, without --hold-upgrade and QUARTET_HOLD_UPGRADE, until `quartet status --json` shows \"protocol\":{oldest}"
    )
}

/// The content of a message variant that no supported version has. It has no value, so the variant
/// only keeps the positions of later ones, and fails to decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Retired {}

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
    pub const OURS: Versions = Versions { oldest: 16, newest: 17 };
    /// The first version in which a success means that a request was applied, and an error that
    /// nothing was, also at a limit, with a request ID and at an expiry.
    pub const EXACT_REPLIES: u8 = 17;
    /// The first version with `Message::Deferred` and `Message::RepliesFull`.
    pub const DEFERRED_REPLIES: u8 = 17;
    /// The first version with `SelectionRead::Encoded`.
    pub const ENCODED_LISTINGS: u8 = 17;
    /// The first version with `Step::RequestId` and `KeyRead::RepliedVersion`.
    pub const BATCHED_REQUEST_IDS: u8 = 17;
    /// The first version with `BatchMessage::PrepareDivisible`.
    pub const DIVIDED_GROWTH: u8 = 17;
    /// The first version in which the home shard keeps the request IDs of cross-shard writes.
    pub const HOME_REQUEST_IDS: u8 = 17;
    /// The first version whose new clusters show cluster clients one primary.
    pub const ONE_PRIMARY: u8 = 17;
    /// The first version in which the initial members of a cluster can restore a backup.
    pub const RESTORING_MEMBERS: u8 = 17;

    // Every peer supports the following versions. Logs may have entries from before them, and those
    // keep their effect.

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
    /// The first version in which nodes have regions, and a shard may have more replicas than
    /// `MAX_REPLICAS`, with learners.
    pub const REGIONS: u8 = 14;
    /// The first version in which weak writes carry what their node has heard of, and conflicts are
    /// as fine as writes.
    pub const MIXED_LEVELS: u8 = 15;
    /// The first version in which a new cluster may stripe its shards.
    pub const STRIPED_SHARDS: u8 = 15;
    /// The first version with strings and values of fields above 8 MiB (`upload`).
    pub const LARGE_VALUES: u8 = 16;
    /// The first version in which weak writes are logged as they were sent, and compete part by
    /// part.
    pub const PARTS: u8 = 16;

    /// Whether both support a common version.
    pub fn overlaps(self, other: Versions) -> bool {
        self.oldest <= other.newest && other.oldest <= self.newest
    }
}

/// The rules by which a shard applies its entries. Each version includes the changes of those
/// before it.
///
/// An entry keeps its effect for ever, so every log begins under the original rules, and entries in
/// it bring in the later ones. A new shard's log begins with those entries. Only modules named
/// `legacy` compare rules, and they describe what the earlier ones do differently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Those of protocol 13 and earlier.
    Original,
    /// Those of protocol 14, from the shard's first `LogEntry::Quota` on.
    Quotas,
    /// Those of [`Versions::MIXED_LEVELS`]. A `LogEntry::Rules` brings in these and the later ones.
    MixedLevels,
    /// Those of [`Versions::PARTS`] and [`Versions::LARGE_VALUES`].
    Parts,
    /// Those of [`Versions::EXACT_REPLIES`].
    #[default]
    ExactReplies,
}

impl Rules {
    /// The rules of this build.
    pub const CURRENT: Rules = Rules::ExactReplies;

    /// The rules of a shard with a quota whose last `LogEntry::Rules` has this version.
    pub fn of_version(version: u8) -> Rules {
        match version {
            Versions::EXACT_REPLIES.. => Rules::ExactReplies,
            Versions::PARTS => Rules::Parts,
            Versions::MIXED_LEVELS => Rules::MixedLevels,
            _ => Rules::Quotas,
        }
    }

    /// The version in the `LogEntry::Rules` that brings them in; 0 if they need none.
    pub fn version(self) -> u8 {
        match self {
            Rules::Original | Rules::Quotas => 0,
            Rules::MixedLevels => Versions::MIXED_LEVELS,
            Rules::Parts => Versions::PARTS,
            Rules::ExactReplies => Versions::EXACT_REPLIES,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_rules_are_those_of_the_newest_version() {
        assert_eq!((Rules::default(), Rules::CURRENT.version()), (Rules::CURRENT, Versions::OURS.newest));
        assert_eq!(Rules::of_version(Versions::OURS.newest), Rules::CURRENT);
    }

    #[test]
    fn adjacent_builds_are_compatible() {
        let build = |newest: u8| Versions { oldest: newest - 1, newest };
        assert!(build(7).overlaps(build(7)) && build(7).overlaps(build(8)) && build(8).overlaps(build(7)));
        assert!(!build(7).overlaps(build(9)) && !build(9).overlaps(build(7)));
    }
}
