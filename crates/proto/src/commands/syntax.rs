//! How commands are written, in the notation of man pages, and the same as the tree of
//! `COMMAND DOCS`, from which redis-cli makes its hints.
//!
//! Lower case is a value, upper case a literal word. `[x]` is optional, `x | y` is one of the two,
//! `(x y)` belongs together, `x...` may be repeated. A command that is not listed takes the keys of
//! its row and nothing else. A test checks every line against the number of arguments in the row.

use super::{KeyRange, Row};
use crate::reply::Reply;
use bytes::Bytes;

#[rustfmt::skip] // a table
const SYNTAX: &[(&str, &str)] = &[
    ("append", "key value"),
    ("auth", "[username] password"),
    ("bitcount", "key [start end [BYTE | BIT]]"),
    ("bitfield", "key [GET encoding offset | [OVERFLOW (WRAP | SAT | FAIL)] (SET encoding offset value | INCRBY encoding offset increment)]..."),
    ("bitfield_ro", "key [GET encoding offset]..."),
    ("bitop", "(AND | OR | XOR | NOT) destkey key..."),
    ("bitpos", "key bit [start [end [BYTE | BIT]]]"),
    ("blmove", "source destination (LEFT | RIGHT) (LEFT | RIGHT) timeout"),
    ("blmpop", "timeout numkeys key... (LEFT | RIGHT) [COUNT count]"),
    ("blpop", "key... timeout"),
    ("brpop", "key... timeout"),
    ("brpoplpush", "source destination timeout"),
    ("bzmpop", "timeout numkeys key... (MIN | MAX) [COUNT count]"),
    ("bzpopmax", "key... timeout"),
    ("bzpopmin", "key... timeout"),
    ("client|caching", "(YES | NO)"),
    ("client|kill", "address | (ID client-id | ADDR address | LADDR address | TYPE (NORMAL | PUBSUB) | USER username | MAXAGE seconds | SKIPME (YES | NO))..."),
    ("client|list", "[TYPE (NORMAL | MASTER | REPLICA | PUBSUB)] [ID client-id...]"),
    ("client|no-evict", "(ON | OFF)"),
    ("client|no-touch", "(ON | OFF)"),
    ("client|reply", "(ON | OFF | SKIP)"),
    ("client|setinfo", "(LIB-NAME | LIB-VER) value"),
    ("client|setname", "connection-name"),
    ("client|tracking", "(ON | OFF) [REDIRECT client-id] [PREFIX prefix...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]"),
    ("client|unblock", "client-id [TIMEOUT | ERROR]"),
    ("cluster|countkeysinslot", "slot"),
    ("cluster|getkeysinslot", "slot count"),
    ("cluster|keyslot", "key"),
    ("command|docs", "[command-name...]"),
    ("command|getkeys", "command [argument...]"),
    ("command|getkeysandflags", "command [argument...]"),
    ("command|info", "[command-name...]"),
    ("command|list", "[FILTERBY (MODULE module-name | ACLCAT category | PATTERN pattern)]"),
    ("config|get", "parameter..."),
    ("config|set", "(parameter value)..."),
    ("consistency", "[ladder] [MAXSTALE milliseconds] [DEADLINE milliseconds] [ACKS nodes]"),
    ("copy", "source destination [DB destination-db] [REPLACE]"),
    ("decrby", "key decrement"),
    ("delifeq", "key value"),
    ("echo", "message"),
    ("eval", "script numkeys [key...] [arg...]"),
    ("eval_ro", "script numkeys [key...] [arg...]"),
    ("evalsha", "sha1 numkeys [key...] [arg...]"),
    ("evalsha_ro", "sha1 numkeys [key...] [arg...]"),
    ("expire", "key seconds [NX | XX | GT | LT]"),
    ("expireat", "key unix-time-seconds [NX | XX | GT | LT]"),
    ("fcall", "function numkeys [key...] [arg...]"),
    ("fcall_ro", "function numkeys [key...] [arg...]"),
    ("flushall", "[ASYNC | SYNC]"),
    ("flushdb", "[ASYNC | SYNC]"),
    ("function|delete", "library"),
    ("function|flush", "[ASYNC | SYNC]"),
    ("function|list", "[LIBRARYNAME pattern] [WITHCODE]"),
    ("function|load", "[REPLACE] text"),
    ("geoadd", "key [NX | XX] [CH] (longitude latitude member)..."),
    ("geodist", "key member1 member2 [M | KM | FT | MI]"),
    ("geohash", "key [member...]"),
    ("geopos", "key [member...]"),
    ("georadius", "key longitude latitude radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC] [STORE key | STOREDIST key]"),
    ("georadius_ro", "key longitude latitude radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]"),
    ("georadiusbymember", "key member radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC] [STORE key | STOREDIST key]"),
    ("georadiusbymember_ro", "key member radius (M | KM | FT | MI) [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]"),
    ("geosearch", "key (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius (M | KM | FT | MI) | BYBOX width height (M | KM | FT | MI)) [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]"),
    ("geosearchstore", "destination source (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius (M | KM | FT | MI) | BYBOX width height (M | KM | FT | MI)) [ASC | DESC] [COUNT count [ANY]] [STOREDIST]"),
    ("getbit", "key offset"),
    ("getex", "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST]"),
    ("getrange", "key start end"),
    ("getset", "key value"),
    ("hdel", "key field..."),
    ("hello", "[protover [AUTH username password] [SETNAME clientname]]"),
    ("hexists", "key field"),
    ("hexpire", "key seconds [NX | XX | GT | LT] FIELDS numfields field..."),
    ("hexpireat", "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field..."),
    ("hexpiretime", "key FIELDS numfields field..."),
    ("hget", "key field"),
    ("hincrby", "key field increment"),
    ("hincrbyfloat", "key field increment"),
    ("hmget", "key field..."),
    ("hmset", "key (field value)..."),
    ("hpersist", "key FIELDS numfields field..."),
    ("hpexpire", "key milliseconds [NX | XX | GT | LT] FIELDS numfields field..."),
    ("hpexpireat", "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field..."),
    ("hpexpiretime", "key FIELDS numfields field..."),
    ("hpttl", "key FIELDS numfields field..."),
    ("hrandfield", "key [count [WITHVALUES]]"),
    ("hscan", "key cursor [MATCH pattern] [COUNT count] [NOVALUES]"),
    ("hset", "key (field value)..."),
    ("hsetnx", "key field value"),
    ("hstrlen", "key field"),
    ("httl", "key FIELDS numfields field..."),
    ("incrby", "key increment"),
    ("incrbyfloat", "key increment"),
    ("info", "[section...]"),
    ("keys", "pattern"),
    ("latency|history", "event"),
    ("latency|reset", "[event...]"),
    ("lcs", "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]"),
    ("lindex", "key index"),
    ("linsert", "key (BEFORE | AFTER) pivot element"),
    ("lmove", "source destination (LEFT | RIGHT) (LEFT | RIGHT)"),
    ("lmpop", "numkeys key... (LEFT | RIGHT) [COUNT count]"),
    ("lpop", "key [count]"),
    ("lpos", "key element [RANK rank] [COUNT num-matches] [MAXLEN len]"),
    ("lpush", "key element..."),
    ("lpushx", "key element..."),
    ("lrange", "key start stop"),
    ("lrem", "key count element"),
    ("lset", "key index element"),
    ("ltrim", "key start stop"),
    ("memory|usage", "key [SAMPLES count]"),
    ("mset", "(key value)..."),
    ("msetnx", "(key value)..."),
    ("pexpire", "key milliseconds [NX | XX | GT | LT]"),
    ("pexpireat", "key unix-time-milliseconds [NX | XX | GT | LT]"),
    ("pfadd", "key [element...]"),
    ("pfmerge", "destkey [sourcekey...]"),
    ("ping", "[message]"),
    ("psetex", "key milliseconds value"),
    ("psubscribe", "pattern..."),
    ("publish", "channel message"),
    ("pubsub|channels", "[pattern]"),
    ("pubsub|numsub", "[channel...]"),
    ("pubsub|shardchannels", "[pattern]"),
    ("pubsub|shardnumsub", "[shardchannel...]"),
    ("punsubscribe", "[pattern...]"),
    ("quartet|backup", "KEEP [time] | BEGIN [time] | STATE [time] | READ shard offset [time] | END [time]"),
    ("quartet|fault", "[action...]"),
    ("quartet|member", "DRAIN node [UNSAFE] [DRYRUN] | KEEP node | REMOVE node [FORCE] [UNSAFE] [DRYRUN] | ZONE node name"),
    ("quartet|plan", "[PAUSE | RESUME]"),
    ("quartet|recover", "SHARD shard node | DIRECTORY node [node ...] | REMOVE node"),
    ("quartet|relay", "node command subcommand [argument...]"),
    ("quartet|settings", "[REPLICAS count] [REPLACE-AFTER time] [UNSAFE] [DRYRUN]"),
    ("quartet|trace", "seconds | END"),
    ("quartet|where", "key"),
    ("rename", "key newkey"),
    ("renamenx", "key newkey"),
    ("restore", "key ttl value [REPLACE | ABSTTL | IDLETIME seconds | FREQ frequency]..."),
    ("rpop", "key [count]"),
    ("rpoplpush", "source destination"),
    ("rpush", "key element..."),
    ("rpushx", "key element..."),
    ("sadd", "key member..."),
    ("scan", "cursor [MATCH pattern] [COUNT count] [TYPE type]"),
    ("script|exists", "sha1..."),
    ("script|flush", "[ASYNC | SYNC]"),
    ("script|load", "script"),
    ("sdiffstore", "destination key..."),
    ("select", "index"),
    ("session|resume", "token"),
    ("set", "key value [NX | XX | IFEQ comparison-value | IFNE comparison-value] [GET] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]"),
    ("setbit", "key offset value"),
    ("setex", "key seconds value"),
    ("setnx", "key value"),
    ("setrange", "key offset value"),
    ("sintercard", "numkeys key... [LIMIT limit]"),
    ("sinterstore", "destination key..."),
    ("sismember", "key member"),
    ("slowlog|get", "[count]"),
    ("smismember", "key member..."),
    ("smove", "source destination member"),
    ("sort", "key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA] [STORE destination]"),
    ("sort_ro", "key [BY pattern] [LIMIT offset count] [GET pattern]... [ASC | DESC] [ALPHA]"),
    ("spop", "key [count]"),
    ("spublish", "shardchannel message"),
    ("srandmember", "key [count]"),
    ("srem", "key member..."),
    ("sscan", "key cursor [MATCH pattern] [COUNT count]"),
    ("ssubscribe", "shardchannel..."),
    ("subscribe", "channel..."),
    ("substr", "key start end"),
    ("sunionstore", "destination key..."),
    ("sunsubscribe", "[shardchannel...]"),
    ("unsubscribe", "[channel...]"),
    ("wait", "numreplicas timeout"),
    ("with", "key ladder [AFTER token] [ID client-and-number] [MAXSTALE milliseconds] [DEADLINE milliseconds] [ACKS nodes] [META] DO command [argument...]"),
    ("xack", "key group id..."),
    ("xadd", "key [NOMKSTREAM] [(MAXLEN | MINID) [= | ~] threshold [LIMIT count]] id (field value)..."),
    ("xautoclaim", "key group consumer min-idle-time start [COUNT count] [JUSTID]"),
    ("xclaim", "key group consumer min-idle-time id... [IDLE milliseconds] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]"),
    ("xdel", "key id..."),
    ("xgroup|create", "key group id [MKSTREAM] [ENTRIESREAD entries-read]"),
    ("xgroup|createconsumer", "key group consumer"),
    ("xgroup|delconsumer", "key group consumer"),
    ("xgroup|destroy", "key group"),
    ("xgroup|setid", "key group id [ENTRIESREAD entries-read]"),
    ("xinfo|consumers", "key group"),
    ("xinfo|stream", "key [FULL [COUNT count]]"),
    ("xpending", "key group [[IDLE min-idle-time] start end count [consumer]]"),
    ("xrange", "key start end [COUNT count]"),
    ("xread", "[COUNT count] [BLOCK milliseconds] STREAMS key... id..."),
    ("xreadgroup", "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key... id..."),
    ("xrevrange", "key end start [COUNT count]"),
    ("xsetid", "key last-id [ENTRIESADDED entries-added] [MAXDELETEDID max-deleted-id]"),
    ("xtrim", "key (MAXLEN | MINID) [= | ~] threshold [LIMIT count]"),
    ("zadd", "key [NX | XX] [GT | LT] [CH] [INCR] (score member)..."),
    ("zcount", "key min max"),
    ("zdiff", "numkeys key... [WITHSCORES]"),
    ("zdiffstore", "destination numkeys key..."),
    ("zincrby", "key increment member"),
    ("zinter", "numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX)] [WITHSCORES]"),
    ("zintercard", "numkeys key... [LIMIT limit]"),
    ("zinterstore", "destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX)]"),
    ("zlexcount", "key min max"),
    ("zmpop", "numkeys key... (MIN | MAX) [COUNT count]"),
    ("zmscore", "key member..."),
    ("zpopmax", "key [count]"),
    ("zpopmin", "key [count]"),
    ("zrandmember", "key [count [WITHSCORES]]"),
    ("zrange", "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]"),
    ("zrangebylex", "key min max [LIMIT offset count]"),
    ("zrangebyscore", "key min max [WITHSCORES] [LIMIT offset count]"),
    ("zrangestore", "dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]"),
    ("zrank", "key member [WITHSCORE]"),
    ("zrem", "key member..."),
    ("zremrangebylex", "key min max"),
    ("zremrangebyrank", "key start stop"),
    ("zremrangebyscore", "key min max"),
    ("zrevrange", "key start stop [WITHSCORES]"),
    ("zrevrangebylex", "key max min [LIMIT offset count]"),
    ("zrevrangebyscore", "key max min [WITHSCORES] [LIMIT offset count]"),
    ("zrevrank", "key member [WITHSCORE]"),
    ("zscan", "key cursor [MATCH pattern] [COUNT count]"),
    ("zscore", "key member"),
    ("zunion", "numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX)] [WITHSCORES]"),
    ("zunionstore", "destination numkeys key... [WEIGHTS weight...] [AGGREGATE (SUM | MIN | MAX)]"),
];

