//! Makes a read of several shards, such as MGET, atomic at the strong levels, usually in one round.
//!
//! *Linearizable*: for each shard, the coordinator knows the time of some entry that was applied
//! before the read began. If no leader returns a later version, no key has changed in between, so
//! all values were current when the read began. Otherwise the replies' times take that role, and
//! the read is repeated. All leaders evaluate expiry no earlier than the newest of these times.
//!
//! *Sequential*: each reply is valid from its newest version up to the replica's safe time. If
//! these intervals have no common point, the shards that are behind are read again.
//!
//! If the keys keep changing, the read goes to the sequencer, which locks them.
//!
//! The first round of a plain linearizable read is bundled by leader (`bundled_reads`).
//!
//! Invariant: such a read stays in its connection's read queues until it is complete, so no later
//! request overtakes a repetition.

use crate::bundled_reads::{BundledRead, Split, Started, keys_of, replies_in};
use crate::connections::{Connection, OrderingClass, ReplyOrder};
use crate::life_cycle::attempt::{Leg, LegId, LegOperation};
use crate::life_cycle::waits::{End, Waits};
use crate::life_cycle::{RecordId, State};
use crate::pipelining::may_start_beside;
use crate::plan::{Gather, Operation};
use crate::read_line::{ReadResult, Validity};
use crate::transactions::cross_shard;
use crate::{ClientReply, Coordinator, Shortcut};
use instruments::fast_paths::FastPath;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use maps::{GroupMap, GroupSet};
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoordinatorId, GroupId, NodeId, RequestId};
use proto::log::tentative::Dots;
use proto::peer::{BundleKind, BundleReply, ReadBundle, ReadRequirement};
use proto::request::command::{Command, Request};
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Lookups};
use std::collections::BTreeSet;
use worker::network::Outbox;

/// The rounds after which a read goes to the sequencer.
const MAX_ROUNDS: u32 = 3;

/// For each shard, the time of an entry that it is known to have applied.
#[derive(Debug, Default)]
pub(crate) struct KnownTimes(GroupMap<Timestamp>);

impl KnownTimes {
    pub(crate) fn of(&self, group: GroupId) -> Timestamp {
        self.0.get(&group).copied().unwrap_or_default()
    }

    pub(crate) fn note(&mut self, group: GroupId, at: Timestamp) {
        let known = self.0.get_or_insert_with(group, Timestamp::default);
        *known = at.max(*known);
    }
}

/// The progress of an atomic read.
#[derive(Debug)]
pub(crate) struct AtomicRead {
    /// For each leg, the time of its shard from before this round, and the newest version that the
    /// reply has shown.
    times: Vec<(Timestamp, Timestamp)>,
    /// The newest of those times from before this round.
    newest_before: Timestamp,
    rounds: u32,
    /// Whether the read has gone to the sequencer. Its former legs are then in `later`.
    is_sequenced: bool,
}

impl AtomicRead {
    /// The state for a command with these legs, if it is a read of several shards.
    pub(crate) fn of(command: &Command, legs: &[Leg], known: &KnownTimes) -> Option<Box<AtomicRead>> {
        // A read of streams may have a leg for each key. Those would wait for each other.
        let has_distinct_groups = || {
            !matches!(command, Command::Across(_))
                || legs.iter().map(|leg| leg.group).collect::<BTreeSet<_>>().len() == legs.len()
        };
        let is_such = legs.len() > 1
            && matches!(command, Command::MGet { .. } | Command::Exists { .. } | Command::Across(_))
            && legs.iter().all(Leg::is_read)
            && has_distinct_groups();
        is_such.then(|| AtomicRead::after(legs.iter().map(|leg| known.of(leg.group))))
    }

    /// The state in the first round, given the known time of each leg's shard.
    pub(crate) fn after(known: impl Iterator<Item = Timestamp>) -> Box<AtomicRead> {
        let times: Vec<_> = known.map(|before| (before, Timestamp::ZERO)).collect();
        let newest_before = times.iter().map(|(before, _)| *before).max().unwrap_or_default();
        Box::new(AtomicRead { times, newest_before, rounds: 1, is_sequenced: false })
    }

