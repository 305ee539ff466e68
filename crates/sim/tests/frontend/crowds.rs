//! Crowds of clients that all send the same large request to one node of four.
//!
//! The bytes that each node counts must stay within its budgets, no election may happen, the `INCR`
//! of a bystander must be answered, and so must every fast client. `tests/crowds` does the same
//! with real processes and their resident memory, and also over HTTP.

use super::*;
use proto::ids::{GroupId, NodeId};
use resp::limits::{MIN_REPLY_BUDGET_BYTES, MIN_REQUEST_BUDGET_BYTES};

const MIB: usize = 1024 * 1024;
const NODES: usize = 4;
const STEP_MS: u64 = 50;
const MIN_LIMIT_BYTES: usize = 64 * MIB;
/// The bytes that a fast client sends or reads in each step, and all slow ones together.
const FAST_STEP_BYTES: usize = 8 * MIB;
const SLOW_STEP_BYTES: usize = MIB / 8;
/// What a socket holds.
const SOCKET_BYTES: usize = 64 * 1024;
const ELEMENT_BYTES: usize = 8 * 1024;
/// The smallest budget for replies to other nodes.
const PEER_BUDGET_BYTES: usize = 32 * MIB;
/// A script cannot build a longer list within its memory.
const MAX_SCRIPT_REPLY_BYTES: usize = 31 * MIB;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Read,
    Range,
    Write,
    Transaction,
    Script,
    /// A causal transaction.
    Weak,
    /// A transaction with keys in two shards.
    Across,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Pace {
    Fast,
    Slow,
    Stalled,
}

#[derive(Clone, Copy, Debug)]
enum Place {
    Leader,
    Follower,
    WithoutReplica,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    kind: Kind,
    bytes: usize,
    crowd: usize,
    pace: Pace,
    place: Place,
}

/// A client with one request, which a `PING` follows.
struct Member {
    client: Client,
    step_bytes: usize,
    unsent_bytes: usize,
    received_bytes: usize,
    /// The first and the last bytes that it has received.
    head: Vec<u8>,
    tail: Vec<u8>,
}

impl Member {
    fn begin(cluster: &mut Node, node: usize, case: Case, step_bytes: usize) -> Member {
        let client = cluster.connect_to(node, peer(Port::default()));
        let commands = match case.kind {
            Kind::Read => "GET value\r\nPING\r\n".to_owned(),
            Kind::Range => "LRANGE list 0 -1\r\nPING\r\n".to_owned(),
            Kind::Write => format!("*3\r\n$3\r\nSET\r\n$5\r\nvalue\r\n${}\r\n", case.bytes),
            Kind::Transaction => "MULTI\r\nLRANGE list 0 -1\r\nINCR {list}n\r\nEXEC\r\nPING\r\n".to_owned(),
            Kind::Weak => {
                "CONSISTENCY causal\r\nMULTI\r\nLRANGE list 0 -1\r\nEXPIRE list 9999\r\nEXEC\r\nPING\r\n"
                    .to_owned()
            }
            Kind::Across => "MULTI\r\nLRANGE list 0 -1\r\nINCR a\r\nINCR b\r\nEXEC\r\nPING\r\n".to_owned(),
            Kind::Script => {
                let script = "redis.call('incr', KEYS[2]) return redis.call('lrange', KEYS[1], 0, -1)";
                format!("EVAL \"{script}\" 2 list {{list}}n\r\nPING\r\n")
            }
        };
        cluster.signal(&client, |wire| wire.sent.extend(commands.bytes()));
        let unsent_bytes = if case.kind == Kind::Write { case.bytes } else { 0 };
        let mut member = Member {
            client,
            step_bytes,
            unsent_bytes,
            received_bytes: 0,
            head: Vec::new(),
            tail: Vec::new(),
        };
        member.transfer(cluster, SOCKET_BYTES.min(case.bytes / 2));
        member
    }

    /// Takes what has arrived, and lets so many more bytes move in each direction.
    fn transfer(&mut self, cluster: &mut Node, bytes: usize) {
        cluster.signal(&self.client, |wire| {
            let received = std::mem::take(&mut wire.received);
            self.received_bytes += received.len();
            self.head.extend(received.iter().take(200 - self.head.len()));
            self.tail.drain(..self.tail.len().saturating_sub(16));
            self.tail.extend(&received[received.len().saturating_sub(16)..]);
            wire.write_room = Some(bytes);
            // Only a socket that the node has emptied takes more than it holds.
            let room_bytes = if wire.sent.len() < SOCKET_BYTES { bytes } else { 0 };
            let sent_bytes = self.unsent_bytes.min(room_bytes);
            wire.sent.extend(&vec![b'x'; sent_bytes]);
            self.unsent_bytes -= sent_bytes;
            if sent_bytes > 0 && self.unsent_bytes == 0 {
                wire.sent.extend(b"\r\nPING\r\n");
            }
        });
    }

    fn has_ended(&self) -> bool {
        self.tail.ends_with(b"+PONG\r\n") || self.client.is_dropped()
    }
}

