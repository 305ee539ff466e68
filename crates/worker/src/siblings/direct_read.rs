//! The request and the result of a fast-path read, which workers exchange when the shard is on a
//! sibling.

use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Certificate, Lookups, Outcome};
use proto::values::reply::Reply;

/// The parameters of a fast-path read, other than its keys.
#[derive(Clone, Copy, Debug)]
pub struct DirectRead {
    /// The key's shard.
    pub group: GroupId,
    /// The requested level.
    pub level: Level,
    /// The time of its session, which has no dots.
    pub session: Timestamp,
    /// Whether it is served from the node's cut.
    pub uses_cut: bool,
    /// Whether a follower with a read lease may serve it. Only a first attempt allows that.
    pub may_use_lease: bool,
}

/// The result of a fast-path read.
#[derive(Clone, Debug)]
pub struct DirectReadResult {
    /// The reply for the client.
    pub reply: Reply,
    /// The state from which it was read.
    pub certificate: Certificate,
    /// The level that was reached.
    pub level: Level,
    /// The time of the session afterwards.
    pub session: Timestamp,
    /// The safe time of the state that was read.
    pub safe: Timestamp,
    /// How old that state can be.
    pub age_ms: u64,
    /// Hits and misses, for the statistics.
    pub lookups: Lookups,
}

impl DirectReadResult {
    /// The parts of the reply to its client.
    #[inline]
    pub fn into_answer(self, token: Option<String>) -> (Outcome, Achieved) {
        let DirectReadResult { reply, certificate, level, age_ms, safe, .. } = self;
        let safe = if level == Level::Sequential { safe } else { Timestamp::ZERO };
        (Outcome::Done { reply, certificate }, Achieved { level, age_ms, safe, token, ..Achieved::default() })
    }
}
