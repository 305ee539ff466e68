//! The shopping cart at `causal`: as a set and as a list, across invocations, across a partition,
//! and with many concurrent sessions.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::socket::{eventually, until};
use crate::support::split::{heal, isolate};
use cli::cart::{Cart, Entry, Shape};
use quartet_client::Options;
use quartet_client::blocking::{PinnedSession, Place};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// A cart in a session on one node. The session fails over only if that node does not respond.
fn cart(cluster: &TestCluster, name: &str, shape: Shape, node: u64, session: &str) -> Cart {
    Cart::of(name, shape, pinned(cluster, node, session))
}

/// A cart in a session that stays at its node.
fn cart_that_stays(cluster: &TestCluster, name: &str, shape: Shape, node: u64, session: &str) -> Cart {
    Cart::of(name, shape, pinned(cluster, node, session).that_stays(true))
}

fn pinned(cluster: &TestCluster, node: u64, session: &str) -> PinnedSession {
    let place = |id| Place { node: id, address: cluster.node(id).resp.clone() };
    let places = cluster.ids().into_iter().map(place).collect();
    let home = usize::try_from(node).expect("ids are small") - 1;
    let options = Options { deadline: Duration::from_secs(30), ..Options::default() };
    PinnedSession::new(places, home, session.to_owned(), options)
}

fn names(items: &[Entry]) -> Vec<&str> {
    let mut names: Vec<&str> = items.iter().map(|entry| &*entry.item).collect();
    names.sort_unstable();
    names
}

/// Waits until a new session at each node sees exactly these items.
fn settles(cluster: &TestCluster, name: &str, shape: Shape, expected: &[&str]) {
    for node in cluster.ids() {
        eventually(|| {
            let items = cart(cluster, name, shape, node, &format!("look-{node}")).items().expect("read");
            let why = format!("node {node} sees {items:?} and not {expected:?}");
            (names(&items) == expected).then_some(()).ok_or(why)
        });
    }
}

