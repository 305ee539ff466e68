//! `dev --detach` and `dev --stop`: run a cluster in the background.
//!
//! The first `dev` starts a second one, which runs in its own session and logs to `DIR/dev.log`.
//! The first waits for the second's line of JSON, which means that the cluster is ready. If the
//! user interrupts the first one earlier, the second cannot write that line, and exits with its
//! nodes.

use super::cluster::DevError;
use super::command::{Description, announce, announce_dashboard, plan};
use super::lock;
use super::plan::Plan;
use crate::admin::wait;
use crate::arguments::Dev;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::OpenOptions;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// How long to wait for an already running cluster to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for `dev` to stop. It kills its nodes before this, if necessary.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) fn start(arguments: &Dev) -> Result<Exit, Failure> {
    let mut plan = plan(arguments)?;
    if lock::running(&plan.data)?.is_some() {
        if arguments.json {
            return Err(DevError(format!("the cluster in {} is already running", plan.data.display())).into());
        }
        let running = super::layout::resolve(&plan.data, None, None, None)?;
        plan.listen = running.listen.unwrap_or_else(|| super::plan::LOOPBACK.to_owned());
        let addresses: Vec<String> = plan.node_plans().into_iter().map(|node| node.resp).collect();
        if plan.has_certificates() {
            plan.trust_certificates().map_err(DevError)?;
        }
        let absent = wait::until_serving(&addresses, &plan.connector(), READY_TIMEOUT, false)?;
        let first = plan.node_plans().into_iter().map(|node| node.id).find(|id| !absent.contains(id));
        output::eprint(format_args!(
            "the cluster in {} is already running with its original options",
            plan.data.display()
        ));
        announce_dashboard(&plan, first.unwrap_or(1));
        return announce(&plan, first.unwrap_or(1), arguments, true).map(|()| Exit::Done);
    }
    output::eprint(format_args!("starting {} nodes with data in {}", plan.nodes, plan.data.display()));
    let line = spawn_background(&plan, arguments)?;
    let description: Description = serde_json::from_str(&line).map_err(|error| {
        Failure::bad_input(format!("cannot read the description of the cluster: {error}"))
    })?;
    if plan.has_certificates() {
        plan.trust_certificates().map_err(DevError)?;
    }
    description.announce_addresses(&plan);
    if arguments.json {
        output::print_json(line.trim_end())?;
    } else {
        announce(&plan, description.first(), arguments, true)?;
    }
    Ok(Exit::Done)
}

/// Starts the second `dev`, and returns its JSON description of the cluster.
fn spawn_background(plan: &Plan, arguments: &Dev) -> Result<String, Failure> {
    let log = plan.data.join("dev.log");
    let cannot = |error| Failure::bad_input(format!("cannot write {}: {error}", log.display()));
    std::fs::create_dir_all(&plan.data).map_err(cannot)?;
    let errors = OpenOptions::new().create(true).append(true).open(&log).map_err(cannot)?;
    let log_offset = errors.metadata().map_err(cannot)?.len();
    let mut command = Command::new(&plan.program);
    command.args(["dev", "--json", "--background", "--data"]).arg(&plan.data);
    command.args(["--nodes", &plan.nodes.to_string(), "--port", &plan.port.to_string()]).args(&plan.flags);
    command.args(["--listen", &plan.listen]);
    command.args(arguments.regions.iter().flat_map(|list| ["--regions", list]));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(errors);
    command.args(arguments.verbose.then_some("--verbose")).args(arguments.tls.then_some("--tls"));
    let cannot = |error| Failure::bad_input(format!("cannot start {}: {error}", plan.program.display()));
    let mut process = command.spawn().map_err(cannot)?;
    let mut line = String::new();
    let stdout = process.stdout.take().expect("it is piped");
    BufReader::new(stdout).read_line(&mut line).map_err(cannot)?;
    if line.is_empty() {
        // The second `dev` has exited, and its log has the reason.
        let _ended = process.wait();
        return Err(Failure::bad_input(last_log_line(&log, log_offset)));
    }
    Ok(line)
}

/// The last line of the log after this offset.
fn last_log_line(log: &Path, from: u64) -> String {
    let bytes = std::fs::read(log).unwrap_or_default();
    let text =
        String::from_utf8_lossy(&bytes[bytes.len().min(usize::try_from(from).unwrap_or(usize::MAX))..])
            .into_owned();
    match text.trim().lines().last() {
        Some(line) => line.strip_prefix("quartet: ").unwrap_or(line).to_owned(),
        None => format!("the cluster did not start; see {}", log.display()),
    }
}

pub(super) fn stop(arguments: &Dev) -> Result<Exit, Failure> {
    let dir = arguments.data.display();
    let Some(pid) = lock::running(&arguments.data)? else {
        output::eprint(format_args!("no cluster is running in {dir}"));
        return Ok(Exit::Done);
    };
    if let Some(process) = Pid::from_raw(pid)
        && pid > 0
        && let Err(error) = kill_process(process, Signal::TERM)
    {
        return Err(Failure::bad_input(format!("cannot stop process {pid}: {error}")));
    }
    let end = Instant::now() + STOP_TIMEOUT;
    while lock::running(&arguments.data)?.is_some() {
        if Instant::now() >= end {
            let message = format!(
                "process {pid} has not stopped the cluster in {dir} after {} s",
                STOP_TIMEOUT.as_secs()
            );
            return Err(Failure::new(Exit::Unknown, message));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    output::eprint(format_args!("stopped the cluster in {dir}; `quartet dev` restarts it with its data"));
    Ok(Exit::Done)
}
