//! How soon the log resolves tentative writes that depend on each other.

use crate::cluster::{Cluster, text};
use proto::peer::Message;
use proto::values::reply::Reply;

/// Each write comes after one of another origin, which its own origin holds.
fn write_in_turns(cluster: &mut Cluster) {
    for number in 0..300 {
        assert_eq!(cluster.call(number % 3, &format!("SET@eventual key{number} value")), Reply::OK);
        cluster.pass(5);
    }
}

#[test]
fn a_new_leader_promptly_resolves_interleaved_writes_of_several_origins() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Consensus { .. })));
    cluster.pass(1_000);
    write_in_turns(&mut cluster);
    cluster.lost = None;
    cluster.pass(1_000);
    assert_eq!(cluster.call(0, "DBSIZE"), Reply::Int(300));
}

#[test]
fn the_log_catches_up_after_a_write_has_reached_the_leader_late() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let mut messages = 0;
    cluster.lost = Some(Box::new(move |message| {
        let has_writes = matches!(message, Message::ReplicateTentative { .. });
        messages += usize::from(has_writes);
        // Each origin's first write misses one of its peers, and its second write the other.
        has_writes && [1, 3, 5, 8, 10, 12].contains(&messages)
    }));
    write_in_turns(&mut cluster);
    cluster.pass(10);
    assert_eq!(cluster.call(0, "GET key299"), text("value"));
}

/// Loses a write and all its copies for `lossy_ms`, while a round trip takes three seconds. Returns
/// how long another node still lacks the write after the link has recovered.
fn wait_after_slow_link_ms(lossy_ms: u64, keeps_writing: bool) -> u64 {
    let reader = 0;
    let origin = 2;
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.delay_ms = 1_500;
    cluster.pass(3_000);
    cluster.lost = Some(Box::new(|message| {
        matches!(message, Message::ReplicateTentative { operations, .. }
            if operations.iter().any(|operation| operation.dot.number == 1))
    }));
    cluster.call(origin, "SET@eventual lost 1");
    cluster.call(origin, "SET@eventual next 1");
    cluster.pass(lossy_ms);
    cluster.delay_ms = 0;
    cluster.lost = None;
    let recovered_at_ms = cluster.now.wall_ms;
    while cluster.call(reader, "GET@eventual lost") != text("1") {
        assert!(cluster.now.wall_ms < recovered_at_ms + 60_000, "the write is never resent");
        if keeps_writing {
            cluster.call(origin, "SET@eventual next 1");
        }
        cluster.pass(100);
    }
    cluster.now.wall_ms - recovered_at_ms
}

/// A later write reveals the gap, and otherwise a probe does. The timers of both start at five
/// seconds here, and must not keep that length.
#[test]
fn a_write_lost_on_a_slow_link_is_resent_soon_after_the_link_has_recovered() {
    for (lossy_ms, keeps_writing) in [(3_000, true), (5_000, false), (13_000, true), (13_000, false)] {
        let wait_ms = wait_after_slow_link_ms(lossy_ms, keeps_writing);
        assert!(wait_ms < 3_000, "{wait_ms} ms after {lossy_ms} ms of loss, more writes: {keeps_writing}");
    }
}
