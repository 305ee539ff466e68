//! Brings the copies of expired values to the leader.
//!
//! Nearly all writes find their value in the log. Before the leader proposes a write, it checks
//! whether the log would need a copy. If so, and it has none itself, that origin's writes wait
//! while it asks the origin, for this write and for later ones.
//!
//! The origin replies once its replica has caught up, so that the copy has what the other nodes did
//! to the value before it expired. A snapshot would not bring that, so the leader does not let it
//! wait for one.
//!
//! If the origin is silent, the leader asks the other replicas. It cannot wait for long, because
//! other origins' writes follow this one. So an origin sends a *spare copy* of a small expired
//! value along with the write, and the leader finally proposes that, or none. If it did not foresee
//! the need, the log refuses the entry, and it tries again.

use super::kept_values::KeptValues;
use super::unresolved::Unresolved;
use super::{Shard, Tentative, TentativeContext};
use crate::limits::{MAX_COPIES_WANTED, MAX_COPY_BYTES, MAX_SPARE_COPY_BYTES, SPARE_COPY_FRAMING_BYTES};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use maps::SmallMap;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::log::lifetime::{Lifetime, Supplied, ValueCopy};
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use proto::ops::single_key;
use proto::peer::Message;
use proto::time::Mono;
use proto::wire::SharedOperation;
use shard::ShardMachine;
use shard::arbitration::{Forecast, forecast};
use std::collections::BTreeMap;
use std::time::Duration;
use storage::state::{Item, encode_item, for_log};
use worker::network::{Outbox, ResendTimer};

/// How many later writes are checked when a request is sent.
const LOOK_AHEAD: usize = 8 * MAX_COPIES_WANTED;
/// A reply ends once its copies have this many bytes.
const REPLY_BYTES: usize = 1024 * 1024;
/// After this many requests while the origin is silent, the writes go ahead.
const TRIES_WITHOUT_ORIGIN: u32 = 2;
/// A write that is sent this long after it was accepted may be slow to arrive. It gets a spare copy
/// if its value expires within `TRANSIT_MS`.
const LATE_MS: u64 = 250;
const TRANSIT_MS: u64 = 1_000;
/// Up to this many writes of a key count as having been in transit when a link broke.
const WRITES_IN_TRANSIT: usize = 16;

/// How long an origin waits for its replica before it replies with the copies that it has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// A leader's request that waits for the origin's replica.
#[derive(Debug)]
pub(super) struct DeferredRequest {
    from: NodeId,
    dots: Vec<Dot>,
    as_of: Timestamp,
    until: Mono,
}

/// A request for the copies of one origin's writes.
#[derive(Debug, Default)]
struct Request {
    dots: Vec<Dot>,
    timer: ResendTimer,
    /// When it was last sent.
    sent_at: Mono,
    tries_without_origin: u32,
    /// Whether the origin should reply without catching up.
    is_urgent: bool,
}

/// The copies that a shard's leader waits for or has received.
#[derive(Debug, Default)]
pub(super) struct ValueCopies {
    requests: SmallMap<Origin, Request>,
    received: BTreeMap<Dot, Supplied>,
}

/// The writes of an origin after the one that the leader is about to propose.
pub(super) type LaterWrites<'a> = Box<dyn Iterator<Item = SharedOperation> + 'a>;

/// What the leader uses to complete a write.
pub(super) struct Proposer<'a> {
    pub(super) group: GroupId,
    pub(super) machine: &'a ShardMachine,
    pub(super) holdings: &'a Unresolved,
    pub(super) kept: &'a KeptValues,
    pub(super) own: Origin,
    pub(super) replicas: &'a [NodeId],
    pub(super) outbox: &'a mut Outbox,
    pub(super) now: Mono,
    /// The time of the next entry.
    pub(super) at: Timestamp,
}

impl Proposer<'_> {
    fn foresees_need(&self, operation: &Operation) -> bool {
        will_need_copy(self.machine, self.holdings, self.at, operation, |earlier| {
            self.holdings.lifetime_of(earlier)
        })
    }
}

/// Whether the log will probably need a copy for an unresolved write at this time. It will not if
/// the write before brings the value back, with the lifetime that the log gets for it.
fn will_need_copy(
    machine: &ShardMachine,
    holdings: &Unresolved,
    at: Timestamp,
    operation: &Operation,
    logged_lifetime: impl Fn(&Operation) -> Lifetime,
) -> bool {
    if operation.has_legacy_lifetime() {
        return false;
    }
    let has_effect = |earlier: &Operation| {
        !earlier.has_legacy_lifetime()
            && forecast(machine, at, earlier, logged_lifetime(earlier)) != Forecast::NoEffect
    };
    forecast(machine, at, operation, operation.lifetime()) == Forecast::NeedsCopy
        && !previous_write(machine, holdings, operation).is_some_and(has_effect)
}

