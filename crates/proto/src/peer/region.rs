//! What the nodes of a region exchange to maintain a common cut (`docs/internals/protocol.md`,
//! *The cut of a region*).

use crate::hlc::Timestamp;
use crate::ids::GroupId;
use crate::session::Session;
use crate::tentative::Dots;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A set of groups that is cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupBits(Bytes);

impl GroupBits {
    /// Whether it has this group.
    pub fn contains(&self, group: GroupId) -> bool {
        self.0.get(group.0 as usize / 8).is_some_and(|byte| byte >> (group.0 % 8) & 1 == 1)
    }
}

impl FromIterator<GroupId> for GroupBits {
    fn from_iter<I: IntoIterator<Item = GroupId>>(groups: I) -> GroupBits {
        let mut bytes = Vec::new();
        for group in groups {
            let at = group.0 as usize / 8;
            bytes.resize(bytes.len().max(at + 1), 0);
            bytes[at] |= 1 << (group.0 % 8);
        }
        GroupBits(bytes.into())
    }
}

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
            RegionMessage::Report(Some(it)) => it.shards.0.len() + 32 * (it.covered.len() + it.stable.len()),
            RegionMessage::CutWanted { target, .. } => 32 * target.dots.len(),
        }
    }
}
