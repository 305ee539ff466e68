//! What a node reports about its own resources, and about the peers that are slow for it.

use crate::ids::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Sent with each announcement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthReport {
    /// The sender's own measurements.
    pub vitals: Vitals,
    /// At most a minority of the members.
    pub slow_peers: Vec<SlowPeer>,
    /// The members that may lack the sender's metadata, and have not been silent for it for long.
    pub outdated: Vec<NodeId>,
}

/// What a node has measured of itself in the last second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    /// How long its WAL takes for an fsync, once there has been one.
    pub fsync: Option<Micros>,
    /// For how long its process was kept from running.
    pub cpu_wait: Micros,
    /// The longest delay of one of its timers, by that or by its own work.
    pub lateness: Micros,
    /// Whether its WAL keeps up.
    pub log: LogProgress,
}

/// A duration on the wire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Micros(pub u32);

impl From<Duration> for Micros {
    fn from(span: Duration) -> Micros {
        Micros(u32::try_from(span.as_micros()).unwrap_or(u32::MAX))
    }
}

impl From<Micros> for Duration {
    fn from(span: Micros) -> Duration {
        Duration::from_micros(span.0.into())
    }
}

/// Whether a node's WAL makes entries durable. A node applies only entries that are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogProgress {
    /// It does.
    #[default]
    Steady,
    /// It does, but a recent fsync took much of a request's deadline.
    Stalled,
    /// It does not, because its disk is full or hung.
    Stopped,
}

/// A peer that is persistently slow for the sender, or recently was.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowPeer {
    /// The peer.
    pub node: NodeId,
    /// Why it was last slow.
    pub cause: SlowCause,
    /// Whether that seems to be over, so that it is reported only in case of a relapse.
    pub has_recovered: bool,
}

/// The resource that makes a node slow. A node that lacks one often seems to lack the later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SlowCause {
    /// Its process waits for a CPU.
    Cpu,
    /// Its fsyncs are slow.
    Disk,
    /// Its frames arrive in bursts, as on a link that loses packets.
    PacketLoss,
    /// Its round trips are long.
    RoundTrip,
}

impl SlowCause {
    /// The word for it in a status.
    pub const fn name(self) -> &'static str {
        match self {
            SlowCause::Cpu => "cpu",
            SlowCause::Disk => "disk",
            SlowCause::PacketLoss => "packet-loss",
            SlowCause::RoundTrip => "round-trip",
        }
    }
}
