//! Forced recovery: two of three nodes are lost with their disks, the last one recovers, and new
//! nodes join it.

use crate::support::harness::{expect_exit, stderr, stdout};
use crate::support::manual::{ManualCluster, has_voters};
use quartet_client::Reply;

#[test]
#[ignore = "ci: starts processes"]
fn the_last_node_of_three_recovers_all_its_data_and_new_nodes_join() {
    let cluster = ManualCluster::new();
    let _first = cluster.spawn(0, &["--shards", "4"]);
    let others = [cluster.join(1, 0), cluster.join(2, 0)];
    cluster.until(0, "three voters", |status| has_voters(status, 3));
    let none = cluster.quartet(0, &["recover"]);
    expect_exit(&none, 0);
    assert!(stdout(&none).contains("nothing to recover"), "{}", stdout(&none));
    let client = cluster.client(0..5);
    for key in 0..200 {
        assert_eq!(client.execute(&["SET", &format!("k{key}"), "kept"]), Ok(Reply::OK));
    }
    // A node's own lag does not count entries that it has not received yet.
    expect_exit(&cluster.quartet(0, &["wait", "--settled"]), 0);
    let is_even = |status: &serde_json::Value| {
        status["shards"].as_array().expect("shards").iter().all(|shard| shard["local"]["lag"] == 0)
    };
    cluster.until(0, "all of it on the first node", is_even);
    drop(others);
    cluster
        .until(0, "the loss", |status| status["ready"] == false && status["shards"][0]["leader"].is_null());
    let asked = cluster.quartet(0, &["recover"]);
    expect_exit(&asked, 3);
    assert!(stdout(&asked).contains("lost: node 2, node 3"), "{}", stdout(&asked));
    assert!(stderr(&asked).contains("--force"), "{}", stderr(&asked));
    expect_exit(&cluster.quartet(0, &["recover", "--force"]), 0);
    for key in 0..200 {
        assert_eq!(client.execute(&["GET", &format!("k{key}")]), Ok(Reply::Bulk("kept".into())));
    }
    // They get new data directories and new IDs.
    let _others = [cluster.join(3, 0), cluster.join(4, 0)];
    cluster.until(0, "three voters again", |status| {
        has_voters(status, 3) && status["nodes"].as_array().is_some_and(|nodes| nodes.len() == 3)
    });
    assert_eq!(client.execute(&["INCR", "after"]), Ok(Reply::Int(1)));
}
