//! Collects a node's status and statistics.
//!
//! Each worker takes its own figures, so the parts are from different moments. The first worker's
//! are a whole status, to which the others add their replicas. Taking them visits no key.

use crate::core::Core;
use crate::inspect::info_stats::{InfoStats, WatchStats, mean};
use crate::members::protocol_version::offered_version;
use group::Group;
use group::quotas::budget_bytes;
use metadata::map::ShardPlacement;
use metadata::placement::Placement;
use proto::ids::{GroupId, NodeId, ReplicaId};
use proto::status::memory_parts::MemoryParts;
use proto::status::{
    BookkeepingStatus, GroupStatus, LargeSlot, LocalReadsStatus, LogStatus, MetadataPlacement, NodeStatus,
    RequestIdStatus, RoundTripStatus, ShardStatus, Status, TransferStatus,
};
use proto::time::Now;
use proto::values::database::Database;
use std::time::Duration;
use storage::log::Log;
use storage::state::ShardState;
use worker::status::BatchStats;

/// A copy of one worker's part of the status and statistics, which any thread can combine.
#[derive(Debug)]
pub struct CoreFigures {
    status: WorkerStatus,
    stats: InfoStats,
}

#[derive(Debug)]
enum WorkerStatus {
    First(Box<Status>),
    Further(Box<Addition>),
}

/// What a further worker adds to the fields of [`Status`] with the same names.
#[derive(Debug)]
struct Addition {
    ready: bool,
    rebuilding: usize,
    taking_over: usize,
    catching_up: usize,
    data_bytes: u64,
    memory: MemoryParts,
    weight_bytes: u64,
    unresolved_bytes: u64,
    keys: u64,
    requests_under_way: usize,
    unresolved: usize,
    hints: usize,
    bookkeeping: BookkeepingStatus,
    local_reads: LocalReadsStatus,
    batched_for_order: u64,
    transfers: Vec<TransferStatus>,
    shards: Vec<ShardStatus>,
    /// The size of the send window to each member, and the bytes in flight.
    windows: Vec<(NodeId, (usize, usize))>,
}

impl CoreFigures {
    /// The status and statistics of a node.
    ///
    /// # Panics
    /// Unless these are the figures of its workers, in their order.
    pub fn combine<'a>(workers: impl IntoIterator<Item = &'a CoreFigures>) -> (Status, InfoStats) {
        let add = |all, worker: &CoreFigures| match (all, &worker.status) {
            (None, WorkerStatus::First(status)) => Some((Status::clone(status), worker.stats)),
            (Some((status, stats)), WorkerStatus::Further(addition)) => {
                Some((addition.added_to(status), InfoStats::with(stats, worker.stats)))
            }
            _ => None,
        };
        let (mut status, stats) = workers.into_iter().fold(None, add).expect("the workers are in order");
        for node in &mut status.nodes {
            node.leads = status.shards.iter().filter(|shard| shard.leader == Some(node.id)).count();
        }
        (status, stats)
    }
}

impl Addition {
    fn added_to(&self, mut all: Status) -> Status {
        all.ready &= self.ready;
        all.rebuilding += self.rebuilding;
        all.taking_over += self.taking_over;
        all.catching_up += self.catching_up;
        all.data_bytes += self.data_bytes;
        all.memory = all.memory.with(self.memory);
        all.weight_bytes += self.weight_bytes;
        all.unresolved_bytes += self.unresolved_bytes;
        all.keys += self.keys;
        all.requests_under_way += self.requests_under_way;
        all.unresolved += self.unresolved;
        all.hints += self.hints;
        all.bookkeeping = all.bookkeeping.join(self.bookkeeping);
        all.local_reads.add(&self.local_reads);
        all.batched_for_order += self.batched_for_order;
        all.transfers.extend_from_slice(&self.transfers);
        for (id, (window_bytes, in_flight_bytes)) in &self.windows {
            let at = all.nodes.binary_search_by_key(&id.0, |node| node.id).ok();
            if let Some(link) = at.and_then(|at| all.nodes[at].round_trip.as_mut()) {
                link.window_bytes += *window_bytes as u64;
                link.in_flight_bytes += *in_flight_bytes as u64;
            }
        }
        for shard in &self.shards {
            all.shards[shard.shard as usize].clone_from(shard);
        }
        all
    }
}

