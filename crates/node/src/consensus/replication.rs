//! Steady replication: a leader's appends, and their acknowledgements.
//!
//! These are nearly all of a group's messages, and the library would copy each several times. So
//! this module makes the library's state transitions itself, in the one case in which they are
//! simple: the term is unchanged, the follower's log matches, and nothing has to be repaired. Every
//! other message goes to the library, as do elections, heartbeats and membership changes. The
//! commit index still comes from the library's quorum rule.
//!
//! Invariant: the library would have reached the same state, and sent the same messages.

use super::tail::Tail;
use super::work::Backlog;
use super::{MAX_APPEND_BYTES, Replica};
use crate::marks::{Mark, reached};
use bytes::Bytes;
use proto::ids::{LogIndex, ReplicaId, Term};
use proto::limits::MAX_UNCOMMITTED_BYTES_PER_GROUP;
use proto::peer::{ConsensusEntry, ConsensusKind, ConsensusMessage, EntryKind};
use raft::{Progress, ProgressState, Raft, StateRole};
use smallvec::SmallVec;
use std::ops::Range;

/// An append that the leader sends. Its entries are in the in-memory log.
#[derive(Clone, Debug)]
pub struct Append {
    /// The follower.
    pub to: ReplicaId,
    /// The indexes of its entries. It is empty if the append carries only the commit index.
    pub entries: Range<u64>,
    term: Term,
    /// The term of the entry before them.
    log_term: Term,
    commit: LogIndex,
}

/// A follower's response to appends that continue its log.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledgement {
    /// The leader.
    pub to: ReplicaId,
    term: Term,
    index: LogIndex,
    commit: LogIndex,
}

impl Append {
    /// The message, without its entries.
    pub fn message(&self) -> ConsensusMessage {
        let index = LogIndex(self.entries.start - 1);
        let message = ConsensusMessage::new(ConsensusKind::Append, self.term, index, self.commit);
        ConsensusMessage { log_term: self.log_term, ..message }
    }
}

impl Acknowledgement {
    /// The message.
    pub fn message(&self) -> ConsensusMessage {
        ConsensusMessage::new(ConsensusKind::AppendResponse, self.term, self.index, self.commit)
    }
}

impl Replica {
    /// Whether this replica leads, and `propose` would accept entries.
    pub fn accepts_proposals(&self) -> bool {
        let may_append =
            |raft: &Raft<Tail>| raft.lead_transferee.is_none() && raft.prs().get(raft.id).is_some();
        self.last_view.leads
            && !self.frozen()
            && self.backlog.proposed_bytes < MAX_UNCOMMITTED_BYTES_PER_GROUP
            && self.raft.as_ref().is_some_and(|node| may_append(&node.raft))
    }

    /// Appends entries to the leader's log. The next work sends them, in one message for each
    /// follower (rule 6). Returns `false` if it has appended none.
    pub fn propose(&mut self, entries: impl IntoIterator<Item = Bytes>) -> bool {
        if !self.accepts_proposals() {
            return false;
        }
        self.commit_unsent = false; // the appends carry the commit index
        let append = |backlog: &mut Backlog, raft: &mut Raft<Tail>| {
            backlog.adopt_entries(raft);
            backlog.must_replicate = true;
            for data in entries {
                backlog.proposed_bytes += data.len();
                let (index, term) = (LogIndex(raft.store().last() + 1), Term(raft.term));
                backlog.push(
                    raft,
                    ConsensusEntry { index, term, kind: EntryKind::Normal, data, context: Bytes::new() },
                );
            }
        };
        self.guard_with_backlog(|backlog, node| append(backlog, &mut node.raft)).is_some()
    }

    /// Whether the followers lack the newest commit index.
    pub fn commit_unsent(&self) -> bool {
        self.commit_unsent && self.last_view.leads
    }

    /// Sends the commit index to the followers. The core calls this when no proposal is in flight
    /// that would carry it.
    pub fn broadcast_commit(&mut self) {
        if self.commit_unsent() && !self.frozen() {
            reached(Mark::DecisionToldByItself);
            self.backlog.must_replicate = true;
        }
        self.commit_unsent = false;
    }

