//! Cross-shard transactions in a small cluster with node failures and message loss.

use crate::cluster::lines::{transaction, words};
use crate::cluster::{Cluster, text};
use bytes::Bytes;
use group::snapshots::PointInTimeSnapshot;
use node::Core;
use proto::commands::{parse, parse_in};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, ShardId};
use proto::ops::Watch;
use proto::peer::Message;
use proto::request::command::{Command, Request};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use shard::StateMachine;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use storage::state::Value;
use worker::io::Input;

/// Keys of four shards, the first ones of a cluster with four.
const KEYS: [&str; 4] = ["a", "b", "c", "d"];

fn started(nodes: u16, shards: u32) -> Cluster {
    Cluster::new(nodes, shards).upgraded()
}

fn exec(cluster: &mut Cluster, at: usize, lines: &[&str]) -> Outcome {
    let request = cluster.send_request(at, transaction(vec![], lines));
    cluster.outcome_of(at, request, "a transaction")
}

fn replies(outcome: Outcome) -> Vec<Reply> {
    match outcome {
        Outcome::Done { reply: Reply::Array(replies), .. } => replies,
        other => panic!("{other:?}"),
    }
}

fn number(reply: &Reply) -> i64 {
    match reply {
        Reply::Bulk(text) => std::str::from_utf8(text).expect("digits").parse().expect("a number"),
        Reply::Nil => 0,
        other => panic!("{other:?}"),
    }
}

/// The values of all keys at one moment.
fn at_one_moment(cluster: &mut Cluster, at: usize) -> Vec<i64> {
    for _ in 0..20 {
        let lines = KEYS.map(|key| format!("GET {key}"));
        match exec(cluster, at, &lines.each_ref().map(String::as_str)) {
            Outcome::Done { reply: Reply::Array(replies), .. } => {
                return replies.iter().map(number).collect();
            }
            Outcome::Done { reply, .. } => panic!("{reply:?}"),
            Outcome::Failed(_) => cluster.pass(500),
        }
    }
    panic!("the shards do not answer");
}

fn are_equal(values: &[i64]) -> bool {
    values.iter().all(|value| *value == values[0])
}

/// How the keys are now, as WATCH has it.
fn watched(cluster: &mut Cluster) -> Reply {
    let keys = KEYS.iter().map(|key| Bytes::from_static(key.as_bytes())).collect();
    let request = cluster.send_request(0, Request::new(Command::Watch { keys }));
    match cluster.outcome_of(0, request, "WATCH") {
        Outcome::Done { reply, .. } => reply,
        Outcome::Failed(failure) => panic!("{failure:?}"),
    }
}

const ADD: [&str; 4] = ["INCR a", "INCR b", "INCR c", "INCR d"];

#[test]
fn replies_are_in_command_order_across_shards() {
    let mut cluster = started(3, 16);
    let lines =
        ["SET a 1", "MSET b 2 c 3 d x", "INCR d", "MGET d c b a", "DEL a b none", "DBSIZE", "EXISTS a c"];
    let found = replies(exec(&mut cluster, 1, &lines));
    assert_eq!(found[..2], [Reply::OK, Reply::OK]);
    std::assert_matches!(&found[2], Reply::Error(text) if text.starts_with("ERR value is not an integer"));
    assert_eq!(found[3], Reply::Array(vec![text("x"), text("3"), text("2"), text("1")]));
    assert_eq!(found[4..], [Reply::Int(2), Reply::Int(2), Reply::Int(1)]);
    assert_eq!(
        cluster.call(2, "MGET a b c d"),
        Reply::Array(vec![Reply::Nil, Reply::Nil, text("3"), text("x")])
    );
}

#[test]
fn flushall_leaves_the_scripts_alone_or_in_a_transaction() {
    for lines in [&["FLUSHALL"][..], &["SET a 1", "FLUSHALL", "DBSIZE"]] {
        let mut cluster = started(3, 4);
        let on_scripts = |line| parse_in(Database::SCRIPTS, &words(line)).expect(line);
        for command in
            [on_scripts("SET script text"), parse(&words("SET b 2")).expect("it has the expected type")]
        {
            let request = cluster.send_request(0, Request::new(command));
            cluster.outcome_of(0, request, "a write");
        }
        match lines {
            [line] => assert_eq!(cluster.call(1, line), Reply::OK),
            lines => assert_eq!(replies(exec(&mut cluster, 1, lines)), [Reply::OK, Reply::OK, Reply::Int(0)]),
        }
        assert_eq!(cluster.call(2, "MGET a b"), Reply::Array(vec![Reply::Nil, Reply::Nil]));
        let request = cluster.send_request(2, Request::new(on_scripts("GET script")));
        let outcome = cluster.outcome_of(2, request, "a read");
        std::assert_matches!(&outcome, Outcome::Done { reply, .. } if *reply == text("text"), "{outcome:?}");
    }
}

