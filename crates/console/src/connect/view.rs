//! The fields of the `QUARTET STATUS` reply that the CLI uses. Other fields are ignored, so newer
//! nodes may add more.

use crate::connect::reply::json_of;
use proto::migration::Stage;
use quartet_client::Reply;
use serde::Deserialize;

/// The cluster as one node sees it.
#[derive(Clone, Debug, Deserialize)]
pub struct View {
    /// The id of the cluster, in hexadecimal.
    pub cluster: String,
    /// The version of the protocol between nodes.
    #[serde(default)]
    pub protocol: u8,
    /// The node that replied.
    pub node: u64,
    /// The version of the program on that node.
    pub version: String,
    /// Whether that node has a leader for every group.
    pub ready: bool,
    /// The cluster's stage of migration.
    #[serde(default)]
    pub migration: Stage,
    /// The process of that node.
    #[serde(default)]
    pub process: ProcessView,
    /// All members.
    pub nodes: Vec<NodeView>,
    /// The unreachable members that may lack the latest change or deletion of a user.
    #[serde(default)]
    pub outdated_users_on: Vec<u64>,
    /// All shards.
    pub shards: Vec<ShardView>,
    /// The responding node's replica of the metadata group, if it has one.
    #[serde(default, rename = "directory")]
    pub metadata: Option<GroupView>,
    /// The nodes that replicate the metadata group.
    #[serde(default, rename = "directory_placement")]
    pub metadata_placement: Option<PlacementView>,
    /// Replicas on the responding node that are being rebuilt from a snapshot.
    #[serde(default)]
    pub rebuilding: u64,
    /// Bytes of data, as the memory limit counts them.
    pub data_bytes: u64,
    /// Their parts.
    #[serde(default)]
    pub memory: proto::memory_parts::MemoryParts,
    /// The limit above which writes that grow the data are rejected.
    pub memory_limit_bytes: Option<u64>,
    /// Tentative writes, including hints, that the node holds and has not seen resolved.
    #[serde(default, rename = "undecided")]
    pub unresolved: u64,
    /// Those of them that are for shards without a replica on the node.
    #[serde(default)]
    pub hints: u64,
    /// The state of its disk: `ok`, `low`, `out` or `stalled`.
    #[serde(default)]
    pub disk: String,
    /// Free bytes on the file system of its data directory, if the OS reports them.
    #[serde(default)]
    pub disk_free_bytes: Option<u64>,
    /// The state of its wall clock: `ok`, `wrong` or `disputed`.
    #[serde(default)]
    pub clock: String,
    /// The node's write-ahead log.
    pub log: LogView,
    /// Snapshot transfers in progress, in both directions.
    #[serde(default)]
    pub transfers: Vec<TransferView>,
    /// Whether an operator has paused replica moves.
    #[serde(default)]
    pub moves_paused: bool,
    /// How many voters each shard should have.
    #[serde(default)]
    pub replication_factor: usize,
    /// The regions that leaders prefer, the best first.
    #[serde(default)]
    pub leader_regions: Vec<String>,
    /// Injected faults.
    #[serde(default)]
    pub faults: FaultsView,
}

/// The injected faults that the responding node reports.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct FaultsView {
    /// Whether it was started with `--allow-faults`.
    pub allowed: bool,
    /// Cut directions.
    pub cuts: Vec<CutDirection>,
    /// Slow links.
    #[serde(default)]
    pub delays: Vec<Delay>,
}

/// A link that delays each frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Delay {
    /// Both ends of the link.
    pub nodes: [u64; 2],
    /// The delay in each direction, in milliseconds.
    pub ms: u64,
}

/// One direction of a link, in which every frame is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct CutDirection {
    /// The node that sends.
    pub from: u64,
    /// The node that receives nothing.
    pub to: u64,
}

/// The round trip between two nodes.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct RoundTripView {
    /// Its mean, in microseconds.
    pub mean_us: u64,
}

/// A member.
#[derive(Clone, Debug, Deserialize)]
pub struct NodeView {
    /// Its id.
    pub id: u64,
    /// Its address for Redis clients.
    pub resp: String,
    /// Its address for HTTP.
    pub http: String,
    /// Its address for peers.
    pub peer: String,
    /// `up`, `stopping`, `silent` or `never heard`.
    pub state: String,
    /// Milliseconds since the responding node last received from it.
    pub heard_ms_ago: Option<u64>,
    /// The nodes that it receives from directly, and how long ago, in milliseconds.
    pub hears: Vec<(u64, u64)>,
    /// The node that relays the frames for it, if no direct link works.
    #[serde(default)]
    pub via: Option<u64>,
    /// The round trip to it from the responding node.
    #[serde(default)]
    pub round_trip: Option<RoundTripView>,
    /// Whether leaders avoid it because it is slow.
    #[serde(default)]
    pub slow: bool,
    /// How many shards it leads.
    pub leads: usize,
    /// How many groups have a replica on it or are to get one.
    #[serde(default)]
    pub replicas: usize,
    /// `no`, `drains` or `removed`.
    #[serde(default)]
    pub leaving: String,
    /// The member that has taken its place at its address.
    #[serde(default)]
    pub replaced_by: Option<u64>,
    /// Its zone, if it has one.
    #[serde(default)]
    pub zone: Option<String>,
    /// Its region, if it has one.
    #[serde(default)]
    pub region: Option<String>,
    /// Whether its region gets votes. Earlier releases do not tell.
    #[serde(default)]
    pub may_vote: Option<bool>,
    /// How far its wall clock is ahead of a majority's, in milliseconds, if that is too far.
    /// Negative if the clock is behind.
    #[serde(default)]
    pub clock_ahead_ms: Option<i64>,
}

