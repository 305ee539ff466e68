//! Sends the large values of a request ahead of it, in chunks (`proto::log::upload`).
//!
//! Chunks are entries of the write channels, so they are ordered, resent and deduplicated like any
//! write. They begin when the request could otherwise start, and its values advance at the same
//! relative speed, so no shard has to keep a whole one for long.
//!
//! Invariants: a request starts only when all its chunks are committed. Each upload that has begun
//! is discarded when its request ends.

use super::WriteChannels;
use super::pace::Pace;
use crate::life_cycle::RecordId;
use crate::life_cycle::attempt::LegId;
use crate::plan::Operation;
use bytes::Bytes;
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation};
use proto::limits::MAX_DEADLINE_MS;
use proto::log::entry::EntryAction;
use proto::log::upload::{Chunking, UploadId, UploadStep};
use proto::ops::{Step, Write};
use proto::peer::sequencer::CrossShardRequest;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::Outcome;
use proto::time::Mono;
use proto::values::slots::slot_of;
use proto::values::stored_errors::UPLOAD_LOST;
use std::time::Duration;
use worker::network::Outbox;
use worker::time::Deadline;

/// The waiter of all entries that belong to uploads. No request has its ID.
pub(crate) const UPLOAD: LegId = LegId { record: RecordId(0), leg: usize::MAX };

/// The uploads of one coordinator.
#[derive(Debug, Default)]
pub(crate) struct Uploads {
    chunking: Chunking,
    count: u64,
    requests: SmallMap<RecordId, Transfer>,
    /// The uploads whose `Discard` has not found room in its channel yet.
    ended: Vec<(GroupId, u64)>,
}

/// The uploads of one request.
#[derive(Debug, Default)]
struct Transfer {
    values: Vec<Value>,
    in_flight: Vec<Chunk>,
    pace: Pace,
    failure: Option<Failure>,
}

#[derive(Debug)]
struct Value {
    group: GroupId,
    number: u64,
    bytes: Bytes,
    sent_bytes: usize,
}

#[derive(Debug)]
struct Chunk {
    group: GroupId,
    /// Its number in the write channel.
    number: u64,
    /// When it would be committed on an idle cluster.
    expected: Mono,
}

/// How far the uploads of a request are.
#[derive(Debug, PartialEq)]
pub(crate) enum Progress {
    /// The shards have all values, or there are none.
    Complete,
    Running,
    Failed(Failure),
}

/// The writes that can refer to uploads, and have values above `whole_bytes`.
fn large_writes(operations: &mut [(GroupId, Operation)], whole_bytes: usize) -> Vec<&mut Write> {
    let mut writes = Vec::new();
    for (_, operation) in operations {
        match operation {
            Operation::Write(write) => writes.push(write),
            Operation::Atomic(EntryAction::Atomic(transaction)) => {
                writes.extend(transaction.steps.iter_mut().filter_map(Step::as_write_mut));
            }
            Operation::Atomic(EntryAction::Run(program)) => {
                writes.extend(program.uploadable_writes(whole_bytes));
            }
            Operation::Atomic(EntryAction::Sequence { request, .. }) => match &mut **request {
                CrossShardRequest::Steps { steps, .. } => {
                    writes.extend(steps.iter_mut().filter_map(|(_, step)| step.as_write_mut()));
                }
                CrossShardRequest::Program(program) => writes.extend(program.uploadable_writes(whole_bytes)),
            },
            Operation::Atomic(_) | Operation::Read(_) => {}
        }
    }
    writes.retain(|write| write.has_value_above(whole_bytes));
    writes
}

/// How long a write to a group takes on an idle cluster, at most.
fn idle_latency(group: GroupId, routing: &Routing, outbox: &Outbox) -> Duration {
    let round_trips = outbox.round_trips();
    let to_leader = routing.group_leader(group).map(|(_, leader)| round_trips.minimum(leader));
    let to_farthest = routing.replicas(group).iter().map(|node| round_trips.minimum(*node)).max();
    to_leader.unwrap_or_default() + to_farthest.unwrap_or_default() + 2 * round_trips.fsync()
}

impl Transfer {
    /// The value of which the smallest share was sent, unless all of it was.
    fn next_value(&mut self) -> Option<&mut Value> {
        let unsent = self.values.iter_mut().filter(|value| value.sent_bytes < value.bytes.len());
        unsent.min_by_key(|value| ((value.sent_bytes as u64) << 32) / value.bytes.len() as u64)
    }

    fn progress(&mut self) -> Progress {
        match self.failure.clone() {
            Some(failure) => Progress::Failed(failure),
            None if self.in_flight.is_empty() && self.next_value().is_none() => Progress::Complete,
            None => Progress::Running,
        }
    }
}

impl Uploads {
    pub(crate) fn new(chunking: Chunking) -> Uploads {
        Uploads { chunking, ..Uploads::default() }
    }

    /// The longest value that travels in its write.
    #[inline]
    pub(crate) fn whole_bytes(&self) -> usize {
        self.chunking.whole_bytes
    }

