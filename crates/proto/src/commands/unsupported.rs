//! Commands and options of Redis 7 and later, and of Valkey, that Quartet does not support, and the
//! errors for unknown commands.
//!
//! They are rejected by name and with an alternative, so that users do not mistake the error for a
//! typo. `docs/reference/commands.md` lists them.

use crate::values::reply::Reply;
use bytes::Bytes;

use super::Row;
use super::arguments::syntax;

/// Groups of unsupported commands: their names, separated by spaces, and the alternative.
pub const UNSUPPORTED: &[(&str, &str)] = &[
    (
        "arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget \
         armset arnext arop arring arscan arseek arset",
        "use a list, or a hash with the index as its field",
    ),
    ("acl|delrole acl|getrole acl|roles acl|setrole", "give each user its rules with ACL SETUSER"),
    ("acl|digest", "all nodes have the same users, and ACL LIST shows them"),
    ("backup", "use `quartet backup`"),
    ("bitconvert bitrangeintarray bitroarop", "a bitmap is a string, so use SETBIT, BITOP and BITPOS"),
    ("bless", "use a volatile eviction policy, which never evicts a key without an expiry"),
    ("blmovem lmovem", "use LMOVE or BLMOVE for each element"),
    ("bzmove zmove zmovemember", "use ZREM and ZADD in a script"),
    ("client|capa", "omit it, because every node serves every key"),
    ("client|import-source", "use `quartet import` or `quartet migrate`"),
    (
        "cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|cancelslotmigrations \
         cluster|delslots cluster|delslotsrange cluster|flushslots cluster|getslotmigrations \
         cluster|migrateslots cluster|migration cluster|saveconfig cluster|set-config-epoch \
         cluster|setslot cluster|syncslots trimslots",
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
    ("cluster|flushslot sflush", "use CLUSTER GETKEYSINSLOT and DEL"),
    ("clusterscan", "use SCAN, which covers the whole cluster"),
    ("commandlog", "use SLOWLOG"),
    ("config|info", "use CONFIG GET"),
    ("config|rewrite", "edit the configuration file"),
    ("himport", "use HSET in a pipeline"),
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
    (
        "phdel phget phgetall phmget phmset phpathcount phpathdel phpathexists phpathscan phprefixes \
         phscan phset",
        "use a hash for each path, and a sorted set of the paths",
    ),
    ("psync", "use `redis-cli --rdb` or `quartet export --rdb`"),
    (
        "saddex sexpire sexpireat sexpiretime spersist spexpire spexpireat spexpiretime spttl sttl",
        "use a hash, whose fields can expire",
    ),
    ("script|debug", "use redis.log in the script"),
    ("script|show", "keep the source in the application, or use FUNCTION LIST WITHCODE for libraries"),
    ("sdiffcard sunioncard", "use SDIFFSTORE or SUNIONSTORE, which return the number of members"),
    (
        "sentinel|get-primary-addr-by-name sentinel|primaries sentinel|primary",
        "use SENTINEL GET-MASTER-ADDR-BY-NAME, MASTERS or MASTER",
    ),
    ("shutdown", "send SIGTERM to the node"),
    ("swapdb", "a swap would move all keys between shards; use MOVE or RENAME in a transaction"),
    (
        "vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim",
        "store vectors as strings, and search them in a vector index",
    ),
    ("xcfgset xidmprecord", "use a request ID (WITH … ID) for an idempotent XADD"),
];

/// Options that Quartet lacks, of commands that it has.
#[derive(Clone, Copy, Debug)]
pub struct UnsupportedOptions {
    /// The names of the commands, separated by spaces.
    pub commands: &'static str,
    /// The names of the options, separated by spaces.
    pub options: &'static str,
    /// What to use instead.
    pub alternative: &'static str,
}

const fn options(commands: &'static str, options: &'static str, instead: &'static str) -> UnsupportedOptions {
    UnsupportedOptions { commands, options, alternative: instead }
}

/// The options that Redis or Valkey has, and Quartet lacks.
pub const UNSUPPORTED_OPTIONS: &[UnsupportedOptions] = &[
    options("bgsave", "cancel", "BGSAVE starts no save, so there is none to cancel"),
    options(
        "client|kill client|list",
        "capa db flags idle ip lib-name lib-ver name not-addr not-capa not-db not-flags not-id not-ip \
         not-laddr not-lib-name not-lib-ver not-name not-type not-user",
        "filter the reply of CLIENT LIST, and use CLIENT KILL ID for each client",
    ),
    options("client|kill client|list", "primary", "use TYPE MASTER"),
    options("client|list", "addr laddr maxage skipme user", "filter the reply of CLIENT LIST"),
    options("exec", "ifeq ifne nx xx", "use WATCH or a script"),
    options("geosearch geosearchstore", "bypolygon", "use BYBOX with WITHCOORD, and filter the reply"),
    options("move", "replace", "use COPY with DB and REPLACE, and then DEL, in a transaction"),
    options(
        "sismember zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore",
        "xx",
        "add EXISTS, in a transaction",
    ),
    options("xread xreadgroup", "maxcount maxsize", "use COUNT"),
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
    groups.iter().find(|(names, _)| lists(names, name.as_bytes())).map(|(_, alternative)| *alternative)
}

fn lists(names: &str, name: &[u8]) -> bool {
    names.split(' ').any(|listed| listed.as_bytes().eq_ignore_ascii_case(name))
}

/// The error for an option in [`UNSUPPORTED_OPTIONS`], and `None` for any other word. `command` is
/// the name of a row, such as `client|list`.
pub fn unsupported_option(command: &str, word: &[u8]) -> Option<Reply> {
    let group = UNSUPPORTED_OPTIONS
        .iter()
        .find(|group| lists(group.commands, command.as_bytes()) && lists(group.options, word))?;
    let command = command.to_ascii_uppercase().replace('|', " ");
    let option = String::from_utf8_lossy(word).to_ascii_uppercase();
    Some(not_supported(&format!("{command} with {option}"), group.alternative))
}

/// The error for a word that is none of the command's options.
pub fn unknown_option(command: &str, word: &[u8]) -> Reply {
    unsupported_option(command, word).unwrap_or_else(syntax)
}

/// The error for a command or option that is missing.
pub fn not_supported(what: &str, alternative: &str) -> Reply {
    Reply::Abort(format!("ERR not supported yet: {what}; {alternative}"))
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
