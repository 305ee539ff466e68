//! Read-only accessors of a core: status, routing, cluster metadata, and probes for the simulator.
//!
//! A core has only its own replicas; `whole_node` combines those of all workers.
//!
//! Nothing here changes the behaviour of the core. `take_applied` empties a record that only the
//! simulator reads.

use crate::Core;
use consensus::View;
use group::Group;
use group::applied_entry::AppliedEntry;
use group::quotas::budget_bytes;
use metadata::bootstrap::BootstrapSet;
use metadata::placement::Placement;
use metadata::routing::Routing;
use metadata::state::MetadataState;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId};
use proto::ops::{Read, keys_of_read};
use proto::peer::Announce;
use proto::reply::Reply;
use proto::slots::slot_of;
use proto::time::Now;
use shard::ShardMachine;
use std::time::Duration;
use storage::log::Log;
use worker::stable_cut::StableReport;
use worker::status::{
    BookkeepingStatus, GroupStatus, KeyLocation, LargeSlot, LocalKey, LogStatus, MetadataPlacement,
    NodeStatus, RequestIdStatus, RoundTripStatus, ShardStatus, Status,
};

/// The state of one group, for the invariants of the simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The group.
    pub group: GroupId,
    /// Its consensus state.
    pub view: View,
    /// The last entry that `digest` includes.
    pub applied: LogIndex,
    /// A hash of the whole replicated state.
    pub digest: u128,
}

impl Core {
    /// Returns the entries that were applied since the last call, group by group. Empty unless
    /// `Config::record_applied` is set.
    pub fn take_applied(&mut self) -> Vec<AppliedEntry> {
        self.groups
            .values_mut()
            .filter_map(|group| group.recorded.as_mut())
            .flat_map(std::mem::take)
            .collect()
    }

    /// How many unresolved tentative writes this node holds, hints included.
    pub fn held_operations(&self) -> usize {
        self.tentative.held()
    }

    /// The number of hints on this node that are not known to be resolved.
    pub fn held_hints(&self) -> usize {
        self.tentative.hints()
    }

    /// `held_operations` as a `u64`.
    pub fn unresolved_writes(&self) -> u64 {
        self.held_operations() as u64
    }

    /// How far the time of the next tentative write is ahead of this worker's clock, in
    /// milliseconds. It follows held writes from faster clocks, even where the clock does not.
    pub fn operation_lead_ms(&self) -> u64 {
        self.clock.operation_lead_ms(self.now.wall_ms)
    }

    /// The state of this worker's replica of a shard.
    pub fn shard_machine(&self, group: GroupId) -> Option<&ShardMachine> {
        self.groups.get(&group)?.machine.as_shard()
    }

    /// The groups whose replica here is being rebuilt.
    pub fn rebuilding(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.rebuilding.ids()
    }

    /// This node's copy of the cluster metadata.
    pub fn metadata(&self) -> &MetadataState {
        &self.metadata
    }

    /// The local cluster metadata, with its index in the metadata group's log.
    pub fn metadata_copy(&self) -> (LogIndex, &MetadataState) {
        (self.metadata_index, &self.metadata)
    }

    /// The bootstrap set of the cluster.
    pub fn bootstrap_set(&self) -> &BootstrapSet {
        &self.config.bootstrap_set
    }

    /// Whether a majority of the members in voter regions is reachable, including this node.
    pub fn reaches_majority(&self) -> bool {
        self.routing.geography().is_majority(|node| self.answers(node))
    }

    /// The shard and leader of each slot.
    pub fn routing(&self) -> &Routing {
        &self.routing
    }

    /// The ID of this node.
    pub fn node(&self) -> NodeId {
        self.me
    }

    /// The bug that is planted in this node.
    pub fn planted(&self) -> instruments::Planted {
        self.config.planted
    }

    /// Whether this node is ready: it has caught up since its start, and serves every shard.
    pub fn is_ready(&self) -> bool {
        self.has_caught_up() && self.serves_every_shard()
    }

    /// Whether no local replica is being rebuilt, the node votes in the groups that it takes over
    /// (`takeover`), and every group has a known, reachable leader. A local leader must also be
    /// serving, and the cluster must use a protocol version of this build.
    pub(crate) fn serves_every_shard(&self) -> bool {
        let led = |group: GroupId| {
            self.routing.group_leader(group).is_some_and(|(_, leader)| leader == self.me)
                || self.announced_leader(group).is_some()
        };
        !self.awaits_protocol()
            && self.are_replicas_ready()
            && self.cores[1..].iter().all(|core| core.report.is_ready)
            && self.routing.map().shards.iter().all(|placement| led(placement.shard.group()))
    }

