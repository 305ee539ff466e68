//! Which assignment of a whole key wins, against strong writes and against other weak ones.

use super::harness::{Rules, Shard, operation};
use proto::hlc::Timestamp;
use proto::log::tentative::{Operation, SupersedeReason};
use shard::arbitration::{Verdict, strong_time};

test_under_current_rules_and! {
    protocol 13:
    a_strong_write_wins_over_an_unseen_weak_set_and_not_over_one_that_saw_it,
    the_newest_assignment_wins_in_any_resolution_order,
    of_equal_times_the_greater_node_wins_whatever_the_order,
    a_deletion_during_a_partition_is_correct_in_both_resolution_orders,
    an_assignment_must_beat_the_newest_effect_and_an_effect_adds_to_whatever_is_there,
    a_strong_write_that_changes_nothing_still_wins_unless_its_condition_failed,
    a_strong_time_outlives_a_weak_overwrite,
    a_flush_is_a_strong_write_of_every_key,
}

fn a_strong_write_wins_over_an_unseen_weak_set_and_not_over_one_that_saw_it(rules: Rules) {
    let mut shard = Shard::new(rules);
    let at = shard.strong("SET k strong");
    let unseen = Operation { seen: Timestamp(at.0 - 1), ..operation(1, 1, 100, "SET k unseen") };
    assert_eq!(shard.commit(&unseen), Verdict::Superseded(SupersedeReason::Strong(at)));
    assert_eq!(shard.get("k").as_deref(), Some("strong"));
    let seen = Operation { seen: at, ..operation(2, 1, 90, "SET k seen") };
    assert_eq!(shard.commit(&seen), Verdict::Applied);
    assert_eq!(shard.get("k").as_deref(), Some("seen"));
}

fn the_newest_assignment_wins_in_any_resolution_order(rules: Rules) {
    let old = operation(2, 1, 10, "SET k old");
    let new = operation(1, 1, 11, "SET k new");
    for order in [[&old, &new], [&new, &old]] {
        let mut shard = Shard::new(rules);
        let verdicts = order.map(|operation| shard.commit(operation));
        assert_eq!(shard.get("k").as_deref(), Some("new"), "{verdicts:?}");
    }
    let mut shard = Shard::new(rules);
    shard.commit(&new);
    let at = shard.now();
    assert_eq!(shard.commit(&old), Verdict::Superseded(SupersedeReason::Newer { dot: new.dot, at }));
}

fn of_equal_times_the_greater_node_wins_whatever_the_order(rules: Rules) {
    let one = operation(1, 1, 10, "SET k one");
    let two = operation(2, 1, 10, "SET k two");
    for order in [[&one, &two], [&two, &one]] {
        let mut shard = Shard::new(rules);
        for operation in order {
            assert_ne!(shard.commit(operation), Verdict::TooEarly);
        }
        assert_eq!(shard.get("k").as_deref(), Some("two"));
    }
}

fn a_deletion_during_a_partition_is_correct_in_both_resolution_orders(rules: Rules) {
    let set = operation(1, 1, 10, "SET k v");
    let del = operation(2, 1, 11, "DEL k");
    for order in [[&set, &del], [&del, &set]] {
        let mut shard = Shard::new(rules);
        for operation in order {
            assert_ne!(shard.commit(operation), Verdict::TooEarly);
        }
        assert_eq!(shard.get("k"), None);
    }
    let newer = operation(1, 1, 12, "SET k v");
    for order in [[&newer, &del], [&del, &newer]] {
        let mut shard = Shard::new(rules);
        for operation in order {
            assert_ne!(shard.commit(operation), Verdict::TooEarly);
        }
        assert_eq!(shard.get("k").as_deref(), Some("v"));
    }
}

