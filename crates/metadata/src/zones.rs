//! Measures of how well replicas are spread over zones. A node without a zone is a zone of its own.

use crate::state::MetadataState;
use proto::ids::NodeId;
use std::collections::BTreeMap;

impl MetadataState {
    /// How many of these nodes each zone has.
    fn zone_sizes(&self, nodes: impl Iterator<Item = NodeId>) -> impl Iterator<Item = usize> {
        let mut sizes: BTreeMap<Result<&String, NodeId>, usize> = BTreeMap::new();
        for node in nodes {
            *sizes.entry(self.membership.zones.get(&node).ok_or(node)).or_default() += 1;
        }
        sizes.into_values()
    }

    /// How many of `others` are in the zone of `node`.
    pub(crate) fn neighbours(&self, node: NodeId, others: impl Iterator<Item = NodeId>) -> usize {
        let zones = &self.membership.zones;
        let Some(zone) = zones.get(&node) else { return 0 };
        others.filter(|other| *other != node && zones.get(other) == Some(zone)).count()
    }

    /// Whether `voters` of these nodes can be chosen so that a quorum survives any zone failure.
    pub(crate) fn can_survive_zone_loss(&self, nodes: impl Iterator<Item = NodeId>, voters: usize) -> bool {
        let minority = voters.saturating_sub(1) / 2;
        self.zone_sizes(nodes).map(|size| size.min(minority)).sum::<usize>() >= voters
    }
}
