//! The periodic messages of a node: its heartbeat, links, load and state digests.

use crate::hlc::Timestamp;
use crate::ids::{GroupId, Incarnation, LogIndex, NodeId, Term};
use crate::log::tentative::Watermark;
use serde::{Deserialize, Serialize};

/// A node's limits and load, for the replica planner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// The sender's memory limit, if it has one.
    pub memory_limit_bytes: Option<u64>,
    /// Its free disk space above the reserve, if that is known.
    pub spare_disk_bytes: Option<u64>,
    /// The memory of each shard that it leads.
    pub shard_bytes: Vec<(GroupId, u64)>,
}

/// The hash of a replica's state at one index of its group's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The group.
    pub group: GroupId,
    /// The last entry that the replica had applied.
    pub index: LogIndex,
    /// The hash of the whole replicated state.
    pub digest: u128,
}

/// The nodes from which one node receives frames. Direct peers pass it on, so every node has the
/// state of all links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkState {
    /// The node that made this state.
    pub node: NodeId,
    /// The node's incarnation.
    pub incarnation: Incarnation,
    /// Increases with each state that the node produces in this incarnation. The highest wins.
    pub number: u64,
    /// The nodes whose frames arrive there on links of their own, with the milliseconds since the
    /// last one.
    pub hears: Vec<(NodeId, u64)>,
}

/// A node's periodic heartbeat: the groups that it leads, its clocks and its watermark.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announce {
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// The newest timestamp that the sender has from any log, its own proposals included.
    pub clock: Timestamp,
    /// The readings of the sender's clocks.
    pub reading: ClockReading,
    /// The groups that the sender leads, with their terms.
    pub leads: Vec<(GroupId, Term)>,
    /// The sender is shutting down, so no node may transfer a leadership to it.
    pub stopping: bool,
    /// The sender's disk is nearly full or stalled, or its wall clock is wrong, so no node may
    /// transfer a leadership to it.
    pub unfit: bool,
    /// The log index of the sender's copy of the cluster metadata.
    pub metadata: LogIndex,
    /// How far the sender's own tentative writes are resolved.
    pub watermark: Option<Watermark>,
    /// The newest protocol version to which the sender lets the cluster switch.
    pub newest_protocol: u8,
}

/// The clocks of a node when it sent the message. The receiver compares them with its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The machine's wall clock, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
    /// The sender's monotonic clock, in nanoseconds. Other nodes cannot interpret it; they send it
    /// back.
    pub sent_ns: u64,
    /// The newest reading that the sender has from the receiver.
    pub echo: Option<Echo>,
}

/// A node's own clock reading, echoed back so that it can measure the round-trip time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Echo {
    /// The incarnation of the node that made the reading.
    pub incarnation: Incarnation,
    /// The `sent_ns` of that reading.
    pub sent_ns: u64,
    /// How long the other node kept it before it sent it back, in nanoseconds.
    pub kept_ns: u64,
}
