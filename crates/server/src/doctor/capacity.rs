//! Checks of memory and disk: what a node holds now, and whether the replicas that it is to hold
//! will fit.

use super::finding::{Finding, Kind};
use super::status::{GroupId, Replica, Status};
use super::survey::Survey;
use proto::limits::{DISK_RESERVE_BYTES, MAX_HELD_BYTES};

/// Memory is low from this share of the limit on.
const LOW_MEMORY_PERCENT: u64 = 90;
const RESOLVE: &str = "reconnect it to a majority of the nodes, which resolves these writes";

pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    let first = survey.first();
    let sizes = |size: fn(&Replica) -> u64| -> Vec<u64> {
        let replicas =
            |shard| survey.statuses.values().filter_map(move |status| status.replica(GroupId::Shard(shard)));
        (0..first.shards.len()).map(|shard| replicas(shard).map(size).max().unwrap_or(0)).collect()
    };
    let in_memory = sizes(|replica| replica.data_bytes);
    let on_disk = sizes(|replica| replica.data_bytes.max(replica.weight_bytes));
    let has_no_spare_node = first.hosts().count() <= first.replication_factor;
    for status in survey.statuses.values() {
        let gets_all = has_no_spare_node && first.hosts().any(|host| host.id == status.node);
        let is_due = |shard: &usize| gets_all || first.shards[*shard].is_placed_on(status.node);
        let absent = (0..first.shards.len()).filter(|shard| status.replica(GroupId::Shard(*shard)).is_none());
        let due: Vec<usize> = absent.filter(is_due).collect();
        let incoming = |sizes: &[u64]| due.iter().fold(0_u64, |sum, shard| sum.saturating_add(sizes[*shard]));
        found.extend(memory(status, incoming(&in_memory)));
        found.extend(disk(status, incoming(&on_disk)));
    }
}

fn memory(status: &Status, incoming_bytes: u64) -> Option<Finding> {
    let (node, used, unresolved) = (status.node, status.data_bytes, status.unresolved_bytes);
    let Some(limit) = status.memory_limit_bytes else { return unresolved_without_limit(status) };
    // Neither deleting nor evicting keys frees unresolved writes.
    let is_unresolved = unresolved >= limit / 100 * (100 - LOW_MEMORY_PERCENT);
    if status.can_evict && (!is_unresolved || used < limit) {
        return None;
    }
    let needed = used.saturating_add(incoming_bytes);
    let mut usage = format!("{} of its memory limit of {}", size(used), size(limit));
    let mut action = "raise its --memory-limit or maxmemory, delete keys, or add nodes".to_owned();
    if is_unresolved {
        usage += &format!(", {} of it for unresolved causal and eventual writes", size(unresolved));
        action = format!("{RESOLVE}, or restart it with a higher --memory-limit");
    }
    let (kind, message) = if used >= limit {
        (Kind::MemoryFull, format!("node {node} uses {usage}, so writes that add data fail with OOM"))
    } else if needed >= limit {
        let (needed, limit) = (size(needed), size(limit));
        (
            Kind::MemoryTooSmall,
            format!("node {node} needs {needed} for its replicas, but its memory limit is {limit}"),
        )
    } else if used.saturating_mul(100) >= limit.saturating_mul(LOW_MEMORY_PERCENT) {
        (Kind::MemoryLow, format!("node {node} uses {usage}"))
    } else {
        return None;
    };
    Some(kind.finding([node], message, action))
}

/// Without a memory limit, unresolved writes have one of their own.
fn unresolved_without_limit(status: &Status) -> Option<Finding> {
    let (kind, consequence) = match status.unresolved_bytes {
        MAX_HELD_BYTES.. => (Kind::MemoryFull, ", so further ones fail with OOM"),
        bytes if bytes >= MAX_HELD_BYTES / 100 * LOW_MEMORY_PERCENT => (Kind::MemoryLow, ""),
        _ => return None,
    };
    let (node, used, limit) = (status.node, size(status.unresolved_bytes), size(MAX_HELD_BYTES));
    Some(kind.finding(
        [node],
        format!(
            "node {node} uses {used} of the {limit} for unresolved causal and eventual writes{consequence}"
        ),
        format!("{RESOLVE}, or restart it with a --memory-limit, all of which they may use"),
    ))
}

fn disk(status: &Status, incoming_bytes: u64) -> Option<Finding> {
    let (node, reserve) = (status.node, size(DISK_RESERVE_BYTES));
    let enlarge = "free some space, or give it a larger disk";
    let (kind, state, action) = match (status.disk.as_str(), status.disk_free_bytes) {
        ("out", _) => (Kind::DiskFull, "is full, so the node stores no writes".to_owned(), enlarge),
        ("low", _) => {
            (Kind::DiskLow, format!("has too little space: the node keeps {reserve} in reserve"), enlarge)
        }
        ("stalled", _) => (
            Kind::DiskStalled,
            "does not complete fsync in time".to_owned(),
            "check the machine's kernel log and I/O load",
        ),
        (_, Some(free)) if incoming_bytes > 0 && free < incoming_bytes.saturating_add(DISK_RESERVE_BYTES) => {
            let (free, incoming) = (size(free), size(incoming_bytes));
            let state = format!(
                "has {free} free, too little for {incoming} of new replicas and a reserve of {reserve}"
            );
            (Kind::DiskTooSmall, state, enlarge)
        }
        _ => return None,
    };
    Some(kind.finding([node], format!("the disk of node {node} {state}"), action))
}

fn size(bytes: u64) -> String {
    const MIB: f64 = 1024.0 * 1024.0;
    match bytes as f64 / MIB {
        mib if mib < 1.0 => format!("{} KiB", bytes / 1024),
        mib if mib < 1024.0 => format!("{mib:.1} MiB"),
        mib => format!("{:.1} GiB", mib / 1024.0),
    }
}
