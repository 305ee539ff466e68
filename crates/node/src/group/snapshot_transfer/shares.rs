//! Decides which nodes must wait for further snapshots.
//!
//! Each node has its own share, so a slow link delays nobody else. The Raft library gets its
//! permission in advance, so the snapshots that it requests in one flush may exceed a share.

use proto::ids::NodeId;
use proto::limits::{MAX_SMALL_SNAPSHOTS_BYTES, MAX_SMALL_SNAPSHOTS_PER_PEER, MAX_SNAPSHOTS_PER_PEER};
use std::collections::BTreeMap;

/// The nodes whose share is used up, given the receiver and the size of each outgoing snapshot.
pub(super) fn busy_nodes(snapshots: impl Iterator<Item = (NodeId, u64)>) -> Vec<NodeId> {
    let mut totals: BTreeMap<NodeId, (usize, u64)> = BTreeMap::new();
    for (node, size_bytes) in snapshots {
        let (count, bytes) = totals.entry(node).or_default();
        *count += 1;
        *bytes += size_bytes;
    }
    totals.retain(|_, (count, bytes)| {
        let are_small = *bytes <= MAX_SMALL_SNAPSHOTS_BYTES;
        *count >= if are_small { MAX_SMALL_SNAPSHOTS_PER_PEER } else { MAX_SNAPSHOTS_PER_PEER }
    });
    totals.into_keys().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::iter::repeat_n;

    #[test]
    fn only_its_own_snapshots_make_a_node_wait() {
        let loads = [(1, 2, 1 << 30), (2, 1, 1 << 30), (3, 16, 100), (4, 15, 100)];
        let snapshots =
            loads.into_iter().flat_map(|(node, count, bytes)| repeat_n((NodeId(node), bytes), count));
        assert_eq!(busy_nodes(snapshots), [NodeId(1), NodeId(3)]);
    }
}
