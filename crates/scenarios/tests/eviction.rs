//! Eviction: which keys a full cluster removes, and when writes still fail.

use crate::cluster::{Cluster, text};
use metadata::state::Change;
use proto::ids::GroupId;
use proto::peer::Message;
use proto::peer::eviction::{MAXMEMORY, POLICIES, POLICY, PREFIXES};
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::ops::Range;
use worker::io::Input;

/// About 440 values fit.
const LIMIT_BYTES: u64 = 500_000;

fn configure(cluster: &mut Cluster, settings: &[(&str, &str)]) {
    let change =
        Change::Settings(settings.iter().map(|&(name, value)| (name.into(), value.into())).collect());
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(200);
}

fn cache(policy: &str) -> Cluster {
    let mut cluster = Cluster::with_memory(3, 4, Some(LIMIT_BYTES)).upgraded();
    configure(&mut cluster, &[(POLICY, policy), (PREFIXES, "cache:")]);
    cluster
}

fn set(command: &str, key: &str) -> String {
    format!("{command} {key} {}", "v".repeat(1_000))
}

/// Sends these writes through the first two nodes, 50 at a time. All must succeed.
fn write(cluster: &mut Cluster, keys: Range<usize>, line: impl Fn(usize) -> String) {
    for first in keys.clone().step_by(50) {
        let sent: Vec<_> = (first..keys.end.min(first + 50))
            .map(|key| (key % 2, cluster.send(key % 2, &line(key))))
            .collect();
        for (at, request) in sent {
            assert_eq!(cluster.reply_to(at, request), Reply::OK);
        }
    }
}

fn fill(cluster: &mut Cluster, keys: Range<usize>) {
    write(cluster, keys, |key| set("SET", &format!("cache:{key}")) + " EX 1000");
}

fn count(cluster: &mut Cluster, pattern: &str) -> usize {
    let Reply::Array(keys) = cluster.call(0, &format!("KEYS {pattern}")) else { panic!("no array") };
    keys.len()
}

fn percent_used(cluster: &Cluster, at: usize) -> u64 {
    let core = cluster.cores[at].as_ref().expect("the node is running");
    core.allocated_bytes() * 100 / core.memory_limit_bytes().expect("a limit")
}

/// Writes until a write fails, and returns its error.
fn first_failure(cluster: &mut Cluster, command: &str, prefix: &str) -> Option<ErrorKind> {
    (0..600).find_map(|key| match cluster.outcome(0, &set(command, &format!("{prefix}{key}"))) {
        Outcome::Failed(failure) => Some(failure.kind),
        Outcome::Done { .. } => None,
    })
}

#[test]
#[ignore = "ci: slow"]
fn every_policy_accepts_five_times_the_limit_and_spares_other_keys() {
    for policy in POLICIES {
        let mut cluster = cache(policy.name);
        write(&mut cluster, 0..50, |key| set("SET", &format!("lock:{key}")) + " EX 100");
        fill(&mut cluster, 0..2_500);
        cluster.pass(50);
        assert_eq!(count(&mut cluster, "lock:*"), 50);
        cluster.pass(1_000);
        assert!((0..3).all(|at| (75..=95).contains(&percent_used(&cluster, at))), "{policy:?}");
        for group in (1..=4).map(GroupId) {
            let digests: Vec<_> =
                cluster.cores.iter().flatten().map(|core| core.digest(group).expect("a replica")).collect();
            assert_eq!(digests, [digests[0]; 3]);
        }
    }
}

#[test]
fn keys_that_are_read_at_one_node_are_kept_by_all() {
    for (policy, loses_reports) in [("allkeys-lru", false), ("allkeys-lfu", false), ("allkeys-lru", true)] {
        let mut cluster = cache(policy);
        cluster.lost =
            Some(Box::new(move |message| loses_reports && matches!(message, Message::Accessed { .. })));
        write(&mut cluster, 0..20, |key| set("SET", &format!("cache:hot{key}")));
        for round in 0..30 {
            for key in 0..20 {
                cluster.call(2, &format!("GET@eventual cache:hot{key}"));
            }
            fill(&mut cluster, round * 50..round * 50 + 50);
        }
        assert_eq!(count(&mut cluster, "cache:hot*") == 20, !loses_reports, "{policy}");
    }
}

#[test]
fn writes_fail_only_when_no_evictable_key_is_left() {
    let mut cluster = cache("volatile-lru");
    fill(&mut cluster, 0..100);
    assert_eq!(first_failure(&mut cluster, "SET", "cache:persistent"), Some(ErrorKind::OutOfMemory));
    assert_eq!(count(&mut cluster, "cache:[0-9]*"), 0);
    configure(&mut cluster, &[(POLICY, "allkeys-lru")]);
    fill(&mut cluster, 0..100);
}

