//! Fields and members compete one by one.

use super::harness::{Rules, Shard, dot, dots, field, members, operation, superseded_by_strong, text};
use proto::hlc::Timestamp;
use proto::log::tentative::{Operation, SupersedeReason};
use proto::values::reply::Reply;
use shard::arbitration::Verdict;

test_under_current_rules_and! {
    protocol 13:
    a_removal_takes_what_it_observed_and_an_add_that_it_did_not_see_wins,
    a_removal_need_not_have_seen_adds_that_were_already_removed,
    a_removal_leaves_what_was_strongly_added_after_it_looked,
    fields_are_resolved_individually,
    a_deleted_field_is_not_brought_back_by_an_older_assignment,
}

fn a_removal_takes_what_it_observed_and_an_add_that_it_did_not_see_wins(rules: Rules) {
    let remove = Operation { held: dots([dot(1, 1)]), ..operation(3, 1, 9, "SREM s a b") };
    let mut shard = Shard::new(rules);
    shard.commit(&operation(1, 1, 1, "SADD s a b"));
    shard.commit(&operation(2, 1, 2, "SADD s a"));
    assert_eq!(shard.commit(&remove), Verdict::Applied);
    assert_eq!(shard.answer(&members("s")).reply, Reply::Set(vec![Reply::bulk("a")]));
    // The other order has the same result.
    let mut shard = Shard::new(rules);
    shard.commit(&operation(1, 1, 1, "SADD s a b"));
    shard.commit(&remove);
    shard.commit(&operation(2, 1, 2, "SADD s a"));
    assert_eq!(shard.answer(&members("s")).reply, Reply::Set(vec![Reply::bulk("a")]));
}

fn a_removal_need_not_have_seen_adds_that_were_already_removed(rules: Rules) {
    let one = operation(1, 1, 1, "SADD s a");
    let two = operation(2, 1, 2, "SADD s a");
    let took_one = Operation { held: dots([dot(1, 1)]), ..operation(3, 1, 3, "SREM s a") };
    let took_two = Operation { held: dots([dot(2, 1)]), ..operation(4, 1, 4, "SREM s a") };
    for order in [[&one, &two, &took_one, &took_two], [&one, &took_one, &two, &took_two]] {
        let mut shard = Shard::new(rules);
        for operation in order {
            assert_eq!(shard.commit(operation), Verdict::Applied);
        }
        assert_eq!(shard.answer(&members("s")).reply, Reply::Set(vec![]));
    }
}

fn a_removal_leaves_what_was_strongly_added_after_it_looked(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.strong("SADD s a");
    let seen = shard.now();
    shard.commit(&operation(1, 1, 5, "SADD s b"));
    shard.strong("SADD s c");
    let remove = Operation { seen, held: dots([dot(1, 1)]), ..operation(2, 1, 7, "SREM s a b c") };
    assert_eq!(shard.commit(&remove), Verdict::Applied);
    assert_eq!(shard.answer(&members("s")).reply, Reply::Set(vec![Reply::bulk("c")]));
    let nothing = Operation { predecessor: 1, seen, ..operation(2, 2, 8, "SREM s c") };
    assert!(superseded_by_strong(shard.commit(&nothing)));
}

fn fields_are_resolved_individually(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.commit(&operation(1, 1, 10, "HSET h f new g new"));
    let late = operation(2, 1, 9, "HSET h f old other old");
    assert_eq!(shard.commit(&late), Verdict::Applied);
    assert_eq!(text(shard.answer(&field("h", "f")).reply).as_deref(), Some("new"));
    assert_eq!(text(shard.answer(&field("h", "other")).reply).as_deref(), Some("old"));
    let strong = shard.strong("HSET h g strong");
    let mixed = Operation {
        predecessor: 1,
        seen: Timestamp(strong.0 - 1),
        ..operation(2, 2, 50, "HSET h f newest g lost")
    };
    assert_eq!(shard.commit(&mixed), Verdict::Applied);
    assert_eq!(text(shard.answer(&field("h", "f")).reply).as_deref(), Some("newest"));
    assert_eq!(text(shard.answer(&field("h", "g")).reply).as_deref(), Some("strong"));
    assert_eq!(shard.lost(), [r#"HSET "f" "old""#, r#"HSET "g" "lost""#]);
}

fn a_deleted_field_is_not_brought_back_by_an_older_assignment(rules: Rules) {
    let set = operation(1, 1, 10, "HSET h f v");
    let del = operation(2, 1, 11, "HDEL h f");
    for order in [[&set, &del], [&del, &set]] {
        let mut shard = Shard::new(rules);
        for operation in order {
            assert_ne!(shard.commit(operation), Verdict::TooEarly);
        }
        assert_eq!(shard.answer(&field("h", "f")).reply, Reply::Nil);
    }
}

#[test]
fn a_deletion_leaves_newer_fields_and_supersedes_older_ones() {
    let mut shard = Shard::new(Rules::Current);
    shard.commit(&operation(3, 1, 5, "HSET h older v"));
    shard.commit(&operation(1, 1, 10, "HSET h f v"));
    assert_eq!(shard.commit(&operation(2, 1, 9, "DEL h")), Verdict::Applied);
    assert_eq!(shard.answer(&field("h", "older")).reply, Reply::Nil);
    assert_eq!(shard.answer(&field("h", "f")).reply, Reply::bulk("v"));
    assert_eq!(shard.lost(), [r#"HDEL "f""#]);
    assert_eq!(shard.commit(&Operation { predecessor: 1, ..operation(2, 2, 20, "DEL h") }), Verdict::Applied);
    assert_eq!(shard.answer(&field("h", "f")).reply, Reply::Nil);
    let newer = SupersedeReason::Newer { dot: dot(2, 2), at: shard.now() };
    let late = Operation { predecessor: 1, ..operation(1, 2, 15, "HSET h g v") };
    assert_eq!(shard.commit(&late), Verdict::Superseded(newer));
    assert_eq!(shard.answer(&field("h", "g")).reply, Reply::Nil);
}

/// The strong write's client was told that `a` is a member, or that `b` is none. Both stay true.
#[test]
fn a_strong_write_that_changes_nothing_protects_only_its_members_from_a_deletion() {
    let cases = [("SADD k a", vec![Reply::bulk("a")], vec![r#"SREM "a""#]), ("SREM k b", vec![], vec![])];
    for (strong, remaining, lost) in cases {
        for has_other_history in [false, true] {
            let mut shard = Shard::new(Rules::Current);
            shard.strong("SADD k a");
            if has_other_history {
                shard.commit(&operation(3, 1, 1, "APPEND other x"));
            }
            let seen = shard.now();
            let at = shard.strong(strong);
            let late = Operation { seen, ..operation(1, 1, 100, "DEL k") };
            let mut restored = shard.restored();
            assert_eq!(restored.commit(&late), Verdict::Applied, "{strong}");
            assert_eq!(restored.answer(&members("k")).reply, Reply::Set(remaining.clone()), "{strong}");
            assert_eq!(restored.lost(), lost, "{strong}");
            assert_eq!(shard.commit(&Operation { seen: at, ..late }), Verdict::Applied, "{strong}");
            assert_eq!(shard.answer(&members("k")).reply, Reply::Set(vec![]), "{strong}");
            assert!(shard.lost().is_empty(), "{strong}");
        }
    }
}
