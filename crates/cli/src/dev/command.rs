//! Runs `dev` in the foreground. Messages go to stderr; stdout gets example commands, or one line
//! of JSON.

use super::cluster::{Cluster, DevError, NodeExit};
use super::plan::{Plan, shell_quoted};
use super::regions::Regions;
use super::{background, layout, lock};
use crate::arguments::Dev;
use console::connect::secret;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use serde::{Deserialize, Serialize};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGUSR1, SIGUSR2};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The interval at which the processes are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between messages about why the cluster is not ready.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// The line of `--json`.
#[derive(Serialize, Deserialize)]
pub(super) struct Description {
    cluster: String,
    nodes: Vec<NodeDescription>,
}

#[derive(Serialize, Deserialize)]
struct NodeDescription {
    id: u64,
    pid: u32,
    resp: String,
    http: String,
    peer: String,
    data: PathBuf,
    standalone: Option<String>,
    sentinel: Option<String>,
}

impl Description {
    /// The first running node.
    pub(super) fn first(&self) -> u64 {
        self.nodes.first().map_or(1, |node| node.id)
    }

    /// Prints the dashboard's address and the standalone ports, and names those that could not be
    /// opened.
    pub(super) fn announce_addresses(&self, plan: &Plan) {
        if plan.is_exposed() && plan.password.is_none() {
            output::eprint(format_args!(
                "warning: listening beyond loopback without a password: any client that reaches this machine can read and delete all data, and inject faults; set one with --requirepass-file or {}",
                secret::REQUIREPASS
            ));
        }
        announce_dashboard(plan, self.first());
        let open: Vec<&str> = self.nodes.iter().filter_map(|node| node.standalone.as_deref()).collect();
        if !open.is_empty() {
            output::eprint(format_args!(
                "standalone ports, for clients that expect one Redis server: {}",
                open.join(", ")
            ));
        }
        for planned in plan.node_plans() {
            let addresses = self
                .nodes
                .iter()
                .filter(|node| node.id == planned.id)
                .flat_map(|it| [&it.standalone, &it.sentinel]);
            for (_, (name, _, port)) in
                addresses.zip(planned.optional_ports()).filter(|(address, _)| address.is_none())
            {
                output::eprint(format_args!(
                    "node {} has no {name} port: port {port} is in use; free it and restart the cluster",
                    planned.id
                ));
            }
        }
    }
}

impl From<DevError> for Failure {
    fn from(error: DevError) -> Failure {
        Failure::bad_input(error.to_string())
    }
}

