//! What the driver and the simulator call between turns: routing, cluster metadata, readiness,
//! probes and invariants. Nothing here has an output, or changes replicated state.
//!
//! A core has only its own replicas; `WholeNode` combines those of all workers.

use crate::compaction::{CompactionCursor, compact_memory};
use crate::core::Core;
use crate::inspect::replica::{ReplicaKey, replica_key};
use crate::inspect::whole_node::Probe;
use crate::members::local_metadata::{is_everywhere, is_metadata_current};
use crate::members::protocol_version::may_raise_version;
use bytes::Bytes;
use consensus::View;
use group::AppliedEntry;
use group::snapshots::{CapturedState, PointInTimeSnapshot, StoredFile};
use instruments::Planted;
use instruments::fast_paths::FastPath;
use metadata::bootstrap::BootstrapSet;
use metadata::moves::{Planned, Situation};
use metadata::routing::Routing;
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId, ReplicaId, ShardId};
use proto::log::migration::Stage;
use proto::ops::{Read, keys_of_read};
use proto::request::timing::ExecutionClock;
use proto::status::archive::{LogPosition, ShardLog};
use proto::time::Now;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use shard::ShardMachine;
use std::sync::Arc;
use std::time::Duration;
use worker::io::Output;
use worker::levels::StableReport;
use worker::notifications::SubscriberCounts;
use worker::siblings::Layout;
use worker::status::{KeyLocation, LocalKey};

/// The state of requests and messages changes with every flush, and is small.
const CONTROL_CHECK_INTERVAL: u64 = 16;
/// Checks of stored data take time in proportion to it, but an error in it stays.
const DATA_CHECK_INTERVAL: u64 = 2_048;

impl Core {
    /// Returns the entries that were applied since the last call, group by group. Empty unless
    /// `Config::record_applied` is set.
    pub fn take_applied(&mut self) -> Vec<AppliedEntry> {
        self.env.replicas.groups.values_mut().flat_map(|group| group.take_applied()).collect()
    }

    /// Returns the results of the reads in bursts since the last call. Each has the ID of its
    /// connection's next request. Empty unless `Config::record_applied` is set.
    pub fn take_reads_in_bursts(&mut self) -> Vec<Output> {
        self.reads.take_recorded()
    }

    /// How many unresolved tentative writes this node holds, hints included.
    pub fn held_operations(&self) -> usize {
        self.tentative.held()
    }

    /// The number of hints on this node that are not known to be resolved.
    pub fn held_hints(&self) -> usize {
        self.tentative.hints()
    }

    /// How far the time of the next tentative write is ahead of this worker's clock, in
    /// milliseconds. It follows held writes from faster clocks, even where the clock does not.
    pub fn operation_lead_ms(&self) -> u64 {
        self.env.clock.operation_lead_ms(self.env.facts.now.wall_ms)
    }

    /// The groups whose replica here is being rebuilt.
    pub fn rebuilding(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.env.replicas.rebuilding.ids()
    }

    /// The size of a shard's history of changes, unless the memory limit leaves less.
    pub fn watch_history_bytes(&self) -> u64 {
        crate::watches::wanted_history_bytes(&self.env.facts)
    }

    /// Whether the local replica of this group is loading a snapshot in place of its data.
    pub fn reloads(&self, id: GroupId) -> bool {
        self.env.replicas.reloading.contains(id)
    }

    /// This node's copy of the cluster metadata.
    pub fn metadata(&self) -> &MetadataState {
        &self.env.facts.metadata
    }

    /// The local cluster metadata, with its index in the metadata group's log.
    pub fn metadata_copy(&self) -> (LogIndex, &MetadataState) {
        (self.env.facts.metadata.index(), &self.env.facts.metadata)
    }

    /// The bootstrap set of the cluster.
    pub fn bootstrap_set(&self) -> &BootstrapSet {
        &self.env.facts.config.bootstrap_set
    }

    /// The shard and leader of each slot.
    pub fn routing(&self) -> &Routing {
        &self.env.facts.routing
    }

