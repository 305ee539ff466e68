//! Isolates one node, and waits until both sides have detected the partition: the majority has
//! elected its own leaders, and the isolated node has none.

use super::TIMEOUT;
use super::harness::{QUARTET, TestCluster, expect_exit, run};
use cli::dev::Cluster;
use std::process::Command;

/// Runs `quartet fault …` at one node.
pub(crate) fn fault(cluster: &TestCluster, at: u64, words: &[&str]) {
    let mut command = Command::new(QUARTET);
    command.args(["fault", "--at", &cluster.node(at).resp]).args(words);
    expect_exit(&run(command.env_remove("QUARTET_REQUIREPASS"), b""), 0);
}

/// Isolates a node, and waits until both sides have noticed.
pub(crate) fn isolate(cluster: &mut TestCluster, lone: u64) {
    fault(cluster, lone, &["isolate", &lone.to_string()]);
    let others: Vec<u64> = cluster.ids().into_iter().filter(|&id| id != lone).collect();
    let trouble = |cluster: &Cluster| {
        others
            .iter()
            .find_map(|&id| led_without(cluster, id, lone))
            .or_else(|| isolation_pending(cluster, lone))
    };
    cluster.wait_until(TIMEOUT, trouble).expect("both sides notice");
}

/// Heals everything, and waits until every node serves.
pub(crate) fn heal(cluster: &mut TestCluster) {
    fault(cluster, 1, &["heal"]);
    cluster.wait_for_service();
}

/// Why node `observer` still depends on `lone`, or `None` if others lead all shards.
fn led_without(cluster: &Cluster, observer: u64, lone: u64) -> Option<String> {
    let view = match cluster.view(observer) {
        Ok(view) => view,
        Err(error) => return Some(error.to_string()),
    };
    let missing = view.shards.iter().find(|shard| shard.leader.is_none_or(|leader| leader == lone));
    missing.map(|shard| format!("node {observer} sees shard {} led by {:?}", shard.shard, shard.leader))
}

/// Why an isolated node has not detected the partition, or `None` if it has: no peer is reachable,
/// and no shard has a leader, not even the node itself.
fn isolation_pending(cluster: &Cluster, lone: u64) -> Option<String> {
    let view = match cluster.view(lone) {
        Ok(view) => view,
        Err(error) => return Some(error.to_string()),
    };
    let heard = view.nodes.iter().find(|node| node.id != lone && node.state == "up");
    let led = view.shards.iter().find(|shard| shard.leader.is_some());
    heard.map(|node| format!("node {lone} still reaches node {}", node.id)).or_else(|| {
        led.map(|shard| format!("node {lone} sees shard {} led by {:?}", shard.shard, shard.leader))
    })
}

/// Waits until an isolated node has detected the partition. Until then it may forward a write, and
/// a forwarded write cannot fall back to a lower step of its ladder.
pub(crate) fn wait_until_isolated(cluster: &mut TestCluster, lone: u64) {
    cluster.wait_until(TIMEOUT, |cluster| isolation_pending(cluster, lone)).expect("it notices");
}
