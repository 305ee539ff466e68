//! The table of `docs/reference/guarantees.md`, *In a partition*: one test per row, with real
//! processes and a real partition, through both frontends.
//!
//! Node 3 is isolated, and node 1 has a quorum. `quartet demo levels` shows the same, and is also
//! tested here.

use crate::support::TIMEOUT;
use crate::support::frontends::{Frontend, RequestOptions, Served, at, frontends};
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stdout};
use crate::support::socket::until;
use crate::support::split::{heal, isolate};
use std::process::Command;
use std::time::Instant;

const WITH_MAJORITY: u64 = 1;
const CUT_OFF: u64 = 3;

/// A cluster with node 3 cut off. Before that, each of these keys was written and had reached every
/// node.
fn split(keys: &[&str]) -> TestCluster {
    let mut cluster = TestCluster::start(3);
    for key in keys {
        let [redis, _] = frontends(&cluster, WITH_MAJORITY);
        let token = redis.set(key, "before", at("linearizable").within_ms(30_000)).expect("written").token;
        let token = token.expect("it has written");
        for node in 1..=3 {
            let [redis, _] = frontends(&cluster, node);
            let read = redis.get(key, at("sequential").after(&token).within_ms(30_000)).expect("read");
            assert_eq!(read.value.as_deref(), Some("before"));
            // A new session sees the node's cut.
            let in_cut = || redis.get(key, at("causal")).ok()?.value;
            until("the cut has the write", || in_cut().is_some());
        }
    }
    isolate(&mut cluster, CUT_OFF);
    cluster
}

#[track_caller]
fn assert_served(served: Result<Served, String>, value: Option<&str>, level: &str, state: &str) -> String {
    let served = served.unwrap_or_else(|error| panic!("unexpected error {error}"));
    let seen = (served.value.as_deref(), &*served.level, &*served.state);
    assert_eq!(seen, (value, level, state));
    served.token.expect("a token")
}

#[track_caller]
fn assert_rejected(served: Result<Served, String>, words: &[&str]) {
    match served {
        Err(word) => assert!(words.contains(&&*word), "{word}"),
        Ok(served) => panic!("unexpected success: {served:?}"),
    }
}

/// A request at this level that must succeed. Its deadline outlasts elections and stalls.
fn patient(level: &str) -> RequestOptions<'_> {
    at(level).within_ms(30_000)
}

