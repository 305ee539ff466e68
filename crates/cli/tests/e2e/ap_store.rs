//! A store that prefers its primary and falls back to the local replica: plain HTTP requests to
//! nodes with the ladder `linearizable, eventual` (`docs/guide/examples/ap-store.md`), while the
//! primary is isolated.

use crate::support::harness::TestCluster;
use crate::support::socket::{eventually, until};
use crate::support::split::{fault, heal, isolate, wait_until_isolated};
use crate::support::web::{Response, request};

/// The option of all nodes.
const LADDER: [&str; 2] = ["--http-level", "linearizable;300ms, eventual"];
/// The header of a request that accepts no weaker level.
const STRICTLY: [(&str, &str); 1] = [("Consistency", "linearizable")];
/// A deadline that outlasts elections and stalls. The first level of the ladder keeps its 300 ms.
const DEADLINE: (&str, &str) = ("Deadline", "40s");

fn send(cluster: &TestCluster, node: u64, method: &str, key: &str, body: &str) -> Response {
    request(&cluster.node(node).http, method, &format!("/kvs/{key}"), &[DEADLINE], body.as_bytes())
}

/// A request that must be linearizable. The nodes' own ladder rightly falls back during a stall.
fn send_with_long_timeout(cluster: &TestCluster, node: u64, method: &str, key: &str, body: &str) -> Response {
    let headers = [("Consistency", "linearizable;30s, eventual"), DEADLINE];
    request(&cluster.node(node).http, method, &format!("/kvs/{key}"), &headers, body.as_bytes())
}

/// Waits until a node serves a write and a read that name no level at `linearizable`.
fn uses_the_majority(cluster: &TestCluster, node: u64) {
    for (method, body) in [("PUT", "v"), ("GET", "")] {
        until("a plain request is linearizable", || {
            send(cluster, node, method, "probe", body).header("consistency") == Some("linearizable")
        });
    }
}

/// The status, value, level and state of a response.
#[track_caller]
fn labelled(response: &Response) -> (u16, String, String, String) {
    let header = |name| response.header(name).unwrap_or_else(|| panic!("no {name}: {response:?}")).to_owned();
    let value = if response.status == 200 { response.text() } else { String::new() };
    (response.status, value, header("consistency"), header("state"))
}

fn seen(status: u16, value: &str, level: &str, state: &str) -> (u16, String, String, String) {
    (status, value.to_owned(), level.to_owned(), state.to_owned())
}

