//! The parts of requests that a coordinator forwards to a replica, and of their rejections.

use crate::hlc::Timestamp;
use crate::ids::NodeId;
use crate::log::entry::{ClientRequestId, EntryAction};
use crate::log::tentative::Dots;
use crate::request::session::Session;
use serde::{Deserialize, Serialize};

/// Requirements for the state that serves a read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadRequirement {
    /// Linearizable: every write that was acknowledged before the read arrived. Only the leader can
    /// prove that.
    Everything {
        /// The number of the connection's latest write in the write channel to this group; 0 if
        /// there is none. The leader replies after it has applied that write.
        after_write: u64,
        /// The session's dots. The writes of this shard that they cover must be resolved and
        /// applied.
        dots: Dots,
    },
    /// Sequential: every write up to this time.
    UpTo {
        /// The session's time.
        at: Timestamp,
        /// The session's dots, as above.
        dots: Dots,
        /// How old the state may be, in milliseconds by the replica's wall clock.
        max_staleness_ms: Option<u64>,
    },
    /// Causal: everything on which the session depends, committed or tentative.
    Session {
        /// The session.
        session: Session,
        /// As above.
        max_staleness_ms: Option<u64>,
    },
    /// Eventual: whatever the replica has.
    Nothing {
        /// As above.
        max_staleness_ms: Option<u64>,
    },
    /// Like `Everything`, for one part of a read of several shards.
    EverythingAt {
        /// As above.
        after_write: u64,
        /// As above.
        dots: Dots,
        /// Another part may show expiries up to this time, so this one must too.
        at: Timestamp,
    },
    /// Sequential, from the cut of the coordinator's node if the replica is there.
    AtCut {
        /// The session.
        session: Session,
        /// As above.
        max_staleness_ms: Option<u64>,
    },
}

impl ReadRequirement {
    /// Whether only the leader can serve the read.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, ReadRequirement::Everything { .. } | ReadRequirement::EverythingAt { .. })
    }
}

/// A strong write that is forwarded to the leader, or a read that is pipelined between two of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForwardedWrite {
    /// Its position in the coordinator's write channel.
    pub position: crate::log::entry::ChannelPosition,
    /// The remaining deadline, in milliseconds. The leader does not propose it after that.
    pub deadline_ms: u32,
    /// The time of the writer's session. The write is committed later than this.
    pub session: Timestamp,
    /// The request ID, if the client gave one.
    pub client: Option<ClientRequestId>,
    /// The write, or the read.
    pub action: EntryAction,
    /// The revision of the users by which its node has authorized it.
    /// A frame states it once for all writes that follow.
    #[serde(skip)]
    pub users_revision: u32,
    /// Its series. A frame states it relative to the write's number.
    #[serde(skip)]
    pub series: crate::request::returned::Series,
}

/// Identifies a rejected request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RejectedRequest {
    /// A strong write, by its number in the write channel.
    Write(u64),
    /// A read, by its ID.
    Read(u64),
    /// A causal or eventual write, by its ID.
    Tentative(u64),
}

/// Why a node rejected a forwarded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RejectReason {
    /// The node is not the leader, or has no replica of the group.
    NotLeader {
        /// The leader, if the node has one; otherwise 0.
        leader: NodeId,
    },
    /// The number does not follow the newest one that the leader has in this write channel. The
    /// coordinator resends everything after `after`.
    Gap {
        /// The newest number that the leader has in the write channel.
        after: u64,
    },
    /// The node cannot accept it now, for example because too much is in flight. The coordinator
    /// retries shortly.
    Busy,
    /// The replica lacks what the session or the staleness bound needs, and cannot reach the nodes
    /// that have it.
    Behind,
}
