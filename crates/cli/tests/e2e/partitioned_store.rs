//! A sharded store, configured from a file, whose client knows only one node
//! (`docs/guide/examples/partitioned-store.md`).

use crate::support::harness::{expect_exit, stdout};
use crate::support::manual::{ManualCluster, has_voters};

#[test]
#[ignore = "ci: starts processes"]
fn partitioned_store_groups_of_five_survive_two_failures() {
    let cluster = ManualCluster::new();
    let file = cluster.dir.path().join("store.conf");
    let initial_members: Vec<String> = (0..5).map(|node| cluster.address(node, 200)).collect();
    let options =
        format!("replicas = 5\nshards = 4\njoin = {}\nbootstrap-expect = 5\n", initial_members.join(","));
    std::fs::write(&file, options).expect("a file");
    let file = file.to_str().expect("a UTF-8 path");
    let mut nodes: Vec<_> = (0..5).map(|node| cluster.spawn(node, &["--config", file])).collect();
    cluster.until(0, "groups of five", |status| has_voters(status, 5));
    for key in ["a", "b", "c", "d", "e"] {
        expect_exit(&cluster.quartet(4, &["put", key, "1"]), 0);
        assert!(stdout(&cluster.quartet(2, &["where", key])).contains("leader"));
    }
    // Kills the first two nodes. Their shards elect new leaders.
    nodes.drain(..2);
    for key in ["a", "b", "c", "d", "e"] {
        expect_exit(&cluster.quartet(4, &["cas", "--deadline", "30s", key, "1", "2"]), 0);
        expect_exit(&cluster.quartet(4, &["cas", "--deadline", "30s", key, "1", "3"]), 3);
        assert_eq!(stdout(&cluster.quartet(2, &["get", "--deadline", "30s", key])).trim_end(), "2");
    }
}
