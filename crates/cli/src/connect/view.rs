//! The answer to `QUARTET STATUS`, as far as this program uses it. Other fields are skipped, so
//! newer nodes may add some.

use crate::connect::reply::json_of;
use client::Reply;
use serde::Deserialize;

/// The cluster as one node sees it.
#[derive(Clone, Debug, Deserialize)]
pub struct View {
    /// The id of the cluster, in hexadecimal.
    pub cluster: String,
    /// The version of the protocol between nodes.
    #[serde(default)]
    pub protocol: u8,
    /// The node that answered.
    pub node: u64,
    /// The version of the program on that node.
    pub version: String,
    /// Whether that node has a leader for every group.
    pub ready: bool,
    /// All members.
    pub nodes: Vec<NodeView>,
    /// All shards.
    pub shards: Vec<ShardView>,
    /// The answering node's replica of the directory, if it has one.
    #[serde(default, rename = "directory")]
    pub metadata: Option<GroupView>,
    /// Which nodes replicate the directory. Older nodes leave this out.
    #[serde(default, rename = "directory_placement")]
    pub metadata_placement: Option<PlacementView>,
    /// Replicas of the answering node that are being rebuilt from its peers.
    #[serde(default)]
    pub rebuilding: u64,
    /// Bytes of data, as the memory limit counts them.
    pub data_bytes: u64,
    /// The limit beyond which writes that grow the data are refused.
    pub memory_limit_bytes: Option<u64>,
    /// Tentative writes that the node keeps and that are not resolved as far as it has learned,
    /// hints included.
    #[serde(default)]
    pub undecided: u64,
    /// Those of them for shards of which the node has no replica.
    #[serde(default)]
    pub hints: u64,
    /// The state of its disk: `ok`, `low`, `out` or `stalled`.
    #[serde(default)]
    pub disk: String,
    /// Free bytes on the file system of its data folder, if the system reports them.
    #[serde(default)]
    pub disk_free_bytes: Option<u64>,
    /// The state of its wall clock: `ok`, `wrong` or `disputed`.
    #[serde(default)]
    pub clock: String,
    /// The log of the node.
    pub log: LogView,
    /// Snapshots on their way to other nodes or from them.
    #[serde(default)]
    pub transfers: Vec<TransferView>,
    /// Whether people have paused the plan that gives nodes their replicas.
    #[serde(default)]
    pub moves_paused: bool,
    /// Faults that a person made. Older nodes leave this out.
    #[serde(default)]
    pub faults: FaultsView,
}

/// Faults, as the answering node has them.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct FaultsView {
    /// Whether it was started with `--allow-faults`.
    pub allowed: bool,
    /// Cut directions.
    pub cuts: Vec<Cut>,
    /// Slow links.
    #[serde(default)]
    pub delays: Vec<Delay>,
}

/// A link that holds each frame for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Delay {
    /// Both ends of the link.
    pub nodes: [u64; 2],
    /// The delay in each direction, in milliseconds.
    pub ms: u64,
}

/// One direction of a link, in which every frame is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Cut {
    /// The node that sends.
    pub from: u64,
    /// The node that receives nothing.
    pub to: u64,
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
    /// How long ago the answering node received something from it, in milliseconds.
    pub heard_ms_ago: Option<u64>,
    /// The nodes that it receives from directly, and how long ago, in milliseconds.
    pub hears: Vec<(u64, u64)>,
    /// The node that relays the frames for it, if no direct link works.
    #[serde(default)]
    pub via: Option<u64>,
    /// How many shards it leads.
    pub leads: usize,
    /// How many groups have a replica on it or are to get one.
    #[serde(default)]
    pub replicas: usize,
    /// `no`, `drains` or `removed`.
    #[serde(default)]
    pub leaving: String,
    /// Its zone, if it has one.
    #[serde(default)]
    pub zone: Option<String>,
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
    /// Those of them whose replica does not count for decisions.
    #[serde(default)]
    pub followers: Vec<u64>,
    /// The nodes that are to have one, if that is changing.
    #[serde(default)]
    pub next: Option<Vec<u64>>,
    /// Its leader, if the answering node has one for it.
    pub leader: Option<u64>,
    /// The answering node's replica, if it has one.
    pub local: Option<GroupView>,
}

/// The replicas of the directory.
#[derive(Clone, Debug, Deserialize)]
pub struct PlacementView {
    /// The nodes with a replica.
    pub replicas: Vec<u64>,
    /// Those of them whose replica does not vote.
    pub followers: Vec<u64>,
}

/// A replica of the answering node.
#[derive(Clone, Debug, Deserialize)]
pub struct GroupView {
    /// Its term.
    pub term: u64,
    /// The last entry that is committed as far as this replica has learned.
    pub decided: u64,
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
}

/// A snapshot on its way.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct TransferView {
    /// The group: 0 is the directory, others are one more than their shard.
    pub group: u32,
    /// The node at the other end.
    pub peer: u64,
    /// Whether the answering node sends it.
    pub outgoing: bool,
    /// Bytes that have travelled.
    pub bytes: u64,
    /// About how many there are, if that is known.
    #[serde(default)]
    pub of_bytes: Option<u64>,
    /// For how long it has been running, in milliseconds.
    #[serde(default)]
    pub running_ms: u64,
}

/// The answering node's log.
#[derive(Clone, Debug, Deserialize)]
pub struct LogView {
    /// Syncs since the node started.
    pub syncs: u64,
    /// Bytes of all segments on disk.
    pub disk_bytes: u64,
}

impl View {
    /// Reads the reply to `QUARTET STATUS`.
    ///
    /// # Errors
    /// The reply is an error, or no status that this version can read.
    pub fn from_reply(reply: &Reply) -> Result<View, String> {
        if let Reply::Error(text) = reply {
            return Err(text.clone());
        }
        serde_json::from_str(json_of(reply)?)
            .map_err(|error| format!("the node's status is none that this version understands: {error}"))
    }

    /// Why this node does not serve, or `None` if it does.
    pub fn trouble(&self, node: u64) -> Option<String> {
        if self.node != node {
            return Some(format!("the node expected as {node} is node {}", self.node));
        }
        if let Some(shard) = self.shards.iter().find(|shard| shard.leader.is_none()) {
            return Some(format!("node {node} knows no leader of shard {}", shard.shard));
        }
        if self.rebuilding > 0 {
            return Some(format!("{} replicas of node {node} are being rebuilt", self.rebuilding));
        }
        if self.shards.is_empty() || !self.ready {
            return Some(format!("node {node} is not ready"));
        }
        None
    }

    /// Whether the answering node reaches this member, or reaches a node that hears it.
    pub fn reaches(&self, node: u64) -> bool {
        let mut answering =
            self.nodes.iter().filter(|other| matches!(other.state.as_str(), "up" | "stopping"));
        answering.any(|other| other.id == node || other.hears.iter().any(|(heard, _)| *heard == node))
    }

    /// How many shards each node leads, in the order of the ids.
    pub fn leads(&self) -> Vec<(u64, usize)> {
        let led_by = |id| self.shards.iter().filter(|shard| shard.leader == Some(id)).count();
        self.nodes.iter().map(|node| (node.id, led_by(node.id))).collect()
    }
}
