//! Steady replication: a leader's appends, and their acknowledgements.
//!
//! These are nearly all of a group's messages, and the library would copy each several times. So
//! this module makes the library's state transitions itself, in the one case in which they are
//! simple: the term is unchanged, the follower's log matches, and nothing has to be repaired. Every
//! other message goes to the library, as do elections, heartbeats and membership changes. The
//! commit index still comes from the library's quorum rule.
//!
//! This module also sends all entries of the in-memory log. The library would send a lagging
//! follower up to a megabyte for each heartbeat, whatever its link can carry. So its appends are
//! empty: they only find the end of the follower's log. A follower *lags* if it was not sent
//! entries that are already committed, or if its group holds them back. It then gets them by
//! `catch_up`.
//!
//! Invariant: for a follower that does not lag, the library would have reached the same state and
//! sent the same messages, which `differential` tests. The exception is that a follower sends only
//! the newest acknowledgement of one work, and none for a commit notice. The others say nothing new
//! about its log, and Raft tolerates their loss.

use super::tail::Tail;
use super::work::Backlog;
use super::{MAX_APPEND_BYTES, Replica};
use bytes::Bytes;
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use proto::ids::{LogIndex, NodeId, ReplicaId, Term};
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

    /// Like `message`, but an empty append becomes a *commit notice*. Unlike the library's probes,
    /// it needs a response only if the follower's log does not match. Its mark is `reject`, which
    /// the library and earlier releases ignore in an append.
    pub fn message_or_notice(&self) -> ConsensusMessage {
        ConsensusMessage { reject: self.entries.is_empty(), ..self.message() }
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
                let index = LogIndex(raft.store().last() + 1);
                let term = Term(raft.term);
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

    /// Reports the nodes of the followers that were found lagging since the last call.
    #[inline]
    pub fn take_lagging(&mut self, mut report: impl FnMut(NodeId)) {
        if !self.backlog.lagging.is_empty() {
            for node in self.backlog.lagging.drain(..) {
                report(node);
            }
        }
    }

    /// Whether this leader has sent its whole log to the follower on `node`.
    pub fn was_sent_all_entries(&self, node: NodeId) -> bool {
        if !self.last_view.leads {
            return false;
        }
        let Some(raft) = &self.raft else { return false };
        let progress = self.replica_on(node).and_then(|to| raft.raft.prs().get(to.0));
        progress.is_some_and(|progress| is_streaming(progress) && progress.next_idx > self.last_view.last.0)
    }

    /// Whether the follower on `node` lacks entries that only a snapshot can replace.
    pub fn needs_snapshot(&self, node: NodeId) -> bool {
        if !self.last_view.leads {
            return false;
        }
        let Some(raft) = &self.raft else { return false };
        let progress = self.replica_on(node).and_then(|to| raft.raft.prs().get(to.0));
        progress.is_some_and(|progress| {
            progress.state == ProgressState::Snapshot || raft.store().term_at(progress.next_idx - 1).is_none()
        })
    }

    /// Whether the follower on `node` lacks entries that it could be sent now.
    pub fn is_lagging(&self, node: NodeId) -> bool {
        if !self.last_view.leads {
            return false;
        }
        let Some(raft) = &self.raft else { return false };
        let progress = self.replica_on(node).and_then(|to| raft.raft.prs().get(to.0));
        progress.is_some_and(|progress| {
            let is_in_memory = raft.store().term_at(progress.next_idx - 1).is_some();
            is_streaming(progress) && is_in_memory && progress.next_idx <= raft.store().last()
        })
    }

    /// The next append for the follower on `node`, with entries `up_to` that index and about `room`
    /// bytes, and its size.
    pub fn catch_up(&mut self, node: NodeId, up_to: LogIndex, room: usize) -> Option<(Append, usize)> {
        if !self.last_view.leads || self.frozen() {
            return None;
        }
        let to = self.replica_on(node)?;
        self.guard(|node| next_append(&mut node.raft, to, up_to.0, room.min(MAX_APPEND_BYTES))).flatten()
    }

    /// Lets a follower get its next entries, after the library has handled its response. It has
    /// `accepted` an append up to that index.
    pub(super) fn continue_replication(&mut self, from: ReplicaId, accepted: Option<LogIndex>) {
        self.guard_with_backlog(|backlog, node| {
            let last = node.raft.raft_log.last_index();
            let Some(progress) = node.raft.mut_prs().get_mut(from.0) else { return };
            // The library ends a probe only if the response shows progress, and an empty one has
            // none.
            if progress.state == ProgressState::Probe && accepted == Some(LogIndex(progress.matched)) {
                progress.become_replicate();
            }
            backlog.has_unsent |= is_streaming(progress) && progress.next_idx <= last;
        });
    }

    /// Handles a validated message if it belongs to steady replication. Returns whether it does.
    pub(super) fn step_steadily(&mut self, from: ReplicaId, message: &mut ConsensusMessage) -> bool {
        let stepped = match message.kind {
            _ if message.term != self.last_view.term => return false,
            _ if !self.initial.fast_paths.has(FastPath::SteadyReplication) => return false,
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
    let log = &raft.raft_log;
    let previous = message.index.0;
    let is_steady = raft.state == StateRole::Follower
        && raft.leader_id == from.0
        && log.unstable.entries.is_empty()
        && log.unstable.snapshot.is_none()
        && log.store.last() == previous
        && log.store.term_at(previous) == Some(message.log_term.0);
    if !is_steady {
        return false;
    }
    reached(Mark::SteadyAppend);
    raft.election_elapsed = 0;
    let is_notice = message.reject && message.entries.is_empty();
    for entry in message.entries.drain(..) {
        backlog.push(raft, entry);
    }
    let index = LogIndex(raft.store().last());
    let log = &mut raft.raft_log;
    log.committed = log.committed.max(message.commit.min(index).0);
    if !is_notice {
        // It replaces an earlier one, which says less.
        let commit = LogIndex(log.committed);
        backlog.acknowledgement = Some(Acknowledgement { to: from, term: message.term, index, commit });
    }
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
    let last = raft.raft_log.last_index();
    let index = message.index.0;
    let has_all = |progress: &&mut Progress| is_streaming(progress) && progress.next_idx > last;
    let Some(progress) = raft.mut_prs().get_mut(from.0).filter(has_all) else { return false };
    reached(Mark::SteadyAcknowledgement);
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

/// The next entries for a follower that is streaming, up to the index `last` and to `max_bytes`,
/// and their size. They count as sent.
fn next_append(raft: &mut Raft<Tail>, to: ReplicaId, last: u64, max_bytes: usize) -> Option<(Append, usize)> {
    let tail = raft.store();
    let progress = raft.prs().get(to.0)?;
    let last = last.min(tail.last());
    let first = Some(progress.next_idx).filter(|next| is_streaming(progress) && *next <= last)?;
    let log_term = Term(tail.term_at(first - 1)?);
    let (end, bytes) = tail.fitting(first..last + 1, max_bytes);
    raft.mut_prs().get_mut(to.0)?.update_state(end - 1);
    let term = Term(raft.term);
    let commit = LogIndex(raft.raft_log.committed);
    Some((Append { to, entries: first..end, term, log_term, commit }, bytes))
}

/// Sends each follower that does not lag the entries that it has not been sent. If `backlog` asks
/// for it, the others get the commit index, or a probe.
pub(super) fn replicate(
    backlog: &mut Backlog,
    raft: &mut Raft<Tail>,
    may_stream: impl Fn(NodeId, bool) -> bool,
    appends: &mut SmallVec<Append, 2>,
) {
    let term = Term(raft.term);
    let commit = LogIndex(raft.raft_log.committed);
    let last = raft.store().last();
    let mut streaming = SmallVec::<ReplicaId, 4>::new();
    let mut others = SmallVec::<u64, 4>::new();
    for (&id, progress) in raft.prs().iter().filter(|(id, _)| **id != raft.id) {
        let to = ReplicaId(id);
        let next = progress.next_idx;
        let term_before = if is_streaming(progress) { raft.store().term_at(next - 1) } else { None };
        match term_before {
            Some(_) if next <= last => {
                if next > commit.0 && may_stream(to.node(), progress.matched >= commit.0) {
                    streaming.push(to);
                } else if !backlog.lagging.contains(&to.node()) {
                    backlog.lagging.push(to.node());
                }
            }
            _ if !backlog.must_replicate => {}
            Some(before) => {
                appends.push(Append { to, entries: next..next, term, log_term: Term(before), commit })
            }
            None => others.push(id),
        }
    }
    for to in streaming {
        while let Some((append, _)) = next_append(raft, to, last, MAX_APPEND_BYTES) {
            let is_last = append.entries.end > last;
            appends.push(append);
            if is_last {
                break;
            }
        }
    }
    for id in others {
        raft.send_append(id);
        // One probe is enough until the follower responds.
        if let Some(progress) =
            raft.mut_prs().get_mut(id).filter(|progress| progress.state == ProgressState::Probe)
        {
            progress.pause();
        }
    }
}
