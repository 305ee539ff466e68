//! The compact record of a linearizable MGET or EXISTS in its first round, whose legs travel in
//! one bundle for each leading worker (`docs/internals/transactions.md`, *Bundles*).
//!
//! Its legs have consecutive read IDs, but no entries in `reads`. The record collects their
//! results, and handles only the usual case. In any other, `atomic_reads` *unbundles* it: it gets a
//! full record, its legs become pending reads, and the collected results arrive as their replies.
//! Nothing is sent again for that.
//!
//! Invariants: its connection counts and queues its legs like those of any read. It is unbundled
//! no later than a pending read would be resent.

use crate::atomic_reads::{AtomicRead, KnownTimes, linearizable};
use crate::life_cycle::attempt::{Leg, LegId, LegOperation};
use crate::life_cycle::schedule::{Clock, Schedule};
use crate::life_cycle::{Record, RecordId};
use crate::plan::Gather;
use crate::reads::{NewRead, PendingReads, ReadReply};
use bytes::Bytes;
use maps::GroupSet;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoordinatorId, GroupId, Incarnation, NodeId, RequestId};
use proto::log::tentative::Dots;
use proto::peer::{BundleKind, BundleLeg, BundleReply, LegResult, ReadBundle};
use proto::request::command::{Command, Request};
use proto::request::outcome::{Certificate, Outcome, State};
use proto::request::session::Session;
use proto::time::Mono;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use smallvec::SmallVec;
use std::collections::BTreeMap;
use std::ops::Range;
use worker::limits::MAX_BUNDLE_BYTES;
use worker::network::{MIN_REQUEST_TIMEOUT, Outbox};

/// The kind and the keys of a command that can be bundled.
#[inline]
pub(crate) fn keys_of(command: &Command) -> Option<(BundleKind, &[Bytes])> {
    match command {
        Command::MGet { keys } => Some((BundleKind::MGet, keys)),
        Command::Exists { keys } => Some((BundleKind::Exists, keys)),
        _ => None,
    }
}

/// The keys of a command by shard, in the order of `plan::plan`.
#[derive(Debug)]
pub(crate) struct Split {
    /// The group of each key, and its index in the command. Sorted.
    places: Vec<(GroupId, u32)>,
    legs: Vec<ShardLeg>,
}

#[derive(Debug)]
struct ShardLeg {
    group: GroupId,
    /// Its keys, as a range of `places`.
    keys: Range<usize>,
    /// A time that its shard had reached before the read began.
    before: Timestamp,
    /// The node that it was sent to, and when it is to be sent again.
    sent: Option<(NodeId, Mono)>,
    result: Option<LegResult>,
}

impl Split {
    /// `None` if the keys are too large for a bundle.
    pub(crate) fn new(keys: &[Bytes], known: &KnownTimes, routing: &Routing) -> Option<Split> {
        if keys.iter().map(|key| key.len() + 1).sum::<usize>() > MAX_BUNDLE_BYTES {
            return None;
        }
        let groups = keys.iter().map(|key| routing.shard_of(slot_of(key)).group());
        let mut places: Vec<(GroupId, u32)> = groups.zip(0..).collect();
        places.sort_unstable();
        let mut legs = Vec::with_capacity(keys.len().min(routing.map().shards.len()));
        let mut end = 0;
        for run in places.chunk_by(|one, next| one.0 == next.0) {
            let group = run[0].0;
            let keys = end..end + run.len();
            end = keys.end;
            legs.push(ShardLeg { group, keys, before: known.of(group), sent: None, result: None });
        }
        Some(Split { places, legs })
    }

    /// The group of each leg.
    pub(crate) fn groups(&self) -> impl ExactSizeIterator<Item = GroupId> {
        self.legs.iter().map(|leg| leg.group)
    }

    /// The group and the index of each key.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (GroupId, usize)> {
        self.places.iter().map(|(group, place)| (*group, *place as usize))
    }

    fn places_of(&self, leg: usize) -> impl ExactSizeIterator<Item = usize> {
        self.places[self.legs[leg].keys.clone()].iter().map(|(_, place)| *place as usize)
    }
}