pub(super) fn syntax_of(row: &Row) -> &'static str {
    if let Ok(at) = SYNTAX.binary_search_by(|(name, _)| (*name).cmp(row.name)) {
        return SYNTAX[at].1;
    }
    match row.keys {
        KeyRange::NONE => "",
        KeyRange { last: -1, .. } => "key...",
        _ => "key",
    }
}

/// The kind of an argument.
#[derive(Clone, Debug, PartialEq)]
enum Kind {
    /// A value with this name.
    Value(&'static str),
    /// A literal word.
    Word(&'static str),
    OneOf(Vec<Argument>),
    Block(Vec<Argument>),
}

#[derive(Clone, Debug, PartialEq)]
struct Argument {
    /// The literal word before a value.
    token: Option<&'static str>,
    kind: Kind,
    optional: bool,
    multiple: bool,
}

impl Argument {
    fn new(kind: Kind) -> Argument {
        Argument { token: None, kind, optional: false, multiple: false }
    }

    fn name(&self) -> &'static str {
        match &self.kind {
            Kind::Value(name) | Kind::Word(name) => name,
            Kind::OneOf(arguments) | Kind::Block(arguments) => arguments.first().map_or("", Argument::name),
        }
    }
}

/// Reads arguments up to a closing bracket or the end, and removes them from the text.
fn parse(text: &mut &'static str) -> Argument {
    let (mut alternatives, mut row): (Vec<Argument>, Vec<Argument>) = (Vec::new(), Vec::new());
    loop {
        *text = text.trim_start();
        let Some(first) = text.chars().next() else { break };
        match first {
            ']' | ')' => {
                *text = &text[1..];
                break;
            }
            '|' => {
                *text = &text[1..];
                alternatives.push(one(std::mem::take(&mut row), Kind::Block));
            }
            '[' | '(' => {
                *text = &text[1..];
                let inner = parse(text);
                let optional = first == '[' || inner.optional;
                row.push(Argument { optional, ..inner });
            }
            '.' => {
                *text = text.trim_start_matches('.');
                row.last_mut().expect("something is repeated").multiple = true;
            }
            _ => {
                let end = text.find([' ', ']', ')', '.']).unwrap_or(text.len());
                let (word, rest) = text.split_at(end);
                *text = rest;
                let is_value = word.starts_with(|first: char| first.is_ascii_lowercase());
                match row.last_mut() {
                    Some(Argument { token: token @ None, kind, optional: false, .. }) if is_value => {
                        match kind {
                            Kind::Word(before) => (*token, *kind) = (Some(*before), Kind::Value(word)),
                            _ => row.push(Argument::new(Kind::Value(word))),
                        }
                    }
                    _ if is_value => row.push(Argument::new(Kind::Value(word))),
                    _ => row.push(Argument::new(Kind::Word(word))),
                }
            }
        }
    }
    let last = one(row, Kind::Block);
    if alternatives.is_empty() {
        return last;
    }
    alternatives.push(last);
    one(alternatives, Kind::OneOf)
}

fn one(mut arguments: Vec<Argument>, several: fn(Vec<Argument>) -> Kind) -> Argument {
    if arguments.len() == 1 { arguments.remove(0) } else { Argument::new(several(arguments)) }
}

fn arguments_of(row: &Row) -> Vec<Argument> {
    let mut text = syntax_of(row);
    match parse(&mut text) {
        Argument { kind: Kind::Block(arguments), optional: false, multiple: false, .. } => arguments,
        argument => vec![argument],
    }
}

fn word(word: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(word.as_bytes()))
}

