//! Commands about the server: COMMAND, CONFIG, SLOWLOG, TIME, QUARTET. INFO is in `info`,
//! QUARTET FAULT in `faults`.

use super::{backup, info, keyspace_notifications, members, recovery};
use crate::clock;
use crate::faults::StatusWithFaults;
use crate::frontends::resp::state::context::Context;
use bytes::Bytes;
use node::state_machine::types::glob;
use proto::commands::{
    Row, command_count, command_docs, command_getkeys, command_getkeysandflags, command_info, command_list,
    help,
};
use proto::reply::Reply;
use std::time::Duration;

/// Runs a command of [`proto::commands::Family::Server`].
pub(crate) fn run(row: &Row, argv: &[Bytes], context: &mut Context<'_>) -> Reply {
    let rest = argv.get(2..).unwrap_or_default();
    match row.name {
        "command" => command_info(&[]),
        "command|info" => command_info(rest),
        "command|count" => command_count(),
        "command|docs" => command_docs(rest),
        "command|list" => command_list(rest, glob::matches),
        "command|getkeys" => command_getkeys(rest),
        "command|getkeysandflags" => command_getkeysandflags(rest),
        "config|get" => {
            context.shared.settings.set_keyspace_events(keyspace_notifications::current(context.core));
            context.shared.settings.get(rest)
        }
        "config|set" => context.shared.set(rest),
        "config|resetstat" => {
            context.shared.figures_before = context.node().figures(context.now);
            context.shared.counts_before = context.counts();
            Reply::OK
        }
        "info" => Reply::Verbatim("txt", info::text(&argv[1..], context)),
        "monitor" => Reply::error("ERR MONITOR inside MULTI is not allowed"),
        "latency|doctor" => context.shared.latency.doctor(),
        "latency|history" => context.shared.latency.history(&argv[2]),
        "latency|latest" => context.shared.latency.latest(),
        "latency|reset" => context.shared.latency.reset(rest),
        "slowlog|get" => context.shared.slow_log.get(argv.get(2)),
        "slowlog|len" => context.shared.slow_log.len(),
        "slowlog|reset" => context.shared.slow_log.reset(),
        "role" => Reply::Array(vec![Reply::bulk("master"), Reply::Int(0), Reply::Array(Vec::new())]),
        "time" => time(clock::wall_us()),
        "quartet|status" => {
            let (status, faults) = (context.node().status(context.now), &*context.shared.faults);
            json(&StatusWithFaults { status: &status, faults })
        }
        "quartet|plan" if argv.len() == 2 => json(&members::plan(context.node().first())),
        "quartet|backup" => backup::run(argv, context),
        "quartet|trace" => trace(argv, context),
        "quartet|settings" if argv.len() == 2 => json(&members::settings(context.node().first())),
        "quartet|member" | "quartet|plan" | "quartet|settings" => members::change(argv, context),
        "quartet|recover" => match recovery::parse_and_check(argv, context) {
            Ok(input) => {
                context.shared.core_inputs.push(input);
                Reply::OK
            }
            Err(rejection) => rejection,
        },
        "quartet|where" => match argv.get(2) {
            Some(key) => json(&context.node().where_key(key)),
            None => Reply::error("ERR wrong number of arguments for 'quartet|where' command"),
        },
        name => match name.split_once('|').map_or((name, "help"), |(container, sub)| (container, sub)) {
            (container, "help") => help(container),
            _ => Reply::error(format!(
                "ERR not supported yet: {} (see docs/guide/redis-compatibility.md)",
                name.replace('|', " ")
            )),
        },
    }
}

/// QUARTET TRACE: starts a trace of the given duration, or ends it and returns the recording.
fn trace(argv: &[Bytes], context: &mut Context<'_>) -> Reply {
    const LONGEST_S: u64 = 600;
    let word = argv.get(2).map(|word| String::from_utf8_lossy(word).to_ascii_lowercase()).unwrap_or_default();
    match word.parse() {
        _ if word == "end" => json(&context.shared.trace.end()),
        Ok(seconds @ 1..=LONGEST_S) => {
            let span = Duration::from_secs(seconds);
            context.shared.trace.begin(context.core.node(), context.now, span);
            Reply::OK
        }
        _ => Reply::error(format!("ERR use QUARTET TRACE seconds (1 to {LONGEST_S}) or QUARTET TRACE END")),
    }
}

/// Seconds since the Unix epoch, and microseconds within the current second.
fn time(wall_us: u64) -> Reply {
    let part = |number: u64| Reply::bulk(number.to_string());
    Reply::Array(vec![part(wall_us / 1_000_000), part(wall_us % 1_000_000)])
}

fn json(value: &impl serde::Serialize) -> Reply {
    match serde_json::to_vec(value) {
        Ok(text) => Reply::bulk(text),
        Err(error) => Reply::error(format!("ERR cannot encode the reply as JSON: {error}")),
    }
}
