//! Which nodes and groups can be reached, and so be given requests.

use super::Outbox;
use crate::health::{Standing, Standings};
use metadata::routing::Routing;
use proto::ids::{CoordinatorId, CoreId, GroupId, NodeId};
use proto::time::Mono;
use std::collections::BTreeSet;
use std::time::Duration;

impl Outbox {
    /// Whether this node can be reached now.
    pub fn reaches(&self, node: NodeId) -> bool {
        node == self.me || self.routes.hops.contains_key(&node)
    }

    /// A peer has fallen silent, or its frames arrive again.
    pub fn set_silent(&mut self, node: NodeId, silent: bool) {
        if silent {
            self.routes.silent.insert(node);
        } else {
            self.routes.silent.remove(&node);
            self.routes.overdue.remove(&node);
        }
    }

    /// Whether any peer will soon count as silent.
    #[inline]
    pub fn has_overdue(&self) -> bool {
        !self.routes.overdue.is_empty()
    }

    /// A peer has announced whether it is stopping.
    pub fn set_stopping(&mut self, node: NodeId, is_stopping: bool) {
        if is_stopping {
            self.routes.stopping.insert(node);
        } else {
            self.routes.stopping.remove(&node);
        }
    }

    /// Whether a peer may end before it replies to a new request.
    pub fn is_stopping(&self, node: NodeId) -> bool {
        self.routes.stopping.contains(&node)
    }

    /// These peers have fallen silent, and those that are `overdue` soon will.
    pub fn fell_silent(&mut self, nodes: impl IntoIterator<Item = NodeId>, overdue: BTreeSet<NodeId>) {
        self.routes.silent.extend(nodes);
        self.routes.overdue = overdue;
    }

    /// Whether the coordinator may forward a client's request to this node. It may not if the peer
    /// is silent, even if a route exists. Such a peer would probably not reply, and a forwarded
    /// request cannot be retried another way.
    pub fn may_hand_to(&self, node: NodeId) -> bool {
        self.reaches(node) && !self.routes.silent.contains(&node)
    }

    /// Whether that holds, and the node applies entries about as soon as they are committed. Use
    /// this instead of `may_hand_to` to decide whether to wait for a node's replicas or its disk.
    pub fn is_current(&self, node: NodeId) -> bool {
        self.may_hand_to(node) && self.standings().of(node).is_current()
    }

    /// Whether requests may be handed to a node, and it applies entries at all. Use this to decide
    /// what to keep for its replicas.
    pub fn makes_progress(&self, node: NodeId) -> bool {
        self.may_hand_to(node) && self.standings().of(node) != Standing::Stuck
    }

    /// Whether requests may be handed to a node, and it is not marked as slow. The timeouts that
    /// follow from a slow node's round trips are too long to wait for.
    pub fn is_prompt(&self, node: NodeId) -> bool {
        self.may_hand_to(node) && self.standings().slowness(node).is_none()
    }

    /// How far each node is relied on.
    #[inline]
    pub fn standings(&self) -> &Standings {
        &self.routes.standings
    }

    /// Sets that, at the first worker.
    pub fn set_standings(&mut self, standings: Standings) {
        self.routes.standings = standings;
    }

    /// Whether a shard can be expected to commit: that holds for its leader, and for a majority of
    /// its voters.
    pub fn is_available(&self, group: GroupId, routing: &Routing) -> bool {
        routing.group_leader(group).is_some_and(|(_, leader)| self.may_hand_to(leader))
            && self.reaches_quorum(group, routing)
    }

    /// Like `is_available`, but overdue peers do not count. So it is false before a partition has
    /// lasted for `Config::silence`, whatever the role and the election timeout of the replica.
    pub fn is_in_contact(&self, group: GroupId, routing: &Routing) -> bool {
        let responds = |node: NodeId| self.may_hand_to(node) && !self.routes.overdue.contains(&node);
        routing.group_leader(group).is_some_and(|(_, leader)| responds(leader))
            && is_quorum(group, routing, responds)
    }

    /// Whether requests may be handed to a majority of a shard's voters.
    pub fn reaches_quorum(&self, group: GroupId, routing: &Routing) -> bool {
        is_quorum(group, routing, |node| self.may_hand_to(node))
    }

    /// Notes which of these members are unreachable. Called once per tick.
    pub fn follow_absences(&mut self, members: impl Iterator<Item = NodeId>, now: Mono) {
        let unreachable: Vec<NodeId> = members.filter(|node| !self.may_hand_to(*node)).collect();
        self.absences.update(&unreachable, now);
    }

    /// Whether a member has been unreachable for so long that no request should wait for it.
    pub fn is_absent(&self, node: NodeId) -> bool {
        self.absences.has(node) && !self.may_hand_to(node)
    }

    /// Whether it has been absent for this long.
    pub fn is_absent_for(&self, node: NodeId, span: Duration) -> bool {
        self.absences.has_for(node, span) && !self.may_hand_to(node)
    }

    /// Whether any member may be absent.
    pub fn has_absences(&self) -> bool {
        !self.absences.is_empty()
    }

    /// Whether so many voters of a group are absent that the local one cannot advance.
    pub fn is_cut_off_from(&self, routing: &Routing, id: GroupId) -> bool {
        let present = || routing.voters(id).iter().filter(|node| !self.is_absent(**node)).count();
        self.has_absences() && present() < routing.committed_copies(id)
    }

    /// The peers that can be reached.
    pub fn reachable(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.routes.hops.keys().copied()
    }

    /// The coordinators of this node and of the peers that can be reached.
    pub fn coordinators(&self) -> impl Iterator<Item = CoordinatorId> + '_ {
        let last_of = |node| (node, self.routes.last_cores.get(&node).copied().unwrap_or_default());
        let nodes = self.reachable().map(last_of).chain([(self.me, self.layout.last)]);
        nodes.flat_map(|(node, last)| (0..=last.0).map(move |core| CoordinatorId::of(node, CoreId(core))))
    }
}

/// Whether a majority of a shard's voters counts.
fn is_quorum(group: GroupId, routing: &Routing, counts: impl Fn(NodeId) -> bool) -> bool {
    let voters = if group.shard().is_some() { routing.voters(group) } else { &[] };
    2 * voters.iter().filter(|voter| counts(**voter)).count() > voters.len()
}

impl consensus::Delays for Outbox {
    fn fsync(&self) -> Duration {
        self.round_trips().fsync()
    }

    fn round_trip(&self, node: NodeId) -> Duration {
        self.round_trips().minimum(node)
    }

    fn farthest(&self) -> Duration {
        self.round_trips().farthest()
    }

    fn responds(&self, node: NodeId) -> bool {
        self.may_hand_to(node)
    }
}
