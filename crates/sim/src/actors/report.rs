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
    let (deployment, style) = (launcher.deployment, Style { think_ns: 200 * MILLISECOND, ..Style::PLAIN });
    launcher.spawn(style, |client| report(client, deployment));
}

async fn report(mut client: Client, deployment: Deployment) {
    // Nothing is promised while a new cluster elects its leaders.
    client.sleep(SECOND).await;
    while client.continues().await {
        let span_ms = *client.random.pick(&[300, 1_200, 2_500, 2_500, 4_000]);
        let key = format!("slow:{span_ms}ms:{}", deployment.key(client.unique()));
        if client.random.chance(1, 2) {
            let _ = client.call(Call::script("return redis.call('EXISTS', KEYS[1])", &[&key])).await;
        } else if let Ok(count) = client.call(Call::new(format!("INCR {key}"))).await {
            client.check(number(&count) == 1, "a slow write takes effect once", || {
                format!("{key} is {count:?}")
            });
            // The followers may apply it after the leader.
            client.sleep(span_ms * MILLISECOND).await;
        }
    }
}
