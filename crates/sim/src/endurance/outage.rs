//! The phases of a case with one victim: load, fault, failover, outage, return and convergence.
//!
//! Any request may fail during the failover. After that, only those at the victim may, until it has
//! recovered. A victim that is merely cut off must serve the weak levels.

use super::app::App;
use super::bounds::{self, Moment};
use super::cases::{Burst, Fault};
use super::cluster::{CALM_NS, Cluster, FOREVER};
use super::{bursts, mix};
use crate::clients::call::Call;
use crate::runner::verdict::Failure;
use crate::world::machine::Crash;
use crate::world::schedule::SECOND;
use crate::world::{id_of, number_of};
use metadata::state::Change;
use proto::ids::ShardId;
use proto::request::level::Level::{Causal, Eventual, Linearizable};

/// With far links, the nodes take turns among this many sites.
const SITES: usize = 3;
/// How long a rush lasts before the fault, and after the failover.
const RUSH_NS: u64 = SECOND;

/// Runs the case, and returns how long the recovery took.
pub(super) fn run(cluster: &mut Cluster<'_>) -> Result<u64, Failure> {
    let case = cluster.case;
    let victim = start(cluster)?;
    let majority: Vec<usize> = (0..case.nodes).filter(|node| *node != victim).collect();
    let loaded = cluster.note("the load begins");
    mix::launch(cluster, victim, &majority)?;
    cluster.run_for(CALM_NS - RUSH_NS)?;
    let mut rush = Vec::new();
    if case.has_shops {
        for &node in &majority {
            rush.extend([Linearizable, Causal].map(|level| cluster.spawn("rush", node, level, mix::rush)));
        }
    }
    cluster.run_for(RUSH_NS)?;

    let failed = fail_over(cluster, victim, &majority)?;
    cluster.run_for(RUSH_NS)?;
    for app in &rush {
        app.must_stop.set(true);
    }
    cluster.join("the rush has ended", &rush)?;
    let bursts: Vec<_> = case
        .bursts
        .iter()
        .map(|&(burst, writes)| bursts::launch(cluster, burst, writes, victim, majority[0]))
        .collect();
    cluster.endure(cluster.outage_ns)?;
    cluster.join("the bursts have ended", &bursts)?;

    if case.fault == Fault::Killed {
        cluster.world.start_node(victim).map_err(Failure::crash)?;
    }
    cluster.world.machines[victim].paused_until = cluster.world.now();
    cluster.world.wake(victim);
    let (returned, recovery_ns) =
        cluster.recover((case.fault == Fault::CutOff).then_some(victim).into_iter())?;
    let ended = cluster.finish()?;
    check_traffic(cluster, "before the fault", [loaded, loaded, failed])?;
    check_traffic(cluster, "during the outage", [failed, failed, returned])?;
    check_traffic(cluster, "after the return", [failed, returned, ended])?;
    cluster.verify([(majority[0], Linearizable), (victim, Eventual)])?;
    Ok(recovery_ns)
}

/// Starts the cluster, and chooses the victim.
fn start(cluster: &mut Cluster<'_>) -> Result<usize, Failure> {
    if cluster.case.is_far {
        cluster.place(|node| node % SITES);
    }
    cluster.world.start_cluster()?;
    if cluster.case.bursts.iter().any(|(burst, _)| *burst == Burst::Cache) {
        for (name, value) in [("maxmemory-prefixes", "app:cache:"), ("maxmemory-policy", "allkeys-lru")] {
            cluster.change(&Change::Setting { name: name.to_owned(), value: value.to_owned() })?;
        }
    }
    cluster.converge()?;
    let leader = cluster.node(0).first().routing().group_leader(ShardId(0).group());
    let sequencer = number_of(leader.expect("the cluster has converged").1);
    Ok(*cluster.victim.insert(if cluster.case.is_far { SITES - 1 } else { sequencer }))
}

/// Begins the fault, and waits for the failover. Returns the moment of the fault.
fn fail_over(cluster: &mut Cluster<'_>, victim: usize, majority: &[usize]) -> Result<Moment, Failure> {
    let fault = cluster.case.fault;
    let failed = cluster.begin_fault(&format!("node {} fails: {fault:?}", id_of(victim)))?;
    cluster.allow_errors(|_| true);
    match fault {
        Fault::Killed => cluster.world.crash_node(victim, Crash::Kill),
        Fault::Frozen => cluster.world.machines[victim].paused_until = FOREVER,
        Fault::CutOff | Fault::ShopsCutOff => cluster.split(|node| usize::from(node == victim)),
    }
    cluster
        .wait_until("the fault is noticed", |it| majority.iter().all(|node| it.silent_peers(*node) > 0))?;
    let probes: Vec<_> =
        majority.iter().map(|node| cluster.spawn("probe", *node, Linearizable, probe)).collect();
    cluster.join("the majority serves every shard", &probes)?;
    cluster.note("the majority serves every shard");
    cluster.forbid_errors(|app| app.node != victim || fault == Fault::CutOff && app.level.is_weak());
    if fault == Fault::Frozen {
        // A real driver closes a link that stays silent.
        cluster.split(|node| usize::from(node == victim));
    }
    Ok(failed)
}

/// Ends when its node reaches the leader of every shard, and the sequencer.
async fn probe(mut app: App) {
    let keys = app.local_keys();
    let mut calls: Vec<Call> = keys.iter().map(|key| Call::new(format!("SET {key} 1"))).collect();
    calls.push(Call::new(format!("MSET {} 2", keys.join(" 2 "))));
    while app.client.call_all(calls.clone()).await.iter().any(Result::is_err) {
        app.client.disconnect().await;
    }
}

fn check_traffic(cluster: &mut Cluster<'_>, phase: &str, moments: [Moment; 3]) -> Result<(), Failure> {
    let (bytes, allowed) = bounds::traffic(cluster.case.nodes as u64, moments);
    let figures = format!("the links carried {bytes} of {allowed} bytes {phase}");
    cluster.note(&figures);
    if bytes > allowed { Err(Failure::safety("the traffic of a case is bounded", figures)) } else { Ok(()) }
}
