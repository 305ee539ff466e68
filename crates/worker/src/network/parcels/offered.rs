//! The large replies that a worker keeps until their coordinators have fetched them.
//!
//! A reply is encoded only when it is fetched. Until then it shares the memory of the stored
//! values.
//!
//! Invariant: a request has at most one parcel, however often it is repeated.

use super::packing::pack;
use super::{SILENCE, replies_in, reply_bytes, reply_in};
use crate::limits::{MAX_PARCEL_BYTES, MAX_PARCELS};
use crate::network::outbox::weight_bytes;
use bytes::Bytes;
use proto::ids::{CoordinatorId, Incarnation};
use proto::log::upload::Chunking;
use proto::peer::{Awaited, Message, ParcelId, ParcelStep};
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::Outcome;
use proto::time::Mono;

/// The parcels of one worker.
#[derive(Debug, Default)]
pub(crate) struct Offered {
    chunking: Chunking,
    incarnation: Incarnation,
    count: u64,
    parcels: Vec<Parcel>,
}

#[derive(Debug)]
struct Parcel {
    id: ParcelId,
    to: CoordinatorId,
    request: (Incarnation, Awaited),
    parts: Vec<Bytes>,
    total_bytes: usize,
    /// The offset of the next chunk, once it is being fetched.
    next: Option<usize>,
    /// The first tick since its coordinator's last message.
    silent_since: Option<Mono>,
}

impl Parcel {
    fn unsent_from(&self) -> Option<usize> {
        self.next.filter(|next| *next < self.total_bytes)
    }

    /// The bytes from an offset to the end of its part.
    fn rest_of_part(&self, mut offset: usize) -> Option<Bytes> {
        for part in &self.parts {
            match offset.checked_sub(part.len()) {
                Some(rest) => offset = rest,
                None => return Some(part.slice(offset..)),
            }
        }
        None
    }
}

impl Offered {
    pub(crate) fn new(incarnation: Incarnation, chunking: Chunking) -> Offered {
        Offered { chunking, incarnation, ..Offered::default() }
    }

    pub(crate) fn chunking(&self) -> Chunking {
        self.chunking
    }

    /// Whether the reply with this outcome is too large to travel whole.
    #[inline]
    pub(crate) fn is_large(&self, outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Done { reply, .. } if reply.weight_bytes() > self.chunking.whole_bytes)
    }

    /// Replaces a large reply by its offer, or by an error if too many wait. A vote then travels
    /// whole.
    #[inline]
    pub(crate) fn offer_if_large(&mut self, to: CoordinatorId, message: &mut Message) {
        if reply_bytes(message) > self.chunking.whole_bytes {
            self.offer(to, message);
        }
    }

    #[cold]
    fn offer(&mut self, to: CoordinatorId, message: &mut Message) {
        // A worker has another ID in its channel to the sequencer, but fetches with its own.
        let to = CoordinatorId::of(to.node(), to.core());
        let weight_bytes = weight_bytes(message);
        let Some((request, _)) = replies_in(message) else { return };
        let offer = |id| Message::Parcel(id, ParcelStep::Offer(request.0, request.1));
        if let Some(known) = self.parcels.iter().find(|it| (it.to, it.request) == (to, request)) {
            *message = offer(known.id);
        } else if self.parcels.len() >= MAX_PARCELS || self.bytes() + weight_bytes > MAX_PARCEL_BYTES {
            if let Some((_, outcome)) = reply_in(message) {
                reject(request.1, outcome);
            }
        } else {
            self.count += 1;
            let id = ParcelId { incarnation: self.incarnation, number: self.count };
            let parts = pack(&mut std::mem::replace(message, offer(id)), self.chunking.chunk_bytes);
            let total_bytes = parts.iter().map(Bytes::len).sum();
            self.parcels.push(Parcel { id, to, request, parts, total_bytes, next: None, silent_since: None });
        }
    }

    /// Handles a coordinator's `Fetch`, `Keep` or `Release`. Returns the reply, if it needs one.
    pub(crate) fn step(
        &mut self,
        from: CoordinatorId,
        id: ParcelId,
        step: &ParcelStep,
    ) -> Option<ParcelStep> {
        let Some(at) = self.parcels.iter().position(|it| (it.id, it.to) == (id, from)) else {
            return (*step != ParcelStep::Release).then_some(ParcelStep::Gone);
        };
        let parcel = &mut self.parcels[at];
        parcel.silent_since = None;
        match step {
            ParcelStep::Fetch(offset) => parcel.next = Some(*offset as usize),
            ParcelStep::Release => drop(self.parcels.remove(at)),
            _ => {}
        }
        None
    }

    /// The coordinators that wait for chunks.
    pub(crate) fn fetchers(&self) -> impl Iterator<Item = CoordinatorId> {
        self.parcels.iter().filter(|parcel| parcel.unsent_from().is_some()).map(|parcel| parcel.to)
    }

    /// The next chunk for a coordinator.
    pub(crate) fn next_chunk(&mut self, to: CoordinatorId) -> Option<Message> {
        self.parcels.iter_mut().filter(|parcel| parcel.to == to).find_map(|parcel| {
            let offset = parcel.unsent_from()?;
            let mut bytes = parcel.rest_of_part(offset)?;
            bytes.truncate(self.chunking.chunk_bytes);
            parcel.next = Some(offset + bytes.len());
            let chunk =
                ParcelStep::Chunk { total_bytes: parcel.total_bytes as u32, offset: offset as u32, bytes };
            Some(Message::Parcel(parcel.id, chunk))
        })
    }

    /// Drops the parcels whose coordinators are silent. Called once per tick.
    pub(crate) fn tick(&mut self, now: Mono) {
        self.parcels.retain_mut(|parcel| now - *parcel.silent_since.get_or_insert(now) < SILENCE);
    }

    /// The size of the replies that it keeps.
    pub(crate) fn bytes(&self) -> usize {
        self.parcels.iter().map(|parcel| parcel.total_bytes).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.parcels.is_empty()
    }
}

/// Replaces the outcome of a request whose reply finds no room.
fn reject(request: Awaited, outcome: &mut Outcome) {
    const WHY: &str = "too many large replies are on their way from the shard's node";
    *outcome = Outcome::Failed(match request {
        Awaited::Read(_) => Failure::new(ErrorKind::Retry, format!("{WHY}; retry in a moment")),
        _ => Failure::reply_dropped(WHY),
    });
}
