//! `bench`: measures a Quartet cluster, Redis or etcd.
//!
//! `workload::scenarios` generates the load. Each submodule validates the arguments of one scenario
//! and prints its results. This module finds the servers.

mod failover;
mod levels;
mod overload;
mod page;
mod report;
mod throughput;

use crate::arguments::bench::{Bench, Scenario, Shared, Store};
use console::connect::access::Access;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use proto::status::{NodeStatus, Status};
use quartet_client::Connector;
use serde_json::Value;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;
use workload::resp::Login;
use workload::scenarios::{Protocol, Stats, Target, Tls};

/// The default warmup, unless the measurement is shorter.
const WARMUP: Duration = Duration::from_secs(1);
/// The client for etcd sends each request as one frame, without flow control.
const MAX_ETCD_VALUE_BYTES: u32 = 60_000;

pub(crate) fn run(arguments: &Bench) -> Result<Exit, Failure> {
    match &arguments.scenario {
        None => throughput::run(arguments),
        Some(Scenario::Failover(arguments)) => failover::run(arguments),
        Some(Scenario::Levels(arguments)) => levels::run(arguments),
        Some(Scenario::Overload(arguments)) => overload::run(arguments),
    }
}

/// Returns the servers to measure: the live nodes of a Quartet cluster along with its status, or
/// the addresses in `--at` for another store.
fn find_target(store: Store, shared: &Shared) -> Result<(Target, Option<Status>), Failure> {
    if store == Store::Etcd && shared.value_size > MAX_ETCD_VALUE_BYTES {
        return Err(Failure::bad_input(format!("--value-size is at most {MAX_ETCD_VALUE_BYTES} for etcd")));
    }
    let access = &shared.access;
    let connector = connect::connector(access)?;
    let protocol = match store {
        Store::Etcd => Protocol::Etcd { serializable: false },
        _ => Protocol::Resp { level: None, login: login(&connector), wait: None },
    };
    let view = (store == Store::Quartet).then(|| cluster_status(access)).transpose()?;
    let names: Vec<String> = match &view {
        Some(view) => live_nodes(view).map(|node| node.resp.clone()).collect(),
        None if access.at.is_empty() => Vec::new(),
        None => connect::addresses(access)?,
    };
    let addresses = names.iter().map(|name| resolve(name)).collect::<Result<Vec<SocketAddr>, _>>()?;
    if addresses.is_empty() {
        return Err(match view {
            Some(_) => scenario_failed("no node of the cluster is up; check `quartet status`".to_owned()),
            None => Failure::bad_input("this store needs its addresses: pass --at HOST:PORT,..."),
        });
    }
    Ok((Target { addresses, protocol, tls: connector.tls.map(|client| Tls { client, names }) }, view))
}

fn login(connector: &Connector) -> Login {
    Login { user: connector.user.clone(), password: connector.password.clone() }
}

fn cluster_status(access: &Access) -> Result<Status, Failure> {
    connect::parse_status(&connect::send(access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?).map_err(
        |why| {
            if why.starts_with("NOPERM") {
                return Failure::bad_input(why);
            }
            Failure::bad_input(
                "the server is not Quartet; for another store, use --store redis or --store etcd",
            )
        },
    )
}

fn live_nodes(view: &Status) -> impl Iterator<Item = &NodeStatus> {
    view.nodes.iter().filter(|node| node.state == "up")
}

fn resolve(address: &str) -> Result<SocketAddr, Failure> {
    let found = address.to_socket_addrs().ok().and_then(|mut found| found.next());
    found.ok_or_else(|| Failure::bad_input(format!("cannot resolve {address:?}; expected HOST:PORT")))
}

/// Rejects a process that cannot be measured, which would otherwise count as 0.
fn check_pids(pids: &[u32]) -> Result<(), Failure> {
    match pids.iter().find(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
        Some(pid) => Err(Failure::bad_input(format!("--pids: there is no process {pid} in /proc"))),
        None => Ok(()),
    }
}

fn scenario_failed(message: String) -> Failure {
    Failure::new(Exit::Unreachable, message)
}

fn print_results(arguments: &Shared, json: &Value, text: &str) -> Result<(), Failure> {
    if arguments.json { output::print_json(json) } else { output::print_lines(format_args!("{text}")) }
}

/// Fails if any request got an error reply, because the results are then misleading.
fn check_errors(stats: &Stats) -> Result<Exit, Failure> {
    match &stats.first_error {
        Some(first) => Err(Failure::new(
            Exit::Rejected,
            format!("{} requests were rejected; first error: {first}", stats.errors),
        )),
        None => Ok(Exit::Done),
    }
}
