//! Random commands, with a template for every write in the command table.
//!
//! In a template, `K` is the key and `J` a second one, `@` is an element, `#` a number, `TTL` a
//! time to live in milliseconds, and `AT` the same as a deadline. `a|b` is one of those words, or
//! none if it is `_`.

use crate::clients::call::words;
use crate::world::random::Random;
use proto::ops::{KeyWrite, StringWrite, Write};
use proto::request::command::Command;

/// The types of values, each with the command that creates one and those that write it.
pub const FAMILIES: [(&str, &str); 8] = [
    (
        "SET K 7",
        "SET K #; SET K # PX TTL; SET K # PXAT AT; SETEX K 900 #; PSETEX K TTL #; MSET K #; INCR K; DECR K; INCRBY K #; DECRBY K #; INCRBYFLOAT K #; APPEND K #; GETEX K PX TTL; GETEX K PERSIST|_; SET K # KEEPTTL|NX|XX|GET; SETNX K #; GETSET K #; GETDEL K; SETRANGE K 0 #; MSETNX K # J #; MSETEX 2 K # J # KEEPTTL|NX|_; DELEX K; DELIFEQ K 7",
    ),
    (
        "RPUSH K old",
        "RPUSH K #; LPUSH K #; LTRIM K 0 1|9; LTRIM K -2 -1; LTRIM K 1 -1; RPUSHX K #; LPUSHX K #; LPOP K; RPOP K 2; LSET K 0 #; LREM K 0 old; LINSERT K BEFORE old #; LMOVE K J LEFT RIGHT; RPOPLPUSH J K; LMPOP 2 J K LEFT; SORT J ALPHA STORE K",
    ),
    (
        "HSET K old 7 a 7 b 7",
        "HSET K @ #; HSET K a # c #; HMSET K @ #; HDEL K @; HDEL K a b old; HINCRBY K @ #; HINCRBYFLOAT K @ #; HSETNX K @ #; HGETDEL K FIELDS 1 @; HSETEX K PX TTL FIELDS 1 @ #; HGETEX K PX TTL FIELDS 1 @; HEXPIRE K 900 FIELDS 1 @; HPEXPIRE K TTL FIELDS 1 @; HEXPIREAT K 9000000000 FIELDS 1 @; HPEXPIREAT K AT FIELDS 1 @; HPERSIST K FIELDS 1 @",
    ),
    (
        "SADD K old a b",
        "SADD K @; SADD K a c; SREM K @; SREM K a b old; SPOP K; SPOP K 2; SMOVE K J @; SMOVE J K @; SUNIONSTORE K K J; SINTERSTORE K K J; SDIFFSTORE K K J",
    ),
    (
        "ZADD K 50 old 20 a 70 b",
        "ZADD K # @; ZADD K # a # c; ZADD K GT|LT # @; ZINCRBY K # @; ZREM K @; ZREM K a b old; ZREMRANGEBYSCORE K 0 #; ZREMRANGEBYRANK K 0 -2|-3; ZREMRANGEBYRANK K 2 -1; ZREMRANGEBYRANK K 0 0; ZREMRANGEBYLEX K [a [b; GEOADD K 13 52 @; ZADD K NX|XX # @; ZPOPMIN K; ZPOPMAX K 2; ZMPOP 2 J K MIN; ZUNIONSTORE K 2 K J; ZINTERSTORE K 2 K J; ZDIFFSTORE K 2 K J; ZRANGESTORE K J 0 -1; GEOSEARCHSTORE K J FROMLONLAT 13 52 BYRADIUS 9 km; GEORADIUS J 13 52 9 km STORE K; GEORADIUSBYMEMBER J a 9 km STORE K",
    ),
    (
        r#"JSON.SET K $ {"old":[7],"a":[7]}"#,
        r##"JSON.SET K $ {"@":[#]}; JSON.SET K $.@ [#]; JSON.DEL K $.@; JSON.FORGET K $.@; JSON.ARRAPPEND K $.@ #; JSON.SET K $ {}|{"a":[]} NX; JSON.SET K $.@ []|0 NX; JSON.NUMINCRBY K $.@ #; JSON.STRAPPEND K $.@ "#"; JSON.SET K $ [#]; JSON.DEL K $; JSON.SET K $.@[0] #; JSON.MERGE K $ {"@":[#]}; JSON.MSET K $.@ [#]; JSON.CLEAR K $.@; JSON.TOGGLE K $.@; JSON.NUMMULTBY K $.@[0] 2; JSON.ARRINSERT K $.@ 0 #; JSON.ARRPOP K $.@; JSON.ARRTRIM K $..@ 0 0"##,
    ),
    (
        "SETBIT K 3 1",
        "SETBIT K # 1; SETBIT K 3 1|0; PFADD K @; PFMERGE K J; BITFIELD K SET u8 0 #; BITOP OR K K J",
    ),
    (
        "XADD K 1-1 f v",
        "XADD K * f #; XDEL K 1-1; XDELEX K IDS 1 1-1; XTRIM K MAXLEN 1; XSETID K 9000000000000-#; XGROUP CREATE K g 0 MKSTREAM; XGROUP SETID K g 0; XGROUP DESTROY K g; XGROUP CREATECONSUMER K g @; XGROUP DELCONSUMER K g @; XREADGROUP GROUP g @ STREAMS K >; XACK K g 1-1; XACKDEL K g IDS 1 1-1; XNACK K g FAIL IDS 1 1-1; XCLAIM K g @ 0 1-1; XAUTOCLAIM K g @ 0 0",
    ),
];

