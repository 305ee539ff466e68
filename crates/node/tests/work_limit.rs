//! Short commands that would cost minutes of CPU time or gigabytes of memory are rejected.

use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use proto::command::Request;
use proto::reply::Reply;
use proto::script::{Data, Interpreter, Script};

/// One string of 8 MiB, and a list whose 10,000 elements all name it.
fn with_large_value(shards: u32) -> Cluster {
    let mut cluster = Cluster::new(3, shards).upgraded();
    cluster.call(0, "SET {a}large <8388608B>");
    cluster.call(0, &format!("RPUSH {{a}}names{}", " large".repeat(10_000)));
    cluster
}

#[track_caller]
fn assert_rejected(reply: &Reply) {
    assert!(matches!(reply, Reply::Error(text) if text.contains("of CPU time")), "{reply:?}");
}

#[test]
fn a_command_that_multiplies_a_large_value_is_rejected() {
    let mut cluster = with_large_value(4);
    for line in [
        "SORT {a}names BY nosort GET {a}* STORE {a}result".to_owned(),
        "SORT {a}names BY {a}* ALPHA STORE {a}result".to_owned(),
        "SORT_RO {a}names BY {a}* ALPHA".to_owned(),
        "SORT_RO@eventual {a}names BY {a}* ALPHA".to_owned(),
        format!("BITOP OR {{a}}result{}", " {a}large".repeat(5_000)),
    ] {
        assert_rejected(&cluster.call(1, &line));
        assert_eq!(cluster.call(1, "EXISTS {a}result"), Reply::Int(0));
    }
    let line = "SORT {a}names BY {a}* ALPHA STORE {a}result";
    let request = cluster.send_request(1, Request::new(script("{a}names", line)));
    assert_rejected(&cluster.reply_to(1, request));
    assert_eq!(cluster.call(1, "SORT {a}names BY nosort GET {a}* LIMIT 0 2 STORE {a}result"), Reply::Int(2));
}

#[test]
fn values_from_the_same_transaction_or_pipeline_count() {
    let push = format!("RPUSH {{a}}names{}", " large".repeat(40));
    let bitop = format!("BITOP OR {{a}}result{}", " {a}large".repeat(1_000));
    for last in ["SORT {a}names BY nosort GET {a}* STORE {a}result", &bitop] {
        let mut cluster = Cluster::new(3, 4).upgraded();
        let lines = ["SET {a}large <8388608B>", &push, last];
        let request = cluster.send_request(1, transaction(Vec::new(), &lines));
        assert_rejected(&cluster.reply_to(1, request));
        assert_eq!(cluster.call(1, "EXISTS {a}large {a}names {a}result"), Reply::Int(0));

        let requests = lines.map(|line| cluster.send(1, line));
        assert_rejected(&cluster.reply_to(1, requests[2]));
        assert_eq!(cluster.call(1, "EXISTS {a}large {a}names {a}result"), Reply::Int(2));
    }
}

#[test]
fn a_transaction_that_passes_its_trial_is_applied_once() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let lines = ["INCR {a}value", "RPUSH {a}names value", "SORT {a}names ALPHA GET {a}* STORE {a}result"];
    let request = cluster.send_request(1, transaction(Vec::new(), &lines));
    assert_eq!(cluster.reply_to(1, request), Reply::Array(vec![Reply::Int(1); 3]));
    assert_eq!(cluster.call(1, "LRANGE {a}result 0 -1"), Reply::Array(vec![text("1")]));
}

#[test]
fn a_transaction_counts_all_its_commands_and_is_rejected_whole() {
    let mut cluster = with_large_value(4);
    // The marks are in one shard with the large value, and in shards before and behind it.
    for mark in ["{a}mark", "mark1", "mark2", "mark3", "mark4"] {
        let set = format!("SET {mark} 1");
        let mut lines = vec!["DIGEST {a}large"; 20_000];
        lines.push(&set);
        let request = cluster.send_request(1, transaction(Vec::new(), &lines));
        assert_rejected(&cluster.reply_to(1, request));
        assert_eq!(cluster.call(1, &format!("GET {mark}")), Reply::Nil);
        cluster.call(1, &set);
        assert_eq!(cluster.call(1, &format!("GET {mark}")), text("1"), "the shard is not left locked");
    }
}

