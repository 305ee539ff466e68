//! The cluster of a demonstration. It runs with the code of `dev`, in a temporary directory that is
//! removed at the end.
//!
//! Without `--port`, the cluster uses free ports from 10,000 up. These are below the ephemeral port
//! range, and away from the ports of `dev`.

use crate::dev::{Cluster, Plan};
use console::connect::pinned_session;
use console::connect::secret;
use console::terminal::exit::{Exit, Failure};
use quartet_client::blocking::{Connection, PinnedSession, Place};
use quartet_client::{Options, Reply};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const NODES: usize = 3;
/// The timeout for operations that a healthy cluster completes quickly.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A running cluster. Its directory is removed when it is dropped.
pub(super) struct DemoCluster {
    // Dropped first, because the nodes write to the directory.
    cluster: Cluster,
    dir: TempDir,
    password: Option<String>,
    stop: Arc<AtomicBool>,
}

impl DemoCluster {
    /// Starts a cluster on this port, or on free ports, and waits until it is ready.
    pub(super) fn start(port: Option<u16>) -> Result<DemoCluster, Failure> {
        let stop = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            signal_hook::flag::register(signal, stop.clone())
                .map_err(|error| Failure::bad_input(format!("cannot install signal handlers: {error}")))?;
        }
        let program = std::env::current_exe()
            .map_err(|error| Failure::bad_input(format!("cannot locate the quartet executable: {error}")))?;
        let dir = TempDir::with_prefix("quartet-demo-")
            .map_err(|error| Failure::bad_input(format!("cannot create a temporary directory: {error}")))?;
        let password = secret::from_file_or_environment(None, secret::REQUIREPASS)?;
        let mut plan = Plan::new(program, dir.path(), NODES, port.map_or_else(free_ports, Ok)?);
        plan.password = password.clone();
        let cluster = Cluster::start(plan)?;
        let mut demo = DemoCluster { cluster, dir, password, stop };
        demo.until(Cluster::problem)?;
        Ok(demo)
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(super) fn places(&self) -> Vec<Place> {
        let place = |id| Place { node: id, address: self.cluster.node(id).resp.clone() };
        self.cluster.ids().into_iter().map(place).collect()
    }

    /// A new session that is pinned to this node.
    pub(super) fn session(&self, node: u64, deadline: Duration) -> PinnedSession {
        let home = usize::try_from(node).expect("ids are small") - 1;
        let options = Options { password: self.password.clone(), deadline, ..Options::default() };
        PinnedSession::new(self.places(), home, pinned_session::random_name(), options).that_stays(true)
    }

    /// Isolates a node, and waits until both sides have detected it: the majority has elected
    /// leaders, and no node reports a node on the other side as up.
    pub(super) fn isolate(&mut self, isolated: u64) -> Result<(), Failure> {
        self.fault(isolated, &["ISOLATE", &isolated.to_string()])?;
        self.until(|cluster| {
            cluster.ids().into_iter().find_map(|id| {
                let view = match cluster.view(id) {
                    Ok(view) => view,
                    Err(error) => return Some(error.to_string()),
                };
                // An isolated leader still reports itself as the leader.
                let lacks_leader =
                    view.shards.iter().any(|shard| shard.leader.is_none_or(|leader| leader == isolated));
                let sees_other_side = view.nodes.iter().any(|node| {
                    node.id != id && node.state == "up" && (id == isolated || node.id == isolated)
                });
                (id != isolated && lacks_leader || sees_other_side)
                    .then(|| format!("node {id} has not detected the partition"))
            })
        })
    }

    /// Heals all faults, and waits until the cluster is ready.
    pub(super) fn heal(&mut self, at: u64) -> Result<(), Failure> {
        self.fault(at, &["HEAL"])?;
        self.until(Cluster::problem)
    }

    fn fault(&self, at: u64, words: &[&str]) -> Result<(), Failure> {
        match self.call(at, &[&["QUARTET", "FAULT"], words].concat())? {
            Reply::Error(text) => Err(Failure::bad_input(text)),
            _ => Ok(()),
        }
    }

    /// Sends a command to a node outside of any session.
    pub(super) fn call(&self, node: u64, words: &[&str]) -> Result<Reply, Failure> {
        let address = &self.cluster.node(node).resp;
        let mut connection = Connection::open(address, self.password.as_deref(), TIMEOUT)?;
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        Ok(connection.call(&words, TIMEOUT)?)
    }

    /// Waits until `problem` returns `None`.
    fn until(&mut self, mut problem: impl FnMut(&Cluster) -> Option<String>) -> Result<(), Failure> {
        let end = Instant::now() + TIMEOUT;
        loop {
            self.check_interrupted()?;
            let Some(what) = problem(&self.cluster) else { return Ok(()) };
            if let Some(exit) = self.cluster.exits().first() {
                return Err(Failure::bad_input(format!("node {} exited; {}", exit.id, exit.last_log_line)));
            }
            if Instant::now() >= end {
                return Err(Failure::new(
                    Exit::Unreachable,
                    format!("timed out after {} s: {what}", TIMEOUT.as_secs()),
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Fails if the user has interrupted the demonstration (Ctrl-C).
    pub(super) fn check_interrupted(&self) -> Result<(), Failure> {
        if self.stop.load(Ordering::Relaxed) { Err(Failure::bad_input("interrupted")) } else { Ok(()) }
    }
}

/// The first port of a range that is free.
fn free_ports() -> Result<u16, Failure> {
    const RANGES: u16 = 30;
    let first = u16::try_from(std::process::id() % u32::from(RANGES)).expect("less than 30");
    let bases = (0..RANGES).map(|step| 10_000 + (first + step) % RANGES * 300);
    let is_free = |base: u16| {
        let mut ports = (0..NODES as u16).flat_map(|node| [0, 100, 200].map(|offset| base + node + offset));
        ports.all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok())
    };
    let mut bases = bases;
    bases
        .find(|&base| is_free(base))
        .ok_or_else(|| Failure::bad_input("no free ports between 10000 and 19000"))
}
