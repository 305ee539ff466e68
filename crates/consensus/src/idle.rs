//! A replica's part in `sleep`: whether it needs ticks, and its timers when it gets none.

use super::Replica;
use proto::ids::{NodeId, ReplicaId};

impl Replica {
    /// Whether ticks would cause nothing but heartbeats while its leader lives.
    pub fn is_idle(&self) -> bool {
        let (view, Some(node)) = (self.last_view, &self.raft) else { return false };
        let is_replicated = || node.raft.prs().iter().all(|(_, progress)| progress.matched == view.last.0);
        view.applied == view.last
            && view.leader.0 != 0
            && self.vote_hold_ticks == 0
            && self.transferring.is_none()
            && self.poisoned.is_none()
            && !self.frozen()
            && (!view.leads || view.serves && is_replicated())
    }

    /// The nodes with which it exchanges heartbeats.
    pub fn partners(&self) -> impl Iterator<Item = NodeId> {
        let view = self.last_view;
        let all = self.raft.iter().filter(move |_| view.leads).flat_map(|node| node.raft.prs().iter());
        let replicas = all.map(|(id, _)| ReplicaId(*id)).chain([view.leader]);
        replicas.filter(|replica| *replica != self.id()).map(ReplicaId::node)
    }

    /// All partners are alive. A leadership transfer needs that on record.
    pub fn fall_asleep(&mut self) {
        if self.last_view.leads {
            self.guard(|node| node.raft.mut_prs().iter_mut().for_each(|(_, it)| it.recent_active = true));
        }
    }

    /// Tells a follower that its leader has been silent for this many ticks.
    pub fn count_silence(&mut self, ticks: usize) {
        self.guard(|node| node.raft.election_elapsed = node.raft.election_elapsed.max(ticks));
    }
}
