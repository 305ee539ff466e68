//! Computes this node's watermark and handles those of other nodes.
//!
//! A dot represents all writes that its origin accepted up to a number, on all shards. Only the
//! origin has that complete list. From the entries that it has applied, it computes a watermark:
//! all its writes up to *n* are resolved, at times up to *t*. Any node that receives the watermark
//! may forward it (`watermarks`). The time *t* then replaces any dot up to *n*.
//!
//! The first worker computes it for all workers (`shared_origin`).
//!
//! Invariant: a watermark has no gaps. No write up to its number is unresolved.

use super::{Tentative, TentativeContext};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::{LAST_NUMBER, PendingWatermark, Watermark};
use proto::peer::Message;
use std::collections::BTreeSet;
use worker::siblings::WorkerMessage;

/// The record of this origin's own writes.
#[derive(Debug, Default)]
pub(super) struct OwnWatermark {
    unresolved: BTreeSet<u64>,
    /// The shards with durable writes that are unresolved, each with the number of the newest one.
    shards: SmallMap<GroupId, u64>,
    at: Timestamp,
    /// The shards whose lost state may have resolved writes after `at` (`lost_state`).
    awaited: BTreeSet<GroupId>,
    /// The durable and resolved numbers that were last announced.
    told: (u64, u64),
}

impl OwnWatermark {
    /// Records an accepted write.
    pub(super) fn took(&mut self, number: u64) {
        self.unresolved.insert(number);
    }

    /// Records that a write of this origin may have been resolved at this time.
    pub(super) fn saw(&mut self, at: Timestamp) {
        self.at = self.at.max(at);
    }

    /// Records that the time by which a shard has resolved this origin's writes is lost.
    pub(super) fn await_time(&mut self, group: GroupId) {
        self.awaited.insert(group);
    }

    /// Supplies that time, if it was lost.
    pub(super) fn restore_time(&mut self, group: GroupId, at: Timestamp) {
        if self.awaited.remove(&group) {
            self.saw(at);
        }
    }

    /// The shards whose time is lost.
    pub(super) fn awaited(&self) -> &BTreeSet<GroupId> {
        &self.awaited
    }

    /// Records that a write is durable here and can be sent to other nodes.
    pub(super) fn durable(&mut self, group: GroupId, number: u64) {
        if self.unresolved.contains(&number) {
            self.shards.insert(group, number);
        }
    }

    /// Records that a write was resolved at or before this time.
    pub(super) fn mark_resolved(&mut self, group: GroupId, number: u64, at: Timestamp) {
        self.unresolved.remove(&number);
        // A shard resolves the writes of an origin in their order.
        if self.shards.get(&group) == Some(&number) {
            self.shards.remove(&group);
        }
        self.saw(at);
    }

    /// Whether any accepted write is unresolved.
    pub(super) fn has_unresolved(&self) -> bool {
        !self.unresolved.is_empty()
    }

    /// The shards with durable writes that are unresolved.
    pub(super) fn unresolved(&self) -> Vec<(GroupId, u64)> {
        self.shards.iter().map(|(id, number)| (*id, *number)).collect()
    }

    /// The latest time at which a write of this origin may have been resolved.
    pub(super) fn latest(&self) -> Timestamp {
        self.at
    }

    /// The planted bug: the watermark leaves unresolved writes out.
    pub(super) fn forget_unresolved(&mut self) {
        self.unresolved.clear();
    }

    /// The number up to which all writes of this worker are resolved, given those that are
    /// `durable`.
    fn resolved(&self, durable: u64) -> u64 {
        self.unresolved.first().map_or(durable, |first| durable.min(first - 1))
    }
}

impl Tentative {
    /// The numbers up to which all writes are durable, and resolved. At the first worker they cover
    /// all workers.
    pub(super) fn progress(&self) -> (u64, u64) {
        let own = (self.durable, self.own.resolved(self.durable));
        self.shared.reports.active().fold(own, |all, one| (all.0.min(one.durable), all.1.min(one.resolved)))
    }

    fn watermark(&self, number: u64) -> Watermark {
        let at = self.shared.reports.values().map(|report| report.at).fold(self.own.at, Timestamp::max);
        Watermark { origin: self.origin, number, at }
    }

