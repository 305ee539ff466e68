//! The commands of a script that are about the server and access no data.
//!
//! A script runs on a shard's leader, which need not be its client's node. So it gets only replies
//! that are the same on every node.

use bytes::Bytes;
use proto::commands::{
    Row, command_count, command_docs, command_getkeys, command_getkeysandflags, command_info, command_list,
    help,
};
use proto::peer::versions::REDIS_VERSION;
use proto::request::script::NODE_COMMAND;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;

/// The reply at the script's time. `row` is what `resolve` returned for `argv`.
pub(crate) fn reply(row: &Row, argv: &[Bytes], time_ms: u64) -> Reply {
    let rest = argv.get(2..).unwrap_or_default();
    match (row.name, argv) {
        ("time", _) => {
            let parts = [time_ms / 1_000, time_ms % 1_000 * 1_000];
            Reply::Array(parts.map(|part| Reply::bulk(part.to_string())).into())
        }
        ("lastsave", _) => Reply::Int((time_ms / 1_000) as i64),
        ("ping", [_]) => Reply::Simple("PONG"),
        ("echo" | "ping", [_, message]) => Reply::Bulk(message.clone()),
        ("ping", _) => Reply::error("ERR wrong number of arguments for 'ping' command"),
        ("info", _) => info(&argv[1..]),
        ("asking" | "readonly" | "readwrite", _) => Reply::OK,
        ("cluster|keyslot", [_, _, key]) => Reply::Int(slot_of(key).0.into()),
        ("command" | "command|info", _) => command_info(rest),
        ("command|count", _) => command_count(),
        ("command|docs", _) => command_docs(rest),
        ("command|getkeys", _) => command_getkeys(rest),
        ("command|getkeysandflags", _) => command_getkeysandflags(rest),
        ("command|list", _) => command_list(rest),
        (name, _) if let Some(container) = name.strip_suffix("|help") => help(container),
        (name, _) => Reply::Abort(format!("ERR '{name}' is not allowed from script: {NODE_COMMAND}")),
    }
}

/// INFO, with the fields that are the same on every node that could run the script.
fn info(wanted: &[Bytes]) -> Reply {
    let is_named = |name: &str| wanted.iter().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    let wants_all = wanted.is_empty() || ["all", "default", "everything"].into_iter().any(is_named);
    let sections: Vec<String> =
        [("Server", "redis_version", REDIS_VERSION), ("Replication", "role", "master")]
            .into_iter()
            .filter(|(section, ..)| wants_all || is_named(section))
            .map(|(section, field, value)| format!("# {section}\r\n{field}:{value}\r\n"))
            .collect();
    Reply::Verbatim("txt", sections.join("\r\n"))
}