/// `key_specs` is the number of the command's key specifications. Keys beyond that number belong to
/// the last one.
fn shown(arguments: &[Argument], key_specs: i64, keys_before: &mut i64) -> Reply {
    let one = |argument: &Argument| {
        let text = |text: &str| Reply::bulk(text.to_ascii_lowercase());
        let mut pairs = vec![(word("name"), text(argument.name()))];
        let mut tell = |name, value| pairs.push((word(name), value));
        let (kind, inner) = match &argument.kind {
            Kind::Value(name) => (type_of(name), None),
            Kind::Word(_) => ("pure-token", None),
            Kind::OneOf(inner) => ("oneof", Some(inner)),
            Kind::Block(inner) => ("block", Some(inner)),
        };
        tell("type", word(kind));
        if kind == "key" {
            tell("key_spec_index", Reply::Int((*keys_before).min(key_specs - 1).max(0)));
            *keys_before += 1;
        }
        let own = if let Kind::Word(own) = argument.kind { Some(own) } else { argument.token };
        if let Some(token) = own {
            tell("token", word(token));
        }
        let flags = [(argument.optional, "optional"), (argument.multiple, "multiple")];
        let flags: Vec<Reply> =
            flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| Reply::Simple(flag)).collect();
        if !flags.is_empty() {
            tell("flags", Reply::Set(flags));
        }
        if let Some(inner) = inner {
            tell("arguments", shown(inner, key_specs, keys_before));
        }
        Reply::Map(pairs)
    };
    Reply::Array(arguments.iter().map(one).collect())
}

