//! When one replica stands for election, and for which candidate it votes.

use crate::promises::{CANDIDATE, LEADER, TIMEOUT, deliver, follower, message, outgoing};
use consensus::Replica;
use proto::ids::LogIndex;
use proto::peer::{ConsensusKind, ConsensusMessage};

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
    let mut asked = Vec::new();
    for tick in 1..TIMEOUT {
        if stands_at_tick(&mut replica) {
            asked.push(tick);
        }
    }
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

    for _ in 0..2 * TIMEOUT {
        replica.tick();
    }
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
