//! A group of bare replicas, for tests that choose the moment of each message and write.

use consensus::{InitialState, RaftTimeouts, Replica, bootstrap_point};
use instruments::fast_paths::FastPaths;
use proto::ids::{GroupId, ReplicaId};
use proto::peer::{ConsensusMessage, EntryKind};
use std::collections::BTreeMap;
use storage::log::HardState;

/// The replicas of one group, and the messages between them as sender, recipient and message.
pub(crate) struct Group {
    replicas: BTreeMap<ReplicaId, Replica>,
    pub(crate) messages: Vec<(ReplicaId, ReplicaId, ConsensusMessage)>,
}

impl Group {
    pub(crate) fn new(size: u64, fast_paths: FastPaths) -> Group {
        let voters: Vec<ReplicaId> = (1..=size).map(ReplicaId).collect();
        let start = |replica| {
            Replica::new(InitialState {
                fast_paths,
                group: GroupId(1),
                replica,
                seed: 42,
                point: bootstrap_point(voters.clone()),
                hard_state: HardState::default(),
                entries: Vec::new(),
                pace: RaftTimeouts { election_timeout_ticks: 12, heartbeat_ticks: 2 },
            })
        };
        Group { replicas: voters.iter().map(|id| (*id, start(*id))).collect(), messages: Vec::new() }
    }

    pub(crate) fn replica(&mut self, id: ReplicaId) -> &mut Replica {
        self.replicas.get_mut(&id).expect("it is in the group")
    }

    /// Carries out the next work of a replica and returns its number. The work becomes durable
    /// only if `syncs` is set.
    pub(crate) fn work(&mut self, id: ReplicaId, syncs: bool) -> Option<u64> {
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
    pub(crate) fn settle(&mut self, stalled: Option<ReplicaId>) {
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

    pub(crate) fn elect(&mut self) -> ReplicaId {
        let leader = (0..1_000).find_map(|_| {
            for replica in self.replicas.values_mut() {
                replica.tick();
            }
            self.settle(None);
            self.replicas.values().find(|replica| replica.view().serves).map(Replica::id)
        });
        leader.expect("a leader is elected")
    }
}
