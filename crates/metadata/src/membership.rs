//! Applies changes that add or remove nodes and replicas.
//!
//! Invariant: a rejected change leaves the state untouched.

use crate::bootstrap::BootstrapNode;
use crate::change::{ChangeOutcome, Rejection};
use crate::placement::{Placement, PlannedReplica, ReplicaSet};
use crate::state::{Member, Membership, MetadataState};
use proto::ids::{GroupId, Incarnation, LogIndex, NodeId, ReplicaId, ReplicaNumber};
use proto::limits::{MAX_NODES, MAX_REPLICAS, MAX_ZONE_BYTES};

use std::collections::BTreeSet;

use ChangeOutcome::{Applied, Rejected, Unchanged};

impl MetadataState {
    /// Assigns a node id to a joining node.
    pub(crate) fn admit(&mut self, newcomer: &BootstrapNode) -> ChangeOutcome {
        if self.admitted(newcomer.id).is_some() {
            return Unchanged;
        }
        let node = self.next_node_id;
        if newcomer.check().is_err() {
            return Rejected(Rejection::BadAddress(node));
        }
        if self.members.len() >= MAX_NODES {
            return Rejected(Rejection::Full);
        }
        let BootstrapNode { id, peer, resp, http } = newcomer.clone();
        self.members.insert(node, Member { node, incarnation: Incarnation(0), peer, resp, http });
        self.membership.newcomers.insert(node, id);
        self.next_node_id = NodeId(node.0 + 1);
        Applied
    }

    /// The id of the node that joined with this data directory id.
    pub fn admitted(&self, data_dir_id: u128) -> Option<NodeId> {
        self.membership.newcomers.iter().find(|(_, id)| **id == data_dir_id).map(|(node, _)| *node)
    }

    /// Sets the zone of a node.
    pub(crate) fn set_zone(&mut self, node: NodeId, zone: &str) -> ChangeOutcome {
        if !self.members.contains_key(&node) {
            return Rejected(Rejection::UnknownNode(node));
        }
        if zone.len() > MAX_ZONE_BYTES {
            return Rejected(Rejection::ZoneTooLong);
        }
        let zones = &mut self.membership.zones;
        let is_known = zones.get(&node).map_or("", String::as_str) == zone;
        if zone.is_empty() {
            zones.remove(&node)
        } else {
            zones.insert(node, zone.to_owned())
        };
        if is_known { Unchanged } else { Applied }
    }

    /// Begins to change the replicas of a group.
    pub(crate) fn begin_move(
        &mut self,
        group: GroupId,
        from: &ReplicaSet,
        voters: &[PlannedReplica],
        learners: &[PlannedReplica],
    ) -> ChangeOutcome {
        let Some(placement) = self.membership.groups.get(&group) else {
            return Rejected(Rejection::UnknownGroup(group));
        };
        if placement.next.is_some() || placement.now != *from {
            return Rejected(Rejection::ConfigurationChanged(group));
        }
        let all = || voters.iter().chain(learners);
        if let Some(unknown) =
            all().map(|planned| planned.node()).find(|node| !self.members.contains_key(node))
        {
            return Rejected(Rejection::UnknownNode(unknown));
        }
        let nodes: BTreeSet<NodeId> = all().map(|planned| planned.node()).collect();
        let is_kept = |planned: &PlannedReplica| match planned {
            PlannedReplica::Kept(replica) => from.has(*replica),
            PlannedReplica::New(node) => from.on(*node).is_none(),
        };
        let may_keep_two = from.voters.len() >= 2 && !self.has_legacy_pairs();
        let is_even_pair = voters.len() == 2 && self.map.replication_factor != 2 && !may_keep_two;
        if !(1..=MAX_REPLICAS).contains(&voters.len())
            || is_even_pair
            || nodes.len() != voters.len() + learners.len()
            || !all().all(is_kept)
        {
            return Rejected(Rejection::BadReplicaSet(group));
        }
        let mut next = self.membership.next_replica;
        let mut numbered = |replicas: &[PlannedReplica]| -> Vec<ReplicaId> {
            let number = |planned: &PlannedReplica| match planned {
                PlannedReplica::Kept(replica) => *replica,
                PlannedReplica::New(node) => {
                    let replica = ReplicaId::of(next, *node);
                    next = ReplicaNumber(next.0 + 1);
                    replica
                }
            };
            replicas.iter().map(number).collect()
        };
        let replicas = ReplicaSet::new(numbered(voters), numbered(learners));
        if replicas == *from {
            return Unchanged;
        }
        self.membership.next_replica = next;
        self.placement(group).next = Some(replicas);
        Applied
    }

    fn placement(&mut self, group: GroupId) -> &mut Placement {
        self.membership.groups.entry(group).or_default()
    }

    /// Cancels a pending configuration change.
    pub(crate) fn cancel_move(&mut self, group: GroupId, next: &ReplicaSet) -> ChangeOutcome {
        match self.membership.groups.get_mut(&group) {
            None => Rejected(Rejection::UnknownGroup(group)),
            Some(placement) if placement.next.as_ref() == Some(next) => {
                placement.next = None;
                if !self.has_legacy_moves() {
                    self.forget_removed();
                }
                Applied
            }
            Some(_) => Unchanged,
        }
    }

