//! A meter at each node opens a billing period with a strong write, and then reports its usage in
//! one pipeline of increments. A few pipelines are longer than the frontend starts at once.
//!
//! The replies to a pipeline of strong increments must rise, and every increment must count once.

use super::{Bounds, Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::replies::number;
use crate::clients::style::Style;
use proto::level::Level;

const INVARIANT: &str = "pipelined increments count once and in order";
const COUNTERS: usize = 4;

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    for node in 0..deployment.nodes {
        let levels = &[Level::Linearizable, Level::Causal, Level::Causal, Level::Eventual];
        let style = Style { levels, pipelines: true, ..launcher.style() };
        launcher.world.spawn(node, style, |client| measure(client, deployment));
    }
}

async fn measure(mut client: Client, deployment: Deployment) {
    let mut counters = [(); COUNTERS]
        .map(|()| (deployment.key(format_args!("usage:{}", client.unique())), Bounds::default()));
    while client.continues().await {
        let period = deployment.key(format_args!("period:{}", client.unique()));
        if client.call(Call::new(format!("SET {period} open"))).await.is_err() {
            continue;
        }
        let (key, bounds) = &mut counters[client.random.index(COUNTERS)];
        let (level, errors) = (client.level(), client.errors());
        let count = if client.random.chance(1, 100) { 150 } else { 3 };
        let results = client.call_all(vec![Call::new(format!("INCR {key}")).at(level); count]).await;
        results.iter().for_each(|result| bounds.add(1, result));
        let counts: Vec<i64> = results.iter().flatten().map(number).collect();
        let is_ordered = level.is_weak() || client.errors() > errors || counts.is_sorted_by(|a, b| a < b);
        client.check(is_ordered, INVARIANT, || format!("{key} has counted {counts:?}"));
    }
    client.settle().await;
    let found = client.read_settled(counters.iter().map(|(key, _)| Call::new(format!("GET {key}")))).await;
    for ((key, bounds), count) in counters.iter().zip(found.iter().map(number)) {
        client.check(bounds.contains(count), INVARIANT, || format!("{key} is {count}, not in {bounds:?}"));
    }
}