#[test]
#[ignore = "ci: starts processes"]
fn a_linearizable_read_succeeds_only_in_the_majority() {
    let cluster = split(&["k"]);
    for frontend in frontends(&cluster, WITH_MAJORITY) {
        assert_served(
            frontend.get("k", patient("linearizable")),
            Some("before"),
            "linearizable",
            "committed",
        );
    }
    for frontend in frontends(&cluster, CUT_OFF) {
        assert_rejected(frontend.get("k", at("linearizable")), &["NOQUORUM"]);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_strong_write_succeeds_only_in_the_majority() {
    let cluster = split(&["k"]);
    for level in ["linearizable", "sequential"] {
        for frontend in frontends(&cluster, WITH_MAJORITY) {
            assert_served(frontend.set("k", level, patient(level)), None, level, "committed");
            assert_served(
                frontend.get("k", patient("linearizable")),
                Some(level),
                "linearizable",
                "committed",
            );
        }
        for frontend in frontends(&cluster, CUT_OFF) {
            assert_rejected(frontend.set("k", "lost", at(level)), &["NOQUORUM", "UNKNOWN"]);
            assert_rejected(frontend.del("k", at(level)), &["NOQUORUM", "UNKNOWN"]);
        }
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_sequential_read_of_a_new_session_succeeds_on_both_sides() {
    let cluster = split(&["k"]);
    let [redis, _] = frontends(&cluster, WITH_MAJORITY);
    redis.set("k", "after", patient("linearizable")).expect("written");
    for frontend in frontends(&cluster, CUT_OFF) {
        let token = assert_served(
            frontend.get("k", patient("sequential")),
            Some("before"),
            "sequential",
            "committed",
        );
        assert_served(
            frontend.get("k", patient("sequential").after(&token)),
            Some("before"),
            "sequential",
            "committed",
        );
    }
    for frontend in frontends(&cluster, WITH_MAJORITY) {
        let read = frontend.get("k", patient("sequential")).expect("a reply");
        assert_eq!((&*read.level, &*read.state), ("sequential", "committed"));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_sequential_read_that_needs_newer_state_is_behind_in_the_minority() {
    let cluster = split(&["k"]);
    let [redis, _] = frontends(&cluster, WITH_MAJORITY);
    let token = redis.set("k", "after", patient("linearizable")).expect("written").token.expect("a token");
    let fresh = RequestOptions { max_staleness_ms: Some(100), ..at("sequential") };
    for frontend in frontends(&cluster, CUT_OFF) {
        assert_rejected(frontend.get("k", at("sequential").after(&token)), &["BEHIND"]);
        assert_rejected(frontend.get("k", fresh), &["BEHIND"]);
    }
    for frontend in frontends(&cluster, WITH_MAJORITY) {
        let seen = patient("sequential").after(&token);
        assert_served(frontend.get("k", seen), Some("after"), "sequential", "committed");
        frontend.get("k", RequestOptions { deadline_ms: 30_000, ..fresh }).expect("it can prove its age");
    }
}

#[test]
fn causal_operations_succeed_on_both_sides_and_read_their_own_writes() {
    let mut cluster = split(&["left:0", "left:1", "right:0", "right:1"]);
    for (node, side) in [(WITH_MAJORITY, "left"), (CUT_OFF, "right")] {
        for (index, frontend) in frontends(&cluster, node).iter().enumerate() {
            let key = format!("{side}:{index}");
            assert_eq!(
                frontend.get(&key, patient("causal")).expect("a reply").value.as_deref(),
                Some("before")
            );
            let wrote = frontend.set(&key, side, patient("causal")).expect("accepted");
            assert_eq!((&*wrote.level, &*wrote.state), ("causal", "tentative"));
            let token = wrote.token.expect("a token");
            // Through the other frontend of the same node too.
            for other_frontend in frontends(&cluster, node) {
                let read = other_frontend.get(&key, patient("causal").after(&token)).expect("a reply");
                assert_eq!((read.value.as_deref(), &*read.level), (Some(side), "causal"));
                if node == CUT_OFF {
                    assert_eq!(read.state, "tentative", "the minority cannot resolve it");
                }
            }
        }
    }
    // Neither side has the other's write. After the healing every node has it, committed.
    for frontend in frontends(&cluster, WITH_MAJORITY) {
        assert_served(frontend.get("right:0", patient("causal")), Some("before"), "causal", "committed");
    }
    heal(&mut cluster);
    for key in ["left:0", "left:1", "right:0", "right:1"] {
        settles(&cluster, key, key.split(':').next());
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_causal_operation_that_depends_on_the_other_side_is_behind() {
    let mut cluster = split(&["k"]);
    let [redis, _] = frontends(&cluster, WITH_MAJORITY);
    let strong = redis.set("k", "after", patient("linearizable")).expect("written").token.expect("a token");
    let weak =
        redis.set("k", "later", patient("causal").after(&strong)).expect("accepted").token.expect("a token");
    for token in [&strong, &weak] {
        for frontend in frontends(&cluster, CUT_OFF) {
            assert_rejected(frontend.get("k", at("causal").after(token)), &["BEHIND"]);
            assert_rejected(frontend.set("k", "lost", at("causal").after(token)), &["BEHIND"]);
        }
        for frontend in frontends(&cluster, WITH_MAJORITY) {
            let read = frontend.get("k", patient("causal").after(token)).expect("a reply");
            assert_eq!(read.value.as_deref(), Some("later"));
        }
    }
    // The other way round: a session that depends on a write at the cut-off node must wait
    // elsewhere. A new session does not depend on it.
    let [lone, _] = frontends(&cluster, CUT_OFF);
    let token = lone.set("k", "alone", patient("causal")).expect("accepted").token.expect("a token");
    for frontend in frontends(&cluster, WITH_MAJORITY) {
        assert_rejected(frontend.get("k", at("causal").after(&token)), &["BEHIND"]);
        assert_rejected(frontend.set("k", "lost", at("linearizable").after(&token)), &["NOQUORUM"]);
        let decided = patient("linearizable").after(&weak);
        assert_served(frontend.get("k", decided), Some("later"), "linearizable", "committed");
    }
    heal(&mut cluster);
    for frontend in frontends(&cluster, WITH_MAJORITY) {
        frontend.get("k", patient("causal").after(&token)).expect("the session goes on");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_strong_write_that_depends_on_the_other_side_has_no_quorum() {
    let mut cluster = split(&["k", "other"]);
    let mut tokens = Vec::new();
    for (holder, asked) in [(CUT_OFF, WITH_MAJORITY), (WITH_MAJORITY, CUT_OFF)] {
        let [redis, _] = frontends(&cluster, holder);
        let wrote = redis.set("k", "held here", patient("causal")).expect("accepted");
        assert_eq!(wrote.state, "tentative");
        let token = wrote.token.expect("a token");
        for frontend in frontends(&cluster, asked) {
            // On every shard. A session that depends on nothing does not wait.
            for key in ["k", "other"] {
                assert_rejected(frontend.set(key, "lost", at("linearizable").after(&token)), &["NOQUORUM"]);
            }
            if asked == WITH_MAJORITY {
                assert_served(
                    frontend.set("other", "taken", patient("linearizable")),
                    None,
                    "linearizable",
                    "committed",
                );
            }
        }
        tokens.push(token);
    }
    heal(&mut cluster);
    for token in &tokens {
        for frontend in frontends(&cluster, WITH_MAJORITY) {
            let options = patient("linearizable").after(token);
            assert_served(frontend.set("k", "after all", options), None, "linearizable", "committed");
        }
    }
    settles(&cluster, "k", Some("after all"));
}

#[test]
#[ignore = "ci: starts processes"]
fn eventual_operations_succeed_on_both_sides() {
    let mut cluster = split(&["k"]);
    let [redis, _] = frontends(&cluster, WITH_MAJORITY);
    let seen = redis.set("k", "after", patient("linearizable")).expect("written").token.expect("a token");
    for frontend in frontends(&cluster, CUT_OFF) {
        // An eventual read does not depend on the session.
        let read = frontend.get("k", patient("eventual").after(&seen)).expect("a reply");
        assert_eq!((read.value.as_deref(), &*read.level), (Some("before"), "eventual"));
    }
    for (node, side) in [(WITH_MAJORITY, "left"), (CUT_OFF, "right")] {
        for (index, frontend) in frontends(&cluster, node).iter().enumerate() {
            let key = format!("new:{side}:{index}");
            let wrote = frontend.set(&key, side, patient("eventual")).expect("accepted");
            assert_eq!((&*wrote.level, &*wrote.state), ("eventual", "tentative"));
            let read = frontend.get(&key, patient("eventual")).expect("a reply");
            assert_eq!((read.value.as_deref(), &*read.level), (Some(side), "eventual"));
        }
    }
    heal(&mut cluster);
    for index in 0..2 {
        settles(&cluster, &format!("new:left:{index}"), Some("left"));
        settles(&cluster, &format!("new:right:{index}"), Some("right"));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_ladder_uses_its_first_step_in_the_majority_and_its_last_in_the_minority() {
    const LADDER: &str = "linearizable;200ms, eventual";
    let cluster = split(&["k", "w"]);
    let options = patient(LADDER);
    for frontend in frontends(&cluster, WITH_MAJORITY) {
        let read = frontend.get("k", patient("linearizable, eventual")).expect("a reply");
        assert_eq!((&*read.level, &*read.state), ("linearizable", "committed"));
    }
    for frontend in frontends(&cluster, CUT_OFF) {
        let read = frontend.get("k", options).expect("a reply");
        assert_eq!((read.value.as_deref(), &*read.level), (Some("before"), "eventual"));
        let wrote = frontend.set("w", "mine", options).expect("accepted");
        assert_eq!((&*wrote.level, &*wrote.state), ("eventual", "tentative"));
    }
}

/// One of five nodes is cut off, and has no replica of the keys' shards.
#[test]
#[ignore = "ci: starts processes"]
fn an_eventual_write_is_held_by_a_node_that_reaches_no_replica() {
    const HOLDER: u64 = 5;
    let mut cluster = TestCluster::start(5);
    let view = cluster.view(WITH_MAJORITY).expect("its status");
    let is_elsewhere = |key: &String| {
        let slot = proto::values::slots::slot_of(key.as_bytes()).0;
        let of_key =
            |shard: &&proto::status::ShardStatus| (shard.first_slot..=shard.last_slot).contains(&slot);
        let shard = view.shards.iter().find(of_key).expect("every slot has a shard");
        !shard.replicas.contains(&HOLDER)
    };
    let keys: Vec<String> = (0..).map(|n| format!("k{n}")).filter(is_elsewhere).take(2).collect();
    let locks: Vec<String> = (0..).map(|n| format!("lock{n}")).filter(is_elsewhere).take(2).collect();
    isolate(&mut cluster, HOLDER);
    for (index, frontend) in frontends(&cluster, HOLDER).iter().enumerate() {
        for key in [&keys[index], &locks[index]] {
            let wrote = frontend.set(key, "held", patient("eventual")).expect("accepted");
            assert_eq!((&*wrote.level, &*wrote.state), ("eventual", "tentative"));
        }
        assert_rejected(frontend.get(&keys[index], at("eventual")), &["BEHIND"]);
        assert_rejected(frontend.set(&keys[index], "lost", at("causal")), &["NOQUORUM"]);
    }
    assert_eq!(cluster.view(HOLDER).expect("its status").hints, 4);
    for (index, frontend) in frontends(&cluster, WITH_MAJORITY).iter().enumerate() {
        frontend.set(&locks[index], "theirs", patient("linearizable")).expect("written");
    }
    heal(&mut cluster);
    for key in &keys {
        settles(&cluster, key, Some("held"));
    }
    for key in &locks {
        settles(&cluster, key, Some("theirs"));
    }
    // The node with the hint learns a little later that the write is resolved.
    let held = |cluster: &cli::dev::Cluster| match cluster.view(HOLDER) {
        Ok(view) => (view.hints > 0).then(|| format!("{} hints are held", view.hints)),
        Err(error) => Some(error.to_string()),
    };
    cluster.wait_until(TIMEOUT, held).expect("nothing is held any more");
}

/// Waits until every node returns the same committed value through both frontends.
fn settles(cluster: &TestCluster, key: &str, value: Option<&str>) {
    let end = Instant::now() + TIMEOUT;
    let all: Vec<Frontend> = cluster.ids().into_iter().flat_map(|node| frontends(cluster, node)).collect();
    loop {
        let served: Vec<_> = all.iter().map(|frontend| frontend.get(key, at("eventual"))).collect();
        let settled = |served: &Result<Served, String>| {
            served
                .as_ref()
                .is_ok_and(|served| served.value.as_deref() == value && served.state == "committed")
        };
        if served.iter().all(settled) {
            break;
        }
        assert!(Instant::now() < end, "{key} does not settle as {value:?}: {served:?}");
    }
    let [redis, _] = frontends(cluster, WITH_MAJORITY);
    assert_eq!(redis.get(key, patient("linearizable")).expect("a reply").value.as_deref(), value);
}

#[test]
#[ignore = "ci: starts processes"]
fn demo_levels_shows_each_level_on_each_side() {
    let output = run(Command::new(QUARTET).args(["demo", "levels"]).env_remove("QUARTET_REQUIREPASS"), b"");
    expect_exit(&output, 0);
    let text = stdout(&output);
    // The first word of each side's cell. The times vary, and so does whether a weak write is
    // resolved yet.
    let row = |name: &str| {
        let line =
            text.lines().find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("{name}: {text}"));
        let cells: Vec<&str> =
            line[name.len()..].split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        let word = |cell: &str| cell.split([' ', ',']).next().unwrap_or_default().to_owned();
        assert_eq!(cells.len(), 2, "{line}");
        (word(cells[0]), word(cells[1]))
    };
    let pair = |left: &str, right: &str| (left.to_owned(), right.to_owned());
    for level in ["linearizable", "sequential"] {
        let (left, right) = row(&format!("{level} write"));
        assert!(left == "accepted" && (right == "NOQUORUM" || right == "UNKNOWN"), "{text}");
    }
    assert_eq!(row("linearizable read"), pair("\"left\"", "NOQUORUM"));
    assert_eq!(row("sequential read, new session"), pair("\"left\"", "\"before\""));
    assert_eq!(row("sequential read, left's session"), pair("\"left\"", "BEHIND"));
    for level in ["causal", "eventual"] {
        assert_eq!(row(&format!("{level} write")), pair("accepted", "accepted"));
    }
    assert_eq!(row("causal read, own session"), pair("\"left\"", "\"right\""));
    assert_eq!(row("causal read, left's session"), pair("\"left\"", "BEHIND"));
    assert_eq!(row("eventual read"), pair("\"left\"", "\"right\""));

    // After the healing, a strong write wins over a write that had not seen it. Among weak writes
    // the newest wins, and counters and sets merge.
    let settled = |key: &str| {
        let line = text
            .lines()
            .find(|line| line.trim_start().starts_with(key))
            .unwrap_or_else(|| panic!("{key}: {text}"));
        line.trim_start()[key.len()..].trim().to_owned()
    };
    assert_eq!(settled("demo:lock "), "\"left\" on all nodes");
    assert_eq!(settled("demo:causal "), "\"right\" on all nodes");
    assert_eq!(settled("demo:eventual "), "\"right\" on all nodes");
    assert_eq!(settled("demo:visits "), "5 on all nodes", "{text}");
    assert_eq!(settled("demo:guests "), "ann, bob, cid on all nodes");
    let superseded = text.split("superseded").nth(1).unwrap_or_default();
    assert!(superseded.contains("demo:lock"), "{text}");
}