/// The origin's last write of the same key before this one, unless the replica has resolved it.
fn previous_write<'a>(
    machine: &ShardMachine,
    holdings: &'a Unresolved,
    operation: &'a Operation,
) -> Option<&'a Operation> {
    let key = single_key(&operation.write)?;
    let Dot { origin, number } = operation.dot;
    let held = holdings.first_attempts(key, origin, machine.resolved().of(origin), number - 1).next_back()?;
    Some(&held.operation)
}

fn spare_copy(operation: &Operation) -> Option<&Supplied> {
    operation.details.copy.as_ref()
}

impl Shard {
    /// A write of this origin as it is sent to a replica: with a spare copy, if the log may need a
    /// small one. Its stream began after the number `resumed`.
    pub(super) fn with_spare_copy(
        &self,
        ctx: &TentativeContext<'_>,
        id: GroupId,
        resumed: u64,
        operation: SharedOperation,
    ) -> SharedOperation {
        if !operation.may_need_copy(&operation.lifetime()) || ctx.facts.planted().is(Planted::NoSpareCopy) {
            return operation;
        }
        // A replica keeps the first form of a write that it gets. The log may thus have let that
        // expire, although a renewal has moved its lifetime here.
        let logged_lifetime = |earlier: &Operation| {
            if self.may_have_arrived(earlier, resumed) {
                earlier.lifetime()
            } else {
                self.holdings.lifetime_of(earlier)
            }
        };
        let now = ctx.clock.peek(ctx.facts.now.wall_ms);
        let is_late = operation.time.wall_ms() + LATE_MS < ctx.facts.now.wall_ms;
        let arrival = is_late.then(|| Timestamp::from_wall_ms(now.wall_ms() + TRANSIT_MS));
        let needs_copy = |machine: &&ShardMachine| {
            // The value may be alive in this replica, which lacks the write that gave it an expiry.
            let was_ended_at = |at: Timestamp| {
                previous_write(machine, &self.holdings, &operation)
                    .map(logged_lifetime)
                    .is_some_and(|lifetime| lifetime.is_over_at(at.wall_ms()))
            };
            operation.dot.number > machine.resolved().of(operation.dot.origin)
                && std::iter::once(now).chain(arrival).any(|at| {
                    will_need_copy(machine, &self.holdings, at, &operation, logged_lifetime)
                        || was_ended_at(at)
                })
        };
        let machine = ctx.groups.shard(id).filter(needs_copy);
        let copy =
            machine.and_then(|machine| self.kept.copy_to_send(Some(machine), &self.holdings, &operation));
        let key_bytes = single_key(&operation.write).map_or(0, |key| key.len());
        let max_bytes = MAX_SPARE_COPY_BYTES + key_bytes + SPARE_COPY_FRAMING_BYTES;
        match encoded(&operation, copy, max_bytes) {
            Supplied::Nothing => operation,
            copy => with_copy(operation, copy),
        }
    }

    /// Whether a replica may have got a write before its stream began after the number `resumed`.
    /// The writes just after that may have lost only their acknowledgements.
    fn may_have_arrived(&self, write: &Operation, resumed: u64) -> bool {
        let Dot { origin, number } = write.dot;
        let first = self.holdings.next(origin, resumed);
        let is_among_first =
            |key| self.holdings.of_origin(key, origin, resumed, number).nth(WRITES_IN_TRANSIT).is_none();
        first.is_some_and(|first| write.time.wall_ms() <= first.operation.time.wall_ms() + TRANSIT_MS)
            && single_key(&write.write).is_some_and(is_among_first)
    }
}

fn encoded(operation: &Operation, copy: Option<ValueCopy<Item>>, max_bytes: usize) -> Supplied {
    let (Some(key), Some(copy)) = (single_key(&operation.write), copy) else { return Supplied::Nothing };
    // An item in memory is rarely more than four times as large as its encoding.
    let item = (copy.item.heap_bytes() <= 4 * max_bytes).then(|| encode_item(key, &copy.item));
    match item.filter(|item| item.len() <= max_bytes).and_then(for_log) {
        Some(item) => Supplied::Value(Box::new(copy.with_item(item))),
        None => Supplied::Nothing,
    }
}

fn with_copy(mut operation: SharedOperation, copy: Supplied) -> SharedOperation {
    operation.edit().details.copy = Some(copy);
    operation
}

