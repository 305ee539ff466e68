//! Detects lost messages about tentative writes and resends them.
//!
//! * A replica that lacks earlier writes requests them (`TentativeWanted`).
//! * An origin resends its writes to a peer that has not acknowledged them.
//! * If they were resolved in the meantime, the origin requests again the acknowledgements that a
//!   reply waits for.
//! * Any other holder sends long-unresolved writes to the other replicas and the leader, because
//!   their origin may be partitioned.
//!
//! Every message here can be duplicated. Receivers compare numbers, the leader enforces predecessor
//! order, and the state machine resolves each number once.

use super::replicate::{MESSAGE_BYTES, held};
use super::weak_requests::QUERY_INTERVAL;
use super::{JOURNAL, Tentative, TentativeContext};
use crate::marks::{Mark, reached};
use proto::ids::{GroupId, NodeId};
use proto::peer::Message;
use proto::tentative::{Dot, Dots, Origin, Watermark};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long an origin waits before resending unresolved writes to the leader and to peers that have
/// not acknowledged them.
pub(super) const OWN_RESEND_INTERVAL: Duration = Duration::from_millis(100);
/// The same delay for any other holder.
const RELAY_RESEND_INTERVAL: Duration = Duration::from_millis(300);

impl Tentative {
    /// Handles a new link: both sides exchange which writes they are missing.
    pub(crate) fn link_up(&mut self, ctx: &mut TentativeContext<'_>, node: NodeId) {
        for (id, shard) in self.shards.iter_mut() {
            if ctx.routing.replicas(*id).contains(&node) {
                shard.sent.insert(node, shard.holdings.acknowledged(node));
                let covered = shard.holdings.all_covered();
                ctx.outbox.send(node, Message::TentativeWanted { group: *id, covered });
            }
        }
        let watermarks: Vec<Watermark> = self.watermarks.newest().collect();
        if !watermarks.is_empty() {
            ctx.outbox.send(node, Message::Watermark { watermarks });
        }
        self.resend_hints(ctx);
    }

    /// Runs retransmissions and periodic maintenance. Called once per tick.
    pub(crate) fn tick(&mut self, ctx: &mut TentativeContext<'_>) {
        let now = ctx.now.mono;
        let ids: Vec<GroupId> = self.shards.keys().copied().collect();
        for id in ids {
            self.collect_floor(ctx, id);
            self.close_lost_origins(ctx, id);
            self.drop_overdue(ctx, id);
            self.propose_held(ctx, id);
            self.resend_overdue(ctx, id);
            let shard = &self.shards[&id];
            if (!shard.waiting.is_empty() || ctx.groups.has_reads_with_dots(id))
                && now - shard.asked >= QUERY_INTERVAL
            {
                self.request_missing(ctx, id);
            }
        }
        self.request_acknowledgements(ctx);
        self.query_left_behind(ctx);
        self.complete_watermarks(ctx);
        if std::mem::take(&mut self.owes_numbers) {
            self.keep_numbers(ctx);
        }
        self.resend_hints(ctx);
        let snapshots = &ctx.snapshots;
        let outgrown = ctx.log.bytes_since_snapshot(JOURNAL) > ctx.config.snapshot_min_log_bytes;
        self.tidy(ctx.log, ctx.takes_entries, outgrown, |group| snapshots.durable(group));
    }

    /// Sends writes that have long been unresolved to the leader and to the other replicas again.
    fn resend_overdue(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let (now, own) = (ctx.now.mono, self.origin);
        let shard = self.shards.get_mut(&id).expect("the caller checked that the shard exists");
        if now - shard.sent_to_leader_at < OWN_RESEND_INTERVAL || shard.holdings.is_empty() {
            return;
        }
        shard.sent_to_leader_at = now;
        let resend_interval =
            |origin: Origin| if origin == own { OWN_RESEND_INTERVAL } else { RELAY_RESEND_INTERVAL };
        let waiting = shard.holdings.waiting();
        let old: Vec<Origin> = waiting
            .filter(|(origin, since)| now - *since >= resend_interval(*origin))
            .map(|(origin, _)| origin)
            .collect();
        for origin in old {
            self.send_to_leader(ctx, id, origin, false);
            self.repeat(ctx, id, origin);
        }
    }

