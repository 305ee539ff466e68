//! The levels at which each command has a meaning, by its name alone. `COMMAND` lists a name with
//! each of its levels, and the page `docs/reference/redis-protocol.md` shows them.
//!
//! For a request, [`Command::has`](crate::command::Command::has) decides, which looks at the
//! options too; the tests below compare both. A command whose answer is a decision (a condition, a
//! pop, a move) has the two strong levels. One that lists or counts keys sees committed state only,
//! so it is not causal.

use super::Row;
use crate::level::Level;

/// Writes that have a meaning below sequential, and the options with which they have none.
const WEAK: &[(&str, &str)] = &[
    ("append", ""),
    ("decr", ""),
    ("decrby", ""),
    ("del", ""),
    ("expire", "without NX, XX, GT, LT"),
    ("expireat", "without NX, XX, GT, LT"),
    ("geoadd", "without NX, XX"),
    ("getex", "without EX, PX, EXAT, PXAT, PERSIST"),
    ("hdel", ""),
    ("hincrby", ""),
    ("hincrbyfloat", ""),
    ("hmset", ""),
    ("hset", ""),
    ("incr", ""),
    ("incrby", ""),
    ("incrbyfloat", ""),
    ("lpush", ""),
    ("mset", ""),
    ("persist", ""),
    ("pexpire", "without NX, XX, GT, LT"),
    ("pexpireat", "without NX, XX, GT, LT"),
    ("psetex", ""),
    ("rpush", ""),
    ("sadd", ""),
    ("set", "without NX, XX, IFEQ, IFNE, GET, KEEPTTL"),
    ("setex", ""),
    ("srem", ""),
    ("unlink", ""),
    ("zadd", "without NX, XX, GT, LT"),
    ("zincrby", ""),
    ("zrem", ""),
];

/// Reads that list or count keys.
const OF_THE_KEY_SPACE: &[&str] =
    &["cluster|countkeysinslot", "cluster|getkeysinslot", "dbsize", "keys", "randomkey", "scan"];

/// Scripts decide something, whatever they do.
const SCRIPTS: &[&str] = &["eval", "eval_ro", "evalsha", "evalsha_ro", "fcall", "fcall_ro"];

impl Row {
    /// Whether the command has a meaning at this level, at least with some options.
    pub fn has_level(&self, level: Level) -> bool {
        let has = |row: &Row| match level {
            Level::Linearizable | Level::Sequential => true,
            Level::Causal | Level::Eventual if row.is_write() => {
                WEAK.iter().any(|(name, _)| *name == row.name)
            }
            Level::Causal | Level::Eventual if SCRIPTS.contains(&row.name) => false,
            Level::Causal => !OF_THE_KEY_SPACE.contains(&row.name),
            Level::Eventual => true,
        };
        let subcommands = self.subcommands();
        self.takes_level()
            && if subcommands.is_empty() {
                has(self)
            } else {
                subcommands.iter().any(|row| row.takes_level() && has(row))
            }
    }