#[test]
fn a_changed_watched_key_in_any_shard_aborts_the_transaction() {
    let mut cluster = started(3, 16);
    for changed in KEYS {
        let Reply::Array(seen) = watched(&mut cluster) else { panic!("an array") };
        let one = |(key, seen): (&str, &Reply)| {
            let Reply::Array(pair) = seen else { panic!("a pair") };
            let time =
                |reply: &Reply| if let Reply::Int(at) = reply { Some(Timestamp(*at as u64)) } else { None };
            let version = time(&pair[0]);
            let as_of = time(&pair[1]).expect("a time");
            Watch { key: Bytes::copy_from_slice(key.as_bytes()), version, as_of }
        };
        let watches: Vec<Watch> = KEYS.into_iter().zip(&seen).map(one).collect();
        let request = cluster.send_request(1, transaction(watches.clone(), &["INCR done", "INCR more"]));
        assert_eq!(replies(cluster.outcome_of(1, request, "unchanged")).len(), 2);
        cluster.call(2, &format!("SET {changed} 7"));
        let request = cluster.send_request(1, transaction(watches, &["INCR done", "INCR x", "INCR y"]));
        match cluster.outcome_of(1, request, "changed") {
            Outcome::Done { reply: Reply::NilArray | Reply::Nil, .. } => {}
            other => panic!("{changed}: {other:?}"),
        }
    }
    assert_eq!(cluster.call(0, "MGET done x y"), Reply::Array(vec![text("4"), Reply::Nil, Reply::Nil]));
}

#[test]
fn wherever_the_clients_node_dies_all_or_nothing_happens() {
    for moment in 0..24 {
        let mut cluster = started(4, 4);
        // The other nodes can take over everything that it leads.
        cluster.send_request(3, transaction(vec![], &ADD));
        cluster.pass(moment);
        cluster.kill(3);
        let values = at_one_moment(&mut cluster, 0);
        assert!(are_equal(&values), "after {moment} ms: {values:?}");
        assert_eq!(replies(exec(&mut cluster, 1, &ADD)).len(), 4, "no shard stays blocked");
    }
}

#[test]
fn a_leader_failure_at_any_moment_keeps_atomicity_and_a_truthful_reply() {
    for moment in 0..24 {
        for victim in 1..3 {
            let mut cluster = started(3, 4);
            let request = cluster.send_request(0, transaction(vec![], &ADD));
            cluster.pass(moment);
            cluster.kill(victim);
            let outcome = cluster.outcome_of(0, request, "an answer");
            let values = at_one_moment(&mut cluster, 0);
            assert!(are_equal(&values), "node {victim} after {moment} ms: {values:?}, {outcome:?}");
            match outcome {
                Outcome::Done { .. } => assert_eq!(values[0], 1),
                Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown => {}
                Outcome::Failed(_) => assert_eq!(values[0], 0, "the error means that nothing was applied"),
            }
        }
    }
}

#[test]
fn lost_messages_delay_the_outcome_and_change_nothing() {
    for every in 2..6 {
        let mut cluster = started(3, 4);
        let count = Rc::new(Cell::new(0_u32));
        let seen = count.clone();
        cluster.lost = Some(Box::new(move |message| {
            let is_step = matches!(message, Message::TwoPhase { .. } | Message::Batch { .. });
            seen.set(seen.get() + u32::from(is_step));
            is_step && !seen.get().is_multiple_of(every)
        }));
        let mut done = 0;
        let mut unknown = 0;
        for at in 0..12 {
            match exec(&mut cluster, at % 3, &ADD) {
                Outcome::Done { .. } => done += 1,
                Outcome::Failed(failure) => unknown += i64::from(failure.kind == ErrorKind::Unknown),
            }
        }
        cluster.lost = None;
        let values = at_one_moment(&mut cluster, 0);
        assert!(are_equal(&values), "{values:?}");
        assert!((done..=done + unknown).contains(&values[0]), "{values:?}: {done}, and perhaps {unknown}");
        assert!(count.get() > 0);
    }
}

