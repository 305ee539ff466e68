//! Short commands that would cost minutes of CPU time or gigabytes of memory are rejected.

use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use proto::peer::Message;
use proto::peer::sequencer::BatchMessage;
use proto::request::command::Request;
use proto::request::script::{Data, Interpreter, Script};
use proto::values::reply::Reply;
use shard::limits::MAX_BATCH_REPLY_BYTES;
use std::cell::Cell;
use std::rc::Rc;

/// One string of 8 MiB, and a list whose 10,000 elements all name it.
fn with_large_value(shards: u32) -> Cluster {
    let mut cluster = Cluster::new(3, shards).upgraded();
    cluster.call(0, "SET {a}large <8388608B>");
    cluster.call(0, &format!("RPUSH {{a}}names{}", " large".repeat(10_000)));
    cluster
}

#[track_caller]
fn assert_rejected(reply: &Reply) {
    assert!(
        matches!(reply, Reply::Error(text) | Reply::Abort(text) if text.contains("of CPU time")),
        "{reply:?}"
    );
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
fn a_read_from_another_node_may_exceed_a_frame_up_to_the_limit_of_any_reply() {
    let count_rejections = |copies| {
        let mut cluster = with_large_value(1);
        let line = format!("MGET{}", " {a}large".repeat(copies));
        let is_rejected =
            |reply: &Reply| matches!(reply, Reply::Error(text) if text.contains("reply is larger"));
        (0..3).map(|at| cluster.call(at, &line)).filter(is_rejected).count()
    };
    assert_eq!(count_rejections(20), 0);
    assert_eq!(count_rejections(45), 2, "the frontend rejects it for the leader's own client");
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
    for core in cluster.cores.iter_mut().flatten() {
        core.run_scripts_with(Box::new(Panicking));
    }
    let request = cluster.send_request(1, Request::new(script("k", "SET k 1")));
    std::assert_matches!(cluster.reply_to(1, request), Reply::Error(text) if text.contains("internal error"));
    assert_eq!(cluster.call(1, "INCR k"), Reply::Int(1));
}

#[test]
fn a_transaction_counts_filters_scans_and_replies_that_are_kept_or_given_up() {
    let mut cluster = with_large_value(1);
    cluster.call(0, &format!("JSON.SET numbers $ [{}0]", "123456,".repeat(15_000)));
    cluster.call(0, "SADD set member");
    cluster.call(0, "SETBIT zeros 67108863 0");
    cluster.call(0, "BITOP NOT ones zeros");
    for bytes in 60_000..60_020 {
        cluster.call(0, &format!("SET <{bytes}B> 1"));
    }
    for _ in 0..10 {
        cluster.call(0, &format!("RPUSH long{}", " <4000B>".repeat(1_000)));
    }
    cluster.call(0, "XADD stream 1-1 field <4000000B>");
    cluster.call(0, "XGROUP CREATE stream group 0");
    cluster.call(0, "XREADGROUP GROUP group consumer STREAMS stream >");
    let filter = format!("JSON.DEL numbers $[?(@<-1.5{})]", "||@<-1.5".repeat(499));
    for (line, times) in [
        (filter.as_str(), 30),
        ("BITCOUNT {a}large 0 -1", 10_000),
        ("BITPOS ones 0", 10_000),
        (&format!("KEYS *{}b*", "x".repeat(1_000)), 1_000),
        (&format!("LREM long 0 {}b", "x".repeat(3_999)), 8_000),
        ("SRANDMEMBER set -1000000000", 30),
        ("XREADGROUP GROUP group consumer STREAMS stream 0", 100),
    ] {
        let request = cluster.send_request(1, transaction(Vec::new(), &vec![line; times]));
        assert_rejected(&cluster.reply_to(1, request));
    }
}

#[test]
fn a_transaction_counts_long_floats_and_searches_for_names_among_unequal_scores() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    cluster.call(0, "INCRBYFLOAT long 1e4900");
    cluster.call(0, "HINCRBYFLOAT hash long 1e4900");
    let members: String = (0..10_000).map(|score| format!(" {score} m{score}")).collect();
    cluster.call(0, &format!("ZADD unequal{members}"));
    for line in [
        "INCRBYFLOAT long 1",
        "HINCRBYFLOAT hash long 1",
        "INCRBYFLOAT short 1e-4900",
        "ZRANGEBYLEX unequal [z +",
        "ZLEXCOUNT unequal - +",
        "ZREMRANGEBYLEX unequal [z +",
    ] {
        let request = cluster.send_request(1, transaction(Vec::new(), &vec![line; 11_000]));
        assert_rejected(&cluster.reply_to(1, request));
    }
}

