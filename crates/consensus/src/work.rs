//! Collects what a replica has to send, write and apply.
//!
//! This takes the place of the library's `Ready`, which copies every entry three times. Work names
//! entries by their indexes, and its group reads them in the in-memory log.
//!
//! Invariants: each entry is handed out once for the WAL, and once to be applied, unless its group
//! hands it back. It is applied only when it is committed and durable here.

use super::replication::{Acknowledgement, Append};
use super::tail::Tail;
use super::{Replica, translate};
use instruments::marks::{Mark, reached};
use proto::ids::{LogIndex, NodeId, ReplicaId, Term};
use proto::peer::{ConsensusEntry, ConsensusKind, ConsensusMessage, SnapshotPoint};
use raft::{INVALID_ID, Raft, RawNode, StateRole};
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::ops::Range;
use storage::log::HardState;

/// One work has committed entries of at most this size, or a single one.
const MAX_COMMITTED_BYTES: usize = 4 * 1024 * 1024;

/// The work of one round. The group sends `appends` immediately, queues `entries` and the hard
/// state for the WAL, and applies `committed`. Once the WAL batch is durable, it sends the
/// `acknowledgement` and calls `Replica::persisted(number)`.
#[derive(Debug, Default)]
pub struct Work {
    /// The number of this work. Numbers rise.
    pub number: u64,
    /// A leader's new entries for its followers.
    pub appends: SmallVec<Append, 2>,
    /// A follower's response to those.
    pub acknowledgement: Option<Acknowledgement>,
    /// The indexes of the entries for the log.
    pub entries: Range<u64>,
    /// Term, vote and commit index for the log. `None` if nothing has to be made durable.
    pub hard_state: Option<HardState>,
    /// The indexes of the entries to apply.
    pub committed: Range<u64>,
    /// The library's own output, if there is any.
    pub library: Option<Box<LibraryWork>>,
}

/// The part of a work that steady replication does not have.
#[derive(Debug, Default)]
pub struct LibraryWork {
    /// Messages that are sent before the work's `appends`. Only a leader has these.
    pub now: Vec<(ReplicaId, ConsensusMessage)>,
    /// Followers that need a snapshot of the currently applied state.
    pub snapshots: Vec<(ReplicaId, SnapshotPoint)>,
    /// Messages that must wait until the work is durable.
    pub after_persist: Vec<(ReplicaId, ConsensusMessage)>,
    /// Reads for which leadership is proven. The leader serves them once it has applied this index.
    /// The number is the one given to `read_index`.
    pub reads: Vec<(LogIndex, u64)>,
    /// The library has accepted a snapshot. It must be durable before anything else happens to this
    /// replica.
    pub restore: Option<SnapshotPoint>,
}

impl Work {
    /// Whether this work has records for the WAL.
    pub fn needs_log(&self) -> bool {
        self.hard_state.is_some()
    }

    /// The snapshot that it restores.
    pub fn restore(&self) -> Option<&SnapshotPoint> {
        self.library.as_ref()?.restore.as_ref()
    }
}

/// What the next work will contain, and what earlier work has covered.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The number of the newest work.
    number: u64,
    /// The term and the vote that were last handed out.
    ballot: (u64, u64),
    /// The first entry that was not handed out for the WAL, if there is one.
    unlogged: Option<u64>,
    /// The last entry that was handed out to be applied.
    delivered: u64,
    /// Whether no more are handed out for now.
    is_paused: bool,
    /// For each work with entries that is not durable: its number, last index and last term.
    unpersisted: VecDeque<(u64, u64, u64)>,
    /// The number of the work that restores a snapshot, until it is durable, and that index.
    pub(super) restoring: Option<(u64, u64)>,
    /// Whether the followers lack new entries or the commit index.
    pub(super) must_replicate: bool,
    /// Whether a response has let a follower get more entries.
    pub(super) has_unsent: bool,
    /// The nodes of the followers that were found lagging.
    pub(super) lagging: SmallVec<NodeId, 2>,
    pub(super) acknowledgement: Option<Acknowledgement>,
    /// The size of the entries that this leader has proposed and not yet applied.
    pub(super) proposed_bytes: usize,
}

impl Backlog {
    pub(super) fn new(raft: &Raft<Tail>) -> Backlog {
        Backlog { ballot: (raft.term, raft.vote), delivered: raft.raft_log.applied, ..Backlog::default() }
    }

