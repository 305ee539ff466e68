//! Keeps a leader from committing an entry that the holder of a read lease lacks
//! (`docs/internals/local-reads.md`, rule 4).
//!
//! A holder *has* the entries up to its highest acknowledgement or receipt. The lowest such index
//! among the holders is the *limit*. Raft gets each acknowledgement only up to the limit, and the
//! rest when the limit rises. To Raft this is only a slow network.
//!
//! The group decides who is a holder, and for how long.
//!
//! Invariant: the limit is never below the commit index.

use super::Replica;
use instruments::marks::{Mark, reached};
use proto::ids::{LogIndex, ReplicaId, Term};
use proto::peer::{ConsensusKind, ConsensusMessage};
use smallvec::SmallVec;

/// A leader's holders, and the acknowledgements that wait for them. Each list has at most one item
/// for a replica.
#[derive(Debug, Default)]
pub(super) struct Holders {
    /// The term of the leadership to which they belong.
    term: Term,
    receipts: SmallVec<(ReplicaId, LogIndex), 2>,
    held_back: SmallVec<HeldBack, 2>,
}

/// The highest acknowledgement of a follower, of which Raft has not got all.
#[derive(Clone, Copy, Debug)]
struct HeldBack {
    from: ReplicaId,
    index: LogIndex,
    commit: LogIndex,
}

impl Holders {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.receipts.is_empty()
    }

    /// Forgets everything unless the replica still leads in the same term.
    #[inline]
    pub(super) fn keep_if_led(&mut self, led: Option<Term>) {
        if !self.is_empty() && led != Some(self.term) {
            *self = Holders::default();
        }
    }
}

impl Replica {
    /// Makes a follower a holder whose newest receipt is for this index, or updates its receipt.
    pub fn set_holder(&mut self, holder: ReplicaId, receipt: LogIndex) {
        assert!(self.last_view.leads, "only a leader has holders");
        self.holders.term = self.last_view.term;
        self.holders.receipts.retain(|(replica, _)| *replica != holder);
        self.holders.receipts.push((holder, receipt));
        self.release_acknowledgements();
    }

    /// Lets commits proceed without this holder.
    pub fn remove_holder(&mut self, holder: ReplicaId) {
        self.holders.receipts.retain(|(replica, _)| *replica != holder);
        self.release_acknowledgements();
    }

    /// The last entry that a follower has acknowledged, whether or not Raft knows.
    pub fn acknowledged_by(&self, follower: ReplicaId) -> LogIndex {
        let held_back = self.holders.held_back.iter().find(|held| held.from == follower);
        self.passed_from(follower).max(held_back.map(|held| held.index).unwrap_or_default())
    }

    /// The last entry that any follower has acknowledged, whether or not Raft knows.
    pub fn highest_acknowledgement(&self) -> LogIndex {
        self.holders.held_back.iter().map(|held| held.index).fold(self.highest_passed(), LogIndex::max)
    }

    /// The last entry that Raft knows to be on any follower.
    pub fn highest_passed(&self) -> LogIndex {
        let all = self.raft.iter().flat_map(|node| node.raft.prs().iter());
        let followers = all.filter(|(id, _)| **id != self.id().0);
        LogIndex(followers.map(|(_, progress)| progress.matched).max().unwrap_or(0))
    }

    /// Whether an acknowledgement waits for a holder.
    #[inline]
    pub fn holds_back_acknowledgements(&self) -> bool {
        !self.holders.held_back.is_empty()
    }

    /// Whether this replica and that one are both voters, and no change of members is in progress.
    pub fn is_settled_with(&self, follower: ReplicaId) -> bool {
        if self.is_reconfiguring() {
            return false;
        }
        let Some(node) = &self.raft else { return false };
        let configuration = &node.store().point().configuration;
        configuration.voters_outgoing.is_empty()
            && [self.id(), follower].iter().all(|replica| configuration.voters.contains(replica))
    }

    /// Drops vote requests for at least this many more ticks, even after a step-down.
    pub fn withhold_vote(&mut self, ticks: usize) {
        self.vote_hold_ticks = self.vote_hold_ticks.max(ticks);
    }

    /// Lowers an acknowledgement to the limit, and keeps the rest for later.
    pub(super) fn limit_acknowledgement(&mut self, from: ReplicaId, message: &mut ConsensusMessage) {
        if message.kind != ConsensusKind::AppendResponse
            || message.reject
            || message.term != self.holders.term
        {
            return;
        }
        if message.index <= self.acknowledged_by(from) {
            message.index = message.index.min(self.limit());
            return;
        }
        self.holders.held_back.retain(|held| held.from != from);
        self.holders.held_back.push(HeldBack { from, index: message.index, commit: message.commit });
        let limit = self.limit();
        if message.index <= limit {
            self.holders.held_back.pop();
        } else {
            reached(Mark::AcknowledgementHeldBack);
            message.index = limit;
        }
    }

    /// Gives Raft as much of the waiting acknowledgements as the limit now allows.
    pub(super) fn release_acknowledgements(&mut self) {
        if self.holders.held_back.is_empty() {
            return;
        }
        let limit = self.limit();
        let term = self.holders.term;
        let waiting = self.holders.held_back.clone();
        self.holders.held_back.retain(|held| held.index > limit);
        for HeldBack { from, index, commit } in waiting {
            let index = index.min(limit);
            if index > self.passed_from(from) {
                self.step_admitted(
                    from,
                    &mut ConsensusMessage::new(ConsensusKind::AppendResponse, term, index, commit),
                );
            }
        }
    }

    fn limit(&self) -> LogIndex {
        let has =
            self.holders.receipts.iter().map(|(holder, receipt)| self.acknowledged_by(*holder).max(*receipt));
        has.min().unwrap_or(LogIndex(u64::MAX))
    }

    fn passed_from(&self, follower: ReplicaId) -> LogIndex {
        let progress = self.raft.as_ref().and_then(|node| node.raft.prs().get(follower.0));
        LogIndex(progress.map_or(0, |progress| progress.matched))
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_holders(&self) {
        let limit = self.limit();
        assert!(self.holders.is_empty() || self.last_view.leads, "a follower has holders");
        assert!(
            self.holders.held_back.iter().all(|held| held.index > limit),
            "an acknowledgement waits in vain"
        );
    }
}
