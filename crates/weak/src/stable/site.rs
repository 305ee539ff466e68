//! The nodes that keep a cut together.
//!
//! A node with every shard keeps its own. In a region whose nodes divide the shards among them, a
//! causal session is served by several nodes, so these *region peers* exchange reports as workers
//! do.
//!
//! Invariant: a cut advances only by reports that together cover every shard. Otherwise its dots
//! could lack a write that its time stands for, and a lens would hide that write's successors.

use maps::SmallMap;
use metadata::state::MetadataState;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::Dots;
use proto::peer::{GroupBits, NodeReport};
use proto::time::Mono;
use std::time::Duration;

/// A region peer that has been silent for this long does not keep a cut. It exceeds the time in
/// which a node notices that it is isolated.
const REGION_PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// What the metadata says about this node's part in a cut.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Site {
    /// The shards that this node reports on.
    pub(super) shards: GroupBits,
    pub(super) region_peers: Vec<NodeId>,
    /// Whether this node has a shard, and it and its region peers have all.
    pub(super) is_complete: bool,
    /// Whether some node of the cluster has shards, but not all.
    pub(super) has_partial_hosts: bool,
    groups: Vec<GroupId>,
    me: NodeId,
}

impl Site {
    pub(super) fn of(metadata: &MetadataState, me: NodeId) -> Site {
        let region = metadata.regions.of(me);
        let all = &metadata.map.shards;
        let count = |node: NodeId| all.iter().filter(|shard| shard.replicas.contains(&node)).count();
        let is_near =
            |node: &NodeId| *node == me || !region.is_empty() && metadata.regions.of(*node) == region;
        let hosts: Vec<NodeId> =
            metadata.members.keys().copied().filter(|node| is_near(node) && count(*node) > 0).collect();
        let is_divided = hosts.iter().any(|node| count(*node) < all.len());
        let own = all.iter().filter(|shard| shard.replicas.contains(&me));
        Site {
            me,
            shards: own.map(|placement| placement.shard.group()).collect(),
            is_complete: hosts.contains(&me) && all.iter().all(|shard| shard.replicas.iter().any(is_near)),
            region_peers: hosts.into_iter().filter(|node| is_divided && *node != me).collect(),
            has_partial_hosts: metadata.members.keys().any(|node| (1..all.len()).contains(&count(*node))),
            groups: all.iter().map(|placement| placement.shard.group()).collect(),
        }
    }

    /// Whether stable dots still have all writes of a node that is no longer a region peer. Those
    /// may now be out of reach, and a cut never shrinks, so it must start again.
    pub(super) fn has_former_peer(&self, stable: &Dots) -> bool {
        let is_near = |node| node == self.me || self.region_peers.contains(&node);
        stable.iter().any(|dot| dot.number == u64::MAX && !is_near(dot.origin.node))
    }
}

/// What the first worker has heard from the region peers.
#[derive(Debug, Default)]
pub(super) struct RegionReports(SmallMap<NodeId, Heard>);

#[derive(Debug)]
struct Heard {
    /// The last message, or when the wait for the first began.
    at: Mono,
    is_prepared: bool,
    report: Option<NodeReport>,
}

impl RegionReports {
    pub(super) fn record(&mut self, from: NodeId, report: Option<NodeReport>, now: Mono) {
        self.0.insert(from, Heard { at: now, is_prepared: true, report });
    }

    /// Whether all region peers are prepared to keep a cut. A node that `keeps_cut` already gives a
    /// new region peer time to say so.
    pub(super) fn are_prepared(&mut self, site: &Site, keeps_cut: bool, now: Mono) -> bool {
        self.0.retain(|node, _| site.region_peers.contains(node));
        let mut are_all = true;
        for peer in &site.region_peers {
            let heard = self.0.entry(*peer).or_insert(Heard { at: now, is_prepared: false, report: None });
            are_all &= (heard.is_prepared || keeps_cut) && now - heard.at < REGION_PEER_TIMEOUT;
        }
        are_all
    }

    /// The reports of all region peers, if they and this node's `shards` cover every shard. One
    /// from before a region peer left would bring its writes back into a new cut.
    pub(super) fn all(&self, site: &Site, shards: &GroupBits) -> Option<Vec<&NodeReport>> {
        let report_of =
            |peer: &NodeId| self.0.get(peer)?.report.as_ref().filter(|it| !site.has_former_peer(&it.stable));
        let reports: Vec<&NodeReport> = site.region_peers.iter().map(report_of).collect::<Option<_>>()?;
        let is_covered =
            |id: &GroupId| shards.contains(*id) || reports.iter().any(|it| it.shards.contains(*id));
        site.groups.iter().all(is_covered).then_some(reports)
    }
}
