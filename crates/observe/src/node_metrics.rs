//! The metrics that are read from the node's status and from the process at each scrape.

use crate::archive_reports::{ArchiveReport, ArchiveReports};
use crate::batch_metrics::BatchMetrics;
use crate::local_read_metrics::LocalReadMetrics;
use node::InfoStats;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use proto::status::{BookkeepingStatus, RoundTripStatus, ShardStatus, Status};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use worker::levels::StableStatus;

/// A name, its description, and how to read its value.
type Reading = (&'static str, &'static str, fn(&Status, &InfoStats) -> u64);

const GAUGES: [Reading; 38] = [
    ("ready", "1 if this node can serve every shard, as `/readyz` reports, else 0", |status, _| {
        u64::from(status.ready && !status.stopping)
    }),
    ("shards", "Shards of the cluster", |status, _| status.shards.len() as u64),
    ("shards_without_leader", "Shards for which this node knows no leader", |status, _| {
        count(status, |shard| shard.leader.is_none())
    }),
    (
        "shards_under_replicated",
        "Shards with fewer voters that this node can reach than the replication factor, or than the members if there are fewer",
        |status, _| count(status, |shard| is_under_replicated(status, shard)),
    ),
    ("leaderships", "Shards that this node leads", |status, _| {
        count(status, |shard| shard.leader == Some(status.node))
    }),
    ("replica_moves", "Shards whose replicas are moving", |status, _| {
        count(status, |shard| shard.next.is_some())
    }),
    (
        "keys",
        "Keys in the shards that this node leads; the sum over all nodes is the cluster's",
        |status, _| {
            let led = status.shards.iter().filter(|shard| shard.leader == Some(status.node));
            led.filter_map(|shard| shard.local.as_ref()).map(|local| local.keys).sum()
        },
    ),
    ("applied_entries", "Sum of the applied log indexes of this node's replicas of shards", |status, _| {
        status.shards.iter().filter_map(|shard| shard.local.as_ref()).map(|local| local.applied).sum()
    }),
    ("memory_limit_bytes", "The limit for `quartet_state_bytes`; 0 if there is none", |status, _| {
        status.memory_limit_bytes.unwrap_or(0)
    }),
    (
        "state_weight_bytes",
        "Weight of this node's replicas, by which it plans its disk space",
        |status, _| status.weight_bytes,
    ),
    ("lazy_free_bytes", "Memory of deleted data that is not yet freed", |_, stats| stats.lazy_free_bytes),
    (
        "upload_bytes",
        "Chunks of large values that this node's replicas have received and no write has used yet; part of `quartet_state_bytes`",
        |_, stats| stats.upload_bytes,
    ),
    (
        "large_reply_bytes",
        "Replies above 8 MiB that other nodes have yet to fetch from this node",
        |_, stats| stats.parcel_bytes,
    ),
    (
        "replay_work_seconds",
        "Estimated time that a restart would spend on slow commands that no snapshot contains yet",
        |_, stats| stats.replay_work.as_secs(),
    ),
    (
        "unresolved_write_bytes",
        "Memory of this node's unresolved writes and hints, and of the values that they renew; part of `quartet_state_bytes`",
        |status, _| status.unresolved_bytes,
    ),
    (
        "bookkeeping_budget_bytes",
        "Memory that this node allows for the bookkeeping of all shards; the smallest budget of all nodes applies",
        |status, _| status.bookkeeping_budget_bytes,
    ),
    (
        "request_id_bytes",
        "Memory of this node's replicas for request IDs and their replies; part of `quartet_state_bytes`",
        |status, _| {
            status.shards.iter().filter_map(|shard| Some(shard.local.as_ref()?.request_ids?.bytes)).sum()
        },
    ),
    (
        "independent_reply_spans",
        "Periods in which a shard's replies depended on no tentative write; the most that one of this node's replicas remembers",
        |_, stats| stats.independent_reply_spans,
    ),
    ("migrating", "1 while the cluster is the target of a migration, else 0", |status, _| {
        u64::from(status.migration.is_migrating())
    }),
    (
        "paused_learners",
        "Learners that accept no entries, because this node's shards exceed its memory limit",
        |status, _| status.paused_learners,
    ),
    ("can_evict", "1 if this node can stay below its memory limit by evicting keys, else 0", |status, _| {
        u64::from(status.can_evict)
    }),
    ("disk_free_bytes", "Free bytes on the disk of the data directory", |status, _| {
        status.disk_free_bytes.unwrap_or(0)
    }),
    (
        "oldest_unresolved_write_seconds",
        "How long this node has held its oldest unresolved causal or eventual write; 0 if there is none",
        |_, stats| stats.oldest_unresolved.as_secs(),
    ),
    (
        "delayed_replies",
        "Replies to forwarded causal writes that wait for those writes to reach other replicas",
        |_, stats| stats.delayed_replies,
    ),
    (
        "ordered_keys",
        "Keys with unresolved weak writes of this node, which its strong requests follow",
        |_, stats| stats.ordered_keys,
    ),
    ("log_memory_bytes", "Log entries in memory, including those kept for lagging followers", |_, stats| {
        stats.log_memory_bytes
    }),
    (
        "snapshots_waiting",
        "Replicas of this node that wait for their turn to fetch a snapshot",
        |_, stats| stats.waiting_snapshots,
    ),
    ("snapshots_outgoing", "Snapshots that this node is sending to other nodes", |_, stats| {
        stats.outgoing_snapshots
    }),
    (
        "stable_reads",
        "1 if this node serves causal requests from a stable state that all its shards have reached, else 0",
        |status, _| u64::from(status.stable_reads.status == StableStatus::On.name()),
    ),
    (
        "stable_cut_age_milliseconds",
        "Age of the stable state; it also grows while nothing is written",
        |status, _| status.stable_reads.age_ms,
    ),
    (
        "stable_cut_lag_milliseconds",
        "How far the stable state is behind the newest entry of this node's shards",
        |status, _| status.stable_reads.lag_ms,
    ),
    ("stable_image_bytes", "Memory of the earlier versions of keys that stable reads need", |status, _| {
        status.stable_reads.version_bytes
    }),
    ("watch_history_bytes", "Memory of the change histories in this node's replicas", |_, stats| {
        stats.watches.history_bytes
    }),
    (
        "watch_backlog_bytes",
        "Memory of the changes that those have dropped, and keep for a few seconds",
        |_, stats| stats.watches.backlog_bytes,
    ),
    (
        "watch_scopes",
        "Watched keys and prefixes that this node's replicas record, counted once for each shard",
        |_, stats| stats.watches.scopes,
    ),
    (
        "watch_pulls",
        "Watched keys and prefixes that this node follows for its clients, counted once for each shard",
        |_, stats| stats.watches.pulls,
    ),
    ("watch_buffer_bytes", "Memory of the changes that this node buffers for its watchers", |_, stats| {
        stats.watches.buffer_bytes
    }),
    ("watches_waiting", "Watches that wait for their turn to start", |_, stats| stats.watches.waiting),
];