    /// Records the newest version in the reply to a leg.
    pub(crate) fn shown(&mut self, leg: usize, seen: Timestamp) {
        self.times[leg].1 = seen;
    }

    /// Starts over at another ladder step.
    pub(crate) fn restart(&mut self) {
        self.rounds = 1;
    }
}

/// The requirement of one leg of a linearizable read.
pub(super) fn linearizable(atomic: Option<&AtomicRead>, after_write: u64, dots: &Dots) -> ReadRequirement {
    let dots = dots.clone();
    match atomic {
        Some(read) => ReadRequirement::EverythingAt { after_write, dots, at: read.newest_before },
        None => ReadRequirement::Everything { after_write, dots },
    }
}

impl Coordinator {
    /// Called when all legs of a request have an outcome. Repeats an atomic read whose replies may
    /// not belong together. Returns whether it did.
    pub(crate) fn repeat_atomic_read(&mut self, id: RecordId) -> bool {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let Some(read) = &mut record.attempt.atomic_read else { return false };
        let replied: Option<Vec<Timestamp>> = record.attempt.legs.iter().map(Leg::as_of).collect();
        let newest = read.times.iter().map(|(_, seen)| *seen).max().unwrap_or_default();
        let again: Vec<usize> = match (replied, record.schedule.level()) {
            _ if read.is_sequenced || self.planted.is(Planted::MgetLooksOnce) => Vec::new(),
            (Some(replied), Level::Linearizable) if read.times.iter().any(|(before, seen)| seen > before) => {
                for ((before, _), as_of) in read.times.iter_mut().zip(&replied) {
                    *before = *as_of;
                }
                read.newest_before = replied.iter().copied().max().unwrap_or_default();
                (0..replied.len()).collect()
            }
            (Some(replied), Level::Sequential) => {
                record.session.see(newest);
                (0..replied.len()).filter(|leg| replied[*leg] < newest).collect()
            }
            _ => Vec::new(),
        };
        if again.is_empty() {
            self.leave_read_queues(id);
            return false;
        }
        read.rounds += 1;
        // A request at the sequencer could not move to a later ladder step.
        if read.rounds > MAX_ROUNDS && !record.schedule.has_next_step() {
            read.is_sequenced = true;
            self.read_through_sequencer(id);
            return true;
        }
        reached(Mark::ReadLooksAgain);
        for leg in again {
            self.send_reads(id, leg..leg + 1);
        }
        true
    }

    fn read_through_sequencer(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        reached(Mark::ReadThroughSequencer);
        record.attempt.later = std::mem::take(&mut record.attempt.legs);
        let operation = |leg: &Leg| match &leg.what {
            LegOperation::Read { read, .. } => Some((leg.group, Operation::Read(read.clone()))),
            _ => None,
        };
        let operations = record.attempt.later.iter().filter_map(operation).collect();
        let gather = std::mem::replace(&mut record.plan.gather, Gather::Single);
        let (gather, mut operations) =
            cross_shard::of_operations(gather, operations).expect("reads are steps");
        let Some((group, Operation::Atomic(action))) = operations.pop() else { return impossible() };
        record.plan.gather = gather;
        record.attempt.legs.push(Leg::new(group, LegOperation::Write(0)));
        self.send_writes(id, vec![action]);
    }

    /// Starts over with a read that the sequencer has returned.
    pub(super) fn read_directly_again(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let (Some(read), Gather::Steps(replies)) = (&mut record.attempt.atomic_read, &mut record.plan.gather)
        else {
            return impossible();
        };
        read.rounds = 1;
        read.is_sequenced = false;
        record.plan.gather = replies.take_only();
        record.attempt.legs = std::mem::take(&mut record.attempt.later);
        record.attempt.missing = 0;
        self.send_reads(id, 0..usize::MAX);
    }

