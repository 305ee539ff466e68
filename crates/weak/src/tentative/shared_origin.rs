//! The workers of a node share one origin, so that sessions do not grow with the number of workers
//! (`docs/internals/weak-writes.md`, *Several workers*).
//!
//! 1. Each worker uses its own subset of the numbers (`Layout::number_after`).
//! 2. A sibling without waiting or unresolved writes of its own becomes *idle*. Before its next
//!    write, it asks the first worker from which number to continue. So nothing waits for it.
//! 3. When a write is fsynced, the first worker sends its number to the *active* siblings, which
//!    skip their own numbers up to there. That needs no fsync: after a crash, all continue from the
//!    highest number in the log.
//! 4. Each of them reports up to which number it has no unsynced write (`sibling_reports`). The
//!    first worker *releases* the writes up to the minimum. Only then do they count as durable and
//!    become visible, acknowledged and replicated.
//! 5. The first worker holds back its frames until they have done so, for at most one tick. The
//!    writes of a release are therefore sent together with their pending watermark, and a node that
//!    crashes leaves no gap.
//! 6. Releases do not wait for an active sibling that runs a slow command, but watermarks do. No
//!    session can depend on a write that this sibling has yet to release.
//!
//! With one worker, a write is released as soon as it is fsynced.
//!
//! Invariants:
//! * A worker's writes up to its durable number are fsynced, and it accepts no further one up to
//!   there. The number in a watermark has that property on all workers.
//! * No durable number exceeds the highest in the log, so a crash cannot lead to its reuse.

use super::sibling_reports::SiblingReports;
use super::{Tentative, TentativeContext};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::ids::{CoreId, LogIndex};
use std::collections::VecDeque;
use worker::network::Outbox;
use worker::siblings::{OriginMessage, OriginReport, Progress, WorkerMessage};

/// Whether a worker may number writes. The first always may.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Activity {
    #[default]
    Active,
    Idle,
    AwaitsNumbers,
}

/// One worker's state of the shared origin.
#[derive(Debug, Default)]
pub(super) struct SharedOrigin {
    activity: Activity,
    /// This worker's unreleased writes: their journal indexes and numbers.
    pub(super) unreleased: VecDeque<(LogIndex, u64)>,
    /// Its journal is synced up to here.
    journal: LogIndex,
    /// The highest number known to be fsynced by any worker.
    numbered: u64,
    released: u64,
    /// At other workers: the `progress` and `awaits_time` of the report that the first worker has.
    told: Option<(Option<Progress>, bool)>,
    /// At the first worker: the last report of each sibling.
    pub(super) reports: SiblingReports,
}

impl SharedOrigin {
    /// Whether this worker may accept a write now.
    pub(super) fn has_numbers(&self) -> bool {
        self.activity == Activity::Active
    }

    /// Prepares this worker for a write that has arrived.
    pub(super) fn request_numbers(&mut self, ctx: &mut TentativeContext<'_>) {
        if self.activity != Activity::Idle {
            return;
        }
        if ctx.facts.planted().is(Planted::IdleWorkerNumbersWrites) {
            self.activity = Activity::Active;
        } else {
            self.activity = Activity::AwaitsNumbers;
            ctx.outbox.post(CoreId::FIRST, WorkerMessage::Origin(OriginMessage::NumbersWanted));
        }
    }

    /// How many of the unreleased writes are synced.
    fn synced_writes(&self) -> usize {
        self.unreleased.partition_point(|(at, _)| *at <= self.journal)
    }

    fn synced(&self) -> u64 {
        self.unreleased
            .get(self.synced_writes())
            .map_or(self.numbered, |(_, next)| self.numbered.min(next - 1))
    }

    /// At the first worker, releases what all awaited workers have synced.
    fn begin_release(&mut self, outbox: &mut Outbox) {
        let everywhere = self.reports.awaited().map(|it| it.synced).fold(self.synced(), u64::min);
        if everywhere > self.released {
            self.released = everywhere;
            outbox.post_to_all(|| WorkerMessage::Origin(OriginMessage::Release(everywhere)));
        }
    }
}

impl Tentative {
    /// Records that this worker's journal is fsynced up to `index`.
    pub fn journal_synced(&mut self, ctx: &mut TentativeContext<'_>, index: LogIndex) {
        self.shared.journal = index;
        if let Some(last) = self.shared.synced_writes().checked_sub(1) {
            self.numbered(ctx.facts.planted(), self.shared.unreleased[last].1);
            self.begin_unattended_release(ctx.outbox);
        }
        self.release(ctx);
    }

    /// Handles a sibling's message.
    pub fn origin_message(&mut self, ctx: &mut TentativeContext<'_>, from: CoreId, message: OriginMessage) {
        let planted = ctx.facts.planted();
        match message {
            OriginMessage::NumbersWanted => {
                let durable = self.durable.max(self.shared.released);
                let synced = durable.max(self.shared.numbered);
                self.shared.reports.activate(from, Progress { synced, durable, resolved: durable });
                ctx.outbox.post(from, WorkerMessage::Origin(OriginMessage::NumbersGranted(synced)));
            }
            OriginMessage::Report(mut report) => {
                if let Some(progress) = &mut report.progress {
                    if planted.is(Planted::WatermarkOfOneCore) {
                        progress.resolved = progress.durable;
                    }
                    self.numbered(planted, progress.synced);
                }
                self.shared.reports.insert(from, report);
                self.follow_reports(ctx);
            }
            OriginMessage::NumbersGranted(number) => {
                self.numbered(planted, number);
                self.shared.activity = Activity::Active;
                self.shared.told = None;
                self.resume_writes(ctx);
            }
            OriginMessage::Numbered(number) => self.numbered(planted, number),
            OriginMessage::Release(number) => {
                self.numbered(planted, number);
                self.shared.released = number;
                if self.shared.synced() < number {
                    reached(Mark::ReleasePassedUnsyncedWrite);
                }
                self.release(ctx);
            }
        }
    }