/// A request, and the circumstances in which it has started.
#[derive(Debug)]
pub(crate) struct Started {
    pub(crate) id: RecordId,
    pub(crate) connection: ConnectionId,
    pub(crate) request: RequestId,
    pub(crate) body: Request,
    /// It has no dots.
    pub(crate) session: Session,
    pub(crate) clock: Clock,
}

/// The compact form of a `Record` in the state `Sent`.
#[derive(Debug)]
pub(crate) struct BundledRead {
    started: Started,
    kind: BundleKind,
    split: Split,
    /// The read ID of the first leg.
    first_id: u64,
    /// The number of legs without a result.
    missing: usize,
    /// The elements of MGET's reply.
    values: Vec<Reply>,
}

impl BundledRead {
    pub(crate) fn started(&self) -> &Started {
        &self.started
    }

    pub(crate) fn into_body(self) -> Request {
        self.started.body
    }

    /// Whether a leg was sent to this node.
    pub(crate) fn was_sent_to(&self, node: NodeId) -> bool {
        self.split.legs.iter().any(|leg| leg.sent.is_some_and(|(target, _)| target == node))
    }

    /// Whether a leg may have to be sent again.
    pub(crate) fn is_overdue(&self, now: Mono, routing: &Routing) -> bool {
        let has_moved = |leg: &ShardLeg| {
            leg.result.is_none() && routing.group_leader(leg.group).map(|it| it.1) != leg.sent.map(|it| it.0)
        };
        now - self.started.clock.now >= MIN_REQUEST_TIMEOUT || self.split.legs.iter().any(has_moved)
    }

    /// Whether a result shows a version that may be from after the read began.
    pub(crate) fn shows_change(&self) -> bool {
        self.split.legs.iter().any(|leg| leg.result.is_some_and(|result| result.seen > leg.before))
    }

    /// The legs that have a result.
    pub(crate) fn results(&self) -> impl Iterator<Item = (LegId, GroupId, &LegResult, Certificate)> {
        self.split.legs.iter().enumerate().filter_map(|(at, leg)| {
            let id = LegId { record: self.started.id, leg: at };
            let result = leg.result.as_ref()?;
            Some((id, leg.group, result, certificate(result, leg.sent?.0)))
        })
    }

    /// What `plan::gather` makes of the results of all legs.
    pub(crate) fn take_outcome(&mut self) -> Outcome {
        let mut certificate = Certificate::default();
        let mut sum = 0;
        for (.., result, own) in self.results() {
            let as_of = certificate.as_of.max(own.as_of);
            let execution = certificate.execution + own.execution;
            certificate = Certificate { as_of, execution, ..own };
            sum += i64::from(result.count);
        }
        let reply = match self.kind {
            BundleKind::MGet => Reply::Array(std::mem::take(&mut self.values)),
            BundleKind::Exists => Reply::Int(sum),
        };
        Outcome::Done { reply, certificate }
    }

    /// The full record, with all its legs open and pending in `reads`, and the replies so far.
    pub(crate) fn expand(mut self, reads: &mut PendingReads) -> (Box<Record>, Vec<(u64, ReadReply)>) {
        let Started { id, connection, request, body, session, clock } = self.started;
        let split = &self.split;
        let mut record = Record::new(connection, request, body, clock);
        record.schedule.set_steps(&record.body.ladder, &record.body.command, true);
        record.schedule.begin(clock);
        record.session = session;
        record.plan.is_read = true;
        let count = split.legs.len();
        record.plan.gather = match self.kind {
            BundleKind::MGet => Gather::Places((0..count).map(|at| split.places_of(at).collect()).collect()),
            BundleKind::Exists => Gather::Sum,
        };
        // The reply of one shard is atomic as it is.
        let atomic = (count > 1).then(|| AtomicRead::after(split.legs.iter().map(|leg| leg.before)));
        let mut replies = Vec::with_capacity(count - self.missing);
        record.attempt.legs.reserve_exact(count);
        for (at, leg) in split.legs.iter().enumerate() {
            let number = self.first_id + at as u64;
            let read = self.kind.read(keys_at(&record.body, split, at));
            let waiter = LegId { record: id, leg: at };
            let deadline = record.schedule.step_deadline();
            let demand = linearizable(atomic.as_deref(), 0, &Dots::NONE);
            let new = NewRead { leg: waiter, group: leg.group, read: read.clone(), demand, deadline };
            reads.adopt(number, leg.sent, new);
            if let (Some(result), Some((leader, _))) = (leg.result, leg.sent) {
                let take = |place: usize| std::mem::replace(&mut self.values[place], Reply::Nil);
                replies.push((number, reply_of(self.kind, &result, leader, split.places_of(at).map(take))));
            }
            let what = LegOperation::Read { read, after_write: 0, id: number };
            record.attempt.legs.push(Leg::new(leg.group, what));
        }
        record.attempt.missing = count;
        record.attempt.atomic_read = atomic;
        (record, replies)
    }