impl Core {
    /// This worker's current figures.
    pub fn figures(&self, now: Now) -> CoreFigures {
        let env = &self.env;
        let taking_over = self.readiness.missing_votes();
        let catching_up = self.readiness.groups_behind();
        let own = env.facts.routing.map().shards.iter().filter(|it| env.facts.layout.has(it.shard.group()));
        let members = env.facts.metadata.members.keys();
        let status = if env.facts.layout.is_first() {
            WorkerStatus::First(Box::new(Status { taking_over, catching_up, ..self.status(now) }))
        } else {
            WorkerStatus::Further(Box::new(Addition {
                ready: self.readiness.are_replicas_ready(&env.replicas),
                rebuilding: env.replicas.rebuilding.len(),
                taking_over,
                catching_up,
                data_bytes: self.allocated_bytes() + self.unresolved_bytes(),
                memory: self.memory_parts(),
                weight_bytes: env.replicas.data_bytes(),
                unresolved_bytes: self.unresolved_bytes(),
                keys: self.keys(),
                requests_under_way: self.coordinator.in_progress(),
                unresolved: self.held_operations(),
                hints: self.held_hints(),
                bookkeeping: self.bookkeeping(),
                local_reads: env.local_reads.status(&env.replicas, now.mono),
                batched_for_order: self.coordinator.stats().batched_for_order,
                transfers: self.transfers.streams().in_progress(now.mono),
                shards: own.map(|placement| self.shard_status(placement)).collect(),
                windows: members.map(|node| (*node, env.outputs.outbox.window_usage(*node))).collect(),
            }))
        };
        CoreFigures { status, stats: self.info_stats(now) }
    }

    /// This worker's part of the statistics.
    pub(crate) fn info_stats(&self, now: Now) -> InfoStats {
        let env = &self.env;
        let groups = || env.replicas.groups.values();
        let coordinator = &self.coordinator;
        let shards = || groups().filter_map(|group| group.shard());
        let mut expiring_keys = 0;
        let mut sum_ms = 0;
        let mut numbered_keys = [(0, 0); 16];
        for shard in shards() {
            let (count, sum) = shard.state().expiries();
            expiring_keys += count as u64;
            sum_ms += sum;
            for ((keys, expiring), database) in numbered_keys.iter_mut().zip(Database::numbered()) {
                *keys += shard.state().len_in(database);
                *expiring += shard.state().expiring_in(database);
            }
        }
        InfoStats {
            superseded_writes: env.leader_counts.superseded_writes,
            step_downs: coordinator.stats().step_downs,
            oldest_unresolved: self.tentative.oldest_since().map_or(Duration::ZERO, |since| now.mono - since),
            delayed_replies: self.tentative.delayed_replies() as u64,
            ordered_keys: coordinator.stats().ordered_keys,
            passed_weak_writes: coordinator.stats().passed_weak_writes,
            log_memory_bytes: env.replicas.tail_bytes() as u64,
            lazy_free_bytes: env.remains.bytes(),
            upload_bytes: shards().map(|shard| shard.uploads().bytes()).sum(),
            parcel_bytes: env.outputs.outbox.parcel_bytes() as u64,
            replay_work: self.snapshots.replay_work(&env.replicas.groups),
            outgoing_snapshots: self.transfers.streams().outgoing_count() as u64,
            waiting_snapshots: self.transfers.waiting() as u64,
            independent_reply_spans: shards()
                .map(|shard| shard.independent_spans() as u64)
                .max()
                .unwrap_or(0),
            lookups: coordinator.stats().lookups,
            batches: self.batch_stats(),
            work: env.work,
            watches: self.watch_stats(),
            expired_keys: env.leader_counts.expired_keys,
            evicted_keys: env.leader_counts.evicted_keys,
            dropped_replies: env.leader_counts.dropped_replies,
            expiring_keys,
            mean_ttl_ms: mean(sum_ms, expiring_keys).saturating_sub(now.wall_ms),
            waiting_clients: coordinator.waiting_clients(),
            subscriptions: self.pubsub.channels_and_patterns(),
            numbered_keys,
            linked_nodes: self.mesh.linked().len(),
            messages_sent: env.outputs.outbox.sent(),
            messages_received: self.mesh.messages_received(),
            snapshot_bytes_received: self.snapshot_bytes_received(),
        }
    }

