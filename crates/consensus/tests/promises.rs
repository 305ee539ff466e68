//! A replica's promise to a leader that it has acknowledged: for one election timeout it votes for
//! no other candidate, because a lease may depend on that (`docs/internals/consensus.md`, rule 8).
//!
//! One replica runs alone. Only delayed messages of an earlier election endanger the promise, and a
//! cluster cannot produce those on demand.

use bytes::Bytes;
use consensus::{InitialState, RaftTimeouts, Replica, bootstrap_point};
use proto::ids::{GroupId, LogIndex, ReplicaId, Term};
use proto::peer::{ConsensusKind, ConsensusMessage};

pub(crate) const TIMEOUT: usize = 12;
pub(crate) const LEADER: ReplicaId = ReplicaId(1);
pub(crate) const CANDIDATE: ReplicaId = ReplicaId(4);

pub(crate) fn message(kind: ConsensusKind, term: u64) -> ConsensusMessage {
    ConsensusMessage {
        kind,
        term: Term(term),
        log_term: Term(1),
        index: LogIndex(1),
        commit: LogIndex(0),
        commit_term: Term(0),
        reject: false,
        reject_hint: LogIndex(0),
        request_snapshot: LogIndex(0),
        priority: 0,
        context: Bytes::new(),
        entries: Vec::new(),
    }
}

/// Replica 2 of five. It has received messages from the leader of term 2 for longer than an
/// election timeout, the last one a moment ago.
pub(crate) fn follower() -> Replica {
    let mut replica = Replica::new(InitialState {
        fast_paths: Default::default(),
        group: GroupId(1),
        replica: ReplicaId(2),
        seed: 1,
        point: bootstrap_point((1..=5).map(ReplicaId).collect()),
        hard_state: Default::default(),
        entries: Vec::new(),
        pace: RaftTimeouts { election_timeout_ticks: TIMEOUT, heartbeat_ticks: 2 },
    });
    for _ in 0..=TIMEOUT {
        replica.tick();
        deliver(&mut replica, LEADER, message(ConsensusKind::Heartbeat, 2));
    }
    assert_eq!(replica.view().leader, LEADER);
    replica
}

/// Steps a message, and returns the responses.
pub(crate) fn deliver(
    replica: &mut Replica,
    from: ReplicaId,
    message: ConsensusMessage,
) -> Vec<ConsensusMessage> {
    replica.step(from, message).expect("admissible");
    outgoing(replica)
}

pub(crate) fn work_of(replica: &mut Replica) -> Option<consensus::Work> {
    let mut work = consensus::Work::default();
    replica.take_work(|_, _| true, &mut work).then_some(work)
}

pub(crate) type Messages = Vec<(ReplicaId, ConsensusMessage)>;

/// The messages of a work: those that are sent at once, and those that wait until it is durable.
pub(crate) fn messages_of(replica: &Replica, work: consensus::Work) -> (Messages, Messages) {
    let consensus::LibraryWork { mut now, mut after_persist, .. } = *work.library.unwrap_or_default();
    for append in work.appends {
        let entries = replica.entries(append.entries.clone()).cloned().collect();
        now.push((append.to, ConsensusMessage { entries, ..append.message() }));
    }
    after_persist.extend(work.acknowledgement.map(|response| (response.to, response.message())));
    (now, after_persist)
}

/// The messages that the replica has to send.
pub(crate) fn outgoing(replica: &mut Replica) -> Vec<ConsensusMessage> {
    let mut said = Vec::new();
    while let Some(work) = work_of(replica) {
        let number = work.number;
        let (now, later) = messages_of(replica, work);
        said.extend(now.into_iter().chain(later).map(|(_, message)| message));
        replica.persisted(number);
    }
    said
}

fn votes_for(replica: &mut Replica, kind: ConsensusKind, term: u64) -> bool {
    deliver(replica, CANDIDATE, message(kind, term)).iter().any(|said| !said.reject)
}

#[test]
fn a_follower_votes_for_no_other_candidate_for_one_election_timeout() {
    let mut replica = follower();
    for _ in 1..TIMEOUT {
        replica.tick();
        assert!(!votes_for(&mut replica, ConsensusKind::RequestPreVote, 3));
        assert!(!votes_for(&mut replica, ConsensusKind::RequestVote, 3));
    }
    replica.tick();
    assert!(votes_for(&mut replica, ConsensusKind::RequestVote, 3));
}

#[test]
fn a_late_response_of_a_higher_term_does_not_end_the_promise() {
    for kind in [
        ConsensusKind::AppendResponse,
        ConsensusKind::HeartbeatResponse,
        ConsensusKind::RequestVoteResponse,
        ConsensusKind::RequestPreVoteResponse,
    ] {
        let mut replica = follower();
        replica.tick();
        let late = ConsensusMessage { reject: true, ..message(kind, 7) };
        deliver(&mut replica, ReplicaId(5), late);
        assert_eq!(replica.view().leader, ReplicaId(0), "{kind:?}: the library forgets its leader");
        for _ in 2..TIMEOUT {
            replica.tick();
            assert!(!votes_for(&mut replica, ConsensusKind::RequestPreVote, 8), "{kind:?}");
            assert!(!votes_for(&mut replica, ConsensusKind::RequestVote, 8), "{kind:?}");
        }
        replica.tick();
        assert!(votes_for(&mut replica, ConsensusKind::RequestVote, 8), "{kind:?}: and no longer");
    }
}

#[test]
fn a_leadership_transfer_ends_the_promise() {
    let mut replica = follower();
    replica.tick();
    deliver(&mut replica, LEADER, message(ConsensusKind::TimeoutNow, 2));
    assert!(votes_for(&mut replica, ConsensusKind::RequestVote, 4), "its leader has given its lease up");
}
