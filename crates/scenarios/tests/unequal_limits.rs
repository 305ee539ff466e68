//! The memory limit of a small node among larger ones, under writes that arrive all at once.

use crate::cluster::Cluster;
use crate::cluster::lines::words;
use metadata::state::Change;
use node::Core;
use proto::commands::parse_request;
use proto::ids::{ConnectionId, NodeId};
use proto::peer::eviction::POLICY;
use proto::peer::{ConsensusKind, Message};
use proto::request::command::Request;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::ops::Range;
use worker::io::Input;

const LIMIT_BYTES: u64 = 1_000_000;
/// The documented bound with three nodes.
const MOST_BYTES: u64 = LIMIT_BYTES + 3 * LIMIT_BYTES / 16;

/// Only node 3 has a limit.
fn cluster(policy: &str) -> Cluster {
    let mut cluster = Cluster::stopped(3, 6);
    cluster.configure = |config| {
        config.cores = 2;
        config.memory_limit_bytes = (config.identity.node == NodeId(3)).then_some(LIMIT_BYTES);
    };
    for at in 0..3 {
        cluster.start(at);
    }
    let mut cluster = cluster.upgraded();
    let change = Change::Setting { name: POLICY.into(), value: policy.into() };
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(200);
    cluster
}

fn small_bytes(cluster: &Cluster) -> u64 {
    cluster.workers().filter(|core| core.memory_limit_bytes().is_some()).map(Core::allocated_bytes).sum()
}

/// Writes 4 kB to each key. Returns the failures, and the most data that node 3 had meanwhile.
fn flood(cluster: &mut Cluster, command: &str, keys: Range<usize>) -> (Vec<Failure>, u64) {
    // Each half is a pipeline. One joins the batches, and one goes to all shards at once.
    let send = |key: usize| {
        let body =
            parse_request(&words(&format!("{command} key:{key} <4000B>"))).expect("it is valid").request;
        let body = Request { is_ordered_by_slot: key.is_multiple_of(2), ..body };
        (0, cluster.send_by(0, ConnectionId(10 + key as u64 % 2), body))
    };
    let sent: Vec<_> = keys.map(send).collect();
    let mut peak_bytes = 0;
    cluster.until("all writes have replies", |cluster| {
        peak_bytes = peak_bytes.max(small_bytes(cluster));
        sent.iter().all(|request| cluster.answers.contains_key(request))
    });
    let failure = |request| match &cluster.answers[request] {
        Outcome::Failed(failure) => Some(failure.clone()),
        Outcome::Done { .. } => None,
    };
    (sent.iter().filter_map(failure).collect(), peak_bytes)
}

fn assert_full(cluster: &Cluster) {
    let bytes = small_bytes(cluster);
    assert!((LIMIT_BYTES * 8 / 10..=MOST_BYTES).contains(&bytes), "{bytes} bytes");
}

#[test]
fn a_full_voter_stops_growth_at_every_level_and_is_named() {
    for command in ["SET", "SET@eventual"] {
        let mut cluster = cluster("noeviction");
        let (failures, _) = flood(&mut cluster, command, 0..1_000);
        cluster.pass(200);
        assert_full(&cluster);
        let is_named = |it: &Failure| it.kind == ErrorKind::OutOfMemory && it.message.ends_with(": node 3)");
        assert_eq!(failures.iter().find(|failure| !is_named(failure)), None);
        assert_eq!(cluster.call(0, "DEL key:0"), Reply::Int(1));
        assert_eq!(cluster.call(0, "FLUSHALL"), Reply::OK);
        cluster.pass(20);
        assert_eq!(flood(&mut cluster, command, 0..100).0, []);
    }
}

#[test]
fn entries_count_before_a_lagging_voter_has_them() {
    let mut cluster = cluster("noeviction");
    cluster.lost = Some(Box::new(
        |message| matches!(message, Message::Consensus { to, message, .. } if to.node() == NodeId(3) && message.kind == ConsensusKind::Append),
    ));
    let (_, peak_bytes) = flood(&mut cluster, "SET", 0..1_000);
    assert!(peak_bytes < LIMIT_BYTES * 7 / 10, "the node did not lag");
    cluster.lost = None;
    cluster.pass(1_000);
    assert_full(&cluster);
}

#[test]
fn a_small_cache_keeps_its_limit_and_fails_no_write() {
    let mut cluster = cluster("allkeys-lru");
    for first in [0, 500, 1_000] {
        let (failures, peak_bytes) = flood(&mut cluster, "SET", first..first + 500);
        assert_eq!(failures.first(), None);
        assert!(peak_bytes <= MOST_BYTES, "{peak_bytes} bytes");
    }
    assert_full(&cluster);
}

#[test]
fn a_cache_that_returns_to_larger_shards_fails_no_write() {
    let mut cluster = cluster("allkeys-lru");
    cluster.kill(2);
    cluster.pass(1_500);
    assert_eq!(flood(&mut cluster, "SET", 0..1_000).0, []);
    // It cannot catch up, and so cannot evict.
    cluster.lost = Some(Box::new(|message| match message {
        Message::Consensus { to, message, group, .. } => {
            group.shard().is_some() && to.node() == NodeId(3) && message.kind == ConsensusKind::Append
        }
        _ => matches!(message, Message::Snapshot { .. }),
    }));
    cluster.start(2);
    cluster.pass(200);
    assert_eq!(flood(&mut cluster, "SET", 1_000..1_100).0, []);
    cluster.lost = None;
    cluster.until("it has caught up", |cluster| small_bytes(cluster) > LIMIT_BYTES);
    assert_eq!(flood(&mut cluster, "SET", 1_100..1_400).0, []);
    cluster.pass(1_500);
    assert!(small_bytes(&cluster) <= LIMIT_BYTES);
}
