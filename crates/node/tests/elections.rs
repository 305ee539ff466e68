//! After a leader fails, the first election succeeds. All times are virtual.
//!
//! `promises` tests a replica's promise to its leader.

use crate::cluster::Cluster;
use crate::promises::{CANDIDATE, LEADER, TIMEOUT, deliver, follower, message, outgoing};
use consensus::Replica;
use proto::ids::{GroupId, LogIndex, Term};
use proto::peer::{ConsensusKind, ConsensusMessage};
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

fn stands(said: &[ConsensusMessage]) -> bool {
    said.iter().any(|said| said.kind == ConsensusKind::RequestPreVote)
}

fn grants(said: &[ConsensusMessage]) -> bool {
    said.iter().any(|said| said.kind == ConsensusKind::RequestPreVoteResponse && !said.reject)
}

fn stands_at_tick(replica: &mut Replica) -> bool {
    replica.tick();
    stands(&outgoing(replica))
}

/// Replica 2, whose first timeout has just ended.
fn candidate() -> Replica {
    let mut replica = follower();
    assert!((0..2 * TIMEOUT).any(|_| stands_at_tick(&mut replica)));
    replica
}

#[test]
fn a_candidate_asks_twice_more_because_voters_tick_a_little_later() {
    let mut replica = candidate();
    let asked: Vec<usize> = (1..TIMEOUT).filter(|_| stands_at_tick(&mut replica)).collect();
    assert_eq!(asked, [1, 2]);
}

#[test]
fn of_two_equal_candidates_the_first_has_priority_only_in_its_first_election() {
    let mut replica = candidate();
    let request = message(ConsensusKind::RequestPreVote, 3);
    let to_later = deliver(&mut replica, CANDIDATE, request.clone());
    assert!(stands(&to_later) && !grants(&to_later));
    let to_earlier = deliver(&mut replica, LEADER, request.clone());
    assert!(grants(&to_earlier) && !stands(&to_earlier));
    let newer = ConsensusMessage { index: LogIndex(2), ..request.clone() };
    assert!(grants(&deliver(&mut replica, CANDIDATE, newer)));

    (0..2 * TIMEOUT).for_each(|_| replica.tick());
    assert!(grants(&deliver(&mut replica, CANDIDATE, request)), "this one may lack a majority");
}

#[test]
fn a_replica_with_a_newer_log_than_the_candidate_campaigns_when_its_promise_ends() {
    let mut replica = follower();
    let older = ConsensusMessage { index: LogIndex(0), ..message(ConsensusKind::RequestPreVote, 3) };
    for _ in 0..TIMEOUT {
        assert_eq!(deliver(&mut replica, CANDIDATE, older.clone()), []);
        assert!(!stands_at_tick(&mut replica));
    }
    let said = deliver(&mut replica, CANDIDATE, older);
    assert!(stands(&said) && !grants(&said));
}
