//! What the nodes of a region exchange to maintain a common cut (`docs/internals/weak-writes.md`,
//! *The cut of a region*).

use super::GroupBits;
use crate::hlc::Timestamp;
use crate::log::tentative::Dots;
use crate::request::session::Session;
use serde::{Deserialize, Serialize};

/// How far the shards of one node are. All of it is durable there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The shards.
    pub shards: GroupBits,
    /// Their states are final up to this time, and depend only on `stable`.
    pub time: Timestamp,
    /// None of them lacks a write that these dots cover.
    pub covered: Dots,
    /// The node's stable dots, with all writes of its own origin.
    pub stable: Dots,
    /// The node can serve sessions up to this time from its cut.
    pub horizon: Timestamp,
    /// Whether it serves requests from that cut, in all of these shards.
    pub is_ready: bool,
}

/// A message between the nodes of a region.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RegionMessage {
    /// The sender is prepared to keep a cut. It has a report once it does.
    Report(Option<NodeReport>),
    /// Requests at the sender wait for a cut that covers a session.
    CutWanted {
        /// The session.
        target: Session,
        /// How long they wait at most.
        within_ms: u32,
    },
}

impl RegionMessage {
    /// The approximate size in bytes, for limits.
    pub fn weight_bytes(&self) -> usize {
        match self {
            RegionMessage::Report(None) => 0,
            RegionMessage::Report(Some(it)) => {
                it.shards.len_bytes() + 32 * (it.covered.len() + it.stable.len())
            }
            RegionMessage::CutWanted { target, .. } => 32 * target.dots.len(),
        }
    }
}
