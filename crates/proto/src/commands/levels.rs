//! The consistency levels that a command accepts, as its row declares them. `COMMAND` lists a name
//! with each of its levels, and so does `docs/reference/commands.md`.
//!
//! For an actual request, [`Command::has`](crate::request::command::Command::has) decides, and it
//! also considers the options. The tests below compare the two.

use super::Row;
use crate::request::level::Level;

/// The consistency levels that a command accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Levels {
    /// It takes no level. A container has the levels of its subcommands.
    None,
    /// Linearizable and sequential. This is for scripts, and for writes whose reply is a decision:
    /// a condition, a pop, a move.
    Strong,
    /// All but causal. This is for reads that list or count keys, which see only committed state.
    AllButCausal,
    /// All four levels.
    All,
    /// All four levels, but only the strong ones with any of these options.
    AllWithout(&'static [&'static str]),
    /// All four levels for the arguments that this text describes, and otherwise the strong ones.
    AllFor(&'static str),
}

impl Row {
    /// Whether the command accepts this level, at least with some options.
    pub fn has_level(&self, level: Level) -> bool {
        match self.levels {
            Levels::None => self.subcommands().iter().any(|row| row.has_level(level)),
            Levels::Strong => !level.is_weak(),
            Levels::AllButCausal => level != Level::Causal,
            Levels::All | Levels::AllWithout(_) | Levels::AllFor(_) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::{Family, lookup, parse_request, table};
    use bytes::Bytes;

    /// Each write with its simplest arguments. Lines that start with `!` repeat a write with
    /// options that require a strong level.
    const WRITES: &str = "append k v,blmove {l} {l}2 left left 1,blmpop 1 1 l left,blpop l 1,brpop l 1,brpoplpush {l} {l}2 1,bsetnx k v 1 1,bzmpop 1 1 z min,bzpopmax z 1,bzpopmin z 1,copy {k} {k}2,decr k,decrby k 1,del a b,delifeq k v,expire k 1,expire k 1 NX,expireat k 9,!expireat k 9 GT,flushall,flushdb,getdel k,getex k,getex k EX 5,getset k v,hdel h f,\
        hexpire h 1 fields 1 f,hexpireat h 9 fields 1 f,hpexpire h 1 fields 1 f,hpexpireat h 9 fields 1 f,hpersist h fields 1 f,\
        hincrby h f 1,hincrbyfloat h f 1,hmset h f v,hset h f v,hsetnx h f v,incr k,incrby k 1,incrbyfloat k 1,linsert l before a b,lmove {l} {l}2 left right,lmpop 1 l left,lpop l,lpush l a,\
        lpushx l a,lrem l 0 a,lset l 0 a,ltrim l 0 1,ltrim l -2 -1,!ltrim l 1 -1,mset a 1 b 2,msetnx {a} 1 {a}2 2,persist k,pexpire k 1,!pexpire k 1 XX,pexpireat k 9,!pexpireat k 9 LT,psetex k 1 v,rename {k} {k}2,\
        renamenx {k} {k}2,rpop l,rpoplpush {l} {l}2,rpush l a,rpushx l a,sadd s a,sdiffstore {s} {s}2,set k v,!set k v NX,!set k v XX,!set k v IFEQ w,!set k v GET,!set k v KEEPTTL,set k v PX 5,setex k 1 v,\
        setnx k v,setrange k 0 v,sinterstore {s} {s}2,smove {s} {s}2 a,spop s,srem s a,sunionstore {s} {s}2,unlink a b,zadd z 1 a,zadd z INCR 1 a,!zadd z NX 1 a,!zadd z XX 1 a,zadd z GT 1 a,!zadd z GT INCR 1 a,\
        zdiffstore {z} 1 {z}2,zincrby z 1 a,zinterstore {z} 1 {z}2,zmpop 1 z min,zpopmax z,zpopmin z,zrangestore {z} {z}2 0 1,zrem z a,zremrangebylex z - +,zremrangebyrank z 0 1,\
        zremrangebyscore z 0 1,zunionstore {z} 1 {z}2,setbit k 1 1,!setbit k 1 0,bitfield k SET u8 0 1,bitop not {k} {k}2,pfadd k a,pfmerge {k} {k}2,geoadd z 1 1 a,!geoadd z NX 1 1 a,georadius z 1 1 1 m store z,georadiusbymember z a 1 m store z,\
        geosearchstore {z} {z}2 frommember a byradius 1 m,sort k store k,xack s g 1,xadd s * a b,xautoclaim s g c 0 0,xclaim s g c 0 1,xdel s 1,xgroup create s g 0,xgroup createconsumer s g c,xgroup delconsumer s g c,\
        xgroup destroy s g,xgroup setid s g 0,xreadgroup group g c streams s >,xsetid s 1,xtrim s maxlen 1,delex k,!delex k IFEQ v,hgetdel h fields 1 f,hgetex h fields 1 f,\
        hsetex h fields 1 f v,move k 1,msetex 1 k v,xackdel s g ids 1 1,xdelex s ids 1 1,\
        xnack s g fail ids 1 1,json.arrappend k $.a.b 1,!json.arrappend k $.a[0] 1,json.arrinsert k $ 0 1,json.arrpop k,json.arrtrim k $ 0 1,json.clear k,\
        json.del k,json.del k $.a,!json.del k $.a.b,json.forget k .a,!json.forget k $..a,json.merge k $ 1,json.mset k $ 1,json.numincrby k $ 1,!json.numincrby k $.* 1,\
        json.nummultby k $ 1,json.set k $ 1,json.set k $.a 1,!json.set k $.a.b 1,!json.set k $ 1 NX,json.strappend k \"a\",!json.strappend k $[0] \"a\",json.toggle k";
    const READS: &str = "dbsize,describe a b,keys *,randomkey,scan 0,cluster countkeysinslot 1,cluster getkeysinslot 1 1,get k,mget a b,exists a b,hgetall h,smembers s,zrange z 0 1,lrange l 0 1,ttl k,eval x 0,eval_ro x 0,getbit k 1,pfcount k,geopos z a,sort_ro k,xrange s - +,xread streams s 0,json.get k,json.mget a b $";

    #[test]
    fn row_levels_match_parsed_commands() {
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
            assert!(is_plain || matches!(row.levels, Levels::AllWithout(_) | Levels::AllFor(_)), "{line}");
            seen.push(row.name);
        }
        let writes = table().iter().filter(|row| row.is_write() && matches!(row.family, Family::Data(_)));
        for row in writes {
            assert!(seen.contains(&row.name), "{} is missing from WRITES", row.name);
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

    #[test]
    fn data_commands_and_stored_scripts_declare_levels() {
        for row in table() {
            let is_data = matches!(row.family, Family::Data(_)) && !row.is_connection_scoped();
            let needs_levels = is_data || row.calls_stored_script();
            assert_eq!(row.levels != Levels::None, needs_levels, "{}: check `.levels(…)`", row.name);
        }
    }

    /// Takes the options from each row's syntax, so none can be forgotten here.
    #[test]
    fn rows_list_exactly_the_options_that_need_a_strong_level() {
        for row in table().iter().filter(|row| row.is_write()) {
            let listed = match row.levels {
                Levels::All => &[][..],
                Levels::AllWithout(options) => options,
                _ => continue,
            };
            let name = row.name;
            let mut named = 0;
            let words = row.syntax.split(|letter: char| !letter.is_ascii_alphanumeric());
            for option in words.filter(|word| word.starts_with(|first: char| first.is_ascii_uppercase())) {
                let value = match option {
                    "IFEQ" | "IFNE" | "IFDEQ" | "IFDNE" => "w",
                    "EX" | "PX" | "EXAT" | "PXAT" => "9",
                    _ => "",
                };
                let line = match name {
                    "getex" | "delex" => format!("{name} k {option} {value}"),
                    "hgetex" if option == "FIELDS" => "hgetex h FIELDS 1 f".to_owned(),
                    "hgetex" => format!("hgetex h {option} {value} FIELDS 1 f"),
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
            assert_eq!(named, listed.len(), "{name}: a listed option is not in its syntax");
        }
    }
}
