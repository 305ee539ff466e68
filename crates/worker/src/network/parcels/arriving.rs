//! The large replies that a worker has been offered, and fetches.
//!
//! Chunks count only in order. After a gap or a silence, the worker asks for the rest again.
//!
//! Invariant: of the parcels from one node, only the oldest has any chunks.

use super::packing::unpack;
use super::{RENEWAL_INTERVAL, SILENCE};
use crate::limits::{MAX_PARCELS, MAX_REPLY_BYTES};
use crate::network::Outbox;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::ids::{CoordinatorId, NodeId};
use proto::peer::chunks::ChunkBuffer;
use proto::peer::{Awaited, Message, ParcelId, ParcelStep};
use proto::time::Mono;

/// The parcels that one worker waits for, in the order of their offers.
#[derive(Debug, Default)]
pub struct Arriving(Vec<Parcel>);

/// A piece of a parcel, as it arrives.
#[derive(Debug)]
pub struct Chunk {
    /// Where it begins in the parcel.
    pub offset: usize,
    /// The length of the whole parcel.
    pub total_bytes: usize,
    /// Its content.
    pub bytes: Bytes,
}

#[derive(Debug)]
struct Parcel {
    id: ParcelId,
    from: CoordinatorId,
    request: Awaited,
    content: ChunkBuffer,
    /// When it was offered, or a chunk of any parcel last came from its node.
    progressed: Mono,
    /// When it was last fetched; `None` while it waits for its turn.
    fetched: Option<Mono>,
    renewed: Mono,
}

impl Parcel {
    fn send(&self, step: ParcelStep, outbox: &mut Outbox) {
        outbox.answer(self.from, Message::Parcel(self.id, step));
    }

    fn fetch(&mut self, now: Mono, outbox: &mut Outbox) {
        self.fetched = Some(now);
        self.send(ParcelStep::Fetch(self.content.received_bytes() as u32), outbox);
    }
}

impl Arriving {
    /// Whether it waits for none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Handles an offer. `request` is `None` if the coordinator no longer waits for that reply.
    pub fn offered(
        &mut self,
        from: CoordinatorId,
        id: ParcelId,
        request: Option<Awaited>,
        now: Mono,
        outbox: &mut Outbox,
    ) {
        if self.position(from, id).is_some() {
            return;
        }
        let is_new = |request: &Awaited| self.0.iter().all(|parcel| parcel.request != *request);
        let request = if self.0.len() < MAX_PARCELS { request.filter(is_new) } else { None };
        let Some(request) = request else {
            return outbox.answer(from, Message::Parcel(id, ParcelStep::Release));
        };
        let content = ChunkBuffer::default();
        self.0.push(Parcel { id, from, request, content, progressed: now, fetched: None, renewed: now });
        self.fetch_next(from.node(), now, outbox);
    }

    /// Handles a chunk. Returns the reply once it is whole.
    pub fn add_chunk(
        &mut self,
        from: CoordinatorId,
        id: ParcelId,
        chunk: &Chunk,
        now: Mono,
        outbox: &mut Outbox,
    ) -> Option<Message> {
        let at = self.position(from, id)?;
        let parcel = &mut self.0[at];
        let Chunk { offset, total_bytes, ref bytes } = *chunk;
        parcel.fetched?;
        let whole = parcel.content.add(offset, bytes, total_bytes, 2 * MAX_REPLY_BYTES).ok()?;
        for parcel in &mut self.0 {
            if parcel.from.node() == from.node() {
                parcel.progressed = now;
            }
        }
        let whole = whole?;
        reached(Mark::ParcelDelivered);
        outbox.room_mut().take(whole.len());
        self.release(at, now, outbox);
        unpack(&whole)
    }

    /// Handles the notice that the sender no longer has a parcel.
    pub fn gone(&mut self, from: CoordinatorId, id: ParcelId, now: Mono, outbox: &mut Outbox) {
        if let Some(at) = self.position(from, id) {
            self.release(at, now, outbox);
        }
    }

    /// Drops the parcels that are no longer awaited or whose senders are silent, and renews the
    /// others. Returns the requests whose replies are on their way. Called once per tick.
    pub fn tick(
        &mut self,
        is_awaited: impl Fn(Awaited) -> bool,
        now: Mono,
        outbox: &mut Outbox,
    ) -> Vec<Awaited> {
        self.resume(now, outbox);
        let is_over = |parcel: &Parcel| !is_awaited(parcel.request) || now - parcel.progressed >= SILENCE;
        while let Some(at) = self.0.iter().rposition(is_over) {
            self.release(at, now, outbox);
        }
        let mut moving = Vec::new();
        for parcel in &mut self.0 {
            let timeout = outbox.round_trips().request_timeout(parcel.from.node());
            if parcel.fetched.is_some_and(|at| now - at.max(parcel.progressed) >= timeout) {
                parcel.fetch(now, outbox);
            } else if now - parcel.renewed >= RENEWAL_INTERVAL {
                parcel.renewed = now;
                parcel.send(ParcelStep::Keep, outbox);
            }
            moving.extend((now - parcel.progressed < timeout).then_some(parcel.request));
        }
        moving
    }

    fn position(&self, from: CoordinatorId, id: ParcelId) -> Option<usize> {
        self.0.iter().position(|parcel| (parcel.from, parcel.id) == (from, id))
    }

    fn release(&mut self, at: usize, now: Mono, outbox: &mut Outbox) {
        let parcel = self.0.remove(at);
        parcel.send(ParcelStep::Release, outbox);
        self.fetch_next(parcel.from.node(), now, outbox);
    }

    /// Fetches the next parcel of each node that is sending none, as far as there is room.
    pub fn resume(&mut self, now: Mono, outbox: &mut Outbox) {
        let mut nodes = Vec::new();
        for parcel in &self.0 {
            if !nodes.contains(&parcel.from.node()) {
                nodes.push(parcel.from.node());
            }
        }
        for node in nodes {
            self.fetch_next(node, now, outbox);
        }
    }

    /// The requests whose parcels are not being fetched yet.
    pub fn unfetched(&self) -> impl Iterator<Item = Awaited> {
        self.0.iter().filter(|parcel| parcel.fetched.is_none()).map(|parcel| parcel.request)
    }

    fn fetch_next(&mut self, node: NodeId, now: Mono, outbox: &mut Outbox) {
        let is_from_node = |parcel: &Parcel| parcel.from.node() == node;
        let Some(oldest) = self.0.iter().position(is_from_node).filter(|at| self.0[*at].fetched.is_none())
        else {
            return;
        };
        // A batch holds locks while it waits for a vote, so that must not wait for any client.
        let has_vote = self.0.iter().any(|it| is_from_node(it) && matches!(it.request, Awaited::Vote(..)));
        let arriving_bytes: usize = self.0.iter().map(|parcel| parcel.content.received_bytes()).sum();
        if has_vote || outbox.room().free_bytes() > arriving_bytes {
            return self.0[oldest].fetch(now, outbox);
        }
        // This wait is not the sender's silence.
        for parcel in self.0.iter_mut().filter(|parcel| is_from_node(parcel)) {
            parcel.progressed = now;
        }
    }
}
