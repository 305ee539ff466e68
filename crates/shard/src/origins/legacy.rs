//! The list of origins for the snapshots and entries of releases that did not keep one.

use super::{Listing, Origins};
use crate::arbitration::Arbitration;
use crate::rebuilds::Rebuilds;
use proto::ids::NodeId;
use proto::log::tentative::Origin;

/// An earlier version's entry lists at most this many data directories of a node, the newest. No
/// node has had more, but the number comes from a peer or a disk.
const LISTED_DATA_DIRS: usize = 128;

impl Origins {
    /// The list for tables of an earlier version, which had none. It is the same as if the present
    /// version had applied all entries of such a log.
    pub(crate) fn of_earlier_tables(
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
    pub(crate) fn list_data_dirs(&mut self, node: NodeId, data_dir_number: u32, arbitration: &Arbitration) {
        let numbers = (1..=data_dir_number).rev().take(LISTED_DATA_DIRS);
        let all = numbers.map(|data_dir_number| Origin::of_data_dir(node, data_dir_number));
        for origin in all.filter(|origin| !arbitration.is_closed(*origin)) {
            self.0.entry(origin).or_insert(Listing { since: None, base: 0 });
        }
    }
}
