//! The data that `quartet status` shows, built for each request.

use crate::levels::stable_cut::StableReport;
use proto::database::Database;
use proto::ids::{ClusterId, GroupId, LogIndex, NodeId, Term};
use proto::memory_parts::MemoryParts;
use proto::quota::{FalseMatchRates, Quota};
use proto::returned::ReturnReason;
use serde::Serialize;
use std::time::Duration;
use storage::state::ShardState;

/// The cluster as one node sees it.
#[derive(Clone, Debug, Serialize)]
pub struct Status {
    /// The ID of the cluster, in hexadecimal.
    #[serde(serialize_with = "as_text")]
    pub cluster: ClusterId,
    /// The reporting node.
    pub node: NodeId,
    /// Its incarnation number.
    pub incarnation: u64,
    /// The version of the program.
    pub version: &'static str,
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
    pub outdated_users_on: Vec<NodeId>,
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
    pub stable_reads: StableReport,
    /// The cluster's stage of migration.
    pub migration: proto::migration::Stage,
    /// The limit above which the node rejects writes that grow the data.
    pub memory_limit_bytes: Option<u64>,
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
    pub undecided: usize,
    /// Hints: those for shards of which this node has no replica.
    pub hints: usize,
    /// Free bytes on the disk of the data directory, if known.
    pub disk_free_bytes: Option<u64>,
    /// `ok`, `low` (the node rejects writes that grow the data), `out` (it writes only votes), or
    /// `stalled` (the WAL's fsync is stalled, or was recently).
    pub disk: &'static str,
    /// This node's wall clock: `ok`, `wrong` (it differs from a majority, so the node transfers its
    /// leaderships), or `disputed` (the members' clocks differ, and no majority agrees).
    pub clock: &'static str,
    /// The write-ahead log.
    pub log: LogStatus,
    /// Transfers of snapshots.
    pub transfers: Vec<TransferStatus>,
    /// Whether an operator has paused replica moves.
    pub moves_paused: bool,
    /// How many voting replicas each shard should have.
    pub replication_factor: u32,
    /// The regions of the setting `voter-regions` that have nodes, in the order in which leaders
    /// prefer them.
    pub leader_regions: Vec<String>,
    /// The time after which a silent node counts as lost, in milliseconds.
    pub replace_after_ms: u64,
}

fn as_text<S: serde::Serializer>(cluster: &ClusterId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(cluster)
}

/// A member.
#[derive(Clone, Debug, Serialize)]
pub struct NodeStatus {
    /// Its ID.
    pub id: NodeId,
    /// Its address for Redis clients.
    pub resp: String,
    /// Its address for HTTP.
    pub http: String,
    /// Its address for peers.
    pub peer: String,
    /// Its newest incarnation in the cluster metadata.
    pub incarnation: u64,
    /// The newest protocol version that it offers, once it has announced one. While it holds an
    /// upgrade, that is the cluster's version.
    pub newest_protocol: Option<u8>,
    /// `up`, `stopping`, `silent`, or `never heard`.
    pub state: &'static str,
    /// How long ago its last frame arrived, in milliseconds. 0 for the reporting node.
    pub heard_ms_ago: Option<u64>,
    /// The nodes from which it receives directly, and how long ago it last did, in milliseconds.
    pub hears: Vec<(NodeId, u64)>,
    /// The node that relays frames from the reporting node to this one, if no direct link works.
    pub via: Option<NodeId>,
    /// The round trip from the reporting node, once it is measured and unless the node is silent.
    pub round_trip: Option<RoundTripStatus>,
    /// Whether a majority of the members reports it as slow, so that leaders avoid it.
    pub slow: bool,
    /// How many shards it leads, according to the reporting node.
    pub leads: usize,
    /// How many groups have or are assigned a replica on it, including the metadata group.
    pub replicas: usize,
    /// `no`, `drains` (its replicas are moving to other nodes), or `removed` (permanently).
    pub leaving: &'static str,
    /// The reachable member at its peer address, if it is silent. That member takes over its
    /// replicas.
    pub replaced_by: Option<NodeId>,
    /// Its zone, if it has one.
    pub zone: Option<String>,
    /// Its region, if it has one.
    pub region: Option<String>,
    /// Whether its region gets votes.
    pub may_vote: bool,
    /// How far its wall clock is ahead of a majority's, in milliseconds, if it counts as wrong.
    /// Negative if it is behind.
    pub clock_ahead_ms: Option<i64>,
}

