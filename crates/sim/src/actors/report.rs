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

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let (deployment, style) = (launcher.deployment, Style { think_ns: 50 * MILLISECOND, ..Style::PLAIN });
    launcher.spawn(style, |client| report(client, deployment));
}

async fn report(mut client: Client, deployment: Deployment) {
    // Nothing is promised while a new cluster elects its leaders.
    client.sleep(2 * SECOND).await;
    while client.continues().await {
        let span_ms = *client.random.pick(&[1_200, 2_500, 5_000, 7_000, 7_000]);
        let rows = deployment.key(format_args!("{{{}}}", client.unique()));
        let (slow, is_script) = (format!("slow:{span_ms}ms:{rows}"), client.random.chance(2, 3));
        let mut calls = vec![match is_script {
            true => Call::script("return redis.call('INCR', KEYS[2])", &[&slow, &rows]),
            false => Call::new(format!("INCR {slow}")),
        }];
        calls.resize(if client.random.chance(1, 10) { 150 } else { 2 }, Call::new(format!("INCR {rows}")));
        if let Ok(count) = &client.call_all(calls).await[0] {
            client.check(number(count) == 1, "a slow write takes effect once", || {
                format!("{slow} got {count:?}")
            });
        }
        // Requests wait only for so long, and the followers may apply a write after the leader.
        client.sleep(if is_script { 300 } else { 300 + span_ms } * MILLISECOND).await;
    }
}