    /// The bookkeeping of all local replicas.
    fn bookkeeping(&self) -> BookkeepingStatus {
        let all = self.env.replicas.groups.values().filter_map(group_bookkeeping);
        all.fold(BookkeepingStatus::default(), BookkeepingStatus::join)
    }

    /// Keys of all local replicas.
    pub fn keys(&self) -> u64 {
        self.env.replicas.groups.values().map(group_keys).sum()
    }

    /// The status, without the parts that the driver adds.
    pub fn status(&self, now: Now) -> Status {
        let env = &self.env;
        let statistics = env.log.as_owned().map(Log::statistics).unwrap_or_default();
        Status {
            cluster: env.facts.config.identity.cluster.to_string(),
            node: env.facts.me.0,
            incarnation: env.facts.config.identity.incarnation.0,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            protocol: env.facts.metadata.protocol(),
            supported_protocol: env.facts.config.speaks,
            holds_upgrade: env.facts.config.holds_upgrade,
            cores: env.facts.layout.count(),
            ready: self.is_ready(),
            stopping: self.shutdown.is_stopping(),
            nodes: env.facts.metadata.members.keys().map(|node| self.node_status(*node, now)).collect(),
            shards: env
                .facts
                .routing
                .map()
                .shards
                .iter()
                .map(|placement| self.shard_status(placement))
                .collect(),
            metadata: env.replicas.groups.get(&GroupId::METADATA).map(|group| self.group_status(group)),
            metadata_placement: self.metadata_placement(),
            rebuilding: env.replicas.rebuilding.len(),
            taking_over: self.taking_over(),
            catching_up: self.catching_up(),
            outdated_users_on: numbers(
                self.revocations.members_with_outdated_users(&env.facts, &env.outputs.outbox),
            ),
            data_bytes: self.allocated_bytes() + self.unresolved_bytes(),
            memory: self.memory_parts(),
            weight_bytes: env.replicas.data_bytes(),
            unresolved_bytes: self.unresolved_bytes(),
            bookkeeping_budget_bytes: budget_bytes(&env.facts.config, env.memory.limit_bytes()),
            bookkeeping: self.bookkeeping(),
            stable_reads: self.stable_reads().into(),
            local_reads: env.local_reads.status(&env.replicas, now.mono),
            batched_for_order: self.coordinator.stats().batched_for_order,
            migration: env.facts.metadata.stage(),
            archive: self.archive_status(),
            time_ahead_ms: env.facts.time.ahead_of_clock_ms(),
            memory_limit_bytes: env.memory.limit_bytes(),
            memory_limit_source: self.memory_limit_source().name().to_owned(),
            can_evict: env.memory.can_evict(),
            needed_bytes: env.memory.nodes().needed_bytes(),
            paused_learners: env.memory.nodes().paused_count() as u64,
            keys: self.keys(),
            requests_under_way: self.coordinator.in_progress(),
            unresolved: self.held_operations(),
            hints: self.held_hints(),
            disk_free_bytes: env.facts.disk_health.free_bytes(),
            disk: match &env.facts.disk_health {
                disk_health if disk_health.is_out() => "out",
                disk_health if disk_health.is_low() => "low",
                disk_health if disk_health.is_stalled() => "stalled",
                _ => "ok",
            }
            .to_owned(),
            clock: match &env.facts.time {
                time if time.is_own_wrong() => "wrong",
                time if time.is_disputed() => "disputed",
                _ => "ok",
            }
            .to_owned(),
            log: LogStatus {
                batches: statistics.batches,
                syncs: statistics.syncs,
                written_bytes: statistics.bytes,
                disk_bytes: env.log.disk_bytes(),
                segments: statistics.segments,
            },
            health: env.health.status(&env.outputs.outbox, &env.facts),
            transfers: self.transfers.streams().in_progress(now.mono),
            moves_paused: metadata::moves::is_paused(&env.facts.metadata),
            replication_factor: env.facts.metadata.map.replication_factor as usize,
            leader_regions: env.facts.routing.geography().leader_regions().to_vec(),
            replace_after_ms: u64::try_from(env.facts.replace_after().as_millis()).unwrap_or(u64::MAX),
            faults: Default::default(),
            delays: Default::default(),
            conflict_file: Default::default(),
            process: Default::default(),
            security: Default::default(),
        }
    }