const COUNTERS: [Reading; 12] = [
    (
        "group_pumps",
        "Times that a replica on this node processed its pending proposals, reads and Raft work",
        |_, stats| stats.work.pumps,
    ),
    (
        "forwarded_writes",
        "Messages with strong writes that this node received from coordinators, including itself; merged writes count once",
        |_, stats| stats.work.forwarded_writes,
    ),
    (
        "peer_frames_received",
        "Frames that other nodes sent to this one, each with any number of messages",
        |_, stats| stats.work.frames,
    ),
    (
        "passed_weak_writes",
        "Strong requests that went ahead of a weak write, because it was not resolved in time",
        |_, stats| stats.passed_weak_writes,
    ),
    ("keyspace_hits", "Keys that this node's clients looked up and found", |_, stats| stats.lookups.hits),
    ("keyspace_misses", "Keys that this node's clients looked up and did not find", |_, stats| {
        stats.lookups.misses
    }),
    ("evicted_keys", "Keys that were evicted in shards while this node led them", |_, stats| {
        stats.evicted_keys
    }),
    ("expired_keys", "Keys that expired in shards while this node led them", |_, stats| stats.expired_keys),
    (
        "superseded_writes",
        "Causal and eventual writes that lost a conflict in shards while this node led them",
        |_, stats| stats.superseded_writes,
    ),
    (
        "dropped_replies",
        "Replies of idempotent writes that shards dropped for lack of room while this node led them",
        |_, stats| stats.dropped_replies,
    ),
    ("ladder_step_downs", "Times that a request fell back to the next level of its ladder", |_, stats| {
        stats.step_downs
    }),
    (
        "stable_restarts",
        "Times that this node dropped its stable state, because it had stood still or needed too much memory",
        |status, _| status.stable_reads.restarts,
    ),
];

