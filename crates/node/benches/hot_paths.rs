//! Runs one stage of the request path repeatedly, so that its instructions can be counted:
//! `hot_paths [PIECE TIMES]`. `tests/instructions` checks the counts against a budget.
//!
//! A piece in capitals is a command. `*16` after it sends pipelines of 16 that are ordered by slot,
//! and `*16-ordered` such with the full order. A further `/2` stops the third node.

#[path = "../../scenarios/tests/cluster/mod.rs"]
mod cluster;

use cluster::Cluster;
use cluster::lines::words;
use coordinator::plan::plan;
use datatypes::apply;
use proto::commands::parse_request;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, NodeId, Slot};
use proto::limits::SLOT_COUNT;
use proto::peer::frame::Frame;
use proto::peer::versions::Versions;
use proto::request::command::{Command, Request};
use proto::request::outcome::Outcome;
use proto::request::timing::ExecutionClock;
use std::cell::RefCell;
use std::hint::black_box;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use storage::state::ShardState;

const CLIENTS: usize = 64;
const KEYS: usize = 1_024;

/// The requests of a command, which are sent in a cycle until there are `times`.
fn requests(name: &str, value: &str, times: usize) -> Vec<Request> {
    let (line, count) = match name {
        "HSET" => (format!("HSET map:# field {value}"), KEYS),
        "HSET-new-keys" => (format!("HSET map:# field {value}"), times),
        "HSET-new-fields" => (format!("HSET map field:# {value}"), times),
        "MSET" => (format!("MSET key:# {value} other:# {value}"), KEYS),
        "INCR" => ("INCR count:#".to_owned(), KEYS),
        "GETEX" => ("GETEX key:# EX 900".to_owned(), KEYS),
        "ZADD" => ("ZADD queue:# 1 a 2 b 3 c 4 d".to_owned(), KEYS),
        "ZPOPMIN" => ("ZPOPMIN queue:#".to_owned(), KEYS),
        _ if name.starts_with("SET") => (format!("{name} key:# {value}"), KEYS),
        _ => (format!("{name} key:#"), KEYS),
    };
    let one = |number| parse_request(&words(&line.replace('#', &format!("{number:012}"))));
    (0..count).map(|number| one(number).expect("the command is valid").request).collect()
}

/// Sends `times` requests from clients on all running nodes, in pipelines of this depth.
fn serve(cluster: &mut Cluster, requests: &[Request], times: usize, depth: usize) {
    let nodes = cluster.cores.iter().flatten().count();
    for some in requests.chunks(CLIENTS * depth).cycle().take(times / CLIENTS / depth) {
        for (client, pipeline) in some.chunks(depth).enumerate() {
            for body in pipeline {
                cluster.send_by(client % nodes, ConnectionId(client as u64), body.clone());
            }
        }
        cluster.until("all replies", |cluster| cluster.answers.len() == some.len());
        assert!(
            std::mem::take(&mut cluster.answers)
                .values()
                .all(|outcome| matches!(outcome, Outcome::Done { .. }))
        );
    }
}

/// One frame with all messages between nodes that one request of each client causes.
fn frame_of(cluster: &mut Cluster, requests: &[Request]) -> Frame {
    let messages = Rc::new(RefCell::new(Vec::new()));
    let seen = messages.clone();
    cluster.tampers = Some(Box::new(move |_, message| seen.borrow_mut().push(message.clone())));
    serve(cluster, requests, CLIENTS, 1);
    let version = Versions::OURS.newest;
    let source = NodeId(1);
    let destination = NodeId(2);
    Frame {
        version,
        source,
        destination,
        cores: Default::default(),
        hops_left: 0,
        first_sent_ms: 0,
        messages: messages.take(),
    }
}

/// Stands in for the system's clock. Its times repeat, and are not zero, so all are encoded.
fn ticking_us() -> u64 {
    static NOW_US: AtomicU64 = AtomicU64::new(0);
    NOW_US.fetch_add(1, Ordering::Relaxed)
}

/// valgrind starts a new profile at each call.
#[inline(never)]
fn boundary() {
    black_box(());
}

fn measured(piece: impl FnOnce()) {
    boundary();
    piece();
    boundary();
}

#[allow(clippy::disallowed_methods, reason = "this is a program, and no part of the core")]
fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    let (piece, times) = match &arguments[..] {
        [] => ("SET", "1024"),
        [piece, times] => (piece.as_str(), times.as_str()),
        _ => panic!("usage: hot_paths [PIECE TIMES]"),
    };
    let times: usize = times.parse().expect("TIMES must be a number");
    let value = "v".repeat(100);
    let cluster = Cluster::new(3, 32).configured(|it| it.execution_clock = ExecutionClock::new(ticking_us));
    let mut cluster = cluster.upgraded();
    let sets = requests("SET", &value, KEYS);
    cluster.is_measured = true;
    serve(&mut cluster, &sets, KEYS, 1);
    if piece.starts_with("ZPOPMIN") {
        serve(&mut cluster, &requests("ZADD", &value, KEYS), KEYS, 1);
    }
    // Every piece starts just after an announcement, so that it has the same timers in each build.
    cluster.until("the next period", |cluster| cluster.now.mono.0 % 100_000_000 == 10_000_000);
    let commands = sets.iter().map(|set| &set.command).cycle().take(times);
    match piece {
        "parse" => {
            let argv = words(&format!("SET key:000000000001 {value}"));
            measured(|| {
                for _ in 0..times {
                    drop(black_box(parse_request(black_box(&argv))));
                }
            });
        }
        "route" => {
            let routing = cluster.cores[0].as_ref().expect("the node is running").routing();
            // Without spare blocks of this size, the allocator's work depends on the heap's past.
            drop(black_box(sets.iter().map(|set| plan(&set.command, routing, 0)).collect::<Vec<_>>()));
            measured(|| {
                for command in commands {
                    drop(black_box(plan(command, routing, 0)));
                }
            });
        }
        "apply" => {
            let mut state = ShardState::new(Slot(0), SLOT_COUNT);
            measured(|| {
                for (command, at) in commands.zip(1..) {
                    let Command::Write { write, .. } = command else { panic!("SET is a write") };
                    black_box(apply(&mut state, Timestamp(at), write));
                }
            });
        }
        "encode" => {
            let frame = frame_of(&mut cluster, &sets);
            measured(|| {
                for _ in 0..times / CLIENTS {
                    drop(black_box(Frame::decode(&frame.encode())));
                }
            });
        }
        command => {
            if command.ends_with("/2") {
                cluster.kill(2);
                cluster.part(&[2]);
                cluster.pass(3_000);
            }
            let command = command.trim_end_matches("/2");
            let is_ordered_by_slot = command.ends_with("*16");
            let command = command.trim_end_matches("-ordered");
            let (name, depth) = command.strip_suffix("*16").map_or((command, 1), |name| (name, 16));
            let mut requests = requests(name, &value, times);
            for request in &mut requests {
                request.is_ordered_by_slot = is_ordered_by_slot;
            }
            measured(|| serve(&mut cluster, &requests, times, depth));
        }
    }
}
