//! Commands about the server: COMMAND, CONFIG, SLOWLOG, TIME, QUARTET. INFO is in `info`,
//! QUARTET FAULT in `faults`.

use super::{backup, cluster_settings, info, members, recovery, standalone};
use crate::Host;
use crate::connection::dispatch::misrouted;
use crate::lock::locked;
use crate::node_wide::figures::Board;
use crate::node_wide::needs::worker_of;
use crate::state::activity;
use crate::state::context::{Context, Shared};
use crate::state::trace::Trace;
use bytes::Bytes;
use observe::metrics::Metrics;
use proto::commands::{
    Family, Row, ServerCommand, command_count, command_docs, command_getkeys, command_getkeysandflags,
    command_info, command_list, help, unknown_option,
};
use proto::ids::CoreId;
use proto::values::reply::Reply;
use std::time::Duration;

const ALREADY_SAVED: Reply =
    Reply::Simple("No save needed: acknowledged writes are on disk; use `quartet backup` for a copy");

/// Runs a command of [`proto::commands::Family::Server`], and passes its handler the parts of
/// `shared` that it uses.
pub(crate) fn run(row: &Row, argv: &[Bytes], context: &Context<'_>, shared: &mut Shared) -> Reply {
    let rest = argv.get(2..).unwrap_or_default();
    // WITH is the only other command that a transaction queues for the frontend.
    let Family::Server(command) = row.family else { return help(row.name) };
    match command {
        ServerCommand::Command => command_info(&[]),
        ServerCommand::CommandInfo => command_info(rest),
        ServerCommand::CommandCount => command_count(),
        ServerCommand::CommandDocs => command_docs(rest),
        ServerCommand::CommandList => command_list(rest),
        ServerCommand::CommandGetKeys => command_getkeys(rest),
        ServerCommand::CommandGetKeysAndFlags => command_getkeysandflags(rest),
        ServerCommand::ConfigGet => {
            shared.settings.show_cluster_settings(cluster_settings::current(context.core));
            standalone::settings(context.port, shared.settings.get(rest))
        }
        ServerCommand::ConfigSet => shared.set(rest),
        ServerCommand::ConfigResetStat => {
            let figures = context.figures(shared);
            shared.statistics.reset(&figures);
            locked(&shared.security.users.log).totals.clear();
            Reply::OK
        }
        ServerCommand::Info => {
            shared.statistics.publish();
            Reply::Verbatim("txt", info::text(&argv[1..], context, shared))
        }
        ServerCommand::Monitor => Reply::error("ERR MONITOR inside MULTI is not allowed"),
        ServerCommand::LatencyDoctor => shared.statistics.totals().latency.doctor(),
        ServerCommand::LatencyHistogram => shared.statistics.totals().command_stats.histogram(rest),
        ServerCommand::LatencyHistory => shared.statistics.totals().latency.history(&argv[2]),
        ServerCommand::LatencyLatest => shared.statistics.totals().latency.latest(),
        ServerCommand::LatencyReset => shared.statistics.totals().latency.reset(rest),
        ServerCommand::SlowlogGet => shared.statistics.slow_log().get(argv.get(2)),
        ServerCommand::QuartetWaits => shared.statistics.slow_log().waits(argv.get(2)),
        ServerCommand::SlowlogLen => shared.statistics.slow_log().len(),
        ServerCommand::SlowlogReset => shared.statistics.slow_log().reset(),
        ServerCommand::Role if context.port.is_sentinel() => shared.sentinel.role(),
        ServerCommand::Role => {
            Reply::Array(vec![Reply::bulk("master"), Reply::Int(0), Reply::Array(Vec::new())])
        }
        // The reply follows those of the connection's earlier writes, which are then on disk.
        ServerCommand::Save => Reply::OK,
        ServerCommand::BgSave => match &argv[1..] {
            [] => ALREADY_SAVED,
            [word] if word.eq_ignore_ascii_case(b"schedule") => ALREADY_SAVED,
            [word] => unknown_option("bgsave", word),
            _ => Reply::error("ERR syntax error"),
        },
        ServerCommand::BgRewriteAof => Reply::Simple("No rewrite needed: the log is compacted automatically"),
        ServerCommand::LastSave => Reply::Int((shared.host.wall_us() / 1_000_000) as i64),
        ServerCommand::MemoryStats => {
            super::memory::stats(&context.figures(shared).status, &*shared.host, &shared.buffers)
        }
        ServerCommand::ModuleList => modules(),
        ServerCommand::Time => time(cluster_time_us(context.core, &*shared.host)),
        ServerCommand::QuartetStatus => {
            encoded(shared.host.status(&context.figures(shared), &shared.security))
        }
        ServerCommand::QuartetPlan if argv.len() == 2 => json(&members::plan(context.core_of(CoreId::FIRST))),
        ServerCommand::QuartetBackup => {
            backup::run(argv, context, &shared.metrics, &mut shared.backups, &mut shared.core_inputs)
        }
        ServerCommand::QuartetFeed => super::migration::record_lag(argv, &*shared.host, &shared.metrics),
        ServerCommand::QuartetTrace => trace(argv, context, &mut shared.trace),
        ServerCommand::QuartetSettings if argv.len() == 2 => {
            json(&members::settings(context.core_of(CoreId::FIRST)))
        }
        ServerCommand::QuartetMember | ServerCommand::QuartetPlan | ServerCommand::QuartetSettings => {
            members::change(argv, context, &mut shared.core_inputs)
        }
        ServerCommand::QuartetRecover => match recovery::parse_and_check(argv, context, &shared.startup) {
            Ok(input) => {
                shared.core_inputs.push(input);
                Reply::OK
            }
            Err(rejection) => rejection,
        },
        ServerCommand::QuartetWhere => match argv.get(2) {
            Some(key) => json(&context.core_of(worker_of(key, context.core)).locate_key(key)),
            None => Reply::error("ERR wrong number of arguments for 'quartet|where' command"),
        },
        ServerCommand::Sentinel(command) => shared.sentinel.run(
            command,
            argv,
            context.port,
            context.figures(shared).sentinel_master,
            context.core,
        ),
        ServerCommand::QuartetActivity => {
            activity(rest, &*shared.host, &shared.metrics, shared.statistics.board())
        }
        ServerCommand::QuartetReplica => {
            json(&super::replica::describe(context.core_of(worker_of(&argv[2], context.core)), &argv[2]))
        }
        ServerCommand::Help => help(row.container().unwrap_or(row.name)),
        ServerCommand::Debug
        | ServerCommand::HotKeys
        | ServerCommand::QuartetMigration
        | ServerCommand::ReplConf
        | ServerCommand::Sync
        | ServerCommand::QuartetDoctor
        | ServerCommand::QuartetFault
        | ServerCommand::QuartetRelay => misrouted(row),
    }
}

