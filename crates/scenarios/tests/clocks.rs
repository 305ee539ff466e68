//! Wrong wall clocks: no key expires early, expiry continues, every node stays ready, and the wrong
//! clock is reported.
//!
//! Several cores run in one thread, each with its own clock. `worker::time::cluster_time` tests how
//! the time is chosen, and the simulator (`crates/sim`) adds faults.

use crate::cluster::{Cluster, text};
use node::Core;
use proto::ids::NodeId;
use proto::values::reply::Reply;
use worker::event::Event;

const HOUR_MS: i64 = 3_600_000;
const YEARS_MS: i64 = 20 * 365 * 24 * HOUR_MS;

/// Three nodes that share six shards evenly and have compared their clocks.
fn three() -> Cluster {
    let mut cluster = Cluster::new(3, 6);
    cluster.ready();
    cluster.until("every node leads two shards", |cluster| (0..3).all(|at| leads(cluster, at) == 2));
    cluster
}

fn leads(cluster: &Cluster, at: usize) -> usize {
    let core = cluster.cores[at].as_ref().expect("the node is running");
    core.views().filter(|(group, view, _)| group.shard().is_some() && view.leads).count()
}

fn is_right(cluster: &mut Cluster, when: &str) {
    for at in 0..3 {
        for key in 0..12 {
            let value = cluster.call(at, &format!("GET session{key}"));
            assert_eq!(value, text("here"), "session{key} at node {} {when}", at + 1);
        }
        assert_eq!(cluster.call(at, "SET lock me NX PX 300"), Reply::OK, "{when}");
        assert_eq!(cluster.call((at + 1) % 3, "SET lock you NX PX 300"), Reply::Nil, "{when}");
        cluster.pass(400);
        assert_eq!(cluster.call(at, "GET lock"), Reply::Nil, "the lock is free {when}");
        assert_eq!(cluster.call(at, &format!("INCR@causal weak{at}")), Reply::Int(1), "{when}");
    }
    cluster.until("weak writes are resolved", |cluster| {
        cluster.cores.iter().flatten().all(|core| core.held_operations() == 0)
    });
    assert_eq!(cluster.call(0, "DEL weak0 weak1 weak2"), Reply::Int(3));
    assert!(cluster.cores.iter().flatten().all(Core::is_ready), "{when}");
}

#[test]
fn one_wrong_clock_deletes_nothing_and_stops_nothing_while_it_is_off_and_afterwards() {
    for (wrong, off_ms) in [(0, HOUR_MS), (1, -HOUR_MS), (2, YEARS_MS), (0, -YEARS_MS)] {
        let mut cluster = three();
        for key in 0..12 {
            assert_eq!(cluster.call(0, &format!("SET session{key} here EX 1800")), Reply::OK);
        }
        cluster.ahead_ms[wrong] = off_ms;
        is_right(&mut cluster, "while it leads");
        cluster.until("it leads nothing", |cluster| leads(cluster, wrong) == 0);
        cluster.pass(6_000);
        is_right(&mut cluster, "after some seconds");
        assert_eq!(leads(&cluster, wrong), 0);
        let status = cluster.cores[wrong].as_ref().expect("the node is running").status(cluster.now);
        assert_eq!((status.clock.as_str(), status.ready), ("wrong", true));
        assert!(status.nodes[wrong].clock_ahead_ms.is_some_and(|ms| ms.abs_diff(off_ms) < 100));
        // The node starts again, still with the wrong clock.
        cluster.kill(wrong);
        cluster.pass(1_500);
        cluster.start(wrong);
        cluster.ready();
        is_right(&mut cluster, "after a start");
        cluster.ahead_ms[wrong] = 0;
        is_right(&mut cluster, "when it is right again");
        cluster.until("it leads again", |cluster| leads(cluster, wrong) == 2);
        is_right(&mut cluster, "in the end");
        let id = NodeId(wrong as u64 + 1);
        for (by, event) in &cluster.clock_events {
            let Event::ClockChecked { node, is_own, .. } = event else { panic!("{event:?}") };
            assert_eq!((*node, *is_own), (id, *by == wrong));
        }
        assert!(cluster.clock_events.len() <= 8, "once each: {:?}", cluster.clock_events);
    }
}

#[test]
fn a_common_forward_clock_step_is_followed_and_keeps_request_ids() {
    let mut cluster = three();
    assert_eq!(cluster.call(0, "SET session here EX 1800"), Reply::OK);
    let numbered = "WITH n linearizable ID client:1 DO INCR n";
    assert_eq!(cluster.call(0, numbered), Reply::Int(1));
    cluster.ahead_ms = vec![HOUR_MS; 3];
    cluster.pass(6_000);
    assert_eq!(cluster.call(1, "GET session"), Reply::Nil, "an hour has passed on all nodes");
    assert_eq!(cluster.call(1, numbered), Reply::Int(1), "ten minutes have not");
    assert_eq!(cluster.call(2, "GET n"), text("1"));
}

#[test]
fn a_cluster_whose_log_is_ahead_of_all_clocks_starts_and_its_keys_expire() {
    let mut cluster = three();
    cluster.ahead_ms = vec![HOUR_MS; 3];
    cluster.pass(6_000);
    assert_eq!(cluster.call(0, "SET old here"), Reply::OK);
    cluster.ahead_ms = vec![0; 3];
    for key in 0..12 {
        assert_eq!(cluster.call(0, &format!("SET session{key} here EX 1800")), Reply::OK);
    }
    for at in 0..3 {
        cluster.kill(at);
    }
    cluster.pass(1_000);
    for at in 0..3 {
        cluster.start(at);
    }
    cluster.ready();
    is_right(&mut cluster, "after a start");
    cluster.pass(10_000);
    is_right(&mut cluster, "later");
    assert_eq!(cluster.call(1, "GET old"), text("here"));
}

#[test]
fn one_node_alone_and_two_that_disagree_serve_and_expire() {
    for nodes in [1, 2] {
        let mut cluster = Cluster::new(nodes, 2);
        cluster.ready();
        assert_eq!(cluster.call(0, "SET session here EX 1800"), Reply::OK);
        cluster.ahead_ms[0] = HOUR_MS;
        cluster.pass(3_000);
        assert_eq!(cluster.call(0, "SET lock me NX PX 300"), Reply::OK);
        cluster.pass(400);
        assert_eq!(cluster.call(0, "SET lock me NX PX 300"), Reply::OK);
        assert_eq!(
            cluster.call(0, "GET session"),
            text("here"),
            "after three seconds the step is not accepted yet"
        );
        cluster.pass(5_000);
        let expected = if nodes == 1 { Reply::Nil } else { text("here") };
        assert_eq!(cluster.call(0, "GET session"), expected, "{nodes} nodes");
        assert_eq!(cluster.call(0, "SET lock me NX PX 300"), Reply::OK);
        assert!(cluster.cores.iter().flatten().all(Core::is_ready));
    }
}
