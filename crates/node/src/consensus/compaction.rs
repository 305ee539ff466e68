//! Compaction of the in-memory log, which a replica keeps for current or future followers.
//!
//! An entry that every replica has is no longer needed. The leader sends the last such index in its
//! heartbeats, in a field that the library leaves unused, and all replicas drop those entries at
//! their next tick. So a healthy group holds few entries, and their memory is reused while it is
//! still in the CPU cache.
//!
//! Safety never depends on this: a follower that lacks a dropped entry gets a snapshot.

use super::{Replica, View};
use proto::ids::{LogIndex, NodeId, ReplicaId};
use raft::{Progress, ProgressState};

impl Replica {
    /// Drops the applied entries that every replica has.
    pub(super) fn compact_replicated(&mut self) {
        let Some(raft) = self.raft.as_ref().filter(|raft| raft.store().bytes() > 0) else { return };
        if self.last_view.leads {
            let matched = raft.raft.prs().iter().map(|(_, progress)| LogIndex(progress.matched));
            self.replicated_everywhere = matched.fold(self.last_view.committed, LogIndex::min);
        }
        self.compact(self.replicated_everywhere.min(self.last_view.applied));
        self.raft.iter_mut().for_each(|raft| raft.mut_store().detach_old_entries());
    }

    /// The payloads in memory that are committed and not yet applied.
    pub fn unapplied(&self) -> impl Iterator<Item = &[u8]> {
        let View { committed, applied, .. } = self.last_view;
        let raft = self.raft.as_ref().filter(|_| committed > applied);
        raft.into_iter().flat_map(move |raft| raft.store().unapplied(committed))
    }

    /// The lowest index after which a follower needs the entries in memory. `None` if this replica
    /// is not the leader.
    ///
    /// A follower counts if it `is_awaited`, or if it gets entries and has responded since the
    /// library's last quorum check. One that needs a dropped entry does not count.
    pub fn needed_from(&self, is_awaited: impl Fn(NodeId) -> bool) -> Option<LogIndex> {
        let raft = &self.raft.as_ref().filter(|_| self.last_view.leads)?.raft;
        let needed = |(id, progress): (&u64, &Progress)| {
            let (sent, kept) = match progress.state {
                ProgressState::Replicate => (progress.next_idx - 1, progress.matched),
                ProgressState::Probe => (progress.next_idx - 1, progress.next_idx - 1),
                ProgressState::Snapshot => (progress.pending_snapshot, progress.pending_snapshot),
            };
            let is_active = progress.recent_active && progress.state == ProgressState::Replicate;
            let can_continue = raft.store().term_at(sent).is_some();
            (can_continue && (is_active || is_awaited(ReplicaId(*id).node()))).then_some(LogIndex(kept))
        };
        raft.prs().iter().filter_map(needed).min()
    }

    /// Bytes of entries in memory.
    pub fn tail_bytes(&self) -> usize {
        self.raft.as_ref().map_or(0, |raft| raft.store().bytes())
    }

    /// Drops the entries in memory up to `index`, which must be applied (rule 3). Followers that
    /// still need them get a snapshot.
    pub fn compact(&mut self, index: LogIndex) {
        let applied = self.last_view.applied;
        assert!(index <= applied, "compaction to {index} passes the applied index {applied}");
        if let Some(raft) = &mut self.raft {
            raft.mut_store().compact(index);
        }
    }
}
