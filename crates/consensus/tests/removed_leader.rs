//! A leader that applies its own removal while it still has a log write in flight.
//!
//! The test drives bare replicas, because it must choose the moment at which one write completes.

use bytes::Bytes;
use consensus::{InitialState, RaftTimeouts, Reconfiguration, Replica, bootstrap_point};
use proto::ids::{GroupId, ReplicaId};
use proto::peer::{ConsensusMessage, EntryKind};
use std::collections::BTreeMap;
use storage::log::HardState;

/// The replicas of one group, and the messages between them as sender, recipient and message.
struct Group {
    replicas: BTreeMap<ReplicaId, Replica>,
    messages: Vec<(ReplicaId, ReplicaId, ConsensusMessage)>,
}

impl Group {
    fn new() -> Group {
        let voters = [1, 2, 3].map(ReplicaId);
        let start = |replica| {
            Replica::new(InitialState {
                fast_paths: Default::default(),
                group: GroupId(1),
                replica,
                seed: 42,
                point: bootstrap_point(voters.to_vec()),
                hard_state: HardState::default(),
                entries: Vec::new(),
                pace: RaftTimeouts { election_timeout_ticks: 12, heartbeat_ticks: 2 },
            })
        };
        Group { replicas: voters.map(|id| (id, start(id))).into(), messages: Vec::new() }
    }

    fn replica(&mut self, id: ReplicaId) -> &mut Replica {
        self.replicas.get_mut(&id).expect("it is in the group")
    }

    /// Carries out the next work of a replica and returns its number. The work becomes durable
    /// only if `syncs` is set.
    fn work(&mut self, id: ReplicaId, syncs: bool) -> Option<u64> {
        let replica = self.replica(id);
        let work = crate::promises::work_of(replica)?;
        let number = work.number;
        let committed: Vec<_> = replica.entries(work.committed.clone()).cloned().collect();
        let (mut now, mut later) = crate::promises::messages_of(replica, work);
        for entry in &committed {
            if entry.kind != EntryKind::Normal {
                replica.apply_configuration_change(entry);
            }
            replica.applied(entry.index, entry.term);
        }
        if syncs {
            replica.persisted(number);
            now.append(&mut later);
        }
        self.messages.extend(now.into_iter().map(|(to, message)| (id, to, message)));
        Some(number)
    }

    /// Runs until no work and no message is left. The disk of `stalled` completes no write.
    fn settle(&mut self, stalled: Option<ReplicaId>) {
        loop {
            for id in self.replicas.keys().copied().collect::<Vec<_>>() {
                while self.work(id, stalled != Some(id)).is_some() {}
            }
            if self.messages.is_empty() {
                return;
            }
            for (from, to, message) in std::mem::take(&mut self.messages) {
                self.replica(to).step(from, message).expect("a replica sent it");
            }
        }
    }

    fn elect(&mut self) -> ReplicaId {
        let leader = (0..1_000).find_map(|_| {
            self.replicas.values_mut().for_each(Replica::tick);
            self.settle(None);
            self.replicas.values().find(|replica| replica.view().serves).map(Replica::id)
        });
        leader.expect("a leader is elected")
    }
}

#[test]
fn a_removed_leader_steps_down_when_its_pending_write_completes() {
    let mut group = Group::new();
    let leader = group.elect();
    group.replica(leader).reconfigure(&[Reconfiguration::Remove(leader)], false);
    group.work(leader, true);
    assert!(group.replica(leader).propose([Bytes::from_static(b"entry")]));
    let pending = group.work(leader, false).expect("the entry has to be written");
    group.settle(Some(leader));

    let replica = group.replica(leader);
    assert!(replica.view().leads && !replica.is_named(), "it has applied its removal and still leads");
    replica.persisted(pending);
    assert_eq!(replica.poisoned(), None, "the Raft library panicked");
    assert!(!replica.view().leads);
}
