//! What a worker knows about itself, the time, the cluster and its disk.
//!
//! Invariant: only the core changes these facts. It lends them to its components as `&Facts`, so
//! they are constant during every call of a component.

mod local_metadata;

pub use local_metadata::LocalMetadata;

use crate::config::Config;
use crate::disk::DiskHealth;
use crate::network::Peers;
use crate::siblings::Layout;
use crate::time::ClusterTime;
use instruments::Planted;
use metadata::placement::Placement;
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use proto::peer::Announce;
use proto::peer::versions::Versions;
use proto::time::{ClockLead, Mono, Now};
use std::time::Duration;

/// What a worker knows about itself, the time, the cluster and its disk. Only the core changes it.
pub struct Facts {
    /// The node's settings.
    pub config: Config,
    /// This node.
    pub me: NodeId,
    /// The division of the groups among the node's workers.
    pub layout: Layout,
    /// The monotonic clock and cluster time, which may differ from the local wall clock.
    pub now: Now,
    /// The monotonic clock at the last input. Only a planted bug uses it.
    pub stepped_at: Mono,
    /// See `Input::ClockMayStop`.
    pub clock_may_stop: bool,
    /// How cluster time follows from the nodes' clocks, and whether it is established.
    pub time: ClusterTime,
    /// The local copy of the cluster metadata.
    pub metadata: LocalMetadata,
    /// The shard map and the known leaders.
    pub routing: Routing,
    /// The last announcements of the other nodes.
    pub peers: Peers,
    /// Whether the disk has space, and completes its fsyncs.
    pub disk_health: DiskHealth,
}

impl Facts {
    /// The planted bug, to prove that a checker finds it.
    #[inline]
    pub fn planted(&self) -> Planted {
        self.config.planted
    }

    /// Whether the WAL has space for more than votes.
    #[inline]
    pub fn takes_entries(&self) -> bool {
        !self.disk_health.is_out()
    }

    /// Whether cluster time is established. The node proposes nothing before that.
    #[inline]
    pub fn knows_time(&self) -> bool {
        self.time.is_known_for_logs()
    }

    /// The lead by which the times of clients are converted. Nodes of protocol 16 convert none, so
    /// there is none before protocol 17.
    #[inline]
    pub fn clock_lead(&self) -> ClockLead {
        let lead = self.time.lead();
        if lead.ends_at_ms().is_some() && self.routing.protocol() >= Versions::EXACT_REPLIES {
            lead
        } else {
            ClockLead::default()
        }
    }

    /// Whether this node should lead: its disk is healthy and its wall clock is correct.
    pub fn may_lead(&self) -> bool {
        self.disk_health.may_lead() && !self.time.is_own_wrong()
    }

    /// The last announcement of a peer, unless it is silent.
    pub fn announcement_of(&self, node: NodeId) -> Option<&Announce> {
        self.peers.get(node, self.now.mono).filter(|(_, is_silent, _)| !is_silent).map(|(.., it)| it)
    }

    /// Whether `node` is this node or a peer that is not silent.
    pub fn answers(&self, node: NodeId) -> bool {
        node == self.me || self.announcement_of(node).is_some()
    }

    /// Whether a majority of the members in voter regions is reachable, including this node.
    pub fn reaches_majority(&self) -> bool {
        self.routing.geography().is_majority(|node| self.answers(node))
    }

    /// The reachable peer that leads a group, with the announcement in which it reports that.
    pub fn announced_leader(&self, group: GroupId) -> Option<(NodeId, &Announce)> {
        let (_, leader) = self.routing.group_leader(group)?;
        let announce = self.announcement_of(leader)?;
        announce.leads.iter().any(|(led, _)| *led == group).then_some((leader, announce))
    }

    /// Where the cluster metadata places the replicas of a group.
    pub fn placement(&self, id: GroupId) -> Option<&Placement> {
        self.metadata.membership.groups.get(&id)
    }

    /// The time after which a silent node counts as lost.
    pub fn replace_after(&self) -> Duration {
        self.metadata.replace_after().unwrap_or(self.config.replace_after)
    }

    /// This node's region, if the cluster metadata has another.
    pub fn unrecorded_region(&self) -> Option<&String> {
        self.config.region.as_ref().filter(|region| *region != self.metadata.regions.of(self.me))
    }
}
