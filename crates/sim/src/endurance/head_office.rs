//! A head office whose shops all go offline, restart, and return.
//!
//! The office must serve every level without an error, within the default deadline. Each shop must
//! sell throughout, except while its own nodes restart. In the end, every node must have the right
//! totals.

use super::app::App;
use super::cluster::{CALM_NS, Cluster};
use crate::clients::call::Call;
use crate::clients::replies::number;
use crate::faults::membership::store_welcome;
use crate::runner::verdict::Failure;
use crate::world::machine::Crash;
use crate::world::{bootstrap, id_of};
use metadata::settings::{self, REPLACE_AFTER, STABLE_READS};
use metadata::state::Change;
use proto::request::level::Level::{self, Causal, Eventual, Linearizable, Sequential};
use std::ops::Range;
use worker::levels::StableStatus;

/// The region of each node. The last shop has two.
const REGIONS: [usize; 9] = [0, 0, 0, 1, 2, 3, 4, 5, 5];
pub(super) const OFFICE: Range<usize> = 0..3;
const SHOPS: Range<usize> = OFFICE.end..REGIONS.len();
const PRODUCTS: u64 = 8;
/// The total that the shops share with the office.
const SOLD: &str = "app:sold";
/// A total that only strong clients use.
const ORDERED: &str = "app:ordered";

/// Runs the case, and returns how long the recovery took.
pub(super) fn run(cluster: &mut Cluster<'_>) -> Result<u64, Failure> {
    start(cluster)?;
    cluster.note("the load begins");
    for (node, level) in OFFICE.flat_map(|node| Level::ALL.map(|level| (node, level))) {
        let total = if level.is_weak() { SOLD } else { ORDERED };
        cluster.spawn("office", node, level, move |app| sell(app, total, 300));
    }
    for (node, level) in OFFICE.zip([Linearizable, Sequential, Linearizable]) {
        cluster.spawn("accounts", node, level, |app| sell(app, SOLD, 300));
    }
    for node in SHOPS {
        cluster.spawn("till", node, Causal, |app| sell(app, SOLD, 100));
    }
    cluster.run_for(CALM_NS)?;

    let placement = |cluster: &Cluster<'_>| cluster.node(0).first().metadata().membership.groups.clone();
    let before = placement(cluster);
    cluster.begin_fault("every shop is cut off")?;
    cluster.split(|node| REGIONS[node]);
    cluster.endure(cluster.outage_ns / 2)?;
    for nodes in Vec::from_iter(SHOPS).chunk_by(|one, other| REGIONS[*one] == REGIONS[*other]) {
        restart(cluster, nodes)?;
    }
    cluster.note("every shop has restarted");
    cluster.endure(cluster.outage_ns / 2)?;
    if placement(cluster) != before {
        let explanation = format!("{before:?} became {:?}", placement(cluster));
        return Err(Failure::safety("an offline region keeps its replicas", explanation));
    }

    let (_, recovery_ns) = cluster.recover(SHOPS)?;
    cluster.finish()?;
    cluster.verify((0..REGIONS.len()).map(|node| (node, Sequential)).chain([(SHOPS.start, Linearizable)]))?;
    Ok(recovery_ns)
}

/// Bootstraps the office, and lets the shops join.
fn start(cluster: &mut Cluster<'_>) -> Result<(), Failure> {
    cluster.place(|node| REGIONS[node]);
    for (machine, region) in cluster.world.machines.iter_mut().zip(REGIONS) {
        machine.options.region = Some(format!("r{region}"));
    }
    cluster.world.start_cluster()?;
    // Silent shops must keep their replicas beyond this time.
    for (name, value) in [(REPLACE_AFTER, "5s"), (STABLE_READS, "on")] {
        cluster.change(&settings::change(name, value).expect("the setting is valid"))?;
    }
    cluster.run_for(CALM_NS)?;
    for node in SHOPS {
        cluster.change(&Change::Admit { newcomer: bootstrap::initial_member(node) })?;
        let (index, metadata) = cluster.node(0).first().metadata_copy();
        let metadata = metadata.clone();
        let set = bootstrap::ready_set(&cluster.world.params);
        store_welcome(&mut cluster.world.machines[node].disk, set, id_of(node), index, &metadata);
        cluster.world.start_node(node).map_err(Failure::crash)?;
    }
    cluster.wait_until("every node has stable reads", |cluster| {
        (0..REGIONS.len()).all(|node| cluster.node(node).first().stable_reads().status == StableStatus::On)
    })?;
    cluster.converge()
}

/// Kills the nodes of a shop under load, and waits until they serve all shards again.
fn restart(cluster: &mut Cluster<'_>, nodes: &[usize]) -> Result<(), Failure> {
    cluster.allow_errors(|app| nodes.contains(&app.node));
    let mut probes = Vec::new();
    for &node in nodes {
        cluster.world.crash_node(node, Crash::Kill);
        cluster.world.start_node(node).map_err(Failure::crash)?;
        probes.push(cluster.spawn("probe", node, Causal, |mut app| async move {
            let reads =
                Vec::from_iter(app.local_keys().into_iter().map(|key| Call::new("GET").arg(key).at(Causal)));
            while app.client.call_all(reads.clone()).await.iter().any(Result::is_err) {
                app.client.disconnect().await;
            }
        }));
    }
    cluster.join("a shop has restarted", &probes)?;
    cluster.forbid_errors(|_| true);
    Ok(())
}

/// Counts each sale for its till and product, and in a total that tills share.
async fn sell(mut app: App, total: &'static str, interval_ms: u64) {
    let mut sold = [0; PRODUCTS as usize];
    let price = |product: u64| format!("app:price:{}", product % PRODUCTS);
    while let Some(step) = app.next_step(interval_ms).await {
        let key = app.key(step % PRODUCTS);
        let sold = &mut sold[(step % PRODUCTS) as usize];
        *sold += app.increment(std::slice::from_ref(&key)).await as i64;
        if !app.level().is_weak() {
            let _ = app.send(format!("GET {total}")).await;
        }
        app.increment(&[total.to_owned()]).await;
        let _ = app.send(format!("GET {}", price(step))).await;
        if app.level() == Linearizable && total == ORDERED {
            let changes = [step, step + 1].map(|product| Call::new(format!("SET {} {step}", price(product))));
            let _ = app.call(Call::transaction(changes)).await;
        }
        if let Ok(seen) = app.send(format!("GET {key}")).await {
            let holds = number(&seen) >= *sold || app.level() == Eventual;
            app.client.check(holds, "a session reads its own writes", || {
                format!("{key} is {seen:?} after {sold} sales")
            });
        }
    }
}
