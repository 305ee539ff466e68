//! The loads that some cases add during the outage.
//!
//! Each has a fixed number of writes. They are spread over the outage and prolong it if necessary,
//! so a short run reaches the same limits.

use super::app::{App, AppState};
use super::cases::Burst;
use super::cluster::Cluster;
use super::mix::{DAY_S, Retries};
use crate::clients::call::Call;
use proto::request::level::Level::{Eventual, Linearizable};
use proto::values::reply::Reply;
use std::rc::Rc;

const WRITES_PER_STEP: usize = 20;

/// Starts a burst of this many writes, at the victim or at the `other` node.
pub(super) fn launch(
    cluster: &mut Cluster<'_>,
    burst: Burst,
    writes: u64,
    victim: usize,
    other: usize,
) -> Rc<AppState> {
    let (name, node, level) = match burst {
        Burst::Deletions => ("deletions", other, Linearizable),
        Burst::Cache => ("cache", other, Linearizable),
        Burst::Backlog => ("backlog", victim, Eventual),
        Burst::HotCounter => ("hot-counter", victim, Eventual),
        Burst::LateAttempts => ("late-attempts", victim, Eventual),
        Burst::Renewals => ("renewals", victim, Eventual),
    };
    let retries =
        if burst == Burst::LateAttempts { Retries::launch(cluster, other, level) } else { Rc::default() };
    let interval_ns = cluster.outage_ns / writes.div_ceil(WRITES_PER_STEP as u64);
    cluster.spawn(name, node, level, move |mut app| async move {
        for numbers in Vec::from_iter(1..=writes).chunks(WRITES_PER_STEP) {
            let next = app.client.now().after(interval_ns);
            step(&mut app, burst, numbers, &retries).await;
            app.client.sleep(next.0.saturating_sub(app.client.now().0)).await;
        }
    })
}

async fn step(app: &mut App, burst: Burst, numbers: &[u64], retries: &Retries) {
    let counter = app.key(0);
    let keys = Vec::from_iter(numbers.iter().map(|number| app.key(*number)));
    let set_all = |value: &str| keys.iter().map(|key| Call::new(format!("SET {key} {value}"))).collect();
    match burst {
        // The data does not grow, but the absent node has not seen the deletions.
        Burst::Deletions => {
            app.pipeline(set_all("1")).await;
            let results =
                app.pipeline(keys.iter().map(|key| Call::new(format!("DEL {key}"))).collect()).await;
            for (key, result) in keys.iter().zip(results) {
                if result.is_ok() {
                    app.expect(key, None);
                }
            }
        }
        Burst::Cache => _ = app.pipeline(set_all(&"c".repeat(1_000))).await,
        Burst::Backlog => _ = app.create(keys).await,
        Burst::HotCounter => _ = app.increment(&vec![counter; numbers.len()]).await,
        Burst::LateAttempts => retries.increment(app, &counter, numbers, true).await,
        // Without its renewal, each key would expire within the outage.
        Burst::Renewals => {
            for key in keys {
                let lines = [format!("SET {key} 1 EX 2"), format!("EXPIRE {key} {DAY_S}")];
                if let [Ok(_), Ok(Reply::Int(1))] = app.pipeline(lines.map(Call::new).into()).await[..] {
                    app.expect(&key, Some("1"));
                }
            }
        }
    }
}
