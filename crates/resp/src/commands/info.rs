//! INFO: this node's state and counters, in the fields that Redis clients and tools expect.
//!
//! Fields that do not apply are omitted, unless a widely used client waits for them or fails
//! without them. Those have the value that Redis reports for an unused feature (no eviction, no
//! Redis replicas, no fork, no RDB file). All other fields are measured, and describe only this
//! node (`node::inspect::info_stats`).

use super::connection_commands::REDIS_VERSION;
use crate::NodeFigures;
use crate::lock::locked;
use crate::security::Security;
use crate::state::context::{Context, Shared};
use crate::state::statistics::Baseline;
use bytes::Bytes;
use node::InfoStats;
use observe::metrics::Metrics;
use proto::request::level::Level;
use proto::status::{BookkeepingStatus, Status};
use std::fmt::Write;

const DATABASES: [&str; 16] = [
    "db0", "db1", "db2", "db3", "db4", "db5", "db6", "db7", "db8", "db9", "db10", "db11", "db12", "db13",
    "db14", "db15",
];

const SECTIONS: [&str; 15] = [
    "server",
    "clients",
    "memory",
    "persistence",
    "stats",
    "replication",
    "cpu",
    "modules",
    "commandstats",
    "errorstats",
    "latencystats",
    "cluster",
    "quartet",
    "shards",
    "keyspace",
];
const SENTINEL_SECTIONS: [&str; 5] = ["server", "clients", "stats", "cpu", "sentinel"];
/// The counters of denials, each with its reason in `ACL LOG`.
const DENIALS: [(&str, &str); 4] = [
    ("acl_access_denied_auth", "auth"),
    ("acl_access_denied_cmd", "command"),
    ("acl_access_denied_key", "key"),
    ("acl_access_denied_channel", "channel"),
];
/// A plain INFO omits these.
const LONG_SECTIONS: [&str; 3] = ["commandstats", "latencystats", "shards"];

/// The text of the requested sections. The worker must have published its statistics.
pub(crate) fn text(sections: &[Bytes], context: &Context<'_>, shared: &Shared) -> String {
    let sections: Vec<String> =
        sections.iter().map(|name| String::from_utf8_lossy(name).to_ascii_lowercase()).collect();
    let has = |wanted: &str| sections.iter().any(|name| name == wanted);
    let all = has("all") || has("everything");
    let usual = sections.is_empty() || has("default");
    let node = context.figures(shared);
    let mut out = String::new();
    for &section in if context.port.is_sentinel() { &SENTINEL_SECTIONS[..] } else { &SECTIONS } {
        if all || has(section) || usual && !LONG_SECTIONS.contains(&section) {
            if !out.is_empty() {
                out.push_str("\r\n");
            }
            let mut title = section.to_owned();
            title[..1].make_ascii_uppercase();
            let title = if section == "cpu" { "CPU" } else { &title };
            let _ = write!(out, "# {title}\r\n");
            for (name, value) in fields(section, &node, context, shared) {
                let _ = write!(out, "{name}:{value}\r\n");
            }
            let lines = match section {
                "memory" => super::memory::info(&node, context.core, shared),
                "shards" => super::memory::shards(&node.status),
                "sentinel" => shared.sentinel.info(node.sentinel_master, context.core),
                "commandstats" | "errorstats" | "latencystats" => {
                    shared.statistics.board().totals().command_stats.info(section)
                }
                _ => Vec::new(),
            };
            out.extend(lines.into_iter().map(|line| line + "\r\n"));
        }
    }
    out
}

