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

use crate::arbitration::Arbitration;
use crate::rebuilds::Rebuilds;
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log::tentative::Origin;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An earlier version's entry lists at most this many data directories of a node, the newest. No
/// node has had more, but the number comes from a peer or a disk.
const LISTED_DATA_DIRS: usize = 128;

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

    /// The list for tables of an earlier version, which had none. It is the same as if the present
    /// version had applied all entries of such a log.
    pub(super) fn of_earlier_tables(
        initial_members: &[NodeId],
        rebuilds: &Rebuilds,
        arbitration: &Arbitration,
    ) -> Origins {
        let mut origins = Origins::bootstrap(initial_members);
        for (replica, rebuild) in rebuilds.iter() {
            origins.list_data_dirs(replica.node(), rebuild.data_dir, arbitration);
        }
        origins.0.retain(|origin, _| !arbitration.is_closed(*origin));
        origins
    }

    /// Handles an earlier version's entry that readmits a replica with the data directory of this
    /// number. Every data directory up to that one may have accepted writes.
    pub(super) fn list_data_dirs(&mut self, node: NodeId, data_dir_number: u32, arbitration: &Arbitration) {
        let numbers = (1..=data_dir_number).rev().take(LISTED_DATA_DIRS);
        let all = numbers.map(|data_dir_number| Origin::of_data_dir(node, data_dir_number));
        for origin in all.filter(|origin| !arbitration.is_closed(*origin)) {
            self.0.entry(origin).or_insert(Listing { since: None, base: 0 });
        }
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
