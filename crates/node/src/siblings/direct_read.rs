//! The request and the result of a fast-path read, which workers exchange when the shard is on a
//! sibling.

use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::level::Level;
use proto::outcome::{Certificate, Lookups};
use proto::reply::Reply;

/// The parameters of a fast-path read, other than its keys.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DirectRead {
    pub(crate) group: GroupId,
    pub(crate) level: Level,
    /// The time of its session, which has no dots.
    pub(crate) session: Timestamp,
    /// Whether it is served from the node's cut.
    pub(crate) uses_cut: bool,
}

/// The result of a fast-path read.
#[derive(Debug)]
pub(crate) struct DirectReadResult {
    pub(crate) reply: Reply,
    pub(crate) certificate: Certificate,
    pub(crate) level: Level,
    /// The time of the session afterwards.
    pub(crate) session: Timestamp,
    /// The safe time of the state that was read.
    pub(crate) safe: Timestamp,
    pub(crate) age_ms: u64,
    pub(crate) lookups: Lookups,
}
