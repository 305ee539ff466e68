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
//! Invariant: such a read stays in its connection's read queues until it is complete, so no later
//! request overtakes a repetition.

use crate::Coordinator;
use crate::connections::OrderingClass;
use crate::in_flight::{Part, PartOperation};
use crate::plan::{Gather, Operation};
use crate::transactions::cross_shard;
use crate::write_channel::PartId;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use maps::GroupMap;
use proto::command::Command;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::level::Level;
use proto::outcome::Outcome;
use proto::peer::ReadRequirement;
use proto::tentative::Dots;
use std::collections::BTreeSet;

/// The rounds after which a read goes to the sequencer.
const MAX_ROUNDS: u32 = 3;

/// For each shard, the time of an entry that it is known to have applied.
#[derive(Debug, Default)]
pub(crate) struct KnownTimes(GroupMap<Timestamp>);

impl KnownTimes {
    pub(crate) fn note(&mut self, group: GroupId, at: Timestamp) {
        let known = self.0.get_or_insert_with(group, Timestamp::default);
        *known = at.max(*known);
    }
}

/// The progress of an atomic read.
#[derive(Debug)]
pub(crate) struct AtomicRead {
    /// For each part, the time of its shard from before this round, and the newest version that the
    /// reply has shown.
    times: Vec<(Timestamp, Timestamp)>,
    /// The newest of those times from before this round.
    newest_before: Timestamp,
    rounds: u32,
    /// Whether the read has gone to the sequencer. Its former parts are then in `later`.
    is_sequenced: bool,
}

impl AtomicRead {
    /// The state for a command with these parts, if it is a read of several shards.
    pub(crate) fn of(command: &Command, parts: &[Part], known: &KnownTimes) -> Option<Box<AtomicRead>> {
        // A read of streams may have a part for each key. Those would wait for each other.
        let has_distinct_groups = || {
            !matches!(command, Command::Across(_))
                || parts.iter().map(|part| part.group).collect::<BTreeSet<_>>().len() == parts.len()
        };
        let is_such = parts.len() > 1
            && matches!(command, Command::MGet { .. } | Command::Exists { .. } | Command::Across(_))
            && parts.iter().all(Part::is_read)
            && has_distinct_groups();
        let time = |part: &Part| (known.0.get(&part.group).copied().unwrap_or_default(), Timestamp::ZERO);
        is_such.then(|| {
            let times: Vec<_> = parts.iter().map(time).collect();
            let newest_before = times.iter().map(|(before, _)| *before).max().unwrap_or_default();
            Box::new(AtomicRead { times, newest_before, rounds: 1, is_sequenced: false })
        })
    }

    /// Records the newest version in the reply to a part.
    pub(crate) fn shown(&mut self, part: usize, seen: Timestamp) {
        self.times[part].1 = seen;
    }

    /// Starts over at another ladder step.
    pub(crate) fn restart(&mut self) {
        self.rounds = 1;
    }
}

/// The requirement of one part of a linearizable read.
pub(super) fn linearizable(atomic: Option<&AtomicRead>, after_write: u64, dots: &Dots) -> ReadRequirement {
    let dots = dots.clone();
    match atomic {
        Some(read) => ReadRequirement::EverythingAt { after_write, dots, at: read.newest_before },
        None => ReadRequirement::Everything { after_write, dots },
    }
}

