//! The cluster of a demonstration. It runs with the code of `dev`, in a temporary directory that is
//! removed at the end.
//!
//! Without `--port`, the cluster uses free ports from 10,000 up. These are below the ephemeral port
//! range, and away from the ports of `dev`.

use crate::dev::{Cluster, Plan};
use crate::terminal::exit::{Exit, Failure};
use crate::connect::pinned_session; use crate::connect::secret;
use client::blocking::{Connection, PinnedSession, Place};
use client::{Options, Reply};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const NODES: usize = 3;
/// The timeout for operations that a healthy cluster completes quickly.
const PATIENCE: Duration = Duration::from_secs(60);
const GLANCE: Duration = Duration::from_millis(20);

/// A running cluster. Its directory is removed when it is dropped.
pub(super) struct Stage {
    // Dropped first, because the nodes write to the directory.
    cluster: Cluster,
    folder: TempDir,
    password: Option<String>,
    stop: Arc<AtomicBool>,
}

impl Stage {
    /// Starts a cluster on this port, or on free ports, and waits until it is ready.
    pub(super) fn set(port: Option<u16>) -> Result<Stage, Failure> {
        let stop = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            signal_hook::flag::register(signal, stop.clone())
                .map_err(|error| Failure::bad_input(format!("cannot install signal handlers: {error}")))?;
        }
        let program = std::env::current_exe()
            .map_err(|error| Failure::bad_input(format!("cannot locate the quartet executable: {error}")))?;
        let folder = TempDir::with_prefix("quartet-demo-")
            .map_err(|error| Failure::bad_input(format!("cannot create a temporary directory: {error}")))?;
        let password = secret::from_file_or_environment(None, secret::REQUIREPASS)?;
        let mut plan = Plan::new(program, folder.path(), NODES, port.map_or_else(free_ports, Ok)?);
        plan.password = password.clone();
        let cluster = Cluster::start(plan)?;
        let mut stage = Stage { cluster, folder, password, stop };
        stage.until(Cluster::trouble)?;
        Ok(stage)
    }

    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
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
    pub(super) fn isolate(&mut self, lone: u64) -> Result<(), Failure> {
        self.fault(lone, &["ISOLATE", &lone.to_string()])?;
        self.until(|cluster| {
            cluster.ids().into_iter().find_map(|id| {
                let view = match cluster.view(id) {
                    Ok(view) => view,
                    Err(error) => return Some(error.to_string()),
                };
                // An isolated leader still reports itself as the leader.
                let misled = view.shards.iter().any(|shard| shard.leader.is_none_or(|leader| leader == lone));
                let hears = view
                    .nodes
                    .iter()
                    .any(|node| node.id != id && node.state == "up" && (id == lone || node.id == lone));
                (id != lone && misled || hears).then(|| format!("node {id} has not detected the partition"))
            })
        })
    }

    /// Heals all faults, and waits until the cluster is ready.
    pub(super) fn heal(&mut self, at: u64) -> Result<(), Failure> {
        self.fault(at, &["HEAL"])?;
        self.until(Cluster::trouble)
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
        let mut connection = Connection::open(address, self.password.as_deref(), PATIENCE)?;
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        Ok(connection.call(&words, PATIENCE)?)
    }

    /// Waits until `problem` returns `None`.
    fn until(&mut self, mut trouble: impl FnMut(&Cluster) -> Option<String>) -> Result<(), Failure> {
        let end = Instant::now() + PATIENCE;
        loop {
            self.goes_on()?;
            let Some(what) = trouble(&self.cluster) else { return Ok(()) };
            if let Some(death) = self.cluster.deaths().first() {
                return Err(Failure::bad_input(format!("node {} exited; {}", death.id, death.last_words)));
            }
            if Instant::now() >= end {
                return Err(Failure::new(
                    Exit::Unreachable,
                    format!("timed out after {} s: {what}", PATIENCE.as_secs()),
                ));
            }
            std::thread::sleep(GLANCE);
        }
    }

    /// Fails if the user has interrupted the demonstration (Ctrl-C).
    pub(super) fn goes_on(&self) -> Result<(), Failure> {
        match self.stop.load(Ordering::Relaxed) {
            true => Err(Failure::bad_input("interrupted")),
            false => Ok(()),
        }
    }
}

/// The first port of a range that is free.
fn free_ports() -> Result<u16, Failure> {
    const RANGES: u16 = 30;
    let first = u16::try_from(std::process::id() % u32::from(RANGES)).expect("less than 30");
    let bases = (0..RANGES).map(|step| 10_000 + (first + step) % RANGES * 300);
    let is_free = |base: u16| {
        let mut ports = (0..NODES as u16).flat_map(|node| [0, 100, 200].map(|front| base + node + front));
        ports.all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok())
    };
    let mut bases = bases;
    bases
        .find(|&base| is_free(base))
        .ok_or_else(|| Failure::bad_input("no free ports between 10000 and 19000"))
}