/// A shard.
#[derive(Clone, Debug, Deserialize)]
pub struct ShardView {
    /// Its id.
    pub shard: u32,
    /// Its first hash slot.
    pub first_slot: u16,
    /// Its last hash slot.
    pub last_slot: u16,
    /// The nodes with a replica.
    pub replicas: Vec<u64>,
    /// Those of them that are learners.
    #[serde(default, rename = "followers")]
    pub learners: Vec<u64>,
    /// The target replica set, if it is changing.
    #[serde(default)]
    pub next: Option<Vec<u64>>,
    /// Its leader, if the responding node has one for it.
    pub leader: Option<u64>,
    /// Whether the responding node is rebuilding its replica.
    #[serde(default)]
    pub rebuilding: bool,
    /// The responding node's replica, if it has one.
    pub local: Option<GroupView>,
}

/// A node's process.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct ProcessView {
    /// During a migration, how far the cluster is at most behind its source.
    pub migration_lag_ms: Option<u64>,
}

/// The replicas of the metadata group.
#[derive(Clone, Debug, Deserialize)]
pub struct PlacementView {
    /// The nodes with a replica.
    pub replicas: Vec<u64>,
    /// Those of them that are learners.
    #[serde(rename = "followers")]
    pub learners: Vec<u64>,
}

/// A replica on the responding node.
#[derive(Clone, Debug, Deserialize)]
pub struct GroupView {
    /// Its term.
    pub term: u64,
    /// The stage of migration that it has reached.
    #[serde(default)]
    pub migration: Stage,
    /// The commit index.
    #[serde(rename = "decided")]
    pub committed: u64,
    /// Its leader, if it has one.
    #[serde(default)]
    pub leader: Option<u64>,
    /// The last applied entry.
    pub applied: u64,
    /// The last entry of its log.
    #[serde(default)]
    pub last: u64,
    /// That entry's term.
    #[serde(default)]
    pub last_term: u64,
    /// When the last applied entry was committed, in milliseconds since the Unix epoch.
    #[serde(default)]
    pub applied_at_ms: u64,
    /// Entries that are committed and not yet applied.
    pub lag: u64,
    /// The last entry in its durable snapshot.
    pub snapshot: u64,
    /// The number of keys.
    pub keys: u64,
    /// The memory of its data.
    #[serde(default)]
    pub data_bytes: u64,
}

/// A snapshot transfer in progress.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct TransferView {
    /// The group: 0 for the metadata group, otherwise the shard number plus one.
    pub group: u32,
    /// The node at the other end.
    pub peer: u64,
    /// Whether the responding node is the sender.
    pub outgoing: bool,
    /// Bytes transferred so far.
    pub bytes: u64,
    /// The approximate total size, if known.
    #[serde(default)]
    pub of_bytes: Option<u64>,
    /// For how long it has been running, in milliseconds.
    #[serde(default)]
    pub running_ms: u64,
}

/// The responding node's write-ahead log.
#[derive(Clone, Debug, Deserialize)]
pub struct LogView {
    /// The number of fsyncs since the node started.
    pub syncs: u64,
    /// Bytes of all segments on disk.
    pub disk_bytes: u64,
}

impl View {
    /// Parses the reply to `QUARTET STATUS`.
    ///
    /// # Errors
    /// The reply is an error, or not a status that this version can parse.
    pub fn from_reply(reply: &Reply) -> Result<View, String> {
        if let Reply::Error(text) = reply {
            return Err(text.clone());
        }
        serde_json::from_str(json_of(reply)?)
            .map_err(|error| format!("cannot parse the node's status: {error}"))
    }

    /// Whether this node is rebuilding its replica of a shard, or with `None`, of the metadata.
    pub fn rebuilds(&self, shard: Option<u32>) -> bool {
        let mut rebuilding = self.shards.iter().filter(|shard| shard.rebuilding);
        match shard {
            Some(number) => rebuilding.any(|shard| shard.shard == number),
            None => self.rebuilding > rebuilding.count() as u64,
        }
    }

    /// Returns why this node is not ready, or `None` if it is.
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

    /// Whether the responding node reaches this member, directly or through another node.
    pub fn reaches(&self, node: u64) -> bool {
        let mut responding =
            self.nodes.iter().filter(|other| matches!(other.state.as_str(), "up" | "stopping"));
        responding.any(|other| other.id == node || other.hears.iter().any(|(heard, _)| *heard == node))
    }

    /// How many shards each node leads, in the order of the ids.
    pub fn leads(&self) -> Vec<(u64, usize)> {
        let led_by = |id| self.shards.iter().filter(|shard| shard.leader == Some(id)).count();
        self.nodes.iter().map(|node| (node.id, led_by(node.id))).collect()
    }
}