/// Participants abort an attempt that takes too long. That is no reason to fail the request.
#[test]
fn a_transaction_outlasts_a_slow_network_within_its_deadline() {
    for delay_ms in [60, 100, 140] {
        let mut cluster = started(3, 4);
        cluster.delay_ms = delay_ms;
        let body = Request { deadline_ms: Some(30_000), ..transaction(vec![], &ADD) };
        let request = cluster.send_request(0, body);
        cluster.pass(2_000);
        cluster.delay_ms = 1;
        assert_eq!(replies(cluster.outcome_of(0, request, "a transaction")), vec![Reply::Int(1); 4]);
        assert_eq!(at_one_moment(&mut cluster, 1), [1; 4], "{delay_ms} ms");
    }
}

/// Preparing 32 shards one after the other takes longer than the first participant waits.
#[test]
fn a_transaction_over_many_shards_commits_on_a_slow_network() {
    let mut cluster = started(3, 32);
    cluster.delay_ms = 30;
    let lines: Vec<String> = (0..100).map(|key| format!("INCR key{key}")).collect();
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    for count in 1..=2 {
        let body = Request { deadline_ms: Some(10_000), ..transaction(vec![], &lines) };
        let request = cluster.send_request(0, body);
        assert_eq!(replies(cluster.outcome_of(0, request, "a transaction")), vec![Reply::Int(count); 100]);
    }
}

/// Clients move amounts between accounts, each in another order, and others read all of them.
#[test]
fn concurrent_transfers_lose_nothing_and_are_never_seen_partially() {
    let mut cluster = started(3, 4);
    let mut requests = Vec::new();
    for round in 0..40_usize {
        for client in 0..9_u64 {
            let from = KEYS[(round + client as usize) % 4];
            let to = KEYS[(round * 3 + 2 * client as usize + 1) % 4];
            let lines = [format!("DECRBY {from} 5"), format!("INCRBY {to} 5")];
            let body = match client % 3 {
                0 => transaction(vec![], &["GET d", "GET a", "GET c", "GET b"]),
                _ => transaction(vec![], &lines.each_ref().map(String::as_str)),
            };
            let at = client as usize % 3;
            requests.push((client % 3 == 0, at, cluster.send_by(at, ConnectionId(client + 1), body)));
        }
        // Plain writes go through the same shards.
        cluster.call(round % 3, &format!("SET {}:other {round}", KEYS[round % 4]));
    }
    for (is_read, at, request) in requests {
        let found = replies(cluster.outcome_of(at, request, "a transfer"));
        if is_read {
            assert_eq!(found.iter().map(number).sum::<i64>(), 0, "{found:?}");
        }
    }
    assert_eq!(at_one_moment(&mut cluster, 1).iter().sum::<i64>(), 0);
}

/// A session that has seen one shard's part sees the others', at any replica and at every level.
#[test]
fn a_session_that_has_seen_one_part_sees_them_all() {
    let mut cluster = started(3, 4);
    for round in 1..=30 {
        let request = cluster.send_request(0, transaction(vec![], &ADD));
        for level in ["sequential", "causal"] {
            for key in KEYS {
                for other in KEYS {
                    let seen = number(&cluster.call(1, &format!("GET@{level} {key}")));
                    let then = number(&cluster.call(1, &format!("GET@{level} {other}")));
                    assert!(then >= seen, "round {round}, {level}: {key} was {seen}, and {other} is {then}");
                }
            }
        }
        assert_eq!(replies(cluster.outcome_of(0, request, "a transaction")).len(), 4);
    }
}

/// What a node keeps of a key for a backup.
fn kept(core: &Core, key: &str, at: Timestamp) -> i64 {
    let map = &core.metadata().map;
    let place = map.placement(map.shard_of(slot_of(key.as_bytes()))).expect("there is one");
    let Some(PointInTimeSnapshot::Kept(kept)) = core.point_in_time_of(place.shard, at) else {
        panic!("{key} is not kept")
    };
    let mut machine = StateMachine::before_log(place.first_slot, place.last_slot.0 - place.first_slot.0 + 1);
    assert!(machine.restore(kept.content.slots.iter().cloned().collect(), &kept.content.tables));
    let item = machine.as_shard().and_then(|shard| shard.state().get(key.as_bytes()));
    match item.map(|item| item.value.to_value()) {
        Some(Value::String(text)) => number(&Reply::Bulk(text.view().to_bytes(usize::MAX).unwrap())),
        None => 0,
        other => panic!("{key}: {other:?}"),
    }
}