    /// The reachable peer that leads a group, with the announcement in which it reports that.
    pub(crate) fn announced_leader(&self, group: GroupId) -> Option<(NodeId, &Announce)> {
        let (_, leader) = self.routing.group_leader(group)?;
        let (_, is_silent, announce) = self.peers.get(leader, self.now.mono)?;
        (!is_silent && announce.leads.iter().any(|(led, _)| *led == group)).then_some((leader, announce))
    }

    pub(crate) fn are_replicas_ready(&self) -> bool {
        let mut views = self.groups.values().map(Group::view);
        self.rebuilding.is_empty()
            && self.replica_changes.takeover.missing_votes() == 0
            && views.all(|view| view.leader.0 != 0 && (!view.leads || view.serves))
    }

    /// How far this node's wall clock is ahead of a majority's, in milliseconds. `None` unless it
    /// counts as wrong.
    pub fn clock_ahead_ms(&self) -> Option<i64> {
        self.time.ahead_ms(self.me)
    }

    /// The cluster time of the latest step. It follows a jump of the wall clocks with a delay.
    pub fn latest_time(&self) -> Now {
        self.now
    }

    /// Bytes of snapshots that other nodes have sent since the node started.
    pub fn snapshot_bytes_received(&self) -> u64 {
        self.transfers.received_bytes
    }

    /// The memory that the data of all local replicas occupies.
    pub fn allocated_bytes(&self) -> u64 {
        self.groups.values().map(|group| group.machine.allocated_bytes()).sum()
    }

    /// The weight of the data of all local replicas, which stands in for the size of their
    /// snapshots.
    pub fn data_bytes(&self) -> u64 {
        self.groups.values().map(|group| group.machine.bytes()).sum()
    }

    /// Bytes of the unresolved tentative writes, the hints, and the values that they renew.
    pub fn unresolved_bytes(&self) -> u64 {
        self.memory.held_bytes()
    }

    /// The node's stable reads. Only the first worker knows all of this.
    pub fn stable_reads(&self) -> StableReport {
        self.stable.status(self.now)
    }

    /// Whether this worker serves causal requests from a cut that has reached the bases of all its
    /// shards, and none of those has just moved away from a mate.
    pub fn keeps_sessions_available(&self) -> bool {
        let Some(cut) = self.stable.cut().filter(|_| !self.stable.has_former_mate()) else { return false };
        let is_ready = |id: GroupId| {
            let Some(shard) = self.groups.get(&id).and_then(|group| group.machine.as_shard()) else {
                return false;
            };
            let has_left = |mate: &NodeId| {
                !self.routing.replicas(id).contains(mate) && shard.origins.iter().any(|it| it.node == *mate)
            };
            cut.shards.contains(id) && shard.base() <= cut.time && !self.mates().iter().any(has_left)
        };
        let own = self.routing.map().shards.iter().filter(|placement| placement.replicas.contains(&self.me));
        own.map(|placement| placement.shard.group()).filter(|id| self.layout.has(*id)).all(is_ready)
    }

    /// The round trip to the farthest peer.
    pub fn longest_round_trip(&self) -> Duration {
        self.outbox.round_trips().farthest()
    }

    /// Whether this node sends requests to another.
    pub fn may_hand_to(&self, node: NodeId) -> bool {
        self.outbox.may_hand_to(node)
    }

    /// The other nodes that share this node's cut.
    pub fn mates(&self) -> &[NodeId] {
        self.stable.mates()
    }

    /// Whether a session has seen nothing beyond the cuts of this worker and its node's mates.
    pub fn cut_admits(&self, session: &proto::session::Session) -> bool {
        self.stable.admits(session)
    }

    /// Whether this worker's cut covers a session.
    pub fn cut_covers(&self, session: &proto::session::Session) -> bool {
        self.stable.covers(session)
    }

    /// The bookkeeping of all local replicas.
    pub(super) fn bookkeeping(&self) -> BookkeepingStatus {
        self.groups
            .values()
            .filter_map(group_bookkeeping)
            .fold(BookkeepingStatus::default(), BookkeepingStatus::join)
    }

    /// Bytes of the log entries that the local replicas keep in memory.
    pub fn tail_bytes(&self) -> usize {
        self.groups.values().map(|group| group.replica_ref().tail_bytes()).sum()
    }

    /// Keys of all local replicas.
    pub fn keys(&self) -> u64 {
        self.groups.values().map(group_keys).sum()
    }