    /// The options that the command cannot have below sequential, in words. Empty if there are
    /// none.
    pub fn weak_condition(&self) -> &'static str {
        WEAK.iter().find(|(name, _)| *name == self.name).map_or("", |(_, condition)| condition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::{Family, lookup, parse_request, syntax, table};
    use bytes::Bytes;

    /// Each write with its simplest arguments. Some come again with options that make their answer
    /// a decision (after `!`).
    const WRITES: &str = "append k v,blmove {l} {l}2 left left 1,blmpop 1 1 l left,blpop l 1,brpop l 1,brpoplpush {l} {l}2 1,bzmpop 1 1 z min,bzpopmax z 1,bzpopmin z 1,copy {k} {k}2,decr k,decrby k 1,del a b,delifeq k v,expire k 1,!expire k 1 NX,expireat k 9,!expireat k 9 GT,flushall,flushdb,getdel k,getex k,!getex k EX 5,getset k v,hdel h f,\
        hexpire h 1 fields 1 f,hexpireat h 9 fields 1 f,hpexpire h 1 fields 1 f,hpexpireat h 9 fields 1 f,hpersist h fields 1 f,\
        hincrby h f 1,hincrbyfloat h f 1,hmset h f v,hset h f v,hsetnx h f v,incr k,incrby k 1,incrbyfloat k 1,linsert l before a b,lmove {l} {l}2 left right,lmpop 1 l left,lpop l,lpush l a,\
        lpushx l a,lrem l 0 a,lset l 0 a,ltrim l 0 1,mset a 1 b 2,msetnx {a} 1 {a}2 2,persist k,pexpire k 1,!pexpire k 1 XX,pexpireat k 9,!pexpireat k 9 LT,psetex k 1 v,rename {k} {k}2,\
        renamenx {k} {k}2,rpop l,rpoplpush {l} {l}2,rpush l a,rpushx l a,sadd s a,sdiffstore {s} {s}2,set k v,!set k v NX,!set k v XX,!set k v IFEQ w,!set k v GET,!set k v KEEPTTL,set k v PX 5,setex k 1 v,\
        setnx k v,setrange k 0 v,sinterstore {s} {s}2,smove {s} {s}2 a,spop s,srem s a,sunionstore {s} {s}2,unlink a b,zadd z 1 a,zadd z INCR 1 a,!zadd z NX 1 a,!zadd z XX 1 a,!zadd z GT 1 a,\
        zdiffstore {z} 1 {z}2,zincrby z 1 a,zinterstore {z} 1 {z}2,zmpop 1 z min,zpopmax z,zpopmin z,zrangestore {z} {z}2 0 1,zrem z a,zremrangebylex z - +,zremrangebyrank z 0 1,\
        zremrangebyscore z 0 1,zunionstore {z} 1 {z}2,setbit k 1 1,bitfield k SET u8 0 1,bitop not {k} {k}2,pfadd k a,pfmerge {k} {k}2,geoadd z 1 1 a,!geoadd z NX 1 1 a,georadius z 1 1 1 m store z,georadiusbymember z a 1 m store z,\
        geosearchstore {z} {z}2 frommember a byradius 1 m,sort k store k,xack s g 1,xadd s * a b,xautoclaim s g c 0 0,xclaim s g c 0 1,xdel s 1,xgroup create s g 0,xgroup createconsumer s g c,xgroup delconsumer s g c,\
        xgroup destroy s g,xgroup setid s g 0,xreadgroup group g c streams s >,xsetid s 1,xtrim s maxlen 1";
    const READS: &str = "dbsize,keys *,randomkey,scan 0,cluster countkeysinslot 1,cluster getkeysinslot 1 1,get k,mget a b,exists a b,hgetall h,smembers s,zrange z 0 1,lrange l 0 1,ttl k,eval x 0,eval_ro x 0,getbit k 1,pfcount k,geopos z a,sort_ro k,xrange s - +,xread streams s 0";

    #[test]
    fn the_names_say_what_the_commands_are() {
        let mut seen = Vec::new();
        for line in WRITES.split(',').chain(READS.split(',')).map(str::trim) {
            let is_plain = !line.starts_with('!');
            let argv: Vec<Bytes> =
                line.trim_start_matches('!').split(' ').map(|word| Bytes::from(word.to_owned())).collect();
            let command = parse_request(&argv).expect(line).request.command;
            let row = super::super::resolve(&argv).expect(line);
            for level in Level::ALL {
                assert_eq!(
                    command.has(level),
                    row.has_level(level) && (is_plain || !level.is_weak()),
                    "{line}, {level}"
                );
            }
            assert!(is_plain || !row.weak_condition().is_empty(), "{line}");
            seen.push(row.name);
        }
        let writes = table().iter().filter(|row| row.is_write() && matches!(row.family, Family::Data(_)));
        for row in writes {
            assert!(seen.contains(&row.name), "{} is not tried", row.name);
        }
    }

    #[test]
    fn stored_scripts_have_the_levels_of_eval() {
        let levels = |name: &str| {
            let row = lookup(name.as_bytes()).expect(name);
            Level::ALL.map(|level| row.has_level(level))
        };
        for name in ["evalsha", "evalsha_ro", "fcall", "fcall_ro"] {
            assert_eq!(levels(name), levels("eval"), "{name}");
        }
        for name in ["script", "script|load", "function", "function|load"] {
            assert_eq!(levels(name), [false; 4], "{name}");
        }
    }

    /// Takes the options from `syntax`, so none can be forgotten here.
    #[test]
    fn an_option_is_named_if_and_only_if_it_has_no_meaning_below_sequential() {
        let mut named = 0;
        for (name, condition) in WEAK {
            let row = lookup(name.as_bytes()).expect(name);
            let listed: Vec<&str> = condition.trim_start_matches("without ").split(", ").collect();
            let words = syntax::syntax_of(row).split(|letter: char| !letter.is_ascii_alphanumeric());
            for option in words.filter(|word| word.starts_with(|first: char| first.is_ascii_uppercase())) {
                let value = match option {
                    "IFEQ" | "IFNE" => "w",
                    "EX" | "PX" | "EXAT" | "PXAT" => "9",
                    _ => "",
                };
                let line = match *name {
                    "getex" => format!("getex k {option} {value}"),
                    "zadd" => format!("zadd z {option} 1 a"),
                    "geoadd" => format!("geoadd z {option} 1 1 a"),
                    _ => format!("{name} k 9 {option} {value}"),
                };
                let argv: Vec<Bytes> =
                    line.split_whitespace().map(|word| Bytes::from(word.to_owned())).collect();
                let command = parse_request(&argv).expect(&line).request.command;
                let is_listed = listed.contains(&option);
                for level in [Level::Causal, Level::Eventual] {
                    assert_eq!(command.has(level), !is_listed, "{line}, {level}");
                }
                named += usize::from(is_listed);
            }
        }
        let all = WEAK.iter().filter(|(_, condition)| !condition.is_empty());
        assert_eq!(named, all.map(|(_, condition)| condition.split(", ").count()).sum::<usize>());
    }
}
