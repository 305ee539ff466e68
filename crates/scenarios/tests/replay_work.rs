//! Entries that are small but slow to apply cost a restart neither much time nor much memory.

use crate::cluster::lines::transaction;
use crate::cluster::{Cluster, text};
use node::{InfoStats, WholeNode};
use proto::values::reply::Reply;
use std::time::Duration;

/// It counts as 10 ms of work, but takes almost none, because the copy shares its elements.
const SLOW: &str = "COPY {a}list {a}copy REPLACE";
const BITOP: &str = "BITOP NOT {a}result {a}bits";
const BITMAP_BYTES: u64 = 2_000_000;

fn stats(cluster: &Cluster, at: usize) -> InfoStats {
    WholeNode(vec![cluster.cores[at].as_ref().expect("it runs")]).info_stats(cluster.now)
}

fn with_list(nodes: u16) -> Cluster {
    let mut cluster = Cluster::new(nodes, 1).upgraded();
    // Checking the invariants of the long list would take most of the time.
    cluster.is_measured = true;
    for _ in 0..10 {
        cluster.call(0, &format!("RPUSH {{a}}list{}", " x".repeat(10_000)));
    }
    cluster
}

/// The most deleted data that waits to be freed during the next rounds.
fn peak_of_deleted_data(cluster: &mut Cluster) -> u64 {
    let after_round = |_| {
        cluster.round();
        stats(cluster, 0).lazy_free_bytes
    };
    (0..20).map(after_round).max().expect("there are rounds")
}

#[test]
fn replaced_values_do_not_pile_up_in_a_transaction_a_pipeline_or_a_restart() {
    let mut cluster = Cluster::new(1, 1).upgraded();
    cluster.call(0, &format!("SET {{a}}bits <{BITMAP_BYTES}B>"));
    cluster.pass(500);
    cluster.send_request(0, transaction(Vec::new(), &[BITOP; 10]));
    assert!(peak_of_deleted_data(&mut cluster) < 2 * BITMAP_BYTES, "in a transaction");
    for _ in 0..10 {
        cluster.send(0, BITOP);
    }
    assert!(peak_of_deleted_data(&mut cluster) < 2 * BITMAP_BYTES, "in a pipeline");
    cluster.call(0, "SET committed 1");
    for entry_bytes in [None, Some(0)] {
        cluster.startup_entry_bytes = entry_bytes;
        cluster.kill(0);
        cluster.start(0);
        assert!(peak_of_deleted_data(&mut cluster) < 2 * BITMAP_BYTES, "in a restart");
        assert!(
            stats(&cluster, 0).replay_work >= Duration::from_nanos(20 * BITMAP_BYTES),
            "all are replayed"
        );
    }
}

#[test]
fn the_work_of_a_restart_does_not_grow_with_the_number_of_commands() {
    let mut cluster = with_list(1);
    for _ in 0..600 {
        cluster.call(0, SLOW);
    }
    cluster.kill(0);
    cluster.start(0);
    cluster.round();
    let replayed = stats(&cluster, 0).replay_work;
    assert!(replayed < Duration::from_secs(2), "it has replayed {replayed:?} of 6 s");
    cluster.ready();
    assert_eq!(cluster.call(0, "LLEN {a}copy"), Reply::Int(100_000));
}

#[test]
fn searches_reads_in_transactions_and_weak_writes_count_as_work() {
    let mut cluster = with_list(1);
    let add: String = (0..1_000).fold("SADD@causal {a}set".to_owned(), |line, it| format!("{line} {it}"));
    for (lines, is_slow) in [
        (&["LREM {a}list 1 x"][..], false),
        (&["LREM {a}list 1 absent"], true),
        (&["LINSERT {a}list BEFORE absent x"], true),
        (&["INCR {a}count", "LRANGE {a}list 0 20000"], true),
        (&[add.as_str()], true),
        (&["SUNIONSTORE {a}union {a}set"], true),
    ] {
        let before = stats(&cluster, 0).replay_work;
        match lines {
            [line] => cluster.send(0, line),
            _ => cluster.send_request(0, transaction(Vec::new(), lines)),
        };
        cluster.pass(200);
        let work = stats(&cluster, 0).replay_work - before;
        assert_eq!(work > Duration::from_micros(500), is_slow, "{work:?} for {:.30}", lines[0]);
    }
}

#[test]
fn a_follower_that_catches_up_applies_a_second_of_work_in_each_flush() {
    let mut cluster = with_list(3);
    cluster.kill(2);
    cluster.pass(1_000);
    for _ in 0..300 {
        let request = cluster.send_request(0, transaction(Vec::new(), &[SLOW, "INCR {a}count"]));
        cluster.reply_to(0, request);
    }
    cluster.start(2);
    let mut longest = Duration::ZERO;
    for _ in 0..1_000 {
        let before = stats(&cluster, 2).replay_work;
        cluster.round();
        longest = longest.max(stats(&cluster, 2).replay_work.saturating_sub(before));
    }
    assert!((1_000..1_100).contains(&longest.as_millis()), "{longest:?}");
    assert_eq!(cluster.call(2, "GET@eventual {a}count"), text("300"));
}
