//! From when the deadline of a queued request counts, if its connection's earlier requests fail.
//!
//! A request must not lose its time to one that waits for another shard in vain. But the requests
//! for a shard that is down must fail together, and not each after a deadline of its own.

use crate::life_cycle::schedule::Clock;
use proto::ids::GroupId;
use proto::request::error::ErrorKind;

/// The failures of a connection's requests since its queue was last empty.
#[derive(Debug, Default)]
pub(crate) struct Setbacks {
    latest: Clock,
    /// The shards at which the latest request has had no result in time.
    silent: Vec<GroupId>,
}

impl Setbacks {
    /// Records how a request has ended at a shard.
    pub(crate) fn note(&mut self, group: GroupId, failure: Option<ErrorKind>, clock: Clock) {
        self.silent.retain(|other| *other != group);
        if matches!(failure, Some(ErrorKind::Unknown | ErrorKind::NoQuorum | ErrorKind::Behind)) {
            self.silent.push(group);
            self.latest = clock;
        }
    }

    #[inline]
    pub(crate) fn clear(&mut self) {
        self.silent.clear();
    }

    /// Whether a request for this shard gets no more time than it had when it arrived.
    pub(crate) fn is_hopeless(&self, group: GroupId, is_available: bool) -> bool {
        if is_available { self.silent.contains(&group) } else { !self.silent.is_empty() }
    }

    /// When a request has last had no result in time.
    pub(crate) fn latest(&self) -> Clock {
        self.latest
    }
}
