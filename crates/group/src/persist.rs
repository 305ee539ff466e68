//! Executes the Raft library's work in the safe order (`docs/internals/consensus.md`, rule 5).
//!
//! Messages that do not depend on the disk are sent first. Then entries are appended to the WAL and
//! committed entries are applied. The remaining messages stay in `Unpersisted` until everything
//! before them is durable.

use crate::applied_entry::AppliedEntry;
use crate::snapshot_transfer::{CompleteSnapshot, WantedSnapshot};
use crate::{Group, GroupContext, Logged};
use consensus::{Acknowledgement, LibraryWork, Work};
use instruments::Planted;
use proto::ids::{LogIndex, ReplicaId};
use proto::log::compound_entry::count_awaited;
use proto::log::entry::LogEntry;
use proto::peer::abridged::{abridge, may_abridge};
use proto::peer::{ConsensusKind, ConsensusMessage, EntryKind, SnapshotPoint};
use storage::log::{HardState, Record};
use worker::disk::SharedLog;

/// Work of the library that is not yet durable.
#[derive(Debug)]
pub(super) struct Unpersisted {
    number: u64,
    in_log: bool,
    hard_state: Option<HardState>,
    last_entry: Option<LogIndex>,
    acknowledgement: Option<Acknowledgement>,
    library: Option<Box<LibraryWork>>,
}

impl Unpersisted {
    fn restores(&self) -> bool {
        self.library.as_ref().is_some_and(|library| library.restore.is_some())
    }
}

impl Group {
    pub(super) fn execute_work(&mut self, work: &mut Work, ctx: &mut GroupContext<'_>) {
        let needs_log = work.needs_log();
        let reads = match &mut work.library {
            Some(library) => self.begin_library_work(library, needs_log, ctx),
            None => Vec::new(),
        };
        for append in &work.appends {
            let entries = self.replica.entries(append.entries.clone());
            // A follower that needs entries again may have dropped their values.
            let is_new = work.entries.contains(&append.entries.start);
            if is_new && entries.clone().any(may_abridge) {
                let mut message =
                    ConsensusMessage { entries: entries.cloned().collect(), ..append.message() };
                abridge(&mut message, ctx.outbox.worker_at(append.to.node(), self.id));
                self.send_all(std::iter::once((append.to, message)), ctx);
            } else {
                ctx.outbox.send_consensus(
                    self.id,
                    self.replica.id(),
                    append.to,
                    &append.message_or_notice(),
                    entries,
                );
            }
        }
        if !work.entries.is_empty() {
            ctx.log.push_entries(self.id, self.replica.entries(work.entries.clone()));
        }
        if let Some(state) = work.hard_state {
            let vote = if ctx.facts.planted().is(Planted::VoteForgotten) { ReplicaId(0) } else { state.vote };
            ctx.log.push(Record::HardState { group: self.id, state: HardState { vote, ..state } });
        }
        let mut unpersisted = Unpersisted {
            number: work.number,
            in_log: needs_log,
            hard_state: work.hard_state,
            last_entry: work.entries.clone().next_back().map(LogIndex),
            acknowledgement: work.acknowledgement,
            library: work.library.take(),
        };
        let is_durable = !needs_log && self.unpersisted.is_empty();
        if is_durable || ctx.facts.planted().is(Planted::ReplyBeforeSync) {
            self.send_responses(&mut unpersisted, ctx);
        }
        if is_durable {
            self.replica.persisted(work.number);
        } else {
            self.unpersisted.push_back(unpersisted);
        }
        self.apply(work.committed.clone(), ctx);
        for (index, round) in reads {
            let term = self.view().term;
            let terms = self.lease_terms(ctx);
            self.leader_state.reads.proven(round, index, term, terms);
        }
    }

    /// Logs the applied index as committed, unless the WAL already says so. Usually the commit
    /// index is logged only with the next entries, so a restart can apply fewer. Returns
    /// `false` if a snapshot that is being installed prevents this.
    pub fn log_applied(&mut self, log: &mut SharedLog) -> bool {
        let commit = self.applied.0;
        if commit <= self.logged_applied {
            return true;
        }
        let newest =
            self.unpersisted.iter().rev().find_map(|work| work.hard_state).unwrap_or(self.durable_hard_state);
        if commit > newest.commit
            && self.restored.is_none()
            && !self.unpersisted.iter().any(Unpersisted::restores)
        {
            log.push(Record::HardState { group: self.id, state: HardState { commit, ..newest } });
            self.logged_applied = commit;
        }
        commit <= self.logged_applied.max(newest.commit)
    }

    /// Does the part of the library's work that need not wait. Returns the proven read rounds.
    fn begin_library_work(
        &mut self,
        work: &mut LibraryWork,
        needs_log: bool,
        ctx: &mut GroupContext<'_>,
    ) -> Vec<(LogIndex, u64)> {
        self.send_all(work.now.drain(..), ctx);
        for (to, point) in work.snapshots.drain(..) {
            assert_eq!(point.index, self.applied.0, "a snapshot must match the applied index");
            let lacks_table = ctx.facts.planted().is(Planted::DedupNotInSnapshot);
            let content =
                if lacks_table { self.machine.freeze_without_dedup() } else { self.machine.freeze() };
            self.results.snapshots_wanted.push(WantedSnapshot { to, term: self.view().term, point, content });
        }
        if let Some(SnapshotPoint { index, term, .. }) = work.restore {
            ctx.log.push(Record::SnapshotMark { group: self.id, index, term, reset: true });
        }
        self.send_all(
            work.after_persist.extract_if(.., |(_, message)| self.may_overtake(needs_log, message)),
            ctx,
        );
        std::mem::take(&mut work.reads)
    }

