//! A cluster for one test, started by the code of `quartet dev` in a temporary directory. If the
//! test fails, it prints the nodes' last log lines.

use super::TIMEOUT;
use super::ports::Ports;
use super::socket::{Socket, eventually, until};
use cli::dev::{Cluster, Plan};
use proto::peer::versions::Versions;
use proto::status::Status;
use quartet_client::Options;
use quartet_client::blocking::Client;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;
use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System};
use tempfile::TempDir;

/// The binary under test. A build for an emulator names a script that starts it there.
pub(crate) const QUARTET: &str = match option_env!("QUARTET_E2E_LAUNCHER") {
    Some(launcher) => launcher,
    None => env!("CARGO_BIN_EXE_quartet"),
};

/// A running cluster. It stops when dropped.
pub(crate) struct TestCluster {
    cluster: Cluster,
    _ports: Ports,
    pub(crate) dir: TempDir,
}

impl TestCluster {
    /// Starts this many nodes, and waits until they serve.
    pub(crate) fn start(nodes: usize) -> TestCluster {
        TestCluster::start_with(nodes, |_| {})
    }

    /// Starts this many nodes with further flags for each, and waits until they serve.
    pub(crate) fn with_flags(nodes: usize, flags: &[&str]) -> TestCluster {
        TestCluster::start_with(nodes, |plan| plan.flags.extend(flags.iter().map(Into::into)))
    }

    /// Starts this many nodes with changes to the plan, and waits until they serve.
    pub(crate) fn start_with(nodes: usize, change: impl FnOnce(&mut Plan)) -> TestCluster {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let ports = Ports::take();
        let mut plan = Plan::new(QUARTET, dir.path().join("cluster"), nodes, ports.base);
        change(&mut plan);
        let cluster = Cluster::start(plan).expect("the nodes start");
        let mut cluster = TestCluster { cluster, _ports: ports, dir };
        cluster.wait_for_service();
        cluster
    }

    /// Waits until every running node has a leader for every shard.
    pub(crate) fn wait_for_service(&mut self) {
        self.cluster.wait_until_serving(TIMEOUT).expect("the cluster serves");
    }

    /// Waits until a node's status satisfies `holds`.
    #[track_caller]
    pub(crate) fn until(&self, id: u64, what: &str, holds: impl Fn(&Status) -> bool) {
        until(&format!("node {id} shows {what}"), || self.view(id).is_ok_and(|view| holds(&view)));
    }

    /// Waits until a node's status shows no `problem`. Fails at once if any node exits.
    #[track_caller]
    pub(crate) fn wait_for_view(&mut self, id: u64, problem: impl Fn(&Status) -> Option<String>) {
        let problem =
            |cluster: &Cluster| cluster.view(id).map_or_else(|why| Some(why.to_string()), |it| problem(&it));
        self.wait_until(TIMEOUT, problem).expect("the status changes");
    }

    /// Waits until every node uses the newest peer protocol.
    pub(crate) fn upgraded(self) -> TestCluster {
        for id in self.ids() {
            self.until(id, "the newest protocol", |view| view.protocol == Versions::OURS.newest);
        }
        self
    }

    /// A RESP3 connection to a node.
    pub(crate) fn socket(&self, id: u64) -> Socket {
        Socket::resp3(&self.node(id).resp)
    }

    /// A client that has all addresses.
    pub(crate) fn client(&self) -> Client {
        self.client_with(Duration::from_secs(30))
    }

    /// A client that has all addresses and this deadline.
    pub(crate) fn client_with(&self, deadline: Duration) -> Client {
        let options = Options { deadline, ..Options::default() };
        Client::connect_with(&self.addresses(), self.plan().connector(), options).expect("a client")
    }

    /// The node that leads the most shards, according to node `observer`.
    pub(crate) fn main_leader(&self, observer: u64) -> u64 {
        let view = self.view(observer).expect("a status");
        view.leads().into_iter().max_by_key(|&(_, shards)| shards).expect("there are nodes").0
    }