    /// At the first worker, stops waiting for a sibling that runs a slow command.
    pub fn sibling_is_busy(&mut self, ctx: &mut TentativeContext<'_>, sibling: CoreId) {
        self.shared.reports.mark_busy(sibling, ctx.facts.planted());
        self.follow_reports(ctx);
    }

    /// Records that a write with this number is fsynced. This worker skips all numbers up to it.
    fn numbered(&mut self, planted: Planted, number: u64) {
        self.shared.numbered = self.shared.numbered.max(number);
        if !planted.is(Planted::NumbersNotLeftOut) {
            self.newest = self.newest.max(number);
        }
    }

    /// The first worker releases its own writes when a sibling responds to the release.
    fn follow_reports(&mut self, ctx: &mut TentativeContext<'_>) {
        self.begin_unattended_release(ctx.outbox);
        if self.durable < self.shared.released {
            self.release(ctx);
        }
    }

    /// A release to which no sibling will respond cannot wait for the end of the flush.
    fn begin_unattended_release(&mut self, outbox: &mut Outbox) {
        if self.layout.is_first() && self.shared.reports.awaited().next().is_none() {
            self.shared.begin_release(outbox);
        }
    }

    /// Lets this worker's writes take effect, as far as they are both released and fsynced.
    fn release(&mut self, ctx: &mut TentativeContext<'_>) {
        let number = self.shared.released.min(self.shared.synced());
        let SharedOrigin { unreleased, journal, .. } = &mut self.shared;
        while unreleased.pop_front_if(|(_, own)| *own <= number).is_some() {}
        let index = unreleased.front().map_or(*journal, |(at, _)| LogIndex(at.0 - 1).min(*journal));
        if number > self.durable {
            self.durable = number;
            // Requests whose sessions have this number lack nothing of this origin here any more.
            let waits = self
                .shards
                .iter()
                .filter(|(id, shard)| !shard.waiting.is_empty() || ctx.groups.has_reads_with_dots(**id));
            ctx.dirty.extend(waits.map(|(id, _)| *id));
        }
        self.journal_durable(ctx, index);
    }

    /// Whether some awaited worker has not yet processed the last release.
    pub fn is_releasing(&self) -> bool {
        self.shared.reports.awaited().map(|it| it.durable).fold(self.durable, u64::min) < self.shared.released
    }

    /// Sends progress updates to the siblings, at the end of a flush.
    pub fn tell_siblings(&mut self, outbox: &mut Outbox) {
        if !self.layout.is_first() {
            return self.send_report(outbox);
        }
        let numbered = self.shared.numbered;
        if numbered == self.shared.released {
            return;
        }
        self.shared.reports.pass_on(numbered, outbox);
        if !self.is_releasing() {
            self.shared.begin_release(outbox);
        }
    }

    fn send_report(&mut self, outbox: &mut Outbox) {
        let has_writes = || {
            !self.shared.unreleased.is_empty()
                || self.own.has_unresolved()
                || self.shards.values().any(|shard| shard.waiting.has_writes())
        };
        let progress = match self.shared.activity {
            // The first worker may already count it as active, which a report would undo.
            Activity::AwaitsNumbers => return,
            Activity::Active if has_writes() => {
                let (durable, resolved) = self.progress();
                Some(Progress { synced: self.shared.synced(), durable, resolved })
            }
            Activity::Active | Activity::Idle => {
                self.shared.activity = Activity::Idle;
                None
            }
        };
        let awaits_time = !self.own.awaited().is_empty();
        if self.shared.told.replace((progress, awaits_time)) != self.shared.told {
            let at = self.own.latest();
            let unresolved = self.own.unresolved();
            let report = OriginReport { progress, at, awaits_time, unresolved };
            outbox.post(CoreId::FIRST, WorkerMessage::Origin(OriginMessage::Report(report)));
        }
    }
}

#[cfg(debug_assertions)]
impl Tentative {
    pub(super) fn check_shared_origin(&self) {
        let SharedOrigin { activity, unreleased, numbered, released, .. } = &self.shared;
        assert!(unreleased.iter().is_sorted(), "unreleased writes are out of order");
        assert!(released <= numbered, "a crash could lead to the reuse of a released number");
        assert!(
            self.shared.has_numbers() || !self.own.has_unresolved(),
            "the watermark ignores a worker's writes"
        );
        assert!(
            *activity != Activity::Idle || !self.shards.values().any(|shard| shard.waiting.has_writes()),
            "a write waits for numbers that were not requested"
        );
        for (at, pending) in &self.pending {
            if let super::Pending::Operation(_, dot) = pending {
                let is_unsynced = dot.origin == self.origin && *at > self.shared.journal;
                assert!(!is_unsynced || dot.number > self.durable, "an unsynced write counts as durable");
            }
        }
    }
}