    /// Whether there is nothing to send or to discard.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.ended.is_empty()
    }

    /// Begins or checks the uploads of a request. Once they are complete, its operations refer to
    /// them. A request that is planned again keeps its uploads.
    pub(crate) fn prepare(
        &mut self,
        id: RecordId,
        operations: &mut [(GroupId, Operation)],
        coordinator: CoordinatorId,
        incarnation: Incarnation,
        routing: &Routing,
    ) -> Progress {
        let whole_bytes = self.whole_bytes();
        let writes = large_writes(operations, whole_bytes);
        if writes.is_empty() {
            return Progress::Complete;
        }
        let transfer = self.requests.entry(id).or_default();
        if transfer.values.is_empty() {
            let values = writes.iter().flat_map(|write| write.values_by_key());
            for (key, bytes) in values.filter(|(_, bytes)| bytes.len() > whole_bytes) {
                self.count += 1;
                let group = routing.shard_of(slot_of(key)).group();
                transfer.values.push(Value {
                    group,
                    number: self.count,
                    bytes: bytes.clone(),
                    sent_bytes: 0,
                });
            }
        }
        let progress = transfer.progress();
        if progress == Progress::Complete {
            let mut numbers = transfer.values.iter().map(|value| value.number);
            let mut next =
                || UploadId { coordinator, incarnation, number: numbers.next().unwrap_or_default() };
            for write in writes {
                write.refer_to_uploads(whole_bytes, &mut next);
            }
        }
        progress
    }

    /// Handles the reply to an entry of an upload. Returns its request, unless that has ended.
    pub(crate) fn replied(
        &mut self,
        group: GroupId,
        number: u64,
        outcome: Outcome,
        now: Mono,
    ) -> Option<RecordId> {
        let is_it = |chunk: &Chunk| (chunk.group, chunk.number) == (group, number);
        let (id, transfer) = self.requests.iter_mut().find(|(_, it)| it.in_flight.iter().any(is_it))?;
        let chunk = transfer.in_flight.remove(transfer.in_flight.iter().position(is_it)?);
        match outcome {
            Outcome::Done { .. } => transfer.pace.committed(now - chunk.expected),
            // Whatever has become of the chunk, the write was not sent.
            Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown => {
                transfer.failure.get_or_insert(Failure::new(ErrorKind::Retry, UPLOAD_LOST));
            }
            Outcome::Failed(failure) => _ = transfer.failure.get_or_insert(failure),
        }
        Some(*id)
    }
}

impl WriteChannels {
    /// Adds the chunks for which the windows have room, and the entries that discard uploads.
    pub(super) fn queue_uploads(&mut self, now: Mono, routing: &Routing, outbox: &Outbox) {
        let mut uploads = std::mem::take(&mut self.uploads);
        // A late entry does no harm, and its request withdraws it when it ends.
        let deadline = Deadline::fixed(now + Duration::from_millis(MAX_DEADLINE_MS));
        let mut add = |group: GroupId, step: UploadStep| {
            let channel = Some(self.open(group)).filter(|channel| !channel.pushes_back())?;
            channel.add(UPLOAD, EntryAction::Upload(step), None, Timestamp::ZERO, deadline).ok()
        };
        uploads.ended.retain(|(group, number)| add(*group, UploadStep::Discard(*number)).is_none());
        for transfer in uploads.requests.values_mut().filter(|transfer| transfer.failure.is_none()) {
            while transfer.pace.has_room(transfer.in_flight.len())
                && let Some(value) = transfer.next_value()
            {
                let group = value.group;
                let end = value.bytes.len().min(value.sent_bytes + uploads.chunking.chunk_bytes);
                let chunk = UploadStep::Chunk {
                    number: value.number,
                    total_bytes: value.bytes.len() as u32,
                    offset: value.sent_bytes as u32,
                    bytes: value.bytes.slice(value.sent_bytes..end),
                };
                let Some(number) = add(group, chunk) else { break };
                value.sent_bytes = end;
                let expected = now + idle_latency(group, routing, outbox);
                transfer.in_flight.push(Chunk { group, number, expected });
            }
        }
        self.uploads = uploads;
    }

    /// Withdraws the chunks of a request that has ended, and discards its uploads.
    #[inline]
    pub(crate) fn end_uploads(&mut self, id: RecordId) {
        let Some(transfer) = self.uploads.requests.remove(&id) else { return };
        for chunk in transfer.in_flight.iter().rev() {
            self.open(chunk.group).expire(chunk.number);
        }
        // A shard that is out of reach must not make the list grow. It drops an upload by itself.
        let is_wanted = |value: &&Value| {
            value.sent_bytes > 0 && self.get(value.group).is_some_and(|channel| channel.has_room_for(1))
        };
        let ended: Vec<_> =
            transfer.values.iter().filter(is_wanted).map(|it| (it.group, it.number)).collect();
        self.uploads.ended.extend(ended);
    }
}
