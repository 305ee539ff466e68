//! Delays the reply to a causal write that a distant coordinator has forwarded.
//!
//! The reply makes its session depend on all writes of this origin so far. If it overtook some of
//! them and this node then failed, no replica could serve that session until the node returned. So
//! it waits until they are resolved, or have had time to reach the other replicas. A failure before
//! that loses only the reply.
//!
//! The clients of this node and of its region peers never wait, because they rely on it anyway.
//!
//! Invariant: a delay ends in time for the request's deadline.

use super::{PendingReply, TentativeContext, WeakRequest};
use crate::limits::MAX_DELAYED_REPLIES;
use proto::ids::GroupId;
use proto::time::Mono;
use worker::network::Outbox;

/// The replies that are ready apart from this delay, each with its end.
#[derive(Debug, Default)]
pub(super) struct DelayedReplies(Vec<(Mono, PendingReply)>);

impl DelayedReplies {
    /// Whether the reply to this write needs a delay.
    pub(super) fn is_needed(ctx: &TentativeContext<'_>, id: GroupId, request: &WeakRequest) -> bool {
        request.session.is_some()
            && !ctx.stable.serves(request.coordinator.node())
            && !ctx.outbox.is_cut_off_from(&ctx.facts.routing, id)
    }

    /// Sends a reply, now or after its delay. This origin's writes are resolved up to `resolved`.
    pub(super) fn send(&mut self, ctx: &mut TentativeContext<'_>, reply: PendingReply, resolved: u64) {
        if reply.needs_delay && reply.number > resolved && self.0.len() < MAX_DELAYED_REPLIES {
            let now = ctx.facts.now.mono;
            let round_trips = ctx.outbox.round_trips();
            let margin = round_trips.reply_timeout(reply.coordinator.node()) + ctx.facts.config.tick;
            if let Some(spare) = (reply.deadline - now).checked_sub(margin) {
                return self.0.push((now + round_trips.broadcast_timeout().min(spare / 2), reply));
            }
        }
        ctx.outbox.answer(reply.coordinator, reply.answer);
    }

    /// Sends the replies whose delay has ended.
    pub(super) fn release(&mut self, outbox: &mut Outbox, now: Mono, resolved: u64) {
        for (_, reply) in self.0.extract_if(.., |(until, reply)| *until <= now || reply.number <= resolved) {
            outbox.answer(reply.coordinator, reply.answer);
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}
