//! The reply to `QUARTET STATUS`: nodes write it, and the command line and the health checks read
//! it. It has the plain numbers and words that users see.
//!
//! A reader may be older or newer than the node, so these types follow three rules:
//!
//! * A released field keeps its name and type in JSON.
//! * A field that the previous release lacks is an `Option` or has a default. Unknown fields are
//!   skipped.
//! * A state is a word and not an enum, so that a reader can show one that it does not know.
//!
//! `console` tests them with a recorded reply of the previous release.

pub mod archive;
mod driver;
mod groups;
mod local_reads;
mod members;
pub mod memory_parts;

pub use driver::{
    CertificateStatus, ConflictFileStatus, ConnectionsStatus, CutDirection, Delay, FaultsStatus,
    IncidentsStatus, LinkDelay, ProcessStatus, RecordCounts, SecurityStatus, SetupStatus, Storage,
    WorstDelays,
};
pub use groups::{
    BookkeepingStatus, GroupStatus, LargeSlot, MetadataPlacement, RequestIdStatus, ShardStatus,
    TransferStatus,
};
pub use local_reads::{ForwardedReads, HolderStatus, LocalReadsStatus};
pub use members::{NodeStatus, RoundTripStatus, SlownessStatus};

use crate::log::migration::Stage;
use crate::status::archive::ArchiveStatus;
use crate::status::memory_parts::MemoryParts;
use serde::{Deserialize, Serialize};

/// The cluster as one node sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// The ID of the cluster, in hexadecimal.
    pub cluster: String,
    /// The reporting node.
    pub node: u64,
    /// Its incarnation number.
    pub incarnation: u64,
    /// The version of the program.
    pub version: String,
    /// The peer protocol version that the cluster uses.
    pub protocol: u8,
    /// The newest version that this node supports.
    pub supported_protocol: u8,
    /// Whether it was started with `--hold-upgrade`.
    pub holds_upgrade: bool,
    /// How many workers it runs.
    pub cores: usize,
    /// Whether it is ready: it rebuilds no replica, takes none over, and has a leader for every
    /// group.
    pub ready: bool,
    /// Whether it is stopping.
    pub stopping: bool,
    /// All members, as this node sees them.
    pub nodes: Vec<NodeStatus>,
    /// All shards, as this node sees them.
    pub shards: Vec<ShardStatus>,
    /// Its replica of the metadata group, if it has one.
    #[serde(rename = "directory")]
    pub metadata: Option<GroupStatus>,
    /// Which nodes replicate the metadata group.
    #[serde(rename = "directory_placement")]
    pub metadata_placement: MetadataPlacement,
    /// How many replicas this node is rebuilding from its peers.
    pub rebuilding: usize,
    /// How many groups this node must vote in before it is ready, because it replaces another node
    /// or has joined a cluster that lacks voters.
    pub taking_over: usize,
    /// In how many groups this node has yet to catch up since its start.
    pub catching_up: usize,
    /// The unreachable members that may lack the latest change or deletion of a user.
    pub outdated_users_on: Vec<u64>,
    /// Bytes of data, as the node counts them for its memory limit.
    pub data_bytes: u64,
    /// The parts of `data_bytes`.
    pub memory: MemoryParts,
    /// The weight of the local replicas, by which the node plans its disk space.
    pub weight_bytes: u64,
    /// The part of `data_bytes` for unresolved writes, hints, and the values that they renew.
    pub unresolved_bytes: u64,
    /// The memory that this node allows for the bookkeeping of all shards. The smallest budget of
    /// all members applies.
    pub bookkeeping_budget_bytes: u64,
    /// The bookkeeping of all local replicas, which is also part of `data_bytes`.
    pub bookkeeping: BookkeepingStatus,
    /// Whether it serves causal requests from a cut.
    pub stable_reads: StableReadsStatus,
    /// Its read leases.
    pub local_reads: LocalReadsStatus,
    /// Its clients' requests of one shard that have joined a cross-shard batch since its start, to
    /// keep the order of their pipelines.
    #[serde(default)]
    pub batched_for_order: u64,
    /// The cluster's stage of migration.
    pub migration: Stage,
    /// Present if the cluster expects an archiver.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveStatus>,
    /// How far the cluster's time is ahead of this node's wall clock, if they disagree. It is
    /// negative if the clock is ahead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_ahead_ms: Option<i64>,
    /// The limit above which the node rejects writes that grow the data.
    pub memory_limit_bytes: Option<u64>,
    /// Why it has that limit, or has none: `option`, `maxmemory`, `default`, or `exempt` from the
    /// default. Empty in earlier releases.
    #[serde(default)]
    pub memory_limit_source: String,
    /// Whether the node expects to stay below that limit by evicting keys.
    pub can_evict: bool,
    /// The size of the node's shards at their leaders. 0 if all nodes have the same limit and
    /// shards, or no limit.
    pub needed_bytes: u64,
    /// Learners that accept no entries, because that size exceeds the limit.
    pub paused_learners: u64,
    /// Keys of all local replicas.
    pub keys: u64,
    /// Clients' requests in flight.
    pub requests_under_way: usize,
    /// Tentative writes on this node that are not known to be resolved, including hints.
    #[serde(rename = "undecided")]
    pub unresolved: usize,
    /// Hints: those for shards of which this node has no replica.
    pub hints: usize,
    /// Free bytes on the disk of the data directory, if known.
    pub disk_free_bytes: Option<u64>,
    /// `ok`, `low` (the node rejects writes that grow the data), `out` (it writes only votes), or
    /// `stalled` (the WAL's fsync is stalled, or was recently).
    pub disk: String,
    /// This node's wall clock: `ok`, `wrong` (it differs from a majority, so the node transfers its
    /// leaderships), or `disputed` (the members' clocks differ, and no majority agrees).
    pub clock: String,
    /// The write-ahead log.
    pub log: LogStatus,
    /// How its disk and its CPU compare with their past.
    pub health: HealthStatus,
    /// Transfers of snapshots.
    pub transfers: Vec<TransferStatus>,
    /// Whether an operator has paused replica moves.
    pub moves_paused: bool,
    /// How many voting replicas each shard should have.
    pub replication_factor: usize,
    /// The regions of the setting `voter-regions` that have nodes, in the order in which leaders
    /// prefer them.
    pub leader_regions: Vec<String>,
    /// The time after which a silent node counts as lost, in milliseconds.
    pub replace_after_ms: u64,
    /// Injected faults. The driver fills in this field and all that follow.
    pub faults: FaultsStatus,
    /// The worst recent entries of the slow logs.
    pub delays: WorstDelays,
    /// The conflict file.
    pub conflict_file: ConflictFileStatus,
    /// The node's process.
    pub process: ProcessStatus,
    /// How well the node is protected.
    #[serde(flatten)]
    pub security: SecurityStatus,
}