/// QUARTET ACTIVITY [HISTORY]
fn activity(arguments: &[Bytes], host: &dyn Host, metrics: &Metrics, board: &Board) -> Reply {
    let has_history = match arguments {
        [] => false,
        [word] if word.eq_ignore_ascii_case(b"history") => true,
        _ => return Reply::error("ERR syntax error"),
    };
    let totals = board.totals();
    json(&activity::report(&metrics.levels, host.wall_ms(), has_history.then_some(&totals.activity)))
}

/// QUARTET TRACE: starts a trace of the given duration, or returns the records so far.
fn trace(argv: &[Bytes], context: &Context<'_>, recorder: &mut Trace) -> Reply {
    const LONGEST_S: u64 = 600;
    let word = argv.get(2).map(|word| String::from_utf8_lossy(word).to_ascii_lowercase()).unwrap_or_default();
    match word.parse() {
        _ if word == "end" => json(&recorder.end()),
        _ if word == "take" => json(&recorder.take()),
        Ok(seconds @ 1..=LONGEST_S) => {
            let span = Duration::from_secs(seconds);
            recorder.begin(context.core.node(), context.now, span);
            Reply::OK
        }
        _ => Reply::error(format!(
            "ERR use QUARTET TRACE seconds (1 to {LONGEST_S}), QUARTET TRACE TAKE or QUARTET TRACE END"
        )),
    }
}

/// The Unix time by which keys expire, in microseconds. The core counts whole milliseconds, so the
/// host's clock is used while the two agree.
pub(super) fn cluster_time_us(core: &node::Core, host: &dyn Host) -> u64 {
    const TOLERANCE_US: u64 = 5_000;
    let latest = core.latest_time();
    let elapsed_us = u64::try_from((host.mono() - latest.mono).as_micros()).unwrap_or(u64::MAX);
    let cluster_us = (core.clock_lead().unix_ms(latest.wall_ms) * 1_000).saturating_add(elapsed_us);
    Some(host.wall_us()).filter(|own_us| own_us.abs_diff(cluster_us) <= TOLERANCE_US).unwrap_or(cluster_us)
}

/// Seconds since the Unix epoch, and microseconds within the current second.
fn time(wall_us: u64) -> Reply {
    let part = |number: u64| Reply::bulk(number.to_string());
    Reply::Array(vec![part(wall_us / 1_000_000), part(wall_us % 1_000_000)])
}

fn json(value: &impl serde::Serialize) -> Reply {
    encoded(serde_json::to_vec(value))
}

fn encoded(json: serde_json::Result<Vec<u8>>) -> Reply {
    match json {
        Ok(text) => Reply::bulk(text),
        Err(error) => Reply::error(format!("ERR cannot encode the reply as JSON: {error}")),
    }
}

/// The reply to MODULE LIST. Clients look for the JSON commands there.
pub(super) fn modules() -> Reply {
    let (name, version) = proto::values::json::MODULE;
    let fields = [
        ("name", Reply::bulk(name)),
        ("ver", Reply::Int(version)),
        ("path", Reply::bulk("")),
        ("args", Reply::Array(Vec::new())),
    ];
    Reply::Array(vec![Reply::Map(fields.map(|(name, value)| (Reply::bulk(name), value)).into())])
}
