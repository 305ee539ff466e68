//! A leader does not send a large value back to the follower that has forwarded it.

use crate::cluster::{Cluster, text};
use bytes::Bytes;
use proto::peer::{ConsensusKind, Message};
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;

const VALUE_BYTES: usize = 10_000;

/// The two nodes that do not lead the only shard.
fn followers(cluster: &Cluster) -> [usize; 2] {
    let routing = cluster.cores[0].as_ref().expect("it runs").routing();
    let (_, leader) = routing.group_leader(cluster.group_of("k")).expect("a leader");
    [0, 1].map(|step| (leader.0 as usize + step) % 3)
}

/// Writes at a follower, and returns how often appends have carried the value.
fn copies(cluster: &mut Cluster, damages_list: bool) -> usize {
    let bytes = Rc::new(Cell::new(0));
    let value = "x".repeat(VALUE_BYTES);
    let at = followers(cluster)[0];
    let counted = bytes.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        let Message::Consensus { message, .. } = message else { return };
        counted.update(|bytes| bytes + message.entries.iter().map(|entry| entry.data.len()).sum::<usize>());
        if damages_list && message.kind == ConsensusKind::Append && !message.context.is_empty() {
            message.context = Bytes::from_static(&[9]);
        }
    }));
    assert_eq!(cluster.call(at, &format!("SET k {value}")), Reply::OK);
    cluster.pass(200);
    assert_eq!(cluster.call(at, "GET@eventual k"), text(&value));
    bytes.get() / VALUE_BYTES
}

#[test]
fn only_the_other_follower_gets_the_value() {
    assert_eq!(copies(&mut Cluster::new(3, 1).upgraded(), false), 1);
}

#[test]
fn a_follower_that_cannot_restore_an_append_gets_it_whole() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.kill(followers(&cluster)[1]);
    assert_eq!(copies(&mut cluster, true), 1);
}
