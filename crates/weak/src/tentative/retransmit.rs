//! Detects lost messages about tentative writes. `streams` resends the writes.
//!
//! * A replica that lacks earlier writes reports how far it has them (`TentativeWanted`).
//! * If the oldest unresolved write of an origin makes no progress, its custodian *probes* the
//!   other replicas: it sends a message without writes, which a replica that lacks some reports as
//!   a gap.
//! * A custodian forwards another origin's writes only while that origin is silent, or has long
//!   failed to get them resolved.
//! * An origin also probes a replica whose acknowledgement a reply waits for.
//! * A leader that cannot hold a write gets it for proposal only (`ProposeTentative`).
//!
//! Every message here can be duplicated. Receivers compare numbers, the leader enforces predecessor
//! order, and the state machine resolves each number once.

use super::streams::StreamId;
use super::{Shard, Tentative, TentativeContext};
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::ids::{GroupId, NodeId, Term};
use proto::limits::MAX_BUSY_MS;
use proto::log::tentative::{Origin, Watermark};
use proto::peer::Message;
use proto::time::Mono;
use std::time::Duration;
use worker::disk::JOURNAL;
use worker::network::{Outbox, ResendTimer};

/// After this many timeouts without progress, a custodian no longer relies on a live origin. That
/// node may have lost the writes with its data directory.
const TIMEOUTS_BEFORE_FORWARDING: u32 = 4;
/// About how many bytes of writes a leader gets at once for proposal only.
const PROPOSAL_BYTES: usize = 256 * 1024;

/// The oldest unresolved write of one origin in one shard.
#[derive(Debug)]
pub(super) struct Oldest {
    number: u64,
    leader: Option<(Term, NodeId)>,
    /// Since when it has been the oldest under that leader, and no part of a backlog has arrived.
    since: Mono,
    probe: ResendTimer,
    /// When it was last sent for proposal only.
    submitted_at: Option<Mono>,
}

impl Shard {
    /// Records that a write of an origin's backlog has arrived. The other replicas are getting it
    /// too, even if this replica's log is too far behind to show that.
    pub(super) fn note_backlog(&mut self, origin: Origin, now: Mono) {
        if let Some(oldest) = self.oldest.get_mut(&origin) {
            oldest.since = now;
        }
    }

    /// Whether this node sends the writes of `origin` to replicas that lack them.
    pub(super) fn forwards(&self, origin: Origin, now: Mono, outbox: &Outbox) -> bool {
        let timeout = TIMEOUTS_BEFORE_FORWARDING * outbox.round_trips().request_timeout(origin.node);
        origin.node == outbox.me()
            || !outbox.is_prompt(origin.node)
            || self.oldest.get(&origin).is_some_and(|oldest| now - oldest.since >= timeout)
    }
}

impl Tentative {
    /// Handles a new link: both sides exchange which writes they are missing.
    pub fn link_up(&mut self, ctx: &mut TentativeContext<'_>, node: NodeId) {
        self.relinked_at = ctx.facts.now.mono;
        let shared = self.shards.keys().copied().filter(|id| ctx.facts.routing.replicas(*id).contains(&node));
        for id in shared.collect::<Vec<_>>() {
            self.report_missing(ctx, node, id);
            self.wake_streams(ctx, id);
        }
        let watermarks: Vec<Watermark> = self.watermarks.newest().collect();
        if !watermarks.is_empty() {
            ctx.outbox.send(node, Message::Watermark { watermarks });
        }
        self.resend_hints(ctx);
        for shard in self.shards.values_mut() {
            shard.informant = Default::default();
        }
    }

    /// Handles the loss of the frames to a node. It gets this origin's unacknowledged writes again.
    pub fn link_broke(&mut self, node: NodeId, now: Mono) {
        self.relinked_at = now;
        self.streams.link_broke(node, |id| {
            if id.origin != self.origin {
                return None;
            }
            let shard = self.shards.get(&id.group)?;
            Some(shard.holdings.acknowledged(node))
        });
        self.hints.link_broke(node);
    }

