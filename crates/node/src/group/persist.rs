//! Executes the Raft library's work in the safe order (`docs/internals/consensus.md`, rule 5).
//!
//! Messages that do not depend on the disk are sent first. Then entries are appended to the WAL and
//! committed entries are applied. The remaining messages stay in `Unpersisted` until everything
//! before them is durable.

use crate::consensus::Work;
use crate::group::applied_entry::AppliedEntry;
use crate::group::snapshot_transfer::WantedSnapshot;
use crate::group::{Group, GroupContext, Logged};
use crate::planted::Planted;
use proto::ids::{LogIndex, ReplicaId};
use proto::log_entry::LogEntry;
use proto::peer::{ConsensusEntry, ConsensusKind, ConsensusMessage, EntryKind, Message, SnapshotPoint};
use storage::log::{HardState, Record};

/// Work of the library that is not yet durable.
#[derive(Debug)]
pub(super) struct Unpersisted {
    number: u64,
    in_log: bool,
    hard_state: Option<HardState>,
    last_entry: Option<LogIndex>,
    messages: Vec<(ReplicaId, ConsensusMessage)>,
    restore: Option<SnapshotPoint>,
}

impl Group {
    pub(super) fn execute_work(&mut self, work: Work, ctx: &mut GroupContext<'_>) -> Logged {
        let (needs_log, logged) = (work.needs_log(), self.urgency(&work));
        self.send_all(work.now, ctx);
        for (to, point) in work.snapshots {
            assert_eq!(point.index, self.applied.0, "a snapshot must match the applied index");
            let lacks_table = ctx.planted.is(Planted::DedupNotInSnapshot);
            let content =
                if lacks_table { self.machine.freeze_without_dedup() } else { self.machine.freeze() };
            self.snapshots_wanted.push(WantedSnapshot { to, term: self.view().term, point, content });
        }
        let last_entry = work.entries.last().map(|entry| entry.index);
        if let Some(point) = &work.restore {
            let SnapshotPoint { index, term, .. } = *point;
            ctx.log.push(Record::SnapshotMark { group: self.id, index, term, reset: true });
        }
        if !work.entries.is_empty() {
            ctx.log.push(Record::Entries { group: self.id, entries: work.entries });
        }
        if let Some(state) = work.hard_state {
            let vote = if ctx.planted.is(Planted::VoteForgotten) { ReplicaId(0) } else { state.vote };
            let state = HardState { vote, ..state };
            ctx.log.push(Record::HardState { group: self.id, state });
        }
        let mut late = work.after_persist;
        let mut early: Vec<_> =
            late.extract_if(.., |(_, message)| self.may_overtake(needs_log, message)).collect();
        if ctx.planted.is(Planted::ReplyBeforeSync) {
            early.append(&mut late);
        }
        self.send_all(early, ctx);
        if needs_log || !self.unpersisted.is_empty() {
            self.unpersisted.push_back(Unpersisted {
                number: work.number,
                in_log: needs_log,
                hard_state: work.hard_state,
                last_entry,
                messages: late,
                restore: work.restore,
            });
        } else {
            self.send_all(late, ctx);
            self.replica.0.persisted(work.number);
        }
        self.apply(work.committed, ctx);
        let term = self.view().term;
        for (index, round) in work.reads {
            self.leader_state.reads.proven(round, index, term, ctx.lease);
        }
        logged
    }

    /// How urgent it is to write this work to the log. Peers wait for votes, terms and snapshots,
    /// and clients mostly for entries.
    fn urgency(&self, work: &Work) -> Logged {
        let known = &self.durable_hard_state;
        let is_known = |state: &HardState| (state.term, state.vote) == (known.term, known.vote);
        let is_background = !work.entries.is_empty()
            && work
                .entries
                .iter()
                .all(|entry| entry.kind == EntryKind::Normal && LogEntry::is_background(&entry.data))
            && work.hard_state.as_ref().is_none_or(is_known)
            && work.restore.is_none();
        let is_urgent =
            |entry: &ConsensusEntry| entry.kind == EntryKind::Normal && LogEntry::is_urgent(&entry.data);
        match work.needs_log() {
            false => Logged::Nothing,
            true if is_background => Logged::Deferred,
            true if work.entries.iter().any(is_urgent) => Logged::Urgent,
            true => Logged::Awaited,
        }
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

    fn send_all(&self, messages: Vec<(ReplicaId, ConsensusMessage)>, ctx: &mut GroupContext<'_>) {
        let from = self.replica.0.id();
        for (to, message) in messages {
            ctx.outbox.send(to.node(), Message::Consensus { group: self.id, from, to, message });
        }
    }

    /// Reports that this group's work up to `number` is durable.
    pub fn persisted(&mut self, number: u64, ctx: &mut GroupContext<'_>) {
        while let Some(work) = self.unpersisted.front() {
            if work.in_log && work.number > number {
                break;
            }
            let work = self.unpersisted.pop_front().expect("just seen");
            if let Some(state) = work.hard_state {
                self.durable_hard_state = state;
            }
            if let Some(last) = work.last_entry {
                self.durable_last = last;
            }
            self.send_all(work.messages, ctx);
            self.replica.0.persisted(work.number);
            if let Some(point) = work.restore {
                self.durable_last = self.durable_last.max(point.index);
                self.applied = (point.index, point.term);
                if let Some(recorded) = &mut self.recorded {
                    let (group, index, term) = (self.id, point.index, point.term);
                    recorded.push(AppliedEntry {
                        group,
                        index,
                        term,
                        data: None,
                        fresh: false,
                        decision: None,
                    });
                }
                self.restored = Some(point);
            }
        }
    }

    /// The number of the newest work that was queued for the WAL.
    pub fn newest_in_log(&self) -> Option<u64> {
        self.unpersisted.iter().rev().find(|work| work.in_log).map(|work| work.number)
    }
}