type Field = (&'static str, String);

fn field(name: &'static str, value: impl ToString) -> Field {
    (name, value.to_string())
}

fn fields(section: &str, node: &NodeFigures, context: &Context<'_>, shared: &Shared) -> Vec<Field> {
    let NodeFigures { status, stats: figures, clients, .. } = node;
    let is_cluster = context.port.own_number().is_none();
    match section {
        "server" => server(status, context, shared),
        "clients" => vec![
            field("connected_clients", clients.connected),
            field("cluster_connections", if is_cluster { figures.linked_nodes } else { 0 }),
            field("maxclients", shared.settings.value("maxclients")),
            field("client_recent_max_input_buffer", clients.largest_buffers[0]),
            field("client_recent_max_output_buffer", clients.largest_buffers[1]),
            field("blocked_clients", figures.waiting_clients + clients.paused),
            field("tracking_clients", clients.tracking[0]),
            field("pubsub_clients", clients.subscribers),
        ],
        "persistence" => vec![
            field("loading", 0),
            field("async_loading", 0),
            field("rdb_changes_since_last_save", 0),
            field("rdb_bgsave_in_progress", 0),
            field("rdb_last_save_time", shared.host.wall_us() / 1_000_000),
            field("rdb_last_bgsave_status", "ok"),
            field("aof_enabled", 1),
            field("aof_rewrite_in_progress", 0),
            field("aof_rewrite_scheduled", 0),
            field("aof_last_bgrewrite_status", "ok"),
            field("aof_last_write_status", if status.disk == "out" { "err" } else { "ok" }),
            field("aof_current_size", status.log.disk_bytes),
        ],
        "stats" => stats(node, shared.statistics.baseline(), &shared.security),
        "replication" => vec![
            field("role", "master"),
            field("connected_slaves", 0),
            field("master_failover_state", "no-failover"),
            field("master_replid", shared.startup.run_id()),
            field("master_repl_offset", applied(status)),
            field("second_repl_offset", -1),
            field("repl_backlog_active", 0),
        ],
        "cluster" => vec![field("cluster_enabled", u8::from(is_cluster))],
        "keyspace" if status.keys > 0 => {
            let InfoStats { expiring_keys, mean_ttl_ms, numbered_keys, .. } = figures;
            let (numbered, expiring) = numbered_keys
                .iter()
                .fold((0, 0), |sum, (keys, expiring)| (sum.0 + *keys as u64, sum.1 + *expiring as u64));
            let main = status.keys.saturating_sub(numbered);
            let expires = expiring_keys.saturating_sub(expiring);
            let keys = format!("keys={main},expires={expires},avg_ttl={mean_ttl_ms}");
            let first = (main > 0).then(|| field("db0", keys));
            // The last one holds scripts.
            let numbered = numbered_keys.iter().zip(1..16).filter(|((keys, _), _)| *keys > 0);
            // Clients expect three fields. As in Redis, 0 means that the average was not computed.
            let others = numbered.map(|((keys, expires), number)| {
                (DATABASES[number], format!("keys={keys},expires={expires},avg_ttl=0"))
            });
            first.into_iter().chain(others).collect()
        }
        "quartet" => weak_writes(status, &shared.metrics),
        "modules" => {
            let (name, version) = proto::values::json::MODULE;
            vec![field(
                "module",
                format!("name={name},ver={version},api=1,filters=0,usedby=[],using=[],options=[]"),
            )]
        }
        "cpu" => {
            let (user_s, system_s) = node.cpu_s(&*shared.host);
            cpu(user_s, system_s)
        }
        _ => Vec::new(),
    }
}

/// The nearest thing to a replication offset: how many entries this node has applied.
fn applied(status: &Status) -> u64 {
    status.shards.iter().filter_map(|shard| shard.local.as_ref()).map(|local| local.applied).sum()
}

fn server(status: &Status, context: &Context<'_>, shared: &Shared) -> Vec<Field> {
    let (os, process_id) = shared.host.process();
    let uptime_seconds = shared.startup.uptime(context.now.mono).as_secs();
    vec![
        field("redis_version", REDIS_VERSION),
        field("quartet_version", &status.version),
        field("quartet_cores", status.cores),
        field("redis_git_sha1", "00000000"),
        field("redis_git_dirty", 0),
        field("redis_mode", context.port.mode_name()),
        field("os", os),
        field("arch_bits", usize::BITS),
        field("process_id", process_id),
        field("run_id", shared.startup.run_id()),
        field("tcp_port", context.port.own_number().unwrap_or(shared.startup.port())),
        field("server_time_usec", super::server_commands::cluster_time_us(context.core, &*shared.host)),
        field("uptime_in_seconds", uptime_seconds),
        field("uptime_in_days", uptime_seconds / 86_400),
        field("hz", shared.settings.value("hz")),
    ]
}

/// What causal, eventual and idempotent writes need. Redis has no such section.
fn weak_writes(status: &Status, metrics: &Metrics) -> Vec<Field> {
    let BookkeepingStatus { quota, used, false_match_rates: rates } = status.bookkeeping;
    let file = &metrics.conflicts;
    let [written_lost, written_routine] = &file.written;
    let [dropped_lost, dropped_routine] = &file.dropped;
    let rate = |rate: f64| format!("{rate:.12}");
    vec![
        field("unresolved_writes", status.unresolved),
        field("unresolved_bytes", status.unresolved_bytes),
        field("bookkeeping_budget_bytes", status.bookkeeping_budget_bytes),
        field("bookkeeping_quota_bytes", quota.bytes()),
        field("bookkeeping_history_bytes", used.history_bytes),
        field("bookkeeping_reply_bytes", used.reply_bytes),
        field("bookkeeping_filter_bytes", used.filter_bytes),
        field("false_match_rate_origins", rate(rates.origins)),
        field("false_match_rate_hints", rate(rates.hints)),
        field("false_match_rate_clients", rate(rates.clients)),
        field("stable_reads", &status.stable_reads.status),
        field("stable_cut_age_ms", status.stable_reads.age_ms),
        field("stable_cut_lag_ms", status.stable_reads.lag_ms),
        field("stable_image_bytes", status.stable_reads.version_bytes),
        field("stable_restarts", status.stable_reads.restarts),
        field("conflict_file_bytes", file.file_bytes.get()),
        field("conflict_file_status", if file.failing.get() > 0 { "err" } else { "ok" }),
        field("conflict_records_written_lost", written_lost.get()),
        field("conflict_records_written_routine", written_routine.get()),
        field("conflict_records_dropped_lost", dropped_lost.get()),
        field("conflict_records_dropped_routine", dropped_routine.get()),
    ]
}

/// The field that counts the replies at this level.
fn answers_at(level: Level) -> &'static str {
    match level {
        Level::Linearizable => "answers_linearizable",
        Level::Sequential => "answers_sequential",
        Level::Causal => "answers_causal",
        Level::Eventual => "answers_eventual",
    }
}

