//! A node starts from a log that is longer than its memory for entries.

use crate::cluster::{Cluster, text};
use node::Core;
use proto::ids::{GroupId, LogIndex};
use proto::values::reply::Reply;
use worker::io::Input;

const BUDGET_BYTES: usize = 20_000;
const APPENDS: usize = 200;
const VALUE_BYTES: usize = 1_000;
const KEYS: [&str; 4] = ["a", "b", "c", "d"];

/// A cluster whose log has ten times the budget, in commands that must not be lost or repeated.
fn with_long_log(nodes: u16) -> Cluster {
    let mut cluster = Cluster::new(nodes, 2).upgraded();
    cluster.startup_entry_bytes = Some(BUDGET_BYTES);
    for number in 0..APPENDS {
        cluster.call(0, &format!("APPEND {} {}", KEYS[number % KEYS.len()], "v".repeat(VALUE_BYTES)));
    }
    cluster
}

fn assert_has_all_appends(cluster: &mut Cluster, at: usize) {
    let len = (APPENDS * VALUE_BYTES / KEYS.len()) as i64;
    for key in &KEYS {
        assert_eq!(cluster.call(at, &format!("STRLEN {key}")), Reply::Int(len));
    }
}

fn core(cluster: &Cluster, at: usize) -> &Core {
    cluster.cores[at].as_ref().expect("the node is running")
}

fn indexes(core: &Core) -> Vec<(GroupId, LogIndex)> {
    core.views().map(|(id, view, _)| (id, view.last)).collect()
}

#[test]
fn a_start_holds_only_the_newest_entries_and_applies_each_entry_once() {
    let mut cluster = with_long_log(1);
    let before = indexes(core(&cluster, 0));
    let mut held_bytes = Vec::new();
    for budget_bytes in [usize::MAX, BUDGET_BYTES, 0] {
        cluster.startup_entry_bytes = Some(budget_bytes);
        let started = cluster.begin(0).expect("the log is valid");
        assert_eq!(indexes(&started), before);
        held_bytes.push(started.tail_bytes());
    }
    // The metadata group keeps its few entries, and the last write is not logged as committed.
    let [unlimited, limited, least] = held_bytes[..] else { panic!("three starts") };
    assert!(unlimited > APPENDS * VALUE_BYTES && least < 5 * VALUE_BYTES, "{held_bytes:?}");
    assert!((BUDGET_BYTES / 2..=BUDGET_BYTES + least).contains(&limited), "{held_bytes:?}");
    for budget_bytes in [BUDGET_BYTES, 0] {
        cluster.startup_entry_bytes = Some(budget_bytes);
        cluster.kill(0);
        cluster.start(0);
        cluster.ready();
        assert_has_all_appends(&mut cluster, 0);
    }
}

#[test]
fn a_deferred_entry_that_was_never_committed_is_not_applied() {
    let mut cluster = with_long_log(3);
    cluster.startup_entry_bytes = Some(0);
    let group = cluster.group_of("key");
    let leads = |core: &Core| core.views().any(|(id, view, _)| id == group && view.leads);
    let leader = (0..3).find(|at| leads(core(&cluster, *at))).expect("the shard has a leader");
    let other = (leader + 1) % 3;
    cluster.call(leader, "SET key committed");
    cluster.part(&[leader]);
    let before = indexes(core(&cluster, leader));
    cluster.send(leader, "SET key lost");
    cluster.pass(50);
    cluster.kill(leader);
    cluster.inputs.retain(|(at, input)| *at != leader || !matches!(input, Input::Frame { .. }));
    assert_ne!(indexes(&cluster.begin(leader).expect("the log is valid")), before);
    cluster.part(&[]);
    cluster.pass(2_000);
    cluster.call(other, "APPEND key !");
    cluster.start(leader);
    cluster.pass(2_000);
    assert_eq!(cluster.call(leader, "GET@eventual key"), text("committed!"));
}

#[test]
fn a_follower_that_needs_dropped_entries_gets_a_snapshot() {
    let mut cluster = with_long_log(3);
    cluster.kill(2);
    cluster.pass(2_000);
    for _ in 0..40 {
        cluster.call(0, &format!("APPEND later {}", "v".repeat(VALUE_BYTES)));
    }
    for at in 0..2 {
        cluster.kill(at);
    }
    for at in 0..3 {
        cluster.start(at);
    }
    cluster.pass(3_000);
    assert!(core(&cluster, 2).snapshot_bytes_received() > 0);
    assert_eq!(cluster.call(2, "STRLEN@eventual later"), Reply::Int(40 * VALUE_BYTES as i64));
    assert_has_all_appends(&mut cluster, 2);
}