/// A name, its description, and how to read its value for each peer that is not silent.
type PeerReading = (&'static str, &'static str, fn(&RoundTripStatus) -> f64);

const PEER_GAUGES: [PeerReading; 5] = [
    ("peer_round_trip_seconds", "Mean round trip to the node `peer`, including queues", |link| {
        seconds(link.mean_us)
    }),
    ("peer_round_trip_min_seconds", "Shortest recent round trip to the node `peer`", |link| {
        seconds(link.min_us)
    }),
    ("peer_round_trip_deviation_seconds", "Mean deviation of the round trip to the node `peer`", |link| {
        seconds(link.deviation_us)
    }),
    (
        "peer_window_bytes",
        "Bytes in flight to the node `peer` above which backlogs and snapshots wait",
        |link| link.window_bytes as f64,
    ),
    ("peer_in_flight_bytes", "Bytes sent to the node `peer` that are not known to have arrived", |link| {
        link.in_flight_bytes as f64
    }),
];

fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

fn count(status: &Status, is_counted: impl Fn(&ShardStatus) -> bool) -> u64 {
    status.shards.iter().filter(|shard| is_counted(shard)).count() as u64
}

fn is_under_replicated(status: &Status, shard: &ShardStatus) -> bool {
    let members = status
        .nodes
        .iter()
        .filter(|node| node.may_vote && node.leaving != "removed" && node.replaced_by.is_none());
    let up = status.nodes.iter().filter(|node| node.responds());
    let voters = up.filter(|node| shard.replicas.contains(&node.id) && !shard.learners.contains(&node.id));
    voters.count() < members.count().min(status.replication_factor)
}

