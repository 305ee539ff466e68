//! The workers of a node share one origin, so that sessions do not grow with the number of workers.
//!
//! A dot represents all earlier writes of its origin, so a write must stay invisible until all
//! writes with lower numbers are durable, on every worker:
//!
//! 1. Each worker uses its own subset of the numbers (`Layout::number_after`).
//! 2. When a write is fsynced, the first worker broadcasts its number, and every worker skips its
//!    own numbers up to there. That needs no fsync: after a crash, all continue from the highest
//!    number in the log.
//! 3. Each worker reports up to which number it has no unsynced write. The first worker *releases*
//!    the writes up to the minimum. Only then do they count as durable and become visible,
//!    acknowledged and replicated.
//!
//! The first worker holds back its frames until all workers have done so, for at most one tick. The
//! writes of a release are therefore sent together with their pending watermark, and a node that
//! crashes leaves no gap.
//!
//! With one worker, a write is released as soon as it is fsynced.

use super::{Tentative, TentativeContext};
use crate::planted::Planted;
use crate::resources::outbox::Outbox;
use crate::siblings::messages::WorkerMessage;
use crate::small_map::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, LogIndex};
use std::collections::VecDeque;

/// One worker's state of the shared origin.
#[derive(Debug, Default)]
pub(super) struct SharedOrigin {
    /// This worker's unreleased writes: their journal indexes and numbers.
    pub(super) unreleased: VecDeque<(LogIndex, u64)>,
    /// Its journal is synced up to here.
    journal: LogIndex,
    /// The highest number known to be fsynced by any worker.
    numbered: u64,
    released: u64,
    /// At other workers: the numbers of the last share sent.
    told: (u64, u64, u64, bool),
    /// At the first worker: the highest number broadcast.
    passed_on: u64,
    /// At the first worker: the last share of each sibling.
    pub(super) shares: SmallMap<CoreId, OriginShare>,
}

/// The progress of one worker's writes.
#[derive(Debug, Default)]
pub(crate) struct OriginShare {
    /// All writes up to this number are fsynced, and the worker uses no more numbers up to it.
    synced: u64,
    /// All up to this number are released.
    pub(super) durable: u64,
    /// All up to this number are resolved.
    pub(super) resolved: u64,
    /// The resolved writes were resolved by this time.
    pub(super) at: Timestamp,
    /// Whether that time may be too early, because a state is lost (`lost_state`).
    pub(super) awaits_time: bool,
    /// The shards that have the other released ones, each with its newest number.
    pub(super) unresolved: Vec<(GroupId, u64)>,
}

impl SharedOrigin {
    /// How many of the unreleased writes are synced.
    fn synced_writes(&self) -> usize {
        self.unreleased.partition_point(|(at, _)| *at <= self.journal)
    }

    fn synced(&self) -> u64 {
        self.unreleased
            .get(self.synced_writes())
            .map_or(self.numbered, |(_, next)| self.numbered.min(next - 1))
    }
}

impl Tentative {
    /// Records that this worker's journal is fsynced up to `index`.
    pub(crate) fn journal_synced(&mut self, ctx: &mut TentativeContext<'_>, index: LogIndex) {
        self.shared.journal = index;
        if let Some(last) = self.shared.synced_writes().checked_sub(1) {
            self.numbered(ctx.config.planted, self.shared.unreleased[last].1);
        }
        self.release(ctx, self.shared.released);
    }

    /// Records that a write with this number is fsynced. This worker skips all numbers up to it.
    pub(crate) fn numbered(&mut self, planted: Planted, number: u64) {
        self.shared.numbered = self.shared.numbered.max(number);
        if !planted.is(Planted::NumbersNotLeftOut) {
            self.newest = self.newest.max(number);
        }
    }

    /// Releases the writes up to `number`. No worker has an unsynced write up to there.
    pub(crate) fn release(&mut self, ctx: &mut TentativeContext<'_>, number: u64) {
        let SharedOrigin { unreleased, journal, released, .. } = &mut self.shared;
        *released = number;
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

    /// At the first worker, handles a sibling's progress report.
    pub(crate) fn take_share(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: CoreId,
        mut share: OriginShare,
    ) {
        if ctx.config.planted.is(Planted::WatermarkOfOneCore) {
            share.resolved = share.durable;
        }
        self.numbered(ctx.config.planted, share.synced);
        self.shared.shares.insert(from, share);
        if self.durable < self.shared.released {
            self.release(ctx, self.shared.released);
        }
    }

    /// Whether some worker has not yet processed the last release.
    pub(crate) fn is_releasing(&self) -> bool {
        self.progress().0 < self.shared.released
    }

    /// Sends progress updates to the siblings, at the end of a flush.
    pub(crate) fn tell_siblings(&mut self, outbox: &mut Outbox) {
        let (synced, (durable, resolved)) = (self.shared.synced(), self.progress());
        let shared = &mut self.shared;
        if !self.layout.is_first() {
            let awaits_time = !self.own.awaited().is_empty();
            if std::mem::replace(&mut shared.told, (synced, durable, resolved, awaits_time)) != shared.told {
                let (at, unresolved) = (self.own.latest(), self.own.unresolved());
                outbox.post(
                    CoreId::FIRST,
                    WorkerMessage::Share(OriginShare {
                        synced,
                        durable,
                        resolved,
                        at,
                        awaits_time,
                        unresolved,
                    }),
                );
            }
            return;
        }
        if std::mem::replace(&mut shared.passed_on, shared.numbered) < shared.numbered {
            outbox.post_to_all(|| WorkerMessage::Numbered(shared.numbered));
        }
        let everywhere = shared.shares.values().map(|share| share.synced).fold(synced, u64::min);
        if durable >= shared.released && everywhere > durable {
            shared.released = everywhere;
            outbox.post_to_all(|| WorkerMessage::Release(everywhere));
        }
    }
}