/// The round trip to a peer, and the flow control that depends on it.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct RoundTripStatus {
    /// The shortest of the last seconds, in microseconds.
    pub min_us: u64,
    /// The smoothed mean, in microseconds.
    pub mean_us: u64,
    /// The smoothed mean deviation, in microseconds.
    pub deviation_us: u64,
    /// The send windows of all workers. Bulk data waits while more bytes are in flight.
    pub window_bytes: u64,
    /// Bytes that were sent to the peer and are not known to have arrived.
    pub in_flight_bytes: u64,
}

/// A shard.
#[derive(Clone, Debug, Serialize)]
pub struct ShardStatus {
    /// Its ID.
    pub shard: u32,
    /// Its first hash slot.
    pub first_slot: u16,
    /// Its last hash slot.
    pub last_slot: u16,
    /// The nodes that replicate it.
    pub replicas: Vec<NodeId>,
    /// The nodes among them whose replica is a learner.
    pub followers: Vec<NodeId>,
    /// The nodes that are to replicate it, if that is changing.
    pub next: Option<Vec<NodeId>>,
    /// Its leader, if one is known.
    pub leader: Option<NodeId>,
    /// Whether this node's replica is being rebuilt. If so, `local` is empty.
    pub rebuilding: bool,
    /// The local replica, if there is one.
    pub local: Option<GroupStatus>,
}

/// The replicas of the metadata group. The fields mean the same as those of [`ShardStatus`].
#[derive(Clone, Debug, Serialize)]
pub struct MetadataPlacement {
    /// The nodes that replicate it.
    pub replicas: Vec<NodeId>,
    /// Those of them that do not vote.
    pub followers: Vec<NodeId>,
    /// Its leader, if one is known.
    pub leader: Option<NodeId>,
}

/// A local replica of a group.
#[derive(Clone, Debug, Serialize)]
pub struct GroupStatus {
    /// The group.
    pub group: GroupId,
    /// Its term.
    pub term: Term,
    /// Its leader, if one is known.
    pub leader: Option<NodeId>,
    /// The stage of migration that this replica has reached, if there ever was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<proto::migration::Stage>,
    /// The commit index known to this replica.
    pub decided: LogIndex,
    /// The last applied entry.
    pub applied: LogIndex,
    /// How many committed entries are not yet applied.
    pub lag: u64,
    /// The last entry in the log.
    pub last: LogIndex,
    /// The term of that entry.
    pub last_term: Term,
    /// The commit timestamp of the last applied entry, in milliseconds since the Unix epoch.
    pub applied_at_ms: u64,
    /// The last entry that the durable snapshot contains.
    pub snapshot: LogIndex,
    /// Keys.
    pub keys: u64,
    /// The memory of its data.
    pub data_bytes: u64,
    /// Their weight, which bounds the size of a snapshot.
    pub weight_bytes: u64,
    /// The slot with most of its data, if the shard takes half of the node's memory limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub large_slot: Option<LargeSlot>,
    /// The shard's request IDs, if it has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_ids: Option<RequestIdStatus>,
    /// The shard's bookkeeping, once its log has a quota.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bookkeeping: Option<BookkeepingStatus>,
}

/// A slot with most of the data of a large shard.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct LargeSlot {
    /// Its number.
    pub slot: u16,
    /// The numbered database that has keys in it, if there is one.
    pub database: Option<u8>,
}

impl LargeSlot {
    /// Only the slots of a large shard are read, so that a status usually reads none.
    pub fn of(state: &ShardState, memory_limit_bytes: Option<u64>) -> Option<LargeSlot> {
        if state.allocated_bytes() < memory_limit_bytes? / 2 {
            return None;
        }
        let (slot, content) = state.dominant_slot()?;
        let mut databases = Database::numbered().filter(|it| *it != Database::SCRIPTS);
        let database = databases.find(|it| it.slot() == Some(slot) && content.tagged_len() > 0);
        Some(LargeSlot { slot: slot.0, database: database.map(Database::number) })
    }
}

/// The histories, request IDs and filters of one shard or of several.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct BookkeepingStatus {
    /// Their limits.
    pub quota: Quota,
    /// Their memory.
    pub used: Quota,
    /// How likely their filters are to match by mistake.
    pub false_match_rates: FalseMatchRates,
}

impl BookkeepingStatus {
    /// Adds the bytes of other shards, and keeps the highest rates.
    pub fn join(self, other: BookkeepingStatus) -> BookkeepingStatus {
        let sum = |one: Quota, other: Quota| {
            Quota::of_parts([0, 1, 2].map(|part| one.parts()[part].saturating_add(other.parts()[part])))
        };
        let own = self.false_match_rates;
        let others = other.false_match_rates;
        BookkeepingStatus {
            quota: sum(self.quota, other.quota),
            used: sum(self.used, other.used),
            false_match_rates: FalseMatchRates {
                origins: own.origins.max(others.origins),
                hints: own.hints.max(others.hints),
                clients: own.clients.max(others.clients),
            },
        }
    }
}

