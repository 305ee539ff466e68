//! `INFO memory`, `INFO shards` and `MEMORY STATS`.
//!
//! As in Redis, the memory *used* is what `maxmemory` limits, and the *RSS* is that of the process.

use super::cluster_settings;
use crate::budgets::Buffers;
use crate::state::context::Shared;
use crate::{Host, NodeFigures, Resident};
use node::Core;
use proto::status::Status;
use proto::values::reply::Reply;

const MIB: u64 = 1024 * 1024;

/// The lines of `INFO memory`.
pub(super) fn info(node: &NodeFigures, core: &Core, shared: &Shared) -> Vec<String> {
    let host = &*shared.host;
    let (Resident { now_bytes: resident, peak_bytes: resident_peak }, total) = node.memory(host);
    let Status { data_bytes: used, memory: parts, memory_limit_bytes: limit, .. } = node.status;
    let with_human = [
        ("used_memory", used),
        ("used_memory_rss", resident),
        ("used_memory_peak", host.peak_data_bytes(used)),
        ("used_memory_scripts", parts.scripts),
        ("total_system_memory", total),
        ("maxmemory", limit.unwrap_or(0)),
    ];
    let plain = [
        ("used_memory_rss_peak", resident_peak),
        ("used_memory_dataset", used),
        ("used_memory_unresolved_writes", parts.unresolved_writes),
        ("used_memory_histories", parts.histories),
        ("used_memory_request_ids", parts.request_ids),
        ("used_memory_other", parts.other),
        ("used_memory_lua", 0),
        ("mem_clients_normal", (shared.buffers.requests.bytes() + shared.buffers.reply_bytes()) as u64),
        ("number_of_cached_scripts", shared.scripts.count() as u64),
        ("lazyfree_pending_objects", 0),
    ];
    let mut lines = Vec::new();
    for (name, bytes) in with_human {
        lines.extend([format!("{name}:{bytes}"), format!("{name}_human:{:.2}M", bytes as f64 / MIB as f64)]);
    }
    let databases = parts.databases.iter().enumerate().filter(|(_, bytes)| **bytes > 0);
    lines.extend(databases.map(|(number, bytes)| format!("used_memory_db{number}:{bytes}")));
    lines.extend(plain.map(|(name, value)| format!("{name}:{value}")));
    lines.extend([
        format!("maxmemory_policy:{}", cluster_settings::eviction_policy(core)),
        format!("maxmemory_source:{}", node.status.memory_limit_source),
        // An empty node would have an infinite ratio.
        format!("mem_fragmentation_ratio:{:.2}", resident as f64 / used.max(MIB) as f64),
        "mem_allocator:mimalloc".to_owned(),
    ]);
    lines
}

/// The lines of `INFO shards`: one for each replica of this node.
pub(super) fn shards(status: &Status) -> Vec<String> {
    let replicas = status.shards.iter().filter_map(|shard| Some((shard.shard, shard.local.as_ref()?)));
    replicas
        .map(|(shard, own)| format!("shard{shard}:keys={},used_memory={}", own.keys, own.data_bytes))
        .collect()
}

/// MEMORY STATS: the fields of Redis that this node measures.
pub(crate) fn stats(status: &Status, host: &dyn Host, buffers: &Buffers) -> Reply {
    let Status { keys, data_bytes: used, memory: parts, .. } = *status;
    let peak = host.peak_data_bytes(used);
    let dataset = parts.in_databases();
    let number = |number: u64| Reply::Int(number as i64);
    let percentage = |part: u64, whole: u64| Reply::Double(100.0 * part as f64 / whole.max(1) as f64);
    let fields = [
        ("peak.allocated", number(peak)),
        ("total.allocated", number(used)),
        ("clients.normal", number((buffers.requests.bytes() + buffers.reply_bytes()) as u64)),
        ("lua.caches", number(parts.scripts)),
        ("overhead.total", number(used - dataset)),
        ("keys.count", number(keys)),
        ("keys.bytes-per-key", number(used.checked_div(keys).unwrap_or(0))),
        ("dataset.bytes", number(dataset)),
        ("dataset.percentage", percentage(dataset, used)),
        ("peak.percentage", percentage(used, peak)),
    ];
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}

/// The fields of MEMORY STATS that need no other worker, as of the host's latest sample.
pub(crate) fn sampled_stats(host: &dyn Host) -> Reply {
    let used = host.sampled_data_bytes();
    let fields = [("peak.allocated", host.peak_data_bytes(used)), ("total.allocated", used)];
    Reply::Map(fields.map(|(name, bytes)| (Reply::bulk(name), Reply::Int(bytes as i64))).into())
}
