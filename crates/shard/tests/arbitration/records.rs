//! What a weak write loses enters the conflict log.

use super::harness::{Rules, Shard, get, hearing, operation, superseded_by_strong};
use bytes::Bytes;
use proto::log::tentative::{Heard, Operation, SupersedeReason};
use proto::ops::{KeyRead, Read};
use proto::values::reply::Reply;
use shard::arbitration::Verdict;
use shard::limits::MAX_CONFLICTS;

test_under_current_rules_and! {
    protocol 13:
    a_write_that_fails_on_the_current_value_is_superseded_and_logged,
    the_conflict_log_is_bounded_and_read,
}

fn a_write_that_fails_on_the_current_value_is_superseded_and_logged(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.strong("SET k text");
    shard.strong("SET n 9223372036854775807");
    let now = shard.now();
    let cases = [
        "HSET k f v",
        "SADD k a b",
        "INCR k",
        "RPUSH k x",
        "ZADD k 1 a",
        "SREM k a",
        "INCR n",
        "HINCRBY k f 2",
    ];
    for (node, text) in (1..).zip(cases) {
        let operation = operation(node, 1, 9, text);
        // Each write follows the strong ones. Today's origins log no command that fails on their
        // replica, so they have only heard of those.
        let operation = match rules {
            Rules::Current => hearing(Heard { time: now, is_live: false }, operation),
            Rules::Legacy(_) => Operation { seen: now, ..operation },
        };
        assert!(!shard.shown(&[&operation], &get("k")).reply.is_error());
        assert_eq!(shard.commit(&operation), Verdict::Superseded(SupersedeReason::Rejected), "{text}");
    }
    let lost: Vec<&str> =
        shard.shard().arbitration().conflicts().map(|conflict| &conflict.write[..]).collect();
    let words = [
        r#"HSET "f" "v""#,
        r#"SADD "a" "b""#,
        "INCRBY 1",
        r#"RPUSH "x""#,
        r#"ZADD 1 "a""#,
        r#"SREM "a""#,
        "INCRBY 1",
        r#"HINCRBY "f" 2"#,
    ];
    assert_eq!(lost, words);
    assert_eq!(shard.get("k").as_deref(), Some("text"));
}

fn the_conflict_log_is_bounded_and_read(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.strong("SET k v");
    let limit = if matches!(rules, Rules::Current) { 32 * MAX_CONFLICTS } else { MAX_CONFLICTS };
    let mut predecessor = 0;
    for number in 1..=limit as u64 + 5 {
        let late = Operation { predecessor, ..operation(1, number, number, "SET k late") };
        assert!(superseded_by_strong(shard.commit(&late)));
        predecessor = number;
    }
    let arbitration = shard.shard().arbitration();
    assert_eq!(arbitration.conflicts().count(), limit);
    assert_eq!(arbitration.conflicts().next().map(|conflict| conflict.dot.number), Some(6));
    assert_eq!(arbitration.superseded(), limit as u64 + 5);
    match shard.answer(&Read::Key(KeyRead::Conflicts { key: Bytes::from_static(b"k") })).reply {
        Reply::Array(all) => assert_eq!(all.len(), limit),
        other => panic!("{other:?}"),
    }
}
