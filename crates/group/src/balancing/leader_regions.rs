//! Ranks the nodes that may lead by the order of the setting `voter-regions`.
//!
//! A distant node that returns is left out for a while, so that an unstable region does not pull
//! the leaders back and forth. Each node times this itself, and never applies it to its own region.
//! So a leader only ever moves to a region that is listed earlier, or to the best one that it
//! can reach, and nodes with different views cannot pass it around.

use maps::SmallMap;
use metadata::geography::Geography;
use proto::ids::NodeId;
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

/// Ranks the nodes that may lead, and remembers which of them have only just returned.
#[derive(Debug, Default)]
pub struct LeaderRegions {
    /// For each member that has ever been able to lead, the last time at which it was not.
    interrupted: SmallMap<NodeId, Option<Mono>>,
}

impl LeaderRegions {
    /// The nodes among `able` that should lead, for each listed region from the best on.
    pub fn rank(
        &mut self,
        me: NodeId,
        able: &BTreeSet<NodeId>,
        geography: &Geography,
        settle: Duration,
        now: Mono,
    ) -> Vec<BTreeSet<NodeId>> {
        self.interrupted.retain(|node, _| geography.may_vote(*node));
        for node in geography.voting_members() {
            if able.contains(&node) {
                self.interrupted.entry(node).or_default();
            } else if let Some(at) = self.interrupted.get_mut(&node) {
                *at = Some(now);
            }
        }
        let is_stable = |node: &NodeId| {
            let interrupted = self.interrupted.get(node).copied().flatten();
            geography.share_region(me, *node) || interrupted.is_none_or(|at| now - at >= settle)
        };
        let nodes_of = |region: &String| {
            able.iter()
                .copied()
                .filter(|node| geography.region_of(*node) == region)
                .filter(is_stable)
                .collect()
        };
        geography.leader_regions().iter().map(nodes_of).collect()
    }
}
