//! The changes of the cluster metadata that this node proposes: its own addresses and region,
//! replica moves, a newer protocol version, and its removal.
//!
//! Nodes report their memory limits, free disk space and shard sizes with each announcement. Every
//! node keeps the latest reports, because any node may plan moves or validate an operator's
//! command. They show whether a replica fits, and how full a node is.
//!
//! # Removal
//!
//! A drained node proposes its own removal once it holds no data.
//!
//! Only the node itself can tell whether it still has a replica, or the only copy of a tentative
//! write. So the removal request is sent to it instead of the metadata group. A lost request can be
//! repeated.
//!
//! Forced removal, and removal of an unreachable node, go to the metadata group directly.

use crate::members::local_metadata::propose_metadata;
use crate::members::protocol_version::{VersionProposer, common_version, first_version, propose_version};
use crate::outputs::Outputs;
use crate::siblings::Siblings;
use bytes::Bytes;
use group::Replicas;
use maps::SmallMap;
use metadata::capacity::{Capacities, Capacity};
use metadata::moves::{Planned, Situation, plan};
use metadata::state::Change;
use proto::ids::{GroupId, NodeId};
use proto::peer::versions::Versions;
use proto::peer::{Message, Usage};
use proto::time::Mono;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::event::Event;
use worker::facts::Facts;
use worker::health::{Standing, Standings};
use worker::memory::{LimitSource, Memory};
use worker::network::Outbox;

/// How often the metadata leader plans moves.
const PLAN_INTERVAL: Duration = Duration::from_millis(500);

/// What the proposals depend on, beside the metadata.
#[derive(Default)]
pub(crate) struct Planner {
    /// When this node has last planned moves.
    planned: Mono,
    /// Since when each silent node has been silent.
    silent_since: SmallMap<NodeId, Mono>,
    /// The last reports of the nodes.
    capacities: Capacities,
    /// Whether this node was asked to leave the cluster.
    is_to_leave: bool,
    version_proposer: VersionProposer,
}

impl Planner {
    /// Proposes the changes that are due, on the first worker.
    pub(crate) fn propose_changes(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        memory: &Memory,
        outputs: &mut Outputs,
        siblings: &Siblings,
    ) {
        self.leave_if_empty(facts, &mut outputs.outbox, siblings);
        self.raise_version(facts, replicas, &mut outputs.outbox);
        self.plan_members(facts, replicas, memory, outputs);
    }

    /// Sends this node's report to every peer. A node gets no replica before it has reported. So a
    /// new one waits until its region is recorded, and takes no vote by mistake.
    pub(crate) fn report_usage(
        &mut self,
        facts: &Facts,
        memory: &Memory,
        outbox: &mut Outbox,
        siblings: &Siblings,
    ) {
        let awaits_region =
            facts.unrecorded_region().is_some() && !facts.metadata.membership.has_replicas(facts.me);
        if !facts.config.reports_usage || awaits_region {
            return;
        }
        let above_reserve = |free: u64| free.saturating_sub(facts.config.disk_reserve_bytes);
        let reports = || siblings.reports().iter();
        let sizes = reports().flat_map(|report| &report.shard_bytes).copied();
        let weights = reports().flat_map(|report| &report.shard_weights).copied();
        let greater = weights.zip(sizes.clone()).filter(|(weight, size)| weight.1 > size.1);
        let weights: Vec<_> = greater.map(|(weight, _)| weight).collect();
        let shard_bytes = sizes.collect();
        let usage = Usage {
            memory_limit_bytes: self.limit_for_placement(facts, memory),
            spare_disk_bytes: if facts.disk_health.is_low() {
                Some(0)
            } else {
                facts.disk_health.free_bytes().map(above_reserve)
            },
            shard_bytes,
        };
        outbox.send_to_peers(&Message::Usage(usage.clone()));
        if !weights.is_empty() {
            outbox.send_to_peers(&Message::ShardWeights { weights: weights.clone() });
        }
        self.usage_reported(facts, facts.me, usage);
        self.weights_reported(weights);
    }

