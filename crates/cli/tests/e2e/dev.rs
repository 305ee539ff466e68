//! `quartet dev`, as a person or another program uses it.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, expect_exit, run, stderr};
use crate::support::ports::Ports;
use crate::support::process::Process;
use crate::support::socket::until;
use quartet_client::blocking::Client;
use quartet_client::{Options, SetOptions};
use rustix::process::{Pid, Signal, test_kill_process};
use std::io::{BufRead, BufReader, Lines};
use std::path::Path;
use std::process::{ChildStderr, ChildStdout, Command, Stdio};
#[cfg(target_os = "linux")]
use {crate::support::socket::eventually, rustix::process::kill_process, std::time::Duration};

struct Dev {
    /// The nodes exit with it.
    process: Process,
    stdout: Lines<BufReader<ChildStdout>>,
    stderr: Lines<BufReader<ChildStderr>>,
}

impl Dev {
    fn start(data: &Path, arguments: &[&str]) -> Dev {
        let mut process =
            Process::spawn(command(data, arguments).stdout(Stdio::piped()).stderr(Stdio::piped()));
        let stdout = BufReader::new(process.0.stdout.take().expect("it is piped")).lines();
        let stderr = BufReader::new(process.0.stderr.take().expect("it is piped")).lines();
        Dev { process, stdout, stderr }
    }

    /// The line that `dev` prints when the cluster serves.
    fn description(&mut self) -> serde_json::Value {
        match self.stdout.next() {
            Some(line) => serde_json::from_str(&line.expect("a line")).expect("JSON"),
            None => panic!("no line on stdout; stderr: {:?}", self.stderr.by_ref().collect::<Vec<_>>()),
        }
    }

    /// Waits for a message that contains this text.
    fn wait_for_message(&mut self, part: &str) -> bool {
        self.stderr.by_ref().map_while(Result::ok).any(|line| line.contains(part))
    }
}

fn command(data: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(QUARTET);
    command.arg("dev").arg("--data").arg(data).args(arguments);
    command
}

fn pids(description: &serde_json::Value) -> Vec<Pid> {
    let nodes = description["nodes"].as_array().expect("nodes");
    nodes
        .iter()
        .map(|node| Pid::from_raw(node["pid"].as_i64().expect("a pid") as i32).expect("not 0"))
        .collect()
}

fn client(description: &serde_json::Value) -> Client {
    let address = description["nodes"][0]["resp"].as_str().expect("an address").to_owned();
    Client::connect(&[address], Options { deadline: TIMEOUT, ..Options::default() }).expect("a client")
}

fn all_end(pids: &[Pid]) {
    until("the nodes have ended with dev", || !pids.iter().any(|&pid| test_kill_process(pid).is_ok()));
}

