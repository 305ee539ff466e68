//! Commands of Redis 7 and later that Quartet does not support, and the errors for unknown
//! commands.
//!
//! An unsupported command is rejected by name, with a reference to
//! `docs/guide/redis-compatibility.md`, so that users do not mistake the error for a typo.

use crate::reply::Reply;
use bytes::Bytes;

use super::Row;

/// The unsupported commands and subcommands, sorted, in lower case.
#[rustfmt::skip] // several names per line
pub const UNSUPPORTED: &[&str] = &[
    "bgrewriteaof", "bgsave", "client|pause", "client|unpause", "cluster|addslots",
    "cluster|addslotsrange", "cluster|bumpepoch", "cluster|count-failure-reports", "cluster|delslots",
    "cluster|delslotsrange", "cluster|failover", "cluster|flushslots", "cluster|forget", "cluster|links",
    "cluster|meet", "cluster|myshardid", "cluster|replicas", "cluster|replicate", "cluster|reset",
    "cluster|saveconfig", "cluster|set-config-epoch", "cluster|setslot", "cluster|slaves",
    "cluster|slot-stats", "config|rewrite", "debug", "delex", "digest", "failover", "function|dump",
    "function|restore", "hgetdel", "hgetex", "hsetex", "increx", "lastsave", "latency|graph",
    "lolwut", "memory|doctor", "memory|malloc-stats", "memory|purge", "memory|stats",
    "migrate", "module", "move", "msetex", "pfdebug", "pfselftest", "psync", "replconf", "replicaof",
    "restore-asking", "save", "shutdown", "slaveof", "swapdb", "sync", "vadd", "vcard", "vdim", "vemb",
    "vgetattr", "vinfo", "vismember", "vlinks", "vrandmember", "vrange", "vrem", "vsetattr", "vsim",
    "waitaof", "xackdel", "xdelex",
];

fn is_unsupported(name: &[u8]) -> bool {
    let lower = name.to_ascii_lowercase();
    UNSUPPORTED.binary_search_by(|later| later.as_bytes().cmp(&lower)).is_ok()
}

fn not_yet(name: &str) -> Reply {
    Reply::error(format!(
        "ERR not supported yet: {} (see docs/guide/redis-compatibility.md)",
        name.to_ascii_uppercase()
    ))
}

/// The error for a command that the table does not list.
pub(super) fn unknown(argv: &[Bytes]) -> Reply {
    const SHOWN_BYTES: usize = 128;
    let name = shown(&argv[0], SHOWN_BYTES);
    if is_unsupported(&argv[0]) {
        return not_yet(&name);
    }
    if let Some((base, suffix)) = name.split_once('@')
        && super::lookup(base.as_bytes()).is_some()
    {
        return Reply::error(format!("ERR '{base}' does not accept a consistency level; remove '@{suffix}'"));
    }
    let mut arguments = String::new();
    for argument in &argv[1..] {
        if arguments.len() >= SHOWN_BYTES {
            break;
        }
        arguments.push_str(&format!("'{}' ", shown(argument, SHOWN_BYTES - arguments.len())));
    }
    Reply::error(format!("ERR unknown command '{name}', with args beginning with: {arguments}"))
}

/// The error for a subcommand that the table does not list.
pub(super) fn unknown_subcommand(container: &Row, subcommand: &Bytes) -> Reply {
    let subcommand = shown(subcommand, 128);
    let container = container.name;
    if is_unsupported(format!("{container}|{subcommand}").as_bytes()) {
        if container == "cluster" {
            let upper = subcommand.to_ascii_uppercase();
            return Reply::error(format!(
                "ERR not supported yet: CLUSTER {upper}; the cluster manages its own topology, see `quartet status` (docs/guide/redis-compatibility.md)"
            ));
        }
        return not_yet(&format!("{container} {subcommand}"));
    }
    Reply::error(format!(
        "ERR unknown subcommand '{subcommand}'. Try {} HELP.",
        container.to_ascii_uppercase()
    ))
}

fn shown(argument: &[u8], limit: usize) -> String {
    String::from_utf8_lossy(&argument[..argument.len().min(limit)]).into_owned()
}