impl ValueCopies {
    /// The write as the leader can propose it. `None` if it must wait for a copy. `later` has the
    /// origin's following writes.
    pub(super) fn complete<'a>(
        &mut self,
        proposer: &mut Proposer<'_>,
        mut operation: SharedOperation,
        later: &mut dyn FnMut() -> LaterWrites<'a>,
    ) -> Option<SharedOperation> {
        let dot = operation.dot;
        let origin = operation.dot.origin;
        if spare_copy(&operation).is_some() {
            operation.edit().details.copy = None;
        }
        if !operation.may_need_copy(&operation.lifetime()) {
            return Some(operation);
        }
        if let Some(copy) = self.received.get(&dot) {
            return Some(with_copy(operation, copy.clone()));
        }
        if !proposer.foresees_need(&operation) {
            return Some(operation);
        }
        if self.requests.get(&origin).is_none_or(|request| !request.dots.contains(&dot)) {
            let copy = proposer.kept.copy_for(Some(proposer.machine), proposer.holdings, &operation);
            let is_found = |copy: &ValueCopy<Item>| {
                operation.found().is_some_and(|it| it.born_ms == copy.item.past.born_ms())
            };
            if origin == proposer.own
                || copy.as_ref().is_some_and(|it| is_found(it) && KeptValues::is_complete(it, &operation))
            {
                let copy = encoded(&operation, copy, MAX_COPY_BYTES);
                return Some(with_copy(operation, copy));
            }
            let is_wanted =
                |it: &SharedOperation| !self.received.contains_key(&it.dot) && proposer.foresees_need(it);
            let later = later().take(LOOK_AHEAD).filter(is_wanted).map(|it| it.dot);
            let dots = std::iter::once(dot).chain(later).take(MAX_COPIES_WANTED).collect();
            self.requests.insert(origin, Request { dots, ..Request::default() });
        }
        self.ask(proposer, origin);
        self.received.get(&dot).map(|copy| with_copy(operation, copy.clone()))
    }

    /// Asks the origins whose replicas turn out to need a snapshot for an immediate reply.
    /// Until they reply, the sessions that have seen their later writes in other shards may wait.
    pub(super) fn follow_snapshots(&mut self, needs_snapshot: impl Fn(NodeId) -> bool) {
        for (origin, request) in self.requests.iter_mut() {
            if !request.is_urgent && needs_snapshot(origin.node) {
                request.is_urgent = true;
                request.timer = ResendTimer::default();
                request.sent_at = Mono(0);
            }
        }
    }

    /// Sends a request if that is due, or gives it up.
    fn ask(&mut self, proposer: &mut Proposer<'_>, origin: Origin) {
        let as_of = proposer.machine.last();
        let (Proposer { group, holdings, outbox, now, .. }, Some(request)) =
            (&mut *proposer, self.requests.get_mut(&origin))
        else {
            return;
        };
        let is_heard = outbox.may_hand_to(origin.node);
        let timeout = outbox.round_trips().request_timeout(origin.node);
        let is_in_flight =
            is_heard && request.sent_at > Mono(0) && !outbox.has_delivered(origin.node, request.sent_at);
        if !request.timer.is_due(*now) || is_in_flight {
            return;
        }
        request.timer.back_off(*now, timeout);
        request.sent_at = *now;
        if is_heard {
            let as_of = if request.is_urgent { Timestamp::ZERO } else { as_of };
            return outbox.send(
                origin.node,
                Message::CopiesWanted { group: *group, dots: request.dots.clone(), as_of },
            );
        }
        request.tries_without_origin += 1;
        if request.tries_without_origin > TRIES_WITHOUT_ORIGIN {
            reached(Mark::OriginOfCopySilent);
            for &dot in &request.dots {
                let spare = holdings.get(dot).and_then(|held| spare_copy(&held.operation));
                self.received.entry(dot).or_insert_with(|| spare.cloned().unwrap_or(Supplied::Nothing));
            }
            return drop(self.requests.remove(&origin));
        }
        let me = outbox.me();
        for peer in proposer.replicas.iter().filter(|peer| ![me, origin.node].contains(peer)) {
            proposer.outbox.send(
                *peer,
                Message::CopiesWanted { group: proposer.group, dots: request.dots.clone(), as_of },
            );
        }
    }

    /// Drops what belongs to resolved writes.
    pub(super) fn prune(&mut self, resolved: &Dots) {
        let is_open = |dot: &Dot| dot.number > resolved.of(dot.origin);
        self.received.retain(|dot, _| is_open(dot));
        self.requests.retain(|_, request| request.dots.last().is_some_and(is_open));
    }

    /// About how much memory they occupy.
    pub(super) fn bytes(&self) -> usize {
        self.received.values().map(Supplied::weight_bytes).sum()
    }
}