#[test]
fn long_transactions_of_ordinary_commands_on_large_values_are_accepted() {
    let mut cluster = with_large_value(1);
    let items: Vec<String> = (0..300).map(|id| format!(r#"{{"id":{id},"name":"item","count":0}}"#)).collect();
    cluster.call(0, &format!(r#"JSON.SET cart $ {{"items":[{}]}}"#, items.join(",")));
    for id in 1..=100 {
        cluster.call(0, &format!("XADD stream {id}-0 field value"));
    }
    let words: String = (0..10_000).map(|number| format!(" 0 word{number}")).collect();
    cluster.call(0, &format!("ZADD words{words}"));
    for line in [
        "INCRBYFLOAT price 0.01",
        "ZRANGEBYLEX words [word5 + LIMIT 0 10",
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

#[test]
fn a_search_for_a_bit_counts_nothing_if_it_ends_at_once() {
    let mut cluster = with_large_value(1);
    let request = cluster.send_request(1, transaction(Vec::new(), &["BITPOS {a}large 1"; 10_000]));
    assert_eq!(cluster.reply_to(1, request), Reply::Array(vec![Reply::Int(1); 10_000]));
}

/// One key in each of four shards.
const SPREAD: [&str; 4] = ["{b}key", "{c}key", "{d}key", "{a}key"];

/// Runs a transaction that increments a counter, and reads each of these strings of 8 MiB so often.
fn read_across_shards(read: &str, times: [usize; 4]) -> (Reply, Reply) {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let mut lines = vec!["INCR counter".to_owned()];
    for (key, times) in SPREAD.into_iter().zip(times) {
        cluster.call(0, &format!("SET {key} <8388608B>"));
        lines.extend(vec![read.replace('?', key); times]);
    }
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    let request = cluster.send_request(1, transaction(Vec::new(), &lines));
    (cluster.reply_to(1, request), cluster.call(1, "GET counter"))
}

#[test]
fn the_work_of_a_transaction_counts_over_all_its_shards() {
    for times in [[3_000; 4], [5_000, 5_000, 1, 1]] {
        let (reply, counter) = read_across_shards("BITCOUNT ?", times);
        assert_rejected(&reply);
        assert_eq!(counter, Reply::Nil);
    }
}

#[test]
fn one_shard_may_do_most_of_the_work() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    // The estimate of such a search is that of the whole string, and it ends after 2 KiB.
    cluster.call(0, "SETBIT {a}key 16384 1");
    cluster.call(0, "SETRANGE {a}key 4096 <8000000B>");
    let mut lines = vec!["BITPOS {a}key 1"; 7_000];
    lines.extend(["INCR {b}key", "INCR {c}key", "INCR {d}key"]);
    let request = cluster.send_request(1, transaction(Vec::new(), &lines));
    let expected = [vec![Reply::Int(16_384); 7_000], vec![Reply::Int(1); 3]].concat();
    assert_eq!(cluster.reply_to(1, request), Reply::Array(expected));
}

#[test]
fn the_shards_of_a_transaction_divide_the_room_for_replies_by_need() {
    let (reply, counter) = read_across_shards("GET ?", [8, 4, 1, 1]);
    std::assert_matches!(&reply, Reply::Array(all) if all.len() == 15 && !all.iter().any(Reply::is_error));
    assert_eq!(counter, text("1"));
}

#[test]
fn shards_stop_reading_once_their_replies_together_are_too_large() {
    let mut cluster = Cluster::new(3, 4).upgraded();
    let voted_bytes = Rc::new(Cell::new(0));
    let counted = voted_bytes.clone();
    cluster.tampers = Some(Box::new(move |_, message| {
        let bytes = match message {
            Message::Batch { message: BatchMessage::Vote { vote: Ok(vote), .. }, .. } => vote.weight_bytes(),
            Message::Parcel(_, proto::peer::ParcelStep::Chunk { total_bytes, .. }) => *total_bytes as usize,
            _ => 0,
        };
        counted.set(bytes.max(counted.get()));
    }));
    let reads = SPREAD.map(|key| format!("GET {key}"));
    for key in &SPREAD {
        cluster.call(0, &format!("SET {key} <8388608B>"));
    }
    let lines: Vec<&str> = reads.iter().flat_map(|read| [read.as_str(); 10]).collect();
    let request = cluster.send_request(1, transaction(Vec::new(), &lines));
    let reply = cluster.reply_to(1, request);
    std::assert_matches!(&reply, Reply::Error(text) if text.contains("too large together"), "{reply:?}");
    assert!((1..=MAX_BATCH_REPLY_BYTES / 4).contains(&voted_bytes.get()), "{voted_bytes:?}");
}
