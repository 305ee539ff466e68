//! What this node holds of shards whose replica here is gone.
//!
//! A replica that moves away takes only committed state with it. The unresolved tentative writes
//! stay in this node's journal, those of other origins too, until the shard's leader says that they
//! are resolved. Meanwhile this node proposes them again and again (`repeat`), as any holder does.
//!
//! The shard goes on listing this node's origin (`state_machine::origins`), so its gc floor waits
//! for it. When nothing is left here, the origin leaves the list by its own word.
//!
//! Invariants:
//! * A number of this origin is never used again: the newest one is in the journal before a replica
//!   whose state had it is gone.
//! * This origin's watermark is not earlier than the time by which the leader had resolved its
//!   writes.
//!
//! Not here: when a replica goes (`core::members::membership`).

use super::journal::Kept;
use super::{Tentative, TentativeContext};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId};
use proto::peer::Message;
use proto::tentative::{Dots, Origin};
use std::time::Duration;

/// How often this node asks what has become of the writes that it holds.
const ASK_AGAIN: Duration = Duration::from_millis(200);

impl Tentative {
    /// The replica of a shard here is gone.
    pub(crate) fn replica_gone(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        shard.hinters.clear();
        if ctx.config.planted.is(Planted::OutboxGoesWithReplica) {
            self.shards.remove(&id);
            self.own.forget_undecided();
        }
        self.journal.release(id);
        self.keep_numbers(ctx);
    }

    /// Writes down what this node could otherwise only learn from the states of its shards.
    pub(super) fn keep_numbers(&mut self, ctx: &mut TentativeContext<'_>) {
        if ctx.config.planted.is(Planted::NumbersForgotten) {
            return;
        }
        let kept = Kept::Numbers { newest: self.newest, resolved_by: self.own.latest() };
        self.journal.push(ctx.log, &kept);
    }

    /// Asks the leaders of the shards that have left something behind here. Called once a tick.
    pub(super) fn ask_about_left_behind(&mut self, ctx: &mut TentativeContext<'_>) {
        let (now, origin) = (ctx.now.mono, self.origin);
        for (id, shard) in self.shards.iter_mut() {
            let is_left = ctx.groups.shard(*id).is_none() && !ctx.rebuilding.contains(*id);
            if !is_left || now - shard.asked < ASK_AGAIN {
                continue;
            }
            shard.asked = now;
            let leaves_early = ctx.config.planted.is(Planted::LeavesWithReplica);
            let since = shard.listed.filter(|_| leaves_early || shard.holdings.is_empty());
            if let Some((_, leader)) = ctx.routing.group_leader(*id) {
                ctx.outbox.send(leader, Message::OriginLeaving { group: *id, origin, since });
            }
        }
    }

    /// A node without a replica of this shard asks its leader which writes are resolved, or its
    /// origin leaves the list.
    pub(crate) fn origin_leaving(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        origin: Origin,
        since: Option<Timestamp>,
    ) {
        let Some((machine, leader_state)) = ctx.groups.led(id) else { return };
        let listed = machine.origins.get(origin).map(|listing| listing.since.unwrap_or_default());
        if origin.node != from {
            return;
        }
        let is_old_taken = ctx.config.planted.is(Planted::OldWordUnlists) && listed.is_some();
        let since = if is_old_taken && since.is_some() { listed } else { since };
        if since.is_some() && since == listed {
            leader_state.propose_left(origin, since.unwrap_or_default());
            ctx.dirty.insert(id);
        }
        let (resolved, at) = (machine.arbitration.marks().clone(), machine.state.last());
        ctx.outbox.send(from, Message::OriginState { group: id, origin, resolved, at, since: listed });
    }

    /// The leader of a shard says which writes are resolved, and since when it lists this origin.
    pub(crate) fn left_behind(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        id: GroupId,
        (origin, listed): (Origin, Option<Timestamp>),
        resolved: &Dots,
        at: Timestamp,
    ) {
        // A replica that was born here meanwhile knows more.
        if origin != self.origin || ctx.groups.shard(id).is_some() || ctx.rebuilding.contains(id) {
            return;
        }
        let Some(shard) = self.shards.get_mut(&id) else { return };
        shard.listed = listed;
        let is_over = listed.is_none() && shard.holdings.is_empty();
        let at = if ctx.config.planted.is(Planted::FoldWithoutTime) { Timestamp::ZERO } else { at };
        if self.prune(id, resolved, at, LogIndex(0)) {
            reached(Mark::LeftBehindResolved);
            self.journal.release(id);
            self.keep_numbers(ctx);
        }
        if is_over {
            reached(Mark::OriginLeft);
            self.shards.remove(&id);
        }
    }
}
