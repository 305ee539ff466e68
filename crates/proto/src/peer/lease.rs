//! Requests for read leases, and their grants (`docs/internals/local-reads.md`).
//!
//! One message lists all shards that two workers share.

use super::Micros;
use crate::ids::{GroupId, Incarnation, LogIndex, ReplicaId, Term};
use serde::{Deserialize, Serialize};

/// The leases that a worker wants from one leading worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequests {
    /// The incarnation of the sender.
    pub incarnation: Incarnation,
    /// Its monotonic clock before it sent this. Its leases count from here.
    pub stamp_ns: u64,
    /// One for each shard.
    pub requests: Vec<LeaseRequest>,
}

/// The request of one follower. It is also a *receipt* for the entries up to `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// The shard's group.
    pub group: GroupId,
    /// The follower.
    pub replica: ReplicaId,
    /// Its term, which is also that of its last entry.
    pub term: Term,
    /// Its last entry, durable or not.
    pub last: LogIndex,
    /// Whether it wants a lease. If not, this is only a receipt for a lease that is running out.
    pub renews: bool,
}

/// The reply to [`LeaseRequests`]. It leaves out the requests that were not granted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseGrants {
    /// That of the requests.
    pub incarnation: Incarnation,
    /// That of the requests.
    pub stamp_ns: u64,
    /// The time by which the leader would have expired keys, in Unix milliseconds.
    pub time_ms: u64,
    /// One for each lease.
    pub grants: Vec<LeaseGrant>,
}

/// One lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseGrant {
    /// The shard's group.
    pub group: GroupId,
    /// That of the request.
    pub term: Term,
    /// For how long the leader commits nothing that the holder lacks.
    pub span: Micros,
}
