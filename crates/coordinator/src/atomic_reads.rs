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
use crate::life_cycle::RecordId;
use crate::life_cycle::attempt::{Part, PartId, PartOperation};
use crate::plan::{Gather, Operation};
use crate::transactions::cross_shard;
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use maps::GroupMap;
use proto::command::Command;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::level::Level;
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
    pub(crate) fn repeat_atomic_read(&mut self, id: RecordId) -> bool {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let Some(read) = &mut record.attempt.atomic_read else { return false };
        let replied: Option<Vec<Timestamp>> = record.attempt.parts.iter().map(Part::as_of).collect();
        let newest = read.times.iter().map(|(_, seen)| *seen).max().unwrap_or_default();
        let again: Vec<usize> = match (replied, record.schedule.level()) {
            _ if read.is_sequenced || self.planted.is(Planted::MgetLooksOnce) => Vec::new(),
            (Some(replied), Level::Linearizable) if read.times.iter().any(|(before, seen)| seen > before) => {
                read.times.iter_mut().zip(&replied).for_each(|((before, _), as_of)| *before = *as_of);
                read.newest_before = replied.iter().copied().max().unwrap_or_default();
                (0..replied.len()).collect()
            }
            (Some(replied), Level::Sequential) => {
                record.session.see(newest);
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
        if read.rounds > MAX_ROUNDS && !record.schedule.has_next_step() {
            read.is_sequenced = true;
            self.read_through_sequencer(id);
            return true;
        }
        reached(Mark::ReadLooksAgain);
        again.into_iter().for_each(|part| self.send_reads(id, part..part + 1));
        true
    }

    fn read_through_sequencer(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        reached(Mark::ReadThroughSequencer);
        record.attempt.later = std::mem::take(&mut record.attempt.parts);
        let operation = |part: &Part| match &part.what {
            PartOperation::Read { read, .. } => Some((part.group, Operation::Read(read.clone()))),
            _ => None,
        };
        let operations = record.attempt.later.iter().filter_map(operation).collect();
        let gather = std::mem::replace(&mut record.plan.gather, Gather::Single);
        let (gather, mut operations) =
            cross_shard::of_operations(gather, operations).expect("reads are steps");
        let Some((group, Operation::Atomic(action))) = operations.pop() else { return impossible() };
        record.plan.gather = gather;
        record.attempt.parts.push(Part::new(group, PartOperation::Write(0)));
        self.send_writes(id, vec![action]);
    }

    /// Starts over with a read that the sequencer has returned.
    pub(super) fn read_directly_again(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let (Some(read), Gather::Steps(replies)) = (&mut record.attempt.atomic_read, &mut record.plan.gather)
        else {
            return impossible();
        };
        (read.rounds, read.is_sequenced) = (1, false);
        record.plan.gather = replies.take_only();
        record.attempt.parts = std::mem::take(&mut record.attempt.later);
        record.attempt.missing = 0;
        self.send_reads(id, 0..usize::MAX);
    }

    /// Lets the later reads of the connection proceed.
    fn leave_read_queues(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let (connection, attempt) = (record.connection, &mut record.attempt);
        let is_sequenced = attempt.atomic_read.take().is_some_and(|read| read.is_sequenced);
        if record.plan.ordering != OrderingClass::Read {
            return;
        }
        let parts = if is_sequenced { &attempt.later } else { &attempt.parts };
        let places: Vec<_> = parts.iter().map(|part| (part.group, part.as_of())).collect();
        for (part, (group, as_of)) in places.into_iter().enumerate() {
            // The replies to the connection's other reads may be older than the sequencer's.
            if is_sequenced && let Some(connection) = self.connections.get_mut(&connection) {
                let queued = connection.discard_early_replies(group).into_iter();
                queued.filter(|read| read.record != id).for_each(|read| self.resend_read(read));
            }
            self.advance_read_queue(connection, group, PartId { record: id, part }, as_of);
        }
    }
}