/// The resources that the process uses.
#[derive(Clone, Copy, Debug, Default)]
pub struct Process {
    /// Resident memory.
    pub resident_bytes: u64,
    /// Completed passes of memory compaction.
    pub compactions: u64,
    /// CPU time in user and kernel mode.
    pub cpu_s: f64,
    /// Open file descriptors.
    pub open_files: u64,
    /// Their limit.
    pub max_open_files: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DiskLabels {
    state: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PartLabels {
    part: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FilterLabels {
    filter: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PeerLabels {
    peer: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RegionLabels {
    peer: u64,
    region: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BuildLabels {
    version: &'static str,
}

/// One gauge for each of `GAUGES`. An array of this length has no default.
#[derive(Debug)]
struct Gauges([Gauge; GAUGES.len()]);

impl Default for Gauges {
    fn default() -> Gauges {
        Gauges(std::array::from_fn(|_| Gauge::default()))
    }
}

/// A part of [`Metrics`](crate::metrics::Metrics).
#[derive(Debug, Default)]
pub struct NodeMetrics {
    gauges: Gauges,
    counters: [Counter; COUNTERS.len()],
    peer_gauges: [Family<PeerLabels, Gauge<f64, AtomicU64>>; PEER_GAUGES.len()],
    regions: Family<RegionLabels, Gauge>,
    batches: BatchMetrics,
    local_reads: LocalReadMetrics,
    disk_state: Family<DiskLabels, Gauge>,
    bookkeeping_bytes: Family<PartLabels, Gauge>,
    quota_bytes: Family<PartLabels, Gauge>,
    false_match_rate: Family<FilterLabels, Gauge<f64, AtomicU64>>,
    build: Family<BuildLabels, Gauge>,
    start_time_s: Gauge,
    last_backup_s: Gauge,
    restorable_s: Gauge,
    /// The time of the latest backup that is no archive.
    backed_up_s: Gauge,
    archive_reports: Arc<Mutex<ArchiveReports>>,
    archive_buffer_bytes: Gauge,
    /// The Unix time up to which a migration has applied its source's writes.
    migrated_ms: Gauge,
    migration_lag_ms: Gauge,
    resident_bytes: Gauge,
    compactions: Counter,
    cpu_s: Counter<f64, AtomicU64>,
    open_files: Gauge,
    max_open_files: Gauge,
}

fn set(gauge: &Gauge, value: u64) {
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
}

impl NodeMetrics {
    pub(crate) fn register(&self, r: &mut Registry) {
        for ((name, help, _), gauge) in GAUGES.iter().zip(&self.gauges.0) {
            r.register(*name, *help, gauge.clone());
        }
        for ((name, help, _), counter) in COUNTERS.iter().zip(&self.counters) {
            r.register(*name, *help, counter.clone());
        }
        for ((name, help, _), family) in PEER_GAUGES.iter().zip(&self.peer_gauges) {
            r.register(*name, *help, family.clone());
        }
        let help = "For each member `peer` that has a `region`: 1 if that region votes, and otherwise 0";
        r.register("peer_region_votes", help, self.regions.clone());
        self.batches.register(r);
        self.local_reads.register(r);
        let help = "1 for the current `state` of the data directory's disk: ok, low, out or stalled";
        r.register("disk_state", help, self.disk_state.clone());
        self.set_disk_state("ok");
        let help = "Memory of this node's replicas for bookkeeping, by `part`: histories, replies or filters";
        r.register("bookkeeping_bytes", help, self.bookkeeping_bytes.clone());
        let help = "The sum of these replicas' quotas for each `part`";
        r.register("bookkeeping_quota_bytes", help, self.quota_bytes.clone());
        let help = "Highest probability that a `filter` of this node's replicas matches by mistake: \
                    for origins that were out of contact, for hints, or for clients with a new request ID";
        r.register("false_match_rate", help, self.false_match_rate.clone());
        self.set_bookkeeping(&BookkeepingStatus::default());
        r.register("build_info", "Always 1, with the `version` of the binary", self.build.clone());
        r.register("start_time_seconds", "Unix time at which the node started", self.start_time_s.clone());
        let help = "Unix time of the latest backup that completed while this process ran; 0 if there is none";
        r.register("last_backup_timestamp_seconds", help, self.last_backup_s.clone());
        let help = "Unix time up to which an archive can be restored; 0 if no archiver has reported one to this process, or the archive is gone";
        r.register("restorable_timestamp_seconds", help, self.restorable_s.clone());
        let help = "Memory of the applied entries that archivers had yet to read, at the latest call of one";
        r.register("archive_buffer_bytes", help, self.archive_buffer_bytes.clone());
        let help = "How far a migration is at most behind its source; 0 if there is none";
        r.register("migration_lag_milliseconds", help, self.migration_lag_ms.clone());
        r.register("resident_memory_bytes", "Resident memory of the process", self.resident_bytes.clone());
        r.register(
            "memory_compactions",
            "Passes in which a worker has moved its data, so that freed memory can be returned",
            self.compactions.clone(),
        );
        r.register("cpu_seconds", "CPU time of the process", self.cpu_s.clone());
        r.register("open_files", "Open file descriptors of the process", self.open_files.clone());
        r.register("max_open_files", "The limit for open file descriptors", self.max_open_files.clone());
    }

    /// Records the version of the binary, and the Unix time of the start.
    pub fn started(&self, version: &'static str, at_s: u64) {
        self.build.get_or_create(&BuildLabels { version }).set(1);
        set(&self.start_time_s, at_s);
    }

    /// Records a complete backup of the state at this Unix time.
    pub fn backed_up(&self, at_s: u64) {
        set(&self.backed_up_s, at_s.max(self.backed_up_s.get().unsigned_abs()));
        self.update_last_backup();
    }

    /// Records the call of an archiver.
    pub fn archived(&self, report: ArchiveReport, buffer_bytes: u64) {
        let mut reports = self.archive_reports.lock().unwrap_or_else(PoisonError::into_inner);
        reports.add(report);
        set(&self.restorable_s, reports.restorable_s().unwrap_or(0));
        set(&self.archive_buffer_bytes, buffer_bytes);
        self.update_last_backup();
    }

    /// An archive counts as a backup of its restorable time.
    fn update_last_backup(&self) {
        self.last_backup_s.set(self.backed_up_s.get().max(self.restorable_s.get()));
    }

    /// What archivers have reported.
    pub fn archive_reports(&self) -> ArchiveReports {
        *self.archive_reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a migration has applied its source's writes up to this Unix time.
    pub fn migrated_up_to(&self, at_ms: u64) {
        set(&self.migrated_ms, at_ms);
    }

    /// Computes the lag of a migration in progress. It grows while nothing is reported.
    pub fn update_migration_lag(&self, stage: proto::log::migration::Stage, now_ms: u64) -> Option<u64> {
        let lag_ms = stage
            .is_migrating()
            .then(|| now_ms.saturating_sub(self.migrated_ms.get().unsigned_abs().max(stage.0)));
        set(&self.migration_lag_ms, lag_ms.unwrap_or(0));
        lag_ms
    }

    /// The Unix time of the start.
    pub fn started_at_s(&self) -> u64 {
        self.start_time_s.get().unsigned_abs()
    }

    /// The Unix time of the latest backup that completed since the start.
    pub fn backed_up_at_s(&self) -> Option<u64> {
        Some(self.last_backup_s.get().unsigned_abs()).filter(|at_s| *at_s > 0)
    }

    /// Takes the values of the node.
    pub fn update(&self, status: &Status, stats: &InfoStats) {
        for ((_, _, read), gauge) in GAUGES.iter().zip(&self.gauges.0) {
            set(gauge, read(status, stats));
        }
        for ((_, _, read), counter) in COUNTERS.iter().zip(&self.counters) {
            counter.inc_by(read(status, stats).saturating_sub(counter.get()));
        }
        for family in &self.peer_gauges {
            family.clear();
        }
        for (peer, link) in status.nodes.iter().filter_map(|node| Some((node.id, node.round_trip?))) {
            self.update_peer(peer, &link);
        }
        self.regions.clear();
        for node in &status.nodes {
            if let Some(region) = &node.region {
                self.update_region(node.id, region, node.may_vote);
            }
        }
        self.batches.update(&stats.batches);
        self.local_reads.update(&status.local_reads);
        self.set_disk_state(&status.disk);
        self.set_bookkeeping(&status.bookkeeping);
    }

    /// Takes the values of a peer that has asked for read leases.
    pub fn update_holder(&self, holder: &proto::status::HolderStatus) {
        self.local_reads.update_holder(holder);
    }

    /// Takes the values of the link to a peer.
    pub fn update_peer(&self, peer: u64, link: &RoundTripStatus) {
        for ((_, _, read), family) in PEER_GAUGES.iter().zip(&self.peer_gauges) {
            family.get_or_create(&PeerLabels { peer }).set(read(link));
        }
    }

    /// Takes the region of a member.
    pub fn update_region(&self, peer: u64, region: &str, votes: bool) {
        let labels = RegionLabels { peer, region: region.to_owned() };
        self.regions.get_or_create(&labels).set(votes.into());
    }

    /// Takes the values of the process.
    pub fn update_process(&self, process: Process) {
        set(&self.resident_bytes, process.resident_bytes);
        self.compactions.inc_by(process.compactions.saturating_sub(self.compactions.get()));
        self.cpu_s.inc_by((process.cpu_s - self.cpu_s.get()).max(0.0));
        set(&self.open_files, process.open_files);
        set(&self.max_open_files, process.max_open_files);
    }

    fn set_bookkeeping(&self, status: &BookkeepingStatus) {
        for (family, bytes) in [(&self.bookkeeping_bytes, status.used), (&self.quota_bytes, status.quota)] {
            for (part, bytes) in ["histories", "replies", "filters"].into_iter().zip(bytes.parts()) {
                set(&family.get_or_create(&PartLabels { part }), bytes);
            }
        }
        for (filter, rate) in status.false_match_rates.by_name() {
            self.false_match_rate.get_or_create(&FilterLabels { filter }).set(rate);
        }
    }

    fn set_disk_state(&self, current: &str) {
        for state in ["ok", "low", "out", "stalled"] {
            self.disk_state.get_or_create(&DiskLabels { state }).set(i64::from(state == current));
        }
    }
}
