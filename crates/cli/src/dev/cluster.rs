//! Starts, monitors and stops the node processes of one cluster. For tests it also kills, pauses
//! and resumes them.
//!
//! Dropping a `Cluster` kills its running nodes. Each node has its own process group, so Ctrl-C in
//! a terminal reaches only `dev`, which then stops the nodes gracefully.

use super::availability;
use super::layout;
use super::plan::{LOOPBACK, NodePlan, Plan};
use console::connect::parse_status;
use proto::status::Status;
use quartet_client::blocking::Connection;
use rustix::process::{Pid, Signal, kill_process};
use server::config::MAX_DEFAULT_CORES;
use std::fmt;
use std::fs::OpenOptions;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// The time that a node has to stop before it is killed.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout of one status request.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Why a cluster cannot start or is not ready, as a message that names the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DevError(pub(super) String);

impl DevError {
    fn is_denial(&self) -> bool {
        ["NOAUTH", "DENIED", "WRONGPASS", "NOPERM"].iter().any(|code| self.0.contains(code))
    }
}

/// Asks `/readyz`, which needs neither a login nor TLS.
fn is_ready(http: &str) -> bool {
    let config = ureq::Agent::config_builder().proxy(None).timeout_global(Some(STATUS_TIMEOUT)).build();
    ureq::Agent::from(config).get(format!("http://{http}/readyz")).call().is_ok()
}

impl fmt::Display for DevError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for DevError {}

/// The processes of one cluster. Nodes have ids from 1.
#[derive(Debug)]
pub struct Cluster {
    plan: Plan,
    nodes: Vec<Node>,
    left_out: Vec<(u64, DevError)>,
}

#[derive(Debug)]
struct Node {
    plan: NodePlan,
    process: Option<Child>,
}

/// A node that exited on its own.
#[derive(Debug)]
pub struct NodeExit {
    /// The id of the node.
    pub id: u64,
    /// The exit status.
    pub status: ExitStatus,
    /// The last line of its log, or the log's path.
    pub last_log_line: String,
}

impl Cluster {
    /// Starts all nodes of a plan, after waiting for exiting nodes of the same directory. The
    /// cluster becomes ready later: see [`Cluster::wait_until_serving`].
    ///
    /// # Errors
    /// The directory holds another cluster, a process cannot be started, or other processes use the
    /// ports or data directories of more nodes than the cluster can spare.
    pub fn start(plan: Plan) -> Result<Cluster, DevError> {
        let resolved =
            layout::resolve(&plan.data, Some(plan.nodes), Some(plan.port), Some(plan.regions.clone()))?;
        let mut cluster = Cluster { nodes: Vec::with_capacity(plan.nodes), plan, left_out: Vec::new() };
        for mut node in cluster.plan.node_plans() {
            if let Err(why) = availability::wait_until_free(&node) {
                cluster.left_out.push((node.id, why));
            } else if cluster.plan.has_optional_ports {
                // The user did not ask for these ports, so they must not prevent the start.
                let [standalone, sentinel] =
                    node.optional_ports().map(|(.., port)| availability::is_port_free(&node, port));
                if !standalone {
                    node.standalone = None;
                }
                if !sentinel {
                    node.sentinel = None;
                }
            }
            cluster.nodes.push(Node { plan: node, process: None });
        }
        let free: Vec<u64> = cluster.ids().into_iter().filter(|id| !cluster.is_left_out(*id)).collect();
        if let Some((_, why)) = cluster.left_out.first()
            && !cluster.can_serve_with(&free)
        {
            return Err(why.clone());
        }
        let listen = Some(cluster.plan.listen.clone()).filter(|listen| listen != LOOPBACK);
        layout::save(&cluster.plan.data, &layout::Layout { listen, ..resolved })?;
        for id in free {
            cluster.restart(id)?;
        }
        Ok(cluster)
    }

    /// Nodes that were not started because their port or data directory is in use, with the reason.
    pub fn left_out(&self) -> &[(u64, DevError)] {
        &self.left_out
    }

    fn is_left_out(&self, id: u64) -> bool {
        self.left_out.iter().any(|(left_out, _)| *left_out == id)
    }

    /// Whether the cluster can serve with only these nodes. An existing cluster needs a majority;
    /// bootstrap needs all nodes.
    fn can_serve_with(&self, ids: &[u64]) -> bool {
        ids.len() > self.nodes.len() / 2 && ids.iter().all(|id| self.node(*id).data.join("identity").exists())
    }

    /// Whether the cluster can serve with the running nodes.
    pub fn can_serve(&self) -> bool {
        let running: Vec<u64> = self.ids().into_iter().filter(|id| self.pid(*id).is_some()).collect();
        self.can_serve_with(&running)
    }