    /// Adds a bundle for each worker that leads a leg, or that is on this node and has a lease for
    /// it. Returns whether all of them are reachable.
    fn bundle(
        &mut self,
        incarnation: Incarnation,
        clock: Clock,
        routing: &Routing,
        leased: &GroupSet,
        outbox: &Outbox,
        bundles: &mut Vec<(CoordinatorId, ReadBundle)>,
    ) -> bool {
        let kind = self.kind;
        let count = self.split.legs.len();
        let first = bundles.len();
        let at = self.split.legs.iter().map(|leg| leg.before).max().unwrap_or_default();
        let left = Schedule::of(&self.started.body, self.started.clock).due(clock) - clock.now;
        let deadline_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let mut resends: SmallVec<Mono, 8> = SmallVec::new();
        for leg in 0..count {
            let group = self.split.legs[leg].group;
            let Some((_, leader)) = routing.group_leader(group) else { continue };
            let node = if leased.contains(group) { outbox.me() } else { leader };
            let worker = outbox.any_worker_at(node, group);
            let nth = match bundles[first..].iter().position(|(to, _)| *to == worker) {
                Some(nth) => nth,
                None if !outbox.reaches(node) => continue,
                None => {
                    bundles
                        .push((worker, ReadBundle { incarnation, kind, at, deadline_ms, legs: Vec::new() }));
                    resends.push(clock.now + outbox.round_trips().request_timeout(node));
                    resends.len() - 1
                }
            };
            let id = self.first_id + leg as u64;
            let keys = keys_at(&self.started.body, &self.split, leg);
            bundles[first + nth].1.legs.push(BundleLeg { id, group, keys });
            self.split.legs[leg].sent = Some((node, resends[nth]));
        }
        self.split.legs.iter().all(|leg| leg.sent.is_some())
    }

    /// The index of the leg with this read ID.
    fn leg_with(&self, id: u64) -> Option<usize> {
        usize::try_from(id.checked_sub(self.first_id)?).ok().filter(|at| *at < self.split.legs.len())
    }

    /// Stores the results of a reply, up to the first duplicate or invalid one. Returns whether all
    /// legs have a result.
    pub(crate) fn collect(&mut self, reply: BundleReply) -> bool {
        let mut values = reply.values.into_iter().map(value);
        for result in reply.legs {
            let is_open =
                |at: &usize| matches!(self.split.legs[*at], ShardLeg { sent: Some(_), result: None, .. });
            let Some(at) = self.leg_with(result.id).filter(is_open) else { break };
            if self.kind == BundleKind::MGet {
                let places = self.split.places_of(at);
                if places.len() != result.count as usize || places.len() > values.len() {
                    break;
                }
                for (place, value) in places.zip(&mut values) {
                    self.values[place] = value;
                }
            }
            self.split.legs[at].result = Some(result);
            self.missing -= 1;
        }
        self.missing == 0
    }
}

/// The keys of one leg.
fn keys_at(body: &Request, split: &Split, leg: usize) -> Vec<Bytes> {
    let (_, keys) = keys_of(&body.command).expect("the split is that of these keys");
    split.places_of(leg).map(|place| keys[place].clone()).collect()
}

fn value(found: Option<Bytes>) -> Reply {
    found.map_or(Reply::Nil, Reply::Bulk)
}

fn certificate(result: &LegResult, served_by: NodeId) -> Certificate {
    Certificate { version: Timestamp::ZERO, as_of: result.as_of, served_by, execution: result.execution }
}