    /// Runs retransmissions and periodic maintenance. Called once per tick.
    pub fn tick(&mut self, ctx: &mut TentativeContext<'_>) {
        let now = ctx.facts.now.mono;
        self.streams.tick(ctx.outbox, |id| {
            ctx.facts.routing.replicas(id.group).contains(&id.peer)
                && self.shards.get(&id.group).is_some_and(|shard| shard.holdings.holds(id.origin))
        });
        let ids: Vec<GroupId> = self.shards.keys().copied().collect();
        self.tick_holdings(ctx, &ids);
        for id in ids {
            self.collect_floor(ctx, id);
            self.inform_hint_origins(ctx, id);
            self.collect_hint_promises(ctx, id);
            self.close_lost_origins(ctx, id);
            self.drop_overdue(ctx, id);
            self.wake_streams(ctx, id);
            self.propose_unresolved(ctx, id);
            self.probe_overdue(ctx, id);
            let shard = &self.shards[&id];
            if (!shard.waiting.is_empty() || ctx.groups.has_reads_with_dots(id)) && shard.query.is_due(now) {
                self.request_missing(ctx, id);
            }
        }
        self.request_acknowledgements(ctx);
        self.delayed_replies.release(ctx.outbox, now, self.watermarks.newest_of(self.origin));
        self.query_left_behind(ctx);
        self.complete_watermarks(ctx);
        if std::mem::take(&mut self.owes_numbers) {
            self.keep_numbers(ctx);
        }
        self.resend_hints(ctx);
        let snapshots = &ctx.snapshots;
        let outgrown = ctx.log.bytes_since_snapshot(JOURNAL) > ctx.facts.config.snapshot_min_log_bytes;
        self.tidy(ctx.log, ctx.memory.workers(), ctx.facts.takes_entries(), outgrown, |group| {
            snapshots.durable(group)
        });
    }

    /// Probes the replicas of a shard for each origin whose oldest write makes no progress.
    fn probe_overdue(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.facts.now.mono;
        let me = ctx.outbox.me();
        let shard = self.shards.get_mut(&id).expect("the caller checked that the shard exists");
        shard.oldest.retain(|origin, _| shard.holdings.holds(*origin));
        if shard.holdings.is_empty() {
            return;
        }
        // The timers start again when a silent leader returns.
        let leader = ctx.facts.routing.group_leader(id).filter(|(_, node)| ctx.outbox.may_hand_to(*node));
        let timeout = ctx.outbox.round_trips().request_timeout(leader.map_or(me, |(_, node)| node));
        // Such a leader counts the arrivals of a write to find its predecessors lost
        // (`lost_writes`).
        let may_be_recovered =
            ctx.groups.shard(id).is_none_or(|machine| machine.rebuilds().was_force_recovered());
        for (origin, number) in shard
            .holdings
            .oldest()
            .map(|held| (held.operation.dot.origin, held.operation.dot.number))
            .collect::<Vec<_>>()
        {
            if shard.oldest.get(&origin).is_none_or(|known| (known.number, known.leader) != (number, leader))
            {
                let probe = ResendTimer::started(now, timeout);
                shard.oldest.insert(origin, Oldest { number, leader, since: now, probe, submitted_at: None });
            }
            let forwards = may_be_recovered || shard.forwards(origin, now, ctx.outbox);
            if !forwards {
                continue;
            }
            let Some(oldest) = shard.oldest.get_mut(&origin) else { continue };
            oldest.probe.shorten_to(timeout);
            if !oldest.probe.is_due(now) {
                continue;
            }
            if may_be_recovered {
                oldest.probe.start(now, timeout);
            } else {
                oldest.probe.back_off(now, timeout);
            }
            for &peer in ctx.facts.routing.replicas(id).iter().filter(|peer| **peer != me) {
                let sent = if origin == self.origin {
                    self.streams.sent(StreamId { peer, origin, group: id })
                } else {
                    None
                };
                ctx.outbox
                    .send(peer, probe(id, origin, sent.unwrap_or_else(|| shard.holdings.covered(origin))));
            }
            let Some((_, leader)) = leader else { continue };
            let cannot_hold = may_be_recovered
                || !ctx.facts.routing.replicas(id).contains(&leader)
                || self.streams.is_refused(StreamId { peer: leader, origin, group: id });
            if cannot_hold
                && oldest.submitted_at.is_none_or(|at| ctx.outbox.has_delivered(leader, at))
                && ctx.outbox.bulk_room(leader) > 0
            {
                oldest.submitted_at = Some(now);
                let operations = shard.holdings.after(origin, 0, PROPOSAL_BYTES);
                ctx.outbox.send_bulk(leader, Message::ProposeTentative { group: id, operations });
            }
        }
    }