    /// Appends an entry to the in-memory log. The library must have no entries of its own.
    pub(super) fn push(&mut self, raft: &mut Raft<Tail>, entry: ConsensusEntry) {
        let index = entry.index.0;
        self.unlogged = Some(self.unlogged.map_or(index, |first| first.min(index)));
        raft.raft_log.store.push(entry);
        raft.raft_log.unstable.offset = index + 1;
    }

    /// Moves the entries that the library has appended to the in-memory log.
    pub(super) fn adopt_entries(&mut self, raft: &mut Raft<Tail>) {
        if !raft.raft_log.unstable.entries.is_empty() {
            raft.raft_log.unstable.entries_size = 0;
            for entry in std::mem::take(&mut raft.raft_log.unstable.entries) {
                self.push(raft, translate::entry_in(entry));
            }
        }
    }

    fn is_empty(&self, raft: &Raft<Tail>) -> bool {
        let log = &raft.raft_log;
        !self.must_replicate
            && !self.has_unsent
            && self.acknowledgement.is_none()
            && self.unlogged.is_none()
            && (self.delivered >= log.committed.min(log.persisted) || self.is_paused)
            && self.ballot == (raft.term, raft.vote)
            && log.unstable.entries.is_empty()
            && !has_library_work(raft)
    }

    /// Fills a work that is empty.
    fn take(&mut self, node: &mut RawNode<Tail>, may_stream: impl Fn(NodeId, bool) -> bool, work: &mut Work) {
        let raft = &mut node.raft;
        self.number += 1;
        work.number = self.number;
        work.acknowledgement = self.acknowledgement.take();
        let restore = raft
            .raft_log
            .unstable
            .snapshot
            .as_ref()
            .map(|snapshot| Box::new(translate::snapshot_in(snapshot)));
        if let Some(point) = restore.as_deref() {
            // The log begins above the snapshot. The replica is frozen until that is durable.
            raft.raft_log.store.restore(point.clone());
            raft.raft_log.stable_snap(point.index.0);
            self.unlogged = None;
            self.delivered = point.index.0;
            self.restoring = Some((self.number, point.index.0));
        }
        self.adopt_entries(raft);
        if (self.must_replicate || self.has_unsent) && raft.state == StateRole::Leader {
            super::replication::replicate(self, raft, may_stream, &mut work.appends);
        }
        self.must_replicate = false;
        self.has_unsent = false;
        let tail = &raft.raft_log.store;
        if let Some(first) = self.unlogged.take() {
            work.entries = first..tail.last() + 1;
            self.unpersisted.push_back((self.number, tail.last(), tail.entry(tail.last()).term.0));
        }
        let ballot = (raft.term, raft.vote);
        if std::mem::replace(&mut self.ballot, ballot) != ballot
            || !work.entries.is_empty()
            || restore.is_some()
        {
            let commit = LogIndex(raft.raft_log.committed);
            work.hard_state = Some(HardState { term: Term(raft.term), vote: ReplicaId(raft.vote), commit });
        }
        work.committed = self.take_committed(raft);
        if restore.is_some() || has_library_work(raft) {
            work.library = Some(Box::new(LibraryWork {
                restore: restore.map(|point| *point),
                ..take_library_work(node)
            }));
        }
    }

    fn take_committed(&mut self, raft: &Raft<Tail>) -> Range<u64> {
        let log = &raft.raft_log;
        let first = self.delivered + 1;
        let mut bytes = 0;
        while self.delivered < log.committed.min(log.persisted)
            && bytes < MAX_COMMITTED_BYTES
            && !self.is_paused
        {
            self.delivered += 1;
            bytes += log.store.entry(self.delivered).data.len();
        }
        let is_idle = self.delivered == log.store.last() || raft.state != StateRole::Leader;
        self.proposed_bytes = if is_idle { 0 } else { self.proposed_bytes.saturating_sub(bytes) };
        first..self.delivered + 1
    }

    fn persisted(&mut self, raft: &mut Raft<Tail>, number: u64) {
        // The other replicas may have committed a change that removes this leader before it was
        // durable here. The library would then panic when it looks up the leader's progress.
        if raft.state == StateRole::Leader && raft.prs().get(raft.id).is_none() {
            reached(Mark::RemovedLeaderStops);
            raft.become_follower(raft.term, INVALID_ID);
        }
        let restored = self.restoring.take_if(|(of, _)| *of <= number);
        if let Some((of, index)) = restored {
            self.unpersisted.retain(|(number, ..)| *number >= of);
            raft.on_persist_snap(index);
        }
        let mut newest = None;
        while let Some(entries) = self.unpersisted.pop_front_if(|(of, ..)| *of <= number) {
            newest = Some(entries);
        }
        if let Some((_, index, term)) = newest {
            raft.on_persist_entries(index, term);
        }
        if let Some((_, index)) = restored {
            raft.commit_apply(index);
        }
    }
}

