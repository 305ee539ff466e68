//! Each weak write is resolved once, and after those that its origin had made or held.

use super::harness::{Rules, Shard, dot, dots, get, members, operation, origin, request_id, text};
use proto::log::tentative::Operation;
use proto::request::outcome::State;
use proto::values::reply::Reply;
use shard::arbitration::Verdict;

test_under_current_rules_and! {
    protocol 13:
    effects_are_always_applied_and_only_once,
    an_operation_whose_predecessor_is_unresolved_waits,
    writes_that_the_origin_held_are_resolved_first,
    an_idempotent_write_takes_effect_once_at_any_level,
}

fn effects_are_always_applied_and_only_once(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.strong("SET n 5");
    let more = operation(1, 1, 1, "INCRBY n 2");
    assert_eq!(shard.commit(&more), Verdict::Applied);
    assert_eq!(shard.commit(&more), Verdict::Repeated);
    assert_eq!(shard.get("n").as_deref(), Some("7"));
}

fn an_operation_whose_predecessor_is_unresolved_waits(rules: Rules) {
    let mut shard = Shard::new(rules);
    let first = operation(1, 3, 1, "INCR n");
    let second = Operation { predecessor: 3, ..operation(1, 7, 2, "INCR n") };
    assert_eq!(shard.commit(&second), Verdict::TooEarly);
    assert_eq!(shard.get("n"), None);
    assert_eq!(shard.shard().resolved().of(origin(1)), 0);
    assert_eq!(shard.commit(&first), Verdict::Applied);
    assert_eq!(shard.commit(&second), Verdict::Applied);
    assert_eq!(shard.get("n").as_deref(), Some("2"));
    assert_eq!(shard.shard().resolved(), &dots([dot(1, 7)]));
}

fn writes_that_the_origin_held_are_resolved_first(rules: Rules) {
    let mut shard = Shard::new(rules);
    let later = Operation { held: dots([dot(1, 1), dot(2, 0)]), ..operation(2, 1, 2, "SREM s a") };
    assert_eq!(shard.commit(&later), Verdict::TooEarly);
    assert_eq!(shard.commit(&operation(1, 1, 1, "SADD s a")), Verdict::Applied);
    assert_eq!(shard.commit(&later), Verdict::Applied);
    assert_eq!(shard.answer(&members("s")).reply, Reply::Set(vec![]));
}

fn an_idempotent_write_takes_effect_once_at_any_level(rules: Rules) {
    let mut shard = Shard::new(rules);
    let client = request_id(1);
    shard.commit(&Operation { client: client.clone(), ..operation(1, 1, 1, "INCR n") });
    let again = Operation { client: client.clone(), ..operation(2, 1, 2, "INCR n") };
    assert!(shard.shown(&[&again], &get("n")).state == State::Committed);
    assert_eq!(shard.commit(&again), Verdict::Applied);
    assert_eq!(shard.get("n").as_deref(), Some("1"));
    let first = Operation { predecessor: 1, client: request_id(2), ..operation(1, 2, 3, "INCR n") };
    let second = Operation { predecessor: 1, client: request_id(2), ..operation(2, 2, 4, "INCR n") };
    assert_eq!(text(shard.shown(&[&first, &second], &get("n")).reply).as_deref(), Some("2"));
}
