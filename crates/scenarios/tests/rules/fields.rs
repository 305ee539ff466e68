//! A weak write loses only to a write of the same element or of the whole key, and follows a batch
//! from its commit on.

use super::offline::{AWAY, HOME, LIMIT_BYTES, cut_off, delete_many, heal, pipeline, weak_transaction};
use super::{is_outcome, only_without};
use crate::cluster::lines::{script, transaction};
use crate::cluster::{Cluster, text};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ops::{SetExpiry, StringWrite, Write};
use proto::request::command::Request;
use proto::request::conflict_record::Loss;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use shard::ShardMachine;

/// The keys `a` and `b` are in different shards.
fn two_shards(planted: Planted) -> Cluster {
    Cluster::with(3, 2, Some(4 * LIMIT_BYTES), planted).upgraded()
}

fn shard_of<'a>(cluster: &'a Cluster, key: &str) -> &'a ShardMachine {
    let core = cluster.cores[HOME].as_ref().expect("the node is running");
    core.shard_machine(cluster.group_of(key)).expect("it has all shards")
}

/// Runs commands that are separated by `; `: one by one, or after `MULTI` or `EVAL` together.
fn run(cluster: &mut Cluster, at: usize, lines: &str) {
    let request = match lines.split_once(' ') {
        None => return,
        Some(("MULTI", lines)) => transaction(Vec::new(), &lines.split("; ").collect::<Vec<_>>()),
        Some(("EVAL", lines)) => {
            let keys: Vec<_> = lines.split("; ").filter_map(|line| line.split(' ').nth(1)).collect();
            Request::new(script(&keys.join(" "), &lines.replace("; ", ";")))
        }
        Some(_) => {
            for line in lines.split("; ") {
                assert!(!cluster.call(at, line).is_error());
            }
            return;
        }
    };
    let request = cluster.send_request(at, request);
    let reply = cluster.reply_to(at, request);
    assert!(!reply.is_error(), "{lines}: {reply:?}");
}

