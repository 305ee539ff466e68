//! Large replies between nodes (`proto::peer::ParcelStep`).
//!
//! One frame with such a reply would hold up everything else on its link. So the outbox keeps the
//! reply and offers it (`offered`), and the coordinator's worker fetches it as bulk data
//! (`arriving`). It fetches one parcel from each node at a time, and begins only while its clients
//! have room.
//!
//! Safety does not depend on this. A parcel that is lost is a reply that is lost, and its request
//! is repeated as usual.

mod arriving;
mod offered;
mod packing;

pub use arriving::{Arriving, Chunk};
pub(crate) use offered::Offered;

use proto::ids::Incarnation;
use proto::legacy::two_phase::TwoPhaseStep;
use proto::peer::sequencer::{BatchMessage, SEQUENCER_CHANNEL};
use proto::peer::{Awaited, Message};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use std::time::Duration;

/// Either side forgets a parcel after the other has been silent for this long.
const SILENCE: Duration = Duration::from_secs(5);
/// How often the coordinator's worker renews a parcel.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// The weight of the replies in a message.
#[inline]
pub(crate) fn reply_bytes(message: &mut Message) -> usize {
    match message {
        Message::TwoPhase { step: TwoPhaseStep::Answered { outcome: Some(outcome), .. }, .. } => {
            outcome.weight_bytes()
        }
        Message::SequencerReplies { replies, .. } => replies.iter().map(|it| it.outcome.weight_bytes()).sum(),
        Message::BundleReply(reply) => reply.weight_bytes(),
        _ => replies_in(message).map_or(0, |(_, replies)| replies.iter().map(Reply::weight_bytes).sum()),
    }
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

/// The request to which a message replies, and the replies themselves, if it can be a parcel. A
/// vote has one for each step of its part.
#[inline]
fn replies_in(message: &mut Message) -> Option<((Incarnation, Awaited), &mut [Reply])> {
    if let Message::Batch { message: BatchMessage::Vote { shard, id, attempt, vote: Ok(vote) }, .. } = message
    {
        return Some(((Incarnation::default(), Awaited::Vote(*shard, *id, *attempt)), &mut vote.replies));
    }
    let (request, Outcome::Done { reply, .. }) = reply_in(message)? else { return None };
    Some((request, std::slice::from_mut(reply)))
}
