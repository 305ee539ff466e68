//! Which backup the initial members of a cluster restore, and where its shards go.
//!
//! Each node computes the plan from the backup's manifest, and bootstraps only with nodes that have
//! the same. The plan is stored with the bootstrap set, so its formula may change between releases.

use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// The backup and the first placement of a restored cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestorePlan {
    checksum: u128,
    /// For each shard, the position of its first replica among the initial members.
    first_nodes: Vec<u16>,
}

impl RestorePlan {
    /// Places shards of these sizes on a ring of nodes. The largest goes first, and each goes where
    /// it leaves the fullest node least full.
    pub fn new(checksum: u128, shard_bytes: &[u64], nodes: usize, replicas: usize) -> RestorePlan {
        let run = |first: usize| (first..).take(replicas.min(nodes)).map(move |node| node % nodes);
        let mut shards: Vec<usize> = (0..shard_bytes.len()).collect();
        shards.sort_by_key(|shard| Reverse(shard_bytes[*shard]));
        let mut node_bytes = vec![0_u64; nodes];
        let mut led_shards = vec![0_usize; nodes];
        let mut first_nodes = vec![0; shard_bytes.len()];
        for shard in shards {
            let cost = |first: &usize| {
                let bytes = || run(*first).map(|node| node_bytes[node]);
                (bytes().max(), bytes().fold(0, u64::saturating_add), led_shards[*first])
            };
            let first = (0..nodes).min_by_key(cost).unwrap_or(0);
            for node in run(first) {
                node_bytes[node] = node_bytes[node].saturating_add(shard_bytes[shard]);
            }
            led_shards[first] += 1;
            first_nodes[shard] = first as u16;
        }
        RestorePlan { checksum, first_nodes }
    }

    /// The checksum of the backup's manifest.
    pub fn checksum(&self) -> u128 {
        self.checksum
    }

    pub(super) fn first_node(&self, shard: usize) -> usize {
        usize::from(self.first_nodes[shard])
    }

    /// Whether it is a plan for this many shards and nodes.
    pub(super) fn fits(&self, shards: u32, nodes: usize) -> bool {
        self.first_nodes.len() == shards as usize
            && self.first_nodes.iter().all(|node| usize::from(*node) < nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes_by_node(shard_bytes: &[u64], nodes: usize) -> Vec<u64> {
        let plan = RestorePlan::new(0, shard_bytes, nodes, 3);
        let mut node_bytes = vec![0; nodes];
        for (shard, bytes) in shard_bytes.iter().enumerate() {
            for node in (plan.first_node(shard)..).take(3) {
                node_bytes[node % nodes] += bytes;
            }
        }
        node_bytes
    }

    #[test]
    fn equal_shards_are_spread_evenly() {
        for nodes in 3..=20 {
            let node_bytes = bytes_by_node(&[1; 32], nodes);
            let [least, most] = [node_bytes.iter().min(), node_bytes.iter().max()].map(Option::unwrap);
            assert!(*most <= least + 1, "{node_bytes:?}");
        }
    }

    #[test]
    fn the_nodes_of_a_large_shard_get_no_other() {
        assert_eq!(bytes_by_node(&[1, 1, 1, 7, 1, 1, 1, 1], 6), [7; 6]);
    }
}
