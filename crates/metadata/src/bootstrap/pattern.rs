//! The first placement of replicas.
//!
//! Invariant: a pattern never changes. Every start of every member, also of one that joined later,
//! computes the groups' first configurations from it, and replays their logs on those. Another
//! formula needs another pattern, and with it a new version of the bootstrap set.

use super::restore_plan::RestorePlan;

/// The version of the files and messages that end with a [`RestorePlan`].
pub(super) const RESTORING_VERSION: u8 = 3;

/// How bootstrap assigns shards to the ring of initial members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Pattern {
    /// Each shard begins one node after the previous one, so a node gets runs of adjacent shards.
    #[default]
    Ring,
    /// Each shard begins after the last node of the previous one, so a node's shards are far apart.
    /// They then belong to different workers, each of which has a range of shards.
    Striped,
    /// The shards begin with the data of a backup, and are placed by their sizes.
    Restored(RestorePlan),
}

impl Pattern {
    /// The pattern of a new cluster. Stripes help only if two shards can have disjoint nodes.
    pub fn choose(nodes: usize, replicas: u32) -> Pattern {
        if replicas > 1 && nodes >= 2 * replicas as usize { Pattern::Striped } else { Pattern::Ring }
    }

    /// The position of a shard's first replica. The others are on the following nodes.
    pub(crate) fn first_node(&self, shard: usize, nodes: usize, replicas: usize) -> usize {
        match self {
            Pattern::Ring => shard % nodes,
            Pattern::Striped => {
                // A pass gives every node equally many replicas. The next begins one node later, so
                // that all nodes become first replicas, and get different partners.
                let pass = (1..nodes).find(|shards| (shards * replicas).is_multiple_of(nodes));
                (shard * replicas + shard / pass.unwrap_or(nodes)) % nodes
            }
            Pattern::Restored(plan) => plan.first_node(shard),
        }
    }

    /// The plan of a restored cluster.
    pub fn restore_plan(&self) -> Option<&RestorePlan> {
        if let Pattern::Restored(plan) = self { Some(plan) } else { None }
    }

    /// The version of the files and messages that contain a set with this pattern.
    pub(super) fn version(&self) -> u8 {
        match self {
            Pattern::Ring => 1,
            Pattern::Striped => 2,
            Pattern::Restored(_) => RESTORING_VERSION,
        }
    }

    /// Appends what the version does not tell.
    pub(super) fn encode_rest(&self, out: &mut Vec<u8>) {
        if let Some(plan) = self.restore_plan() {
            postcard::to_extend(plan, out).expect("writing to memory cannot fail");
        }
    }

    /// The pattern of a file or message with this version, which ends with these bytes.
    pub(super) fn decode(version: u8, rest: &[u8]) -> Option<Pattern> {
        match (version, rest) {
            (1, []) => Some(Pattern::Ring),
            (2, []) => Some(Pattern::Striped),
            (RESTORING_VERSION, _) if let Ok((plan, [])) = postcard::take_from_bytes(rest) => {
                Some(Pattern::Restored(plan))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::ShardMap;
    use proto::ids::NodeId;
    use std::collections::BTreeSet;

    /// The shards of each node.
    fn shards_by_node(pattern: Pattern, nodes: u64, replicas: u32, shards: u32) -> Vec<Vec<u32>> {
        let nodes: Vec<NodeId> = (1..=nodes).map(NodeId).collect();
        let map = ShardMap::initial(&pattern, &nodes, replicas, shards);
        let on = |node| map.shards.iter().filter(move |it| it.replicas.contains(node)).map(|it| it.shard.0);
        nodes.iter().map(|node| on(node).collect()).collect()
    }

    #[test]
    fn stripes_are_balanced_so_that_a_new_cluster_moves_no_shard() {
        for replicas in 2..=7 {
            for (nodes, shards) in (2 * u64::from(replicas)..=64).zip([1, 7, 32, 32, 100].into_iter().cycle())
            {
                let all = shards_by_node(Pattern::Striped, nodes, replicas, shards);
                let counts = || all.iter().map(Vec::len);
                assert!(counts().max().unwrap() <= counts().min().unwrap() + 1, "{all:?}");
            }
        }
    }

    #[test]
    fn stripes_occupy_more_workers() {
        let fewest_used = |pattern, nodes, workers: u32| {
            let used =
                |shards: &Vec<u32>| shards.iter().map(|it| it * workers / 32).collect::<BTreeSet<_>>().len();
            shards_by_node(pattern, nodes, 3, 32).iter().map(used).min().unwrap()
        };
        assert_eq!([Pattern::Ring, Pattern::Striped].map(|it| fewest_used(it, 15, 14)), [3, 6]);
        for nodes in 6..=48 {
            assert!(
                fewest_used(Pattern::Striped, nodes, 7) >= fewest_used(Pattern::Ring, nodes, 7),
                "{nodes}"
            );
        }
    }
}
