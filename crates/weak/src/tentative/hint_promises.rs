//! Collects the promise that lets a shard forget the request IDs that it keeps for hints.
//!
//! A node that takes a hint has no state of the shard, so it cannot know whether the hint's request
//! ID was used before. A client sends all attempts within the retention time. So a node without a
//! replica promises that time before its clock, or before its oldest hint. A replica takes no
//! hints, and promises its clock. The promise is not journaled, because a clock never goes back
//! that far.

use super::{Tentative, TentativeContext};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use shard::origin_filters::earliest_attempt;
use std::time::Duration;
use worker::resend_timer::ResendTimer;

/// The time between two requests to all members.
const INTERVAL: Duration = Duration::from_secs(5);

/// The members' promises for one shard, at its leader.
#[derive(Debug, Default)]
pub(super) struct HintPromises {
    promises: SmallMap<NodeId, Timestamp>,
    query: ResendTimer,
}

impl HintPromises {
    /// The promise of all members.
    pub(super) fn lowest(&self, routing: &Routing) -> Timestamp {
        let of = |node| self.promises.get(node).copied().unwrap_or_default();
        routing.members().keys().map(of).min().unwrap_or_default()
    }
}

impl Tentative {
    /// At the leader, periodically requests promises while the shard keeps request IDs for hints.
    pub(super) fn collect_hint_promises(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let (Some((machine, _)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id)) else {
            return;
        };
        let collected = &mut shard.hint_promises;
        if machine.filters.waits_for_hints() && collected.query.poll(ctx.now.mono, INTERVAL) {
            collected.promises.retain(|node, _| ctx.routing.members().contains_key(node));
            for node in ctx.routing.members().keys() {
                ctx.outbox.send(*node, Message::HintPromiseWanted { group: id });
            }
        }
    }

    /// Handles a leader's request.
    pub fn hint_promise_wanted(&self, ctx: &mut TentativeContext<'_>, from: NodeId, id: GroupId) {
        let now = ctx.clock.peek(ctx.now.wall_ms);
        let future =
            if ctx.routing.replicas(id).contains(&ctx.outbox.me()) { now } else { earliest_attempt(now) };
        let promise = self.hints.oldest(id).map_or(future, |hint| earliest_attempt(hint.time).min(future));
        if ctx.time.is_known() {
            ctx.outbox.send(from, Message::HintPromise { group: id, promise });
        }
    }

    /// Handles a member's promise.
    pub fn hint_promised(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        promise: Timestamp,
    ) {
        let (Some((machine, leader_state)), Some(shard)) = (ctx.groups.led(id), self.shards.get_mut(&id))
        else {
            return;
        };
        let before = shard.hint_promises.lowest(ctx.routing);
        shard.hint_promises.promises.insert(from, promise);
        let lowest = shard.hint_promises.lowest(ctx.routing);
        if lowest > before && machine.filters.would_release_for_hints(lowest) {
            leader_state.propose_promises(Vec::new(), lowest, Vec::new());
            ctx.dirty.insert(id);
        }
    }
}