    /// The memory limit that this node reports.
    ///
    /// A node without a limit counts as having room for all data, and would draw replicas from
    /// those with a default limit until it is killed. So an exempt node reports that limit, or as
    /// much more as its replicas need. Nodes that are not upgraded yet cannot do that: while there
    /// are some, a default limit counts as large as they do.
    fn limit_for_placement(&self, facts: &Facts, memory: &Memory) -> Option<u64> {
        let Some(default) = facts.config.default_memory_limit else { return memory.capacity_bytes() };
        let Capacities { nodes, shard_bytes, .. } = &self.capacities;
        let limit_for = |bytes: u64| default.bytes.max(bytes.saturating_add(bytes / 3));
        let is_unlimited = |node: &Capacity| node.memory_limit_bytes.is_none();
        let may_be_upgrading = facts.metadata.protocol() < Versions::OURS.newest;
        match memory.limit().source {
            LimitSource::Exempt => {
                let groups = &facts.metadata.membership.groups;
                let is_here = |id: &GroupId| groups.get(id).is_some_and(|it| it.now.on(facts.me).is_some());
                let own = shard_bytes.iter().filter(|(id, _)| is_here(id));
                Some(limit_for(own.map(|(_, bytes)| *bytes).fold(0, u64::saturating_add)))
            }
            LimitSource::Default if may_be_upgrading && nodes.values().any(is_unlimited) => {
                Some(limit_for(shard_bytes.values().copied().fold(0, u64::saturating_add)))
            }
            _ => memory.capacity_bytes(),
        }
    }

    /// Keeps a member's report.
    pub(crate) fn usage_reported(&mut self, facts: &Facts, from: NodeId, usage: Usage) {
        let Usage { memory_limit_bytes, spare_disk_bytes, shard_bytes } = usage;
        let known = &mut self.capacities;
        let metadata = &facts.metadata;
        known.nodes.insert(from, Capacity { memory_limit_bytes, spare_disk_bytes, cache_limit_bytes: None });
        known.nodes.retain(|node, _| metadata.members.contains_key(node));
        let groups = &metadata.membership.groups;
        for (id, bytes) in shard_bytes.into_iter().filter(|(id, _)| groups.contains_key(id)) {
            known.shard_bytes.insert(id, bytes);
            known.shard_weights.remove(&id);
        }
    }

    /// Keeps the weights that follow a report.
    pub(crate) fn weights_reported(&mut self, weights: Vec<(GroupId, u64)>) {
        let known = &mut self.capacities;
        known.shard_weights.extend(weights.into_iter().filter(|(id, _)| known.shard_bytes.contains_key(id)));
    }

    /// The last reports.
    fn capacities(&self, facts: &Facts, memory: &Memory) -> Capacities {
        let mut known = self.capacities.clone();
        known.needs_reports = facts.config.reports_usage;
        // A full cache has no limit in `Usage`. Only its other report distinguishes it from an
        // unlimited node.
        known.nodes.retain(|node, capacity| {
            let is_hidden = capacity.memory_limit_bytes.is_none();
            let limit = memory.nodes().limit_of(*node).filter(|limit| limit.evicts || is_hidden);
            capacity.cache_limit_bytes = limit.map(|limit| limit.limit_bytes);
            !is_hidden || memory.nodes().has_reported(*node)
        });
        known
    }

    /// Handles a metadata change from a peer.
    pub(crate) fn change_arrived(&mut self, facts: &Facts, replicas: &mut Replicas, change: Bytes) {
        if change == own_removal(facts).encode() {
            self.is_to_leave = true;
        } else {
            propose_metadata(replicas, change);
        }
    }

    fn leave_if_empty(&mut self, facts: &Facts, outbox: &mut Outbox, siblings: &Siblings) {
        self.is_to_leave &= facts.metadata.membership.draining.contains(&facts.me);
        if self.is_to_leave
            && siblings.current_reports(facts).all(|report| report.is_some_and(|report| report.is_empty))
        {
            outbox.propose_to_metadata(&facts.routing, &own_removal(facts));
        }
    }