pub(crate) fn run(arguments: &Dev) -> Result<Exit, Failure> {
    if arguments.stop {
        return background::stop(arguments);
    }
    secret::warn_if_empty(arguments.requirepass_file.as_deref(), secret::REQUIREPASS);
    if arguments.detach {
        return background::start(arguments);
    }
    if arguments.background {
        // The cluster outlives the terminal.
        rustix::process::setsid()
            .map_err(|error| Failure::bad_input(format!("cannot detach from the terminal: {error}")))?;
    }
    let stop = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        signal_hook::flag::register(signal, stop.clone())
            .map_err(|error| Failure::bad_input(format!("cannot install signal handlers: {error}")))?;
    }
    // By default these signals would terminate `dev` and its nodes without a message.
    for signal in [SIGUSR1, SIGUSR2] {
        signal_hook::flag::register(signal, Arc::new(AtomicBool::new(false)))
            .map_err(|error| Failure::bad_input(format!("cannot install signal handlers: {error}")))?;
    }
    let mut plan = plan(arguments)?;
    // Not in `plan`, whose flags `--detach` also passes to its second `dev`.
    plan.flags.extend(["--share-memory".into(), plan.nodes.to_string().into()]);
    if plan.has_certificates() && !arguments.tls {
        let dir = plan.certificates();
        output::eprint(format_args!("using TLS as before; to turn it off, remove {}", dir.display()));
    }
    if arguments.tls || plan.has_certificates() {
        plan.enable_tls().map_err(DevError)?;
    }
    output::eprint(format_args!("starting {} nodes with data in {}", plan.nodes, plan.data.display()));
    let is_new = plan.node_plans().iter().all(|node| server::stored_layout(&node.data).is_none());
    let mut cluster = Cluster::start(plan)?;
    // An earlier `dev` in this directory may have been exiting until now.
    let _lock = lock::take(&cluster.plan().data)?;
    for (id, why) in cluster.left_out() {
        output::eprint(format_args!("{why}; continuing without node {id}"));
    }
    if !serves(&mut cluster, is_new, &stop)? {
        return stopped(cluster);
    }
    let layout = server::stored_layout(&cluster.node(first_running(&cluster)).data);
    let id =
        layout.ok_or_else(|| Failure::bad_input("cannot read the id of the cluster"))?.cluster.to_string();
    let description = description(&cluster, id);
    description.announce_addresses(cluster.plan());
    if arguments.json {
        output::print_json(serde_json::to_string(&description).expect("strings and numbers are valid JSON"))?;
    } else {
        announce(cluster.plan(), description.first(), arguments, false)?;
    }
    while !stop.load(Ordering::Relaxed) {
        for exit in cluster.exits() {
            report(&cluster, &exit);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    stopped(cluster)
}

pub(super) fn plan(arguments: &Dev) -> Result<Plan, Failure> {
    let nodes = arguments.nodes.map(|nodes| usize::try_from(nodes).expect("at most 10"));
    let regions = arguments.regions.as_deref().map(Regions::parse).transpose().map_err(DevError)?;
    let resolved = layout::resolve(&arguments.data, nodes, arguments.port, regions)?;
    let program = std::env::current_exe()
        .map_err(|error| Failure::bad_input(format!("cannot locate the quartet executable: {error}")))?;
    let data = std::path::absolute(&arguments.data)
        .map_err(|error| Failure::bad_input(format!("{}: {error}", arguments.data.display())))?;
    let mut plan = Plan::new(program, data, resolved.nodes, resolved.port);
    plan.regions = resolved.regions;
    if let Some(listen) = arguments.listen.as_ref().filter(|listen| !listen.is_empty()) {
        if listen.parse::<std::net::IpAddr>().is_err()
            && !listen.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
        {
            return Err(Failure::bad_input(format!(
                "--listen {listen:?}: expected a host name or an IP address, without a port; --port sets the first port"
            )));
        }
        plan.listen.clone_from(listen);
    }
    plan.password =
        secret::from_file_or_environment(arguments.requirepass_file.as_deref(), secret::REQUIREPASS)?;
    for (flag, file) in [
        ("--requirepass-file", &arguments.requirepass_file),
        ("--cluster-secret-file", &arguments.cluster_secret_file),
    ] {
        if let Some(file) = file {
            plan.flags.extend([flag.into(), file.clone().into()]);
        }
    }
    if arguments.allow_open {
        plan.flags.push("--allow-open".into());
    }
    for name in arguments.allowed_host.iter().map(|name| name.trim()).filter(|name| !name.is_empty()) {
        plan.flags.push(format!("--allowed-host={name}").into());
    }
    if let Some(ladder) = arguments.http_level {
        plan.flags.extend(["--http-level".into(), ladder.to_string().into()]);
    }
    if let Some(limit) = arguments.memory_limit {
        plan.flags.extend(["--memory-limit".into(), limit.to_string().into()]);
    }
    if let Some(units) = arguments.script_budget {
        plan.flags.extend(["--script-budget".into(), units.to_string().into()]);
    }
    let stored = plan.node_plans().iter().find_map(|node| server::stored_layout(&node.data));
    // Only the first node to fail would report this, and the others would wait for it.
    if stored.is_none() && plan.is_exposed() && plan.password.is_none() && !arguments.allow_open {
        return Err(Failure::bad_input(server::open_node_error().to_string()));
    }
    for (flag, wanted, stored) in [
        ("--shards", arguments.shards, stored.map(|layout| layout.shards)),
        ("--replicas", arguments.replicas, stored.map(|layout| layout.replicas)),
    ] {
        let Some(wanted) = wanted else { continue };
        if let Some(stored) = stored.filter(|stored| *stored != wanted) {
            return Err(Failure::bad_input(format!(
                "{} holds a cluster with {flag} {stored}: omit {flag}, or choose another directory with --data",
                arguments.data.display()
            )));
        }
        plan.flags.extend([flag.into(), wanted.to_string().into()]);
    }
    plan.has_optional_ports = true;
    plan.verbose = arguments.verbose;
    Ok(plan)
}

/// Waits until the cluster is ready, and a new one has its voter regions. Returns `false` if a
/// signal interrupts the wait.
fn serves(cluster: &mut Cluster, is_new: bool, stop: &AtomicBool) -> Result<bool, Failure> {
    let mut reported = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        for exit in cluster.exits() {
            if !cluster.can_serve() {
                return Err(Failure::bad_input(format!(
                    "node {} did not start; {}",
                    exit.id, exit.last_log_line
                )));
            }
            report(cluster, &exit);
        }
        let regions = Some(&cluster.plan().regions).filter(|regions| is_new && !regions.is_empty());
        let configure = || regions?.configure(cluster, first_running(cluster));
        let Some(problem) = cluster.problem().or_else(configure) else { return Ok(true) };
        if reported.elapsed() >= REPORT_INTERVAL {
            reported = Instant::now();
            output::eprint(format_args!("waiting: {problem}"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(false)
}

pub(super) fn announce_dashboard(plan: &Plan, node: u64) {
    let scheme = if plan.tls.is_some() { "https" } else { "http" };
    for node in plan.node_plans().iter().filter(|planned| planned.id == node) {
        output::eprint(format_args!("dashboard: {scheme}://{}/", node.http));
    }
}

/// Prints example commands for a ready cluster.
pub(super) fn announce(plan: &Plan, first: u64, arguments: &Dev, is_detached: bool) -> Result<(), Failure> {
    let program = shell_quoted(plan.program.as_os_str());
    let stop = format!("{program} dev --stop --data {}", shell_quoted(plan.data.as_os_str()));
    if is_detached {
        output::eprint(format_args!("the cluster is ready; to stop it: {stop}"));
    } else {
        output::eprint(format_args!("the cluster is ready; Ctrl-C stops it"));
    }
    if !plan.verbose {
        output::eprint(format_args!("logs are in {}", plan.data.join("node-*.log").display()));
    }
    output::eprint(format_args!("try:"));
    for line in example_commands(plan, first, &program, arguments.requirepass_file.as_deref()) {
        output::print(format_args!("  {line}"))?;
    }
    output::eprint(format_args!(
        "the last command injects a fault; `fault heal` removes it, and `fault --help` lists others"
    ));
    Ok(())
}

/// The first running node.
fn first_running(cluster: &Cluster) -> u64 {
    cluster.ids().into_iter().find(|id| cluster.pid(*id).is_some()).unwrap_or(1)
}

/// Commands that can be pasted unchanged, even if the cluster has a password.
fn example_commands(plan: &Plan, first: u64, program: &str, password_file: Option<&Path>) -> Vec<String> {
    let nodes = plan.node_plans();
    let last = nodes.len();
    let first = nodes.iter().find(|node| node.id == first).unwrap_or(&nodes[0]);
    let host = &first.host;
    let [port, ..] = first.ports();
    let fault = if last > 1 { "isolate" } else { "pause" };
    let (password, mut flag) = match (password_file, &plan.password) {
        (Some(file), _) => {
            let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
            let file = shell_quoted(file.as_os_str());
            (Some(format!("\"$(head -n 1 {file} | tr -d '\\r')\"")), format!(" --requirepass-file {file}"))
        }
        (None, Some(_)) => (Some(format!("\"${}\"", secret::REQUIREPASS)), String::new()),
        (None, None) => (None, String::new()),
    };
    let redis = password.as_ref().map_or(String::new(), |password| format!("REDISCLI_AUTH={password} "));
    let mut curl = password.map_or(String::new(), |password| format!("-u default:{password} "));
    let mut scheme = "http";
    let mut tls = String::new();
    if plan.tls.is_some() {
        let ca = format!("--cacert {}", shell_quoted(plan.certificates().join("ca.crt").as_os_str()));
        scheme = "https";
        tls = format!("--tls {ca} ");
        curl = format!("{ca} {curl}");
        flag = format!("{flag} {ca}");
    }
    vec![
        format!("{redis}redis-cli {tls}-h {host} -p {port} set greeting hello"),
        format!("curl {curl}{scheme}://{}/kvs/greeting", first.http),
        format!("{program} status --at {}{flag}", first.resp),
        format!("{program} fault --at {}{flag} {fault} {last}", first.resp),
    ]
}

fn description(cluster: &Cluster, cluster_id: String) -> Description {
    let nodes = cluster.ids().into_iter().filter_map(|id| {
        let node = cluster.node(id);
        Some(NodeDescription {
            id,
            pid: cluster.pid(id)?,
            resp: node.resp.clone(),
            http: node.http.clone(),
            peer: node.peer.clone(),
            data: node.data.clone(),
            standalone: node.standalone.clone(),
            sentinel: node.sentinel.clone(),
        })
    });
    Description { cluster: cluster_id, nodes: nodes.collect() }
}

fn report(cluster: &Cluster, exit: &NodeExit) {
    let node = cluster.node(exit.id);
    output::eprint(format_args!("node {} exited ({}); {}", exit.id, exit.status, exit.last_log_line));
    if exit.last_log_line.contains("quartet rebuild") {
        output::eprint(format_args!(
            "to reset its data directory first: {}",
            cluster.plan().rebuild_line(node)
        ));
    }
    output::eprint(format_args!("to start it again: {}", cluster.plan().restart_line(node)));
}

fn stopped(mut cluster: Cluster) -> Result<Exit, Failure> {
    output::eprint(format_args!("stopping"));
    match cluster.stop_all() {
        Ok(()) => Ok(Exit::Done),
        // The cluster is down as requested, and the data is safe.
        Err(error) => {
            output::eprint(format_args!("{error}"));
            Ok(Exit::Done)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn example_commands_use_the_password_without_printing_it() {
        let mut plan = Plan::new("quartet", "/d", 3, 7001);
        let plain = example_commands(&plan, 1, "quartet", None);
        assert_eq!(plain[1], "curl http://127.0.0.1:7101/kvs/greeting");
        assert_eq!(plain[3], "quartet fault --at 127.0.0.1:7001 isolate 3");
        plan.password = Some("sesame".to_owned());
        let of_file = example_commands(&plan, 1, "quartet", Some(Path::new("/my pass")));
        assert_eq!(
            of_file[..3],
            [
                "REDISCLI_AUTH=\"$(head -n 1 '/my pass' | tr -d '\\r')\" redis-cli -h 127.0.0.1 -p 7001 set greeting hello",
                "curl -u default:\"$(head -n 1 '/my pass' | tr -d '\\r')\" http://127.0.0.1:7101/kvs/greeting",
                "quartet status --at 127.0.0.1:7001 --requirepass-file '/my pass'",
            ]
        );
        let of_environment = example_commands(&plan, 1, "quartet", None);
        assert!(of_environment[0].starts_with("REDISCLI_AUTH=\"$QUARTET_REQUIREPASS\" redis-cli "));
        assert!(of_file.iter().chain(&of_environment).all(|line| !line.contains("sesame")));
    }
}
