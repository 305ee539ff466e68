//! Change streams in a small cluster. The simulator checks them under random faults.

use crate::cluster::lines::{transaction, words};
use crate::cluster::{Cluster, text};
use datatypes::limits::MAX_WATCH_VALUE_BYTES;
use metadata::settings::WATCH_HISTORY;
use metadata::state::Change;
use proto::commands::parse_request;
use proto::ids::{ConnectionId, GroupId, NodeId};
use proto::peer::Message;
use proto::peer::eviction;
use proto::peer::sequencer::BatchMessage;
use proto::request::command::Command;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use proto::watch::{Follower, PullKind, TOO_OLD, WatchEvent, WatchRequest, WatchTarget, position};
use shard::limits::WATCH_BACKLOG_MS;
use std::cell::Cell;
use std::rc::Rc;
use worker::io::{Busy, Input};

fn cluster() -> Cluster {
    Cluster::new(3, 4).upgraded()
}

/// Sends a command as the Redis frontend does, on a connection of its own.
fn send(cluster: &mut Cluster, at: usize, line: &str) -> u64 {
    let mut body = parse_request(&words(line)).expect(line).request;
    body.command = Command::Changes(WatchRequest::of(&body.command).expect(line));
    cluster.send_by(at, ConnectionId(1_000 + cluster.next_request), body)
}

fn call(cluster: &mut Cluster, at: usize, line: &str) -> Reply {
    let request = send(cluster, at, line);
    cluster.reply_to(at, request)
}

fn failure(cluster: &mut Cluster, at: usize, request: u64) -> ErrorKind {
    match cluster.outcome_of(at, request, "a failure") {
        Outcome::Failed(failure) => failure.kind,
        done => panic!("{done:?}"),
    }
}

fn string(reply: &Reply) -> String {
    let Reply::Bulk(bytes) = reply else { panic!("{reply:?}") };
    String::from_utf8_lossy(bytes).into_owned()
}

fn present(cluster: &mut Cluster, prefix: &str) -> String {
    let Reply::Map(info) = call(cluster, 0, &format!("XINFO STREAM __changes__:{prefix}")) else {
        panic!("no map")
    };
    string(&info.iter().find(|(name, _)| *name == text("last-generated-id")).expect("it has the field").1)
}

/// The IDs of the entries, and their fields without versions and expiries.
fn entries(reply: Reply) -> (Vec<StreamId>, Vec<String>) {
    let entry = |entry: &Reply| {
        let Reply::Array(parts) = entry else { panic!("{entry:?}") };
        let Reply::Array(fields) = &parts[1] else { panic!("{entry:?}") };
        let shown =
            fields.chunks(2).filter(|pair| pair[0] != text("version") && pair[0] != text("expires_at_ms"));
        let shown: Vec<String> = shown.map(|pair| string(&pair[1])).collect();
        (StreamId::parse(string(&parts[0]).as_bytes(), 0).expect("an ID"), shown.join(" "))
    };
    match reply {
        Reply::ByKey(mut streams) => entries(streams.remove(0).1),
        Reply::Array(all) => all.iter().map(entry).unzip(),
        other => panic!("{other:?}"),
    }
}

fn read(cluster: &mut Cluster, at: usize, prefix: &str, after: &str) -> Reply {
    call(cluster, at, &format!("XREAD STREAMS __changes__:{prefix} {after}"))
}

#[test]
fn all_nodes_return_the_same_changes_after_a_restart_of_all() {
    let mut cluster = cluster();
    cluster.call(0, "SET k0 before");
    let start = present(&mut cluster, "k");
    let large = format!("SET k4 {}", "x".repeat(MAX_WATCH_VALUE_BYTES + 1));
    for line in [
        "SET k1 a",
        "SET other b",
        "SET k1 b NX",
        "INCR@causal k2",
        "RPUSH k3 a",
        "LPOP k3",
        &large,
        "PEXPIRE k1 50",
    ] {
        cluster.call(1, line);
    }
    cluster.pass(200);
    let first = read(&mut cluster, 0, "k", &start);
    let expected = [
        "k1 set string a",
        "k2 incrby string 1",
        "k3 rpush list",
        "k3 del none",
        "k4 set string",
        "k1 expire string a",
        "k1 expired none",
    ];
    assert_eq!(entries(first.clone()).1, expected);
    for at in 0..3 {
        cluster.kill(at);
    }
    for at in 0..3 {
        cluster.start(at);
    }
    cluster.ready();
    for at in 0..3 {
        assert_eq!(read(&mut cluster, at, "k", &start), first);
    }
    assert_eq!(entries(call(&mut cluster, 2, "XRANGE __changes__:k - +")), entries(first));
}

