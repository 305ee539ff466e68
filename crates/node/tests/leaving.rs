//! A node that is removed in good order loses nothing that only it holds.

use crate::cluster::{Cluster, text};
use directory::state::{Change, ChangeOutcome};
use node::io::Input;
use proto::ids::NodeId;
use proto::peer::Message;

#[test]
fn a_drained_node_stays_a_member_until_it_has_handed_over_its_writes() {
    let mut cluster = Cluster::new(4, 1).upgraded();
    let directory = |cluster: &Cluster| cluster.cores[0].as_ref().expect("it runs").directory().clone();
    let node = NodeId(3);
    cluster.lost = Some(Box::new(|message| {
        matches!(message, Message::ReplicateTentative { .. } | Message::ProposeTentative { .. })
    }));
    cluster.call(2, "SET@causal key value");
    cluster.inputs.push_back((0, Input::Change { change: Change::Drain { node, drains: true } }));
    let change = Change::Remove { node, force: false };
    cluster.until("it is drained", |cluster| directory(cluster).apply(&change) == ChangeOutcome::Applied);
    cluster.inputs.push_back((0, Input::Change { change }));
    cluster.pass(2_000);
    assert!(directory(&cluster).members.contains_key(&node));
    cluster.lost = None;
    cluster.until("it has left", |cluster| !directory(cluster).members.contains_key(&node));
    cluster.kill(2);
    assert_eq!(cluster.call(0, "GET key"), text("value"));
}
