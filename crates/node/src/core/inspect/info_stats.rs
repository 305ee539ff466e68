//! The statistics that a node reports in `INFO`, in addition to its status.
//!
//! Each thing is counted once per cluster: a lookup at the coordinator, whichever replica served
//! it, and an expired key at the leader that applied the expiry. So the statistics of all nodes can
//! be summed.

use super::watch_stats::WatchStats;
use crate::core::Core;
use crate::core::inspect::whole_node::WholeNode;
use crate::resources::batch_stats::BatchStats;
use proto::database::Database;
use proto::outcome::Lookups;
use proto::time::Now;
use std::borrow::Borrow;
use std::time::Duration;

/// The statistics of one node. Counters start at zero when the process starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InfoStats {
    /// Keys that this node's clients looked up. Old values that writes return (GETDEL, GETEX, SET
    /// with GET) are among them.
    pub lookups: Lookups,
    /// The histories and the watches of this node.
    pub watches: WatchStats,
    /// Cross-shard requests.
    pub batches: BatchStats,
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
    /// The estimated time that a restart would spend on slow commands.
    pub replay_work: Duration,
    /// Snapshots that are being sent to other nodes.
    pub outgoing_snapshots: u64,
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
}

impl<C: Borrow<Core>> WholeNode<C> {
    /// The current statistics.
    pub fn info_stats(&self, now: Now) -> InfoStats {
        let mut expired_keys = self.cores().map(|core| core.earlier_expired_keys).sum();
        let (mut expiring_keys, mut sum_ms) = (0, 0);
        let groups = || self.cores().flat_map(|core| core.groups.values());
        for group in groups() {
            expired_keys += group.expired_keys;
            if let Some(shard) = group.machine.as_shard() {
                let (count, sum) = shard.state.expiries();
                expiring_keys += count as u64;
                sum_ms += sum;
            }
        }
        let shards = || groups().filter_map(|group| group.machine.as_shard());
        let mut numbered_keys = [(0, 0); 16];
        for ((keys, expiring), database) in numbered_keys.iter_mut().zip(Database::numbered()) {
            for shard in shards() {
                *keys += shard.state.len_in(database);
                *expiring += shard.state.expiring_in(database);
            }
        }
        let mean_ms = sum_ms.checked_div(u128::from(expiring_keys)).unwrap_or(0);
        let mut lookups = Lookups::default();
        self.cores().for_each(|core| lookups.join(core.coordinator.lookups));
        let earlier_superseded: u64 = self.cores().map(|core| core.earlier_superseded_writes).sum();
        let oldest = self.cores().filter_map(|core| core.tentative.oldest_since()).min();
        InfoStats {
            superseded_writes: earlier_superseded
                + groups().map(|group| group.superseded_writes).sum::<u64>(),
            step_downs: self.cores().map(|core| core.coordinator.step_downs).sum(),
            oldest_unresolved: oldest.map_or(Duration::ZERO, |since| now.mono - since),
            delayed_replies: self.cores().map(|core| core.tentative.delayed_replies() as u64).sum(),
            ordered_keys: self
                .cores()
                .map(|core| core.coordinator.precedence.ordered_keys() as u64)
                .max()
                .unwrap_or(0),
            passed_weak_writes: self.cores().map(|core| core.coordinator.precedence.passed()).sum(),
            log_memory_bytes: self.cores().map(|core| core.tail_bytes() as u64).sum(),
            lazy_free_bytes: self.cores().map(|core| core.remains.bytes()).sum(),
            replay_work: self.cores().map(|core| core.snapshots.replay_work(&core.groups)).sum(),
            outgoing_snapshots: self.cores().map(|core| core.transfers.outgoing_count() as u64).sum(),
            independent_reply_spans: groups()
                .filter_map(|group| Some(group.machine.as_shard()?.independent_replies.len() as u64))
                .max()
                .unwrap_or(0),
            lookups,
            batches: self.cores().map(Core::batch_stats).fold(BatchStats::default(), BatchStats::with),
            watches: self.cores().fold(WatchStats::default(), WatchStats::with),
            expired_keys,
            evicted_keys: self.cores().map(|core| core.memory.evicted_keys).sum(),
            dropped_replies: self.cores().map(|core| core.memory.dropped_replies).sum(),
            expiring_keys,
            mean_ttl_ms: u64::try_from(mean_ms).unwrap_or(u64::MAX).saturating_sub(now.wall_ms),
            waiting_clients: self
                .cores()
                .map(|core| {
                    core.coordinator.waits.count()
                        + core.coordinator.blocked.count()
                        + core.coordinator.watching.count()
                })
                .sum(),
            subscriptions: self.first().subscriptions.counts(),
            numbered_keys,
            linked_nodes: self.first().mesh.linked().len(),
            messages_sent: self.cores().map(|core| core.outbox.sent).sum(),
            messages_received: self.cores().map(|core| core.mesh.received).sum(),
        }
    }
}