    /// The ID of this node.
    pub fn node(&self) -> NodeId {
        self.env.facts.me
    }

    /// The number of this start of the node.
    pub fn incarnation(&self) -> proto::ids::Incarnation {
        self.env.facts.config.identity.incarnation
    }

    /// The bug that is planted in this node.
    pub fn planted(&self) -> Planted {
        self.env.facts.config.planted
    }

    /// Whether this node is ready: it has caught up since its start, and serves every shard.
    pub fn is_ready(&self) -> bool {
        self.has_caught_up() && self.serves_every_shard()
    }

    /// Whether this node cannot apply entries, although a majority can.
    pub fn is_stuck(&self) -> bool {
        self.env.outputs.outbox.standings().own() == worker::health::Standing::Stuck
    }

    /// Whether no local replica is being rebuilt, the node votes in the groups that it takes over
    /// (`readiness`), and every group has a known, reachable leader. A local leader must also be
    /// serving, the node must not be stuck, and the cluster must use a protocol version of this
    /// build.
    pub(crate) fn serves_every_shard(&self) -> bool {
        let env = &self.env;
        let led = |group: GroupId| {
            env.facts.routing.group_leader(group).is_some_and(|(_, leader)| leader == env.facts.me)
                || env.facts.announced_leader(group).is_some()
        };
        !env.facts.routing.awaits_protocol()
            && !self.is_stuck()
            && self.readiness.are_replicas_ready(&env.replicas)
            && self.siblings.reports()[1..].iter().all(|report| report.is_ready)
            && env.facts.routing.map().shards.iter().all(|placement| led(placement.shard.group()))
    }

    /// How far this node's wall clock is ahead of a majority's, in milliseconds. `None` unless it
    /// counts as wrong.
    pub fn clock_ahead_ms(&self) -> Option<i64> {
        self.env.facts.time.ahead_ms(self.env.facts.me)
    }

    /// The cluster time of the latest step. It follows a jump of the wall clocks with a delay.
    pub fn latest_time(&self) -> Now {
        self.env.facts.now
    }

    /// Whether the node's data is ahead of its clock, and [`Core::clock_lead`] does not show that
    /// yet.
    pub fn awaits_clock_lead(&self) -> bool {
        self.env.facts.time.awaits_lead()
    }

    /// How far that cluster time is ahead of Unix time.
    pub fn clock_lead(&self) -> proto::time::ClockLead {
        self.env.facts.clock_lead()
    }

    /// Bytes of snapshots that other nodes have sent since the node started.
    pub fn snapshot_bytes_received(&self) -> u64 {
        self.transfers.received_bytes()
    }

    /// The memory that the data of all local replicas occupies.
    pub fn allocated_bytes(&self) -> u64 {
        self.env.replicas.groups.values().map(|group| group.machine().allocated_bytes()).sum()
    }

    /// Bytes of the unresolved tentative writes, the hints, and the values that they renew.
    pub fn unresolved_bytes(&self) -> u64 {
        self.env.memory.held_bytes()
    }

    /// The token of a session that has given up its unresolved writes, if one of them is stranded.
    pub fn without_stranded_writes(&self, token: &[u8]) -> Option<String> {
        self.coordinator.without_stranded_writes(token)
    }

    /// The node's stable reads. Only the first worker knows all of this.
    pub fn stable_reads(&self) -> StableReport {
        self.stable.status(self.env.facts.now)
    }

    /// Whether this worker serves causal requests from a cut that has reached the bases of all its
    /// shards, and none of those has just moved away from a region peer.
    pub fn keeps_sessions_available(&self) -> bool {
        let env = &self.env;
        let Some(cut) = self.stable.cut() else { return false };
        if self.stable.has_former_peer() {
            return false;
        }
        let is_ready = |id: GroupId| {
            let Some(shard) = env.replicas.shard_machine(id) else {
                return false;
            };
            let has_left = |peer: &NodeId| {
                !env.facts.routing.replicas(id).contains(peer)
                    && shard.origins().iter().any(|it| it.node == *peer)
            };
            cut.shards.contains(id) && shard.base() <= cut.time && !self.region_peers().iter().any(has_left)
        };
        let own = env
            .facts
            .routing
            .map()
            .shards
            .iter()
            .filter(|placement| placement.replicas.contains(&env.facts.me));
        own.map(|placement| placement.shard.group()).filter(|id| env.facts.layout.has(*id)).all(is_ready)
    }

