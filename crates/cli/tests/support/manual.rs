//! A cluster whose nodes are started individually with `quartet start`, and join by address.

use super::harness::{QUARTET, run, stderr, stdout};
use super::ports::Ports;
use super::process::{Process, start};
use super::socket::eventually;
use quartet_client::Options;
use quartet_client::blocking::Client;
use serde_json::Value;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;
use tempfile::TempDir;

/// The directory and ports of the nodes, which are numbered from 0.
pub(crate) struct ManualCluster {
    pub(crate) dir: TempDir,
    ports: Ports,
}

impl ManualCluster {
    /// An empty cluster.
    pub(crate) fn new() -> ManualCluster {
        ManualCluster { dir: tempfile::tempdir().expect("a temporary directory"), ports: Ports::take() }
    }

    /// An address of a node. `above` is 0 for Redis clients, 100 for HTTP and 200 for peers.
    pub(crate) fn address(&self, node: u16, above: u16) -> String {
        format!("127.0.0.1:{}", self.ports.base + node + above)
    }

    /// The data directory of a node.
    pub(crate) fn data(&self, node: u16) -> PathBuf {
        self.dir.path().join(node.to_string())
    }

    /// The command that starts a node.
    pub(crate) fn command(&self, node: u16, more: &[&str]) -> Command {
        start(&self.data(node), self.ports.base + node, more)
    }

    /// Starts a node.
    pub(crate) fn spawn(&self, node: u16, more: &[&str]) -> Process {
        Process::spawn(&mut self.command(node, more))
    }

    /// Starts a node that joins the cluster through `member`.
    pub(crate) fn join(&self, node: u16, member: u16) -> Process {
        self.spawn(node, &["--join", &self.address(member, 200)])
    }

    /// Runs `quartet` with these arguments against this node.
    pub(crate) fn quartet(&self, node: u16, arguments: &[&str]) -> Output {
        let at = self.address(node, 0);
        run(Command::new(QUARTET).args(arguments).args(["--at", &at]), b"")
    }

    /// A client that knows these nodes.
    pub(crate) fn client(&self, nodes: impl Iterator<Item = u16>) -> Client {
        let addresses: Vec<String> = nodes.map(|node| self.address(node, 0)).collect();
        let options = Options { deadline: Duration::from_secs(30), ..Options::default() };
        Client::new(&addresses, options).expect("a client")
    }

    /// Waits until a node's status satisfies `holds`.
    pub(crate) fn until(&self, node: u16, what: &str, holds: impl Fn(&Value) -> bool) {
        eventually(|| {
            let output = self.quartet(node, &["status", "--json"]);
            let status = serde_json::from_slice(&output.stdout).ok().filter(&holds);
            status.ok_or_else(|| format!("waiting for {what}: {}{}", stdout(&output), stderr(&output)))
        });
    }
}

/// Whether each shard has a leader, `wanted` voters and no move in progress. If that lets them
/// survive the loss of a node, so must the metadata group.
pub(crate) fn has_voters(status: &Value, wanted: usize) -> bool {
    let count = |shard: &Value, field: &str| shard[field].as_array().map_or(0, Vec::len);
    let voters = |group: &Value| count(group, "replicas") - count(group, "followers");
    status["shards"].as_array().is_some_and(|shards| {
        !shards.is_empty()
            && (wanted < 3 || voters(&status["directory_placement"]) >= 3)
            && shards.iter().all(|shard| {
                shard["next"].is_null() && shard["leader"].is_number() && voters(shard) == wanted
            })
    })
}