    /// Records the configuration that a group's leader reports. The newest report wins.
    pub(crate) fn configured(
        &mut self,
        group: GroupId,
        at: LogIndex,
        replicas: &ReplicaSet,
    ) -> ChangeOutcome {
        // A leader may have started a change before it was cancelled. So a group may have a replica
        // on a node that has since been removed.
        let may_have_left = !self.has_legacy_moves();
        let is_known = |replica: ReplicaId| {
            let node = replica.node();
            let is_there = self.members.contains_key(&node) || may_have_left && self.is_former(node);
            is_there && replica.number() < self.membership.next_replica
        };
        if !self.membership.groups.contains_key(&group) {
            return Rejected(Rejection::UnknownGroup(group));
        }
        if !crate::state::is_valid_set(replicas) || !replicas.iter().all(is_known) {
            return Rejected(Rejection::BadReplicaSet(group));
        }
        let placement = self.placement(group);
        // The first report after a forced recovery completes it, even if the replicas are the same.
        if at <= placement.at || placement.now == *replicas && placement.force_recovered().is_none() {
            return Unchanged;
        }
        let is_reached = placement.next.as_ref() == Some(replicas) || placement.now.voters != replicas.voters;
        placement.at = at;
        placement.now = replicas.clone();
        if is_reached {
            placement.next = None;
        }
        self.place_shard(group, &replicas.iter().map(ReplicaId::node).collect::<Vec<_>>());
        self.forget_removed();
        Applied
    }

    /// Records a group's nodes in the shard map, if the group is a shard.
    pub(crate) fn place_shard(&mut self, group: GroupId, nodes: &[NodeId]) {
        let at = group.shard().and_then(|shard| usize::try_from(shard.0).ok());
        let limit = if self.has_legacy_replica_limit() { MAX_REPLICAS } else { MAX_NODES };
        if let Some(place) = at.and_then(|at| self.map.shards.get_mut(at)) {
            place.set_replicas(nodes);
            place.replicas.truncate(limit);
            self.map.epoch += 1;
        }
    }

    /// Whether a node may get replicas.
    pub fn takes_replicas(&self, node: NodeId) -> bool {
        let Membership { draining, removed, .. } = &self.membership;
        self.members.contains_key(&node) && !draining.contains(&node) && !removed.contains(&node)
    }

    /// The members that have a member's peer address, so that one replaces the other. Members with
    /// replicas of the same group are left out: addresses were only reused after a restart.
    pub fn sharing_address(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let address = self.members.get(&node).map(|member| &member.peer);
        let others = self.members.values().filter(move |other| other.node != node);
        let shares_group = move |other: NodeId| {
            let mut groups = self.membership.groups.values();
            groups.any(|group| group.now.on(node).is_some() && group.now.on(other).is_some())
        };
        let at_address = others.filter(move |other| Some(&other.peer) == address).map(|other| other.node);
        at_address.filter(move |other| !shares_group(*other))
    }

    /// Whether a member has no replicas, and another member has taken its place at its address. It
    /// stays a member until an operator removes it.
    pub fn is_replaced(&self, node: NodeId) -> bool {
        let has_replicas = |node| self.membership.has_replicas(node);
        self.sharing_address(node).any(|other| other > node || has_replicas(other)) && !has_replicas(node)
    }

    /// The number of members that are not replaced.
    pub fn active_members(&self) -> usize {
        self.members.keys().filter(|node| !self.is_replaced(**node)).count()
    }

    /// Starts or stops draining a node.
    pub(crate) fn drain(&mut self, node: NodeId, drains: bool) -> ChangeOutcome {
        if !self.members.contains_key(&node) {
            return Rejected(Rejection::UnknownNode(node));
        }
        if drains && !self.members.keys().any(|other| *other != node && self.takes_replicas(*other)) {
            return Rejected(Rejection::LastNode(node));
        }
        let draining = &mut self.membership.draining;
        let is_changed = if drains { draining.insert(node) } else { draining.remove(&node) };
        if is_changed { Applied } else { Unchanged }
    }

    /// Removes a node permanently: immediately if it has no replicas, otherwise once they are
    /// replaced.
    pub(crate) fn remove(&mut self, node: NodeId, force: bool) -> ChangeOutcome {
        if self.is_former(node) || self.membership.removed.contains(&node) {
            return Unchanged;
        }
        if !self.members.contains_key(&node) {
            return Rejected(Rejection::UnknownNode(node));
        }
        if !self.members.keys().any(|other| *other != node && self.takes_replicas(*other)) {
            return Rejected(Rejection::LastNode(node));
        }
        if !force && self.membership.has_replicas(node) {
            return Rejected(Rejection::HasReplicas(node));
        }
        self.membership.removed.insert(node);
        self.forget_removed();
        Applied
    }

    /// Forgets removed nodes that have no replicas any more.
    pub(crate) fn forget_removed(&mut self) {
        let all = std::mem::take(&mut self.membership.removed);
        let (kept, gone): (BTreeSet<NodeId>, BTreeSet<NodeId>) =
            all.into_iter().partition(|node| self.membership.has_replicas(*node));
        self.membership.removed = kept;
        for node in gone {
            self.members.remove(&node);
            self.membership.newcomers.remove(&node);
            self.membership.zones.remove(&node);
            self.regions.forget(node);
            self.membership.draining.remove(&node);
        }
    }
}
