//! Compaction of the in-memory log, which a replica keeps for current or future followers.
//!
//! An entry that every replica has is no longer needed. The leader sends the last such index in its
//! heartbeats, in a field that the library leaves unused, and all replicas drop those entries at
//! their next tick. So a healthy group holds few entries, and their memory is reused while it is
//! still in the CPU cache.
//!
//! Safety never depends on this: a follower that lacks a dropped entry gets a snapshot.

use super::{Replica, View};
use proto::ids::{LogIndex, ReplicaId};
use raft::{Progress, ProgressState};

/// What the node knows about a follower beyond its Raft progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Follower {
    /// Its node is unreachable or silent.
    Absent,
    /// Its node is reachable.
    Present,
    /// It receives a snapshot with the entries up to this one.
    Fetches(LogIndex),
    /// It has declined a snapshot, and will get a newer one.
    Waits,
}

/// The reasons to keep an applied entry, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Only members that also lack a dropped entry lack it. One of them may be fetching a snapshot
    /// from another leader.
    Unlikely,
    /// An absent member lacks it. A follower cannot tell absent members from others.
    Absent,
    /// It is so new that a healthy follower may need it after a failover.
    Recent,
    /// A reachable follower of this leader lacks it.
    Present,
}

impl Replica {
    /// Records that every replica has the entries up to `index`. A new leader knows less about an
    /// absent member than its predecessor did.
    pub(super) fn note_replicated(&mut self, index: LogIndex) {
        self.replicated_everywhere = self.replicated_everywhere.max(index.min(self.last_view.last));
    }

    /// Drops the applied entries that every replica has.
    pub(super) fn compact_replicated(&mut self) {
        let Some(raft) = self.raft.as_ref().filter(|raft| raft.store().bytes() > 0) else { return };
        if self.last_view.leads {
            let matched = raft.raft.prs().iter().map(|(_, progress)| LogIndex(progress.matched));
            let everywhere = matched.fold(self.last_view.committed, LogIndex::min);
            self.note_replicated(everywhere);
        }
        self.compact(self.replicated_everywhere.min(self.last_view.applied));
        if let Some(raft) = &mut self.raft {
            raft.mut_store().detach_old_entries();
        }
    }

    /// The payloads in memory that are committed and not yet applied.
    pub fn unapplied(&self) -> impl Iterator<Item = &[u8]> {
        let View { committed, applied, .. } = self.last_view;
        let raft = if committed > applied { self.raft.as_ref() } else { None };
        raft.into_iter().flat_map(move |raft| raft.store().unapplied(committed))
    }

    /// The last applied entry for which there is at most this demand.
    fn last_with(&self, demand: Demand, follower: impl Fn(ReplicaId) -> Follower) -> Option<LogIndex> {
        let raft = &self.raft.as_ref()?.raft;
        let View { applied, leads, .. } = self.last_view;
        let is_continued = |index: u64| raft.store().term_at(index).is_some();
        let last = match demand {
            Demand::Unlikely if is_continued(self.replicated_everywhere.0) => return None,
            Demand::Unlikely | Demand::Absent => applied.min(raft.store().last_old()),
            Demand::Recent => applied,
            Demand::Present => return Some(applied),
        };
        if !leads {
            return Some(last);
        }
        let needed_after = |(id, progress): (&u64, &Progress)| {
            let (sent, kept) = match (follower(ReplicaId(*id)), progress.state) {
                (Follower::Fetches(index), _) => (index.0, index.0),
                (Follower::Absent, _) if demand != Demand::Unlikely => return None,
                (Follower::Waits, _) | (_, ProgressState::Snapshot) => return None,
                (_, ProgressState::Replicate) => (progress.next_idx - 1, progress.matched),
                (_, ProgressState::Probe) => (progress.next_idx - 1, progress.next_idx - 1),
            };
            is_continued(sent).then_some(LogIndex(kept))
        };
        Some(raft.prs().iter().filter_map(needed_after).fold(last, LogIndex::min))
    }

    /// Drops about `bytes` of the oldest entries, as far as there is at most this demand for them.
    /// Returns the bytes that it has dropped.
    pub fn trim(&mut self, bytes: u64, demand: Demand, follower: impl Fn(ReplicaId) -> Follower) -> u64 {
        let before = self.tail_bytes();
        if let Some(last) = self.last_with(demand, follower)
            && !self.frozen()
            && let Some(raft) = &mut self.raft
        {
            raft.mut_store().compact(last, before.saturating_sub(bytes as usize));
        }
        (before - self.tail_bytes()) as u64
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
            raft.mut_store().compact(index, 0);
        }
    }
}