    /// Lets the later reads of the connection proceed.
    fn leave_read_queues(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let connection = record.connection;
        let attempt = &mut record.attempt;
        let is_sequenced = attempt.atomic_read.take().is_some_and(|read| read.is_sequenced);
        if record.plan.ordering != OrderingClass::Read {
            return;
        }
        let legs = if is_sequenced { &attempt.later } else { &attempt.legs };
        let places: Vec<_> = legs.iter().map(|leg| (leg.group, leg.as_of())).collect();
        if is_sequenced {
            self.unbundle_all(|read| read.started().connection == connection);
            if let Some(connection) = self.connections.get_mut(&connection) {
                connection.line.note_news(id);
            }
        }
        for (leg, (group, as_of)) in places.into_iter().enumerate() {
            // The replies to the connection's other reads may be older than the sequencer's.
            if is_sequenced && let Some(connection) = self.connections.get_mut(&connection) {
                let queued = connection.discard_early_replies(group).into_iter();
                for read in queued.filter(|read| read.record != id) {
                    self.resend_read(read);
                }
            }
            self.advance_read_queue(connection, group, LegId { record: id, leg }, as_of);
        }
    }
}

/// The bundled first round.
impl Coordinator {
    /// Splits a request if it can be bundled, and need not wait for its connection or its session.
    pub(crate) fn split_for_bundles(
        &self,
        of: ConnectionId,
        body: &Request,
        routing: &Routing,
    ) -> Option<(BundleKind, Split)> {
        let (kind, keys) = keys_of(&body.command)?;
        let connection = self.connections.get(&of);
        let is_plain = self.fast_paths.has(FastPath::DirectReads)
            && Shortcut::BundledRead.level_for(body, routing).is_some()
            && !self.conditions.awaits_protocol()
            && connection.is_none_or(|it| it.is_plain() && it.sequenced.is_idle());
        let split = is_plain.then(|| Split::new(keys, &self.known_times, routing))??;
        let is_in_order = |connection: &Connection| {
            connection.may_read_together(split.groups())
                && may_start_beside(
                    connection,
                    split.groups(),
                    Some(Level::Linearizable),
                    body.is_ordered_by_slot,
                )
        };
        let may_start = connection.is_none_or(|it| is_in_order(it))
            && !split.keys().any(|(group, at)| self.precedence.may_delay(group, || Some(vec![&keys[at]])));
        may_start.then_some((kind, split))
    }

    /// Starts such a request.
    pub(crate) fn begin_bundled(
        &mut self,
        id: RecordId,
        of: ConnectionId,
        request: RequestId,
        body: Request,
        kind: BundleKind,
        split: Split,
    ) {
        let connection = self.connections.entry(of).or_default();
        connection.begin_read(id, split.groups(), Some(Level::Linearizable), body.is_ordered_by_slot);
        for (leg, group) in split.groups().enumerate() {
            connection.begin(group, OrderingClass::Read);
            connection.enqueue_read(group, LegId { record: id, leg }, self.known_times.of(group));
        }
        let session = connection.session.clone();
        let first_id = self.reads.reserve(split.groups().len());
        let started = Started { id, connection: of, request, body, session, clock: self.clock };
        self.requests.bundled.insert(first_id, kind, split, started);
    }

    /// Whether a bundled read has started since the last call of `take_bundles`.
    #[inline]
    pub fn has_bundles(&self) -> bool {
        self.requests.bundled.has_unsent()
    }

    /// Hands over the bundles of those reads, each with the worker that is to get it. The legs of
    /// the `leased` shards stay on this node.
    pub fn take_bundles(
        &mut self,
        routing: &Routing,
        leased: &GroupSet,
        outbox: &Outbox,
    ) -> Vec<(CoordinatorId, ReadBundle)> {
        let mut bundles = Vec::new();
        let bundled = &mut self.requests.bundled;
        for id in bundled.bundle_unsent(self.incarnation, self.clock, routing, leased, outbox, &mut bundles) {
            self.unbundle(id);
        }
        bundles
    }