/// Waits until this cart is committed on each node, and a new session depends on nothing tentative.
/// A node that is isolated earlier may return `BEHIND` (`docs/reference/guarantees.md`, *Stable
/// reads*).
fn wait_until_resolved(cluster: &TestCluster, name: &str, shape: Shape) {
    /// The length of a token without dots.
    const WITHOUT_DOTS: usize = 46;
    let end = Instant::now() + TIMEOUT;
    for node in cluster.ids() {
        let mut look = cart(cluster, name, shape, node, &format!("rests-{node}"));
        look.items().expect("read");
        while look.session().token().is_none_or(|token| token.len() > WITHOUT_DOTS) {
            assert!(Instant::now() < end, "node {node} still has unresolved writes");
            look.items().expect("read");
        }
        // The replica catches up with the session.
        look.items().expect("read");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn cart_keeps_its_session_across_invocations_and_nodes() {
    let cluster = TestCluster::start(3);
    let state = cluster.dir.path().join("cart.json");
    let run_at = |node: u64, words: &[&str], input: &str| -> Output {
        let mut command = Command::new(QUARTET);
        command.args(["cart", "--at", &cluster.node(node).resp, "--state"]).arg(&state).args(words);
        run(command.env_remove("QUARTET_REQUIREPASS"), input.as_bytes())
    };
    expect_exit(&run_at(1, &["get"], ""), 2);
    for shape in [&[][..], &["--list"]] {
        expect_exit(&run_at(1, &[&["login", "alice"], shape].concat(), ""), 0);
        expect_exit(&run_at(2, &["put", "two apples"], ""), 0);
        expect_exit(&run_at(3, &["put", "pears"], ""), 0);
        let output = run_at(1, &["get"], "");
        expect_exit(&output, 0);
        let text = stdout(&output);
        let items: Vec<(&str, &str)> = text.lines().filter_map(|line| line.split_once("  ")).collect();
        assert_eq!(items.iter().map(|&(_, item)| item).collect::<Vec<_>>(), ["two apples", "pears"]);
        let times: Vec<&str> = items.iter().map(|&(time, _)| time).collect();
        assert!(times[0] <= times[1] && times[0].ends_with(" UTC"), "each item carries its time: {text}");
        let output = run_at(2, &["remove", "plums"], "");
        expect_exit(&output, 1);
        assert!(stderr(&output).contains("not in the cart"), "{}", stderr(&output));
        expect_exit(&run_at(3, &["remove", "two apples"], ""), 0);
        assert!(stdout(&run_at(1, &["get"], "")).ends_with("  pears\n"));
        expect_exit(&run_at(2, &["finalize"], ""), 0);
        assert_eq!(stdout(&run_at(3, &["get"], "")), "");
        // One command per line.
        let output = run_at(1, &[], "put bread\n\nput milk\nremove bread\nget\n");
        expect_exit(&output, 0);
        assert!(stdout(&output).ends_with("  milk\n"), "{}", stdout(&output));
        expect_exit(&run_at(1, &["finalize"], ""), 0);
    }
    expect_exit(&run_at(1, &["logout"], ""), 0);
    expect_exit(&run_at(1, &["get"], ""), 2);
    erased_everywhere(&cluster);
}

#[test]
#[ignore = "ci: starts processes"]
fn cart_combines_a_given_session_with_the_stored_one() {
    let mut cluster = TestCluster::start(3);
    let state = cluster.dir.path().join("cart.json");
    let run_at = |cluster: &TestCluster, node: u64, words: &[&str]| -> Output {
        let mut command = Command::new(QUARTET);
        command.args(["cart", "--at", &cluster.node(node).resp, "--state"]).arg(&state).args(words);
        run(command.env_remove("QUARTET_REQUIREPASS"), b"")
    };
    isolate(&mut cluster, 3);
    expect_exit(&run_at(&cluster, 3, &["login", "alice"]), 0);
    expect_exit(&run_at(&cluster, 3, &["put", "tea"]), 0);
    let output = cluster.quartet(&["put", "--meta", "--deadline", "30000", "other", "v"]);
    expect_exit(&output, 0);
    let meta: serde_json::Value = serde_json::from_str(&stderr(&output)).expect("one line of JSON");
    let token = meta["session"].as_str().expect("a token");
    // No node has everything that both sessions have seen: the tea and the other write are on
    // different sides of the partition.
    let output = run_at(&cluster, 1, &["--session", token, "--deadline", "3000", "get"]);
    expect_exit(&output, 5);
    assert_eq!(stdout(&output), "", "an empty cart would be wrong");
    heal(&mut cluster);
    let output = run_at(&cluster, 1, &["--session", token, "--deadline", "30000", "get"]);
    expect_exit(&output, 0);
    assert!(stdout(&output).ends_with("  tea\n"), "{}", stdout(&output));
}

#[test]
#[ignore = "ci: starts processes"]
fn cart_edits_on_both_sides_of_a_partition_merge() {
    let mut cluster = TestCluster::start(3);
    for shape in [Shape::Set, Shape::List] {
        let mut left = cart(&cluster, "both", shape, 1, "left-before");
        for item in ["apples", "bread", "milk"] {
            left.put(item).expect("accepted");
        }
        settles(&cluster, "both", shape, &["apples", "bread", "milk"]);
    }
    for shape in [Shape::Set, Shape::List] {
        wait_until_resolved(&cluster, "both", shape);
    }
    isolate(&mut cluster, 3);
    for shape in [Shape::Set, Shape::List] {
        let mut left = cart_that_stays(&cluster, "both", shape, 1, &format!("left-{shape:?}"));
        let mut right = cart_that_stays(&cluster, "both", shape, 3, &format!("right-{shape:?}"));
        assert_eq!(names(&right.items().expect("the other side answers, too")), ["apples", "bread", "milk"]);
        left.put("pears").expect("accepted");
        assert!(left.remove("apples").expect("accepted"));
        right.put("plums").expect("accepted");
        assert!(right.remove("bread").expect("accepted"));
        // One side removes an item that the other side puts again. The first has not seen the new
        // entry, so it stays.
        assert!(left.remove("milk").expect("accepted"));
        right.put("milk").expect("accepted");
        assert_eq!(names(&left.items().expect("read")), ["bread", "pears"]);
        assert_eq!(names(&right.items().expect("read")), ["apples", "milk", "plums"]);
    }
    heal(&mut cluster);
    for shape in [Shape::Set, Shape::List] {
        settles(&cluster, "both", shape, &["milk", "pears", "plums"]);
    }
    // A node is killed, and the session continues on the next one. That requires a second copy of
    // its writes.
    let mut moving = Cart::of("both", Shape::Set, pinned(&cluster, 2, "moving").with_acks(Some(2)));
    moving.put("tea").expect("accepted");
    moving.items().expect("read");
    cluster.kill(2);
    moving.put("salt").expect("taken at another node");
    assert_eq!(names(&moving.items().expect("read")), ["milk", "pears", "plums", "salt", "tea"]);
    cluster.restart(2).expect("it starts");
    cluster.wait_for_service();
    settles(&cluster, "both", Shape::Set, &["milk", "pears", "plums", "salt", "tea"]);
}

#[test]
#[ignore = "soak: slow"]
fn cart_1500_clients_that_finalize_after_each_request_never_use_the_metadata_group() {
    const CLIENTS: usize = 1_500;
    const THREADS: usize = 20;
    let cluster = TestCluster::start(3);
    // The metadata group is a separate Raft group. Only metadata changes advance its log index.
    let metadata = |node| -> (u64, u64) {
        let status = crate::support::web::get(&cluster.node(node).http, "/admin/status").json();
        let group = &status["directory"];
        (group["applied"].as_u64().expect("a number"), group["term"].as_u64().expect("a number"))
    };
    // A node that has just started may still have to apply an older entry.
    let at_rest = || -> Vec<(u64, u64)> {
        let end = Instant::now() + TIMEOUT;
        loop {
            let seen: Vec<_> = (1..=3).map(metadata).collect();
            std::thread::sleep(Duration::from_millis(500));
            let again: Vec<_> = (1..=3).map(metadata).collect();
            if seen == again && seen.iter().all(|one| *one == seen[0]) {
                return seen;
            }
            assert!(Instant::now() < end, "the metadata group does not settle: {seen:?}, then {again:?}");
        }
    };
    let before = at_rest();
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            let cluster = &cluster;
            scope.spawn(move || {
                for client in (thread..CLIENTS).step_by(THREADS) {
                    let shape = if client % 2 == 0 { Shape::Set } else { Shape::List };
                    let name = format!("client-{client}");
                    let mut cart = cart(cluster, &name, shape, client as u64 % 3 + 1, &name);
                    cart.put("apples").expect("accepted");
                    cart.finalize().expect("erased");
                    assert_eq!(cart.items().expect("read"), []);
                }
            });
        }
    });
    let after = at_rest();
    for (node, (before, after)) in before.into_iter().zip(after).enumerate() {
        // A new leader appends one entry. Clients add none.
        assert!(after.0 - before.0 <= after.1 - before.1, "node {}: {before:?}, then {after:?}", node + 1);
    }
    erased_everywhere(&cluster);
}

