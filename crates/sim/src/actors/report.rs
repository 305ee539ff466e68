//! A batch job whose commands take longer than the default deadline (`world::slow_commands`). A
//! script occupies the worker that runs it, and a write every replica.
//!
//! These commands must succeed, and so must those of the other actors (`checkers::availability`).

use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::replies::number;
use crate::clients::style::Style;
use crate::world::schedule::{MILLISECOND, SECOND};

/// Between two slow commands, the cluster is free for this long and this many round trips. A
/// request that waits for both could otherwise exceed `MAX_BUSY_MS`.
const PAUSE_NS: u64 = 300 * MILLISECOND;
const PAUSE_ROUND_TRIPS: u64 = 10;

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let style = Style { think_ns: 50 * MILLISECOND, ..Style::PLAIN };
    let pause_ns = PAUSE_NS + PAUSE_ROUND_TRIPS * 2 * launcher.world.params.network.latency_ns;
    launcher.spawn(style, |client| report(client, deployment, pause_ns));
}

async fn report(mut client: Client, deployment: Deployment, pause_ns: u64) {
    // Nothing is promised while a new cluster elects its leaders.
    client.sleep(2 * SECOND).await;
    while client.continues().await {
        let span_ms = *client.random.pick(&[1_200, 2_500, 5_000, 7_000, 7_000]);
        let rows = deployment.key(format_args!("{{{}}}", client.unique()));
        let slow = format!("slow:{span_ms}ms:{rows}");
        let is_script = client.random.chance(2, 3);
        let slow_call = if is_script {
            Call::script("return redis.call('INCR', KEYS[2])", &[&slow, &rows])
        } else {
            Call::new(format!("INCR {slow}"))
        };
        let mut calls = vec![slow_call];
        calls.resize(if client.random.chance(1, 10) { 150 } else { 2 }, Call::new(format!("INCR {rows}")));
        if let Ok(count) = &client.call_all(calls).await[0] {
            client.check(number(count) == 1, "a slow write takes effect once", || {
                format!("{slow} got {count:?}")
            });
        }
        // The followers may apply a write after the leader.
        client.sleep(pause_ns + if is_script { 0 } else { span_ms * MILLISECOND }).await;
    }
}