    fn node_status(&self, id: NodeId, now: Now) -> NodeStatus {
        let env = &self.env;
        let member = &env.facts.metadata.members[&id];
        let heard = env.facts.peers.get(id, now.mono);
        let (state, heard_ms_ago, hears) = if id == env.facts.me {
            let state = if self.shutdown.is_stopping() { "stopping" } else { "up" };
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
        let leads = |placement: &&ShardPlacement| self.known_leader(placement.shard.group()) == Some(id);
        let membership = &env.facts.metadata.membership;
        let has = |placement: &&Placement| placement.on(id).is_some() || placement.now.on(id).is_some();
        NodeStatus {
            id: id.0,
            resp: member.resp.to_string(),
            http: member.http.to_string(),
            peer: member.peer.to_string(),
            incarnation: member.incarnation.0,
            newest_protocol: if id == env.facts.me {
                Some(offered_version(&env.facts))
            } else {
                env.facts.peers.speaks(id)
            },
            state: state.to_owned(),
            heard_ms_ago,
            round_trip: if state == "silent" { None } else { self.round_trip_status(id) },
            slow: env.outputs.outbox.standings().slowness(id).is_some(),
            slowness: env.health.slowness_of(id),
            fsync_us: env.health.fsync_us_of(id),
            is_deaf: env.facts.peers.is_deaf(id),
            is_link_lossy: self.mesh.is_lossy(id),
            hears: hears.into_iter().map(|(node, ms)| (node.0, ms)).collect(),
            via: via.map(|hop| hop.0),
            leads: env.facts.routing.map().shards.iter().filter(leads).count(),
            replicas: membership.groups.values().filter(has).count(),
            leaving: match id {
                _ if membership.removed.contains(&id) => "removed",
                _ if membership.draining.contains(&id) => "drains",
                _ => "no",
            }
            .to_owned(),
            replaced_by: env
                .facts
                .metadata
                .sharing_address(id)
                .find(|new| !env.facts.answers(id) && env.facts.answers(*new))
                .map(|new| new.0),
            zone: membership.zones.get(&id).cloned(),
            region: Some(env.facts.metadata.regions.of(id).to_owned()).filter(|name| !name.is_empty()),
            may_vote: env.facts.routing.geography().may_vote(id),
            clock_ahead_ms: env.facts.time.ahead_ms(id),
        }
    }

    fn shard_status(&self, placement: &ShardPlacement) -> ShardStatus {
        let replica_set = self.env.facts.placement(placement.shard.group());
        let nodes = |replicas: &[ReplicaId]| replicas.iter().map(|replica| replica.node().0).collect();
        ShardStatus {
            learners: replica_set.map(|replica_set| nodes(&replica_set.now.learners)).unwrap_or_default(),
            next: replica_set.and_then(|it| it.next.as_ref()).map(|next| nodes(&next.voters)),
            shard: placement.shard.0,
            first_slot: placement.first_slot.0,
            last_slot: placement.last_slot.0,
            replicas: numbers(placement.replicas.iter().copied()),
            leader: self.known_leader(placement.shard.group()).map(|leader| leader.0),
            rebuilding: self.env.replicas.rebuilding.contains(placement.shard.group()),
            local: self
                .env
                .replicas
                .groups
                .get(&placement.shard.group())
                .or_else(|| {
                    self.env.replicas.reloading.groups().find(|it| it.id() == placement.shard.group())
                })
                .map(|group| self.group_status(group)),
        }
    }

    /// A restore notes its time by the wall clock.
    fn archive_status(&self) -> Option<proto::status::archive::ArchiveStatus> {
        let facts = &self.env.facts;
        let clock_ms = facts.now.wall_ms.saturating_add_signed(-facts.time.ahead_of_clock_ms().unwrap_or(0));
        facts.metadata.archive().status(clock_ms / 1_000)
    }

    fn metadata_placement(&self) -> MetadataPlacement {
        let replicas = self.env.facts.placement(GroupId::METADATA).map(|placement| &placement.now);
        MetadataPlacement {
            replicas: replicas.iter().flat_map(|it| it.iter()).map(|replica| replica.node().0).collect(),
            learners: replicas.iter().flat_map(|it| &it.learners).map(|learner| learner.node().0).collect(),
            leader: self.known_leader(GroupId::METADATA).map(|leader| leader.0),
        }
    }

    /// The round trip to a peer, with this worker's send window.
    fn round_trip_status(&self, id: NodeId) -> Option<RoundTripStatus> {
        let round_trip = self.env.outputs.outbox.round_trips().of(id)?;
        let us = |span: Duration| u64::try_from(span.as_micros()).unwrap_or(u64::MAX);
        let (window_bytes, in_flight_bytes) = self.env.outputs.outbox.window_usage(id);
        Some(RoundTripStatus {
            min_us: us(round_trip.minimum()),
            mean_us: us(round_trip.mean),
            deviation_us: us(round_trip.deviation),
            window_bytes: window_bytes as u64,
            in_flight_bytes: in_flight_bytes as u64,
        })
    }

    fn group_status(&self, group: &Group) -> GroupStatus {
        let shard = group.shard();
        let view = group.view();
        let ids = shard.map(|shard| shard.dedup().ids());
        GroupStatus {
            group: group.id().0,
            term: view.term.0,
            leader: (view.leader.0 != 0).then_some(view.leader.node().0),
            migration: shard.map(|shard| shard.migration()).filter(|stage| stage.0 > 0),
            committed: view.committed.0,
            applied: view.applied.0,
            lag: view.committed.0.saturating_sub(view.applied.0),
            last: view.last.0,
            last_term: group.replica_ref().last_term().0,
            applied_at_ms: group.machine().last().wall_ms(),
            snapshot: self.snapshots.durable(group.id()).0,
            keys: group_keys(group),
            data_bytes: group.machine().allocated_bytes(),
            weight_bytes: group.machine().bytes(),
            large_slot: shard.and_then(|it| large_slot(it.state(), self.env.memory.limit_bytes())),
            request_ids: ids.filter(|ids| !ids.is_empty()).map(|ids| RequestIdStatus {
                bytes: ids.bytes(),
                is_full: ids.is_full(),
                early_drop_age_ms: ids.early_drop_age_ms(self.env.facts.now.wall_ms),
                has_missed_retry: ids.has_missed_retry(self.env.facts.now.wall_ms),
            }),
            bookkeeping: group_bookkeeping(group),
        }
    }

    fn memory_parts(&self) -> MemoryParts {
        let own = MemoryParts { unresolved_writes: self.unresolved_bytes(), ..MemoryParts::default() };
        self.env
            .replicas
            .groups
            .values()
            .map(|group| group.machine().memory_parts())
            .fold(own, MemoryParts::with)
    }

    /// This worker's counts.
    fn batch_stats(&self) -> BatchStats {
        BatchStats {
            returns: self.coordinator.stats().returns,
            held: self.coordinator.returned_requests() as u64,
            lock_wait: self.env.leader_counts.lock_wait,
            ..self.sequencer.with_sizes(self.env.batch_stats)
        }
    }

    fn watch_stats(&self) -> WatchStats {
        let histories =
            || self.env.replicas.groups.values().filter_map(|group| group.machine().change_history());
        let usage = self.coordinator.watch_usage();
        WatchStats {
            history_bytes: histories().map(|history| history.bytes()).sum(),
            backlog_bytes: histories().map(|history| history.backlog_bytes()).sum(),
            scopes: histories().map(|history| history.scope_count() as u64).sum(),
            pulls: usage.pulls as u64,
            buffer_bytes: usage.buffer_bytes as u64,
            waiting: usage.waiting as u64,
        }
    }
}

fn numbers(nodes: impl IntoIterator<Item = NodeId>) -> Vec<u64> {
    nodes.into_iter().map(|node| node.0).collect()
}

/// Only the slots of a large shard are read, so that a status usually reads none.
fn large_slot(state: &ShardState, memory_limit_bytes: Option<u64>) -> Option<LargeSlot> {
    if state.allocated_bytes() < memory_limit_bytes? / 2 {
        return None;
    }
    let (slot, content) = state.dominant_slot()?;
    let mut databases = Database::numbered().filter(|it| *it != Database::SCRIPTS);
    let database = databases.find(|it| it.slot() == Some(slot) && content.tagged_len() > 0);
    Some(LargeSlot { slot: slot.0, database: database.map(Database::number) })
}

fn group_bookkeeping(group: &Group) -> Option<BookkeepingStatus> {
    let shard = group.shard()?;
    Some(BookkeepingStatus {
        quota: shard.quota()?.quota,
        used: shard.bookkeeping(),
        false_match_rates: shard.false_match_rates(),
    })
}

fn group_keys(group: &Group) -> u64 {
    group.shard().map_or(0, |shard| shard.state().len() as u64)
}