impl Coordinator {
    /// Called when all parts of a request have an outcome. Repeats an atomic read whose replies may
    /// not belong together. Returns whether it did.
    pub(crate) fn repeat_atomic_read(&mut self, id: u64) -> bool {
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        let Some(read) = &mut flight.atomic_read else { return false };
        let as_of = |part: &Part| match &part.outcome {
            Some(Outcome::Done { certificate, .. }) => Some(certificate.as_of),
            _ => None,
        };
        let replied: Option<Vec<Timestamp>> = flight.parts.iter().map(as_of).collect();
        let newest = read.times.iter().map(|(_, seen)| *seen).max().unwrap_or_default();
        let again: Vec<usize> = match (replied, flight.ladder_position.level()) {
            _ if read.is_sequenced || self.planted.is(Planted::MgetLooksOnce) => Vec::new(),
            (Some(replied), Level::Linearizable) if read.times.iter().any(|(before, seen)| seen > before) => {
                read.times.iter_mut().zip(&replied).for_each(|((before, _), as_of)| *before = *as_of);
                read.newest_before = replied.iter().copied().max().unwrap_or_default();
                (0..replied.len()).collect()
            }
            (Some(replied), Level::Sequential) => {
                flight.session.see(newest);
                (0..replied.len()).filter(|part| replied[*part] < newest).collect()
            }
            _ => Vec::new(),
        };
        if again.is_empty() {
            self.leave_read_queues(id);
            return false;
        }
        read.rounds += 1;
        // A request at the sequencer could not move to a later ladder step.
        if read.rounds > MAX_ROUNDS && !flight.ladder_position.has_next() {
            read.is_sequenced = true;
            self.read_through_sequencer(id);
            return true;
        }
        reached(Mark::ReadLooksAgain);
        flight.missing = again.len();
        again.into_iter().for_each(|part| self.begin_reads(id, part..part + 1));
        true
    }

    fn read_through_sequencer(&mut self, id: u64) {
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        reached(Mark::ReadThroughSequencer);
        flight.later = std::mem::take(&mut flight.parts);
        let operation = |part: &Part| match &part.what {
            PartOperation::Read { read, .. } => Some((part.group, Operation::Read(read.clone()))),
            _ => None,
        };
        let operations = flight.later.iter().filter_map(operation).collect();
        let gather = std::mem::replace(&mut flight.gather, Gather::Single);
        let plan = cross_shard::of_operations(gather, operations).expect("reads are steps");
        self.redirect_to_sequencer(id, plan);
    }

    /// Starts over with a read that the sequencer has returned.
    pub(super) fn read_directly_again(&mut self, id: u64) {
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        let (Some(read), Gather::Steps(replies)) = (&mut flight.atomic_read, &mut flight.gather) else {
            return impossible();
        };
        (read.rounds, read.is_sequenced) = (1, false);
        flight.gather = replies.take_only();
        flight.parts = std::mem::take(&mut flight.later);
        flight.missing = flight.parts.len();
        self.begin_reads(id, 0..usize::MAX);
    }

    /// Lets the later reads of the connection proceed.
    fn leave_read_queues(&mut self, id: u64) {
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        let (connection, is_sequenced) =
            (flight.connection, flight.atomic_read.take().is_some_and(|read| read.is_sequenced));
        if let Some(Outcome::Failed(failure)) = flight.parts[0].outcome.as_mut().filter(|_| is_sequenced) {
            // The sequencer's errors are worded for writes.
            if failure.kind == proto::error::ErrorKind::Unknown {
                *failure = worker::outcomes::no_quorum();
            }
        }
        if flight.ordering != OrderingClass::Read {
            return;
        }
        let place = |part: &Part| match &part.outcome {
            Some(Outcome::Done { certificate, .. }) => (part.group, Some(certificate.as_of)),
            _ => (part.group, None),
        };
        let places: Vec<_> =
            if is_sequenced { &flight.later } else { &flight.parts }.iter().map(place).collect();
        for (part, (group, as_of)) in places.into_iter().enumerate() {
            if is_sequenced {
                self.repeat_queued_reads(id, group);
            }
            self.advance_read_queue(connection, group, PartId { flight: id, part }, as_of);
        }
    }

    /// Sends a connection's other reads of a shard again, because their replies may be older than
    /// the sequencer's.
    fn repeat_queued_reads(&mut self, id: u64, group: GroupId) {
        let connection =
            self.in_flight.get(&id).and_then(|flight| self.connections.get_mut(&flight.connection));
        let queued = connection.map(|connection| connection.discard_early_replies(group)).unwrap_or_default();
        for waiter in queued.into_iter().filter(|waiter| waiter.flight != id) {
            self.promote(waiter.flight);
            let Some(part) =
                self.in_flight.get_mut(&waiter.flight).and_then(|flight| flight.parts.get_mut(waiter.part))
            else {
                continue;
            };
            if let (PartOperation::Read { id: sent, .. }, None) = (&part.what, &part.outcome) {
                self.reads.forget(*sent);
                part.early = None;
                self.resend_read(waiter);
            }
        }
    }
}