    /// Sends the legs that a holder on this node has declined to their leaders.
    pub fn send_legs_to_leaders(&mut self, leg_ids: &[u64]) {
        for id in leg_ids {
            self.unbundle(*id);
            self.reads.redirect(self.me.node(), *id);
        }
    }

    /// Handles the reply to a bundle.
    pub fn handle_bundle_reply(&mut self, from: NodeId, reply: BundleReply) {
        let incarnation = self.incarnation;
        if reply.incarnation != incarnation {
            return;
        }
        let Some(id) = reply.legs.first().map(|leg| leg.id) else { return };
        let Some(read) = self.requests.bundled.get_mut(id) else {
            for (id, reply) in replies_in(reply, from) {
                self.handle_read_reply(incarnation, id, reply);
            }
            return;
        };
        if !read.collect(reply) {
            return;
        }
        let is_in_order = self.connections.get(&read.started().connection).is_none_or(|connection| {
            read.results()
                .all(|(leg, group, it, _)| connection.order_of_reply(group, leg, it.as_of) == ReplyOrder::Now)
        });
        let is_atomic = !read.shows_change() || self.planted.is(Planted::MgetLooksOnce);
        if is_in_order && is_atomic { self.finish_bundled(id) } else { self.unbundle(id) }
    }

    fn finish_bundled(&mut self, id: u64) {
        let Some(mut read) = self.requests.bundled.remove(id) else { return impossible() };
        reached(Mark::BundledReadCompletes);
        let Started { id, connection, request, clock: arrived, .. } = *read.started();
        let mut lookups = Lookups::default();
        for (leg, group, result, certificate) in read.results() {
            self.known_times.note(group, result.as_of);
            self.hear(group, &certificate);
            lookups.join(result.lookups);
            if let Some(connection) = self.connections.get_mut(&connection) {
                connection.session.see(result.seen);
                let update = connection.dequeue_read(group, leg, Some(result.as_of));
                connection.end(group, OrderingClass::Read);
                self.update_read_queue(update);
            }
        }
        let outcome = read.take_outcome();
        let level = Level::Linearizable;
        let end = End { outcome: &outcome, level, is_read: true, me: self.me.node(), clock: self.clock };
        let achieved =
            Achieved { level, waited_for: Waits::cause_if_sent_at(arrived, end), ..Achieved::default() };
        let reply = ClientReply { connection, request, outcome, achieved };
        if let Some(connection) = self.connections.get_mut(&connection) {
            connection.line.end(id);
            if !connection.line.is_empty() {
                let result = ReadResult { reply, validity: Validity::ALWAYS, lookups };
                return self.finish_in_line(id, read.into_body(), result);
            }
        }
        self.stats.lookups.join(lookups);
        self.replies.push(reply);
    }

    /// Moves the bundled read that has a leg with this ID to the general path, if there is one.
    pub(crate) fn unbundle(&mut self, leg_id: u64) {
        let Some(read) = self.requests.bundled.remove(leg_id) else { return };
        reached(Mark::ReadUnbundled);
        let id = read.started().id;
        let (mut record, replies) = read.expand(&mut self.reads);
        record.waits.leave(State::Sent, self.clock.now);
        self.requests.insert(id, record);
        self.requests.set_state(id, State::Sent);
        self.set_timer(id);
        for (number, reply) in replies {
            self.handle_read_reply(self.incarnation, number, reply);
        }
    }

    /// Moves the bundled reads that `is_such` selects to the general path. None of them completes,
    /// because each lacks a result.
    pub(crate) fn unbundle_all(&mut self, is_such: impl Fn(&BundledRead) -> bool) {
        for id in self.requests.bundled.select(is_such) {
            self.unbundle(id);
        }
    }
}