#[test]
fn a_cross_shard_transaction_is_never_cut() {
    let mut cluster = cluster();
    let start = present(&mut cluster, "");
    let request =
        cluster.send_request(1, transaction(Vec::new(), &["SET a 1", "SET b 1", "INCR a", "SET c 1"]));
    cluster.reply_to(1, request);
    cluster.call(1, "SET b later");
    let (ids, changes) =
        entries(call(&mut cluster, 2, &format!("XREAD COUNT 1 STREAMS __changes__: {start}")));
    assert_eq!(changes, ["b set string 1", "c set string 1", "a set string 1", "a incrby string 2"]);
    assert_eq!(
        ids.iter().map(|id| position::ends_time(*id)).collect::<Vec<_>>(),
        [false, false, false, true]
    );
    let rest = entries(read(&mut cluster, 0, "", &ids[2].to_string())).1;
    assert_eq!(rest, ["a incrby string 2", "b set string later"], "a client may stop within it");
}

#[test]
fn a_key_that_expires_under_a_lock_expires_after_the_batch() {
    let mut cluster = cluster();
    cluster.call(0, "SET a 5 PX 300");
    let start = present(&mut cluster, "a");
    cluster.lost = Some(Box::new(|message| {
        matches!(message, Message::Batch { message: BatchMessage::Vote { .. }, .. })
    }));
    let request = cluster.send_request(1, transaction(Vec::new(), &["INCR a", "INCR c"]));
    cluster.pass(500);
    assert!(!cluster.answers.contains_key(&(1, request)), "the batch still holds its locks");
    cluster.lost = None;
    assert_eq!(cluster.reply_to(1, request), Reply::Array(vec![Reply::Int(6), Reply::Int(1)]));
    cluster.pass(200);
    assert_eq!(entries(read(&mut cluster, 0, "a", &start)).1, ["a incrby string 6", "a expired none"]);
}

#[test]
fn a_superseded_write_never_appears() {
    let mut cluster = cluster();
    let start = present(&mut cluster, "k");
    cluster.part(&[2]);
    cluster.pass(2_000);
    cluster.call(2, "SET@eventual k1 weak");
    cluster.call(2, "SET@eventual k2 weak");
    cluster.call(0, "SET k1 strong");
    cluster.part(&[]);
    cluster.pass(2_000);
    assert_eq!(entries(read(&mut cluster, 2, "k", &start)).1, ["k1 set string strong", "k2 set string weak"]);
}

/// Writes more than a shard's history has room for.
fn overflow(cluster: &mut Cluster, key: &str) {
    let history_bytes = cluster.workers().next().expect("a node runs").watch_history_bytes();
    write_changes(cluster, key, history_bytes as usize / MAX_WATCH_VALUE_BYTES + 1);
}

fn write_changes(cluster: &mut Cluster, key: &str, count: usize) {
    for _ in 0..count {
        cluster.call(0, &format!("SET {key} {}", "x".repeat(MAX_WATCH_VALUE_BYTES)));
    }
}

fn set(cluster: &mut Cluster, settings: &[(&str, &str)]) {
    let stored = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    cluster.inputs.push_back((0, Input::Change { change: Change::Settings(stored.collect()) }));
    cluster.pass(2_000);
}

/// Counts the pulls from now on.
fn count_pulls(cluster: &mut Cluster) -> Rc<Cell<usize>> {
    let pulls = Rc::new(Cell::new(0));
    let counter = pulls.clone();
    cluster.lost = Some(Box::new(move |message| {
        counter.set(counter.get() + usize::from(matches!(message, Message::Pull { .. })));
        false
    }));
    pulls
}

#[test]
fn a_busy_prefix_does_not_evict_a_quiet_one() {
    let mut cluster = cluster();
    let busy = present(&mut cluster, "{t}");
    let quiet = present(&mut cluster, "{t}quiet");
    cluster.call(0, "SET {t}quiet 1");
    overflow(&mut cluster, "{t}busy");
    cluster.pass(3 * WATCH_BACKLOG_MS);
    assert_eq!(read(&mut cluster, 1, "{t}", &busy), Reply::error(TOO_OLD));
    assert_eq!(entries(read(&mut cluster, 1, "{t}quiet", &quiet)).1, ["{t}quiet set string 1"]);
    assert_eq!(read(&mut cluster, 1, "never-watched", &quiet), Reply::error(TOO_OLD));
}