#[test]
#[ignore = "ci: starts processes"]
fn dev_describes_its_cluster_in_one_line_stops_cleanly_and_keeps_the_data() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("cluster");
    let ports = Ports::take();
    let port = ports.base.to_string();
    let _taken = std::net::TcpListener::bind(("127.0.0.1", ports.base + 380)).expect("the port is free");
    let mut dev = Dev::start(&data, &["--json", "--nodes", "3", "--port", &port]);
    let description = dev.description();
    let nodes = description["nodes"].as_array().expect("nodes");
    assert_eq!(description["cluster"].as_str().map(str::len), Some(32), "{description}");
    for (index, node) in nodes.iter().enumerate() {
        let at = |offset: u16| format!("127.0.0.1:{}", ports.base + index as u16 + offset);
        assert_eq!(node["id"], index as u64 + 1);
        assert_eq!(
            (&node["resp"], &node["http"], &node["peer"]),
            (&at(0).into(), &at(100).into(), &at(200).into())
        );
        assert_eq!(node["standalone"].as_str(), (index < 2).then(|| at(378)).as_deref());
        assert!(Path::new(node["data"].as_str().expect("a path")).is_dir());
    }
    assert_eq!(nodes.len(), 3);
    assert!(dev.wait_for_message("node 3 has no standalone port"));
    assert!(client(&description).set("kept", "through restarts", &SetOptions::new()).expect("a write"));

    // While it runs, its ports and its directory are in use.
    let output = run(&mut command(&dir.path().join("other"), &["--json", "--port", &port]), b"");
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("port"), "{}", stderr(&output));

    dev.process.signal(Signal::TERM);
    assert_eq!(dev.process.exit_code(), Some(0));
    assert!(dev.stdout.next().is_none(), "one line and no more");
    all_end(&pids(&description));

    // The existing cluster has a different number of nodes, and a different port.
    for arguments in [["--nodes", "5"], ["--port", "29999"]] {
        let output = run(&mut command(&data, &arguments), b"");
        expect_exit(&output, 2);
        assert!(stderr(&output).contains("holds a cluster"), "{}", stderr(&output));
    }

    // Without options, the next start has the same size and ports.
    let mut dev = Dev::start(&data, &["--json"]);
    let again = dev.description();
    assert_eq!(again["cluster"], description["cluster"]);
    assert_eq!(client(&again).get("kept").expect("a read").as_deref(), Some(&b"through restarts"[..]));
    dev.process.signal(Signal::INT);
    assert_eq!(dev.process.exit_code(), Some(0));
    all_end(&pids(&again));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_cluster_of_one_and_one_of_seven_serve() {
    for nodes in ["1", "7"] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let ports = Ports::take();
        let mut dev =
            Dev::start(dir.path(), &["--json", "--nodes", nodes, "--port", &ports.base.to_string()]);
        let description = dev.description();
        assert_eq!(description["nodes"].as_array().map(Vec::len), nodes.parse().ok());
        assert_eq!(client(&description).incr("n", 2).expect("a write"), 2);
        dev.process.signal(Signal::TERM);
        assert_eq!(dev.process.exit_code(), Some(0));
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "ci: starts processes"]
fn nodes_end_with_a_dev_that_is_killed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let mut dev = Dev::start(dir.path(), &["--json", "--port", &ports.base.to_string()]);
    let description = dev.description();
    // A paused node must exit too.
    kill_process(pids(&description)[1], Signal::STOP).expect("it runs");
    dev.process.signal(Signal::KILL);
    dev.process.exit_code();
    // The next `dev` waits for the nodes that are still exiting, and does not mistake them for
    // unrelated processes.
    let again = Dev::start(dir.path(), &["--json"]).description();
    assert_eq!(again["cluster"], description["cluster"]);
    assert_eq!(again["nodes"].as_array().map(Vec::len), Some(3));
    all_end(&pids(&description));
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "ci: starts processes"]
fn dev_reports_a_dead_node_with_its_restart_command_and_keeps_running() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let mut dev = Dev::start(dir.path(), &["--json", "--port", &ports.base.to_string()]);
    let description = dev.description();
    kill_process(pids(&description)[1], Signal::KILL).expect("it runs");
    let line = loop {
        let line = dev.stderr.next().expect("dev goes on").expect("a line");
        if let Some(line) = line.strip_prefix("to start it again: ") {
            break line.to_owned();
        }
    };
    let client = client(&description);
    assert_eq!(client.incr("n", 1).expect("two of three serve"), 1);

    let mut node = Command::new("sh")
        .args(["-c", &format!("exec {line}")])
        .stderr(Stdio::null())
        .spawn()
        .expect("a shell");
    let address = description["nodes"][1]["resp"].as_str().expect("an address").to_owned();
    let options = || Options { deadline: Duration::from_millis(500), ..Options::default() };
    eventually(|| Client::new(&[&address], options())?.execute(&["QUARTET", "STATUS"]));
    // A manually started node outlives a killed `dev`. The next `dev` runs alongside it, and stops
    // it with the others.
    dev.process.signal(Signal::KILL);
    dev.process.exit_code();
    let mut dev = Dev::start(dir.path(), &["--json"]);
    let description = dev.description();
    assert_eq!(description["nodes"].as_array().map(Vec::len), Some(2));
    assert!(dev.wait_for_message(&format!("process {}, which was started manually", node.id())));
    dev.process.signal(Signal::TERM);
    assert_eq!(dev.process.exit_code(), Some(0));
    assert!(node.wait().expect("it ends").success());

    // `dev` names a node that cannot start, with the remedy, and the two others serve.
    let damaged = dir.path().join("node-1");
    for file in std::fs::read_dir(&damaged).expect("a directory").map(|file| file.expect("a file").path()) {
        if file.extension().is_some_and(|extension| extension == "seg") {
            std::fs::remove_file(file).expect("removed");
        }
    }
    let mut dev = Dev::start(dir.path(), &["--json"]);
    let description = dev.description();
    assert_eq!(description["nodes"][0]["id"], 2, "{description}");
    assert!(dev.wait_for_message(&format!("rebuild {}", damaged.display())));
    dev.process.signal(Signal::TERM);
    assert_eq!(dev.process.exit_code(), Some(0));
}