fn leaders(cluster: &mut Node) -> Vec<Option<(proto::ids::Term, NodeId)>> {
    let groups = [GroupId::METADATA, GroupId(1)];
    cluster.0.with_frontend(0, |_, core, _| groups.map(|group| core.routing().group_leader(group)).to_vec())
}

fn start(case: Case) -> (Node, usize) {
    // A value that is replaced needs room beside the new ones.
    let limit_bytes = MIN_LIMIT_BYTES.max(8 * case.bytes) as u64;
    let limit = move |config: &mut worker::config::Config| config.memory_limit_bytes = Some(limit_bytes);
    let mut cluster =
        Node(World::scripted(Params::scripted(NODES, if case.kind == Kind::Across { 2 } else { 1 }), limit));
    cluster.0.start_cluster().unwrap();
    cluster.pass(5_000);
    let (_, leader) = leaders(&mut cluster)[1].unwrap();
    let replicas = cluster.0.with_frontend(0, |_, core, _| core.routing().replicas(GroupId(1)).to_vec());
    let is_place = |node: &NodeId| match case.place {
        Place::Leader => *node == leader,
        Place::Follower => *node != leader && replicas.contains(node),
        Place::WithoutReplica => !replicas.contains(node),
    };
    let node = (1..=NODES as u64).map(NodeId).find(is_place).unwrap().0 as usize - 1;
    let writer = cluster.connect();
    let (command, element_bytes) = match case.kind {
        Kind::Read | Kind::Write => (["SET", "value"], case.bytes),
        _ => (["RPUSH", "list"], ELEMENT_BYTES.min(case.bytes)),
    };
    // The checkers copy the whole list at each write, so it gets few.
    let element = "x".repeat(element_bytes);
    for elements in vec![element.as_str(); case.bytes / element_bytes].chunks(8 * MIB / ELEMENT_BYTES) {
        let mut request = format!("*{}\r\n", 2 + elements.len());
        for word in command.iter().chain(elements) {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }
        cluster.signal(&writer, |wire| wire.sent.extend(request.as_bytes()));
        cluster.pass(3_000);
        assert!(writer.replies().starts_with(['+', ':']), "{case:?}");
    }
    (cluster, node)
}

fn check(case: Case) {
    let (mut cluster, node) = start(case);
    let elected = leaders(&mut cluster);
    // The log has the values of writes, and the replies of scripts and batches.
    cluster.0.expect_write_burst((case.bytes * case.crowd) as u64);
    let step_bytes = match case.pace {
        Pace::Fast => FAST_STEP_BYTES,
        Pace::Slow => SLOW_STEP_BYTES.div_ceil(case.crowd),
        Pace::Stalled => 0,
    };
    let mut members: Vec<_> =
        (0..case.crowd).map(|_| Member::begin(&mut cluster, node, case, step_bytes)).collect();
    members.push(Member::begin(&mut cluster, node, case, FAST_STEP_BYTES));
    let bystander = cluster.connect_to(node, peer(Port::default()));
    // Each budget may be exceeded by one request, and each connection has a few small ones.
    let budget_bytes =
        if case.kind == Kind::Write { MIN_REQUEST_BUDGET_BYTES } else { MIN_REPLY_BUDGET_BYTES };
    // The sequencer learns of large replies from its first batch.
    let extra_bytes = if case.kind == Kind::Across { 120 * MIB } else { 0 } + 2 * case.bytes;
    // Another node admits writes by its own room, until it has heard that this one has none.
    let admitted_bytes =
        if matches!(case.kind, Kind::Read | Kind::Range | Kind::Write) { 0 } else { PEER_BUDGET_BYTES };
    let most_bytes =
        budget_bytes + admitted_bytes + extra_bytes + case.crowd * proto::limits::MAX_SMALL_BYTES + MIB;
    let mut increments = 0;
    cluster.send(&bystander, "INCR bystander");
    for step in 0.. {
        if members.iter().all(|member| member.step_bytes < FAST_STEP_BYTES || member.has_ended()) {
            break;
        }
        assert!(step * STEP_MS < 120_000, "{case:?}: a fast client still waits");
        for _ in 0..STEP_MS / 5 {
            cluster.pass(5);
            for at in 0..NODES {
                let (clients, peers) =
                    cluster.0.with_frontend(at, |it, core, _| (it.held_bytes(), core.peer_reply_bytes()));
                assert!(clients <= most_bytes, "{case:?}: clients hold {} MiB", clients / MIB);
                assert!(
                    peers <= PEER_BUDGET_BYTES + extra_bytes,
                    "{case:?}: peers wait for {} MiB",
                    peers / MIB
                );
            }
        }
        // At its deadline, an increment would get an error.
        let reply = bystander.replies();
        if !reply.is_empty() {
            increments += 1;
            assert_eq!(reply, format!(":{increments}"), "{case:?}");
            cluster.send(&bystander, "INCR bystander");
        }
        for member in members.iter_mut().filter(|member| member.step_bytes > 0 && !member.has_ended()) {
            member.transfer(&mut cluster, member.step_bytes);
        }
    }
    cluster.pass(5_000);
    if case.pace == Pace::Fast {
        // With the checker's own allowance, this is the 512 MiB that the manual gives the WAL.
        cluster.0.expect_write_burst(320 * MIB as u64);
    }
    cluster.pass(100);
    assert_eq!(bystander.replies(), format!(":{}", increments + 1), "{case:?}");
    for member in members.iter().filter(|member| member.step_bytes == FAST_STEP_BYTES) {
        let is_done = if case.kind == Kind::Write {
            member.head.starts_with(b"+OK")
        } else {
            member.received_bytes > case.bytes
        };
        assert!(
            is_done && !member.client.is_dropped(),
            "{case:?}: {}",
            String::from_utf8_lossy(&member.head)
        );
    }
    if case.pace == Pace::Fast && matches!(case.kind, Kind::Transaction | Kind::Script) {
        let client = cluster.connect();
        assert_eq!(cluster.call(&client, "INCRBY {list}n 0"), format!(":{}", members.len()), "{case:?}");
    }
    assert_eq!(leaders(&mut cluster), elected, "{case:?}");
}