    /// The leader of a key's shard. Waits if there is none, as during an election.
    pub(crate) fn leader_of(&self, key: &str) -> u64 {
        eventually(|| {
            let output = self.quartet(&["where", "--json", key]);
            let place: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            place["leader"].as_u64().ok_or("the key has no leader")
        })
    }

    /// Waits until every node reports each shard's preferred leader, its first replica. No further
    /// leadership transfer is due then, and the nodes lead equally many shards, give or take one.
    pub(crate) fn leads_evenly(&mut self) {
        let pending = |cluster: &Cluster| {
            cluster.ids().into_iter().find_map(|id| match cluster.view(id) {
                Ok(view) => {
                    let shard = view.shards.iter().find(|shard| shard.leader != Some(shard.replicas[0]))?;
                    Some(format!(
                        "node {id} reports {:?} as the leader of shard {}",
                        shard.leader, shard.shard
                    ))
                }
                Err(error) => Some(error.to_string()),
            })
        };
        self.wait_until(TIMEOUT, pending).expect("the preferred leaders take over");
        let leads = self.view(1).expect("a status").leads();
        let counts = || leads.iter().map(|&(_, shards)| shards);
        assert!(counts().max() <= counts().min().map(|least| least + 1), "leaders are uneven: {leads:?}");
    }

    /// Resident memory of a node, in bytes.
    pub(crate) fn resident_bytes(&self, id: u64) -> u64 {
        let pid = Pid::from_u32(self.pid(id).expect("the node runs"));
        let mut system = System::new().expect("this system is supported");
        let memory = ProcessRefreshKind::nothing().without_tasks().with_memory();
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, memory);
        system.process(pid).expect("the system shows it").memory()
    }

    /// The most resident memory that a node has had, in bytes.
    #[cfg(target_os = "linux")]
    pub(crate) fn peak_resident_bytes(&self, id: u64) -> u64 {
        let pid = self.pid(id).expect("the node runs");
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("Linux shows it");
        let line = status.lines().find(|line| line.starts_with("VmHWM:")).expect("a line for it");
        line.split_whitespace().nth(1).and_then(|kib| kib.parse::<u64>().ok()).expect("a number") * 1024
    }

    /// Runs `quartet` with these arguments and `--at` this cluster's node 1.
    pub(crate) fn quartet(&self, arguments: &[&str]) -> Output {
        self.quartet_with_input(arguments, b"")
    }

    /// Runs `quartet` with these arguments, `--at` this cluster's node 1, and `input` on its stdin.
    pub(crate) fn quartet_with_input(&self, arguments: &[&str], input: &[u8]) -> Output {
        let mut command = Command::new(QUARTET);
        command.arg(arguments[0]).args(["--at", &self.node(1).resp]).args(&arguments[1..]);
        run(command.env_remove("QUARTET_REQUIREPASS"), input)
    }
}

/// Runs a command to its end with bytes on its stdin.
pub(crate) fn run(command: &mut Command, input: &[u8]) -> Output {
    use std::io::Write;
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the command starts");
    let mut stdin = child.stdin.take().expect("it is piped");
    // A command may exit without reading its input.
    let _unread = stdin.write_all(input);
    drop(stdin);
    child.wait_with_output().expect("the command ends")
}

/// Restores a backup into a new data directory.
pub(crate) fn restore(from: &Path, data: &Path) -> Output {
    run(Command::new(QUARTET).arg("restore").arg(from).arg("--data").arg(data), b"")
}

/// The backup that a successful `quartet backup` has made.
pub(crate) fn made(output: &Output) -> PathBuf {
    expect_exit(output, 0);
    PathBuf::from(stdout(output).trim_end())
}

/// The stdout of a command.
pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The stderr of a command.
pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Asserts an exit code, and prints the command's output if it differs.
#[track_caller]
pub(crate) fn expect_exit(output: &Output, code: i32) {
    assert_eq!(output.status.code(), Some(code), "stdout: {}\nstderr: {}", stdout(output), stderr(output));
}

impl Deref for TestCluster {
    type Target = Cluster;
    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for TestCluster {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for id in self.ids() {
            let log = std::fs::read_to_string(&self.node(id).log).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(25)..];
            eprintln!("--- node {id}, last log lines:\n{}", last.join("\n"));
        }
    }
}
