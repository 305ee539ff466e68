//! The origins that a shard lists: all that may have taken tentative writes of it, or hold some.
//!
//! The list is replicated state. The entry that takes a replica in lists its origin, and the
//! replica takes writes only from a state that lists it. The replicas of the founding are listed
//! from the start. An origin stays listed after its data folder is gone, until it is closed.
//!
//! A session that depends on a write of an origin is as late as `since`, the time at which the
//! origin was listed (`tentative::accept`). So a replica whose safe time has reached the session's
//! time lists every origin that the session can depend on in this shard. Of an origin that it does
//! not list it lacks nothing.
//!
//! That is true at the replica's own safe time. It is no coverage that a replica may pass on.

use super::arbitration::Arbitration;
use crate::state_machine::rebuilds::Rebuilds;
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::tentative::Origin;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the list says of an origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// When the origin was listed last. `None` if an entry of an earlier version did it, which left
    /// no time. Then it was before the present.
    pub since: Option<Timestamp>,
    /// Nothing of the origin up to this number is unresolved in this shard.
    pub base: u64,
}

/// The listed origins of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origins(BTreeMap<Origin, Listing>);

impl Origins {
    /// The origins of the nodes to which the founding gave replicas.
    pub fn founding(nodes: &[NodeId]) -> Origins {
        let listing = Listing { since: Some(Timestamp::ZERO), base: 0 };
        Origins(nodes.iter().map(|node| (Origin::first_of(*node), listing)).collect())
    }

    /// The list for tables of an earlier version, which had none. It is the same as if the present
    /// version had applied all entries of such a log.
    pub(super) fn of_earlier_tables(
        founders: &[NodeId],
        rebuilds: &Rebuilds,
        arbitration: &Arbitration,
    ) -> Origins {
        let mut origins = Origins::founding(founders);
        for (replica, rebuild) in rebuilds.iter() {
            origins.list_folders(replica.node(), rebuild.folder, arbitration);
        }
        origins.0.retain(|origin, _| !arbitration.is_closed(*origin));
        origins
    }

    /// An entry of an earlier version has taken a replica in again, with its data folder of this
    /// number. Each folder up to that may have taken writes.
    pub(super) fn list_folders(&mut self, node: NodeId, folder: u32, arbitration: &Arbitration) {
        let all = (1..=folder).map(|folder| Origin::of_folder(node, folder));
        for origin in all.filter(|origin| !arbitration.is_closed(*origin)) {
            self.0.entry(origin).or_insert(Listing { since: None, base: 0 });
        }
    }

    /// An entry of this time takes in the replica of an origin. The origin has nothing unresolved
    /// here up to `base`.
    pub(super) fn list(&mut self, origin: Origin, at: Timestamp, base: u64) {
        let known = self.0.get(&origin).map_or(0, |listing| listing.base);
        self.0.insert(origin, Listing { since: Some(at), base: base.max(known) });
    }

    /// The origin holds nothing of this shard any more. Nothing happens if it was listed again
    /// after `since`.
    pub(super) fn leave(&mut self, origin: Origin, since: Timestamp) {
        let is_meant = |listing: &Listing| listing.since.unwrap_or_default() == since;
        if self.0.get(&origin).is_some_and(is_meant) {
            self.0.remove(&origin);
        }
    }

    /// The origin is closed.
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