#[test]
fn the_setting_enlarges_the_history() {
    let mut cluster = cluster();
    let start = present(&mut cluster, "{t}");
    set(&mut cluster, &[(WATCH_HISTORY, "8mb")]);
    write_changes(&mut cluster, "{t}busy", 65);
    cluster.pass(3 * WATCH_BACKLOG_MS);
    assert_eq!(entries(call(&mut cluster, 1, &format!("XRANGE __changes__:{{t}} ({start} +"))).0.len(), 65);
}

#[test]
fn a_commit_that_is_larger_than_the_history_arrives_whole_also_after_a_failover() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    set(&mut cluster, &[(WATCH_HISTORY, "64kb")]);
    let start = present(&mut cluster, "k");
    let waiting = send(&mut cluster, 1, &format!("XREAD BLOCK 0 STREAMS __changes__:k {start}"));
    cluster.pass(100);
    let pairs: Vec<String> = (0..100).map(|number| format!("k{number} {}", "x".repeat(50_000))).collect();
    cluster.call(0, &format!("MSET {}", pairs.join(" ")));
    cluster.call(0, "SET k later");
    let (ids, _) = entries(cluster.reply_to(1, waiting));
    assert_eq!(ids.iter().position(|id| position::ends_time(*id)), Some(99));

    let leader = cluster.cores[0].as_ref().expect("it runs").routing().group_leader(GroupId(1));
    let leader = leader.expect("there is a leader").1.0 as usize - 1;
    cluster.pass(3_000);
    cluster.kill(leader);
    cluster.pass(3_000);
    assert_eq!(entries(read(&mut cluster, (leader + 1) % 3, "k", &start)).0, ids[..100]);
}

#[test]
fn a_range_from_the_beginning_starts_where_the_history_does_when_it_is_read() {
    let mut cluster = cluster();
    present(&mut cluster, "{t}");
    cluster.call(0, "SET {t} old");
    let is_page =
        |message: &Message| matches!(message, Message::Pull { pull, .. } if pull.kind.wanted().is_some());
    cluster.lost = Some(Box::new(is_page));
    let ranges = [0, 1, 2].map(|at| send(&mut cluster, at, "XRANGE __changes__:{t} - + COUNT 1"));
    cluster.pass(50);
    cluster.call(0, "FLUSHALL");
    cluster.lost = None;
    let replies = [0, 1, 2].map(|at| cluster.reply_to(at, ranges[at]));
    assert!(
        replies.contains(&Reply::Array(Vec::new())) && !replies.contains(&Reply::error(TOO_OLD)),
        "{replies:?}"
    );
}

#[test]
fn a_listing_that_outlasts_the_history_gets_in_sync() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    set(&mut cluster, &[(WATCH_HISTORY, "64kb")]);
    let pairs: Vec<String> = (0..1_000).map(|number| format!("k{number} v")).collect();
    cluster.call(0, &format!("MSET {}", pairs.join(" ")));
    let mut follower = Follower::new(WatchTarget::Prefix("k".into()), None, true);
    let mut events = Vec::new();
    while !follower.blocks() {
        let mut body = parse_request(&follower.command(1)).expect("a valid command").request;
        body.command = WatchRequest::of(&body.command).map_or(body.command, Command::Changes);
        let request = cluster.send_request(1, body);
        events.extend(follower.handle(cluster.reply_to(1, request), None).expect("a valid reply"));
        assert!(!events.contains(&WatchEvent::Reset));
        cluster.call(0, &format!("SET k0 {}", "x".repeat(15_000)));
        cluster.pass(WATCH_BACKLOG_MS / 2);
    }
    assert!(matches!(events.last(), Some(WatchEvent::Synced(_))) && events.len() > 1_000);
}

#[test]
fn idle_prefixes_share_one_pull_for_each_shard() {
    let mut cluster = cluster();
    let line = |nth| format!("XREAD BLOCK 0 STREAMS __changes__:inbox:{nth}: $");
    // They are more than a worker starts at once.
    let requests: Vec<u64> = (0..1_100).map(|nth| send(&mut cluster, 0, &line(nth))).collect();
    cluster.pass(2_000);
    let pulls = count_pulls(&mut cluster);
    cluster.call(1, "SET unrelated v");
    cluster.pass(4_000);
    for nth in [7, 1_099] {
        cluster.call(1, &format!("SET inbox:{nth}:a v"));
        assert_eq!(entries(cluster.reply_to(0, requests[nth])).1, [format!("inbox:{nth}:a set string v")]);
    }
    assert!((1..60).contains(&pulls.get()), "{} pulls", pulls.get());
    assert!(!cluster.answers.contains_key(&(0, requests[8])));
}

