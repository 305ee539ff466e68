//! Proposes tentative writes at the leader.
//!
//! A write must follow the writes that its origin held, which arrive on other links and sometimes
//! later. The leader therefore proposes from the writes that it holds itself, cycling through the
//! origins until none has a write that can be next. A write that arrived early need not be sent
//! again.
//!
//! The leader's own writes wait until it has sent them to a quorum, so that no append overtakes an
//! earlier write of this origin in another shard.
//!
//! `replicate` and `retransmit` deliver the writes to the leader.

use super::lost_writes::Present;
use super::replicate::{invalid_write_message, is_valid};
use super::value_copies::{LaterWrites, Proposer};
use super::{Shard, Tentative, TentativeContext};
use group::UnresolvedWrites;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::wire::SharedOperation;

impl Tentative {
    /// If this node leads the shard, proposes every held write whose predecessors are proposed.
    pub(super) fn propose_unresolved(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let Some(shard) = self.shards.get_mut(&id).filter(|shard| !shard.holdings.is_empty()) else { return };
        shard.copies.follow_snapshots(|node| ctx.groups.needs_snapshot(id, node));
        let unsent = self.first_unsent_to_quorum(ctx, id);
        let (Some((machine, leader_state)), Some(Shard { holdings, kept, copies, .. })) =
            (ctx.groups.led(id), self.shards.get_mut(&id))
        else {
            return;
        };
        let holdings = &*holdings;
        let resolved = machine.resolved();
        let wall_ms = ctx.facts.now.wall_ms;
        let own = self.origin;
        let replicas = ctx.facts.routing.replicas(id);
        let at = ctx.clock.peek(wall_ms);
        let mut proposer = Proposer {
            group: id,
            machine,
            holdings,
            kept,
            own,
            replicas,
            outbox: ctx.outbox,
            now: ctx.facts.now.mono,
            at,
        };
        let mut moved = true;
        while std::mem::take(&mut moved) {
            for origin in holdings.origins() {
                while let Some(held) = holdings.next(origin, leader_state.newest_tentative(origin, resolved))
                    // A write of another origin was durable there before it was sent.
                    && (origin != own || held.is_durable && held.operation.dot.number < unsent)
                    && leader_state.takes_tentative(&held.operation, resolved)
                    && ctx.clock.merge_reported(held.operation.dep_hlc, wall_ms)
                    && let Some(operation) = copies.complete(&mut proposer, holdings.current(&held.operation), &mut || {
                        Box::new(holdings.following(held.operation.dot))
                    })
                    && let Some(time) = ctx.clock.admit_operation(operation.time, wall_ms)
                {
                    leader_state.accept_tentative(with_time(operation, time), resolved);
                    ctx.dirty.insert(id);
                    moved = true;
                }
            }
        }
    }

    /// The number of this origin's first write in a shard that too few followers were sent. One
    /// that lags does not count, because it could not get the entry, nor any that clients wait for
    /// behind it.
    fn first_unsent_to_quorum(&self, ctx: &TentativeContext<'_>, id: GroupId) -> u64 {
        if !self.streams.has_ready() {
            return u64::MAX;
        }
        let replicas = ctx.facts.routing.replicas(id);
        let first_unsent = |peer: &NodeId| {
            if ctx.groups.was_sent_all_entries(id, *peer) {
                self.first_unsent(*peer, id).map_or(u64::MAX, |dot| dot.number)
            } else {
                0
            }
        };
        let peers =
            replicas.iter().filter(|peer| **peer != ctx.outbox.me() && ctx.outbox.may_hand_to(**peer));
        let mut firsts: Vec<u64> = peers.map(first_unsent).collect();
        firsts.sort_unstable();
        firsts
            .into_iter()
            .rev()
            .take(ctx.facts.routing.committed_copies(id).saturating_sub(1))
            .min()
            .unwrap_or(u64::MAX)
    }

    /// Handles writes that another node sent for proposal. Proposes them if this node leads the
    /// shard.
    pub(super) fn submitted(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        operations: Vec<SharedOperation>,
    ) {
        let (Some((machine, leader_state)), Some(Shard { holdings, kept, copies, too_early, .. })) =
            (ctx.groups.led(id), self.shards.get_mut(&id))
        else {
            return;
        };
        let resolved = machine.resolved();
        let mut too_early = machine.rebuilds().was_force_recovered().then_some(too_early);
        let is_all_there =
            too_early.is_some() && ctx.facts.routing.members().keys().all(|node| ctx.outbox.reaches(*node));
        let own = self.origin;
        let replicas = ctx.facts.routing.replicas(id);
        let at = ctx.clock.peek(ctx.facts.now.wall_ms);
        let mut proposer = Proposer {
            group: id,
            machine,
            holdings,
            kept,
            own,
            replicas,
            outbox: ctx.outbox,
            now: ctx.facts.now.mono,
            at,
        };
        for (place, operation) in operations.iter().cloned().enumerate() {
            if !is_valid(&operation, id, &ctx.facts.routing) {
                return ctx.reject(from, invalid_write_message(id));
            }
            if !ctx.clock.merge_reported(operation.dep_hlc, ctx.facts.now.wall_ms) {
                return; // the sender repeats it
            }
            let Some(time) = ctx.clock.admit_operation(operation.time, ctx.facts.now.wall_ms) else { break };
            let mut operation = with_time(operation, time);
            if let Some(too_early) = &mut too_early {
                too_early.record_arrival(
                    operation.edit(),
                    place == 0,
                    &Present {
                        leader_state,
                        resolved,
                        is_all_there,
                        is_alone: ctx.facts.routing.members().len() == 1,
                    },
                );
            }
            if leader_state.takes_tentative(&operation, resolved) {
                let later = &mut || -> LaterWrites<'_> {
                    Box::new(
                        operations[place + 1..]
                            .iter()
                            .filter(|it| is_valid(it, id, &ctx.facts.routing))
                            .cloned(),
                    )
                };
                let Some(completed) = copies.complete(&mut proposer, operation, later) else { break };
                operation = completed;
            }
            leader_state.accept_tentative(operation, resolved);
        }
        ctx.dirty.insert(id);
        self.propose_unresolved(ctx, id);
    }
}

/// The write with the time that the leader's clock has admitted, which is nearly always its own.
fn with_time(mut operation: SharedOperation, time: Timestamp) -> SharedOperation {
    if operation.time != time {
        let operation = operation.edit();
        operation.time = time;
        // The new time does not tell how long the write was in transit.
        operation.heard.is_live = false;
    }
    operation
}
