//! Applies committed entries to the state machine and distributes the results.
//!
//! After about a second of estimated work, a group leaves its remaining entries to the next flush.
//! So a replica that catches up on slow commands still serves requests and writes snapshots.

use crate::applied_entry::{AppliedEntry, EntryId};
use crate::execution::slow_command;
use crate::reads::reading;
use crate::state_digests::EVERY_ENTRIES;
use crate::{Group, GroupContext};
use bytes::Bytes;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::{CoordinatorId, GroupId, LogIndex, Term};
use proto::log::compound_entry;
use proto::log::entry::LogEntry;
use proto::peer::changed_keys::{Cause, Touched};
use proto::peer::{ConsensusEntry, EntryKind, Message, RejectReason, RejectedRequest};
use proto::request::outcome::Lookups;
use proto::request::timing::Execution;
use proto::status::archive::LogPosition;
use shard::{Applied, BatchProgress, StateMachine};
use std::any::Any;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use worker::config::Config;
use worker::outcomes::served_by;

/// The work after which a group pauses (`datatypes::replay_cost`). That is long enough for the
/// driver to report the worker as busy, so that requests behind the entries do not time out.
const WORK_PER_FLUSH: u64 = 1_000_000_000;
/// The work of building values from one byte of an entry. It only frees deleted data, because the
/// other limits count these bytes directly.
const WORK_PER_ENTRY_BYTE: u64 = 8;
/// In the simulator, a leader checks for one in this many entries that it changes only the keys
/// that it names.
#[cfg(debug_assertions)]
const CHECKED_ENTRIES: u64 = 32;

/// Where an entry is in the log.
#[derive(Clone, Copy)]
struct Place {
    index: LogIndex,
    term: Term,
    /// Its position in its compound entry.
    offset: u32,
}

/// Such an entry stops every replica, and again at each start. So the message names the way out.
#[cold]
fn report_panic(group: GroupId, index: LogIndex, cause: &(dyn Any + Send)) -> ! {
    let cause = cause.downcast_ref::<String>().map(String::as_str).or(cause.downcast_ref::<&str>().copied());
    panic!(
        "cannot apply entry {index} of group {group}: {}; this is a bug, please report it. If the nodes no longer start, stop them all, and create a new cluster with everything before that entry: `quartet restore OLD_DATA_DIR... --data NEW_DATA_DIR`",
        cause.unwrap_or("see above")
    )
}

impl Group {
    /// Applies the Raft entries with these indexes.
    pub(super) fn apply(&mut self, committed: Range<u64>, ctx: &mut GroupContext<'_>) {
        if committed.is_empty() {
            return;
        }
        let superseded = |group: &Group| group.shard().map_or(0, |shard| shard.arbitration().superseded());
        let superseded_before = superseded(self);
        self.machine.set_key_events(ctx.facts.metadata.key_events());
        self.machine.follow(ctx.tentative.interest_in(self.id));
        let mut last = self.applied;
        let work_before = self.applied_work;
        for index in committed {
            // A node must not serve an older state than before its restart.
            if self.applied_work - work_before > WORK_PER_FLUSH && index > self.committed_at_start.0 {
                self.replica.pause_applying(LogIndex(index));
                self.postponed = true;
                break;
            }
            let entry = self.replica.entries(index..index + 1).next().expect("the range has one entry");
            let index = entry.index;
            let term = entry.term;
            let change = (entry.kind != EntryKind::Normal).then(|| entry.clone());
            let source = if change.is_none() { entry.data.clone() } else { Bytes::new() };
            let mut place = Place { index, term, offset: 0 };
            let before = LogPosition { index: last.0, last: self.machine.last() };
            let applied = catch_unwind(AssertUnwindSafe(|| {
                for mut entry in compound_entry::entries(&source) {
                    self.apply_entry(place, entry.as_mut(), ctx);
                    place.offset += 1;
                }
            }));
            applied.unwrap_or_else(|cause| report_panic(self.id, index, &*cause));
            if let Some(shard) = self.id.shard()
                && ctx.archive.is_on()
            {
                ctx.archive.push(shard, before, &source, &self.machine);
                ctx.archive.fit(ctx.facts.config.cores.into());
            }
            if let StateMachine::Shard(shard) = &mut self.machine {
                self.applied_work = self.applied_work.saturating_add(shard.take_work());
                shard.lazy_free().keep_pace(source.len() as u64 * WORK_PER_ENTRY_BYTE);
            }
            if let Some(change) = change {
                self.replica.apply_configuration_change(&change);
            }
            if index.0.is_multiple_of(EVERY_ENTRIES) {
                self.results.hashed.push((index, self.machine.digest()));
            }
            last = (index, term);
        }
        self.applied = last;
        let mut tally = self.machine.take_tally();
        ctx.conflict_records.append(&mut tally.conflict_records);
        if self.led.is_some() {
            ctx.counts.dropped_replies += tally.dropped_replies;
            ctx.counts.expired_keys += tally.expired_keys;
            ctx.counts.evicted_keys += tally.evicted_keys;
            ctx.counts.superseded_writes += superseded(self).saturating_sub(superseded_before);
        }
        self.growing.applied(Some(last.0), ctx.memory);
        self.growing.count(self.machine.allocated_bytes(), ctx.memory);
        self.count_for_followers(ctx.memory);
        ctx.clock.merge_committed(self.machine.last());
        self.replica.applied(last.0, last.1);
    }

