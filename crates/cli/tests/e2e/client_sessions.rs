//! The Rust client's own session with the tokens of real nodes, which it decodes to compare them.

use crate::support::TIMEOUT;
use crate::support::harness::TestCluster;
use crate::support::split::isolate;
use quartet_client::blocking::Client;
use quartet_client::{Level, Options, SessionReset, nonblocking};
use std::sync::mpsc;

fn patient() -> Options {
    Options { deadline: TIMEOUT, attempt: TIMEOUT, ..Options::default() }
}

#[test]
#[ignore = "soak: opens a thousand connections"]
fn a_session_merges_the_tokens_of_a_thousand_concurrent_calls() {
    let cluster = TestCluster::start(3);
    for level in [Level::Linearizable, Level::Causal] {
        let keys: Vec<String> = (0..1_000).map(|number| format!("{level}:{number}")).collect();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let token = runtime.block_on(async {
            let client =
                nonblocking::Client::connect(&cluster.addresses(), patient()).await.expect("a client");
            let mut calls = tokio::task::JoinSet::new();
            for (key, level) in keys.iter().cloned().zip([Level::Linearizable, level].into_iter().cycle()) {
                let client = client.at(level);
                calls.spawn(async move { client.incr(key, 1).await.expect("written") });
            }
            calls.join_all().await;
            client.session().token().expect("the session has writes")
        });
        // Tokens without tentative writes always cover each other.
        assert!(level.is_weak() || !token.contains('.'), "{token}");
        let reader = cluster.client().at(Level::Sequential).in_session(&token.parse().expect("a token"));
        assert_eq!(reader.mget(&keys).expect("read"), vec![Some("1".into()); keys.len()]);
    }
}

#[test]
#[ignore = "soak: waits until a write counts as stranded"]
fn the_clients_own_session_gives_up_a_stranded_write() {
    let mut cluster = TestCluster::start(3);
    isolate(&mut cluster, 3);
    let write_at_node_3 = |nodes: [u64; 2]| {
        let addresses = nodes.map(|node| cluster.node(node).resp.clone());
        let client = Client::new(&addresses, Options { deadline: TIMEOUT, ..Options::default() }).ok()?;
        let achieved = client.at(Level::Causal).ask(&["INCR", "stranded"]).expect("written").achieved?;
        (achieved.served_by.0 == 3).then_some(client)
    };
    let client =
        [[1, 3], [3, 1]].into_iter().find_map(write_at_node_3).expect("a client chooses the isolated node");
    cluster.kill(3);
    let (sender, resets) = mpsc::sync_channel(16);
    let client = client.on_session_reset(move |cause| sender.send(cause).expect("the test is running"));
    assert_eq!(client.incr("strong", 1).expect("written"), 1);
    assert_eq!(resets.try_iter().collect::<Vec<_>>(), [SessionReset::StrandedWrite]);
}