    /// Adds what this work will queue for the WAL. Peers wait for votes, terms and snapshots, and
    /// clients for most entries.
    pub(super) fn count_waiters(&self, work: &Work, logged: &mut Logged) {
        let Some(state) = work.hard_state else { return };
        logged.has_records = true;
        if work.entries.is_empty() {
            logged.waiters += 1;
            return;
        }
        let mut waiters = 0;
        for entry in self.replica.entries(work.entries.clone()) {
            let is_normal = entry.kind == EntryKind::Normal;
            waiters += if is_normal { count_awaited(&entry.data) } else { 1 };
            logged.is_urgent |= is_normal && LogEntry::is_urgent(&entry.data);
        }
        let known = &self.durable_hard_state;
        let has_only_entries =
            (state.term, state.vote) == (known.term, known.vote) && work.restore().is_none();
        logged.waiters += waiters.max(usize::from(!has_only_entries));
    }

    /// Whether a message may be sent before earlier work is durable. A heartbeat response promises
    /// only its term. If that term is durable, the response may be sent, so reads need not wait for
    /// a follower's disk.
    fn may_overtake(&self, needs_log: bool, message: &ConsensusMessage) -> bool {
        !needs_log
            && message.kind == ConsensusKind::HeartbeatResponse
            && message.term == self.durable_hard_state.term
            && self
                .unpersisted
                .iter()
                .all(|work| work.hard_state.is_none_or(|state| state.term == message.term))
    }

    fn send_all(
        &self,
        messages: impl Iterator<Item = (ReplicaId, ConsensusMessage)>,
        ctx: &mut GroupContext<'_>,
    ) {
        for (to, message) in messages {
            ctx.outbox.send_consensus(self.id, self.replica.id(), to, &message, message.entries.iter());
        }
    }

    /// Sends the messages that have waited for this work to be durable.
    fn send_responses(&self, work: &mut Unpersisted, ctx: &mut GroupContext<'_>) {
        if let Some(library) = &mut work.library {
            self.send_all(library.after_persist.drain(..), ctx);
        }
        if let Some(acknowledgement) = work.acknowledgement.take() {
            let message = acknowledgement.message();
            ctx.outbox.send_consensus(self.id, self.replica.id(), acknowledgement.to, &message, [].iter());
        }
    }

    /// Reports that this group's work up to `number` is durable.
    pub fn persisted(&mut self, number: u64, ctx: &mut GroupContext<'_>) {
        while let Some(work) = self.unpersisted.front() {
            if work.in_log && work.number > number {
                break;
            }
            let mut work = self.unpersisted.pop_front().expect("just seen");
            if let Some(state) = work.hard_state {
                self.durable_hard_state = state;
            }
            if let Some(last) = work.last_entry {
                self.durable_last = last;
            }
            self.send_responses(&mut work, ctx);
            self.replica.persisted(work.number);
            if let Some(point) = work.library.and_then(|library| library.restore) {
                self.durable_last = self.durable_last.max(point.index);
                self.applied = (point.index, point.term);
                if let Some(recorded) = &mut self.recorded {
                    recorded.push(AppliedEntry::restored(self.id, point.index, point.term));
                }
                self.restored = Some(point);
            }
        }
    }

    /// The number of the newest work that was queued for the WAL.
    pub fn newest_in_log(&self) -> Option<u64> {
        self.unpersisted.iter().rev().find(|work| work.in_log).map(|work| work.number)
    }

    /// Offers a received snapshot to the library. Either the next pump restores it, or the replica
    /// no longer needs one.
    pub fn offer_snapshot(&mut self, complete: CompleteSnapshot) {
        self.replica.offer_snapshot(complete.leader(), complete.term, &complete.point);
        self.received = Some(complete);
    }

    /// Takes back the offered snapshot if that pump has not accepted it.
    pub fn take_unused_snapshot(&mut self) -> Option<CompleteSnapshot> {
        self.received.take_if(|_| !self.replica.frozen())
    }

    /// Whether an offered snapshot is not installed yet.
    pub fn has_offered_snapshot(&self) -> bool {
        self.received.is_some()
    }

    /// Whether the work up to `number` restores a snapshot that is not loaded yet. The caller must
    /// then reload the replica before it reports that work as durable.
    pub fn needs_reload(&self, number: u64) -> bool {
        let loader = self.received.as_ref().and_then(|received| received.loader.as_ref());
        loader.is_some_and(|loader| !loader.is_done())
            && self.unpersisted.iter().any(|work| work.number <= number && work.restores())
    }

    /// Whether it is durable, and the library has restored it.
    pub fn can_install_snapshot(&self) -> bool {
        self.restored.is_some()
    }

    /// Replaces the state by that snapshot, and returns it without its content.
    pub fn install_snapshot(&mut self) -> Option<CompleteSnapshot> {
        let point = self.restored.take()?;
        let mut complete = self.received.take().expect("a restoration follows a received snapshot");
        assert_eq!(complete.point.index, point.index, "the Raft library restored a different snapshot");
        let restored = self.machine.restore_loaded(complete.take_state(), &complete.tables);
        assert!(restored, "the tables of an offered snapshot are invalid");
        self.miss_point_in_time();
        Some(complete)
    }
}

#[cfg(debug_assertions)]
impl Group {
    pub(super) fn check_durability(&self) {
        let id = self.id;
        assert!(self.applied.0 <= self.durable_last, "group {id} has applied an entry that is not durable");
        assert!(self.durable_hard_state.term <= self.view().term, "the term of group {id} has gone back");
        assert!(self.unpersisted.iter().is_sorted_by_key(|work| work.number), "work is out of order");
        let waits_for_log = self.unpersisted.front().is_none_or(|first| first.in_log);
        assert!(waits_for_log, "group {id} holds back messages that wait for no record");
    }
}
