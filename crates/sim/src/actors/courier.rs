//! Couriers carry causal sessions from an isolated node to the majority. A shard that the node
//! lacks accepts their next write, although its cause is stranded.
//!
//! Strong sessions then read that write, and some continue with a token. All their requests must
//! succeed (`checkers::availability`).

use super::editor::isolated_node;
use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::Client;
use proto::request::level::Level;

const COURIERS: usize = 3;

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    for _ in 0..COURIERS {
        launcher.spawn(launcher.common, |client| carry(client, deployment));
    }
}

async fn carry(mut client: Client, deployment: Deployment) {
    let write = |key: &str| Call::new(format!("INCR {key}"));
    let mut delivered: Option<String> = None;
    while client.continues().await {
        let Some(isolated) = isolated_node(&client, deployment) else {
            delivered = None;
            continue;
        };
        let other = (isolated + 1 + client.random.index(deployment.nodes - 1)) % deployment.nodes;
        let [cause, effect] = [(); 2].map(|()| deployment.key(format_args!("parcel:{}", client.unique())));
        if let Some(delivered) = &delivered {
            client.move_to(other, false).await;
            let _ = client.call(Call::new(format!("GET {delivered}"))).await;
            if client.random.chance(1, 2) {
                client.move_to(other, true).await;
            }
            let _ = client.call(write(&effect)).await;
            continue;
        }
        client.move_to(isolated, false).await;
        if client.call(write(&cause).at(Level::Causal).within_ms(100)).await.is_ok() {
            client.move_to(other, true).await;
            let result = client.call(write(&effect).at(Level::Causal).within_ms(200)).await;
            delivered = result.is_ok().then_some(effect);
        }
    }
}
