//! The records of retries, as replicated state.

use super::{Shard, dot, dots, operation};
use proto::hlc::Timestamp;
use proto::log_entry::{ClientRequestId, LogEntry};
use proto::quota::Quota;
use proto::tentative::Operation;
use proto::versions::Versions;

/// A shard with a write of node 1 at time 50, and then its retry of node 2 at time 10.
fn after_retry(version: Option<u8>) -> Shard {
    let (mut shard, proposed) = (Shard::new(), Timestamp::ZERO);
    shard.enter(&LogEntry::Quota { proposed, quota: Quota::of_budget(1 << 20), seed: 7 });
    version.inspect(|&version| drop(shard.enter(&LogEntry::Rules { proposed, version })));
    let client = Some(ClientRequestId { client: "client".into(), number: 1 });
    for (node, time) in [(1, 50), (2, 10)] {
        shard.commit(&Operation { client: client.clone(), ..operation(node, 1, time, "SET k retried") });
    }
    shard
}

fn follower_of_retry(node: u64) -> Operation {
    Operation { held: dots([dot(2, 1)]), ..operation(node, 1, 20, "SET k follower") }
}

#[test]
fn only_a_write_that_follows_the_retry_beats_the_first_attempt_also_after_a_snapshot() {
    let shard = after_retry(Some(Versions::MIXED_LEVELS));
    let mut restored = shard.restored();
    assert_eq!(restored.shard().arbitration(), shard.shard().arbitration());
    restored.commit(&operation(3, 1, 20, "SET k concurrent"));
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