    /// At startup, takes the next entries from the WAL, and applies and drops the committed ones.
    pub fn replay(&mut self, entries: Vec<ConsensusEntry>, ctx: &mut GroupContext<'_>) {
        if let Some(recorded) = self.recorded.as_mut().filter(|recorded| recorded.is_empty()) {
            recorded.push(AppliedEntry::restored(self.id, self.applied.0, self.applied.1));
        }
        let committed = self.replica.replay(entries);
        self.apply(committed, ctx);
        self.replica.compact(self.view().applied);
    }

    /// Ends the replay. `rest` are the remaining entries in the WAL.
    pub fn finish_replay(&mut self, rest: Vec<ConsensusEntry>) {
        let (index, term) = self.applied;
        self.replica.finish_replay(index, term, rest);
        assert_eq!(self.view().last, self.durable_last, "a replica must start with its whole log");
    }

    /// Applies one entry of a compound entry, which is used up.
    fn apply_entry(&mut self, place: Place, mut entry: Option<&mut LogEntry>, ctx: &mut GroupContext<'_>) {
        // An entry with another shard's key counts as one that does not decode.
        entry.take_if(|entry| !self.machine.owns_entry(entry));
        if place.offset == 1 {
            reached(Mark::WritesShareEntry);
        }
        if ctx.facts.planted().is(Planted::ExpiryByReplicaClock) {
            self.machine.expire_by(ctx.facts.now.wall_ms);
        }
        let is_capture_late = ctx.facts.planted().is(Planted::CaptureTooLate);
        if !is_capture_late {
            self.capture_point_in_time(place.index, entry.as_deref(), ctx);
        }
        let is_followed = ctx.changed.are_wanted(self.id);
        let is_watched = is_followed || !self.waiting_pops.is_empty();
        if is_watched {
            self.machine.note_touched(Some(Touched::default()));
        }
        let data = self.recorded.is_some().then(|| {
            (
                AppliedEntry::encode(&self.machine, entry.as_deref()),
                self.machine.keys_changed_by(entry.as_deref()),
            )
        });
        let may_flush = ctx.archive.is_on() && self.machine.is_flushed_by(entry.as_deref());
        if let Some(entry) = entry.as_deref() {
            self.replica_reads.lease.count_writes(entry);
        }
        #[cfg(debug_assertions)]
        let unnamed = if let Some(entry) = entry.as_deref()
            && self.recorded.is_some()
            && self.led.is_some()
            && place.index.0.is_multiple_of(CHECKED_ENTRIES)
        {
            shard::named_keys::UnnamedKeys::before(&self.machine, entry)
        } else {
            None
        };
        // A follower replies to its own node, in case the leader's reply is lost or late.
        let may_reply = self.led.is_some()
            || matches!(entry.as_deref(), Some(LogEntry::Write { position, .. })
                if position.coordinator.node() == ctx.outbox.me());
        let timer = ctx.facts.config.execution_clock.only_if(may_reply).start();
        let applied = self.machine.apply_decoded(entry.as_deref_mut());
        let execution = timer.stop();
        #[cfg(debug_assertions)]
        if let Some(keys) = unnamed {
            keys.check(&self.machine);
        }
        if is_watched {
            self.report_touched(&applied, is_followed, ctx);
        }
        match applied {
            _ if !may_flush => {}
            Applied::Batch(BatchProgress::Applied(_, committed)) => ctx.archive.note_flush(committed),
            Applied::Write { fresh: true, .. } | Applied::LegacyOutcome { .. } => {
                ctx.archive.note_flush(self.machine.last())
            }
            _ => {}
        }
        self.count_missing_write(entry.as_deref(), &applied);
        if let Applied::Batch(progress) = applied {
            // Reads are served between this entry and the next. It is not part of a compound entry.
            self.applied = (place.index, place.term);
            self.complete_point_in_time(progress);
        }
        // The leader of an earlier term may already have published the messages of its own entries.
        if let Some(published) = self.machine.take_published()
            && self.led == Some(place.term)
        {
            self.results.published.extend(published);
        }
        if is_capture_late {
            self.capture_point_in_time(place.index, entry.as_deref(), ctx);
        }
        if let (Some(recorded), Some((data, keys))) = (&mut self.recorded, data) {
            let Place { index, term, offset } = place;
            let id = EntryId { group: self.id, index, term };
            let record = AppliedEntry::of(id, data, entry.as_deref(), &self.machine, keys, &applied);
            recorded.push(AppliedEntry { offset, ..record });
        }
        self.notify(applied, execution, ctx);
    }

