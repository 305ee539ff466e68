//! The large replies that a worker keeps until their coordinators have fetched them.
//!
//! A reply is encoded only when it is fetched. Until then it shares the memory of the stored
//! values.
//!
//! Invariant: a request has at most one parcel, however often it is repeated.

use super::SILENCE;
use crate::limits::{MAX_PARCEL_BYTES, MAX_PARCELS};
use crate::network::outbox::weight_bytes;
use bytes::Bytes;
use proto::error::{ErrorKind, Failure};
use proto::ids::{CoordinatorId, Incarnation};
use proto::outcome::Outcome;
use proto::peer::{Awaited, Message, ParcelId, ParcelStep};
use proto::reply::Reply;
use proto::sequencer::SEQUENCER_CHANNEL;
use proto::time::Mono;
use proto::upload::Chunking;
use proto::wire::Wire;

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
    weight_bytes: usize,
    content: Content,
    /// The first tick since its coordinator's last message.
    silent_since: Option<Mono>,
}

#[derive(Debug)]
enum Content {
    Reply(Box<Message>),
    /// With the offset of the next chunk.
    Encoded(Bytes, usize),
}

/// The request to which a message replies, and its outcome, if it can be a parcel.
#[inline]
fn reply_in(message: &mut Message) -> Option<((Incarnation, Awaited), &mut Outcome)> {
    Some(match message {
        Message::ReadReply { incarnation, id, outcome, .. } => ((*incarnation, Awaited::Read(*id)), outcome),
        Message::WriteReply { group, incarnation, number, outcome, .. } => {
            ((*incarnation, Awaited::Write(*group, *number)), outcome)
        }
        Message::TentativeReply { incarnation, id, outcome, .. } => {
            ((*incarnation, Awaited::Tentative(*id)), outcome)
        }
        Message::SequencerReplies { incarnation, replies } => {
            let [only] = &mut replies[..] else { return None };
            ((*incarnation, Awaited::Write(SEQUENCER_CHANNEL, only.number)), &mut only.outcome)
        }
        _ => return None,
    })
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

    /// Replaces a large reply by its offer, or by an error if too many wait.
    #[inline]
    pub(crate) fn offer_if_large(&mut self, to: CoordinatorId, message: &mut Message) {
        if reply_in(message).is_some_and(|(_, outcome)| self.is_large(outcome)) {
            self.offer(to, message);
        }
    }

    #[cold]
    fn offer(&mut self, to: CoordinatorId, message: &mut Message) {
        let weight_bytes = weight_bytes(message);
        let Some((request, outcome)) = reply_in(message) else { return };
        let offer = |id| Message::Parcel(id, ParcelStep::Offer(request.0, request.1));
        if let Some(known) = self.parcels.iter().find(|it| (it.to, it.request) == (to, request)) {
            *message = offer(known.id);
        } else if self.parcels.len() >= MAX_PARCELS || self.bytes() + weight_bytes > MAX_PARCEL_BYTES {
            reject(request.1, outcome);
        } else {
            self.count += 1;
            let id = ParcelId { incarnation: self.incarnation, number: self.count };
            let content = Content::Reply(Box::new(std::mem::replace(message, offer(id))));
            self.parcels.push(Parcel { id, to, request, weight_bytes, content, silent_since: None });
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
        match (step, &mut parcel.content) {
            (ParcelStep::Fetch(offset), Content::Encoded(_, next)) => *next = *offset as usize,
            (ParcelStep::Fetch(offset), Content::Reply(reply)) => {
                let mut bytes = Vec::with_capacity(parcel.weight_bytes);
                reply.put(&mut bytes);
                parcel.content = Content::Encoded(bytes.into(), *offset as usize);
            }
            (ParcelStep::Release, _) => drop(self.parcels.remove(at)),
            _ => {}
        }
        None
    }

    /// The coordinators that wait for chunks.
    pub(crate) fn fetchers(&self) -> impl Iterator<Item = CoordinatorId> {
        let has_more =
            |it: &&Parcel| matches!(&it.content, Content::Encoded(bytes, next) if *next < bytes.len());
        self.parcels.iter().filter(has_more).map(|parcel| parcel.to)
    }

    /// The next chunk for a coordinator.
    pub(crate) fn next_chunk(&mut self, to: CoordinatorId) -> Option<Message> {
        self.parcels.iter_mut().filter(|parcel| parcel.to == to).find_map(|parcel| {
            let Content::Encoded(whole, next) = &mut parcel.content else { return None };
            let offset = Some(*next).filter(|next| *next < whole.len())?;
            *next = whole.len().min(offset + self.chunking.chunk_bytes);
            let bytes = whole.slice(offset..*next);
            let chunk = ParcelStep::Chunk { total_bytes: whole.len() as u32, offset: offset as u32, bytes };
            Some(Message::Parcel(parcel.id, chunk))
        })
    }

    /// Drops the parcels whose coordinators are silent. Called once per tick.
    pub(crate) fn tick(&mut self, now: Mono) {
        self.parcels.retain_mut(|parcel| now - *parcel.silent_since.get_or_insert(now) < SILENCE);
    }

    /// The size of the replies that it keeps.
    pub(crate) fn bytes(&self) -> usize {
        self.parcels.iter().map(|parcel| parcel.weight_bytes).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.parcels.is_empty()
    }
}

/// Replaces the outcome of a request whose reply finds no room.
fn reject(request: Awaited, outcome: &mut Outcome) {
    const WHY: &str = "too many large replies are on their way from the shard's node";
    match (request, outcome) {
        (Awaited::Read(_), outcome) => {
            *outcome = Outcome::Failed(Failure::new(ErrorKind::Retry, format!("{WHY}; retry in a moment")));
        }
        (_, Outcome::Done { reply, .. }) => {
            *reply = Reply::error(format!("ERR the command ran, but its reply was dropped: {WHY}"));
        }
        (_, Outcome::Failed(_)) => {}
    }
}