/// Waits until all nodes return this value for a linearizable read.
fn settles(cluster: &TestCluster, key: &str, value: Option<&str>) {
    for node in 1..=3 {
        eventually(|| {
            let read = request(&cluster.node(node).http, "GET", &format!("/kvs/{key}"), &STRICTLY, b"");
            let is = match value {
                Some(value) => read.status == 200 && read.text() == value,
                None => read.status == 404,
            };
            let why = || format!("node {node}: {key} is not {value:?}: {} {}", read.status, read.text());
            is.then_some(()).ok_or_else(why)
        });
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn every_node_serves_without_the_primary_and_no_accepted_write_is_lost() {
    let mut cluster = TestCluster::with_flags(3, &LADDER);
    for key in ["kept", "deleted", "deleted:late"] {
        let wrote = send_with_long_timeout(&cluster, 1, "PUT", key, "old");
        assert_eq!((wrote.status, wrote.header("consistency")), (201, Some("linearizable")));
    }
    // Every node has the value.
    for node in 1..=3 {
        for key in ["kept", "deleted", "deleted:late"] {
            let sequential = [("Consistency", "sequential"), ("Max-Staleness", "1ms"), DEADLINE];
            let path = format!("/kvs/{key}");
            assert_eq!(request(&cluster.node(node).http, "GET", &path, &sequential, b"").status, 200);
        }
    }
    uses_the_majority(&cluster, 1);
    let primary = cluster.leader_of("kept");
    let one = primary % 3 + 1;
    let other = (primary + 1) % 3 + 1;

    // The primary is isolated. The others have a quorum, elect a leader and keep serving.
    isolate(&mut cluster, primary);
    for node in [one, other] {
        uses_the_majority(&cluster, node);
        assert_eq!(
            labelled(&send_with_long_timeout(&cluster, node, "GET", "kept", "")),
            seen(200, "old", "linearizable", "committed")
        );
    }
    assert_eq!(
        labelled(&send(&cluster, primary, "GET", "kept", "")),
        seen(200, "old", "eventual", "committed")
    );
    assert_eq!(labelled(&send_with_long_timeout(&cluster, one, "DELETE", "deleted", "")).2, "linearizable");
    assert_eq!(
        labelled(&send_with_long_timeout(&cluster, other, "GET", "deleted", "")),
        seen(404, "", "linearizable", "committed")
    );
    // Both responses are correct. A node that cannot have the new value returns its own, labelled
    // as possibly stale.
    assert_eq!(
        labelled(&send(&cluster, primary, "GET", "deleted", "")),
        seen(200, "old", "eventual", "committed")
    );
    // The isolated primary accepts a write too.
    let wrote = send(&cluster, primary, "PUT", "by:primary", "p");
    assert_eq!(labelled(&wrote).2, "eventual", "{}", wrote.text());

    // Now no node has a quorum, and all nodes still respond.
    let link = [one.to_string(), other.to_string()];
    fault(&cluster, one, &["cut", &link[0], &link[1]]);
    wait_until_isolated(&mut cluster, one);
    wait_until_isolated(&mut cluster, other);
    for node in [one, other, primary] {
        assert_eq!(
            labelled(&send(&cluster, node, "GET", "kept", "")),
            seen(200, "old", "eventual", "committed")
        );
        let key = format!("by:{node}:alone");
        let wrote = send(&cluster, node, "PUT", &key, "here");
        assert_eq!(wrote.status, 201, "{}", wrote.text());
        assert_eq!(
            (wrote.header("consistency"), wrote.header("state")),
            (Some("eventual"), Some("tentative"))
        );
        assert_eq!(
            labelled(&send(&cluster, node, "GET", &key, "")),
            seen(200, "here", "eventual", "tentative")
        );
    }
    // A linearizable or conditional request fails for lack of a quorum.
    let strictly = request(&cluster.node(one).http, "GET", "/kvs/kept", &STRICTLY, b"");
    assert_eq!(strictly.status, 503, "{}", strictly.text());
    let only_new = [("If-None-Match", "*")];
    let conditional = request(&cluster.node(one).http, "PUT", "/kvs/once", &only_new, b"x");
    assert_eq!(conditional.status, 503, "{}", conditional.text());
    let deleted = send(&cluster, other, "DELETE", "deleted:late", "");
    assert_eq!(
        (deleted.status, deleted.header("consistency")),
        (200, Some("eventual")),
        "{}",
        deleted.text()
    );
    let gone = send(&cluster, other, "GET", "deleted:late", "");
    assert_eq!((gone.status, gone.header("consistency")), (404, Some("eventual")));
    assert_eq!(
        labelled(&send(&cluster, one, "GET", "deleted:late", "")),
        seen(200, "old", "eventual", "committed")
    );

    heal(&mut cluster);
    settles(&cluster, "kept", Some("old"));
    settles(&cluster, "deleted", None);
    settles(&cluster, "deleted:late", None);
    settles(&cluster, "by:primary", Some("p"));
    for node in 1..=3 {
        settles(&cluster, &format!("by:{node}:alone"), Some("here"));
    }
    // The deleted key stays deleted.
    for node in 1..=3 {
        uses_the_majority(&cluster, node);
        assert_eq!(
            labelled(&send_with_long_timeout(&cluster, node, "GET", "deleted", "")),
            seen(404, "", "linearizable", "committed")
        );
    }
}