    /// Whether there is something for [`Tentative::announce_progress`].
    pub fn has_unannounced_progress(&self) -> bool {
        self.layout.is_first() && self.progress() != self.own.told && !self.awaits_time()
    }

    /// Whether a shard has lost the time by which it had resolved this origin's writes.
    pub(super) fn awaits_time(&self) -> bool {
        !self.own.awaited.is_empty() || self.shared.reports.values().any(|report| report.awaits_time)
    }

    /// The watermark of all durable writes, and the shards that have yet to resolve them.
    pub(super) fn own_pending_watermark(&self) -> PendingWatermark {
        let mut unresolved = self.own.unresolved();
        unresolved.extend(self.shared.reports.values().flat_map(|report| &report.unresolved));
        PendingWatermark { watermark: self.watermark(self.progress().0), unresolved }
    }

    /// Announces this origin's progress to every node. After a start it is always announced, even
    /// if nothing was resolved since.
    pub fn announce_progress(&mut self, ctx: &mut TentativeContext<'_>) {
        let (durable, resolved) = self.progress();
        let told = std::mem::replace(&mut self.own.told, (durable, resolved));
        if durable > told.0 {
            Tentative::send_pending_watermark(ctx, &self.own_pending_watermark());
        }
        if resolved > told.1 {
            let watermark = self.watermark(resolved);
            let peers: Vec<NodeId> = ctx.outbox.reachable().collect();
            for peer in peers {
                ctx.outbox.send(peer, Message::Watermark { watermarks: vec![watermark] });
            }
            self.learn_watermark(ctx, watermark);
        }
    }

    /// Handles watermarks from another node, its own or forwarded ones.
    pub fn folded(&mut self, ctx: &mut TentativeContext<'_>, from: NodeId, watermarks: Vec<Watermark>) {
        for watermark in watermarks {
            if watermark.number > LAST_NUMBER {
                let why = "it sent a watermark whose number is out of range";
                return ctx.reject(from, why);
            }
            if !ctx.clock.merge_session(watermark.at, ctx.facts.now.wall_ms) {
                return; // it is sent again later
            }
            self.learn_watermark(ctx, watermark);
        }
    }

    /// Records a validated watermark.
    pub fn learn_watermark(&mut self, ctx: &mut TentativeContext<'_>, watermark: Watermark) {
        if self.watermarks.learn(watermark) {
            ctx.learnt.push(watermark);
            if self.layout.is_first() {
                ctx.outbox.post_to_all(|| WorkerMessage::Watermark(watermark));
            }
            if watermark.origin == self.origin {
                self.delayed_replies.release(ctx.outbox, ctx.facts.now.mono, watermark.number);
            }
            // Requests that wait for a dot of this origin can continue.
            ctx.dirty.extend(self.shards_with_waiting_requests());
        }
    }

    /// This node's watermark, for its announcements.
    pub fn own_watermark(&self) -> Option<Watermark> {
        Some(self.watermark(self.progress().1)).filter(|watermark| watermark.number > 0)
    }
}

#[cfg(debug_assertions)]
impl OwnWatermark {
    /// `held` has the numbers of this origin's writes in all shards.
    pub(super) fn check_invariants(&self, held: &[u64]) {
        for number in held {
            assert!(self.unresolved.contains(number), "the watermark could cover an unresolved write");
        }
        assert_eq!(self.unresolved.len(), held.len(), "the watermark waits for a write that is not held");
        for number in self.shards.values() {
            assert!(self.unresolved.contains(number), "a pending watermark lists a resolved write");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: GroupId = GroupId(1);

    #[test]
    fn only_a_durable_prefix_counts_as_resolved() {
        let mut own = OwnWatermark::default();
        for number in 1..=3 {
            own.took(number);
        }
        own.durable(SHARD, 2);
        own.durable(GroupId(2), 3);
        own.mark_resolved(SHARD, 2, Timestamp(20));
        assert_eq!(own.shards, SmallMap::from([(GroupId(2), 3)]));
        own.mark_resolved(GroupId(2), 3, Timestamp(30));
        assert_eq!(own.resolved(3), 0, "the first is unresolved");
        own.mark_resolved(SHARD, 1, Timestamp(25));
        assert_eq!((own.resolved(3), own.latest()), (3, Timestamp(30)));
        own.took(7);
        assert_eq!(own.resolved(3), 3, "after a crash, 4 to 6 may still be used");
    }
}