#[test]
fn a_backup_holds_whole_transactions() {
    let mut halves = 0;
    for delay in 0..12 {
        let mut cluster = started(3, 4);
        let at = cluster.cores[0]
            .as_ref()
            .expect("the node is running")
            .next_point_in_time(Duration::from_millis(20 + delay));
        for node in 0..3 {
            cluster.inputs.push_back((node, Input::KeepPointInTime { at }));
        }
        for client in 0..30 {
            cluster.send_by(client % 3, ConnectionId(client as u64 + 1), transaction(vec![], &ADD));
            cluster.pass(3);
        }
        let all = |core: &Core| {
            (0..4).all(|shard| {
                matches!(core.point_in_time_of(ShardId(shard), at), Some(PointInTimeSnapshot::Kept(_)))
            })
        };
        cluster.until("all is kept", |cluster| cluster.cores.iter().flatten().all(all));
        for core in cluster.cores.iter().flatten() {
            let values = KEYS.map(|key| kept(core, key, at));
            assert!(are_equal(&values), "{delay} ms: {values:?}");
            halves += values[0];
        }
    }
    assert!(halves > 0, "the backups came before all transactions");
}

/// Nodes die and come back, links are cut, and messages of all kinds get lost, while clients move
/// amounts and raise all counters together.
#[test]
#[ignore = "ci: slow"]
fn transactions_are_atomic_under_random_faults() {
    for seed in 0..25 {
        storm(seed);
    }
}

fn storm(seed: u64) {
    let random = Rc::new(std::cell::RefCell::new(seeded::Random::new(seed)));
    let draw = move |below| random.borrow_mut().below(below);
    let mut cluster = started(3, 4);
    let lossy = draw.clone();
    cluster.lost = Some(Box::new(move |_| lossy(100) == 0));
    let mut requests = Vec::new();
    let mut dead = None;
    for _ in 0..60 {
        for client in 0..4 {
            let at = draw(3) as usize;
            let from = KEYS[draw(4) as usize];
            let to = KEYS[draw(4) as usize];
            let transfer = [format!("DECRBY {from}:sum 5"), format!("INCRBY {to}:sum 5")];
            let is_add = draw(2) == 0;
            let lines = if is_add { ADD.map(str::to_owned).to_vec() } else { transfer.to_vec() };
            let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
            if dead != Some(at) {
                let body = transaction(vec![], &lines);
                requests.push((
                    is_add,
                    at,
                    cluster.starts[at],
                    cluster.send_by(at, ConnectionId(client + 1), body),
                ));
            }
        }
        cluster.pass(draw(120));
        match (draw(6), dead) {
            (0, None) => {
                let victim = draw(3) as usize;
                cluster.kill(victim);
                dead = Some(victim);
            }
            (0..3, Some(victim)) => {
                cluster.start(victim);
                dead = None;
            }
            (3, None) => cluster.part(&[draw(3) as usize]),
            (4, _) => cluster.part(&[]),
            _ => {}
        }
    }
    cluster.part(&[]);
    cluster.lost = None;
    if let Some(victim) = dead {
        cluster.start(victim);
    }
    cluster.ready();
    cluster.until("every request is answered", |cluster| {
        let is_over = |(_, at, start, request): &(bool, usize, u64, u64)| {
            cluster.starts[*at] > *start || cluster.answers.contains_key(&(*at, *request))
        };
        requests.iter().all(is_over)
    });
    let values = at_one_moment(&mut cluster, 0);
    assert!(are_equal(&values), "seed {seed}: {values:?}");
    let lines = KEYS.map(|key| format!("GET {key}:sum"));
    let sums = replies(exec(&mut cluster, 1, &lines.each_ref().map(String::as_str)));
    assert_eq!(sums.iter().map(number).sum::<i64>(), 0, "seed {seed}: {sums:?}");
    let mut done = 0;
    let mut unknown = 0;
    for (_, at, _, request) in requests.into_iter().filter(|(is_add, ..)| *is_add) {
        match cluster.answers.get(&(at, request)) {
            Some(Outcome::Done { .. }) => done += 1,
            Some(Outcome::Failed(failure)) => unknown += i64::from(failure.kind == ErrorKind::Unknown),
            // Its node died.
            None => unknown += 1,
        }
    }
    assert!(
        (done..=done + unknown).contains(&values[0]),
        "seed {seed}: {values:?}, {done}, perhaps {unknown}"
    );
}
