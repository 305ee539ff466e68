//! Commands of Redis 7 and later that Quartet does not support, and the errors for unknown
//! commands.
//!
//! An unsupported command is rejected by name and with an alternative, so that users do not
//! mistake the error for a typo. `docs/reference/commands.md` lists them.

use crate::reply::Reply;
use bytes::Bytes;

use super::Row;

/// Groups of unsupported commands: their names, separated by spaces, and the alternative.
pub const UNSUPPORTED: &[(&str, &str)] = &[
    (
        "arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget \
         armset arnext arop arring arscan arseek arset",
        "use a list, or a hash with the index as its field",
    ),
    (
        "cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|delslots \
         cluster|delslotsrange cluster|flushslots cluster|migration cluster|saveconfig \
         cluster|set-config-epoch cluster|setslot cluster|syncslots trimslots",
        "the cluster places its shards itself, and `quartet status` shows them",
    ),
    (
        "cluster|count-failure-reports cluster|links cluster|myshardid cluster|replicas \
         cluster|slaves cluster|slot-stats",
        "use CLUSTER SHARDS or `quartet status`",
    ),
    (
        "cluster|forget cluster|meet cluster|replicate cluster|reset",
        "use `quartet start --join` or `quartet remove`",
    ),
    (
        "cluster|failover failover replicaof slaveof",
        "replication and failover are automatic; use `quartet import` to copy data from Redis",
    ),
    ("config|rewrite", "edit the configuration file"),
    ("memory|doctor pfdebug pfselftest", "use `quartet doctor`"),
    ("increx", "use INCRBY and EXPIRE in a transaction or script"),
    ("latency|graph", "use LATENCY HISTORY"),
    ("lolwut", "use INFO server"),
    ("json.numpowby", "read the number, and store its power with JSON.SET in a script or under WATCH"),
    (
        "memory|malloc-stats memory|purge",
        "the allocator releases memory itself, and MEMORY STATS shows the usage",
    ),
    ("migrate restore-asking", "use DUMP and RESTORE, or `quartet export` and `quartet import`"),
    ("module|load module|loadex module|unload", "use FUNCTION LOAD for server-side code"),
    ("psync", "use `redis-cli --rdb` or `quartet export --rdb`"),
    ("script|debug", "use redis.log in the script"),
    ("shutdown", "send SIGTERM to the node"),
    ("swapdb", "a swap would move all keys between shards; use MOVE or RENAME in a transaction"),
    (
        "vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim",
        "store vectors as strings, and search them in a vector index",
    ),
    ("xcfgset xidmprecord", "use a request ID (WITH … ID) for an idempotent XADD"),
];

/// The modules of Redis 8 that Quartet lacks: the prefixes of their commands, and the alternative.
pub const UNSUPPORTED_MODULES: &[(&str, &str)] = &[
    ("bf cf", "use a set, or a Bloom filter on a bitmap"),
    ("cms tdigest topk", "use a sorted set"),
    ("ft", "keep indexes in sets or sorted sets, or use a search engine"),
    ("ts", "use a stream or a sorted set"),
];

/// The alternative to an unsupported `command` or `container|subcommand`, ignoring case.
pub fn alternative_to(name: &str) -> Option<&'static str> {
    find(UNSUPPORTED, name)
}

fn find(groups: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    let has_it = |names: &str| names.split(' ').any(|listed| listed.eq_ignore_ascii_case(name));
    groups.iter().find(|(names, _)| has_it(names)).map(|(_, alternative)| *alternative)
}

/// The error for a command or option of Redis that is missing.
pub(super) fn not_supported(what: &str, alternative: &str) -> Reply {
    Reply::error(format!("ERR not supported yet: {what}; {alternative}"))
}

fn rejection(name: &str) -> Option<Reply> {
    let alternative = alternative_to(name)?;
    let name = name.to_ascii_uppercase().replace('|', " ");
    Some(not_supported(&name, alternative))
}

/// The error for a command that the table does not list.
pub(super) fn unknown(argv: &[Bytes]) -> Reply {
    const SHOWN_BYTES: usize = 128;
    let name = shown(&argv[0], SHOWN_BYTES);
    if let Some(error) = rejection(&name) {
        return error;
    }
    if let Some((base, suffix)) = name.split_once('@')
        && super::lookup(base.as_bytes()).is_some()
    {
        return Reply::error(format!("ERR '{base}' does not accept a consistency level; remove '@{suffix}'"));
    }
    // Libraries detect a missing module by the start of this error.
    if let Some(alternative) = name.split_once('.').and_then(|(prefix, _)| find(UNSUPPORTED_MODULES, prefix))
    {
        return Reply::error(format!(
            "ERR unknown command '{name}', because its module is not supported; {alternative}"
        ));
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
    if let Some(error) = rejection(&format!("{container}|{subcommand}")) {
        return error;
    }
    Reply::error(format!(
        "ERR unknown subcommand '{subcommand}'. Try {} HELP.",
        container.to_ascii_uppercase()
    ))
}

fn shown(argument: &[u8], limit: usize) -> String {
    String::from_utf8_lossy(&argument[..argument.len().min(limit)]).into_owned()
}