#[test]
#[ignore = "soak: keeps two CPUs busy"]
fn cart_nodes_are_added_and_one_loses_its_disk_while_1500_clients_shop() {
    const CLIENTS: usize = 1_500;
    const THREADS: usize = 20;
    let cluster = ManualCluster::new();
    let _first = cluster.spawn(0, &["--shards", "8"]);
    let mut second = Some(cluster.join(1, 0));
    let _third = cluster.join(2, 0);
    cluster.until(0, "three voters", |status| has_voters(status, 3));
    let done = AtomicUsize::new(0);
    let shopper = |client: usize| {
        let place = |node: u16| Place { node: u64::from(node) + 1, address: cluster.address(node, 0) };
        let options = Options { deadline: Duration::from_secs(60), ..Options::default() };
        let name = format!("client-{client}");
        let session = PinnedSession::new((0..3).map(place).collect(), client % 3, name.clone(), options);
        Cart::of(&name, Shape::Set, session)
    };
    std::thread::scope(|scope| {
        for thread in 0..THREADS {
            let done = &done;
            let shopper = &shopper;
            scope.spawn(move || {
                for client in (thread..CLIENTS).step_by(THREADS) {
                    let mut cart = shopper(client);
                    cart.put("apples").expect("accepted");
                    cart.put("pears").expect("accepted");
                    assert_eq!(names(&cart.items().expect("read")), ["apples", "pears"]);
                    cart.remove("apples").expect("removed");
                    done.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let after = |share: usize| {
            let end = Instant::now() + TIMEOUT;
            while done.load(Ordering::Relaxed) < CLIENTS / 10 * share && Instant::now() < end {
                std::thread::sleep(Duration::from_millis(5));
            }
        };
        after(1);
        let _fourth = cluster.join(3, 0);
        after(2);
        let _fifth = cluster.join(4, 2);
        after(3);
        // Recent writes reach the other replicas within milliseconds.
        cluster.until(1, "nothing that only it has", |status| status["undecided"] == 0);
        drop(second.take());
        expect_exit(&run(Command::new(QUARTET).arg("rebuild").arg(cluster.data(1)), b""), 0);
        second = Some(cluster.spawn(1, &[]));
        cluster.until(1, "its data", |status| status["ready"] == true && status["rebuilding"] == 0);
        cluster.until(0, "five whole nodes", |status| {
            has_voters(status, 3) && status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 5)
        });
    });
    for client in (0..CLIENTS).step_by(50) {
        until(&format!("client {client} has only its pears"), || {
            names(&shopper(client).items().expect("read")) == ["pears"]
        });
    }
}

/// Waits until no key is left.
fn erased_everywhere(cluster: &TestCluster) {
    until("a finalized cart is erased everywhere", || {
        cluster.client().execute(&["DBSIZE"]).expect("asked") == quartet_client::Reply::Int(0)
    });
}
