//! `FLUSHDB` in a shard that also has keys of another database.

use crate::cluster::lines::{script, transaction, words};
use crate::cluster::{Cluster, text};
use proto::commands::parse_in;
use proto::ops::{KeyWrite, Write};
use proto::request::command::{Command, Request};
use proto::values::database::Database;
use proto::values::reply::Reply;

const KEYS: usize = 600;

fn request(database: i64, line: &str) -> Request {
    let database = Database::selected(database).expect("it exists");
    Request::new(parse_in(database, &words(line)).expect("a command"))
}

fn call(cluster: &mut Cluster, request: Request) -> Reply {
    let request = cluster.send_request(0, request);
    cluster.reply_to(0, request)
}

/// A cluster with keys in databases 0 and 1. Its last node is cut off, so tombstones stay.
fn filled(shards: u32) -> Cluster {
    let mut cluster = Cluster::new(3, shards).upgraded();
    let pairs: Vec<String> = (0..KEYS).map(|number| format!("key{number} old")).collect();
    for database in [0, 1] {
        call(&mut cluster, request(database, &format!("MSET {}", pairs.join(" "))));
    }
    cluster.pass(200);
    cluster.part(&[2]);
    cluster.pass(1_500);
    cluster
}

fn tombstones(cluster: &Cluster) -> usize {
    let core = cluster.cores[0].as_ref().expect("it runs");
    core.views().filter_map(|(id, ..)| core.shard_machine(id)).map(|shard| shard.arbitration().len()).sum()
}

#[test]
fn a_flush_leaves_no_tombstones() {
    for (shards, flushed, flush) in [
        (1, 0, request(0, "FLUSHDB")),
        (1, 1, request(1, "FLUSHDB ASYNC")),
        (1, 0, transaction(Vec::new(), &["GET key1", "FLUSHDB"])),
        (2, 0, transaction(Vec::new(), &["GET key1", "FLUSHDB"])),
        (1, 0, Request::new(script("key1", "FLUSHDB"))),
        (2, 0, Request::new(script("key1", "FLUSHDB"))),
    ] {
        let mut cluster = filled(shards);
        call(&mut cluster, flush.clone());
        assert_eq!(call(&mut cluster, request(flushed, "DBSIZE")), Reply::Int(0));
        assert_eq!(call(&mut cluster, request(1 - flushed, "DBSIZE")), Reply::Int(KEYS as i64));
        cluster.pass(100);
        assert_eq!(tombstones(&cluster), 0, "{shards} shards: {flush:?}");
    }
}

/// The sequencer of the previous release takes any other form for a flush of database 0.
#[test]
fn a_program_has_the_legacy_flush_until_the_upgrade_is_complete() {
    for (protocol, is_legacy) in [(16, true), (17, false)] {
        let mut cluster = Cluster::new(3, 16).speaking(protocol).upgraded();
        call(&mut cluster, request(0, "MSET a 1 b 2 c 3"));
        call(&mut cluster, request(1, "MSET a 1 b 2"));
        let commands = vec![script("a b c", "GET a"), request(1, "FLUSHDB").command];
        let command = Command::Transaction { watches: Vec::new(), commands };
        let routing = cluster.cores[0].as_ref().expect("it runs").routing();
        let plan = format!("{:?}", coordinator::plan::plan(&command, routing, 0));
        assert!(plan.contains("Sequence") && plan.contains("LegacyFlushDatabase") == is_legacy, "{plan}");
        call(&mut cluster, Request::new(command));
        assert_eq!(call(&mut cluster, request(0, "DBSIZE")), Reply::Int(3));
        assert_eq!(call(&mut cluster, request(1, "DBSIZE")), Reply::Int(0));
    }
}

/// A coordinator of the previous release sends the legacy form, and means the current one.
#[test]
fn a_leader_converts_a_legacy_flush() {
    let mut cluster = filled(1);
    let database = Database::selected(1).expect("it exists");
    let write = Write::Key(KeyWrite::LegacyFlushDatabase { database });
    call(&mut cluster, Request::new(Command::Write { slot: database.slot().expect("it has one"), write }));
    assert_eq!(call(&mut cluster, request(1, "DBSIZE")), Reply::Int(0));
    cluster.pass(100);
    assert_eq!(tombstones(&cluster), 0);
}

#[test]
fn a_weak_write_loses_only_to_an_unseen_flush_of_its_own_database() {
    for (flushed, expected) in [(0, Reply::Nil), (1, text("weak"))] {
        let mut cluster = filled(1);
        assert_eq!(cluster.call(2, "SET@eventual key1 weak"), Reply::OK);
        call(&mut cluster, request(flushed, "FLUSHDB"));
        assert_eq!(cluster.call(0, "SET@causal key2 later"), Reply::OK);
        cluster.part(&[]);
        cluster.pass(2_000);
        assert_eq!(cluster.call(1, "GET key1"), expected);
        assert_eq!(cluster.call(1, "GET key2"), text("later"));
    }
}