    /// Handles a validated message if it belongs to steady replication. Returns whether it does.
    pub(super) fn step_steadily(&mut self, from: ReplicaId, message: &mut ConsensusMessage) -> bool {
        let stepped = match message.kind {
            _ if message.term != self.last_view.term => return false,
            ConsensusKind::Append => {
                self.guard_with_backlog(|backlog, node| append(backlog, &mut node.raft, from, message))
            }
            ConsensusKind::AppendResponse => self.guard(|node| acknowledged(&mut node.raft, from, message)),
            _ => return false,
        };
        stepped.unwrap_or(true)
    }
}

/// Accepts the leader's append if it continues the log. Returns whether it does.
fn append(
    backlog: &mut Backlog,
    raft: &mut Raft<Tail>,
    from: ReplicaId,
    message: &mut ConsensusMessage,
) -> bool {
    let (log, previous) = (&raft.raft_log, message.index.0);
    let is_steady = raft.state == StateRole::Follower
        && raft.leader_id == from.0
        && log.unstable.entries.is_empty()
        && log.unstable.snapshot.is_none()
        && log.store.last() == previous
        && log.store.term_at(previous) == Some(message.log_term.0);
    if !is_steady {
        return false;
    }
    raft.election_elapsed = 0;
    message.entries.drain(..).for_each(|entry| backlog.push(raft, entry));
    let (index, log) = (LogIndex(raft.store().last()), &mut raft.raft_log);
    log.committed = log.committed.max(message.commit.min(index).0);
    // It replaces an earlier one, which says less.
    let commit = LogIndex(log.committed);
    backlog.acknowledgement = Some(Acknowledgement { to: from, term: message.term, index, commit });
    true
}

/// Records a follower's acknowledgement if no append has to follow it. Returns whether it has.
fn acknowledged(raft: &mut Raft<Tail>, from: ReplicaId, message: &ConsensusMessage) -> bool {
    if message.reject
        || raft.state != StateRole::Leader
        || raft.lead_transferee.is_some()
        || raft.has_pending_conf()
    {
        return false;
    }
    let (last, index) = (raft.raft_log.last_index(), message.index.0);
    let has_all = |progress: &&mut Progress| is_streaming(progress) && progress.next_idx > last;
    let Some(progress) = raft.mut_prs().get_mut(from.0).filter(has_all) else { return false };
    progress.recent_active = true;
    progress.update_committed(message.commit.0);
    if progress.maybe_update(index) {
        progress.ins.free_to(index);
        if index > raft.raft_log.committed {
            raft.maybe_commit();
        }
    }
    true
}

/// Whether a follower gets new entries without waiting for a response.
fn is_streaming(progress: &Progress) -> bool {
    progress.state == ProgressState::Replicate
        && !progress.ins.full()
        && progress.pending_request_snapshot == 0
}

/// Sends each follower the entries that it has not been sent, and the commit index. The library
/// does that for a follower that is far behind or does not respond.
pub(super) fn replicate(raft: &mut Raft<Tail>, appends: &mut SmallVec<[Append; 2]>) {
    let (tail, mut others) = (raft.store(), SmallVec::<[u64; 4]>::new());
    let (term, commit, last) = (Term(raft.term), LogIndex(raft.raft_log.committed), tail.last());
    let fits = |entries: Range<u64>| {
        let add = |sum: usize, entry: &ConsensusEntry| {
            Some(sum + entry.data.len()).filter(|sum| *sum <= MAX_APPEND_BYTES)
        };
        entries.start >= last || tail.range(entries).try_fold(0, add).is_some()
    };
    for (&id, progress) in raft.prs().iter().filter(|(id, _)| **id != raft.id) {
        let entries = progress.next_idx..last + 1;
        match tail.term_at(entries.start - 1).filter(|_| is_streaming(progress) && fits(entries.clone())) {
            Some(before) => {
                appends.push(Append { to: ReplicaId(id), entries, term, log_term: Term(before), commit })
            }
            None => others.push(id),
        }
    }
    for append in appends.iter().filter(|append| !append.entries.is_empty()) {
        raft.mut_prs().get_mut(append.to.0).expect("just seen").update_state(last);
    }
    others.into_iter().for_each(|id| raft.send_append(id));
}
