//! Checks of memory, disk and workers: what a node holds now, and whether the replicas that it is
//! to hold will fit.

use super::finding::{Finding, Kind, node_list};
use super::group_id::GroupId;
use super::survey::Survey;
use proto::ids::CoreId;
use proto::status::{GroupStatus, LargeSlot, Status};
use worker::limits::{DISK_RESERVE_BYTES, MAX_HELD_BYTES};
use worker::memory::LimitSource;
use worker::siblings::Layout;

/// Memory is low from this share of the limit on.
const LOW_MEMORY_PERCENT: u64 = 90;
/// If one shard takes this share of the limit, moving the others frees little.
const LARGE_SHARD_PERCENT: u64 = 75;
const RESOLVE: &str = "reconnect it to a majority of the nodes, which resolves these writes";

pub(super) fn check(survey: &Survey, found: &mut Vec<Finding>) {
    let first = survey.first();
    let sizes = |size: fn(&GroupStatus) -> u64| -> Vec<u64> {
        let replicas = |shard| {
            survey.statuses.values().filter_map(move |status| GroupId::Shard(shard).replica_in(status))
        };
        (0..first.shards.len()).map(|shard| replicas(shard).map(size).max().unwrap_or(0)).collect()
    };
    let in_memory = sizes(|replica| replica.data_bytes);
    let on_disk = sizes(|replica| replica.data_bytes.max(replica.weight_bytes));
    let has_no_spare_node = first.hosts().count() <= first.replication_factor;
    for status in survey.statuses.values() {
        let gets_all = has_no_spare_node && first.hosts().any(|host| host.id == status.node);
        let is_due = |shard: &usize| gets_all || first.shards[*shard].is_placed_on(status.node);
        let absent =
            (0..first.shards.len()).filter(|shard| GroupId::Shard(*shard).replica_in(status).is_none());
        let due: Vec<usize> = absent.filter(is_due).collect();
        let incoming = |sizes: &[u64]| due.iter().fold(0_u64, |sum, shard| sum.saturating_add(sizes[*shard]));
        found.extend(memory(status, incoming(&in_memory)));
        found.extend(exemption(status));
        found.extend(disk(status, incoming(&on_disk)));
    }
}

fn memory(status: &Status, incoming_bytes: u64) -> Option<Finding> {
    let node = status.node;
    let used = status.data_bytes;
    let unresolved = status.unresolved_bytes;
    let Some(limit) = status.memory_limit_bytes else { return unresolved_without_limit(status) };
    if status.paused_learners > 0 {
        return Some(full_learner(status, limit));
    }
    // Leaders stop the growth by the sizes of their own replicas.
    let used = used.max(status.needed_bytes);
    // Neither deleting nor evicting keys frees unresolved writes.
    let is_unresolved = unresolved > 0 && unresolved >= limit / 100 * (100 - LOW_MEMORY_PERCENT);
    if status.can_evict && (!is_unresolved || used < limit) {
        return None;
    }
    let needed = used.saturating_add(incoming_bytes);
    let name = limit_name(status);
    let raise = how_to_raise(status);
    let mut usage = format!("{} of its {name} of {}", size(used), size(limit));
    let mut action = format!("{raise}, delete keys, or add nodes");
    if is_unresolved {
        usage += &format!(", {} of it for unresolved causal and eventual writes", size(unresolved));
        action = format!("{RESOLVE}, or restart it with a higher --memory-limit");
    } else if status.memory.scripts > status.memory.in_databases() {
        usage += &largest_parts(status);
        action = "run SCRIPT FLUSH, and pass values to scripts as arguments instead of loading a new script for each".to_owned();
    } else if let Some((part, remedy)) = large_shard(status, limit) {
        usage += &format!(", {part}");
        action = format!(
            "more nodes of this size can take only its other shards: {raise}, delete keys, or {remedy}"
        );
    } else if let Some((database, _)) =
        (0..).zip(status.memory.databases).filter(|it| it.1 > 0).max_by_key(|it| it.1)
    {
        usage += &largest_parts(status);
        action += &format!("; `redis-cli -n {database} --memkeys` finds the largest keys");
    }
    let (kind, message) = if used >= limit {
        (Kind::MemoryFull, format!("node {node} uses {usage}, so writes that add data fail with OOM"))
    } else if needed >= limit {
        let needed = size(needed);
        let limit = size(limit);
        (
            Kind::MemoryTooSmall,
            format!("node {node} needs {needed} for its replicas, but its {name} is {limit}"),
        )
    } else if used.saturating_mul(100) >= limit.saturating_mul(LOW_MEMORY_PERCENT) {
        (Kind::MemoryLow, format!("node {node} uses {usage}"))
    } else {
        return None;
    };
    Some(kind.finding([node], message, action))
}