    /// Probes the replicas whose acknowledgement a reply waits for. One that holds or has applied
    /// the write acknowledges it again. Drops the replies that no client waits for any more.
    fn request_acknowledgements(&mut self, ctx: &mut TentativeContext<'_>) {
        // Coordinators extend their deadlines while a node is busy.
        let is_awaited = |deadline: Mono| ctx.facts.now.mono - deadline <= Duration::from_millis(MAX_BUSY_MS);
        self.pending_replies.retain(|waiting| waiting.required_replicas <= 1 || is_awaited(waiting.deadline));
        let mut awaited: SmallMap<GroupId, u64> = SmallMap::new();
        for waiting in self.pending_replies.iter().filter(|waiting| waiting.required_replicas > 1) {
            if waiting.number <= self.durable {
                awaited.entry(waiting.group).or_insert(waiting.number);
            }
        }
        let now = ctx.facts.now.mono;
        let me = ctx.outbox.me();
        let timeout = ctx.outbox.round_trips().broadcast_timeout();
        if awaited.is_empty() {
            return self.acknowledgement_query.start(now, timeout);
        }
        if !self.acknowledgement_query.poll(now, timeout) {
            return;
        }
        for (id, number) in awaited {
            let Some(shard) = self.shards.get(&id) else { continue };
            for &peer in ctx.facts.routing.replicas(id).iter().filter(|peer| **peer != me) {
                if shard.holdings.acknowledged(peer) < number {
                    reached(Mark::AcknowledgementsAskedForAgain);
                    ctx.outbox.send(peer, probe(id, self.origin, number));
                }
            }
        }
    }

    /// Tells a replica up to which numbers this node has the writes of a shard.
    pub(super) fn report_missing(&self, ctx: &mut TentativeContext<'_>, to: NodeId, id: GroupId) {
        let Some(shard) = self.shards.get(&id) else { return };
        let mut covered = shard.holdings.all_reached();
        if let Some(machine) = ctx.groups.shard(id) {
            covered.join(machine.resolved());
        }
        ctx.outbox.send(to, Message::TentativeWanted { group: id, covered });
    }

    /// Requests the missing dependencies of waiting requests: a later safe time from the leader,
    /// and writes from the other replicas.
    pub(super) fn request_missing(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let now = ctx.facts.now.mono;
        let me = ctx.outbox.me();
        let lacks_for_strong_reads = ctx.groups.has_reads_with_dots(id);
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let (wanted, lacks) = shard.waiting.wants();
        shard.query.start(now, ctx.outbox.round_trips().broadcast_timeout());
        if lacks || lacks_for_strong_reads {
            for &peer in ctx.facts.routing.replicas(id).iter().filter(|peer| **peer != me) {
                self.report_missing(ctx, peer, id);
            }
        }
        let is_behind = ctx.groups.shard(id).is_some_and(|machine| wanted > machine.safe_time());
        if !is_behind {
            return;
        }
        let Some(view) = ctx.groups.view(id) else { return };
        if view.serves {
            ctx.want_time(id, wanted);
        } else if view.leader.0 != 0 && !view.leads {
            ctx.outbox.send(view.leader.node(), Message::TimeWanted { group: id, at: wanted });
        }
    }
}

/// A message that claims nothing. Its receiver acknowledges the writes of `origin` if it has them
/// up to `number`, and reports a gap otherwise.
fn probe(group: GroupId, origin: Origin, number: u64) -> Message {
    Message::ReplicateTentative { group, origin, after: number, operations: Vec::new(), covered: number }
}
