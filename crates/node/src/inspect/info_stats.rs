//! The statistics that a node reports in `INFO`, in addition to its status.
//!
//! Each thing is counted once per cluster: a lookup at the coordinator, whichever replica served
//! it, and an expired key at the leader that applied the expiry. So the statistics of all nodes can
//! be summed.

use proto::request::outcome::Lookups;
use std::time::Duration;
use worker::status::BatchStats;

/// The statistics of one worker or node. Counters start at zero when the process starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InfoStats {
    /// Keys that this node's clients looked up. Old values that writes return (GETDEL, GETEX, SET
    /// with GET) are among them.
    pub lookups: Lookups,
    /// The histories and the watches of this node.
    pub watches: WatchStats,
    /// Cross-shard requests.
    pub batches: BatchStats,
    /// The steps that requests have cost.
    pub work: WorkCounts,
    /// Keys that expired in shards while this node led them.
    pub expired_keys: u64,
    /// Keys that were evicted in shards while this node led them.
    pub evicted_keys: u64,
    /// Replies of request IDs that shards dropped for their quota while this node led them.
    pub dropped_replies: u64,
    /// Tentative writes that were superseded in shards while this node led them.
    pub superseded_writes: u64,
    /// How often a request of this node's clients moved to the next step of its ladder.
    pub step_downs: u64,
    /// How long this node has held its oldest unresolved write, apart from hints.
    pub oldest_unresolved: Duration,
    /// Replies to forwarded causal writes that wait for those writes to reach other replicas.
    pub delayed_replies: u64,
    /// The most keys of this node's unresolved weak writes that a worker has recorded.
    pub ordered_keys: u64,
    /// How often a request has gone ahead of a weak write that it would normally follow.
    pub passed_weak_writes: u64,
    /// The size of the log entries that the local replicas have in memory.
    pub log_memory_bytes: u64,
    /// The size of the deleted data that is not yet freed.
    pub lazy_free_bytes: u64,
    /// The bytes of large values that its replicas have received, and that no write has used yet.
    pub upload_bytes: u64,
    /// The bytes of the large replies that other nodes have yet to fetch.
    pub parcel_bytes: u64,
    /// The estimated time that a restart would spend on slow commands.
    pub replay_work: Duration,
    /// Snapshots that are being sent to other nodes.
    pub outgoing_snapshots: u64,
    /// Replicas that wait for their turn to fetch a snapshot.
    pub waiting_snapshots: u64,
    /// The largest number of spans of independent replies in a local replica.
    pub independent_reply_spans: u64,
    /// Keys with an expiry, in all local replicas.
    pub expiring_keys: u64,
    /// Their mean time to live in milliseconds; 0 if there are none.
    pub mean_ttl_ms: u64,
    /// Clients blocked in `WAIT` or a blocking command.
    pub waiting_clients: usize,
    /// Channels and patterns to which clients of this node have subscribed.
    pub subscriptions: (usize, usize),
    /// How many keys of each database the local replicas have, from database 1 on, and how many of
    /// them have an expiry.
    pub numbered_keys: [(usize, usize); 16],
    /// Nodes to which there is a link.
    pub linked_nodes: usize,
    /// Messages that this node has sent to others.
    pub messages_sent: u64,
    /// Messages that this node has received from others.
    pub messages_received: u64,
    /// Bytes of snapshots that it has received.
    pub snapshot_bytes_received: u64,
}

