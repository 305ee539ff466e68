//! `wait`: blocks until the cluster is ready, so that scripts need no fixed sleeps.
//!
//! The cluster is ready when every running node has a leader for every shard. Nodes rarely start at
//! the same time, so `wait` allows unreachable nodes a grace period. After that it continues
//! without them, as the cluster does.

use crate::arguments::Wait;
use console::connect::{self, Member};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use proto::status::Status;
use quartet_client::Connector;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The timeout of one status request.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long to wait for an unreachable node once all others are ready.
const GRACE_PERIOD: Duration = Duration::from_secs(3);

pub(crate) fn run(arguments: &Wait) -> Result<Exit, Failure> {
    let access = arguments.access();
    let addresses = connect::addresses(&access)?;
    let connector = connect::connector(&access)?;
    let unreachable = until_serving(&addresses, &connector, access.deadline, arguments.settled)?;
    if !unreachable.is_empty() {
        let unreachable: Vec<String> = unreachable.iter().map(u64::to_string).collect();
        let (noun, verb) = if unreachable.len() == 1 { ("node", "is") } else { ("nodes", "are") };
        output::eprint(format_args!(
            "the cluster is ready; {noun} {} {verb} unreachable",
            unreachable.join(", ")
        ));
    }
    Ok(Exit::Done)
}

/// Waits until the cluster is ready. Returns the IDs of unreachable nodes.
pub(crate) fn until_serving(
    addresses: &[String],
    connector: &Connector,
    limit: Duration,
    settled: bool,
) -> Result<Vec<u64>, Failure> {
    let end = Instant::now() + limit;
    let mut served_since: Option<Instant> = None;
    loop {
        let problem = match poll(addresses, connector, settled) {
            Ok(unreachable) if unreachable.is_empty() => return Ok(unreachable),
            Ok(unreachable) => {
                if served_since.get_or_insert_with(Instant::now).elapsed() >= GRACE_PERIOD {
                    return Ok(unreachable);
                }
                format!("node {} is unreachable", unreachable[0])
            }
            Err(Problem::Permanent(failure)) => return Err(failure),
            Err(Problem::Transient(what)) => {
                served_since = None;
                what
            }
        };
        if Instant::now() >= end {
            let message = format!("the cluster is not ready after {} s: {problem}", limit.as_secs_f32());
            return Err(Failure::new(Exit::Unreachable, message));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Why the cluster is not ready.
enum Problem {
    Transient(String),
    /// Waiting longer would not help.
    Permanent(Failure),
}

/// Queries every member. Returns the IDs of those that are unreachable.
fn poll(addresses: &[String], connector: &Connector, settled: bool) -> Result<Vec<u64>, Problem> {
    let view = |address: &str| match connect::view(address, connector, ATTEMPT_TIMEOUT) {
        Err(error) if error.kind == quartet_client::ErrorKind::Invalid => {
            Err(Problem::Permanent(error.into()))
        }
        view => Ok(view),
    };
    let mut first = None;
    let mut why = String::new();
    for address in addresses {
        match view(address)? {
            Ok(view) => {
                first = Some(view);
                break;
            }
            Err(error) => why = error.message,
        }
    }
    let Some(first) = first else { return Err(Problem::Transient(why)) };
    let others = first.nodes.iter().filter(|node| node.id != first.node);
    let mut others: Vec<Member> = others.map(|node| Member::at(addresses, connector, &first, node)).collect();
    let mut unreachable = Vec::new();
    let mut views = vec![first];
    for (id, view) in connect::in_parallel(&mut others, |member| (member.id, member.view(ATTEMPT_TIMEOUT))) {
        match view {
            Ok(view) => views.push(view),
            Err(error) if error.message.contains("NOPERM") => {
                return Err(Problem::Permanent(Failure::bad_input(error.message)));
            }
            Err(_) => unreachable.push(id),
        }
    }
    let problem = views.iter().find_map(|view| view.problem(view.node));
    let problem = problem.or_else(|| if settled { unsettled(&views) } else { None });
    problem.map_or(Ok(unreachable), |what| Err(Problem::Transient(what)))
}

/// Describes the first node that has unresolved writes or lags behind another replica.
fn unsettled(views: &[Status]) -> Option<String> {
    if let Some(view) = views.iter().find(|view| view.unresolved > 0) {
        return Some(format!(
            "{} tentative writes on node {} are still unresolved",
            view.unresolved, view.node
        ));
    }
    let mut committed: BTreeMap<u32, u64> = BTreeMap::new();
    let replicas = || {
        views.iter().flat_map(|view| {
            let locals = view.shards.iter().filter_map(|shard| Some((shard.shard, shard.local.as_ref()?)));
            locals.map(move |(shard, local)| (view.node, shard, local))
        })
    };
    for (_, shard, local) in replicas() {
        let newest = committed.entry(shard).or_default();
        *newest = (*newest).max(local.committed);
    }
    let behind = replicas().find(|(_, shard, local)| local.applied < committed[shard]);
    behind.map(|(node, shard, _)| format!("node {node} is behind in shard {shard}"))
}