/// The commands for a key of any type.
pub const OF_ANY_TYPE: &str = "DEL K; UNLINK K; PEXPIRE K TTL; PEXPIREAT K AT; PEXPIRE K TTL NX; EXPIRE K 900 NX|_; EXPIREAT K 9000000000; PERSIST K; PEXPIRE K 0; PEXPIRE K TTL GT|XX; DEL K J; RENAME K J; RENAME J K; RENAMENX J K; COPY K J REPLACE; COPY J K REPLACE|_";

/// The names that `@` stands for.
pub const NAMES: [&str; 3] = ["a", "b", "c"];

/// How commands are drawn.
#[derive(Clone, Copy, Debug)]
pub struct Draw<'a> {
    /// The key. The second one has a `2` after it.
    pub key: &'a str,
    /// The index of its type in [`FAMILIES`].
    pub family: usize,
    /// The times to live, in milliseconds.
    pub lifetimes_ms: &'a [u64],
    /// The time from which deadlines count.
    pub now_ms: u64,
}

impl Draw<'_> {
    /// Fills in a template.
    pub fn fill(&self, template: &str, random: &mut Random) -> String {
        let lifetime_ms = random.pick(self.lifetimes_ms) + random.below(5);
        let mut fill = |word: &str| {
            let word = *random.pick(&word.split('|').collect::<Vec<_>>());
            Some(match word {
                "_" => return None,
                "K" => self.key.to_owned(),
                "J" => format!("{}2", self.key),
                "TTL" => lifetime_ms.to_string(),
                "AT" => (self.now_ms + lifetime_ms).to_string(),
                _ => word
                    .replace('@', NAMES[random.index(NAMES.len())])
                    .replace('#', &random.between(1, 99).to_string()),
            })
        };
        template.split(' ').filter_map(&mut fill).collect::<Vec<_>>().join(" ")
    }

    /// A command that a filter accepts. One in four is for a key of any type.
    pub fn command(&self, random: &mut Random, accepts: impl Fn(&str) -> bool) -> Option<String> {
        let mut draw = || {
            let templates = if random.chance(1, 4) { OF_ANY_TYPE } else { FAMILIES[self.family].1 };
            let template = *random.pick(&templates.split("; ").collect::<Vec<_>>());
            self.fill(template, random)
        };
        (0..300).map(|_| draw()).find(|line| accepts(line))
    }
}

/// The operation of a command that writes in one shard.
pub fn write_of(line: &str) -> Option<Write> {
    match proto::commands::parse(&words(line)).unwrap_or_else(|error| panic!("{line}: {error:?}")) {
        Command::Write { write, .. } => Some(write),
        Command::Del { keys } => Some(Write::Key(KeyWrite::Del { keys })),
        Command::MSet { pairs } => Some(Write::String(StringWrite::MSet { pairs })),
        _ => None,
    }
}

/// Whether a command has one key and a weak level.
pub fn is_weak(line: &str) -> bool {
    write_of(line)
        .is_some_and(|write| write.supports_weak_levels() && proto::ops::single_key(&write).is_some())
}