impl InfoStats {
    /// Adds the part of a further worker. Only the first knows the subscriptions and the links.
    pub(crate) fn with(mut self, other: InfoStats) -> InfoStats {
        let ttls_ms = |stats: &InfoStats| u128::from(stats.mean_ttl_ms) * u128::from(stats.expiring_keys);
        let expiring_keys = self.expiring_keys + other.expiring_keys;
        self.lookups.join(other.lookups);
        for (sum, (keys, expiring)) in self.numbered_keys.iter_mut().zip(other.numbered_keys) {
            *sum = (sum.0 + keys, sum.1 + expiring);
        }
        InfoStats {
            lookups: self.lookups,
            numbered_keys: self.numbered_keys,
            subscriptions: self.subscriptions,
            linked_nodes: self.linked_nodes,
            watches: self.watches.with(other.watches),
            batches: self.batches.with(other.batches),
            work: self.work.with(other.work),
            expiring_keys,
            mean_ttl_ms: mean(ttls_ms(&self) + ttls_ms(&other), expiring_keys),
            oldest_unresolved: self.oldest_unresolved.max(other.oldest_unresolved),
            ordered_keys: self.ordered_keys.max(other.ordered_keys),
            independent_reply_spans: self.independent_reply_spans.max(other.independent_reply_spans),
            expired_keys: self.expired_keys + other.expired_keys,
            evicted_keys: self.evicted_keys + other.evicted_keys,
            dropped_replies: self.dropped_replies + other.dropped_replies,
            superseded_writes: self.superseded_writes + other.superseded_writes,
            step_downs: self.step_downs + other.step_downs,
            delayed_replies: self.delayed_replies + other.delayed_replies,
            passed_weak_writes: self.passed_weak_writes + other.passed_weak_writes,
            log_memory_bytes: self.log_memory_bytes + other.log_memory_bytes,
            lazy_free_bytes: self.lazy_free_bytes + other.lazy_free_bytes,
            upload_bytes: self.upload_bytes + other.upload_bytes,
            parcel_bytes: self.parcel_bytes + other.parcel_bytes,
            replay_work: self.replay_work + other.replay_work,
            outgoing_snapshots: self.outgoing_snapshots + other.outgoing_snapshots,
            waiting_snapshots: self.waiting_snapshots,
            waiting_clients: self.waiting_clients + other.waiting_clients,
            messages_sent: self.messages_sent + other.messages_sent,
            messages_received: self.messages_received + other.messages_received,
            snapshot_bytes_received: self.snapshot_bytes_received + other.snapshot_bytes_received,
        }
    }
}

/// Steps with a fixed cost. Their number per request shows how well requests are batched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkCounts {
    /// Times that a group was pumped.
    pub pumps: u64,
    /// Messages with strong writes from coordinators, including this node's own.
    pub forwarded_writes: u64,
    /// Frames that other nodes have sent to this one.
    pub frames: u64,
}

impl WorkCounts {
    /// The sum of both.
    fn with(self, other: WorkCounts) -> WorkCounts {
        WorkCounts {
            pumps: self.pumps + other.pumps,
            forwarded_writes: self.forwarded_writes + other.forwarded_writes,
            frames: self.frames + other.frames,
        }
    }
}

/// Sums over the workers of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchStats {
    /// The histories of all local replicas.
    pub history_bytes: u64,
    /// The dropped changes that they keep for a few seconds.
    pub backlog_bytes: u64,
    /// The keys and prefixes that they record.
    pub scopes: u64,
    /// The pairs of a watched key or prefix and a shard that the node follows.
    pub pulls: u64,
    /// The changes that it buffers for its watchers.
    pub buffer_bytes: u64,
    /// The watches that wait for their turn to start.
    pub waiting: u64,
}

impl WatchStats {
    /// The sum of both.
    fn with(self, other: WatchStats) -> WatchStats {
        WatchStats {
            history_bytes: self.history_bytes + other.history_bytes,
            backlog_bytes: self.backlog_bytes + other.backlog_bytes,
            scopes: self.scopes + other.scopes,
            pulls: self.pulls + other.pulls,
            buffer_bytes: self.buffer_bytes + other.buffer_bytes,
            waiting: self.waiting + other.waiting,
        }
    }
}

pub(crate) fn mean(sum: u128, count: u64) -> u64 {
    u64::try_from(sum.checked_div(count.into()).unwrap_or(0)).unwrap_or(u64::MAX)
}
