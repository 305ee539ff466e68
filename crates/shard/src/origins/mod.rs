//! A shard's list of origins: all that may have accepted or may hold its tentative writes.
//!
//! The list is replicated state. The entry that admits a replica lists its origin, and the replica
//! accepts writes only with a state that lists it. The initial replicas are listed from bootstrap.
//! An origin stays listed after its data directory is gone, until it is closed.
//!
//! A session that depends on a write of an origin has a time of at least `since`, when the origin
//! was listed (`tentative::accept`). A replica whose safe time has reached the session's time
//! therefore lists every origin that the session can depend on in this shard, and is missing no
//! write of an unlisted origin.
//!
//! This holds only at the replica's own safe time. It is not coverage that the replica may send to
//! others.

mod legacy;

use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log::tentative::Origin;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The list entry of an origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// When the origin was last listed. `None` if an entry of an earlier version listed it, which
    /// recorded no time; it was then at or before the state's time.
    pub since: Option<Timestamp>,
    /// Nothing of the origin up to this number is unresolved in this shard.
    pub base: u64,
}

/// The listed origins of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origins(BTreeMap<Origin, Listing>);

impl Origins {
    /// The origins of the nodes that received replicas at bootstrap.
    pub fn bootstrap(nodes: &[NodeId]) -> Origins {
        let listing = Listing { since: Some(Timestamp::ZERO), base: 0 };
        Origins(nodes.iter().map(|node| (Origin::first_of(*node), listing)).collect())
    }

    /// Lists the origin of a replica that was admitted at `at`. The origin has no unresolved write
    /// here up to `base`.
    pub(super) fn list(&mut self, origin: Origin, at: Timestamp, base: u64) {
        let known = self.0.get(&origin).map_or(0, |listing| listing.base);
        self.0.insert(origin, Listing { since: Some(at), base: base.max(known) });
    }

    /// Unlists an origin that no longer holds writes of this shard, unless it was listed again
    /// after `since`.
    pub(super) fn leave(&mut self, origin: Origin, since: Timestamp) {
        let is_meant = |listing: &Listing| listing.since.unwrap_or_default() == since;
        if self.0.get(&origin).is_some_and(is_meant) {
            self.0.remove(&origin);
        }
    }

    /// Unlists a closed origin.
    pub(super) fn close(&mut self, origin: Origin) {
        self.0.remove(&origin);
    }

    /// The listing of an origin, if it is listed.
    pub fn get(&self, origin: Origin) -> Option<Listing> {
        self.0.get(&origin).copied()
    }

    /// All listed origins.
    pub fn iter(&self) -> impl Iterator<Item = Origin> + '_ {
        self.0.keys().copied()
    }
}