/// What creates the key `K`, a weak write, and a read that returns 1 if that write has won.
type Rival = [&'static str; 3];
const FIELD: Rival = ["HSET K price 1 old 1", "HSET@eventual K shelf 2", "HSTRLEN K shelf"];
const NEW_HASH: Rival = ["", FIELD[1], FIELD[2]];
const MEMBER: Rival = ["SADD K x y; SADD K:other x z; SADD b:K x z", "SREM@eventual K x", "SADD K x"];
const SCORE: Rival = ["ZADD K 1 x 0 y", "ZADD@eventual K 7 x", "ZCOUNT K 7 7"];
const BOUND: Rival = [SCORE[0], "ZADD@eventual K GT 7 x", SCORE[2]];

/// Strong writes, and whether the weak write survives them. `b:K` is in another shard.
const CASES: &[(Rival, &str, bool)] = &[
    (FIELD, "HSET K price 2", true),
    (FIELD, "HINCRBY K views 1; HSETNX K new 1", true),
    (FIELD, "HDEL K price old", true),
    (FIELD, "HGETDEL K FIELDS 2 price old", true),
    (FIELD, "EXPIRE K 900; EXPIRE K 800; PERSIST K", true),
    (FIELD, "HPEXPIRE K 20 FIELDS 1 price", true),
    (FIELD, "HSETEX K PX 20 FIELDS 2 price 2 old 2", true),
    (FIELD, "MULTI HSET K price 2; EXPIRE K 900; SETNX K 1; COPY K K:copy", true),
    (FIELD, "MULTI HSET K price 2; EXPIRE K 900; INCR b:K", true),
    (FIELD, "EVAL HSET K price 2; EXPIRE K 900", true),
    (FIELD, "EVAL HSET K price 2; INCR b:K", true),
    (NEW_HASH, "HSET K price 2", true),
    (NEW_HASH, "HDEL K price", true),
    (MEMBER, "SADD K z; SREM K y", true),
    (MEMBER, "SMOVE K K:other y; SMOVE K:other K z", true),
    (MEMBER, "SMOVE K b:K y; SMOVE b:K K z", true),
    (MEMBER, "MULTI SADD K z; SUNIONSTORE K:copy K", true),
    (SCORE, "ZINCRBY K 1 y; ZREM K y; GEOADD K 1 1 z", true),
    (SCORE, "ZADD K 3 z; ZPOPMIN K", true),
    (BOUND, "ZADD K 2 x", true),
    (FIELD, "HSET K shelf 33; HSET K price 2", false),
    (FIELD, "HDEL K shelf", false),
    (FIELD, "DEL K; HSET K price 2", false),
    (FIELD, "HSET K price 2; PEXPIRE K -1", false),
    (FIELD, "HSET K:new f 1; RENAME K:new K; HSET K price 2", false),
    (FIELD, "MULTI HSET K price 2; HSET K:new f 1; COPY K:new K REPLACE", false),
    (FIELD, "MULTI HSET K shelf 33; INCR b:K", false),
    (MEMBER, "SADD K x", false),
    (MEMBER, "SMOVE K:other K x", false),
    (MEMBER, "MULTI SADD K z; SUNIONSTORE K K K:other", false),
    (SCORE, "ZADD K 2 x", false),
    (SCORE, "ZPOPMAX K", false),
];

#[test]
fn a_strong_write_of_elements_or_of_the_expiry_supersedes_no_other_element() {
    for is_compacted in [false, true] {
        only_without(Planted::ElementMarksKey, |planted| {
            let cluster = &mut two_shards(planted);
            let cases = || (0..).zip(CASES);
            let on = |number: u32, lines: &str| {
                lines.replace("b:K", &format!("{{b}}{number}")).replace('K', &format!("{{a}}{number}"))
            };
            for (number, (rival, ..)) in cases() {
                run(cluster, HOME, &on(number, rival[0]));
            }
            cut_off(cluster);
            for (number, (rival, strong, _)) in cases() {
                run(cluster, AWAY, &on(number, rival[1]));
                run(cluster, HOME, &on(number, strong));
            }
            cluster.pass(100);
            let written = shard_of(cluster, "a").last();
            assert!(!is_compacted || delete_many(cluster));
            assert_eq!(shard_of(cluster, "a").arbitration().horizon() > written, is_compacted);
            heal(cluster);
            cases().all(|(number, (rival, strong, survives))| {
                let is_right = (cluster.call(HOME, &on(number, rival[2])) == Reply::Int(1)) == *survives;
                assert!(is_right || planted != Planted::Nothing, "{strong}, compacted: {is_compacted}");
                is_right
            })
        });
    }
}

#[test]
fn strong_writes_of_fields_stay_within_the_budget_while_a_node_is_away() {
    for keys in [1, 7, 1_500] {
        let cluster = &mut Cluster::with_memory(3, 1, Some(LIMIT_BYTES)).upgraded();
        cut_off(cluster);
        cluster.call(AWAY, "HSET@eventual 0 0 weak own weak");
        for round in 0..30 {
            let lines = (100 * round..100 * round + 100).map(|it| format!("HSET {} {it} strong", it % keys));
            assert!(pipeline(cluster, HOME, lines).iter().all(|it| matches!(it, Outcome::Done { .. })));
            let shard = shard_of(cluster, "0");
            assert!(shard.bookkeeping().parts().iter().sum::<u64>() <= LIMIT_BYTES / 8);
            assert!(keys > 1 || shard.arbitration().len() == 1, "a busy key has lost its newest marks");
        }
        assert!(shard_of(cluster, "0").origin_filter_bytes() > 0);
        heal(cluster);
        assert_eq!(cluster.call(HOME, "HMGET 0 0 own"), Reply::Array(vec![text("strong"), text("weak")]));
        cluster.until("all is released", |it| shard_of(it, "0").bookkeeping().parts() == [0; 3]);
    }
}

#[test]
fn pops_renewals_and_increments_stay_within_the_budget_while_a_node_is_away() {
    for lines in [
        ["ZADD jobs 1 #", "ZPOPMIN jobs"],
        ["ZADD # 1 a", "ZPOPMIN #"],
        ["SET # v", "GETEX # EX 900"],
        ["SET # 1 EX 900", "INCR #"],
    ] {
        let cluster = &mut Cluster::with_memory(3, 1, Some(LIMIT_BYTES)).upgraded();
        cut_off(cluster);
        for round in 0..15 {
            let numbers = 100 * round..100 * round + 100;
            let sent = numbers.flat_map(|it: u32| lines.map(|line| line.replace('#', &it.to_string())));
            assert!(pipeline(cluster, HOME, sent).iter().all(|it| matches!(it, Outcome::Done { .. })));
            assert!(shard_of(cluster, "0").bookkeeping().parts().iter().sum::<u64>() <= LIMIT_BYTES / 8);
        }
        assert!(shard_of(cluster, "0").origin_filter_bytes() > 0, "{lines:?} did not fill the budget");
        heal(cluster);
        cluster.until("all is released", |it| shard_of(it, "0").bookkeeping().parts() == [0; 3]);
    }
}

#[test]
fn a_compacted_write_supersedes_nothing_that_follows_it() {
    let cluster = &mut two_shards(Planted::Nothing);
    cluster.call(HOME, "SET a 1");
    cluster.pass(200);
    run(cluster, HOME, "HSET {a}h f 1; SADD {a}s x");
    cluster.pass(50);
    cluster.part(&[AWAY]);
    cluster.pass(1_500);
    assert_eq!(shard_of(cluster, "a").arbitration().len(), 2, "no promise has passed the writes");
    run(cluster, AWAY, "HSET@eventual {a}h f 2; SREM@eventual {a}s x");
    // This leaves the version as it is.
    cluster.call(HOME, "SADD {a}s x");
    assert!(delete_many(cluster));
    heal(cluster);
    assert_eq!(cluster.call(HOME, "HGET {a}h f"), text("2"));
    assert_eq!(cluster.call(HOME, "SCARD {a}s"), Reply::Int(1));
}

#[test]
fn a_renewal_supersedes_no_older_value_and_keeps_its_expiry() {
    only_without(Planted::RenewalSupersedesValue, |planted| {
        let cluster = &mut two_shards(planted);
        let keys = ["timed", "plain", "deleted", "again", "list", "cart"];
        run(cluster, HOME, "MSET timed a plain a deleted a again a; RPUSH list a b; HSET cart a 1");
        cut_off(cluster);
        run(cluster, AWAY, "SET@eventual timed b EX 60; SET@eventual plain b; DEL@eventual deleted");
        run(cluster, AWAY, "DEL@eventual again; SET@eventual again b; SET@eventual again c EX 160");
        run(cluster, AWAY, "DEL@eventual list; RPUSH@eventual list a c");
        weak_transaction(cluster, AWAY, &["DEL cart", "HSET cart b 1 c 1", "EXPIRE cart 60"]);
        cluster.pass(10);
        for key in &keys {
            run(cluster, HOME, &format!("EXPIRE@eventual {key} 950"));
        }
        heal(cluster);
        let ttls = keys.map(|key| match cluster.call(HOME, &format!("TTL {key}")) {
            Reply::Int(seconds) if seconds > 0 => Reply::Int(seconds / 100 * 100),
            other => other,
        });
        ttls == [900, 900, -2, 100, -1, 900].map(Reply::Int)
            && cluster.call(HOME, "MGET timed plain again") == Reply::Array(["b", "b", "c"].map(text).into())
            && ["LLEN list", "HLEN cart"].map(|line| cluster.call(HOME, line)) == [2, 2].map(Reply::Int)
    });
}

#[test]
fn a_renewal_whose_value_has_expired_leaves_later_values_their_own_expiry() {
    let cluster = &mut two_shards(Planted::Nothing);
    run(cluster, HOME, "SET timed a EX 150; SET plain a EX 150");
    cut_off(cluster);
    run(cluster, AWAY, "APPEND@eventual timed x; SET@eventual timed b EX 950");
    run(cluster, AWAY, "APPEND@eventual plain x; SET@eventual plain b");
    cluster.pass(10);
    run(cluster, HOME, "PEXPIRE@eventual timed 50; PEXPIRE@eventual plain 50");
    cluster.pass(1_000);
    heal(cluster);
    assert_eq!(cluster.call(HOME, "MGET timed plain"), Reply::Array(["b", "b"].map(text).into()));
    std::assert_matches!(cluster.call(HOME, "TTL timed"), Reply::Int(900..=950));
    assert_eq!(cluster.call(HOME, "TTL plain"), Reply::Int(-1));
}

#[test]
fn the_record_of_a_lost_value_has_its_own_expiry_and_not_a_later_renewal() {
    let cluster = &mut two_shards(Planted::Nothing);
    cluster.call(HOME, "SET session a");
    cut_off(cluster);
    cluster.call(AWAY, "SET@eventual session b EX 60");
    cluster.pass(10);
    run(cluster, HOME, "SET session strong; EXPIRE@eventual session 950");
    heal(cluster);
    assert_eq!(cluster.call(HOME, "GET session"), text("strong"));
    let (_, record) = cluster.conflicts.first().expect("a record");
    let Loss::Superseded(writes, _) = &record.loss else { panic!("{record:?}") };
    let [Write::String(StringWrite::Set { expiry, .. })] = writes[..] else { panic!("{record:?}") };
    assert_eq!(expiry, SetExpiry::AtMs(record.time.wall_ms() + 60_000));
}

#[test]
fn a_node_that_is_cut_off_after_the_reply_of_a_batch_follows_that_batch() {
    for is_compacted in [false, true] {
        only_without(Planted::BatchCountsAtOutcome, |planted| {
            let cluster = &mut Cluster::with(3, 2, Some(LIMIT_BYTES), planted).upgraded();
            cluster.lost = Some(Box::new(is_outcome));
            run(cluster, AWAY, "MULTI MSET a 1 b 1 {a}later 1; HSET {a}h f 1");
            cluster.part(&[AWAY]);
            cluster.lost = None;
            cluster.pass(1_500);
            run(cluster, AWAY, "SET@eventual a 2; SET@eventual b 2; SET@eventual {a}later 2");
            run(cluster, AWAY, "HSET@eventual {a}h f 2");
            // These are more batches than the table has rows.
            for _ in 0..250 {
                run(cluster, HOME, "MSET {a}later 3 {b}later 3");
            }
            assert!(!is_compacted || delete_many(cluster));
            assert!(!is_compacted || shard_of(cluster, "a").arbitration().horizon() > Timestamp::ZERO);
            heal(cluster);
            cluster.call(HOME, "MGET a b {a}later") == Reply::Array(["2", "2", "3"].map(text).into())
                && cluster.call(HOME, "HGET {a}h f") == text("2")
        });
    }
}

#[test]
fn an_expiry_that_follows_the_batch_which_created_its_key_is_applied() {
    for is_compacted in [false, true] {
        let cluster = &mut Cluster::with(3, 2, Some(LIMIT_BYTES), Planted::Nothing).upgraded();
        cluster.lost = Some(Box::new(is_outcome));
        run(cluster, AWAY, "MULTI MSET a 1 b 1; HSET {a}h f 1; HSET {a}changed f 1");
        cluster.part(&[AWAY]);
        cluster.lost = None;
        cluster.pass(1_500);
        let keys = ["a", "{a}h", "{a}changed"];
        for key in &keys {
            run(cluster, AWAY, &format!("EXPIRE@eventual {key} 950"));
        }
        cluster.pass(10);
        run(cluster, HOME, "HSET@eventual {a}changed g 1");
        assert!(!is_compacted || delete_many(cluster));
        heal(cluster);
        for key in keys {
            let has_expiry = matches!(cluster.call(HOME, &format!("TTL {key}")), Reply::Int(1..));
            let is_recorded = cluster.conflicts.iter().any(|(_, record)| record.key == key);
            assert_eq!((has_expiry, is_recorded), (true, false), "{key}, {is_compacted}");
        }
    }
}

#[test]
fn a_persist_that_changes_nothing_is_a_rival_of_an_expiry_also_after_compaction() {
    for is_compacted in [false, true] {
        let cluster = &mut Cluster::with(3, 1, Some(LIMIT_BYTES), Planted::Nothing).upgraded();
        // None of these writes has a claim on the expiry.
        run(cluster, HOME, "INCR counter; RPUSH list a; HSET hash f 1; SADD@eventual set a; INCR spared");
        cut_off(cluster);
        let keys = ["counter", "list", "hash", "set", "spared"];
        for key in &keys {
            run(cluster, AWAY, &format!("EXPIRE@eventual {key} 950"));
        }
        cluster.pass(10);
        run(cluster, HOME, "GETEX counter PERSIST; PERSIST list; PERSIST hash; PERSIST set");
        assert!(!is_compacted || delete_many(cluster));
        heal(cluster);
        for key in keys {
            let has_expiry = matches!(cluster.call(HOME, &format!("TTL {key}")), Reply::Int(1..));
            let is_recorded = cluster.conflicts.iter().any(|(_, record)| record.key == key);
            let is_spared = key == "spared";
            assert_eq!((has_expiry, is_recorded), (is_spared, !is_spared), "{key}, {is_compacted}");
        }
    }
}

#[test]
fn the_renewal_of_a_value_that_a_strong_write_has_deleted_leaves_no_record() {
    let cluster = &mut Cluster::new(3, 1).upgraded();
    let keys = ["early", "late", "renewed", "popped", "pushed"];
    run(cluster, HOME, "SADD early a; SADD late a; SET renewed a; RPUSH popped a; RPUSH pushed a");
    for key in &keys {
        run(cluster, HOME, &format!("PEXPIRE {key} 3500"));
    }
    cut_off(cluster);
    for key in &keys {
        run(cluster, AWAY, &format!("EXPIRE@eventual {key} 60"));
    }
    run(cluster, HOME, "DEL early; EXPIRE renewed 60; RPUSH pushed b");
    cluster.pass(1_500);
    run(cluster, HOME, "DEL late renewed; RPUSH popped b; RPOP popped");
    heal(cluster);
    let recorded = |is_routine| {
        let records =
            cluster.conflicts.iter().filter(|(at, it)| *at == AWAY && it.loss.is_routine() == is_routine);
        records.map(|(_, record)| record.key.clone()).collect::<Vec<_>>()
    };
    assert!(recorded(true).is_empty());
    // The log also records the value that has expired there, which has the pushed element.
    assert_eq!(recorded(false), ["pushed", "popped", "pushed"]);
}
