//! Runs each data command once on values of a given size, so that its instructions can be counted:
//! `command_costs SIZE`. `tests/instructions/scaling.py` compares the counts at two sizes.
//!
//! Every data command of the command table must be in one of the lists below. It prints each case
//! before it calls `measured`. The state shares its memory with a copy, as during a snapshot, in a
//! script or at a weak level, so the counts include what a write must copy.

use bytes::Bytes;
use datatypes::{apply, growth, read, script_cost, work};
use proto::commands::{Family, parse, table};
use proto::hlc::Timestamp;
use proto::ops::Step;
use proto::request::command::Command;
use proto::values::slots::slot_of;
use std::hint::black_box;
use storage::state::ShardState;

/// Commands whose reply or result has the size of their values, or that examine a whole database.
const WHOLE: &str = "bitop digest flushall flushdb get getdel getex getset hgetall hkeys hvals keys lcs mget \
    pfmerge sdiffstore sinterstore smembers sort sort_ro sunion sunionstore zdiffstore zinterstore zunion zunionstore \
    json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop json.arrtrim json.clear json.debug|memory \
    json.forget json.merge json.mget json.mset json.numincrby json.nummultby json.objkeys json.objlen json.resp \
    json.strappend json.strlen json.toggle json.type";

/// Commands that touch no stored value themselves.
const WITHOUT_VALUE: &str = "bsetnx conflicts eval eval_ro evalsha evalsha_ro fcall fcall_ro publish pubsub|channels pubsub|numpat pubsub|numsub \
    pubsub|shardchannels pubsub|shardnumsub session|resume session|token spublish wait waitaof watch \
    object|freq";

