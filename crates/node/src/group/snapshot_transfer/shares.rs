//! Decides which nodes must wait for further snapshots.
//!
//! A transfer keeps overwritten data in memory, so few large ones run at a time. Each node may
//! still have one, so a slow link blocks no other node. The Raft library gets its permission in
//! advance, so the snapshots that it requests in one flush may exceed a share.

use proto::ids::NodeId;
use proto::limits::{MAX_LARGE_SNAPSHOTS, MAX_SMALL_SNAPSHOTS_BYTES, MAX_SMALL_SNAPSHOTS_PER_PEER};
use std::collections::BTreeMap;

/// The nodes whose share is used up, given the receiver and the size of each outgoing snapshot.
pub(super) fn busy_nodes(snapshots: impl Iterator<Item = (NodeId, u64)>) -> Vec<NodeId> {
    let mut totals: BTreeMap<NodeId, (usize, u64)> = BTreeMap::new();
    for (node, size_bytes) in snapshots {
        let (count, bytes) = totals.entry(node).or_default();
        *count += 1;
        *bytes += size_bytes;
    }
    let are_large = |bytes: u64| bytes > MAX_SMALL_SNAPSHOTS_BYTES;
    let large: usize = totals.values().filter(|(_, bytes)| are_large(*bytes)).map(|(count, _)| count).sum();
    totals.retain(|_, (count, bytes)| match are_large(*bytes) {
        true => large >= MAX_LARGE_SNAPSHOTS,
        false => *count >= MAX_SMALL_SNAPSHOTS_PER_PEER,
    });
    totals.into_keys().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::iter::repeat_n;

    /// Each load is a node, its number of snapshots, and the size of each.
    fn busy(loads: &[(u64, usize, u64)]) -> Vec<NodeId> {
        busy_nodes(loads.iter().flat_map(|&(node, count, bytes)| repeat_n((NodeId(node), bytes), count)))
    }

    #[test]
    fn large_snapshots_delay_only_nodes_that_receive_one() {
        assert_eq!(busy(&[(1, 1, 1 << 30), (2, 16, 100)]), [NodeId(2)]);
        assert_eq!(busy(&[(1, 2, 1 << 30), (2, 15, 100)]), [NodeId(1)]);
        assert_eq!(busy(&[(1, 1, 1 << 30), (2, 1, 1 << 30)]), [NodeId(1), NodeId(2)]);
    }
}