#[test]
#[ignore = "ci: starts processes"]
fn dev_prints_the_lines_to_paste_next() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let mut dev = Dev::start(dir.path(), &["--nodes", "1", "--port", &ports.base.to_string()]);
    let lines: Vec<String> = dev.stdout.by_ref().take(4).map(|line| line.expect("a line")).collect();
    assert!(lines[0].contains(&format!("redis-cli -h 127.0.0.1 -p {}", ports.base)), "{lines:?}");
    assert!(lines[1].contains(&format!("curl http://127.0.0.1:{}/kvs/", ports.base + 100)), "{lines:?}");
    // The last lines work as they are.
    for line in &lines[2..] {
        expect_exit(&run(Command::new("sh").args(["-c", line.trim()]), b""), 0);
    }
    dev.process.signal(Signal::TERM);
    assert_eq!(dev.process.exit_code(), Some(0));
}

#[test]
#[ignore = "ci: starts processes"]
fn detached_dev_serves_when_the_command_returns_and_stops_on_request() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("cluster");
    let ports = Ports::take();
    let port = ports.base.to_string();
    let dev = |arguments: &[&str]| run(&mut command(&data, arguments), b"");
    let output = dev(&["--detach", "--nodes", "1", "--port", &port]);
    expect_exit(&output, 0);
    assert!(stderr(&output).contains("dev --stop --data"), "{}", stderr(&output));
    assert!(stderr(&output).contains(&format!("127.0.0.1:{}", ports.base + 378)), "{}", stderr(&output));
    let at = format!("127.0.0.1:{port}");
    expect_exit(
        &run(Command::new(QUARTET).args(["put", "k", "v", "--deadline", "10s", "--at", &at]), b""),
        0,
    );

    // A second call starts no second cluster, and a foreground `dev` in the directory fails.
    let output = dev(&["--detach"]);
    expect_exit(&output, 0);
    assert!(stderr(&output).contains("already running"), "{}", stderr(&output));
    let output = dev(&[]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("--stop"), "{}", stderr(&output));

    expect_exit(&dev(&["--stop"]), 0);
    let output = run(Command::new(QUARTET).args(["get", "k", "--deadline", "300ms", "--at", &at]), b"");
    expect_exit(&output, 5);
    let output = dev(&["--stop"]);
    expect_exit(&output, 0);
    assert!(stderr(&output).contains("no cluster is running"), "{}", stderr(&output));

    // The command itself prints why the cluster cannot start, and not only the log.
    let _taken = std::net::TcpListener::bind(&at).expect("the port is free");
    let output = dev(&["--detach"]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains(&port), "{}", stderr(&output));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_region_that_is_cut_off_serves_causal_requests() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let ports = Ports::take();
    let port = ports.base.to_string();
    let mut dev = Dev::start(dir.path(), &["--json", "--regions", "us,eu,ap", "--port", &port]);
    let description = dev.description();
    let at = |node: usize, line: &str| {
        let address = description["nodes"][node]["resp"].as_str().expect("an address");
        run(Command::new(QUARTET).args(line.split(' ')).args(["--at", address]), b"")
    };
    let says = |node, line| {
        let output = at(node, line);
        expect_exit(&output, 0);
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    assert!(says(0, "status").contains("prefer us, then eu, then ap"));
    let unknown = at(0, "settings --voter-regions us,mars");
    assert!(!unknown.status.success() && stderr(&unknown).contains("no node is in region mars"));
    says(0, "fault isolate ap");
    let address = description["nodes"][2]["resp"].as_str().expect("an address");
    let mut shop = quartet_client::blocking::Connection::open(address, None, TIMEOUT).expect("it listens");
    let sold = shop.call(&[b"INCR@causal", b"sold"], TIMEOUT).expect("a reply");
    assert_eq!(sold, quartet_client::Reply::Int(1));
    assert!(client(&description).set("office", "open", &SetOptions::new()).expect("a write"));
}
