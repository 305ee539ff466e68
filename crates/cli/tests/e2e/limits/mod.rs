//! Takes each limit on stored data (`cases`) to its edge and beyond, through each of the `ways`.
//!
//! A rejection must change nothing. Whatever is accepted must survive a restart, a snapshot
//! transfer, and the restores of an `archive` and a backup. The seed chooses the keys and so their
//! shards, the nodes, the variants, and the distances beyond the edges. `QUARTET_LIMITS_SEED`
//! repeats a run.
//!
//! `totals` covers sizes that no single argument has, and `transactions` the other rejections.
//! `large_values` has all commands and clients for values of 64 MiB, and `large_copies` the tools.

mod archive;
mod cases;
mod content;
mod large_copies;
mod large_values;
mod totals;
mod transactions;
mod ways;

use crate::support::harness::{QUARTET, TestCluster, expect_exit, restore, run};
use crate::support::manual::ManualCluster;
use crate::support::socket::{Socket, first_error, until};
use archive::Archive;
use cases::{Case, Limit};
use proto::limits::MAX_LARGE_VALUE_BYTES;
use proto::peer::versions::Versions;
use quartet_client::Reply;
use seeded::Random;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::process::Command;
use ways::Way;

const SHARDS: usize = 4;
/// The error for a limit contains one of these. A timeout or a syntax error does not.
const LIMIT_ERRORS: [&str; 8] = [
    "longer than",
    "too large",
    "too_large",
    "the limit is",
    "out of range",
    "invalid expire",
    "exceeded",
    "at most",
];

fn start(nodes: usize) -> TestCluster {
    TestCluster::start_with(nodes, |plan| plan.flags.extend(["--shards".into(), SHARDS.to_string().into()]))
        .upgraded()
}

fn connect(address: &str, level: &str, database: u8) -> Socket {
    let mut socket = Socket::at_level(address, level);
    socket.ok(&format!("SELECT {database}"));
    socket
}

fn contains(reply: &Reply, part: &Reply) -> bool {
    reply == part || matches!(reply, Reply::Array(items) if items.iter().any(|item| contains(item, part)))
}

fn is_stored(address: &str, level: &str, case: &Case) -> bool {
    contains(&connect(address, level, case.database).call_words(&case.read()), &case.expected)
}

/// Calls `check` with an address and a level after a restart, at a replica that has started from
/// transferred snapshots, and after a restore.
fn assert_survives(mut cluster: TestCluster, check: impl Fn(&str, &str)) {
    eprintln!("restart");
    cluster.kill_all(&[1, 2, 3]);
    for node in 1..=3 {
        cluster.restart(node).expect("it starts");
    }
    cluster.wait_for_service();
    check(&cluster.node(1).resp, "linearizable");

    eprintln!("snapshot transfer");
    cluster.kill(3);
    expect_exit(&run(Command::new(QUARTET).arg("rebuild").arg(&cluster.node(3).data), b""), 0);
    cluster.restart(3).expect("it starts");
    until("the node is rebuilt", || {
        let log = std::fs::read_to_string(&cluster.node(3).log).expect("a log");
        (0..SHARDS).all(|shard| log.contains(&format!("rebuilt shard {shard}")))
    });
    cluster.stop(3).expect("it stops");
    cluster.restart(3).expect("it starts");
    cluster.wait_for_service();
    check(&cluster.node(3).resp, "sequential");

    eprintln!("backup and restore");
    let backups = cluster.dir.path().join("backups");
    expect_exit(&cluster.quartet(&["backup", backups.to_str().expect("UTF-8"), "--deadline", "80s"]), 0);
    cluster.kill_all(&[1, 2, 3]);
    assert_restores(&backups, check);
}

fn assert_restores(location: &Path, check: impl Fn(&str, &str)) {
    let restored = ManualCluster::new();
    expect_exit(&restore(location, &restored.data(0)), 0);
    let _node = restored.spawn(0, &[]);
    restored.until(0, "readiness", |status| {
        status["ready"] == true && status["protocol"] == Versions::OURS.newest
    });
    check(&restored.address(0, 0), "linearizable");
}