#[test]
fn a_sleeping_watch_gets_a_small_change_without_another_pull() {
    for (value, needs_pull) in [("v".to_owned(), false), ("v".repeat(10_000), true)] {
        let mut cluster = Cluster::new(3, 1).upgraded();
        let waiting: Vec<u64> =
            (0..3).map(|at| send(&mut cluster, at, "XREAD BLOCK 0 STREAMS __changes__:k $")).collect();
        cluster.pass(3_000);
        let is_page = |kind| matches!(kind, PullKind::Page { .. });
        cluster.lost =
            Some(Box::new(move |it| matches!(it, Message::Pull { pull, .. } if is_page(pull.kind))));
        cluster.call(1, &format!("SET k {value}"));
        cluster.pass(100);
        assert_eq!((0..3).all(|at| cluster.answers.contains_key(&(at, waiting[at]))), !needs_pull);
        cluster.lost = None;
        for (at, request) in waiting.into_iter().enumerate() {
            assert_eq!(entries(cluster.reply_to(at, request)).1, [format!("k set string {value}")]);
        }
    }
}

#[test]
#[ignore = "soak: passes more than an hour of simulated time"]
fn a_sleeping_watch_keeps_its_recording_alive() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let waiting = send(&mut cluster, 0, "XREAD BLOCK 0 STREAMS __changes__:k $");
    cluster.pass(75 * 60_000);
    cluster.call(1, "SET k v");
    assert_eq!(entries(cluster.reply_to(0, waiting)).1, ["k set string v"]);
}

#[test]
fn a_flush_ends_earlier_watches_only() {
    let mut cluster = cluster();
    let blocked = send(&mut cluster, 1, "XREAD BLOCK 0 STREAMS __changes__: $");
    cluster.pass(100);
    cluster.call(0, "FLUSHALL");
    let start = present(&mut cluster, "");
    assert_eq!(cluster.reply_to(1, blocked), Reply::error(TOO_OLD));
    assert_eq!(read(&mut cluster, 1, "", &start), Reply::NilArray);
}

#[test]
fn forced_recovery_ends_all_watches() {
    let mut cluster = Cluster::new(3, 1).upgraded();
    let start = present(&mut cluster, "");
    for at in 1..3 {
        cluster.kill(at);
    }
    cluster.pass(5_000);
    cluster.inputs.push_back((0, Input::RecoverMetadata { lost: vec![NodeId(2), NodeId(3)] }));
    cluster.pass(5_000);
    let group = GroupId(1);
    let core = cluster.cores[0].as_ref().expect("the node is running");
    let from = core.metadata().membership.groups[&group].now.clone();
    cluster.inputs.push_back((0, Input::Change { change: Change::Recover { group, from, node: NodeId(1) } }));
    cluster.pass(5_000);
    assert_eq!(read(&mut cluster, 0, "", &start), Reply::error(TOO_OLD));
}

#[test]
fn an_isolated_node_does_not_look_quiet_and_the_others_continue() {
    let mut cluster = cluster();
    let line = "XREAD BLOCK 0 STREAMS __changes__: $";
    let isolated = send(&mut cluster, 0, line);
    let other = send(&mut cluster, 1, line);
    cluster.pass(100);
    cluster.part(&[0]);
    let short = send(&mut cluster, 0, "XREAD BLOCK 10 STREAMS __changes__: $");
    assert_eq!(failure(&mut cluster, 0, isolated), ErrorKind::Behind);
    assert_eq!(failure(&mut cluster, 0, short), ErrorKind::Behind);
    cluster.call(2, "SET k v");
    assert_eq!(entries(cluster.reply_to(1, other)).1, ["k set string v"]);
}

#[test]
fn a_leader_that_runs_a_slow_command_is_not_silent() {
    let mut cluster = cluster();
    let waiting = send(&mut cluster, 0, "XREAD BLOCK 0 STREAMS __changes__: $");
    cluster.pass(100);
    cluster.lost = Some(Box::new(|message| matches!(message, Message::Pulled { .. })));
    for _ in 0..150 {
        cluster.inputs.push_back((0, Input::Busy(Busy::Peer(NodeId(2)))));
        cluster.pass(40);
    }
    cluster.lost = None;
    cluster.call(1, "SET k v");
    assert_eq!(entries(cluster.reply_to(0, waiting)).1, ["k set string v"]);
}

