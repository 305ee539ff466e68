//! This node's own watermark, and what it does with those of others.
//!
//! A dot stands for everything that its origin took up to a number, on all shards. Only the origin
//! has the whole of that. From what it has applied itself, it makes a watermark: all its writes up
//! to *n* are resolved, at times up to *t*. Every node that receives the watermark may pass it on
//! (`watermarks`). Then the time *t* replaces a dot up to *n*.
//!
//! The first core makes it for all cores (`shared_origin`).
//!
//! Invariant: a watermark leaves nothing out. No write up to its number is unresolved.

use super::replicate::LAST_NUMBER;
use super::{Tentative, TentativeContext};
use crate::event::Event;
use crate::siblings::mail::Letter;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::tentative::{PendingWatermark, Watermark};
use std::collections::{BTreeMap, BTreeSet};

/// The record of this origin's own writes.
#[derive(Debug, Default)]
pub(super) struct OwnFold {
    undecided: BTreeSet<u64>,
    /// The shards with durable writes that are unresolved, each with the number of the newest one.
    shards: BTreeMap<GroupId, u64>,
    at: Timestamp,
    /// The numbers that were told last: durable, and resolved.
    told: (u64, u64),
}

impl OwnFold {
    /// The origin has taken a write.
    pub(super) fn took(&mut self, number: u64) {
        self.undecided.insert(number);
    }

    /// A write of this origin may have been resolved at this time.
    pub(super) fn saw(&mut self, at: Timestamp) {
        self.at = self.at.max(at);
    }

    /// A write is durable here, so that others receive it.
    pub(super) fn durable(&mut self, group: GroupId, number: u64) {
        if self.undecided.contains(&number) {
            self.shards.insert(group, number);
        }
    }

    /// A write is resolved, at this time or before it.
    pub(super) fn decided(&mut self, group: GroupId, number: u64, at: Timestamp) {
        self.undecided.remove(&number);
        // A shard resolves the writes of an origin in their order.
        if self.shards.get(&group) == Some(&number) {
            self.shards.remove(&group);
        }
        self.saw(at);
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
    pub(super) fn forget_undecided(&mut self) {
        self.undecided.clear();
    }

    /// Up to where all writes of this core are resolved, if those up to this number are durable.
    fn resolved(&self, durable: u64) -> u64 {
        self.undecided.first().map_or(durable, |first| durable.min(first - 1))
    }
}

impl Tentative {
    /// The numbers up to which all writes are durable, and resolved. The first core speaks for all.
    pub(super) fn progress(&self) -> (u64, u64) {
        let own = (self.durable, self.own.resolved(self.durable));
        self.shared.shares.values().fold(own, |all, one| (all.0.min(one.durable), all.1.min(one.resolved)))
    }

    fn watermark(&self, number: u64) -> Watermark {
        let at = self.shared.shares.values().map(|share| share.at).fold(self.own.at, Timestamp::max);
        Watermark { origin: self.origin, number, at }
    }

    /// Whether there is something for [`Tentative::tell_origin_news`].
    pub(crate) fn has_origin_news(&self) -> bool {
        self.layout.is_first() && self.progress() != self.own.told
    }

    /// Tells every node how far this origin's writes are. After a start that is always news, even
    /// if nothing was resolved since.
    pub(crate) fn tell_origin_news(&mut self, ctx: &mut TentativeContext<'_>) {
        let (durable, resolved) = self.progress();
        let told = std::mem::replace(&mut self.own.told, (durable, resolved));
        if durable > told.0 {
            let mut unresolved = self.own.unresolved();
            unresolved.extend(self.shared.shares.values().flat_map(|share| &share.unresolved));
            Tentative::tell_pending_watermark(
                ctx,
                &PendingWatermark { watermark: self.watermark(durable), unresolved },
            );
        }
        if resolved > told.1 {
            let watermark = self.watermark(resolved);
            self.learn_fold(ctx, watermark);
            let peers: Vec<NodeId> = ctx.outbox.reachable().collect();
            for peer in peers {
                ctx.outbox.send(peer, Message::Watermark { watermarks: vec![watermark] });
            }
        }
    }

    /// A node sends watermarks, its own or those of others.
    pub(crate) fn folded(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        watermarks: Vec<Watermark>,
    ) {
        for watermark in watermarks {
            if watermark.number > LAST_NUMBER {
                let why = "a fold that no origin can have told".to_owned();
                return ctx.events.push(Event::PeerRefused { node: from, why });
            }
            if !ctx.clock.merge_session(watermark.at, ctx.now.wall_ms) {
                return; // it comes again
            }
            self.learn_fold(ctx, watermark);
        }
    }

    /// Takes in a watermark that was checked.
    pub(crate) fn learn_fold(&mut self, ctx: &mut TentativeContext<'_>, watermark: Watermark) {
        if self.watermarks.learn(watermark) {
            ctx.learnt.push(watermark);
            if self.layout.is_first() {
                ctx.outbox.post_to_all(|| Letter::Watermark(watermark));
            }
            // Requests that wait for a dot of this origin may go on.
            let waits = self.shards.iter().filter(|(_, shard)| !shard.waiting.is_empty());
            ctx.dirty.extend(waits.map(|(id, _)| *id));
        }
    }

    /// This node's watermark, for its announcements.
    pub(crate) fn own_fold(&self) -> Option<Watermark> {
        Some(self.watermark(self.progress().1)).filter(|watermark| watermark.number > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: GroupId = GroupId(1);

    #[test]
    fn only_a_durable_prefix_counts_as_resolved() {
        let mut own = OwnFold::default();
        (1..=3).for_each(|number| own.took(number));
        own.durable(SHARD, 2);
        own.durable(GroupId(2), 3);
        own.decided(SHARD, 2, Timestamp(20));
        assert_eq!(own.shards, BTreeMap::from([(GroupId(2), 3)]));
        own.decided(GroupId(2), 3, Timestamp(30));
        assert_eq!(own.resolved(3), 0, "the first is undecided");
        own.decided(SHARD, 1, Timestamp(25));
        assert_eq!((own.resolved(3), own.latest()), (3, Timestamp(30)));
        own.took(7);
        assert_eq!(own.resolved(3), 3, "after a crash, 4 to 6 may still be used");
    }
}