fn has_default_limit(status: &Status) -> bool {
    status.memory_limit_source == LimitSource::Default.name()
}

fn limit_name(status: &Status) -> &'static str {
    if has_default_limit(status) { "default memory limit" } else { "memory limit" }
}

fn how_to_raise(status: &Status) -> &'static str {
    if has_default_limit(status) {
        "give it more memory, set --memory-limit or maxmemory (keys are never evicted at the default limit)"
    } else {
        "raise its --memory-limit or maxmemory"
    }
}

/// A node that has stayed without a limit at its upgrade, and whose data was large even then.
fn exemption(status: &Status) -> Option<Finding> {
    if status.memory_limit_source != LimitSource::Exempt.name() {
        return None;
    }
    let node = status.node;
    let used = size(status.data_bytes);
    Some(Kind::MemoryExempt.finding(
        [node],
        format!(
            "node {node} has {used} of data and no memory limit, because its data was near or above the default limit at its upgrade, so the kernel kills it when its memory is full"
        ),
        "set maxmemory with CONFIG SET, or restart it with a --memory-limit, to a size above its data for which it has the memory",
    ))
}

/// Lists what most of a node's memory is used for.
fn largest_parts(status: &Status) -> String {
    let parts =
        status.memory.by_size().into_iter().take(3).filter(|(_, bytes)| *bytes >= status.data_bytes / 20);
    format!(
        " ({})",
        parts.map(|(name, bytes)| format!("{} for {name}", size(bytes))).collect::<Vec<_>>().join(", ")
    )
}

/// Describes the shard that nearly fills a node by itself, and how to divide its data.
fn large_shard(status: &Status, limit_bytes: u64) -> Option<(String, &'static str)> {
    let mut replicas = status.shards.iter().enumerate().filter_map(|(at, it)| Some((at, it.local.as_ref()?)));
    let (shard, replica) =
        replicas.find(|(_, it)| it.data_bytes >= limit_bytes / 100 * LARGE_SHARD_PERCENT)?;
    let part = format!("{} of it for shard {shard}", size(replica.data_bytes));
    Some(match replica.large_slot {
        Some(LargeSlot { database: Some(database), .. }) => {
            (format!("{part} with database {database}"), "move keys to database 0, which spans all shards")
        }
        Some(LargeSlot { slot, .. }) => {
            (format!("{part} with slot {slot}"), "split that slot's hash tag or large key")
        }
        None => (part, "restore a backup with more --shards"),
    })
}

/// A note on the nodes that have fewer replicas than workers. Moves in progress may still change
/// that.
pub(super) fn unused_workers(survey: &Survey) -> Option<Finding> {
    let first = survey.first();
    let has_unused = |status: &&Status| {
        let layout = Layout {
            last: CoreId(u8::try_from(status.cores.saturating_sub(1)).unwrap_or(u8::MAX)),
            ..Layout::default()
        };
        let replicas = first.shards.iter().filter(|shard| shard.is_placed_on(status.node)).count();
        !layout.is_alone() && replicas < layout.serving().len()
    };
    let hosts = first.hosts().filter_map(|host| survey.statuses.get(&host.id));
    let nodes: Vec<u64> = hosts.filter(has_unused).map(|status| status.node).collect();
    if nodes.is_empty() || first.shards.iter().any(|shard| shard.next.is_some()) {
        return None;
    }
    let message = format!(
        "there are fewer replicas than workers on {}, so some workers have no data",
        node_list(&nodes)
    );
    let action = "a shard uses one worker: lower --cores, or spread the data over more shards";
    Some(Kind::WorkersUnused.finding(nodes, message, action))
}

