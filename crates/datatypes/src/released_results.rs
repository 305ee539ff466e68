//! Pins what released operations on collections compute, however the collections are stored.
//!
//! Each test runs seeded commands that grow and shrink a few keys through all sizes. It hashes
//! every reply, digest, weight and encoding. Replicas of two releases must agree on all of these,
//! so the expected hashes never change.

use crate::random::SeededRandom;
use crate::{apply, read};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::legacy::forms;
use proto::request::command::Command;
use proto::values::slots::slot_of;
use storage::state::{ShardState, decode_item, encode_item};
use xxhash_rust::xxh3::Xxh3;

const KEYS: [&str; 2] = ["{k}a", "{k}b"];
/// The peer protocol version whose results are pinned.
const RELEASED_PROTOCOL: u8 = 13;
const STEPS: usize = 6_000;
/// The commands alternately grow and shrink the collections for this many steps.
const WAVE_STEPS: usize = 750;

/// Commands with placeholders: `K` is a key, `E` an element, `S` a score, `N` a small count, `I` an
/// index and `D` a stream ID.
struct Templates {
    growing: &'static [&'static str],
    shrinking: &'static [&'static str],
    others: &'static [&'static str],
}

fn element(random: &mut SeededRandom, has_long_ones: bool) -> String {
    const EDGES: [&str; 9] = [
        "",
        "0",
        "-0",
        "007",
        "-1",
        "+1",
        "9223372036854775807",
        "-9223372036854775808",
        "9223372036854775808",
    ];
    let number = random.below(400);
    match number % 8 {
        0 if number < 8 * EDGES.len() => EDGES[number / 8].to_owned(),
        1 if has_long_ones && number < 80 => format!("{number}:{}", "x".repeat(number * number)),
        0..=2 => number.to_string(),
        3 => (-(number as i64).pow(5)).to_string(),
        _ => format!("{number}:{}", "y".repeat(number % 37)),
    }
}

fn argument(word: &str, random: &mut SeededRandom, step: usize) -> String {
    match word {
        "K" => KEYS[random.below(KEYS.len())].to_owned(),
        "E" => element(random, step > STEPS / 2),
        "S" => ["-inf", "inf", "0", "1", "1", "2.5", "-7", "1e300", "123456789", "1e18"][random.below(10)]
            .to_owned(),
        "N" => (1 + random.below(5)).to_string(),
        "I" => (random.below(300) as i64 - 150).to_string(),
        "D" => format!("{}-{}", (step / 3).saturating_sub(random.below(200)), random.below(2)),
        word => word.to_owned(),
    }
}

fn hash_of_results(templates: &Templates) -> u64 {
    let slot = slot_of(KEYS[0].as_bytes());
    let mut state = ShardState::new(slot, 1).with_rules(proto::peer::versions::Rules::Original);
    let mut random = SeededRandom::new(7);
    let mut hasher = Xxh3::new();
    for step in 0..STEPS {
        let is_growing = (step / WAVE_STEPS).is_multiple_of(2);
        let choices = match random.below(10) {
            0..=5 if is_growing => templates.growing,
            0..=5 => templates.shrinking,
            _ => templates.others,
        };
        let template = choices[random.below(choices.len())];
        let words: Vec<Bytes> =
            template.split(' ').map(|word| argument(word, &mut random, step).into()).collect();
        let now = Timestamp(Timestamp::from_wall_ms(1 + step as u64 / 3).0 + step as u64 % 3);
        let command = proto::commands::parse(&words).expect("the templates are valid");
        let protocol = if step % 2 == 0 { RELEASED_PROTOCOL } else { forms::ORIGINAL };
        let reply = if let Command::Write { write, .. } = command {
            apply(&mut state, now, &forms::write_of(protocol, write).seeded(step as u64)).reply
        } else if let Command::Read { read: it, .. } = command {
            read(&state, now.wall_ms(), &forms::read_of(protocol, it).seeded(step as u64))
        } else {
            panic!("{words:?} is not an operation of one shard")
        };
        state.sweep_fields(usize::MAX);
        #[cfg(debug_assertions)]
        state.check_invariants();
        hasher.update(&postcard::to_vec(&reply).expect("a reply has an encoding"));
        hasher.update(&state.slot_digests()[0].1.to_le_bytes());
        for key in KEYS.map(str::as_bytes) {
            hasher.update(&state.bytes_of(key).unwrap_or(0).to_le_bytes());
            if let Some(item) = state.get(key)
                && step % 16 == 0
            {
                let encoded = encode_item(key, item);
                let decoded = decode_item(&encoded).expect("an item was encoded");
                assert!(decoded.view() == item && decoded.digest(key) == item.digest(key), "step {step}");
                hasher.update(&encoded);
            }
        }
    }
    hasher.digest()
}

