//! How soon the log resolves tentative writes that depend on each other.

use crate::cluster::{Cluster, text};
use proto::peer::Message;
use proto::reply::Reply;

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
