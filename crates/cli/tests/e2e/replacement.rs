//! Node replacement, the safety checks of membership changes, and cluster settings, with real
//! processes. The stories in `crates/sim/tests/stories/members` cover the planner.

use crate::support::harness::{expect_exit, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use crate::support::process::Process;
use crate::support::socket::until;
use crate::support::web::{get, request, status_at};
use quartet_client::Reply;
use serde_json::{Value, json};

/// Starts nodes one after the other, so that node `n` gets the id `n + 1`.
fn grow(cluster: &ManualCluster, count: u16, options: &[&str]) -> Vec<Option<Process>> {
    let first = cluster.address(0, 200);
    let start = |node: u16| {
        let own = if node == 0 { ["--shards", "4"] } else { ["--join", first.as_str()] };
        let process = cluster.spawn(node, &[&own, options].concat());
        cluster.until(0, "the new node", |status| status["nodes"][usize::from(node)]["state"] == "up");
        Some(process)
    };
    let nodes = (0..count).map(start).collect();
    settled(cluster, 3);
    nodes
}

fn settled(cluster: &ManualCluster, voters: usize) {
    cluster.until(0, "a settled cluster", |status| {
        has_voters(status, voters)
            && stdout(&cluster.quartet(0, &["plan"])).contains("every shard is where it should be")
    });
}

fn wait_until_ready(cluster: &ManualCluster, node: u16) {
    until("the node is ready", || status_at(&cluster.address(node, 100), "/readyz") == Some(200));
}

fn post(cluster: &ManualCluster, path: &str, body: &Value) -> (u16, Value) {
    let response = request(&cluster.address(0, 100), "POST", path, &[], body.to_string().as_bytes());
    (response.status, response.json())
}

#[test]
#[ignore = "soak: replaces three nodes in turn"]
fn every_disk_is_replaced_in_turn_without_losing_the_quorum() {
    let cluster = ManualCluster::new();
    let mut nodes = grow(&cluster, 3, &[]);
    assert_eq!(cluster.client(0..3).execute(&["SET", "key", "kept"]), Ok(Reply::OK));
    for node in [2, 1, 0] {
        nodes[usize::from(node)] = None;
        std::fs::remove_dir_all(cluster.data(node)).expect("the data directory exists");
        nodes[usize::from(node)] = Some(cluster.join(node, (node + 1) % 3));
        wait_until_ready(&cluster, node);
    }
    assert_eq!(cluster.client(0..3).execute(&["GET", "key"]), Ok(Reply::Bulk("kept".into())));
    for old in ["1", "2", "3"] {
        expect_exit(&cluster.quartet(0, &["remove", old, "--force"]), 0);
    }
    settled(&cluster, 3);
}

#[test]
#[ignore = "ci: starts processes"]
fn unsafe_changes_are_rejected_and_a_replacement_is_not_ready_until_it_votes() {
    let cluster = ManualCluster::new();
    let mut nodes = grow(&cluster, 3, &[]);
    let checked = cluster.quartet(0, &["drain", "3", "--dry-run"]);
    expect_exit(&checked, 0);
    assert!(stderr(&checked).contains("fall from 3 to 2"), "{}", stderr(&checked));

    nodes[2] = None;
    // Both before and after the others have noticed the failure.
    for order in ["leave", "remove"] {
        let rejected = cluster.quartet(0, &[order, "3"]);
        expect_exit(&rejected, 5);
        assert!(stderr(&rejected).contains("Nothing was changed"), "{}", stderr(&rejected));
        cluster.until(0, "the failure, and no drain", |status| {
            let running = &status["nodes"][1];
            let stopped = &status["nodes"][2];
            stopped["state"] == "silent" && stopped["leaving"] == "no" && running["state"] == "up"
        });
    }
    for order in [&["drain", "2"][..], &["leave", "2"], &["remove", "2", "--force"]] {
        let rejected = cluster.quartet(0, order);
        expect_exit(&rejected, 3);
        assert!(stderr(&rejected).contains("no quorum"), "{}", stderr(&rejected));
    }
    for order in ["drain", "give-up"] {
        let (status, problem) = post(&cluster, "/admin/members", &json!({ "node": 2, "order": order }));
        assert_eq!((status, &problem["code"]), (409, &json!("unsafe")), "{problem}");
    }
    let forced = json!({ "node": 2, "order": "drain", "allow_unsafe": true, "dry_run": true });
    assert_eq!(post(&cluster, "/admin/members", &forced).0, 200);

    // While moves are paused, the replacement cannot get its votes.
    expect_exit(&cluster.quartet(0, &["plan", "--pause"]), 0);
    std::fs::remove_dir_all(cluster.data(2)).expect("the data directory exists");
    let log = cluster.dir.path().join("replacement.log");
    let mut start = cluster.command(2, &["--join", &cluster.address(0, 200)]);
    start.stderr(std::fs::File::create(&log).expect("a file"));
    nodes[2] = Some(Process::spawn(&mut start));
    cluster.until(2, "the replacement", |status| status["taking_over"] == 5);
    let probe = get(&cluster.address(2, 100), "/readyz");
    assert!(probe.status == 503 && probe.text().contains("is not yet a voter"), "{}", probe.text());
    expect_exit(&cluster.quartet(0, &["plan", "--resume"]), 0);
    wait_until_ready(&cluster, 2);
    cluster.until(0, "the takeover", |status| {
        status["nodes"][2]["replicas"] == 0
            && status["nodes"][2]["replaced_by"] == 4
            && status["nodes"][1]["leaving"] == "no"
    });
    let logged = || std::fs::read_to_string(&log).expect("a log");
    until("peers dial the old member", || logged().contains("still connecting to node 3"));
    let text = logged();
    let is_raw = |line: &str| line.contains("closed a peer connection") && line.contains("not node 3");
    assert!(text.matches("still connecting to node 3").count() == 1 && !text.lines().any(is_raw), "{text}");
}

#[test]
#[ignore = "ci: starts processes"]
fn a_node_leaves_through_its_own_port_and_settings_change() {
    let cluster = ManualCluster::new();
    let _nodes = grow(&cluster, 3, &[]);
    let left = cluster.quartet(2, &["leave", &cluster.address(2, 200)]);
    expect_exit(&left, 0);
    assert!(stderr(&left).starts_with("warning: "), "{}", stderr(&left));
    cluster.until(0, "two voters", |status| has_voters(status, 2) && status["nodes"][2].is_null());

    let changed = cluster.quartet(0, &["settings", "--replace-after", "90s", "--deadline", "60s"]);
    expect_exit(&changed, 0);
    let shown = stdout(&changed).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(shown.starts_with("replicas 3 replace-after 90s maxmemory 0 "), "{shown}");
    assert!(
        shown.ends_with(
            " stable-reads auto watch-history 32mb voter-regions auto archive off local-reads auto"
        ),
        "{shown}"
    );
    // A failover may lose the request, so it is repeated.
    cluster.until(0, "one replica", |status| {
        assert_eq!(post(&cluster, "/admin/settings", &json!({ "replicas": 1 })).0, 202);
        has_voters(status, 1)
    });
    let settings = get(&cluster.address(0, 100), "/admin/settings").json();
    assert_eq!([&settings["replicas"], &settings["replace_after_ms"]], [1, 90_000]);
    assert_eq!(settings["eviction"]["maxmemory-policy"], "noeviction");
    assert_eq!(post(&cluster, "/admin/settings", &json!({ "replicas": 8 })).0, 400);
}

#[test]
#[ignore = "soak: fills four nodes"]
fn a_node_cannot_leave_if_its_data_does_not_fit_on_the_others() {
    let cluster = ManualCluster::new();
    let _nodes = grow(&cluster, 4, &["--memory-limit", "4m"]);
    let client = cluster.client(0..4);
    let value = "v".repeat(10_000);
    for key in 0..440 {
        assert_eq!(client.execute(&["SET", &format!("key:{key}"), &value]), Ok(Reply::OK));
    }
    cluster.until(0, "the sizes of the shards", |_| {
        cluster.quartet(0, &["leave", "4", "--dry-run"]).status.code() == Some(3)
    });
    let rejected = cluster.quartet(0, &["leave", "4"]);
    expect_exit(&rejected, 3);
    assert!(stderr(&rejected).contains("no room"), "{}", stderr(&rejected));
}
