//! The parts of the node that a group may use. The core lends them for one call
//! (`node/core/contexts.rs`).

use crate::UnresolvedWrites;
use crate::archive_buffer::ArchiveBuffer;
use crate::read_leases::Penalties;
use crate::reads::ReadAllowance;
use proto::request::conflict_record::ConflictRecord;
use proto::request::script::Interpreter;
use std::time::Duration;
use worker::disk::SharedLog;
use worker::event::Event;
use worker::facts::Facts;
use worker::memory::Memory;
use worker::network::Outbox;
use worker::notifications::{ChangedKeys, SubscriberCounts};
use worker::time::Clock;

/// The parts of the node that a group may use during one call.
pub struct GroupContext<'a> {
    /// What the worker knows.
    pub facts: &'a Facts,
    /// The unresolved tentative writes of this node.
    pub tentative: &'a dyn UnresolvedWrites,
    /// For PUBLISH and PUBSUB in scripts.
    pub subscribers: &'a SubscriberCounts,

    /// The hybrid logical clock.
    pub clock: &'a mut Clock,
    /// The WAL that all groups of this node share.
    pub log: &'a mut SharedLog,
    /// The memory of all groups, for the memory limit.
    pub memory: &'a mut Memory,
    /// The terms of leases, and the effort that this flush has left for large reads.
    pub reads: &'a mut ReadAllowance,
    /// How the holders of read leases have delayed writes.
    pub penalties: &'a mut Penalties,
    /// Runs scripts; `None` if this node runs none.
    pub scripts: &'a mut Option<Box<dyn Interpreter>>,

    /// Messages to send, also to this node itself.
    pub outbox: &'a mut Outbox,
    /// Events to report.
    pub events: &'a mut Vec<Event>,
    /// Records for the conflict file.
    pub conflict_records: &'a mut Vec<ConflictRecord>,
    /// The applied entries that an archiver has yet to read.
    pub archive: &'a mut ArchiveBuffer,
    /// Changed keys, for client-side caching.
    pub changed: &'a mut ChangedKeys,
    /// The statistics of local leaders.
    pub counts: &'a mut LeaderCounts,
}

/// What has happened in shards while this worker led them.
#[derive(Debug, Default)]
pub struct LeaderCounts {
    /// Keys that have expired.
    pub expired_keys: u64,
    /// Keys that were evicted.
    pub evicted_keys: u64,
    /// Tentative writes that were superseded.
    pub superseded_writes: u64,
    /// Replies of request IDs that were dropped for a quota.
    pub dropped_replies: u64,
    /// How long queues of writes have waited for the locks of cross-shard batches.
    pub lock_wait: Duration,
}
