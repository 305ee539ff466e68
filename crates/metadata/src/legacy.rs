//! How the metadata's changes were applied under earlier protocols. A stored change keeps its
//! effect, so the state follows the version that its own setting had when the change was logged.

use crate::state::MetadataState;
use proto::peer::versions::Versions;

impl MetadataState {
    /// Up to protocol 9, a cancelled move left removed nodes in the member list, and a report of a
    /// replica on a removed node was rejected.
    pub(crate) fn has_legacy_moves(&self) -> bool {
        self.protocol() < Versions::OUTLIVES_REMOVAL
    }

    /// Up to protocol 10, a setting did not drop the removed nodes that were still in the member
    /// list.
    pub(crate) fn has_legacy_member_list(&self) -> bool {
        self.protocol() < Versions::FORGETS_REMOVED
    }

    /// Up to protocol 12, the setting for the number of replicas was only stored.
    pub(crate) fn has_legacy_replicas_setting(&self) -> bool {
        self.protocol() < Versions::SETTINGS
    }

    /// Up to protocol 12, a group that shrank to two nodes could not keep two voters.
    pub(crate) fn has_legacy_pairs(&self) -> bool {
        self.protocol() < Versions::KEEPS_TWO_VOTERS
    }

    /// Up to protocol 13, the shard map listed at most `MAX_REPLICAS` nodes for a shard.
    pub(crate) fn has_legacy_replica_limit(&self) -> bool {
        self.protocol() < Versions::REGIONS
    }
}