/// Commands that touch a fixed part of a value. `@` begins a key, and `#` is half of the size.
/// `@text` is a string that was written whole, and `@bits` one that was edited.
const FIXED: &str = "
    APPEND @bits x; SETRANGE @bits # x; GETRANGE @bits # #; GETRANGE @text # #; SUBSTR @text 0 9; STRLEN @bits
    SET @text v; SET @key# v EX 9; SET @new v; SETNX @text v; SETEX @bits 9 v; PSETEX @bits 9 v; MSET @text v @new v
    MSETNX @text v; MSETEX 1 @key# v EX 9; DELEX @text IFEQ v; DELIFEQ @bits v
    INCR @key#; INCRBY @key# 2; DECR @key#; DECRBY @key# 2; INCRBYFLOAT @key# 0.5
    SETBIT @bits # 1; GETBIT @bits #; BITFIELD @bits INCRBY u8 # 1; BITFIELD_RO @bits GET u8 #
    BITCOUNT @bits # #; BITPOS @bits 1; PFADD @sketch 7; PFCOUNT @sketch
    DEL @hash; DEL @bits; UNLINK @list; EXISTS @set; TOUCH @set; TYPE @zset; RENAME @bits @new; RENAMENX @list @new
    COPY @text @new; COPY @hash @new; MOVE @hash 1; DESCRIBE @text; DBSIZE; RANDOMKEY; SCAN 0 COUNT 10
    EXPIRE @text 9; EXPIRE @bits 9; PEXPIRE @hash 9; EXPIREAT @list 9999999999; PEXPIREAT @stream 9999999999999
    PERSIST @key#; TTL @key#; PTTL @key#; EXPIRETIME @key#; PEXPIRETIME @key#; MEMORY USAGE @zset
    OBJECT ENCODING @bits; OBJECT ENCODING @zset; OBJECT IDLETIME @set; OBJECT REFCOUNT @text
    CLUSTER COUNTKEYSINSLOT 1510; CLUSTER GETKEYSINSLOT 1510 10
    HSET @hash m# v; HSET @hash new v; HMSET @hash m# v; HSETNX @hash new v; HDEL @hash m#; HGET @hash m#
    HMGET @hash m#; HEXISTS @hash m#; HSTRLEN @hash m#; HLEN @hash; HINCRBY @hash m# 1; HINCRBYFLOAT @hash m# 0.5
    HRANDFIELD @hash 3; HSCAN @hash 1 COUNT 10; HGETDEL @hash FIELDS 1 m#; HGETEX @timed EX 9 FIELDS 1 m#
    HSETEX @timed EX 9 FIELDS 1 m# v; HEXPIRE @timed 9 FIELDS 1 m#; HPEXPIRE @timed 9 FIELDS 1 m#
    HEXPIREAT @timed 9999999999 FIELDS 1 m#; HPEXPIREAT @timed 9999999999999 FIELDS 1 m#; HPERSIST @timed FIELDS 1 m#
    HTTL @timed FIELDS 1 m#; HPTTL @timed FIELDS 1 m#; HEXPIRETIME @timed FIELDS 1 m#; HPEXPIRETIME @timed FIELDS 1 m#
    SADD @set new; SREM @set m#; SPOP @set; SMOVE @set @few m#; SCARD @set; SISMEMBER @set m#; SMISMEMBER @set m# new
    SRANDMEMBER @set 3; SSCAN @set 1 COUNT 10; SINTER @few @set; SINTERCARD 2 @few @set; SDIFF @few @set
    LPUSH @list v; RPUSH @list v; LPUSHX @list v; RPUSHX @list v; LPOP @list; RPOP @list; LMPOP 1 @list LEFT
    LMOVE @list @list LEFT RIGHT; RPOPLPUSH @list @list; LLEN @list; LINDEX @list #; LRANGE @list # #; LSET @list # v
    LINSERT @list AFTER m1 v; LREM @list 1 m1; LPOS @list m1; LTRIM @list 1 -2
    BLPOP @list 0; BRPOP @list 0; BLMPOP 0 1 @list LEFT; BLMOVE @list @list LEFT RIGHT 0; BRPOPLPUSH @list @list 0
    ZADD @zset # new; ZADD @zset 1 m#; ZINCRBY @zset 1 m#; ZREM @zset m#; ZSCORE @zset m#; ZMSCORE @zset m#; ZCARD @zset
    ZRANK @zset m#; ZREVRANK @zset m#; ZCOUNT @zset 1 #; ZLEXCOUNT @lex - [m#; ZRANGE @zset # #; ZREVRANGE @zset # #
    ZRANGEBYSCORE @zset 0 +inf LIMIT # 3; ZREVRANGEBYSCORE @zset # #; ZRANGEBYLEX @lex [m# + LIMIT 0 3
    ZREVRANGEBYLEX @lex [m# - LIMIT 0 3; ZRANGESTORE @new @zset # #; ZREMRANGEBYRANK @zset # #
    ZREMRANGEBYSCORE @zset # #; ZREMRANGEBYLEX @lex [m# [m#; ZPOPMIN @zset; ZPOPMAX @zset; ZMPOP 1 @zset MIN
    BZPOPMIN @zset 0; BZPOPMAX @zset 0; BZMPOP 0 1 @zset MIN; ZRANDMEMBER @zset 3; ZSCAN @zset 1 COUNT 10
    ZINTER 2 @few @zset; ZINTERCARD 2 @few @zset; ZDIFF 2 @few @zset
    GEOADD @geo 10 50 new; GEOPOS @geo m#; GEOHASH @geo m#; GEODIST @geo m1 m#; GEOSEARCH @geo FROMMEMBER m# BYRADIUS 1 m
    GEOSEARCHSTORE @new @geo FROMMEMBER m# BYRADIUS 1 m; GEORADIUS @geo 10 50 1 m; GEORADIUS_RO @geo 10 50 1 m
    GEORADIUSBYMEMBER @geo m# 1 m; GEORADIUSBYMEMBER_RO @geo m# 1 m
    XADD @stream * f v; XDEL @stream #-0; XDELEX @stream IDS 1 #-0; XTRIM @stream MINID 3; XLEN @stream
    XRANGE @stream # + COUNT 3; XREVRANGE @stream # - COUNT 3; XREAD COUNT 3 STREAMS @stream #; XSETID @stream 9999999-0
    XREADGROUP GROUP fresh c COUNT 3 STREAMS @stream >; XNACK @stream g FAIL IDS 1 #-0
    XREADGROUP GROUP g c COUNT 3 CLAIM 0 STREAMS @stream >; XACK @stream g #-0; XACKDEL @stream g IDS 1 #-0
    XCLAIM @stream g d 0 #-0; XAUTOCLAIM @stream g d 0 # COUNT 1; XPENDING @stream g; XPENDING @stream g # + 3
    XINFO STREAM @stream; XINFO GROUPS @stream; XINFO CONSUMERS @stream g; XGROUP CREATE @stream new $
    XGROUP SETID @stream g 0; XGROUP DESTROY @stream fresh; XGROUP CREATECONSUMER @stream g new
    XGROUP DELCONSUMER @stream g absent
    JSON.SET @document $ 1; JSON.GET @document; JSON.DEL @document; EXPIRE @document 9; COPY @document @new";

/// Filling in order leaves pages full. The first insertion makes room for many later ones, so it is
/// not the one that is measured.
const FIRST_INSERTIONS: &str = "EXPIRE @key1 9; LINSERT @list AFTER m1 first; ZADD @zset 1 first # middle";

/// The hash tag of all keys. Its slot is that of database 1.
const TAG: &str = "{agaf}";
const NOW: Timestamp = Timestamp(1 << 56);

fn step_of(line: &str) -> Step {
    let words: Vec<Bytes> = line.split_whitespace().map(|word| word.replace('@', TAG).into()).collect();
    let command = parse(&words).unwrap_or_else(|error| panic!("{line}: {error:?}"));
    if let Command::Blocking(blocking) = &command {
        return blocking.tries[0].1.clone();
    }
    command.into_step().unwrap_or_else(|| panic!("{line} is no step"))
}

fn run(state: &mut ShardState, line: &str) {
    let step = step_of(line);
    black_box((work::of_step(state, &step), script_cost::estimate(state, &step)));
    let reply = match &step {
        Step::Read(what) => read(state, NOW.wall_ms(), what),
        Step::Write(write) => {
            black_box(growth::allocation(state, write));
            apply(state, NOW, write).reply
        }
        Step::Publish(_) | Step::RequestId(_) => panic!("{line} touches no value"),
    };
    assert!(!reply.is_error(), "{line}: {reply:?}");
}

#[inline(never)]
fn measured(state: &mut ShardState, line: &str) {
    run(state, line);
    black_box(state);
}

/// One slot with `size` keys, and a value of each type with `size` elements or 50 times that many
/// bytes.
fn filled(size: usize) -> ShardState {
    let mut state = ShardState::new(slot_of(TAG.as_bytes()), 1);
    let mut fill = |start: &str, element: &dyn Fn(usize) -> String| {
        for first in (1..=size).step_by(100) {
            let elements: Vec<String> = (first..first + 100).map(element).collect();
            run(&mut state, &format!("{start} {}", elements.join(" ")));
        }
    };
    fill("MSET", &|number| format!("@key{number} 1"));
    fill("HSET @hash", &|number| format!("m{number} 1"));
    fill("SADD @set", &|number| format!("m{number}"));
    fill("RPUSH @list", &|number| format!("m{number}"));
    fill("ZADD @zset", &|number| format!("{number} m{number}"));
    fill("ZADD @lex", &|number| format!("0 m{number}"));
    fill("GEOADD @geo", &|number| format!("{} 10 m{number}", number as f64 / 1_000.0));
    fill("PFADD @sketch", &|number| number.to_string());
    run(&mut state, "COPY @hash @timed");
    fill_expiries(&mut state, size);
    for number in 1..=size {
        run(&mut state, &format!("XADD @stream {number}-0 f v"));
    }
    let text = "x".repeat(50 * size);
    run(&mut state, &format!("JSON.SET @document $ \"{text}\""));
    let rest = format!(
        "SET @text {text}; SETRANGE @bits 0 {text}; SADD @few m1 m2 other; PFCOUNT @sketch; XGROUP CREATE @stream g 0
        XGROUP CREATE @stream fresh 0; XREADGROUP GROUP g c STREAMS @stream >"
    );
    let first = FIRST_INSERTIONS.replace('#', &(size / 2).to_string());
    for line in lines(&rest).chain(lines(&first)) {
        run(&mut state, line);
    }
    state
}

fn fill_expiries(state: &mut ShardState, size: usize) {
    for number in (2..=size).step_by(2) {
        run(state, &format!("EXPIRE @key{number} {}", 1_000 + number));
        run(state, &format!("HEXPIRE @timed {} FIELDS 1 m{number}", 1_000 + number));
    }
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split([';', '\n']).map(str::trim).filter(|line| !line.is_empty())
}

fn check_that_all_commands_are_listed() {
    let mut unlisted = Vec::new();
    for row in table().iter().filter(|row| matches!(row.family, Family::Data(_))) {
        let start = format!("{} ", row.name.replace('|', " ").to_uppercase());
        let is_listed = lines(FIXED).any(|line| format!("{line} ").starts_with(&start))
            || [WHOLE, WITHOUT_VALUE].iter().any(|list| list.split_whitespace().any(|name| name == row.name));
        unlisted.extend((!is_listed).then_some(row.name));
    }
    assert!(unlisted.is_empty(), "add these commands to one of the lists: {unlisted:?}");
}

#[allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "this is a program, and no part of the core"
)]
fn main() {
    let size: usize = std::env::args()
        .skip(1)
        .find(|argument| argument != "--bench")
        .map_or(200, |size| size.parse().expect("usage: command_costs [SIZE]"));
    check_that_all_commands_are_listed();
    let state = filled(size);
    for line in lines(FIXED) {
        println!("{line}");
        measured(&mut state.clone(), &line.replace('#', &(size / 2).to_string()));
    }
}
