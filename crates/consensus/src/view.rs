//! A cached summary of a replica's Raft state, so that the rest of the node need not call the
//! library.

use super::tail::Tail;
use proto::ids::{LogIndex, ReplicaId, Term};
use raft::{INVALID_ID, Raft, StateRole};

/// A summary of a replica's Raft state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The current term.
    pub term: Term,
    /// Whether this replica leads in that term.
    pub leads: bool,
    /// Whether this leader accepts proposals and reads. It does once it has applied an entry of its
    /// own term, unless it is transferring leadership.
    pub serves: bool,
    /// The leader known to this replica; 0 if there is none.
    pub leader: ReplicaId,
    /// The commit index known to this replica.
    pub committed: LogIndex,
    /// The last applied entry.
    pub applied: LogIndex,
    /// The last entry of the log, durable or not.
    pub last: LogIndex,
}

impl View {
    /// The view of the library's state at this moment.
    pub(super) fn of(raft: &Raft<Tail>) -> View {
        let leads = raft.state == StateRole::Leader;
        // The library forgets a silent leader when it campaigns. A learner never campaigns, and
        // would report a dead leader forever.
        let is_forgotten = !raft.promotable() && !leads && raft.pass_election_timeout();
        View {
            term: Term(raft.term),
            leads,
            serves: leads && raft.store().point().term.0 == raft.term && raft.lead_transferee.is_none(),
            leader: ReplicaId(if is_forgotten { INVALID_ID } else { raft.leader_id }),
            committed: LogIndex(raft.raft_log.committed),
            applied: LogIndex(raft.raft_log.applied),
            last: LogIndex(raft.raft_log.last_index()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{InitialState, RaftTimeouts, Replica};
    use bytes::Bytes;
    use proto::ids::{GroupId, LogIndex, ReplicaId, Term};
    use proto::peer::{Configuration, ConsensusKind, ConsensusMessage, SnapshotPoint};
    use storage::log::HardState;

    #[test]
    fn learner_forgets_a_silent_leader() {
        let leader = ReplicaId(1);
        let learner = ReplicaId(2);
        let configuration =
            Configuration { voters: vec![leader], learners: vec![learner], ..Configuration::default() };
        let point = SnapshotPoint { index: LogIndex(1), term: Term(1), configuration };
        let mut replica = Replica::new(InitialState {
            fast_paths: Default::default(),
            group: GroupId(1),
            replica: learner,
            seed: 1,
            point,
            hard_state: HardState::default(),
            entries: Vec::new(),
            pace: RaftTimeouts { election_timeout_ticks: 10, heartbeat_ticks: 2 },
        });
        let beat = ConsensusMessage {
            kind: ConsensusKind::Heartbeat,
            term: Term(1),
            log_term: Term(0),
            index: LogIndex(0),
            commit: LogIndex(0),
            commit_term: Term(0),
            reject: false,
            reject_hint: LogIndex(0),
            request_snapshot: LogIndex(0),
            priority: 0,
            context: Bytes::new(),
            entries: Vec::new(),
        };
        for _ in 0..30 {
            replica.step(leader, beat.clone()).expect("a heartbeat is accepted");
            replica.tick();
            assert_eq!(replica.view().leader, leader);
        }
        for _ in 0..20 {
            replica.tick();
        }
        assert_eq!(replica.view().leader, ReplicaId(0));
        replica.step(leader, beat).expect("a heartbeat is accepted");
        assert_eq!(replica.view().leader, leader);
    }
}