#[test]
fn sets_keep_their_results() {
    let templates = Templates {
        growing: &["SADD K E", "SADD K E E E"],
        shrinking: &["SREM K E E E", "SPOP K", "SPOP K N"],
        others: &[
            "SMEMBERS K",
            "SMISMEMBER K E E",
            "SRANDMEMBER K I",
            "SSCAN K 0 COUNT N",
            "SSCAN K 140737488355328 MATCH *1*",
            "SMOVE K K E",
            "SINTER K K",
            "SDIFF K K",
            "SUNIONSTORE {k}c K K",
            "ZUNIONSTORE {k}c 2 K K",
            "SORT K ALPHA LIMIT 0 N",
            "SORT K BY nosort",
            "OBJECT ENCODING K",
        ],
    };
    assert_eq!(hash_of_results(&templates), 0x334f_09eb_0385_742f);
}

#[test]
fn hashes_keep_their_results() {
    let templates = Templates {
        growing: &["HSET K E E", "HSET K E E E E", "HSETNX K E E", "HINCRBY K E I"],
        shrinking: &["HDEL K E E E E E E E E E E", "HGETDEL K FIELDS 4 E E E E"],
        others: &[
            "HGETALL K",
            "HMGET K E E",
            "HSTRLEN K E",
            "HRANDFIELD K I WITHVALUES",
            "HSCAN K 0 COUNT N",
            "HSCAN K 140737488355328 NOVALUES",
            "HPEXPIRE K 40 FIELDS 2 E E",
            "HPERSIST K FIELDS 1 E",
            "HPTTL K FIELDS 2 E E",
            "COPY K {k}c REPLACE",
            "OBJECT ENCODING K",
        ],
    };
    assert_eq!(hash_of_results(&templates), 0x5452_c9fe_6280_59ad);
}

#[test]
fn sorted_sets_keep_their_results() {
    let templates = Templates {
        growing: &["ZADD K S E", "ZADD K I E I E", "ZINCRBY K S E"],
        shrinking: &["ZREM K E E E", "ZPOPMIN K", "ZPOPMAX K N", "ZREMRANGEBYRANK K N N"],
        others: &[
            "ZRANGE K I I WITHSCORES",
            "ZREVRANGE K I I",
            "ZRANGEBYSCORE K S S LIMIT N N",
            "ZRANGEBYLEX K [1 (3",
            "ZCOUNT K I S",
            "ZRANK K E WITHSCORE",
            "ZMSCORE K E E",
            "ZRANDMEMBER K I WITHSCORES",
            "ZSCAN K 0 COUNT N",
            "ZSCAN K 140737488355328",
            "ZUNIONSTORE {k}c 2 K K WEIGHTS N N",
            "ZINTER 2 K K WITHSCORES",
            "ZRANGESTORE {k}c K I I",
            "OBJECT ENCODING K",
        ],
    };
    assert_eq!(hash_of_results(&templates), 0x6c97_ea2d_eebd_e3bb);
}

#[test]
fn lists_keep_their_results() {
    let templates = Templates {
        growing: &["LPUSH K E", "RPUSH K E E E E E E E E", "LPUSH K E E E E", "LINSERT K BEFORE E E"],
        shrinking: &["LPOP K N", "RPOP K N", "LREM K 0 E", "LREM K -1 E", "LREM K 1 E", "LTRIM K N -9"],
        others: &[
            "LRANGE K I I",
            "LINDEX K I",
            "LSET K I E",
            "LPOS K E RANK -1 COUNT 0",
            "LMOVE K K LEFT RIGHT",
            "LMOVE K K RIGHT LEFT",
            "SORT K ALPHA LIMIT 0 200 STORE {k}c",
            "OBJECT ENCODING K",
        ],
    };
    assert_eq!(hash_of_results(&templates), 0xf57c_028b_d063_111a);
}

#[test]
fn streams_keep_their_results() {
    let templates = Templates {
        growing: &["XADD K * a E b E", "XADD K * a E b E", "XADD K * a E", "XADD K * E E"],
        shrinking: &["XDEL K D D D", "XADD K MAXLEN 150 * a E", "XTRIM K MINID D", "XTRIM K MAXLEN ~ 20"],
        others: &[
            "XRANGE K D + COUNT N",
            "XREVRANGE K D - COUNT 30",
            "XREAD COUNT N STREAMS K D",
            "XGROUP CREATE K g 0",
            "XREADGROUP GROUP g E COUNT N STREAMS K >",
            "XAUTOCLAIM K g c 0 D COUNT N",
            "XACK K g D D",
            "XDEL K D",
            "XINFO STREAM K",
        ],
    };
    assert_eq!(hash_of_results(&templates), 0xdf6a_ae74_ea5e_ac42);
}