#[test]
fn a_reply_that_fits_no_frame_becomes_an_error() {
    let mut cluster = with_large_value(1);
    let line = format!("MGET{}", " {a}large".repeat(20));
    let replies = [0, 1, 2].map(|at| cluster.call(at, &line));
    let is_rejected =
        |reply: &&Reply| matches!(reply, Reply::Error(text) if text.contains("reply is larger"));
    assert_eq!(replies.iter().filter(is_rejected).count(), 2, "only the leader's own client gets it");
}

/// An interpreter with a bug: it panics after a write.
struct Panicking;

impl Interpreter for Panicking {
    fn run(&mut self, _: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        data.call(&words("SET k 1"), proto::resp::Version::Resp2);
        panic!("a bug in the interpreter");
    }
}

#[test]
fn a_panic_in_a_script_costs_only_that_script() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.cores.iter_mut().flatten().for_each(|core| core.run_scripts_with(Box::new(Panicking)));
    let request = cluster.send_request(1, Request::new(script("k", "SET k 1")));
    assert!(matches!(cluster.reply_to(1, request), Reply::Error(text) if text.contains("internal error")));
    assert_eq!(cluster.call(1, "INCR k"), Reply::Int(1));
}

#[test]
fn a_transaction_counts_filters_scans_and_replies_that_are_kept_or_given_up() {
    let mut cluster = with_large_value(1);
    cluster.call(0, &format!("JSON.SET numbers $ [{}0]", "123456,".repeat(15_000)));
    cluster.call(0, "SADD set member");
    cluster.call(0, "XADD stream 1-1 field <4000000B>");
    cluster.call(0, "XGROUP CREATE stream group 0");
    cluster.call(0, "XREADGROUP GROUP group consumer STREAMS stream >");
    let filter = format!("JSON.DEL numbers $[?(@<-1.5{})]", "||@<-1.5".repeat(499));
    for (line, times) in [
        (filter.as_str(), 30),
        ("BITCOUNT {a}large 0 -1", 10_000),
        ("BITPOS {a}large 0", 10_000),
        ("SRANDMEMBER set -1000000000", 30),
        ("XREADGROUP GROUP group consumer STREAMS stream 0", 100),
    ] {
        let request = cluster.send_request(1, transaction(Vec::new(), &vec![line; times]));
        assert_rejected(&cluster.reply_to(1, request));
    }
}

#[test]
fn long_transactions_of_ordinary_commands_on_large_values_are_accepted() {
    let mut cluster = with_large_value(1);
    let items: Vec<String> = (0..300).map(|id| format!(r#"{{"id":{id},"name":"item","count":0}}"#)).collect();
    cluster.call(0, &format!(r#"JSON.SET cart $ {{"items":[{}]}}"#, items.join(",")));
    (1..=100).for_each(|id| _ = cluster.call(0, &format!("XADD stream {id}-0 field value")));
    for line in [
        "JSON.NUMINCRBY cart $.items[?(@.id==7)].count 1",
        "JSON.GET cart $..count",
        "BITCOUNT {a}large 0 99",
        "LRANGE {a}names 0 9",
        "LPOP {a}names 5",
        "XRANGE stream 5 5 COUNT 1000000000",
    ] {
        let request = cluster.send_request(1, transaction(Vec::new(), &[line; 500]));
        let reply = cluster.reply_to(1, request);
        assert!(matches!(&reply, Reply::Array(all) if !all.iter().any(Reply::is_error)), "{line}: {reply:?}");
    }
}