fn has_library_work(raft: &Raft<Tail>) -> bool {
    !raft.msgs.is_empty() || !raft.read_states.is_empty() || raft.raft_log.unstable.snapshot.is_some()
}

pub(super) fn take_library_work(node: &mut RawNode<Tail>) -> LibraryWork {
    let mut work = LibraryWork::default();
    let messages = if node.raft.state == StateRole::Leader { &mut work.now } else { &mut work.after_persist };
    let mut torn = Vec::new();
    for message in node.raft.msgs.drain(..) {
        if translate::has_gap(&message) {
            torn.push(message.to);
        } else {
            translate::message_out(message, messages, &mut work.snapshots);
        }
    }
    // The follower gets the entries that follow its log instead, as after a loss.
    for to in torn {
        node.report_unreachable(to);
    }
    work.reads = node.raft.read_states.drain(..).filter_map(translate::read_state).collect();
    work
}

impl Replica {
    /// Whether `take_work` has anything to return.
    #[inline]
    pub fn has_work(&self) -> bool {
        !self.frozen()
            && self.poisoned.is_none()
            && self.raft.as_ref().is_some_and(|node| !self.backlog.is_empty(&node.raft))
    }

    /// Puts the next work into an empty one. Returns whether there is any. The group must apply
    /// `committed` and call `applied` before the next tick (rule 3).
    ///
    /// A leader sends new entries only to followers for which `may_stream` holds. It gets their
    /// node, and whether they have acknowledged all committed entries.
    pub fn take_work(&mut self, may_stream: impl Fn(NodeId, bool) -> bool, work: &mut Work) -> bool {
        if !self.has_work()
            || self.guard_with_backlog(|backlog, node| backlog.take(node, may_stream, work)).is_none()
        {
            return false;
        }
        let messages = work.library.iter_mut().flat_map(|library| &mut library.now);
        for (_, message) in messages.filter(|(_, message)| message.kind == ConsensusKind::Heartbeat) {
            message.index = self.replicated_everywhere;
        }
        true
    }

    /// Takes back the committed entries of the newest work, from `first` on. No work has any until
    /// `resume_applying` is called.
    pub fn pause_applying(&mut self, first: LogIndex) {
        if self.last_view.leads {
            let returned = self.entries(first.0..self.backlog.delivered + 1);
            let bytes: usize = returned.map(|entry| entry.data.len()).sum();
            self.backlog.proposed_bytes += bytes;
        }
        self.backlog.delivered = first.0 - 1;
        self.backlog.is_paused = true;
    }

    /// Ends a pause, if there is one.
    pub fn resume_applying(&mut self) {
        self.backlog.is_paused = false;
    }

    /// Whether the in-memory log has the entries up to `View::last`, and all were handed out for
    /// the WAL.
    #[inline]
    pub fn has_logged_all(&self) -> bool {
        self.backlog.unlogged.is_none() && self.has_all_entries()
    }

    /// Whether `entries` can return all that follow the applied state, up to `View::last`.
    #[inline]
    pub fn has_all_entries(&self) -> bool {
        let is_complete = |node: &RawNode<Tail>| {
            let unstable = &node.raft.raft_log.unstable;
            unstable.entries.is_empty() && unstable.snapshot.is_none()
        };
        !self.frozen() && self.poisoned.is_none() && self.raft.as_ref().is_some_and(is_complete)
    }

    /// The entries with these indexes, which the newest work has named or which are not applied.
    pub fn entries(&self, indexes: Range<u64>) -> impl ExactSizeIterator<Item = &ConsensusEntry> + Clone {
        self.raft.as_ref().expect("a replica with work is running").store().range(indexes)
    }

    /// Reports that all work up to `number` is durable. If the last of it restored a snapshot, the
    /// replica is unfrozen and continues from the snapshot's index.
    pub fn persisted(&mut self, number: u64) {
        self.guard_with_backlog(|backlog, node| backlog.persisted(&mut node.raft, number));
    }
}
