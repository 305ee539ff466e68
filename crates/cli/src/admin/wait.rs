//! `wait`: blocks until the cluster is ready, so that scripts need no fixed sleeps.
//!
//! The cluster is ready when every running node has a leader for every shard. Nodes rarely start at
//! the same time, so `wait` allows unreachable nodes a grace period. After that it continues
//! without them, as the cluster does.

use crate::arguments::Wait;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
use crate::connect::{self, Member};
use crate::connect::view::View;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The timeout of one status request.
const ATTEMPT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for an unreachable node once all others are ready.
const GRACE: Duration = Duration::from_secs(3);

pub(crate) fn run(arguments: &Wait) -> Result<Exit, Failure> {
    let access = arguments.access();
    let (addresses, password) = (connect::addresses(&access)?, connect::password(&access)?);
    let absent = until_serving(&addresses, password.as_deref(), access.deadline, arguments.settled)?;
    if !absent.is_empty() {
        let absent: Vec<String> = absent.iter().map(u64::to_string).collect();
        output::say(format_args!("the cluster is ready; node {} is unreachable", absent.join(", ")));
    }
    Ok(Exit::Done)
}

/// Waits until the cluster is ready. Returns the IDs of unreachable nodes.
pub(crate) fn until_serving(
    addresses: &[String],
    password: Option<&str>,
    limit: Duration,
    settled: bool,
) -> Result<Vec<u64>, Failure> {
    let end = Instant::now() + limit;
    let mut served_since: Option<Instant> = None;
    loop {
        let trouble = match look(addresses, password, settled) {
            Ok(absent) if absent.is_empty() => return Ok(absent),
            Ok(absent) => {
                if served_since.get_or_insert_with(Instant::now).elapsed() >= GRACE {
                    return Ok(absent);
                }
                format!("node {} is unreachable", absent[0])
            }
            Err(Trouble::Ends(failure)) => return Err(failure),
            Err(Trouble::Passes(what)) => {
                served_since = None;
                what
            }
        };
        if Instant::now() >= end {
            let sentence = format!("the cluster is not ready after {} s: {trouble}", limit.as_secs_f32());
            return Err(Failure::new(Exit::Unreachable, sentence));
        }
        std::thread::sleep(PAUSE);
    }
}

/// Why the cluster is not ready.
enum Trouble {
    Passes(String),
    /// Waiting longer would not help.
    Ends(Failure),
}

/// Queries every member. Returns the IDs of those that are unreachable.
fn look(addresses: &[String], password: Option<&str>, settled: bool) -> Result<Vec<u64>, Trouble> {
    let view = |address: &str| match connect::view(address, password, ATTEMPT) {
        Err(error) if error.kind == client::ErrorKind::Invalid => Err(Trouble::Ends(error.into())),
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
    let Some(first) = first else { return Err(Trouble::Passes(why)) };
    let others = first.nodes.iter().filter(|node| node.id != first.node);
    let mut others: Vec<Member> = others.map(|node| Member::at(addresses, password, &first, node)).collect();
    let (mut absent, mut views) = (Vec::new(), vec![first]);
    for (id, view) in connect::in_parallel(&mut others, |member| (member.id, member.view(ATTEMPT))) {
        match view {
            Ok(view) => views.push(view),
            Err(_) => absent.push(id),
        }
    }
    let trouble = views.iter().find_map(|view| view.trouble(view.node));
    let trouble = trouble.or_else(|| if settled { unsettled(&views) } else { None });
    trouble.map_or(Ok(absent), |what| Err(Trouble::Passes(what)))
}

/// Describes the first node that has unresolved writes or lags behind another replica.
fn unsettled(views: &[View]) -> Option<String> {
    if let Some(view) = views.iter().find(|view| view.undecided > 0) {
        return Some(format!("{} tentative writes on node {} are still unresolved", view.undecided, view.node));
    }
    let mut decided: BTreeMap<u32, u64> = BTreeMap::new();
    let replicas = || {
        views.iter().flat_map(|view| {
            let locals = view.shards.iter().filter_map(|shard| Some((shard.shard, shard.local.as_ref()?)));
            locals.map(move |(shard, local)| (view.node, shard, local))
        })
    };
    for (_, shard, local) in replicas() {
        let newest = decided.entry(shard).or_default();
        *newest = (*newest).max(local.decided);
    }
    let behind = replicas().find(|(_, shard, local)| local.applied < decided[shard]);
    behind.map(|(node, shard, _)| format!("node {node} is behind in shard {shard}"))
}