fn type_of(name: &str) -> &'static str {
    match name {
        "key" | "key1" | "key2" | "newkey" | "source" | "destination" | "dst" | "src" => "key",
        "pattern" => "pattern",
        "unix-time-seconds" | "unix-time-milliseconds" => "unix-time",
        "score" => "double",
        "client-id" | "count" | "cursor" | "decrement" | "end" | "index" | "len" | "limit"
        | "milliseconds" | "min-match-len" | "nodes" | "num-matches" | "numkeys" | "numreplicas"
        | "offset" | "protover" | "rank" | "seconds" | "slot" | "start" | "stop" | "timeout" | "weight" => {
            "integer"
        }
        _ => "string",
    }
}

/// The `arguments` of `COMMAND DOCS`; `None` if the command takes none.
pub(super) fn arguments(row: &Row, key_specs: usize) -> Option<Reply> {
    let arguments = arguments_of(row);
    (!arguments.is_empty()).then(|| shown(&arguments, key_specs as i64, &mut 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::table;

    /// The fewest arguments, and whether there may be more.
    fn counted(argument: &Argument) -> (usize, bool) {
        let token = usize::from(argument.token.is_some());
        let (least, open) = match &argument.kind {
            Kind::Value(_) | Kind::Word(_) => (1, false),
            Kind::Block(inner) => {
                inner.iter().map(counted).fold((0, false), |(n, open), (more, also)| (n + more, open | also))
            }
            Kind::OneOf(inner) => {
                let counts: Vec<_> = inner.iter().map(counted).collect();
                let least = counts.iter().map(|(n, _)| *n).min().unwrap_or(0);
                (least, counts.iter().any(|(n, open)| *open || *n != least))
            }
        };
        let least = if argument.optional { 0 } else { least + token };
        (least, open || argument.optional || argument.multiple)
    }

    #[test]
    fn every_line_fits_the_number_of_arguments_of_its_command() {
        assert!(SYNTAX.is_sorted_by(|a, b| a.0 < b.0), "sorted by name");
        for (name, _) in SYNTAX {
            assert!(table().iter().any(|row| row.name == *name), "no command is called {name}");
        }
        // Redis lets QUIT have arguments, and ignores them.
        for row in table().iter().filter(|row| row.subcommands().is_empty() && row.name != "quit") {
            let (least, open) = counted(&Argument::new(Kind::Block(arguments_of(row))));
            let words = row.name.split('|').count();
            let arity = i32::try_from(least + words).expect("small");
            let why = "say in proto/src/commands/syntax.rs how it is written";
            assert_eq!((arity, open), (row.arity.abs(), row.arity < 0), "{}: {why}", row.name);
        }
    }

    #[test]
    fn a_line_becomes_a_tree() {
        let mut text = "key [LIMIT offset count | (EX seconds)...]";
        let Kind::Block(arguments) = parse(&mut text).kind else { panic!("two arguments") };
        assert_eq!(arguments[0], Argument::new(Kind::Value("key")));
        let Kind::OneOf(either) = &arguments[1].kind else { panic!("one of two") };
        assert!(arguments[1].optional && text.is_empty());
        let limit = Argument { token: Some("LIMIT"), ..Argument::new(Kind::Value("offset")) };
        assert_eq!(either[0], Argument::new(Kind::Block(vec![limit, Argument::new(Kind::Value("count"))])));
        let seconds = Argument { token: Some("EX"), multiple: true, ..Argument::new(Kind::Value("seconds")) };
        assert_eq!(either[1], seconds);
    }
}
