//! The records of retries, as replicated state.

use super::harness::{Rules, Shard, dot, dots, hearing, operation, request_id, superseded_by_strong, write};
use proto::log::entry::LogEntry;
use proto::log::tentative::{Heard, Operation};
use proto::peer::quota::Quota;
use shard::arbitration::overlay::{Fate, OverlayWrite};
use shard::arbitration::{KeptValue, Verdict};

test_under_current_rules_and! {
    protocol 15:
    only_a_write_that_follows_the_retry_beats_the_first_attempt_also_after_a_snapshot,
    a_write_that_would_have_lost_to_the_first_attempt_also_loses_to_its_follower,
    a_removal_that_follows_only_what_it_has_seen_follows_the_first_attempt_too,
    a_kept_value_resolves_the_follower_like_the_log,
}

fn attempt(node: u64, time_ms: u64, command: &str) -> Operation {
    Operation { client: request_id(1), ..operation(node, 1, time_ms, command) }
}

/// A shard with a write of node 1 at time 50, and then its retry of node 2 at time 10.
pub(super) fn after_retry(rules: Rules) -> Shard {
    let mut shard = Shard::new(rules);
    shard.commit(&attempt(1, 50, "SET k retried"));
    shard.commit(&attempt(2, 10, "SET k retried"));
    shard
}

pub(super) fn follower_of_retry(node: u64) -> Operation {
    Operation { held: dots([dot(2, 1)]), ..operation(node, 1, 20, "SET k follower") }
}

fn only_a_write_that_follows_the_retry_beats_the_first_attempt_also_after_a_snapshot(rules: Rules) {
    let shard = after_retry(rules);
    let mut restored = shard.restored();
    assert_eq!(restored.shard().arbitration(), shard.shard().arbitration());
    restored.commit(&operation(3, 1, 20, "SET k concurrent"));
    assert_eq!(restored.get("k").unwrap(), "retried");
    restored.commit(&follower_of_retry(4));
    assert_eq!(restored.get("k").unwrap(), "follower");
}

fn a_write_that_would_have_lost_to_the_first_attempt_also_loses_to_its_follower(rules: Rules) {
    let mut shard = after_retry(rules);
    shard.commit(&follower_of_retry(4));
    shard.commit(&operation(3, 1, 30, "SET k concurrent"));
    assert_eq!(shard.get("k").unwrap(), "follower");
}

fn a_removal_that_follows_only_what_it_has_seen_follows_the_first_attempt_too(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.commit(&attempt(1, 50, "ZADD k 1 m"));
    shard.commit(&hearing(Heard { time: shard.now(), is_live: false }, attempt(2, 60, "ZADD k 1 m")));
    // An origin logs the removal of a range of ranks like this.
    let removal = hearing(Heard::default(), operation(4, 1, 70, "ZREM k m"));
    shard.commit(&Operation { held: dots([dot(2, 1)]), ..removal });
    assert!(shard.shard().state().get(b"k").is_none());
}

fn a_kept_value_resolves_the_follower_like_the_log(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.commit(&attempt(1, 50, "SET k retried"));
    let mut kept = KeptValue::of(shard.shard(), b"k").unwrap();
    let writes = [attempt(2, 10, "SET k retried"), follower_of_retry(4)];
    kept.exclude([dot(2, 1)].into_iter());
    for operation in &writes {
        let operation = &shard.accept(operation, &[]);
        let write = OverlayWrite { operation, lifetime: operation.lifetime(), fate: Fate::NoEffectYet };
        kept.add(b"k", Some(shard.shard()), &[write], &dots([operation.dot]));
        kept = KeptValue::decode(&kept.encode(b"k", &dots([]))).unwrap();
        shard.resolve(operation);
    }
    assert_eq!(shard.get("k").unwrap(), "follower");
    assert_eq!(kept.item().unwrap().value, shard.shard().state().get(b"k").unwrap().to_item().value);
}

/// A shard that has applied a strong `SET k first` with a request ID, and the retry of that write
/// which node 2 has accepted without having heard of it.
fn strong_attempt() -> (Shard, Operation) {
    let mut shard = Shard::new(Rules::Current);
    let retry = attempt(2, 100, "SET k first");
    shard.strong_with_id(write("SET k first"), shard.accept(&retry, &[]).client);
    (shard, retry)
}

fn next_write_of_node_2() -> Operation {
    Operation { predecessor: 1, ..operation(2, 2, 200, "SET k second") }
}

#[test]
fn a_write_follows_the_first_attempt_after_its_reply_was_dropped() {
    let (mut shard, retry) = strong_attempt();
    shard.at(3_600_000);
    assert!(shard.shard().dedup().ids().is_empty());
    let mut shard = shard.restored();
    shard.commit(&retry);
    assert!(superseded_by_strong(shard.commit(&operation(3, 1, 150, "SET k concurrent"))));
    assert_eq!(shard.commit(&next_write_of_node_2()), Verdict::Applied);
    assert_eq!(shard.get("k").unwrap(), "second");
}

#[test]
fn a_write_follows_the_first_attempt_after_the_history_was_compacted() {
    let (mut shard, retry) = strong_attempt();
    shard.commit(&retry);
    let quota = Quota { history_bytes: 0, ..Quota::of_budget(1 << 24) };
    shard.enter(&LogEntry::Quota { proposed: shard.now(), quota, seed: 7 });
    assert!(shard.shard().arbitration().is_empty());
    let mut shard = shard.restored();
    std::assert_matches!(shard.commit(&operation(3, 1, 150, "SET k concurrent")), Verdict::Superseded(_));
    assert_eq!(shard.commit(&next_write_of_node_2()), Verdict::Applied);
    assert_eq!(shard.get("k").unwrap(), "second");
}
