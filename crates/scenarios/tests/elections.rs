//! After a leader fails, the first election succeeds. All times are virtual.
//!
//! The tests of the crate `consensus` check the rules of a single replica.

use crate::cluster::Cluster;
use proto::ids::{GroupId, Term};
use std::collections::BTreeMap;

/// The groups that these nodes lead, with their terms.
fn led(cluster: &Cluster, nodes: &[usize]) -> BTreeMap<GroupId, Term> {
    let views = nodes.iter().flat_map(|at| cluster.cores[*at].as_ref().expect("the node is running").views());
    views.filter(|(_, view, _)| view.leads).map(|(group, view, _)| (group, view.term)).collect()
}

/// Ends the first node at several phases of its timers. Within so long the others lead all its
/// groups, each in the next term.
fn is_succeeded(within_ms: u64, end: impl Fn(&mut Cluster)) {
    for phase_ms in [0, 30, 60, 90] {
        let mut cluster = Cluster::new(3, 96);
        cluster.ready();
        cluster.pass(1_000 + phase_ms);
        let before = led(&cluster, &[0]);
        assert!(before.len() >= 30);
        end(&mut cluster);
        cluster.pass(within_ms);
        let after = led(&cluster, &[1, 2]);
        for (group, term) in before {
            assert_eq!(after.get(&group), Some(&Term(term.0 + 1)), "{group:?}, phase {phase_ms}");
        }
    }
}

#[test]
fn the_preferred_replicas_succeed_a_killed_node_after_their_short_timeouts() {
    is_succeeded(360, |cluster| cluster.kill(0));
}

#[test]
fn replicas_that_tick_in_step_do_not_split_the_vote() {
    is_succeeded(600, |cluster| cluster.cut = Some(0));
}
