//! The cores of a node are one origin, so sessions do not grow with them.
//!
//! A dot stands for all earlier writes of its origin. So nobody may see a write before all with
//! lower numbers are durable, at whichever core:
//!
//! 1. Each core uses numbers of its own (`Layout::number_after`).
//! 2. When a write is synced, the first core passes its number on. Every core then leaves out its
//!    own numbers up to there. That needs no sync: after a crash all go on from the newest one in
//!    the log.
//! 3. Each core says up to which number it has nothing unsynced. The first core *releases* the
//!    writes up to the lowest. Only now do they count as durable: they are shown, answered and
//!    sent.
//!
//! The first core holds its frames back until all have done so, for a tick at most
//! (`core/network/worker_messages.rs`). So the writes of a release leave together with their pending watermark, and
//! a node that dies leaves no gap behind.
//!
//! With one core, a write is released as soon as it is synced.

use super::{Tentative, TentativeContext};
use crate::planted::Planted;
use crate::resources::outbox::Outbox;
use crate::siblings::mail::Letter;
use proto::hlc::Timestamp;
use proto::ids::{CoreId, GroupId, LogIndex};
use std::collections::{BTreeMap, VecDeque};

/// What one of several cores knows of their origin.
#[derive(Debug, Default)]
pub(super) struct SharedOrigin {
    /// This core's writes that are not released: their places in its journal, and their numbers.
    pub(super) unreleased: VecDeque<(LogIndex, u64)>,
    /// Its journal is synced up to here.
    journal: LogIndex,
    /// The newest number that any core has synced, as far as is known here.
    numbered: u64,
    released: u64,
    /// At another core: the numbers of its last share.
    told: (u64, u64, u64),
    /// At the first core: the newest number that it has passed on.
    passed_on: u64,
    /// At the first core: the last share of each sibling.
    pub(super) shares: BTreeMap<CoreId, OriginShare>,
}

/// How far the writes of one core are.
#[derive(Debug, Default)]
pub(crate) struct OriginShare {
    /// All up to this number are synced, and the core takes no more of them.
    synced: u64,
    /// All up to this number are released.
    pub(super) durable: u64,
    /// All up to this number are resolved.
    pub(super) resolved: u64,
    /// Those that are resolved were so by this time.
    pub(super) at: Timestamp,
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
    /// The log has synced this core's journal up to here.
    pub(crate) fn journal_synced(&mut self, ctx: &mut TentativeContext<'_>, index: LogIndex) {
        self.shared.journal = index;
        if let Some(last) = self.shared.synced_writes().checked_sub(1) {
            self.numbered(ctx.config.planted, self.shared.unreleased[last].1);
        }
        self.release(ctx, self.shared.released);
    }

    /// A write with this number is synced. This core takes none up to there any more.
    pub(crate) fn numbered(&mut self, planted: Planted, number: u64) {
        self.shared.numbered = self.shared.numbered.max(number);
        if !planted.is(Planted::NumbersNotLeftOut) {
            self.newest = self.newest.max(number);
        }
    }

    /// No core has an unsynced write up to this number.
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

    /// The first core hears how far the writes of a sibling are.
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

    /// Whether some core has still to act on the first core's last release.
    pub(crate) fn is_releasing(&self) -> bool {
        self.progress().0 < self.shared.released
    }

    /// Tells the siblings what is new, at the end of a drain.
    pub(crate) fn tell_siblings(&mut self, outbox: &mut Outbox) {
        let (synced, (durable, resolved)) = (self.shared.synced(), self.progress());
        let shared = &mut self.shared;
        if !self.layout.is_first() {
            if std::mem::replace(&mut shared.told, (synced, durable, resolved)) != shared.told {
                let (at, unresolved) = (self.own.latest(), self.own.unresolved());
                outbox.post(
                    CoreId::FIRST,
                    Letter::Share(OriginShare { synced, durable, resolved, at, unresolved }),
                );
            }
            return;
        }
        if std::mem::replace(&mut shared.passed_on, shared.numbered) < shared.numbered {
            outbox.post_to_all(|| Letter::Numbered(shared.numbered));
        }
        let everywhere = shared.shares.values().map(|share| share.synced).fold(synced, u64::min);
        if durable >= shared.released && everywhere > durable {
            shared.released = everywhere;
            outbox.post_to_all(|| Letter::Release(everywhere));
        }
    }
}