    /// The round trip to the farthest peer.
    pub fn longest_round_trip(&self) -> Duration {
        self.env.outputs.outbox.round_trips().farthest()
    }

    /// Whether this node sends requests to another.
    pub fn may_hand_to(&self, node: NodeId) -> bool {
        self.env.outputs.outbox.may_hand_to(node)
    }

    /// The other nodes that share this node's cut.
    pub fn region_peers(&self) -> &[NodeId] {
        self.stable.region_peers()
    }

    /// Whether a session has seen nothing beyond the cuts of this worker and its node's region
    /// peers.
    pub fn cut_admits(&self, session: &proto::request::session::Session) -> bool {
        self.stable.admits(session)
    }

    /// Whether this worker's cut covers a session.
    pub fn cut_covers(&self, session: &proto::request::session::Session) -> bool {
        self.stable.covers(session)
    }

    /// The consensus state and the last applied entry of every group that is not frozen. Cheap.
    pub fn views(&self) -> impl Iterator<Item = (GroupId, View, LogIndex)> + '_ {
        let live = self.env.replicas.groups.iter().filter(|(_, group)| !group.replica_ref().frozen());
        live.map(|(id, group)| (*id, group.view(), group.applied()))
    }

    /// Every follower whose read lease holds now, with the end of that lease, and the time by which
    /// it would decline an expiring key if it can serve reads.
    pub fn read_leases(
        &self,
        now: Now,
    ) -> impl Iterator<Item = (&group::Group, proto::time::Mono, Option<u64>)> {
        let own_ms = self.env.clock.peek(now.wall_ms).wall_ms();
        self.env.replicas.groups.values().filter_map(move |group| {
            let end = group.read_lease_end().filter(|end| now.mono < *end)?;
            let time_ms = group::read_leases::expiry_time_ms(group, now.mono, &self.env.facts);
            Some((group, end, time_ms.map(|time_ms| time_ms.max(own_ms))))
        })
    }

    /// Reads one key from the local replica's committed state. `None` if the key's shard has no
    /// replica here.
    pub fn look(&self, read: &Read) -> Option<Reply> {
        let key = keys_of_read(read)?.pop()?;
        let shard = self.env.facts.routing.shard_of(slot_of(key));
        let machine = self.env.replicas.groups.get(&shard.group())?.shard()?;
        Some(shard::query::read(machine.state(), machine.last().wall_ms(), read).reply)
    }

    /// The state of each group that is not frozen.
    pub fn probes(&self) -> Vec<Probe> {
        let probe =
            |(group, view, applied)| Some(Probe { group, view, applied, digest: self.digest(group)? });
        self.views().filter_map(probe).collect()
    }

    /// A hash of a group's whole replicated state. `None` if the group is not here. Expensive: it
    /// reads all slots.
    pub fn digest(&self, group: GroupId) -> Option<u128> {
        self.env.replicas.groups.get(&group).map(|group| group.machine().digest())
    }

    /// The leader of the metadata group, as far as this node can tell. The first worker has the
    /// replica; the others assume that it keeps leading while the node reaches a majority.
    fn metadata_leader(&self) -> Option<NodeId> {
        let env = &self.env;
        match env.facts.routing.group_leader(GroupId::METADATA) {
            Some((_, leader)) if leader == env.facts.me && !env.facts.layout.is_first() => {
                env.facts.reaches_majority().then_some(leader)
            }
            _ => self.known_leader(GroupId::METADATA),
        }
    }

    /// The node that Sentinel names: that leader, unless it is in another region. Then it is the
    /// first reachable node of this one, on which the region's nodes agree. A site without votes
    /// has one even while it is offline, because its clients have no other.
    pub fn sentinel_master(&self) -> Option<NodeId> {
        let env = &self.env;
        let leader = self.metadata_leader();
        let geography = env.facts.routing.geography();
        let is_near = |node: &NodeId| geography.share_region(env.facts.me, *node);
        let is_usable = |node: &NodeId| {
            env.facts.answers(*node)
                && env.outputs.outbox.standings().of(*node).is_current()
                && !env.facts.metadata.membership.removed.contains(node)
        };
        let near = || env.facts.metadata.members.keys().copied().filter(is_near);
        let is_site =
            || !geography.may_vote(env.facts.me) && 2 * near().filter(is_usable).count() >= near().count();
        if leader.as_ref().is_some_and(is_near) {
            return leader;
        }
        let usable = near().find(is_usable)?;
        if leader.is_some() || is_site() { Some(usable) } else { None }
    }

    /// The leader of a group according to its local replica, so that a partitioned node shows no
    /// leader. Without a local replica it is the last announced leader, unless that node is silent.
    pub(super) fn known_leader(&self, id: GroupId) -> Option<NodeId> {
        let env = &self.env;
        match env.replicas.groups.get(&id) {
            Some(group) => Some(group.view().leader).filter(|leader| leader.0 != 0).map(ReplicaId::node),
            None => Some(env.facts.routing.group_leader(id)?.1)
                .filter(|it| env.facts.announcement_of(*it).is_some()),
        }
    }

    /// The location of a key, and its state in the local replica.
    pub fn locate_key(&self, key: &[u8]) -> KeyLocation {
        let slot = slot_of(key);
        let shard = self.env.facts.routing.shard_of(slot);
        let local = self.env.replicas.groups.get(&shard.group()).and_then(|group| {
            let machine = group.shard()?;
            let item = machine.state().get(key);
            Some(LocalKey {
                applied: group.view().applied,
                present: item.is_some(),
                version: machine.state().version_of(key).0,
                version_text: machine.state().version_of(key).0.to_string(),
                expires_at_ms: item.and_then(|item| item.expires_at_ms()),
                value_bytes: item.and_then(|item| item.value.text()).map(|text| text.len()),
            })
        });
        KeyLocation {
            slot: slot.0,
            shard: shard.0,
            replicas: self
                .env
                .facts
                .routing
                .placement(shard)
                .map(|it| it.replicas.clone())
                .unwrap_or_default(),
            leader: self.known_leader(shard.group()),
            local,
        }
    }

    /// The state of this worker's replica of a shard.
    pub fn shard_machine(&self, group: GroupId) -> Option<&ShardMachine> {
        self.env.replicas.shard_machine(group)
    }

    /// Whether a majority of the members in voter regions is reachable, including this node.
    pub fn reaches_majority(&self) -> bool {
        self.env.facts.reaches_majority()
    }

    /// Whether all replicas of this worker run, have their votes, and know a leader that serves.
    pub(crate) fn are_replicas_ready(&self) -> bool {
        self.readiness.are_replicas_ready(&self.env.replicas)
    }

    /// Bytes of the log entries that the local replicas keep in memory.
    pub fn tail_bytes(&self) -> usize {
        self.env.replicas.tail_bytes()
    }

    /// Reloads each local shard (`StateMachine::reload`), in time proportional to its data. This
    /// is not an input, because it changes no replicated state and has no output.
    ///
    /// # Errors
    /// Names the first shard that its snapshot would not preserve. That shard is unchanged.
    pub fn reload_shards(&mut self) -> Result<(), String> {
        self.env.replicas.groups.values_mut().try_for_each(|group| {
            let Some(shard) = group.id().shard() else { return Ok(()) };
            group.machine_mut().reload().map_err(|why| format!("cannot reload shard {shard}: {why}"))
        })
    }

    /// Checks the invariants of all components, for the simulator and tests.
    ///
    /// They hold between any two calls of the core, as long as its peers and its disk are correct.
    /// A build without debug assertions has no checks. A core with a planted bug is not checked:
    /// those bugs must reach the simulator's own checkers.
    ///
    /// # Panics
    /// If one is violated.
    pub fn check_invariants(&self) {
        self.sample_invariants(0);
    }

    /// Checks the invariants that are due after this many flushes.
    ///
    /// # Panics
    /// If one is violated.
    pub fn sample_invariants(&self, flushes: u64) {
        if self.shutdown.is_aborted() || self.env.facts.config.planted != Planted::Nothing {
            return;
        }
        if flushes.is_multiple_of(CONTROL_CHECK_INTERVAL) {
            #[cfg(debug_assertions)]
            self.check_control_state();
        }
        if flushes.is_multiple_of(DATA_CHECK_INTERVAL) {
            #[cfg(debug_assertions)]
            self.check_data();
        }
    }

    /// Whether the frontend should serve reads in bursts.
    #[inline]
    pub fn has_direct_reads(&self) -> bool {
        self.env.facts.config.fast_paths.has(FastPath::DirectReads)
    }

    /// The clock that times the execution of commands.
    #[inline]
    pub fn execution_clock(&self) -> ExecutionClock {
        self.env.facts.config.execution_clock
    }

    /// Turns direct reads on or off while the core runs, so that a test can read one state on both
    /// paths. It is for cores that have started with all fast paths.
    #[cfg(feature = "marks")]
    pub fn allow_direct_reads(&mut self, is_allowed: bool) {
        let all = instruments::fast_paths::FastPaths::default();
        self.env.facts.config.fast_paths = if is_allowed { all } else { all.without(FastPath::DirectReads) };
    }

    /// A time slightly in the future, for which all nodes can still take a snapshot.
    pub fn next_point_in_time(&self, lead: Duration) -> Timestamp {
        let lead_ms = u64::try_from(lead.as_millis()).unwrap_or(u64::MAX);
        Timestamp::from_wall_ms(
            self.env.facts.now.wall_ms.max(self.env.clock.newest().wall_ms()).saturating_add(lead_ms),
        )
    }

    /// The number of a shard's tentative writes that were accepted by the time of a retained
    /// snapshot but are not in it.
    pub fn writes_missing_at(&self, shard: ShardId, at: Timestamp) -> u64 {
        let Some(PointInTimeSnapshot::Kept(kept)) = self.point_in_time_of(shard, at) else { return 0 };
        let held = self.tentative.taken_by(shard.group(), kept.at);
        kept.resolved_later + held as u64
    }

    /// The number of hints that this node accepted by this time and still holds.
    pub fn hints_missing_at(&self, at: Timestamp) -> u64 {
        self.tentative.hints_taken_by(at) as u64
    }

    /// The point-in-time snapshot of a local shard at this time.
    pub fn point_in_time_of(&self, shard: ShardId, at: Timestamp) -> Option<&PointInTimeSnapshot> {
        self.env
            .replicas
            .groups
            .get(&shard.group())?
            .points_in_time()
            .iter()
            .find(|snapshot| snapshot.at() == at)
    }

    /// What the local replica of a shard has for an archiver: about `max_bytes` of entries after a
    /// position.
    pub fn shard_log(
        &self,
        shard: ShardId,
        after: Option<LogPosition>,
        max_bytes: usize,
    ) -> Option<ShardLog> {
        let group = self.env.replicas.groups.get(&shard.group())?;
        let applied = group.log_position();
        let page =
            after.and_then(|after| self.env.archive.read(shard, group.machine(), applied, after, max_bytes));
        Some(ShardLog { shard, applied, page })
    }

    /// The memory of the entries that it keeps for archivers.
    pub fn archive_buffer_bytes(&self) -> u64 {
        self.env.archive.bytes()
    }

    /// Whether the node has caught up since its start. Ask the first worker.
    pub fn has_caught_up(&self) -> bool {
        self.readiness.is_caught_up()
            && self.siblings.reports()[1..].iter().all(|report| report.has_caught_up)
    }

    /// The number of groups in which the node has yet to catch up. Ask the first worker.
    pub fn catching_up(&self) -> usize {
        let siblings: usize = self.siblings.reports()[1..].iter().map(|report| report.catching_up).sum();
        self.readiness.groups_behind() + siblings
    }

    /// Whether enough nodes are reachable to change the metadata: a quorum of the group's voters,
    /// and half of the voting members. Every majority that [`Core::is_metadata_current`] counts
    /// then includes one of them.
    pub fn can_change_metadata(&self) -> bool {
        let env = &self.env;
        let geography = env.facts.routing.geography();
        let members = geography.voting_members().filter(|node| env.facts.answers(*node)).count();
        let has_quorum = env.facts.placement(GroupId::METADATA).is_some_and(|group| {
            group.now.voters.iter().filter(|voter| env.facts.answers(voter.node())).count()
                >= group.now.quorum()
        });
        has_quorum && 2 * members >= geography.active_voting_members()
    }

    /// Whether the metadata can be changed, and every reachable node has a copy at least as new as
    /// this node's.
    pub fn is_metadata_everywhere(&self) -> bool {
        is_everywhere(&self.env.facts) && self.can_change_metadata()
    }

    /// Why a group cannot be force-recovered. `None` if it can: it has no leader, and most of its
    /// voters are on unreachable nodes.
    pub fn why_not_recover(&self, id: GroupId) -> Option<String> {
        let name =
            id.shard().map_or_else(|| "the metadata group".to_owned(), |shard| format!("shard {shard}"));
        let Some(placement) = self.env.facts.placement(id) else {
            return Some(format!("{name} does not exist"));
        };
        let voters = &placement.now.voters;
        let answering = voters.iter().filter(|voter| self.env.facts.answers(voter.node())).count();
        (2 * answering > voters.len()).then(|| {
            format!("{name} is not lost: {answering} of its {} replicas are on reachable nodes", voters.len())
        })
    }

    /// Whether the cluster's version, as this node knows it, is older than this build supports.
    pub fn awaits_protocol(&self) -> bool {
        self.env.facts.routing.awaits_protocol()
    }

    /// The number of groups in which this node must vote before it is ready. Only the first worker
    /// knows the number for the whole node.
    pub fn taking_over(&self) -> usize {
        let siblings: usize = self.siblings.reports()[1..].iter().map(|report| report.taking_over).sum();
        self.readiness.missing_votes() + siblings
    }

    /// The memory limit in force at this node.
    pub fn memory_limit_bytes(&self) -> Option<u64> {
        self.env.memory.limit_bytes()
    }

    /// Why the node has that limit, or has none.
    pub fn memory_limit_source(&self) -> worker::memory::LimitSource {
        self.env.memory.limit().source
    }

    /// The cluster's stage of migration, as far as this worker knows.
    #[inline]
    pub fn migration(&self) -> Stage {
        self.env.facts.metadata.stage()
    }

    /// The workers of this node, and which one this is.
    pub fn layout(&self) -> Layout {
        self.env.facts.layout
    }

    /// Whether this worker's replica of a group sleeps.
    pub fn is_asleep(&self, id: GroupId) -> bool {
        self.timers.sleep().asleep().contains(id)
    }

    /// Whether a key may have changed after this time, based on the changes received so far. Later
    /// ones arrive as `Output::Changed`.
    pub fn has_changed_since(&self, key: &[u8], since: Timestamp) -> bool {
        self.tracking.has_changed_since(&self.env.facts, &self.env.replicas, key, since)
    }

    /// Whether `Output::Changed` has reported all changes of a shard up to this commit timestamp.
    pub fn knows_changes(&self, id: GroupId, up_to: Timestamp) -> bool {
        self.tracking.knows_changes(id, up_to)
    }

    /// Moves about `bytes` of data to new allocations. Returns where the pass continues, or `None`
    /// at its end.
    pub fn compact_memory(&mut self, cursor: CompactionCursor, bytes: usize) -> Option<CompactionCursor> {
        compact_memory(&mut self.env.replicas, &self.snapshots, cursor, bytes)
    }

    /// A captured state that is still in memory, with its group.
    pub fn point_in_time_in_memory(&self) -> Option<(GroupId, &CapturedState)> {
        self.backups.point_in_time_in_memory(&self.env.replicas)
    }

    /// Frees a captured state that the driver has written to this file.
    pub fn store_point_in_time(&mut self, group: GroupId, at: Timestamp, file: Arc<dyn StoredFile>) {
        if let Some(group) = self.env.replicas.all_groups_mut().find(|it| it.id() == group) {
            group.store_point_in_time(at, file, &mut self.env.remains);
        }
    }

    /// A key, by its stored name. `None` if this worker has no replica of its shard.
    pub fn replica_key<'a>(&'a self, key: &'a Bytes) -> Option<ReplicaKey<'a>> {
        replica_key(&self.env.facts, &self.env.replicas, &self.env.clock, &self.tentative, key)
    }

    /// Whether the copy is known to be the newest: the replica here serves as the leader, or a
    /// majority is reachable and no node has a newer one.
    pub fn is_metadata_current(&self) -> bool {
        is_metadata_current(&self.env.facts, &self.env.replicas)
    }

    /// Whether `node` is this node or a peer that is not silent.
    pub fn answers(&self, node: NodeId) -> bool {
        self.env.facts.answers(node)
    }

    /// The next replica moves, based on this node's view of the cluster.
    pub fn plan(&self) -> Vec<Planned> {
        self.planner.plan(&self.env.facts, &self.env.memory)
    }

    /// The time after which a silent node counts as lost.
    pub fn replace_after(&self) -> Duration {
        self.env.facts.replace_after()
    }

    /// The state of the nodes, as the first worker sees it.
    pub fn situation(&self) -> Situation {
        self.planner.situation(&self.env.facts, &self.env.memory)
    }

    /// Whether every member offers the next protocol version or its version is unknown.
    pub fn may_raise_version(&self) -> bool {
        may_raise_version(&self.env.facts)
    }

    /// The nodes whose voter of this worker's group waits for a rebuild that no leader can serve.
    pub fn rebuilding_voters(&self, id: GroupId) -> Vec<NodeId> {
        self.replica_changes.rebuilding_voters(&self.env.facts, &self.env.replicas, id)
    }

    /// Whether the latest revocation reached this node late.
    pub fn has_missed_revocation(&self) -> bool {
        self.revocations.has_missed_revocation()
    }

    /// The numbers of subscribers on all nodes, as last reported.
    pub fn subscriber_counts(&self) -> &SubscriberCounts {
        self.pubsub.subscriber_counts()
    }

    #[cfg(debug_assertions)]
    fn check_control_state(&self) {
        let env = &self.env;
        self.coordinator.check_invariants();
        self.reads.check_invariants();
        self.sequencer.check_invariants();
        self.participant.check_invariants();
        self.tentative.check_invariants();
        self.stable.check_invariants(&env.replicas.groups);
        self.watch_sources.check_invariants();
        self.eviction.check_invariants();
        self.pubsub.check_invariants();
        self.tracking.check_invariants();
        env.outputs.outbox.check_invariants();
        self.transfers.check_invariants();
        self.timers.check_invariants();
        self.mesh.check_invariants();
        env.health.check_invariants();
        self.wal.check_invariants(&env.facts, &env.replicas, &env.log, &env.outputs.jobs);
        self.agenda.check_invariants(&env.replicas);
        self.replica_changes.check_invariants(&env.replicas);
        env.memory.check_invariants(&mut env.replicas.groups.values().map(|group| group.growth()));
        for (id, group) in env.replicas.groups.iter() {
            assert!(group.id() == *id && env.facts.layout.has(*id), "group {id} is in the wrong place");
            assert!(!env.replicas.awaits_state(*id), "group {id} runs without its state");
            group.check_invariants();
        }
    }

    #[cfg(debug_assertions)]
    fn check_data(&self) {
        self.env.log.check_invariants();
        self.tentative.check_unresolved_writes();
        for group in self.env.replicas.groups.values() {
            group.replica_ref().check_log();
            if let Some(shard) = group.shard() {
                shard.check_invariants();
            }
        }
    }
}
