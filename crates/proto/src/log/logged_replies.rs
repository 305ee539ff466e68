//! The serde encoding of replies inside log entries.
//!
//! Released versions skip an entry whose reply has a line above `MAX_LINE_BYTES` or a string above
//! `MAX_COMMAND_BYTES`, and such an entry must never gain an effect. So the reader rejects these
//! replies, and the writer shortens them. Snapshots and peer messages have no such limits.

use crate::limits::MAX_COMMAND_BYTES;
use crate::request::outcome::Outcome;
use crate::resp::{MAX_LINE_BYTES, shortened_line};
use crate::values::reply::Reply;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A field of a log entry that contains replies.
pub(crate) trait Replies: Clone {
    /// Whether all are within the limits.
    fn fit(&self) -> bool;

    /// Makes them fit.
    fn shorten(&mut self);
}

impl Replies for Reply {
    fn fit(&self) -> bool {
        match self {
            Reply::Nil | Reply::NilArray | Reply::Int(_) | Reply::Double(_) | Reply::Bool(_) => true,
            Reply::Simple(text) => text.len() <= MAX_LINE_BYTES,
            Reply::Status(text) | Reply::Error(text) | Reply::Abort(text) | Reply::BigNumber(text) => {
                text.len() <= MAX_LINE_BYTES
            }
            Reply::Verbatim(_, text) => "txt:".len() + text.len() <= MAX_COMMAND_BYTES,
            Reply::Bulk(bytes) => bytes.len() <= MAX_COMMAND_BYTES,
            Reply::Array(items) | Reply::Set(items) | Reply::Push(items) => items.iter().all(Reply::fit),
            Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::ByKey(pairs) => {
                pairs.iter().all(|(key, value)| key.fit() && value.fit())
            }
        }
    }

    fn shorten(&mut self) {
        match self {
            Reply::Error(text) | Reply::Abort(text) => *text = shortened_line(text).to_owned(),
            Reply::Array(items) | Reply::Set(items) | Reply::Push(items) => {
                for item in items {
                    item.shorten();
                }
            }
            other if other.fit() => {}
            other => *other = Reply::undeliverable(MAX_COMMAND_BYTES),
        }
    }
}

impl Replies for Option<Reply> {
    fn fit(&self) -> bool {
        self.as_ref().is_none_or(Reply::fit)
    }

    fn shorten(&mut self) {
        if let Some(reply) = self {
            reply.shorten();
        }
    }
}

impl<Position: Clone> Replies for Vec<(Position, Outcome)> {
    fn fit(&self) -> bool {
        !self.iter().any(|(_, outcome)| matches!(outcome, Outcome::Done { reply, .. } if !reply.fit()))
    }

    fn shorten(&mut self) {
        for (_, outcome) in self {
            if let Outcome::Done { reply, .. } = outcome {
                reply.shorten();
            }
        }
    }
}

pub(crate) fn serialize<T: Replies + Serialize, S: Serializer>(
    replies: &T,
    to: S,
) -> Result<S::Ok, S::Error> {
    if replies.fit() {
        return replies.serialize(to);
    }
    let mut shortened = replies.clone();
    shortened.shorten();
    shortened.serialize(to)
}

pub(crate) fn deserialize<'de, T: Replies + Deserialize<'de>, D: Deserializer<'de>>(
    from: D,
) -> Result<T, D::Error> {
    let replies = T::deserialize(from)?;
    if replies.fit() { Ok(replies) } else { Err(D::Error::custom("a logged reply exceeds the size limit")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ops::ScriptResult;
    use crate::resp::{decode_reply, encode_for_peer};

    #[test]
    fn an_entry_has_exactly_the_replies_that_the_bounded_decoder_accepts() {
        for len in [MAX_LINE_BYTES, MAX_LINE_BYTES + 1] {
            let reply = |len| Reply::Array(vec![Reply::OK, Reply::Error("e".repeat(len))]);
            let is_accepted = decode_reply(&mut encode_for_peer(&reply(len))[..].into()).is_ok();
            assert_eq!(is_accepted, len == MAX_LINE_BYTES);
            let released = postcard::to_vec(&(reply(len), Vec::<u8>::new())).unwrap();
            assert_eq!(postcard::from_bytes::<ScriptResult>(&released).is_ok(), is_accepted);
            assert!(postcard::from_bytes::<Reply>(&released) == Ok(reply(len)));
            let written = postcard::to_vec(&ScriptResult { reply: reply(len), looked_at: Vec::new() });
            let read: ScriptResult = postcard::from_bytes(&written.unwrap()).unwrap();
            assert!(read.reply == reply(MAX_LINE_BYTES));
        }
    }
}