    /// The plan of the cluster.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The ids of all nodes.
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.plan.id).collect()
    }

    /// One node's addresses and paths.
    pub fn node(&self, id: u64) -> &NodePlan {
        &self.nodes[index(id)].plan
    }

    /// The RESP addresses of all nodes.
    pub fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.plan.resp.clone()).collect()
    }

    /// The process ID of a running node.
    pub fn pid(&self, id: u64) -> Option<u32> {
        self.nodes[index(id)].process.as_ref().map(Child::id)
    }

    /// Starts a stopped node.
    ///
    /// # Errors
    /// The process cannot be started, or its log file cannot be written.
    pub fn restart(&mut self, id: u64) -> Result<(), DevError> {
        let node = &mut self.nodes[index(id)];
        assert!(node.process.is_none(), "node {id} is already running");
        let words = self.plan.words(&node.plan);
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command.args(["--exit-with-parent", &std::process::id().to_string()]);
        // The nodes share this machine's CPUs with each other and with their clients.
        let share = (std::thread::available_parallelism().map_or(1, usize::from) / (self.plan.nodes + 1))
            .clamp(1, MAX_DEFAULT_CORES);
        command.env("QUARTET_CORES", std::env::var("QUARTET_CORES").unwrap_or_else(|_| share.to_string()));
        command.envs(self.plan.environment.iter().map(|(name, value)| (name, value)));
        command.stdin(Stdio::null()).stdout(Stdio::null()).process_group(0);
        if !self.plan.verbose {
            let log = OpenOptions::new().create(true).append(true).open(&node.plan.log);
            let log =
                log.map_err(|error| DevError(format!("cannot write {}: {error}", node.plan.log.display())))?;
            command.stderr(log);
        }
        let process = command
            .spawn()
            .map_err(|error| DevError(format!("cannot start {}: {error}", self.plan.program.display())))?;
        node.process = Some(process);
        Ok(())
    }

    /// Returns the nodes that have exited on their own since the last call.
    pub fn exits(&mut self) -> Vec<NodeExit> {
        let mut exits = Vec::new();
        for node in &mut self.nodes {
            let Some(process) = &mut node.process else { continue };
            if let Ok(Some(status)) = process.try_wait() {
                node.process = None;
                // A killed process cannot log the reason.
                let last_log_line = match status.signal() {
                    Some(_) => format!("its log is {}", node.plan.log.display()),
                    None => last_log_line(&node.plan.log),
                };
                exits.push(NodeExit { id: node.plan.id, status, last_log_line });
            }
        }
        exits
    }

    /// Returns the cluster status from this node.
    ///
    /// # Errors
    /// The node is unreachable, or its reply is not a status.
    pub fn view(&self, id: u64) -> Result<Status, DevError> {
        let result = Connection::open_with(&self.node(id).resp, &self.plan.connector(), STATUS_TIMEOUT)
            .and_then(|mut connection| connection.call(&[b"QUARTET", b"STATUS"], STATUS_TIMEOUT));
        let reply = result.map_err(|error| DevError(error.to_string()))?;
        parse_status(&reply).map_err(DevError)
    }

    /// Returns why the cluster is not ready, or `None` if each running node has a leader for every
    /// shard.
    pub fn problem(&self) -> Option<String> {
        let running: Vec<_> = self.nodes.iter().filter(|node| node.process.is_some()).collect();
        if running.is_empty() {
            return Some("no node is running".to_owned());
        }
        running.into_iter().find_map(|node| match self.view(node.plan.id) {
            Ok(view) => view.problem(node.plan.id),
            // The cluster's users may have been changed so that `dev` cannot log in.
            Err(error) if error.is_denial() && is_ready(&node.plan.http) => None,
            Err(error) => Some(format!("node {}: {error}", node.plan.id)),
        })
    }

    /// Waits until each running node has a leader for every shard.
    ///
    /// # Errors
    /// A node exited, or the wait timed out. The message has the reason.
    pub fn wait_until_serving(&mut self, limit: Duration) -> Result<(), DevError> {
        self.wait_until(limit, Cluster::problem)
    }

    /// Waits until `problem` returns `None`.
    ///
    /// # Errors
    /// A node exited, or the wait timed out. The message has the last problem.
    pub fn wait_until(
        &mut self,
        limit: Duration,
        mut problem: impl FnMut(&Cluster) -> Option<String>,
    ) -> Result<(), DevError> {
        let end = Instant::now() + limit;
        loop {
            if let Some(exit) = self.exits().first() {
                return Err(DevError(format!(
                    "node {} exited ({}); {}",
                    exit.id, exit.status, exit.last_log_line
                )));
            }
            let Some(what) = problem(self) else { return Ok(()) };
            if Instant::now() >= end {
                return Err(DevError(format!("timed out after {} s: {what}", limit.as_secs())));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Kills a node (SIGKILL), as a crash would. Does nothing if the node is not running.
    pub fn kill(&mut self, id: u64) {
        if let Some(mut process) = self.nodes[index(id)].process.take() {
            // Both calls fail only if the process has exited.
            let _gone = process.kill();
            let _gone = process.wait();
        }
    }

    /// Kills several nodes at once, before any of them can detect it.
    pub fn kill_all(&mut self, ids: &[u64]) {
        for &id in ids {
            self.signal(id, Signal::KILL);
        }
        for &id in ids {
            self.kill(id);
        }
    }

    /// Sends SIGTERM to a node and does not wait. See [`Cluster::stopped`].
    pub fn ask_to_stop(&self, id: u64) {
        self.signal(id, Signal::TERM);
    }

    /// Waits until a node has exited after SIGTERM.
    ///
    /// # Errors
    /// The node did not exit in time and was killed, or it exited with a failure.
    pub fn stopped(&mut self, id: u64) -> Result<(), DevError> {
        let node = &mut self.nodes[index(id)];
        let Some(process) = &mut node.process else { return Ok(()) };
        let end = Instant::now() + STOP_TIMEOUT;
        let status = loop {
            match process.try_wait() {
                Ok(Some(status)) => break status,
                Ok(None) if Instant::now() < end => std::thread::sleep(POLL_INTERVAL),
                Ok(None) => {
                    self.kill(id);
                    return Err(DevError(format!(
                        "node {id} did not stop within {} s and was killed; its data is safe",
                        STOP_TIMEOUT.as_secs()
                    )));
                }
                Err(error) => return Err(DevError(format!("node {id}: {error}"))),
            }
        };
        node.process = None;
        if status.success() {
            Ok(())
        } else {
            Err(DevError(format!(
                "node {id} exited with an error ({status}); {}",
                last_log_line(&node.plan.log)
            )))
        }
    }

    /// Stops a node gracefully.
    ///
    /// # Errors
    /// As [`Cluster::stopped`].
    pub fn stop(&mut self, id: u64) -> Result<(), DevError> {
        self.ask_to_stop(id);
        self.stopped(id)
    }

    /// Stops all nodes gracefully and in parallel, including those that were restarted manually.
    ///
    /// # Errors
    /// The error of the first node that did not stop cleanly. The others are still stopped.
    pub fn stop_all(&mut self) -> Result<(), DevError> {
        let ids = self.ids();
        for &id in &ids {
            self.signal(id, Signal::CONT);
            self.ask_to_stop(id);
        }
        let absent = self.nodes.iter().filter(|node| node.process.is_none());
        let manual_process: Vec<NodePlan> =
            absent.filter(|node| stop_manual_process(&node.plan)).map(|node| node.plan.clone()).collect();
        let mut ends: Vec<_> = ids.into_iter().map(|id| self.stopped(id)).collect();
        ends.extend(manual_process.iter().map(availability::wait_until_free));
        ends.into_iter().collect()
    }

    /// Pauses a node (SIGSTOP).
    pub fn pause(&self, id: u64) {
        self.signal(id, Signal::STOP);
    }

    /// Resumes a paused node (SIGCONT).
    pub fn resume(&self, id: u64) {
        self.signal(id, Signal::CONT);
    }

    fn signal(&self, id: u64, signal: Signal) {
        let pid = self.pid(id).and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
        if let Some(pid) = pid {
            // A process that has just exited needs no signal.
            let _ended = kill_process(pid, signal);
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for id in self.ids() {
            self.kill(id);
        }
    }
}

fn index(id: u64) -> usize {
    usize::try_from(id).expect("ids are small") - 1
}

/// Sends SIGTERM to a node that was restarted manually. Returns `false` if there is none.
fn stop_manual_process(node: &NodePlan) -> bool {
    let process = availability::manual_process(node).and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
    process.is_some_and(|process| kill_process(process, Signal::TERM).is_ok())
}

/// The last line of a node's log.
fn last_log_line(log: &Path) -> String {
    const BYTES: u64 = 600;
    let read = || -> std::io::Result<String> {
        let mut file = std::fs::File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(BYTES)))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    match read() {
        Ok(text) => match text.trim().lines().last() {
            Some(line) => format!("last log line: {line}"),
            None => "its log is empty".to_owned(),
        },
        Err(_) => "it has no log file".to_owned(),
    }
}
