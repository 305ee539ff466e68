//! A replica that gets entries or tentative writes later than the others.

use crate::cluster::{Cluster, text};
use crate::remote_values::leader_of;
use node::{InfoStats, WholeNode};
use proto::ids::NodeId;
use proto::peer::{ConsensusKind, Message, SnapshotStep};
use proto::request::error::ErrorKind;
use proto::values::reply::Reply;
use std::cell::Cell;
use std::rc::Rc;
use worker::io::Input;
use worker::limits::MIN_CATCH_UP_BUDGET_BYTES;

fn is_append(message: &Message) -> bool {
    matches!(message, Message::Consensus { message, .. } if message.kind == ConsensusKind::Append)
}

/// Three nodes, the last of which has just started and needs a snapshot of each key's shard.
fn returning_after_writes(keys: &[String]) -> Cluster {
    let mut cluster = Cluster::stopped(3, 32);
    cluster.configure = |config| config.catch_up.log_bytes = 500_000;
    for at in 0..3 {
        cluster.start(at);
    }
    let mut cluster = cluster.upgraded();
    cluster.kill(2);
    cluster.pass(3_000);
    for key in keys {
        assert_eq!(cluster.call(0, &format!("SET {key} <600000B>")), Reply::OK);
    }
    cluster.pass(500);
    cluster.start(2);
    cluster
}

fn statistics(cluster: &Cluster) -> impl Iterator<Item = InfoStats> {
    cluster.cores.iter().flatten().map(|core| WholeNode(vec![core]).info_stats(cluster.now))
}

#[test]
fn a_busy_shard_does_not_outrun_its_snapshot() {
    let mut cluster = returning_after_writes(&["k".to_owned()]);
    let busy = cluster.group_of("k");
    let offers = Rc::new(Cell::new(0));
    let count = offers.clone();
    cluster.delay_ms = 50;
    cluster.tampers = Some(Box::new(move |_, message| {
        if matches!(message, Message::Snapshot { group, step: SnapshotStep::Offer { .. } } if *group == busy)
        {
            count.set(count.get() + 1);
        }
    }));
    for _ in 0..100 {
        cluster.send(0, "SET k <100000B>");
        cluster.pass(30);
    }
    assert_eq!(offers.get(), 1);
    assert!(statistics(&cluster).all(|it| it.outgoing_snapshots == 0));
}

#[test]
fn stalled_snapshots_hold_back_a_limited_amount_of_entries() {
    let keys: Vec<String> = (0..8).map(|number| format!("k{number}")).collect();
    let mut cluster = returning_after_writes(&keys);
    cluster.lost =
        Some(Box::new(|it| matches!(it, Message::Snapshot { step: SnapshotStep::Want { .. }, .. })));
    cluster.pass(500);
    let mut peak = 0;
    for key in keys.iter().cycle().take(96) {
        assert_eq!(cluster.call(0, &format!("SET {key} <1000000B>")), Reply::OK);
        cluster.pass(10);
        peak = statistics(&cluster).map(|it| it.log_memory_bytes as usize).fold(peak, usize::max);
    }
    assert!(peak.abs_diff(MIN_CATCH_UP_BUDGET_BYTES as usize) < 3_000_000, "{peak}");
    assert!(statistics(&cluster).any(|it| it.outgoing_snapshots > 0));
}

#[test]
fn causal_requests_do_without_a_write_whose_dependency_has_not_arrived() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let change = metadata::settings::change("stable-reads", "off").expect("the mode is valid");
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(1_000);
    cluster.lost = Some(Box::new(is_append));
    cluster.tampers = Some(Box::new(|to, message| {
        if let Message::ReplicateTentative { origin, after, operations, covered, .. } = message
            && (origin.node, to) == (NodeId(3), 0)
        {
            *after = 0;
            *operations = Vec::new();
            *covered = 0;
        }
    }));
    // The last write depends on the second, which the first node lacks.
    for (at, delta, sum) in [(1, 1, 1), (2, 10, 11), (1, 100, 111)] {
        assert_eq!(cluster.call(at, &format!("INCRBY@causal k {delta}")), Reply::Int(sum));
        cluster.pass(20);
    }
    assert_eq!(cluster.call(0, "GET@eventual k"), text("101"));
    assert_eq!(cluster.call(0, "INCRBY@causal k 1000"), Reply::Int(1_001));
    let token = cluster.token(1);
    assert_eq!(cluster.fails(0, &format!("WITH k causal AFTER {token} DO INCR k")), ErrorKind::Behind);
    cluster.lost = None;
    cluster.tampers = None;
    cluster.pass(6_000);
    assert_eq!(cluster.call(0, "GET k"), text("1111"));
}

#[test]
fn a_custodian_whose_log_lags_leaves_an_arriving_backlog_to_its_origin() {
    const ORIGIN: usize = 2;
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.pass(1_000);
    cluster.part(&[ORIGIN]);
    for sum in 1..=50 {
        assert_eq!(cluster.call(ORIGIN, "INCR@eventual k"), Reply::Int(sum));
    }
    cluster.pass(3_000);
    let leader = leader_of(&cluster, "k");
    let custodian = NodeId(2 - leader as u64);
    cluster.lost = Some(Box::new(move |message| {
        is_append(message) && matches!(message, Message::Consensus { to, .. } if to.node() == custodian)
    }));
    cluster.tampers = Some(Box::new(|to, message| {
        if let Message::ReplicateTentative { origin, operations, covered, .. } = message {
            assert_ne!((origin.node, to), (NodeId(3), ORIGIN), "a custodian probes the other replicas");
            // The backlog arrives one write at a time.
            operations.truncate(1);
            *covered = operations.first().map_or(*covered, |write| write.dot.number);
        }
    }));
    cluster.part(&[]);
    cluster.pass(4_000);
    let resolved = cluster.call(leader, "GET k");
    assert!((5..50).any(|sum| resolved == text(&sum.to_string())), "{resolved:?}");
}
