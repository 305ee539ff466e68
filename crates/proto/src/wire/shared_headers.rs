//! Headers that forwarded writes, or their replies, share within one frame.
//!
//! A message that continues the previous one of its kind omits the header that they share:
//!
//! ```text
//! forward   | 0x7e | deadline | session | action      the next number; no request ID
//! reply     | 0x7d | reply                            the next number and commit time; no dots
//! users     | 0x7c | revision                         precedes a forward; holds until the next one
//! timed     | 0x7a | message | execution...           one execution for each reply in the message
//! ```
//!
//! An execution is twice its microseconds, plus one if it has met a lock.

use super::messages::take_deadline_ms;
use super::{Reader, Wire};
use crate::hlc::Timestamp;
use crate::ids::{GroupId, Incarnation, NodeId};
use crate::log::entry::ChannelPosition;
use crate::log::tentative::Dots;
use crate::peer::{ForwardedWrite, Message};
use crate::request::outcome::{Certificate, Lookups, Outcome};
use crate::request::returned::Series;
use crate::request::timing::Execution;

// No variant of `Message` has these numbers.
const NEXT_FORWARD: u8 = 0x7e;
const NEXT_REPLY: u8 = 0x7d;
const USERS_REVISION: u8 = 0x7c;
const SERIES_OFFSET: u8 = 0x7b;
const TIMED: u8 = 0x7a;

/// The headers that the next messages of a frame may omit. Sender and receiver each keep them.
#[derive(Debug, Default)]
pub(crate) struct SharedHeaders {
    forward: Option<(GroupId, ChannelPosition)>,
    reply: Option<ReplyHeader>,
    users_revision: u32,
    /// One more than the distance of a forward's number from its series; 0 without a series.
    series_offset: u64,
    /// Whether executions follow the message that was decoded last.
    is_timed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ReplyHeader {
    group: GroupId,
    incarnation: Incarnation,
    number: u64,
    at: Timestamp,
    served_by: NodeId,
}

impl SharedHeaders {
    /// Appends a message.
    #[inline]
    pub(crate) fn put(&mut self, message: &Message, out: &mut Vec<u8>) {
        if let Message::ForwardWrite { forward, .. } = message {
            if forward.users_revision != self.users_revision {
                self.users_revision = forward.users_revision;
                out.push(USERS_REVISION);
                self.users_revision.put(out);
            }
            let offset = match forward.series {
                Series::NONE => 0,
                Series(first) => 1 + u64::from((forward.position.number as u32).wrapping_sub(first)),
            };
            if std::mem::replace(&mut self.series_offset, offset) != offset {
                out.push(SERIES_OFFSET);
                offset.put(out);
            }
        }
        let mut is_timed = false;
        message.for_each_execution(|execution| is_timed |= execution != Execution::default());
        if is_timed {
            out.push(TIMED);
        }
        match message {
            Message::ForwardWrite { group, forward }
                if forward.client.is_none() && self.forward == Some((*group, forward.position)) =>
            {
                out.push(NEXT_FORWARD);
                forward.deadline_ms.put(out);
                forward.session.put(out);
                forward.action.put(out);
            }
            Message::WriteReply { outcome: Outcome::Done { reply, certificate }, dots, lookups, .. }
                if self.reply == header_of_reply(message)
                    && certificate.version == certificate.as_of
                    && dots.is_empty()
                    && *lookups == Lookups::default() =>
            {
                out.push(NEXT_REPLY);
                reply.put(out);
            }
            _ => message.put(out),
        }
        if is_timed {
            message.for_each_execution(|it| (u64::from(it.us) << 1 | u64::from(it.met_lock)).put(out));
        }
        self.follow(message);
    }

    /// Decodes the next message. The caller passes it to `complete` and `follow`.
    #[inline]
    pub(crate) fn take(&mut self, input: &mut Reader<'_>) -> Option<Message> {
        if input.skip(USERS_REVISION) {
            self.users_revision = input.take()?;
        }
        if input.skip(SERIES_OFFSET) {
            self.series_offset = input.take()?;
        }
        self.is_timed = input.skip(TIMED);
        if input.skip(NEXT_FORWARD) {
            let (group, position) = self.forward?;
            let deadline_ms = take_deadline_ms(input)?;
            let session = input.take()?;
            let forward = ForwardedWrite {
                position,
                deadline_ms,
                session,
                client: None,
                action: input.take()?,
                users_revision: 0,
                series: Series::NONE,
            };
            Some(Message::ForwardWrite { group, forward })
        } else if input.skip(NEXT_REPLY) {
            let ReplyHeader { group, incarnation, number, at, served_by } = self.reply?;
            let certificate = Certificate { version: at, as_of: at, served_by, ..Certificate::default() };
            let outcome = Outcome::Done { reply: input.take()?, certificate };
            let dots = Dots::NONE;
            Some(Message::WriteReply {
                group,
                incarnation,
                number,
                outcome,
                dots,
                lookups: Lookups::default(),
            })
        } else {
            input.take()
        }
    }

    /// Gives a decoded forward the revision and the series that the frame has stated, and a reply
    /// its executions. Returns `false` if those are invalid.
    #[inline]
    pub(crate) fn complete(&self, message: &mut Message, input: &mut Reader<'_>) -> bool {
        if let Message::ForwardWrite { forward, .. } = message {
            forward.users_revision = self.users_revision;
            if let Some(distance) = self.series_offset.checked_sub(1) {
                forward.series = Series(forward.position.number.wrapping_sub(distance) as u32);
            }
        }
        let mut is_whole = true;
        if self.is_timed {
            message.set_executions(|| match input.take::<u64>() {
                Some(both) if both >> 33 == 0 => {
                    Execution { us: (both >> 1) as u32, met_lock: both & 1 == 1 }
                }
                _ => {
                    is_whole = false;
                    Execution::default()
                }
            });
        }
        is_whole
    }

    /// Records what may follow this message.
    #[inline]
    pub(crate) fn follow(&mut self, message: &Message) {
        if let Message::ForwardWrite { group, forward } = message {
            self.forward = Some((*group, forward.position.next()));
        } else if let Some(header) = header_of_reply(message) {
            self.reply =
                Some(ReplyHeader { number: header.number.wrapping_add(1), at: header.at.next(), ..header });
        }
    }
}

#[inline]
fn header_of_reply(message: &Message) -> Option<ReplyHeader> {
    let &Message::WriteReply {
        group, incarnation, number, outcome: Outcome::Done { certificate, .. }, ..
    } = message
    else {
        return None;
    };
    Some(ReplyHeader { group, incarnation, number, at: certificate.as_of, served_by: certificate.served_by })
}