#[test]
fn a_fleet_reads_one_value_through_a_follower() {
    check(Case { kind: Kind::Read, bytes: 6 * MIB, crowd: 30, pace: Pace::Fast, place: Place::Follower });
}

#[test]
fn stalled_readers_of_a_range_make_room_at_a_node_without_a_replica() {
    check(Case {
        kind: Kind::Range,
        bytes: 9 * MIB,
        crowd: 20,
        pace: Pace::Stalled,
        place: Place::WithoutReplica,
    });
}

/// The leader has room for each of these replies, so the follower must tell it that it has none.
#[test]
fn writes_that_arrive_one_by_one_cannot_fill_a_follower_with_their_replies() {
    let case =
        Case { kind: Kind::Read, bytes: 6 * MIB, crowd: 70, pace: Pace::Stalled, place: Place::Follower };
    let (mut cluster, node) = start(case);
    for number in 0..case.crowd {
        let client = cluster.connect_to(node, peer(Port::default()));
        cluster.signal(&client, |wire| wire.write_room = Some(0));
        cluster.send(&client, &format!("MULTI; GETRANGE value {number} -1; EXPIRE value 9999; EXEC"));
        cluster.pass(200);
        let held_bytes = cluster.0.with_frontend(node, |frontend, _, _| frontend.held_bytes());
        assert!(held_bytes <= MIN_REPLY_BUDGET_BYTES + PEER_BUDGET_BYTES, "{} MiB", held_bytes / MIB);
    }
}

#[test]
fn transactions_with_large_replies_take_turns() {
    check(Case {
        kind: Kind::Transaction,
        bytes: 2 * MIB,
        crowd: 80,
        pace: Pace::Fast,
        place: Place::Leader,
    });
}

fn check_every_crowd(kind: Kind) {
    // The reply with a list has headers, which count for its limit.
    let most_bytes = if matches!(kind, Kind::Read | Kind::Write) { 64 * MIB } else { 62 * MIB };
    let tenfold = (10 * MIN_LIMIT_BYTES / 1_000).next_multiple_of(ELEMENT_BYTES);
    let loads =
        [(1024, 1_000), (tenfold, 1_000), (6 * MIB, 1), (6 * MIB, 50), (30 * MIB, 10), (most_bytes, 3)];
    for (bytes, crowd) in loads {
        if kind == Kind::Script && bytes > MAX_SCRIPT_REPLY_BYTES {
            continue;
        }
        for pace in [Pace::Fast, Pace::Slow, Pace::Stalled] {
            for place in [Place::Leader, Place::Follower, Place::WithoutReplica] {
                check(Case { kind, bytes, crowd, pace, place });
            }
        }
    }
}

#[test]
#[ignore = "soak: every crowd"]
fn every_crowd_of_reads_stays_within_the_budgets() {
    check_every_crowd(Kind::Read);
}

#[test]
#[ignore = "soak: every crowd"]
fn every_crowd_of_ranges_stays_within_the_budgets() {
    check_every_crowd(Kind::Range);
}

#[test]
#[ignore = "soak: every crowd"]
fn every_crowd_of_writes_stays_within_the_budgets() {
    check_every_crowd(Kind::Write);
}

#[test]
#[ignore = "soak: every crowd"]
fn every_crowd_of_transactions_stays_within_the_budgets() {
    check_every_crowd(Kind::Transaction);
}

#[test]
#[ignore = "soak: every crowd"]
fn every_crowd_of_scripts_stays_within_the_budgets() {
    check_every_crowd(Kind::Script);
}

#[test]
#[ignore = "soak: every crowd"]
fn every_crowd_of_weak_transactions_stays_within_the_budgets() {
    check_every_crowd(Kind::Weak);
}

#[test]
#[ignore = "soak: every crowd"]
fn every_crowd_of_cross_shard_transactions_stays_within_the_budgets() {
    check_every_crowd(Kind::Across);
}