/// A note on the nodes that the kernel would kill, instead of rejecting writes, when they are full.
pub(super) fn unlimited_memory(survey: &Survey) -> Option<Finding> {
    let is_unlimited =
        |status: &&Status| match (status.memory_limit_bytes, status.process.container_memory_bytes) {
            (Some(limit), container) => container.is_some_and(|bytes| limit >= bytes),
            // An exempt node has a finding instead.
            (None, Some(_)) => status.memory_limit_source != LimitSource::Exempt.name(),
            (None, None) => status.memory_limit_source == LimitSource::Option.name(),
        };
    let unlimited = || survey.statuses.values().filter(is_unlimited);
    let nodes: Vec<u64> = unlimited().map(|status| status.node).collect();
    if nodes.is_empty() {
        return None;
    }
    let memory = match unlimited().filter_map(|status| status.process.container_memory_bytes).min() {
        Some(bytes) => format!("a container of {}", size(bytes)),
        None => "the machine's memory".to_owned(),
    };
    let message = format!(
        "no memory limit keeps {} within {memory}, so the kernel kills a node that is full",
        node_list(&nodes)
    );
    let action = "start each node with --memory-limit auto, or set a lower maxmemory with CONFIG SET";
    Some(Kind::MemoryUnlimited.finding(nodes, message, action))
}

fn full_learner(status: &Status, limit_bytes: u64) -> Finding {
    let node = status.node;
    let needed = size(status.needed_bytes);
    let name = limit_name(status);
    let limit = size(limit_bytes);
    Kind::LearnerFull.finding(
        [node],
        format!(
            "node {node} needs {needed} for its replicas, but its {name} is {limit}, so its learners have paused and their data is stale"
        ),
        format!("{}, or delete keys; the learners then catch up by themselves", how_to_raise(status)),
    )
}

/// Without a memory limit, unresolved writes have one of their own.
fn unresolved_without_limit(status: &Status) -> Option<Finding> {
    let (kind, consequence) = match status.unresolved_bytes {
        MAX_HELD_BYTES.. => (Kind::MemoryFull, ", so further ones fail with OOM"),
        bytes if bytes >= MAX_HELD_BYTES / 100 * LOW_MEMORY_PERCENT => (Kind::MemoryLow, ""),
        _ => return None,
    };
    let node = status.node;
    let used = size(status.unresolved_bytes);
    let limit = size(MAX_HELD_BYTES);
    Some(kind.finding(
        [node],
        format!(
            "node {node} uses {used} of the {limit} for unresolved causal and eventual writes{consequence}"
        ),
        format!("{RESOLVE}, or restart it with a --memory-limit, all of which they may use"),
    ))
}

fn disk(status: &Status, incoming_bytes: u64) -> Option<Finding> {
    let reserve_bytes = status.process.disk_reserve_bytes.unwrap_or(DISK_RESERVE_BYTES);
    let node = status.node;
    let reserve = size(reserve_bytes);
    let enlarge = "free some space, or give it a larger disk";
    let (kind, state, action) = match (status.disk.as_str(), status.disk_free_bytes) {
        ("out", _) => (Kind::DiskFull, "is full, so the node stores no writes".to_owned(), enlarge),
        ("low", _) => (
            Kind::DiskLow,
            format!(
                "has too little space: the node keeps {reserve} in reserve, and takes no write that adds data until a quarter more is free"
            ),
            enlarge,
        ),
        ("stalled", _) if status.health.is_disk_hung => (
            Kind::DiskStalled,
            "hangs: an fsync has not completed for over 5 s, so the node applies no entries".to_owned(),
            "check the machine's kernel log and I/O load",
        ),
        ("stalled", _) => (
            Kind::DiskStalled,
            "does not complete fsync in time".to_owned(),
            "check the machine's kernel log and I/O load",
        ),
        (_, Some(free)) if incoming_bytes > 0 && free < incoming_bytes.saturating_add(reserve_bytes) => {
            let free = size(free);
            let incoming = size(incoming_bytes);
            let state = format!(
                "has {free} free, too little for {incoming} of new replicas and a reserve of {reserve}"
            );
            (Kind::DiskTooSmall, state, enlarge)
        }
        _ => return None,
    };
    Some(kind.finding([node], format!("the disk of node {node} {state}"), action))
}

/// A size for a message.
pub(crate) fn size(bytes: u64) -> String {
    const MIB: f64 = 1024.0 * 1024.0;
    match bytes as f64 / MIB {
        mib if mib < 1.0 => format!("{} KiB", bytes / 1024),
        mib if mib < 1024.0 => format!("{mib:.1} MiB"),
        mib => format!("{:.1} GiB", mib / 1024.0),
    }
}