fn stats(node: &NodeFigures, baseline: &Baseline, security: &Security) -> Vec<Field> {
    let figures = &node.stats;
    let before = &baseline.cores;
    let [commands, input_bytes, output_bytes] = node.clients.rates;
    let counts = node.clients.counts.with(baseline.frontends, u64::saturating_sub);
    let kilobytes = |bytes: f64| format!("{:.2}", bytes / 1024.0);
    let [_, tracked_keys, entries, prefixes] = node.clients.tracking;
    let mut fields = vec![
        field("total_connections_received", counts.connections_received),
        field("total_commands_processed", counts.commands_processed),
    ];
    fields.extend(Level::ALL.map(|level| field(answers_at(level), counts.answers_by_level[level as usize])));
    fields.extend([
        field("instantaneous_ops_per_sec", commands.round()),
        field("instantaneous_input_kbps", kilobytes(input_bytes)),
        field("instantaneous_output_kbps", kilobytes(output_bytes)),
        field("total_net_input_bytes", counts.input_bytes),
        field("total_net_output_bytes", counts.output_bytes),
        field("rejected_connections", counts.connections_refused),
        field("expired_keys", figures.expired_keys - before.expired_keys),
        field("evicted_keys", figures.evicted_keys - before.evicted_keys),
        field("keyspace_hits", figures.lookups.hits - before.lookups.hits),
        field("keyspace_misses", figures.lookups.misses - before.lookups.misses),
        field("pubsub_channels", figures.subscriptions.0),
        field("pubsub_patterns", figures.subscriptions.1),
        field("latest_fork_usec", 0),
        field("tracking_total_keys", tracked_keys),
        field("tracking_total_items", entries),
        field("tracking_total_prefixes", prefixes),
        field("unexpected_error_replies", 0),
        field("total_error_replies", counts.error_replies),
        field("client_output_buffer_limit_disconnections", counts.slow_readers),
    ]);
    let log = locked(&security.users.log);
    fields.extend(DENIALS.map(|(name, reason)| field(name, log.totals.get(reason).unwrap_or(&0))));
    fields
}

fn cpu(user_s: f64, system_s: f64) -> Vec<Field> {
    vec![field("used_cpu_user", format!("{user_s:.6}")), field("used_cpu_sys", format!("{system_s:.6}"))]
}
