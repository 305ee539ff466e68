//! The members in a status, and the links to them.

use serde::{Deserialize, Serialize};

/// A member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Its ID.
    pub id: u64,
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
    pub state: String,
    /// How long ago its last frame arrived, in milliseconds. 0 for the reporting node.
    pub heard_ms_ago: Option<u64>,
    /// The nodes from which it receives directly, and how long ago it last did, in milliseconds.
    pub hears: Vec<(u64, u64)>,
    /// The node that relays frames from the reporting node to this one, if no direct link works.
    pub via: Option<u64>,
    /// The round trip from the reporting node, once it is measured and unless the node is silent.
    pub round_trip: Option<RoundTripStatus>,
    /// Whether a majority of the members reports it as slow, so that leaders avoid it.
    pub slow: bool,
    /// Why it is slow, and whether it still is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slowness: Option<SlownessStatus>,
    /// How long its WAL takes for an fsync, in microseconds, if it has reported that.
    pub fsync_us: Option<u64>,
    /// Whether it counts as silent because it receives nothing from the reporting node, although
    /// its own frames arrive.
    pub is_deaf: bool,
    /// Whether its direct link with the reporting node loses packets, or recently did.
    pub is_link_lossy: bool,
    /// How many shards it leads, according to the reporting node.
    pub leads: usize,
    /// How many groups have or are assigned a replica on it, including the metadata group.
    pub replicas: usize,
    /// `no`, `drains` (its replicas are moving to other nodes), or `removed` (permanently).
    pub leaving: String,
    /// The reachable member at its peer address, if it is silent. That member takes over its
    /// replicas.
    pub replaced_by: Option<u64>,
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

impl NodeStatus {
    /// Whether it responds and is not stopping.
    pub fn is_up(&self) -> bool {
        self.state == "up"
    }

    /// Whether it is up or stopping.
    pub fn responds(&self) -> bool {
        matches!(self.state.as_str(), "up" | "stopping")
    }
}

/// Why a member counts as slow.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SlownessStatus {
    /// `cpu`, `disk`, `packet-loss` or `round-trip`.
    pub cause: String,
    /// Whether that seems to be over. Leaders avoid the node for a while longer.
    pub has_recovered: bool,
}

/// The round trip to a peer, and the flow control that depends on it.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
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