    /// The consensus state and the last applied entry of every group that is not frozen. Cheap.
    pub fn views(&self) -> impl Iterator<Item = (GroupId, View, LogIndex)> + '_ {
        self.groups
            .iter()
            .filter(|(_, group)| !group.replica_ref().frozen())
            .map(|(id, group)| (*id, group.view(), group.applied()))
    }

    /// Reads one key from the local replica's committed state. `None` if the key's shard has no
    /// replica here.
    pub fn look(&self, read: &Read) -> Option<Reply> {
        let key = keys_of_read(read)?.pop()?;
        let shard = self.routing.shard_of(slot_of(key));
        let machine = self.groups.get(&shard.group())?.machine.as_shard()?;
        Some(shard::query::read(&machine.state, machine.state.last().wall_ms(), read).reply)
    }

    /// A hash of a group's whole replicated state. `None` if the group is not here. Expensive: it
    /// reads all slots.
    pub fn digest(&self, group: GroupId) -> Option<u128> {
        self.groups.get(&group).map(|group| group.machine.digest())
    }

    /// The state of each group that is not frozen.
    pub fn probes(&self) -> Vec<Probe> {
        self.groups
            .iter()
            .filter(|(_, group)| !group.replica_ref().frozen())
            .map(|(id, group)| Probe {
                group: *id,
                view: group.view(),
                applied: group.applied(),
                digest: group.machine.digest(),
            })
            .collect()
    }

    /// Everything that `quartet status` shows.
    pub fn status(&self, now: Now) -> Status {
        let statistics = self.log.as_owned().map(Log::statistics).unwrap_or_default();
        Status {
            cluster: self.config.identity.cluster,
            node: self.me,
            incarnation: self.config.identity.incarnation.0,
            version: env!("CARGO_PKG_VERSION"),
            protocol: self.metadata.protocol(),
            supported_protocol: self.config.speaks,
            holds_upgrade: self.config.holds_upgrade,
            cores: self.layout.count(),
            ready: self.is_ready(),
            stopping: self.stopping.is_some(),
            nodes: self.metadata.members.keys().map(|node| self.node_status(*node, now)).collect(),
            shards: self.routing.map().shards.iter().map(|placement| self.shard_status(placement)).collect(),
            metadata: self.groups.get(&GroupId::METADATA).map(|group| self.group_status(group)),
            metadata_placement: self.metadata_placement(),
            rebuilding: self.rebuilding.len(),
            taking_over: self.taking_over(),
            catching_up: self.catching_up(),
            outdated_users_on: self.members_with_outdated_users(),
            data_bytes: self.allocated_bytes() + self.unresolved_bytes(),
            weight_bytes: self.data_bytes(),
            unresolved_bytes: self.unresolved_bytes(),
            bookkeeping_budget_bytes: budget_bytes(&self.config, self.memory.limit_bytes()),
            bookkeeping: self.bookkeeping(),
            stable_reads: self.stable_reads(),
            migration: self.migration,
            memory_limit_bytes: self.memory.limit_bytes(),
            can_evict: self.memory.can_evict(),
            needed_bytes: self.memory.nodes.needed_bytes(),
            paused_learners: self.memory.nodes.paused_count() as u64,
            keys: self.keys(),
            requests_under_way: self.coordinator.in_progress(),
            undecided: self.held_operations(),
            hints: self.held_hints(),
            disk_free_bytes: self.disk_health.free_bytes(),
            disk: match &self.disk_health {
                disk_health if disk_health.is_out() => "out",
                disk_health if disk_health.is_low() => "low",
                disk_health if disk_health.is_stalled() => "stalled",
                _ => "ok",
            },
            clock: match &self.time {
                time if time.is_own_wrong() => "wrong",
                time if time.is_disputed() => "disputed",
                _ => "ok",
            },
            log: LogStatus {
                batches: statistics.batches,
                syncs: statistics.syncs,
                written_bytes: statistics.bytes,
                disk_bytes: self.log.disk_bytes(),
                segments: statistics.segments,
            },
            transfers: self.transfers.in_progress(now.mono),
            moves_paused: metadata::moves::is_paused(&self.metadata),
            replication_factor: self.metadata.map.replication_factor,
            leader_regions: self.routing.geography().leader_regions().to_vec(),
            replace_after_ms: u64::try_from(self.replace_after().as_millis()).unwrap_or(u64::MAX),
        }
    }

    fn node_status(&self, id: NodeId, now: Now) -> NodeStatus {
        let member = &self.metadata.members[&id];
        let heard = self.peers.get(id, now.mono);
        let (state, heard_ms_ago, hears) = if id == self.me {
            let state = if self.stopping.is_some() { "stopping" } else { "up" };
            (state, Some(0), self.mesh.receives_from(now.mono))
        } else {
            let hears = self.mesh.heard_by(id);
            match heard {
                None => ("never heard", None, hears),
                Some((ms, true, _)) => ("silent", Some(ms), hears),
                Some((ms, false, announce)) if announce.stopping => ("stopping", Some(ms), hears),
                Some((ms, false, _)) => ("up", Some(ms), hears),
            }
        };
        let via = self.mesh.hops().get(&id).copied().filter(|hop| *hop != id);
        let leads = |placement: &&metadata::map::ShardPlacement| {
            self.known_leader(placement.shard.group()) == Some(id)
        };
        let membership = &self.metadata.membership;
        let has = |placement: &&Placement| placement.on(id).is_some() || placement.now.on(id).is_some();
        NodeStatus {
            id,
            resp: member.resp.to_string(),
            http: member.http.to_string(),
            peer: member.peer.to_string(),
            incarnation: member.incarnation.0,
            newest_protocol: if id == self.me { Some(self.offered_version()) } else { self.peers.speaks(id) },
            state,
            heard_ms_ago,
            round_trip: self.round_trip_status(id).filter(|_| state != "silent"),
            slow: self.slow_nodes.marked().contains(&id),
            hears,
            via,
            leads: self.routing.map().shards.iter().filter(leads).count(),
            replicas: membership.groups.values().filter(has).count(),
            leaving: match id {
                _ if membership.removed.contains(&id) => "removed",
                _ if membership.draining.contains(&id) => "drains",
                _ => "no",
            },
            replaced_by: self.replaced_by(id),
            zone: membership.zones.get(&id).cloned(),
            region: Some(self.metadata.regions.of(id).to_owned()).filter(|name| !name.is_empty()),
            may_vote: self.routing.geography().may_vote(id),
            clock_ahead_ms: self.time.ahead_ms(id),
        }
    }

    pub(crate) fn shard_status(&self, placement: &metadata::map::ShardPlacement) -> ShardStatus {
        let replica_set = self.metadata.membership.groups.get(&placement.shard.group());
        let nodes = |replicas: &[ReplicaId]| replicas.iter().map(|replica| replica.node()).collect();
        ShardStatus {
            followers: replica_set.map(|replica_set| nodes(&replica_set.now.learners)).unwrap_or_default(),
            next: replica_set
                .and_then(|replica_set| replica_set.next.as_ref())
                .map(|next| nodes(&next.voters)),
            shard: placement.shard.0,
            first_slot: placement.first_slot.0,
            last_slot: placement.last_slot.0,
            replicas: placement.replicas.clone(),
            leader: self.known_leader(placement.shard.group()),
            rebuilding: self.rebuilding.contains(placement.shard.group()),
            local: self.groups.get(&placement.shard.group()).map(|group| self.group_status(group)),
        }
    }

    fn metadata_placement(&self) -> MetadataPlacement {
        let replica_set =
            self.metadata.membership.groups.get(&GroupId::METADATA).map(|placement| &placement.now);
        MetadataPlacement {
            replicas: replica_set
                .iter()
                .flat_map(|replica_set| replica_set.iter())
                .map(ReplicaId::node)
                .collect(),
            followers: replica_set
                .iter()
                .flat_map(|replica_set| &replica_set.learners)
                .map(|replica| replica.node())
                .collect(),
            leader: self.known_leader(GroupId::METADATA),
        }
    }

    /// The leader of the metadata group, as far as this node can tell. The first worker has the
    /// replica; the others assume that it keeps leading while the node reaches a majority.
    pub fn metadata_leader(&self) -> Option<NodeId> {
        match self.routing.group_leader(GroupId::METADATA) {
            Some((_, leader)) if leader == self.me && !self.layout.is_first() => {
                self.reaches_majority().then_some(leader)
            }
            _ => self.known_leader(GroupId::METADATA),
        }
    }

    /// The node that Sentinel names: that leader, unless it is in another region. Then it is the
    /// first reachable node of this one, on which the region's nodes agree. A site without votes
    /// has one even while it is offline, because its clients have no other.
    pub fn sentinel_master(&self) -> Option<NodeId> {
        let (leader, geography) = (self.metadata_leader(), self.routing.geography());
        let is_near = |node: &NodeId| geography.share_region(self.me, *node);
        let is_usable =
            |node: &NodeId| self.answers(*node) && !self.metadata.membership.removed.contains(node);
        let near = || self.metadata.members.keys().copied().filter(is_near);
        let is_site =
            || !geography.may_vote(self.me) && 2 * near().filter(is_usable).count() >= near().count();
        leader.filter(is_near).or_else(|| near().find(is_usable).filter(|_| leader.is_some() || is_site()))
    }

    /// The round trip to a peer, with this worker's send window.
    fn round_trip_status(&self, id: NodeId) -> Option<RoundTripStatus> {
        let round_trip = self.outbox.round_trips().of(id)?;
        let us = |span: Duration| u64::try_from(span.as_micros()).unwrap_or(u64::MAX);
        let (window_bytes, in_flight_bytes) = self.outbox.window_usage(id);
        Some(RoundTripStatus {
            min_us: us(round_trip.minimum()),
            mean_us: us(round_trip.mean),
            deviation_us: us(round_trip.deviation),
            window_bytes: window_bytes as u64,
            in_flight_bytes: in_flight_bytes as u64,
        })
    }

    /// The leader of a group according to its local replica, so that a partitioned node shows no
    /// leader. Without a local replica it is the last announced leader, unless that node is silent.
    fn known_leader(&self, id: GroupId) -> Option<NodeId> {
        match self.groups.get(&id) {
            Some(group) => Some(group.view().leader).filter(|leader| leader.0 != 0).map(ReplicaId::node),
            None => self.routing.group_leader(id).map(|(_, leader)| leader).filter(|leader| {
                self.peers.get(*leader, self.now.mono).is_some_and(|(_, silent, _)| !silent)
            }),
        }
    }

    fn group_status(&self, group: &Group) -> GroupStatus {
        let view = group.view();
        let ids = group.machine.as_shard().map(|shard| &shard.dedup.ids);
        GroupStatus {
            group: group.id(),
            term: view.term,
            leader: (view.leader.0 != 0).then_some(view.leader.node()),
            migration: group.machine.as_shard().map(|shard| shard.migration()).filter(|stage| stage.0 > 0),
            decided: view.committed,
            applied: view.applied,
            lag: view.committed.0.saturating_sub(view.applied.0),
            last: view.last,
            last_term: group.replica_ref().last_term(),
            applied_at_ms: group.machine.last().wall_ms(),
            snapshot: self.snapshots.durable(group.id()),
            keys: group_keys(group),
            data_bytes: group.machine.allocated_bytes(),
            weight_bytes: group.machine.bytes(),
            large_slot: group
                .machine
                .as_shard()
                .and_then(|it| LargeSlot::of(&it.state, self.memory.limit_bytes())),
            request_ids: ids.filter(|ids| !ids.is_empty()).map(|ids| RequestIdStatus {
                bytes: ids.bytes(),
                is_full: ids.is_full(),
                early_drop_age_ms: ids.early_drop_age_ms(self.now.wall_ms),
                has_missed_retry: ids.has_missed_retry(self.now.wall_ms),
            }),
            bookkeeping: group_bookkeeping(group),
        }
    }

    /// The location of a key, and its state in the local replica.
    pub fn locate_key(&self, key: &[u8]) -> KeyLocation {
        let slot = slot_of(key);
        let shard = self.routing.shard_of(slot);
        let local = self.groups.get(&shard.group()).and_then(|group| {
            let machine = group.machine.as_shard()?;
            let item = machine.state.get(key);
            Some(LocalKey {
                applied: group.view().applied,
                present: item.is_some(),
                version: machine.state.version_of(key).0,
                version_text: machine.state.version_of(key).0.to_string(),
                expires_at_ms: item.and_then(|item| item.expires_at_ms()),
                value_bytes: item.and_then(|item| item.value.text()).map(|text| text.len()),
            })
        });
        KeyLocation {
            slot: slot.0,
            shard: shard.0,
            replicas: self
                .routing
                .placement(shard)
                .map(|placement| placement.replicas.clone())
                .unwrap_or_default(),
            leader: self.known_leader(shard.group()),
            local,
        }
    }
}

fn group_bookkeeping(group: &Group) -> Option<BookkeepingStatus> {
    let shard = group.machine.as_shard()?;
    Some(BookkeepingStatus {
        quota: shard.quota()?.quota,
        used: shard.bookkeeping(),
        false_match_rates: shard.false_match_rates(),
    })
}

fn group_keys(group: &Group) -> u64 {
    group.machine.as_shard().map_or(0, |shard| shard.state.len() as u64)
}
