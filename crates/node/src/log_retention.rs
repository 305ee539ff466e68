//! Limits the entries that a node keeps in memory for replicas that are behind.
//!
//! A group keeps every entry that one of its members lacks (`consensus::compaction`). A snapshot
//! costs as much as the data, so the node's budget for these entries grows with its data. Above the
//! budget, a worker drops the entries with the least `Demand`, beginning with its longest log.
//!
//! Reachable followers can hold back more, up to the size of their shard. That includes the entries
//! after a snapshot in flight: a busy shard would otherwise outrun each of its snapshots.
//!
//! Entries do not count toward the memory limit, so they never cause a rejection or an eviction.
//! Beyond the minimums of `CatchUpBudgets`, they use only what the data leaves of that limit.
//!
//! The budgets are enforced once per tick, which keeps them off the path of a write.

use crate::limits::DATA_PER_CATCH_UP_BUDGET;
use crate::transfers::Transfers;
use consensus::{Demand, Follower};
use group::Replicas;
use proto::ids::{GroupId, ReplicaId};
use std::cmp::Reverse;
use worker::config::CatchUpBudgets;
use worker::facts::Facts;
use worker::memory::Memory;
use worker::network::Outbox;

/// One tick frees at most this much of a long log, or an eighth of it.
const TRIMMED_PER_TICK_BYTES: u64 = 32 * 1024 * 1024;

/// The sizes from which one worker's budgets follow.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    workers: u64,
    /// The weights of the worker's data and of the node's.
    weights: (u64, u64),
    /// The memory of the worker's data, and of its largest shard.
    own_bytes: u64,
    largest_bytes: u64,
    /// What the node's data leaves of its memory limit.
    spare_bytes: Option<u64>,
}

impl Sizes {
    /// The size of the worker's logs above which it drops entries with this demand.
    fn limit_bytes(self, demand: Demand, min: CatchUpBudgets) -> u64 {
        // A worker without data still has a small part.
        let base = min.log_bytes / 16 + 1;
        let own = self.weights.0 + base;
        let all = self.weights.1.max(self.weights.0) + self.workers * base;
        let part_of = |bytes: u64| (u128::from(bytes) * u128::from(own) / u128::from(all)) as u64;
        let spare = self.spare_bytes.map_or(u64::MAX, part_of);
        let budget = (self.own_bytes / DATA_PER_CATCH_UP_BUDGET).min(spare).max(part_of(min.log_bytes));
        let assured = budget.max(min.lag_bytes);
        match demand {
            Demand::Unlikely | Demand::Absent => budget,
            Demand::Recent => assured,
            Demand::Present => (budget + self.largest_bytes.max(min.lag_bytes)).min(spare).max(assured),
        }
    }
}

/// Brings this worker's logs within their budgets. Called once per tick.
pub(crate) fn trim_logs(
    facts: &Facts,
    replicas: &mut Replicas,
    memory: &Memory,
    outbox: &Outbox,
    transfers: &Transfers,
) {
    let mut total = replicas.tail_bytes() as u64;
    if total == 0 {
        return;
    }
    let sizes = log_sizes(facts, replicas, memory);
    let min = facts.config.catch_up;
    let lowest = total.saturating_sub(TRIMMED_PER_TICK_BYTES.max(total / 8));
    let limit = |demand| sizes.limit_bytes(demand, min).max(lowest);
    for demand in [Demand::Unlikely, Demand::Absent, Demand::Recent] {
        if total <= limit(demand) {
            return;
        }
        for (id, _) in longest_logs(replicas) {
            total -= trim_log(replicas, outbox, transfers, id, total.saturating_sub(limit(demand)), demand);
        }
    }
    if total <= limit(Demand::Recent) {
        return;
    }
    for (id, bytes) in longest_logs(replicas) {
        // A snapshot is cheaper than a log that is larger than its shard.
        let useful = replicas.groups[&id].machine().allocated_bytes().max(min.lag_bytes);
        let excess = bytes.saturating_sub(useful).max(total.saturating_sub(limit(Demand::Present)));
        total -= trim_log(replicas, outbox, transfers, id, excess, Demand::Present);
    }
}

fn log_sizes(facts: &Facts, replicas: &Replicas, memory: &Memory) -> Sizes {
    let shards = || replicas.groups.values().map(|group| group.machine().allocated_bytes());
    Sizes {
        workers: facts.layout.count() as u64,
        weights: (replicas.data_bytes(), replicas.node_data_bytes(memory)),
        own_bytes: shards().sum(),
        largest_bytes: shards().max().unwrap_or(0),
        spare_bytes: memory.spare_bytes(),
    }
}

/// The groups that have entries in memory, with their size, the largest first.
fn longest_logs(replicas: &Replicas) -> Vec<(GroupId, u64)> {
    let logs = replicas.groups.iter().map(|(id, group)| (*id, group.replica_ref().tail_bytes() as u64));
    let mut logs: Vec<_> = logs.filter(|(_, bytes)| *bytes > 0).collect();
    logs.sort_by_key(|(_, bytes)| Reverse(*bytes));
    logs
}

/// Returns the bytes that it has dropped.
fn trim_log(
    replicas: &mut Replicas,
    outbox: &Outbox,
    transfers: &Transfers,
    id: GroupId,
    bytes: u64,
    demand: Demand,
) -> u64 {
    if bytes == 0 {
        return 0;
    }
    let follower = |replica: ReplicaId| match transfers.streams().follower(id, replica) {
        Some(follower) => follower,
        None if outbox.makes_progress(replica.node()) => Follower::Present,
        None => Follower::Absent,
    };
    replicas.groups.get_mut(&id).map_or(0, |group| group.replica().trim(bytes, demand, follower))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limits for absent and for present followers of a worker with one shard. All in MiB.
    fn limits(workers: u64, own: u64, node: u64, spare: Option<u64>) -> [u64; 2] {
        let own_bytes = own << 20;
        let spare_bytes = spare.map(|spare| spare << 20);
        let sizes = Sizes {
            workers,
            weights: (own_bytes, node << 20),
            own_bytes,
            largest_bytes: own_bytes,
            spare_bytes,
        };
        [Demand::Absent, Demand::Present].map(|it| sizes.limit_bytes(it, CatchUpBudgets::default()) >> 20)
    }

    #[test]
    fn the_budget_of_a_worker_follows_its_data() {
        assert_eq!(limits(1, 0, 0, None), [16, 32]);
        assert_eq!(limits(8, 0, 0, None), [2, 18]);
        assert_eq!(limits(8, 60, 60, None), [14, 74]);
        assert_eq!(limits(8, 1_600, 1_600, None), [200, 1_800]);
        assert_eq!(limits(8, 0, 1_600, None), [0, 16]);
    }

    #[test]
    fn entries_beyond_the_minimum_use_only_spare_memory() {
        assert_eq!(limits(1, 1_600, 1_600, Some(500)), [200, 500]);
        assert_eq!(limits(2, 800, 1_600, Some(100)), [50, 50]);
        assert_eq!(limits(1, 1_600, 1_600, Some(0)), [16, 16]);
    }
}