    /// Sends the unresolved writes of one origin to the other replicas again.
    fn repeat(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId, origin: Origin) {
        let (own, me) = (self.own(), ctx.outbox.me());
        if origin == own.origin {
            let shard = self.shards.get_mut(&id).expect("the caller checked that the shard exists");
            for (peer, sent) in &mut shard.sent {
                *sent = shard.holdings.acknowledged(*peer);
            }
            return self.send_to_replicas(ctx, id);
        }
        let shard = &self.shards[&id];
        let dot = Dot { origin, number: shard.holdings.covered(origin) };
        for &peer in ctx.routing.replicas(id).iter().filter(|peer| **peer != me && **peer != origin.node) {
            if ctx.outbox.reaches(peer) {
                let operations = shard.holdings.after(origin, 0, MESSAGE_BYTES);
                if !operations.is_empty() {
                    reached(Mark::PassedOnForAnother);
                    ctx.outbox.send(peer, held(id, dot, operations, &shard.holdings, &Dots::NONE));
                }
            }
        }
    }

    /// Requests lost acknowledgements that a reply waits for.
    ///
    /// No node resends a resolved write. But a replica that has applied or holds the write
    /// acknowledges it when it receives this origin's newest number again.
    fn request_acknowledgements(&mut self, ctx: &mut TentativeContext<'_>) {
        let (own, me) = (self.own(), ctx.outbox.me());
        let mut resolved: BTreeMap<GroupId, u64> = BTreeMap::new();
        for waiting in self.pending_replies.iter().filter(|waiting| waiting.required_replicas > 1) {
            let dot = Dot { number: waiting.number, ..own };
            let shard = self.shards.get(&waiting.group);
            if shard.is_some_and(|shard| shard.holdings.get(dot).is_none()) {
                let newest = resolved.entry(waiting.group).or_default();
                *newest = dot.number.max(*newest);
            }
        }
        for (id, number) in resolved {
            let shard = &self.shards[&id];
            let Some(machine) = ctx.groups.shard(id) else { continue };
            let told = held(id, own, Vec::new(), &shard.holdings, machine.arbitration.marks());
            for &peer in ctx.routing.replicas(id).iter().filter(|peer| **peer != me) {
                if shard.holdings.acknowledged(peer) < number {
                    reached(Mark::CopiesAskedForAgain);
                    ctx.outbox.send(peer, told.clone());
                }
            }
        }
    }

    /// Requests the missing dependencies of waiting requests: a later safe time from the leader,
    /// and writes from the other replicas.
    pub(super) fn request_missing(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let (now, me) = (ctx.now.mono, ctx.outbox.me());
        let lacks_for_strong_reads = ctx.groups.has_reads_with_dots(id);
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let (wanted, lacks) = shard.waiting.wants();
        let lacks = lacks || lacks_for_strong_reads;
        shard.asked = now;
        if lacks {
            let covered = shard.holdings.all_covered();
            for &peer in ctx.routing.replicas(id).iter().filter(|peer| **peer != me) {
                ctx.outbox.send(peer, Message::TentativeWanted { group: id, covered: covered.clone() });
            }
        }
        let is_behind = ctx.groups.shard(id).is_some_and(|machine| wanted > machine.safe_time());
        let Some(view) = ctx.groups.view(id).filter(|_| is_behind) else { return };
        if view.serves {
            ctx.want_time(id, wanted);
        } else if view.leader.0 != 0 && !view.leads {
            ctx.outbox.send(view.leader.node(), Message::TimeWanted { group: id, at: wanted });
        }
    }
}