impl Status {
    /// The member with this ID.
    pub fn member(&self, id: u64) -> Option<&NodeStatus> {
        self.nodes.iter().find(|member| member.id == id)
    }

    /// Whether this is a member that is up.
    pub fn is_up(&self, id: u64) -> bool {
        self.member(id).is_some_and(NodeStatus::is_up)
    }

    /// Whether the reporting node reaches this member, directly or through another node.
    pub fn reaches(&self, node: u64) -> bool {
        let mut responding = self.nodes.iter().filter(|other| other.responds());
        responding.any(|other| other.id == node || other.hears.iter().any(|(heard, _)| *heard == node))
    }

    /// The members that no other has replaced.
    pub fn active(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes.iter().filter(|member| member.replaced_by.is_none())
    }

    /// The members that may get replicas.
    pub fn hosts(&self) -> impl Iterator<Item = &NodeStatus> {
        self.active().filter(|member| !matches!(member.leaving.as_str(), "drains" | "removed"))
    }

    /// How many shards each node leads, in the order of the IDs.
    pub fn leads(&self) -> Vec<(u64, usize)> {
        let led_by = |id| self.shards.iter().filter(|shard| shard.leader == Some(id)).count();
        self.nodes.iter().map(|node| (node.id, led_by(node.id))).collect()
    }

    /// Whether this node is rebuilding its replica of a shard, or with `None`, of the metadata.
    pub fn rebuilds(&self, shard: Option<u32>) -> bool {
        let mut rebuilding = self.shards.iter().filter(|shard| shard.rebuilding);
        match shard {
            Some(number) => rebuilding.any(|shard| shard.shard == number),
            None => self.rebuilding > rebuilding.count(),
        }
    }

    /// Why this is not the status of `node` when it is ready, or `None` if it is.
    pub fn problem(&self, node: u64) -> Option<String> {
        if self.node != node {
            return Some(format!("expected node {node}, but found node {}", self.node));
        }
        if let Some(shard) = self.shards.iter().find(|shard| shard.leader.is_none()) {
            return Some(format!("node {node} has no leader for shard {}", shard.shard));
        }
        if self.rebuilding > 0 {
            return Some(format!("{} replicas of node {node} are being rebuilt", self.rebuilding));
        }
        if self.shards.is_empty() || !self.ready {
            return Some(format!("node {node} is not ready"));
        }
        None
    }
}

/// Whether a node serves causal requests from a cut.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StableReadsStatus {
    /// `on`, or why not: `starting`, `unused`, `off`, `upgrading`, `lacks-shards` or `behind`.
    pub status: String,
    /// Whether its clients have made a causal request in the last hour.
    pub is_used: bool,
    /// How far the cut is behind the newest entry of any shard.
    pub lag_ms: u64,
    /// The age of the cut by the node's clock. It also grows while nothing is written.
    pub age_ms: u64,
    /// The memory of the earlier versions.
    #[serde(rename = "image_bytes")]
    pub version_bytes: u64,
    /// How often it has dropped its cut and started again.
    pub restarts: u64,
    /// Why it last did, until it has a cut again: `memory` or `stall`.
    pub restart_cause: Option<String>,
}

/// What a node has noticed about its own disk and CPU.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct HealthStatus {
    /// Whether it cannot apply entries, although a majority can. It is then not ready.
    pub is_stuck: bool,
    /// Whether an fsync of its WAL has not completed for seconds.
    pub is_disk_hung: bool,
    /// How long an fsync usually takes, in microseconds.
    pub usual_fsync_us: Option<u64>,
    /// How long one has lately taken, if that is persistently much longer.
    pub slow_fsync_us: Option<u64>,
    /// The percentage of the time in which its process could not run, if that is persistently high.
    pub cpu_wait_percent: Option<u64>,
}

/// The write-ahead log.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct LogStatus {
    /// Batches since the node started.
    pub batches: u64,
    /// Fsyncs since the node started.
    pub syncs: u64,
    /// Bytes written since the node started.
    pub written_bytes: u64,
    /// Bytes of all segments on disk.
    pub disk_bytes: u64,
    /// Segments on disk.
    pub segments: u64,
}
