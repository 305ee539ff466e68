//! The records of retries, as replicated state.

use super::{Shard, dot, dots, operation};
use proto::hlc::Timestamp;
use proto::log::entry::{ClientRequestId, LogEntry};
use proto::log::lifetime::Details;
use proto::log::tentative::{Heard, Operation};
use proto::peer::quota::Quota;
use proto::peer::versions::Versions;
use shard::arbitration::KeptValue;
use shard::arbitration::overlay::{Fate, OverlayWrite};

fn with_rules(version: Option<u8>) -> Shard {
    let mut shard = Shard::new();
    let proposed = Timestamp::ZERO;
    shard.enter(&LogEntry::Quota { proposed, quota: Quota::of_budget(1 << 20), seed: 7 });
    if let Some(version) = version {
        shard.enter(&LogEntry::Rules { proposed, version });
    }
    shard
}

/// A node's first write, in the form of protocol 15.
fn accepted(node: u64, time: u64, command: &str) -> Operation {
    let details = Details { heard: Some(Heard::default()), ..Details::default() };
    Operation { details: Some(Box::new(details)), ..operation(node, 1, time, command) }
}

fn attempt(node: u64, time: u64, command: &str) -> Operation {
    let client = Some(ClientRequestId::new("client", 1));
    Operation { client, ..accepted(node, time, command) }
}

/// A shard with a write of node 1 at time 50, and then its retry of node 2 at time 10.
fn after_retry(version: Option<u8>) -> Shard {
    let mut shard = with_rules(version);
    shard.commit(&attempt(1, 50, "SET k retried"));
    shard.commit(&attempt(2, 10, "SET k retried"));
    shard
}

fn follower_of_retry(node: u64) -> Operation {
    Operation { held: dots([dot(2, 1)]), ..accepted(node, 20, "SET k follower") }
}

#[test]
fn only_a_write_that_follows_the_retry_beats_the_first_attempt_also_after_a_snapshot() {
    let shard = after_retry(Some(Versions::MIXED_LEVELS));
    let mut restored = shard.restored();
    assert_eq!(restored.shard().arbitration(), shard.shard().arbitration());
    restored.commit(&accepted(3, 20, "SET k concurrent"));
    assert_eq!(restored.get("k").unwrap(), "retried");
    restored.commit(&follower_of_retry(4));
    assert_eq!(restored.get("k").unwrap(), "follower");
}

#[test]
fn under_the_rules_of_protocol_14_only_the_times_decide() {
    let mut shard = after_retry(None);
    shard.commit(&follower_of_retry(4));
    assert_eq!(shard.get("k").unwrap(), "retried");
}

#[test]
fn a_write_of_protocol_14_keeps_its_rules() {
    let mut shard = after_retry(Some(Versions::MIXED_LEVELS));
    shard.commit(&Operation { details: None, ..follower_of_retry(4) });
    assert_eq!(shard.get("k").unwrap(), "retried");
}

#[test]
fn a_write_that_would_have_lost_to_the_first_attempt_also_loses_to_its_follower() {
    let mut shard = after_retry(Some(Versions::MIXED_LEVELS));
    shard.commit(&follower_of_retry(4));
    shard.commit(&accepted(3, 30, "SET k concurrent"));
    assert_eq!(shard.get("k").unwrap(), "follower");
}

#[test]
fn a_removal_that_follows_only_what_it_has_seen_follows_the_first_attempt_too() {
    let mut shard = with_rules(Some(Versions::MIXED_LEVELS));
    shard.commit(&attempt(1, 50, "ZADD k 1 m"));
    let mut retry = attempt(2, 60, "ZADD k 1 m");
    retry.details.as_mut().unwrap().heard = Some(Heard { time: shard.now(), is_live: false });
    shard.commit(&retry);
    shard.commit(&Operation { held: dots([dot(2, 1)]), ..accepted(4, 70, "ZREM k m") });
    assert!(shard.shard().state().get(b"k").is_none());
}

#[test]
fn a_kept_value_resolves_the_follower_like_the_log() {
    let mut shard = with_rules(Some(Versions::MIXED_LEVELS));
    shard.commit(&attempt(1, 50, "SET k retried"));
    let mut kept = KeptValue::of(shard.shard(), b"k").unwrap();
    let writes = [attempt(2, 10, "SET k retried"), follower_of_retry(4)];
    kept.exclude([dot(2, 1)].into_iter());
    for operation in &writes {
        let write = OverlayWrite { operation, lifetime: operation.lifetime(), fate: Fate::NoEffectYet };
        kept.add(b"k", Some(shard.shard()), &[write], &dots([operation.dot]));
        kept = KeptValue::decode(&kept.encode(b"k", &dots([]))).unwrap();
        shard.commit(operation);
    }
    assert_eq!(shard.get("k").unwrap(), "follower");
    assert_eq!(kept.item().unwrap().value, shard.shard().state().get(b"k").unwrap().to_item().value);
}