/// Tries two sizes beyond the edge, and then the edge. Returns the last case.
fn probe(cluster: &TestCluster, way: Way, limit: Limit, random: &mut Random) -> Case {
    let mut below = |end: usize| random.below(end as u64) as usize;
    let name = format!("{way:?}-{limit:?}-{}", below(1_000_000));
    let node = 1 + below(3) as u64;
    let address = &cluster.node(node).resp;
    let edge = way.edge(limit, &name);
    eprintln!("{name} at node {node}");
    // One read must be able to return a string.
    let size = if limit == Limit::String { edge.min(MAX_LARGE_VALUE_BYTES) } else { edge };
    let accepted = Case::new(limit, size, &name);
    let mut socket = connect(address, "linearizable", accepted.database);
    for command in &accepted.setup() {
        assert_eq!(first_error(&socket.call_words(command)), None);
    }
    let mut state = || {
        let others = ["DBSIZE", "GET witness", "FUNCTION STATS"].map(|line| socket.call(line));
        (socket.call_words(&accepted.read()), others)
    };
    let before = state();
    let variants = way.variants(&accepted);
    let further = (2 + below(edge / 8), below(variants));
    for (excess, variant) in (0..variants).map(|variant| (1, variant)).chain([further]) {
        let what = format!("{name}, variant {variant}, {excess} beyond the edge");
        let error =
            way.write(cluster, node, &Case::new(limit, edge + excess, &name), variant).expect_err(&what);
        // Far beyond the edge, a script reaches its memory limit while it builds the string.
        let cannot_be_built = matches!(limit, Limit::String | Limit::FieldValue)
            && excess > 1
            && error.contains("bytes of memory");
        let names_limit = cannot_be_built || LIMIT_ERRORS.iter().any(|known| error.contains(known));
        assert!(names_limit, "{what}: {error:.400}");
        assert!(state() == before, "{what}: the rejected write has changed the data");
    }
    if let Err(error) = way.write(cluster, node, &accepted, below(variants)) {
        panic!("{name} is rejected at the edge: {error:.400}");
    }
    if way == Way::Weak {
        until("the write is resolved", || is_stored(address, "linearizable", &accepted));
    }
    accepted
}

fn run_matrix(seed: u64, pairs: impl IntoIterator<Item = (Way, Limit)>) {
    eprintln!("QUARTET_LIMITS_SEED={seed}");
    let cluster = start(3);
    let archive = Archive::follow(&cluster);
    let mut random = Random::new(seed);
    let accepted: Vec<Case> =
        pairs.into_iter().map(|(way, limit)| probe(&cluster, way, limit, &mut random)).collect();
    let check = |address: &str, level: &str| {
        for case in &accepted {
            // Functions have no weaker level.
            let level = if case.limit == Limit::Library { "linearizable" } else { level };
            assert!(is_stored(address, level, case), "{:.40} of size {} is lost", case.key, case.size);
        }
    };
    archive.assert_restores(&cluster, check);
    assert_survives(cluster, check);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_sample_of_the_limits_holds() {
    run_matrix(
        1,
        [
            (Way::Script, Limit::SetMember),
            (Way::Multi, Limit::Key),
            (Way::HttpTransaction, Limit::GroupName),
            (Way::Weak, Limit::EditedString),
            (Way::RestoreInMulti, Limit::KeyInDatabase),
            (Way::ImportLines, Limit::ConsumerName),
        ],
    );
}

fn run_all_limits(way: Way) {
    let given = std::env::var("QUARTET_LIMITS_SEED").map(|seed| seed.parse().expect("the seed is a number"));
    let limits = Limit::ALL.into_iter().filter(|limit| way.reaches(*limit));
    run_matrix(given.unwrap_or_else(|_| RandomState::new().hash_one(0)), limits.map(|limit| (way, limit)));
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn all_limits_hold_for_resp() {
    run_all_limits(Way::Resp);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn all_limits_hold_for_transactions() {
    run_all_limits(Way::Multi);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn all_limits_hold_for_scripts() {
    run_all_limits(Way::Script);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn all_limits_hold_for_http() {
    run_all_limits(Way::Http);
    run_all_limits(Way::HttpTransaction);
    run_all_limits(Way::HttpPut);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn all_limits_hold_for_weak_writes() {
    run_all_limits(Way::Weak);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn all_limits_hold_for_restore() {
    run_all_limits(Way::Restore);
    run_all_limits(Way::RestoreInMulti);
}

#[test]
#[ignore = "soak: stores hundreds of megabytes"]
fn all_limits_hold_for_import() {
    run_all_limits(Way::ImportLines);
    run_all_limits(Way::ImportRdb);
}