    /// Plans further changes, if this node leads the metadata group.
    fn plan_members(&mut self, facts: &Facts, replicas: &Replicas, memory: &Memory, outputs: &mut Outputs) {
        let now = facts.now.mono;
        let leads = replicas.leads_metadata();
        self.note_silence(facts, outputs.outbox.standings());
        if !leads || now - self.planned < PLAN_INTERVAL || !facts.config.moves_replicas {
            return;
        }
        self.planned = now;
        for planned in self.plan(facts, memory) {
            outputs.events.push(Event::MovePlanned { why: planned.why });
            outputs.outbox.propose_to_metadata(&facts.routing, &planned.change);
        }
    }

    /// Records which nodes are silent or stuck, and since when. The time does not run while a
    /// node's whole region is silent. Otherwise the first of them to return would get the replicas
    /// of the others.
    fn note_silence(&mut self, facts: &Facts, standings: &Standings) {
        let now = facts.now.mono;
        for nodes in facts.routing.geography().by_region().values() {
            let is_region_silent = !nodes.iter().any(|node| facts.answers(*node));
            for node in nodes {
                if facts.answers(*node) && standings.of(*node) != Standing::Stuck {
                    self.silent_since.remove(node);
                } else if is_region_silent || !self.silent_since.contains_key(node) {
                    self.silent_since.insert(*node, now);
                }
            }
        }
        self.silent_since.retain(|node, _| facts.metadata.members.contains_key(node));
    }

    /// See `Core::plan`.
    pub(crate) fn plan(&self, facts: &Facts, memory: &Memory) -> Vec<Planned> {
        plan(&facts.metadata, &self.situation(facts, memory))
    }

    /// See `Core::situation`.
    pub(crate) fn situation(&self, facts: &Facts, memory: &Memory) -> Situation {
        let silent = &self.silent_since;
        let replace_after = facts.replace_after();
        let is_lost = |since: &Mono| facts.now.mono - *since >= replace_after;
        Situation {
            silent: silent.keys().copied().collect(),
            lost: silent.iter().filter(|(_, since)| is_lost(since)).map(|(node, _)| *node).collect(),
            capacities: self.capacities(facts, memory),
        }
    }

    /// Proposes a newer version, if that is due.
    fn raise_version(&mut self, facts: &Facts, replicas: &Replicas, outbox: &mut Outbox) {
        if !replicas.leads_metadata() {
            return;
        }
        let common = common_version(facts);
        if let Some(version) = self.version_proposer.poll(facts.metadata.protocol(), common, facts.now.mono) {
            propose_version(facts, outbox, version);
        }
    }

    /// The memory of each shard, as its leader has last reported it.
    pub(crate) fn shard_bytes(&self) -> &BTreeMap<GroupId, u64> {
        &self.capacities.shard_bytes
    }
}

/// Handles a metadata change requested on this node.
pub(crate) fn request_change(facts: &Facts, outbox: &mut Outbox, change: &Change) {
    match *change {
        Change::Remove { node, force: false } if facts.answers(node) => {
            outbox.send(node, Message::ProposeMetadata { change: change.encode() });
        }
        // The effect of a setting depends on the version under which it is applied.
        Change::Setting { .. } | Change::Settings(_) | Change::Users(_)
            if facts.routing.awaits_protocol() =>
        {
            propose_version(facts, outbox, first_version(facts));
            outbox.propose_to_metadata(&facts.routing, change);
        }
        _ => outbox.propose_to_metadata(&facts.routing, change),
    }
}

fn own_removal(facts: &Facts) -> Change {
    Change::Remove { node: facts.me, force: false }
}

/// Proposes this incarnation, its addresses and its region until the cluster metadata has them.
pub(crate) fn register(facts: &Facts, outbox: &mut Outbox) {
    let member = &facts.config.member;
    let known = facts.metadata.members.get(&facts.me);
    if !known.is_some_and(|known| known == member || known.incarnation > member.incarnation) {
        outbox.propose_to_metadata(&facts.routing, &Change::MemberStarted { member: member.clone() });
    }
    if let Some(region) = facts.unrecorded_region()
        && !facts.routing.awaits_protocol()
    {
        outbox
            .propose_to_metadata(&facts.routing, &Change::Region { node: facts.me, region: region.clone() });
    }
}
