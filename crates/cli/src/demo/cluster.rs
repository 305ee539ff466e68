//! The cluster of a demonstration. It runs with the code of `dev`, in a temporary folder that is
//! removed at the end.
//!
//! Unless the person names a port, the cluster takes free ones from 10,000 on. These are below the
//! ports that systems give to outgoing connections, and away from those of `dev`.

use crate::dev::{Cluster, Plan};
use crate::terminal::exit::{Exit, Failure};
use crate::connect::pinned_session; use crate::connect::secret;
use client::blocking::{Connection, PinnedSession, Place};
use client::{Options, Reply};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const NODES: usize = 3;
/// The time for anything that a healthy cluster does at once.
const PATIENCE: Duration = Duration::from_secs(60);
const GLANCE: Duration = Duration::from_millis(20);

/// A running cluster. Its folder is removed when it is dropped.
pub(super) struct Stage {
    // This is dropped first, because the nodes write into the folder.
    cluster: Cluster,
    folder: Folder,
    password: Option<String>,
    stop: Arc<AtomicBool>,
}

/// A folder that is removed at the end.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        // If the folder cannot be removed, the system will empty its temporary folder some day.
        let _left = std::fs::remove_dir_all(&self.0);
    }
}

impl Stage {
    /// Starts a cluster at this port, or at free ones, and waits until it serves.
    pub(super) fn set(port: Option<u16>) -> Result<Stage, Failure> {
        let stop = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            signal_hook::flag::register(signal, stop.clone())
                .map_err(|error| Failure::bad_input(format!("cannot listen for signals: {error}")))?;
        }
        let program = std::env::current_exe()
            .map_err(|error| Failure::bad_input(format!("cannot find this program's own file: {error}")))?;
        let name = format!("quartet-demo-{}-{}", std::process::id(), pinned_session::random_name());
        let folder = Folder(std::env::temp_dir().join(name));
        let password = secret::from_file_or_environment(None, secret::REQUIREPASS)?;
        let mut plan = Plan::new(program, folder.0.clone(), NODES, port.map_or_else(free_ports, Ok)?);
        plan.password = password.clone();
        let cluster = Cluster::start(plan)?;
        let mut stage = Stage { cluster, folder, password, stop };
        stage.until(Cluster::trouble)?;
        Ok(stage)
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder.0
    }

    pub(super) fn places(&self) -> Vec<Place> {
        let place = |id| Place { node: id, address: self.cluster.node(id).resp.clone() };
        self.cluster.ids().into_iter().map(place).collect()
    }

    /// A new session that stays at this node.
    pub(super) fn session(&self, node: u64, deadline: Duration) -> PinnedSession {
        let home = usize::try_from(node).expect("ids are small") - 1;
        let options = Options { password: self.password.clone(), deadline, ..Options::default() };
        PinnedSession::new(self.places(), home, pinned_session::random_name(), options).that_stays(true)
    }

    /// Cuts a node off, and waits until both sides have noticed: the others have elected leaders,
    /// and no node takes one beyond the cut for up.
    pub(super) fn isolate(&mut self, lone: u64) -> Result<(), Failure> {
        self.fault(lone, &["ISOLATE", &lone.to_string()])?;
        self.until(|cluster| {
            cluster.ids().into_iter().find_map(|id| {
                let view = match cluster.view(id) {
                    Ok(view) => view,
                    Err(error) => return Some(error.to_string()),
                };
                // A leader that is cut off still takes itself for the leader.
                let misled = view.shards.iter().any(|shard| shard.leader.is_none_or(|leader| leader == lone));
                let hears = view
                    .nodes
                    .iter()
                    .any(|node| node.id != id && node.state == "up" && (id == lone || node.id == lone));
                (id != lone && misled || hears).then(|| format!("node {id} has not taken the cut in"))
            })
        })
    }

    /// Heals all faults, and waits until the cluster serves.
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

    /// The reply of a node to a command that is in no session.
    pub(super) fn call(&self, node: u64, words: &[&str]) -> Result<Reply, Failure> {
        let address = &self.cluster.node(node).resp;
        let mut connection = Connection::open(address, self.password.as_deref(), PATIENCE)?;
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        Ok(connection.call(&words, PATIENCE)?)
    }

    /// Waits until `trouble` finds nothing any more.
    fn until(&mut self, mut trouble: impl FnMut(&Cluster) -> Option<String>) -> Result<(), Failure> {
        let end = Instant::now() + PATIENCE;
        loop {
            self.goes_on()?;
            let Some(what) = trouble(&self.cluster) else { return Ok(()) };
            if let Some(death) = self.cluster.deaths().first() {
                return Err(Failure::bad_input(format!("node {} ended; {}", death.id, death.last_words)));
            }
            if Instant::now() >= end {
                return Err(Failure::new(
                    Exit::Unreachable,
                    format!("not after {} s: {what}", PATIENCE.as_secs()),
                ));
            }
            std::thread::sleep(GLANCE);
        }
    }

    /// Ends the demonstration if the person has asked for it (Ctrl-C).
    pub(super) fn goes_on(&self) -> Result<(), Failure> {
        match self.stop.load(Ordering::Relaxed) {
            true => Err(Failure::bad_input("stopped before its end")),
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