impl Tentative {
    /// Handles a leader's request for copies.
    pub(super) fn copies_wanted(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        mut dots: Vec<Dot>,
        as_of: Timestamp,
    ) {
        let is_origin = dots.first().is_some_and(|dot| dot.origin == self.origin);
        let shard = if is_origin { self.shards.get_mut(&id) } else { None };
        let Some(shard) = shard else {
            return self.send_copies(ctx, from, id, &dots);
        };
        dots.truncate(MAX_COPIES_WANTED);
        // A repeated request does not prolong the wait.
        let first = shard.deferred_copies.as_ref().map(|first| (first.as_of.min(as_of), first.until));
        let (as_of, until) = first.unwrap_or((as_of, ctx.facts.now.mono + CATCH_UP_TIMEOUT));
        shard.deferred_copies = Some(DeferredRequest { from, dots, as_of, until });
        self.tentative_applied(ctx, id);
        if self.shards.get(&id).is_some_and(|shard| shard.deferred_copies.is_some()) {
            // The leader then prefers this shard's entries.
            ctx.outbox.send(from, Message::TimeWanted { group: id, at: as_of });
        }
    }

    /// Replies to the deferred request, if the replica has caught up or will not.
    pub(super) fn send_deferred_copies(&mut self, ctx: &mut TentativeContext<'_>, id: GroupId) {
        let is_due = |request: &mut DeferredRequest| {
            ctx.facts.now.mono >= request.until
                || ctx.groups.shard(id).is_none_or(|machine| machine.last() >= request.as_of)
        };
        if let Some(request) = self.shards.get_mut(&id).and_then(|it| it.deferred_copies.take_if(is_due)) {
            self.send_copies(ctx, request.from, id, &request.dots);
        }
    }

    fn send_copies(&self, ctx: &mut TentativeContext<'_>, from: NodeId, id: GroupId, dots: &[Dot]) {
        let mut copies = Vec::new();
        let mut bytes = 0;
        for &dot in dots.iter().take(MAX_COPIES_WANTED) {
            let found = self.shards.get(&id).and_then(|shard| {
                let operation = &shard.holdings.get(dot)?.operation;
                let kept = &shard.kept;
                let machine = ctx.groups.shard(id);
                let copy = if dot.origin == self.origin {
                    kept.copy_to_send(machine, &shard.holdings, operation)?
                } else {
                    // The origin is silent, so without a spare copy the whole value is at stake.
                    // What the log has resolved without this custodian is in the value, or is
                    // recorded.
                    let resolved = if spare_copy(operation).is_none() {
                        machine.map(ShardMachine::resolved)
                    } else {
                        None
                    };
                    let copy = kept.copy_for(machine, &shard.holdings, operation)?;
                    Some(copy).filter(|it| {
                        KeptValues::lacks_at_most(it, operation, resolved.unwrap_or(&Dots::NONE))
                    })?
                };
                Some(encoded(operation, Some(copy), MAX_COPY_BYTES))
            });
            // Only the origin's node can say that there is no copy.
            let Some(copy) = found.or((dot.origin.node == ctx.outbox.me()).then_some(Supplied::Nothing))
            else {
                continue;
            };
            bytes += copy.weight_bytes();
            copies.push((dot, copy));
            if bytes >= REPLY_BYTES {
                break;
            }
        }
        if !copies.is_empty() {
            ctx.outbox.send_bulk(from, Message::Copies { group: id, copies });
        }
    }

    /// Handles a custodian's reply.
    pub(super) fn copies_received(
        &mut self,
        ctx: &mut TentativeContext<'_>,
        from: NodeId,
        id: GroupId,
        mut copies: Vec<(Dot, Supplied)>,
    ) {
        let (Some(shard), Some((first, _))) = (self.shards.get_mut(&id), copies.first()) else { return };
        let origin = first.origin;
        let Some(request) = shard.copies.requests.get(&origin) else { return };
        copies.retain(|(dot, _)| request.dots.binary_search(dot).is_ok());
        // The writes without an answer are asked for again when they are next. Without the origin,
        // the request runs on, so that it is given up in the end.
        if from == origin.node && !copies.is_empty() {
            shard.copies.requests.remove(&origin);
        }
        shard.copies.received.extend(copies);
        self.propose_unresolved(ctx, id);
    }
}