#[test]
fn a_large_write_gets_room_unless_it_would_displace_most_of_the_cache() {
    let mut cluster = cache("allkeys-lru");
    fill(&mut cluster, 0..500);
    cluster.pass(1_000);
    assert_eq!(cluster.fails(0, "APPEND cache:large <400001B>"), ErrorKind::OutOfMemory);
    assert!(percent_used(&cluster, 0) > 80);
    assert_eq!(cluster.call(0, "APPEND cache:large <150001B>"), Reply::Int(150_001));
}

#[test]
fn a_lower_maxmemory_shrinks_the_cache_and_holds_after_a_restart() {
    let mut cluster = cache("allkeys-random");
    fill(&mut cluster, 0..400);
    cluster.pass(1_000);
    configure(&mut cluster, &[(MAXMEMORY, "250000")]);
    cluster.kill(2);
    cluster.start(2);
    cluster.pass(2_000);
    assert!((0..3).all(|at| (75..=95).contains(&percent_used(&cluster, at))));
    assert!(count(&mut cluster, "*") < 220);
    configure(&mut cluster, &[(MAXMEMORY, "9000000")]);
    assert!(cluster.cores.iter().flatten().all(|core| core.memory_limit_bytes() == Some(LIMIT_BYTES)));
}

/// The gc floor does not advance meanwhile, so each eviction leaves a key history.
#[test]
fn the_cache_keeps_most_of_its_memory_while_a_node_is_down() {
    let mut cluster = cache("allkeys-lru");
    fill(&mut cluster, 0..500);
    cluster.kill(2);
    fill(&mut cluster, 500..4_000);
    assert!(count(&mut cluster, "*") > 250);
}

#[test]
fn weak_writes_wait_for_eviction_and_fail_without_a_quorum() {
    let mut cluster = cache("allkeys-lru");
    write(&mut cluster, 0..1_500, |key| set("SET@eventual", &format!("cache:{key}")));
    assert!(percent_used(&cluster, 0) > 60, "{} %", percent_used(&cluster, 0));
    let change = Change::Setting { name: MAXMEMORY.into(), value: "100000".into() };
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.until("the node is above its new limit", |cluster| percent_used(cluster, 0) > 200);
    cluster.part(&[0]);
    assert_eq!(first_failure(&mut cluster, "SET@eventual", "cache:"), Some(ErrorKind::OutOfMemory));
}

#[test]
fn a_tentative_write_does_not_lose_to_an_eviction() {
    let mut cluster = cache("volatile-ttl");
    fill(&mut cluster, 0..380);
    cluster.call(0, "SET cache:k old EX 100");
    cluster.pass(500);
    cluster.part(&[2]);
    assert_eq!(cluster.call(2, "SET@eventual cache:k new"), Reply::OK);
    cluster.pass(1_500);
    fill(&mut cluster, 380..600);
    assert_eq!(cluster.call(0, "GET cache:k"), Reply::Nil);
    cluster.part(&[]);
    cluster.pass(3_000);
    assert_eq!(cluster.call(0, "GET cache:k"), text("new"));
}

#[test]
fn object_reports_the_accesses_of_all_nodes() {
    let mut cluster = cache("allkeys-lfu");
    cluster.call(0, "SET k v");
    cluster.pass(2_000);
    for at in 0..3 {
        cluster.call(at, "GET@eventual k");
    }
    cluster.pass(1_100);
    cluster.call(0, "TTL k");
    for at in 0..3 {
        assert_eq!(cluster.call(at, "OBJECT FREQ k"), Reply::Int(4));
        assert_eq!(cluster.call(at, "OBJECT IDLETIME k"), Reply::Int(1));
    }
}

#[test]
fn the_access_table_counts_toward_the_limit_while_it_has_keys() {
    let mut cluster = cache("noeviction");
    let used = |cluster: &Cluster| cluster.cores[2].as_ref().expect("the node is running").allocated_bytes();
    write(&mut cluster, 0..1_000, |key| format!("SET cache:{key} v"));
    cluster.pass(2_000);
    let without_table = used(&cluster);
    configure(&mut cluster, &[(POLICY, "allkeys-lru")]);
    assert_eq!(used(&cluster) - without_table, 1_000 * 24);
    cluster.call(0, "FLUSHALL");
    cluster.until("nothing is counted", |cluster| used(cluster) == 0);
}

#[test]
fn counts_age_in_a_shard_that_is_no_longer_used() {
    let mut cluster = Cluster::stopped(1, 2);
    cluster.configure = |config| config.cores = 2;
    cluster.start(0);
    let mut cluster = cluster.upgraded();
    configure(&mut cluster, &[(POLICY, "allkeys-lfu")]);
    assert_ne!(cluster.group_of("a"), cluster.group_of("b"));
    for (key, uses) in [("a", 40), ("b", 700)] {
        for _ in 0..uses {
            cluster.call(0, &format!("INCR {key}"));
        }
    }
    cluster.pass(600);
    assert_eq!(cluster.call(0, "OBJECT FREQ a"), Reply::Int(20));
}