    /// Passes the keys that an entry has changed to client-side caching and to blocked clients.
    fn report_touched(&mut self, applied: &Applied, is_followed: bool, ctx: &mut GroupContext<'_>) {
        let touched = self.machine.take_touched();
        if is_followed {
            let cause = match applied {
                Applied::Batch(BatchProgress::Applied(_, committed)) => Cause::Batch(*committed),
                _ => Cause::Write,
            };
            ctx.changed.touched(self.id, self.machine.last(), &touched, cause);
            ctx.changed.complete(self.id, self.machine.safe_time());
        }
        self.waiting_pops.touched(touched);
    }

    /// Starts a record of the applied entries, if the configuration asks for one.
    pub fn record_applied(&mut self, config: &Config) {
        self.recorded = config.record_applied.then(Vec::new);
    }

    /// Takes the recorded entries.
    pub fn take_applied(&mut self) -> Vec<AppliedEntry> {
        self.recorded.as_mut().map(std::mem::take).unwrap_or_default()
    }
}

impl Group {
    /// Sends the result of an applied entry.
    pub(super) fn notify(&mut self, applied: Applied, execution: Execution, ctx: &mut GroupContext<'_>) {
        let me = ctx.outbox.me();
        // After a restart, the log is full of requests for which no coordinator waits.
        let is_awaited_here = |coordinator: CoordinatorId, incarnation| {
            coordinator.node() == me && incarnation == ctx.facts.config.identity.incarnation
        };
        match applied {
            Applied::Write { position, outcome, dots, .. }
                if self.led.is_some() || is_awaited_here(position.coordinator, position.incarnation) =>
            {
                ctx.events.extend(slow_command(self.id, position.coordinator, execution, None));
                let execution = execution + self.leader_state.scripts.take(position);
                let answer = Message::WriteReply {
                    group: self.id,
                    incarnation: position.incarnation,
                    number: position.number,
                    outcome: served_by(outcome, me, execution),
                    dots,
                    lookups: Lookups::default(),
                };
                ctx.outbox.answer(position.coordinator, answer);
            }
            Applied::LegacyOutcome { id, outcome, dots } => {
                let outcome = outcome.map(|outcome| served_by(outcome, me, execution));
                self.report_legacy_outcome(id, outcome, dots, ctx);
            }
            Applied::Read { position, read }
                if self.led.is_some() || is_awaited_here(position.coordinator, position.incarnation) =>
            {
                let StateMachine::Shard(shard) = &self.machine else { return };
                if let Some(answer) = reading::serve_at_entry(self.id, shard, position, &read, ctx) {
                    ctx.outbox.answer(position.coordinator, answer);
                }
            }
            Applied::Gap { position, mark } if self.led.is_some() => {
                let message = Message::NotTaken {
                    group: self.id,
                    incarnation: position.incarnation,
                    what: RejectedRequest::Write(position.number),
                    why: RejectReason::Gap { after: mark },
                };
                ctx.outbox.answer(position.coordinator, message);
            }
            Applied::Batch(progress) => self.batch_progressed(progress, ctx),
            Applied::Tentative { verdict, .. } => self.leader_state.tentative_applied(verdict),
            _ => {}
        }
    }
}
