//! SCAN over the shards of a cluster.

use crate::cluster::Cluster;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::collections::BTreeSet;

/// The next cursor, and the keys.
fn page(reply: &Reply) -> (String, Vec<String>) {
    let text = |reply: &Reply| match reply {
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        other => panic!("no text: {other:?}"),
    };
    match reply {
        Reply::Array(parts) => match &parts[..] {
            [next, Reply::Array(keys)] => (text(next), keys.iter().map(text).collect()),
            other => panic!("no page: {other:?}"),
        },
        other => panic!("no page: {other:?}"),
    }
}

fn with_keys(count: usize) -> Cluster {
    let mut cluster = Cluster::new(3, 32);
    cluster.ready();
    let pairs: Vec<String> = (0..count).map(|number| format!("key:{number} v")).collect();
    cluster.call(0, &format!("MSET {}", pairs.join(" ")));
    cluster
}

#[test]
fn one_call_examines_count_keys_across_shards() {
    let mut cluster = with_keys(30);
    for node in 0..3 {
        let (next, keys) = page(&cluster.call(node, "SCAN 0 COUNT 1000"));
        assert_eq!((next.as_str(), keys.len()), ("0", 30));
    }
    let (next, keys) = page(&cluster.call(1, "SCAN 0 COUNT 1000 MATCH key:1* TYPE string"));
    assert_eq!((next.as_str(), keys.len()), ("0", 11));
    assert_eq!(page(&cluster.call(1, "SCAN@sequential 0 COUNT 1000")).1.len(), 30);

    let mut next = "0".to_owned();
    let mut calls = 0;
    let mut seen = BTreeSet::new();
    loop {
        // Each call goes to another node, because a cursor works on all of them.
        let (to, keys) = page(&cluster.call(calls % 3, &format!("SCAN {next} COUNT 7")));
        calls += 1;
        assert!(keys.len() >= 7 || to == "0", "{} of 7 keys", keys.len());
        for key in keys {
            assert!(seen.insert(key.clone()), "{key} came twice");
        }
        next = to;
        if next == "0" {
            break;
        }
    }
    assert_eq!(seen.len(), 30);
    assert!(calls <= 5, "{calls} calls");
}

#[test]
fn a_scan_sees_earlier_pipelined_writes_and_no_later_ones() {
    let mut cluster = with_keys(3);
    // The earlier writes are still in flight when it starts.
    for number in 0..40 {
        cluster.send(0, &format!("SET earlier:{number} v"));
    }
    let scan = cluster.send(0, "SCAN 0 COUNT 1000");
    let last = (0..40).map(|number| cluster.send(0, &format!("SET later:{number} v"))).last();
    let last = last.expect("some writes");
    cluster.until("all requests complete", |cluster| cluster.answers.contains_key(&(0, last)));
    let Some(Outcome::Done { reply, .. }) = cluster.answers.get(&(0, scan)) else { panic!("no answer") };
    let (next, keys) = page(reply);
    assert_eq!((next.as_str(), keys.len()), ("0", 43), "{keys:?}");
}

#[test]
fn a_call_that_ends_inside_a_shard_leaves_the_rest_of_it_to_the_next_call() {
    let mut cluster = with_keys(30);
    let run = "x".repeat(1_000);
    for number in 0..12 {
        cluster.call(0, &format!("SET {{tag}}{number}{} v", run.repeat(60)));
    }
    let mut next = "0".to_owned();
    let mut calls = 0;
    let mut seen = BTreeSet::new();
    loop {
        // With so long a pattern a call examines 256 KiB of names in a shard.
        let (to, keys) = page(&cluster.call(calls % 3, &format!("SCAN {next} COUNT 1000 MATCH *{run}*")));
        calls += 1;
        for key in keys {
            assert!(seen.insert(key), "a key came twice");
        }
        next = to;
        if next == "0" {
            break;
        }
    }
    assert_eq!(seen.len(), 12);
    assert!(calls > 2, "{calls} calls");
}
