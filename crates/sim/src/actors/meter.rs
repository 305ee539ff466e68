//! Each meter opens a billing period with a strong write. Then it sends one pipeline, of readings
//! or of increments. A few pipelines are longer than the frontend starts at once.
//!
//! The last reading must stay, the replies to strong increments must rise, and every increment must
//! count once.

use super::{Bounds, Deployment, Launcher};
use crate::checkers::excuses::Excuse;
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::replies::number;
use crate::clients::style::Style;
use proto::request::level::Level;

const INVARIANT: &str = "pipelined writes take effect once and in order";
const COUNTERS: usize = 4;
/// Many slow clients, so that some begin to send while others are held up.
const METERS: usize = 12;

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    for meter in 0..METERS {
        let levels = &[Level::Linearizable, Level::Causal, Level::Causal, Level::Eventual];
        let think_ns = 4 * launcher.common.think_ns;
        let style = Style { levels, think_ns, pipelines: true, connections: 1, ..launcher.style() };
        launcher.world.spawn(meter % deployment.nodes, style, |client| measure(client, deployment));
    }
}

async fn measure(mut client: Client, deployment: Deployment) {
    let mut counters = [(); COUNTERS]
        .map(|()| (deployment.key(format_args!("usage:{}", client.unique())), Bounds::default()));
    let mut readings = Vec::new();
    while client.continues().await {
        let period = deployment.key(format_args!("period:{}", client.unique()));
        if client.call(Call::new(format!("SET {period} open"))).await.is_err() {
            continue;
        }
        let (key, bounds) = &mut counters[client.random.index(COUNTERS)];
        let level = client.level();
        let errors = client.errors();
        let sent = client.now();
        let count = if client.random.chance(1, 100) { 150 } else { 3 };
        if client.random.chance(2, 3) {
            let key = deployment.key(format_args!("reading:{}", client.unique()));
            client
                .call_all((1..=count).map(|nth| Call::new(format!("SET {key} {nth}")).at(level)).collect())
                .await;
            readings.extend((client.errors() == errors).then_some((
                key,
                level,
                count as i64,
                sent,
                client.now(),
            )));
            continue;
        }
        let results = client.call_all(vec![Call::new(format!("INCR {key}")).at(level); count]).await;
        for result in &results {
            bounds.add(1, result);
        }
        let counts: Vec<i64> = results.iter().flatten().map(number).collect();
        let is_ordered = level.is_weak() || client.errors() > errors || counts.is_sorted_by(|a, b| a < b);
        client.check(is_ordered, INVARIANT, || format!("{key} has counted {counts:?}"));
    }
    client.settle().await;
    let found = client.read_settled(readings.iter().map(|(key, ..)| Call::new(format!("GET {key}")))).await;
    for ((key, level, last, sent, ended), reading) in readings.into_iter().zip(found.iter().map(number)) {
        let may_change_origin = level == Level::Eventual
            && !deployment.is_fully_replicated
            && !client.timeline().is_healthy(sent, ended);
        let is_excused = Excuse::LastOriginLost.applies(may_change_origin && (1..last).contains(&reading));
        client.check(reading == last || is_excused, INVARIANT, || {
            format!("{key} is {reading} instead of {last} at {level:?}")
        });
    }
    let found = client.read_settled(counters.iter().map(|(key, _)| Call::new(format!("GET {key}")))).await;
    for ((key, bounds), count) in counters.iter().zip(found.iter().map(number)) {
        client.check(bounds.contains(count), INVARIANT, || format!("{key} is {count}, not in {bounds:?}"));
    }
}