/// The reply that a result stands for. It takes as many values as it has.
fn reply_of(
    kind: BundleKind,
    result: &LegResult,
    from: NodeId,
    values: impl Iterator<Item = Reply>,
) -> ReadReply {
    let reply = match kind {
        BundleKind::MGet => Reply::Array(values.take(result.count as usize).collect()),
        BundleKind::Exists => Reply::Int(result.count.into()),
    };
    let outcome = Outcome::Done { reply, certificate: certificate(result, from) };
    let observed = Session::at(result.seen);
    let lookups = result.lookups;
    ReadReply { outcome, observed, state: State::Committed, age_ms: 0, lookups }
}

/// The read ID and the reply of each leg in the reply to a bundle.
pub(crate) fn replies_in(reply: BundleReply, from: NodeId) -> impl Iterator<Item = (u64, ReadReply)> {
    let kind = reply.kind;
    let mut values = reply.values.into_iter().map(value);
    reply.legs.into_iter().map(move |result| (result.id, reply_of(kind, &result, from, &mut values)))
}

/// The bundled reads of a coordinator. The frontend's admission limits their number.
#[derive(Debug, Default)]
pub(crate) struct BundledReads {
    /// By the read ID of the first leg.
    reads: BTreeMap<u64, Box<BundledRead>>,
    /// The reads from this ID on are not sent yet.
    first_unsent: Option<u64>,
}

impl BundledReads {
    /// Adds a read whose legs have the IDs from `first_id` on, which exceed all earlier ones.
    pub(crate) fn insert(&mut self, first_id: u64, kind: BundleKind, split: Split, started: Started) {
        let count = if kind == BundleKind::MGet { split.places.len() } else { 0 };
        let missing = split.legs.len();
        let values = std::iter::repeat_with(|| Reply::Nil).take(count).collect();
        self.reads
            .insert(first_id, Box::new(BundledRead { started, kind, split, first_id, missing, values }));
        self.first_unsent.get_or_insert(first_id);
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.reads.len()
    }

    #[inline]
    pub(crate) fn has_unsent(&self) -> bool {
        self.first_unsent.is_some()
    }

    /// The read that has a leg with this ID.
    pub(crate) fn get_mut(&mut self, id: u64) -> Option<&mut BundledRead> {
        let (_, read) = self.reads.range_mut(..=id).next_back()?;
        read.leg_with(id).map(|_| &mut **read)
    }

    /// Removes that read.
    pub(crate) fn remove(&mut self, id: u64) -> Option<Box<BundledRead>> {
        let first_id = self.get_mut(id)?.first_id;
        self.reads.remove(&first_id)
    }

    /// An ID of each such read, oldest first.
    pub(crate) fn select(&self, is_such: impl Fn(&BundledRead) -> bool) -> Vec<u64> {
        self.reads.values().filter(|read| is_such(read)).map(|read| read.first_id).collect()
    }

    /// Adds the bundles of the unsent reads. Returns an ID of each read that lacks a leader.
    pub(crate) fn bundle_unsent(
        &mut self,
        incarnation: Incarnation,
        clock: Clock,
        routing: &Routing,
        leased: &GroupSet,
        outbox: &Outbox,
        bundles: &mut Vec<(CoordinatorId, ReadBundle)>,
    ) -> Vec<u64> {
        let Some(first) = self.first_unsent.take() else { return Vec::new() };
        let unsent = self.reads.range_mut(first..);
        unsent
            .filter_map(|(id, read)| {
                (!read.bundle(incarnation, clock, routing, leased, outbox, bundles)).then_some(*id)
            })
            .collect()
    }

    /// Also passes the connection and the group of each leg to `count`.
    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self, mut count: impl FnMut(ConnectionId, GroupId)) {
        let mut next_id = 0;
        for (id, read) in &self.reads {
            let legs = &read.split.legs;
            assert!(*id == read.first_id && *id >= next_id, "two bundled reads share an ID");
            next_id = id + legs.len() as u64;
            assert!(read.missing > 0, "a complete bundled read has no reply");
            assert_eq!(read.missing + read.results().count(), legs.len(), "a bundled read has miscounted");
            let is_unsent = self.first_unsent.is_some_and(|first| *id >= first);
            assert!(legs.iter().all(|leg| leg.sent.is_none() == is_unsent), "a leg will never be sent");
            for leg in legs {
                count(read.started.connection, leg.group);
            }
        }
    }
}