/// A shard's table of request IDs.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct RequestIdStatus {
    /// Its memory, with the replies.
    pub bytes: u64,
    /// Whether it rejects writes with new IDs.
    pub is_full: bool,
    /// If it has recently dropped a reply whose client may still retry: that reply's age.
    pub early_drop_age_ms: Option<u64>,
    /// Whether a strong retry has recently found its reply dropped.
    pub has_missed_retry: bool,
}

/// The write-ahead log.
#[derive(Clone, Copy, Debug, Default, Serialize)]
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

/// A transfer of a snapshot.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct TransferStatus {
    /// The group.
    pub group: GroupId,
    /// The node at the other end.
    pub peer: NodeId,
    /// Whether this node sends it.
    pub outgoing: bool,
    /// Bytes transferred so far.
    pub bytes: u64,
    /// The estimated total, if this node is the sender.
    pub of_bytes: Option<u64>,
    /// For how long it has been running, in milliseconds.
    pub running_ms: u64,
    /// On the receiver: how many snapshots of this group it has begun in a row, including this one.
    pub attempt: Option<u32>,
}

/// The data that `where KEY` shows.
#[derive(Clone, Debug, Serialize)]
pub struct KeyLocation {
    /// The key's hash slot.
    pub slot: u16,
    /// Its shard.
    pub shard: u32,
    /// The nodes that replicate the shard.
    pub replicas: Vec<NodeId>,
    /// Its leader, if one is known.
    pub leader: Option<NodeId>,
    /// The key in the local replica. `None` if this node has none.
    pub local: Option<LocalKey>,
}

/// A key in the local replica.
#[derive(Clone, Debug, Serialize)]
pub struct LocalKey {
    /// The last applied entry of the replica.
    pub applied: LogIndex,
    /// Whether the key is there.
    pub present: bool,
    /// Its version. For an absent key, that of its slot's newest deletion.
    pub version: u64,
    /// The version as text, because many JSON parsers lose precision on such large numbers.
    pub version_text: String,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_at_ms: Option<u64>,
    /// Bytes of its value, if it is a string.
    pub value_bytes: Option<usize>,
}

/// The counts of one worker, or of a node, since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchStats {
    /// Committed batches.
    pub batches: u64,
    /// Their time from the start to the commit.
    pub batch_time: Duration,
    /// Their requests.
    pub requests: u64,
    /// The time for which those have waited before their batch.
    pub queue_time: Duration,
    /// How often the programs of a batch were run.
    pub runs: u64,
    /// Aborted batches.
    pub aborts: u64,
    /// The values that other nodes have sent to the sequencer.
    pub copied_bytes: u64,
    /// The calls that it has shipped to them, and their answers.
    pub shipped_bytes: u64,
    /// The time for which a locked key has stopped the queue of a leader here.
    pub lock_wait: Duration,
    /// The requests of this node's clients that were returned, in the order of `ReturnReason::ALL`.
    pub returns: [u64; ReturnReason::ALL.len()],
    /// The requests that now wait for a batch.
    pub queued: u64,
    /// The shards that the sequencer now leaves out.
    pub unavailable_shards: u64,
    /// The large keys for which it now counts the cost of shipping.
    pub charged_keys: u64,
    /// The returned requests that now wait to be sent again.
    pub held: u64,
}

impl BatchStats {
    /// The sum of both.
    pub fn with(self, other: BatchStats) -> BatchStats {
        BatchStats {
            batches: self.batches + other.batches,
            batch_time: self.batch_time + other.batch_time,
            requests: self.requests + other.requests,
            queue_time: self.queue_time + other.queue_time,
            runs: self.runs + other.runs,
            aborts: self.aborts + other.aborts,
            copied_bytes: self.copied_bytes + other.copied_bytes,
            shipped_bytes: self.shipped_bytes + other.shipped_bytes,
            lock_wait: self.lock_wait + other.lock_wait,
            returns: std::array::from_fn(|at| self.returns[at] + other.returns[at]),
            queued: self.queued + other.queued,
            unavailable_shards: self.unavailable_shards + other.unavailable_shards,
            charged_keys: self.charged_keys + other.charged_keys,
            held: self.held + other.held,
        }
    }
}