fn an_assignment_must_beat_the_newest_effect_and_an_effect_adds_to_whatever_is_there(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.commit(&operation(1, 1, 10, "INCR n"));
    std::assert_matches!(shard.commit(&operation(2, 1, 9, "SET n 100")), Verdict::Superseded(_));
    assert_eq!(
        shard.commit(&Operation { predecessor: 1, ..operation(2, 2, 11, "SET n 100") }),
        Verdict::Applied
    );
    assert_eq!(shard.commit(&Operation { predecessor: 1, ..operation(1, 2, 5, "INCR n") }), Verdict::Applied);
    assert_eq!(shard.get("n").as_deref(), Some("101"));
}

/// A client that was told that a member exists, or that a key is absent, relies on that reply.
fn a_strong_write_that_changes_nothing_still_wins_unless_its_condition_failed(rules: Rules) {
    let cases = [
        ("", "DEL k", "SET k late"),
        ("HSET k f v", "HDEL k g", "HSET k g late"),
        ("", "HDEL k g", "HSET k g late"),
        ("ZADD k 1 a", "ZADD k 1 a", "ZADD k 2 a"),
        ("ZADD k 1 a", "ZREM k b", "ZADD k 2 b"),
        ("SET k v", "PERSIST k", "EXPIRE k 100"),
        ("SET b v", "SUNIONSTORE k {k}nothing", "SET k late"),
        ("SET b v", "DEL b k", "SET k late"),
    ];
    for (before, strong, late) in cases {
        // This runs with and without a history of another key, because the common case has a short
        // cut.
        for other in ["", "APPEND other x"] {
            let mut shard = Shard::new(rules);
            if !before.is_empty() {
                shard.strong(before);
            }
            if !other.is_empty() {
                shard.commit(&operation(3, 1, 1, other));
            }
            let seen = shard.now();
            let at = shard.strong(strong);
            let late = Operation { seen, ..operation(1, 1, 100, late) };
            let verdict = shard.restored().commit(&late);
            assert_eq!(
                verdict,
                Verdict::Superseded(SupersedeReason::Strong(at)),
                "{before}, {strong}, {late:?}"
            );
            let had_seen = Operation { seen: at, ..late };
            assert_eq!(shard.commit(&had_seen), Verdict::Applied, "{before}, {strong}, {had_seen:?}");
        }
    }
    for (before, refused, late) in [
        ("SET k v", "SET k w NX", "SET k late"),
        ("ZADD k 2 a", "ZADD k GT 1 a", "ZADD k 3 a"),
        ("", "EXPIRE k 100", "SET k late"),
    ] {
        let mut shard = Shard::new(rules);
        if !before.is_empty() {
            shard.strong(before);
        }
        let seen = shard.now();
        shard.strong(refused);
        assert_eq!(shard.commit(&Operation { seen, ..operation(1, 1, 100, late) }), Verdict::Applied);
    }
}

fn a_strong_time_outlives_a_weak_overwrite(rules: Rules) {
    let mut shard = Shard::new(rules);
    let strong = shard.strong("SET k strong");
    shard.commit(&Operation { seen: strong, ..operation(1, 1, 10, "SET k weak") });
    assert_eq!(strong_time(shard.shard(), b"k"), strong);
    let unseen = Operation { seen: Timestamp(strong.0 - 1), ..operation(2, 1, 99, "SET k unseen") };
    assert_eq!(shard.commit(&unseen), Verdict::Superseded(SupersedeReason::Strong(strong)));
    assert_eq!(shard.get("k").as_deref(), Some("weak"));
}

fn a_flush_is_a_strong_write_of_every_key(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.commit(&operation(1, 1, 1, "SET a v"));
    let seen = shard.now();
    let flushed = shard.strong("FLUSHALL");
    let late = Operation { seen, ..operation(2, 1, 99, "SET b v") };
    assert_eq!(shard.commit(&late), Verdict::Superseded(SupersedeReason::Strong(flushed)));
    assert_eq!(shard.commit(&Operation { seen: flushed, ..operation(3, 1, 3, "SET b v") }), Verdict::Applied);
}