#[test]
fn a_thousand_watchers_share_their_pulls_and_write_nothing_at_rest() {
    let mut cluster = cluster();
    let line = "XREAD BLOCK 0 STREAMS __change__:k $";
    let requests: Vec<(usize, u64)> =
        (0..1_000).map(|nth| (nth % 3, send(&mut cluster, nth % 3, line))).collect();
    present(&mut cluster, "");
    cluster.pass(5_000);
    let indexes = |cluster: &Cluster| -> Vec<_> {
        cluster.cores.iter().flatten().flat_map(|core| core.views().map(|(.., applied)| applied)).collect()
    };
    let before = indexes(&cluster);
    let pulls = count_pulls(&mut cluster);
    assert_eq!(call(&mut cluster, 0, "XREAD BLOCK 2000 STREAMS __changes__: $"), Reply::NilArray);
    assert_eq!(indexes(&cluster), before);
    cluster.call(0, "SET k v");
    for (at, request) in requests {
        assert_eq!(entries(cluster.reply_to(at, request)).1, ["k set string v"]);
    }
    assert!((1..60).contains(&pulls.get()), "{} pulls", pulls.get());
}

#[test]
fn a_stored_stream_takes_precedence() {
    let mut cluster = cluster();
    cluster.call(0, "XADD __changes__:own 1-1 field value");
    assert_eq!(entries(call(&mut cluster, 1, "XREAD BLOCK 0 STREAMS __changes__:own 0")).1, ["value"]);
    assert_eq!(call(&mut cluster, 1, "XGROUP CREATE __changes__:own group 0"), Reply::OK);
}

#[test]
fn an_id_from_the_future_is_rejected() {
    let mut cluster = cluster();
    let line = format!("XREAD BLOCK 0 STREAMS __changes__: {}", cluster.now.wall_ms + 300);
    std::assert_matches!(call(&mut cluster, 0, &line), Reply::Error(text) if text.contains("future"));
}

#[test]
fn a_blocking_pop_that_times_out_returns_the_session_token() {
    let mut cluster = cluster();
    assert_eq!(cluster.call(0, "WITH q linearizable META DO BLPOP q 0.1"), Reply::NilArray);
    assert!(cluster.achieved.token.is_some());
}

#[test]
fn the_streams_of_one_read_end_at_the_same_time() {
    let mut cluster = cluster();
    let near = present(&mut cluster, "{a}");
    let far = present(&mut cluster, "b");
    for line in ["SET b0 0", "MSET {a} 1 b 1", "SET b2 2", "SET {a} 3"] {
        cluster.call(0, line);
    }
    for (count, expected) in [(9, vec![2, 3]), (2, vec![1, 2]), (1, vec![1])] {
        cluster.pass(3_000);
        // The node then has the first stream's changes at once.
        read(&mut cluster, 1, "{a}", &near);
        let line =
            format!("XREAD COUNT {count} BLOCK 0 STREAMS __changes__:{{a}} __changes__:b {near} {far}");
        let Reply::ByKey(streams) = call(&mut cluster, 1, &line) else { panic!("no changes") };
        assert_eq!(streams.into_iter().map(|(_, all)| entries(all).0.len()).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn the_history_follows_the_memory_limit_without_a_watcher() {
    let mut cluster = cluster();
    let limit = |cluster: &mut Cluster, bytes: &str| {
        set(cluster, &[(eviction::MAXMEMORY, bytes), (eviction::POLICY, "allkeys-lru")]);
    };
    let fill = |cluster: &mut Cluster| {
        let start = present(cluster, "k");
        for _ in 0..20 {
            cluster.call(0, &format!("SET k {}", "x".repeat(60_000)));
        }
        start
    };
    fill(&mut cluster);
    limit(&mut cluster, "1000000");
    assert_eq!(cluster.call(0, "DBSIZE"), Reply::Int(1), "nothing is evicted for the history");
    limit(&mut cluster, "");
    let start = fill(&mut cluster);
    assert_eq!(entries(call(&mut cluster, 1, &format!("XRANGE __changes__:k ({start} +"))).0.len(), 20);
}

#[test]
fn merged_sets_are_reported_in_the_order_of_their_pipeline() {
    let mut cluster = cluster();
    let start = present(&mut cluster, "{t}");
    let sent = ["SET {t}c 1", "SET {t}a 2", "SET {t}b 3"].map(|line| cluster.send(0, line));
    for request in sent {
        assert_eq!(cluster.reply_to(0, request), Reply::OK);
    }
    cluster.pass(300);
    let (ids, changes) = entries(read(&mut cluster, 0, "{t}", &start));
    assert!(ids.is_sorted_by(|earlier, later| earlier < later));
    let last_characters: String = changes.iter().filter_map(|change| change.chars().last()).collect();
    assert_eq!(last_characters, "123", "{changes:?}");
}
