//! A till at each node stores large receipts at the causal level, so that it returns from an outage
//! with a backlog of several batches. Auditors read the receipts, and then write at a strong level.
//!
//! An auditor's session is causal, so its write waits for all that it has read, and for all earlier
//! writes of those tills. `checkers::availability` requires that this wait ends without them.

use super::{Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::style::Style;
use proto::request::level::Level::Causal;

/// Each till overwrites this many receipts.
const RECEIPTS: u64 = 4;
const RECEIPT_BYTES: usize = 6_000;

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let style = launcher.common;
    for node in 0..deployment.nodes {
        launcher.world.spawn(node, style, |client| till(client, deployment));
        let style = Style { think_ns: 2 * style.think_ns, ..style };
        launcher.world.spawn(node, style, |client| auditor(client, deployment));
    }
}

fn draw_receipt(client: &mut Client, deployment: Deployment, node: usize) -> String {
    deployment.key(format_args!("receipt:{node}:{}", client.random.below(RECEIPTS)))
}

async fn till(mut client: Client, deployment: Deployment) {
    let node = client.node();
    while client.continues().await {
        let receipt = draw_receipt(&mut client, deployment, node);
        let _ = client.call(Call::new("SET").arg(receipt).arg("r".repeat(RECEIPT_BYTES)).at(Causal)).await;
    }
}

async fn auditor(mut client: Client, deployment: Deployment) {
    let audits = deployment.key(format_args!("audits:{}", client.node()));
    while client.continues().await {
        let node = client.random.index(deployment.nodes);
        let receipt = draw_receipt(&mut client, deployment, node);
        let _ = client.call(Call::new(format!("GET {audits}")).at(Causal)).await;
        // The node's cut could hide the receipt from a causal read.
        let _ = client.call(Call::new("STRLEN").arg(receipt)).await;
        let _ = client.call(Call::new(format!("INCR {audits}"))).await;
    }
}
