//! The reply to a command, before a frontend encodes it as RESP2, RESP3 or JSON.
//!
//! The variants are those of RESP3; `resp::encode` maps them for RESP2 clients. A rejection by the
//! state machine (`WRONGTYPE`, an unmet condition) is an ordinary reply, because every replica must
//! compute the same one.
//!
//! Between nodes and in the dedup table, a reply is encoded as RESP3 (`resp::encode_for_peer`).
//! That codec is bounded and does not recurse, so hostile input cannot overflow the stack.

use crate::request::error::Failure;
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A reply, in the terms of RESP3.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// An absent value (`$-1` in RESP2, `_` in RESP3).
    Nil,
    /// An absent array (`*-1` in RESP2, `_` in RESP3).
    NilArray,
    /// A short status such as `OK`.
    Simple(&'static str),
    /// A status line that is not fixed at compile time.
    Status(String),
    /// An error: its first word is the code that clients match on.
    Error(String),
    /// An error that Redis would not return, such as that of a limit. The command has had no
    /// effect, and neither may its transaction or script. It is encoded like [`Reply::Error`].
    Abort(String),
    /// An integer.
    Int(i64),
    /// Bytes.
    Bulk(Bytes),
    /// A floating-point number (a bulk string in RESP2).
    Double(f64),
    /// A boolean (`:1` or `:0` in RESP2).
    Bool(bool),
    /// An array.
    Array(Vec<Reply>),
    /// Key and value pairs (a flat array in RESP2).
    Map(Vec<(Reply, Reply)>),
    /// A set (an array in RESP2).
    Set(Vec<Reply>),
    /// Ordered pairs, such as members with scores: an array of two-element arrays (a flat array in
    /// RESP2).
    Pairs(Vec<(Reply, Reply)>),
    /// A result for each of several keys: a map (an array of two-element arrays in RESP2).
    ByKey(Vec<(Reply, Reply)>),
    /// Text with a format, `txt` or `mkd` (a bulk string in RESP2).
    Verbatim(&'static str, String),
    /// An out-of-band message, such as a Pub/Sub message (an array in RESP2).
    Push(Vec<Reply>),
    /// The digits of an integer of any size (a bulk string in RESP2). Only scripts return one.
    BigNumber(String),
}

impl Reply {
    /// `+OK`
    pub const OK: Reply = Reply::Simple("OK");

    /// A bulk string from anything that holds bytes.
    pub fn bulk(bytes: impl Into<Bytes>) -> Reply {
        Reply::Bulk(bytes.into())
    }

    /// An error reply. `text` begins with its error code (`ERR …`, `WRONGTYPE …`).
    pub fn error(text: impl Into<String>) -> Reply {
        Reply::Error(text.into())
    }

    /// The error for an operation on a value of another type.
    pub fn wrong_type() -> Reply {
        Reply::error("WRONGTYPE Operation against a key holding the wrong kind of value")
    }

    /// The error in place of a reply that exceeds this limit, after its command has run.
    pub fn undeliverable(limit_bytes: usize) -> Reply {
        Reply::error(format!("UNKNOWN {}", Failure::undeliverable(limit_bytes).message))
    }

    /// The error for a read whose reply exceeds this limit.
    pub fn too_large(limit_bytes: usize) -> Reply {
        Reply::error(format!(
            "ERR the reply is larger than {limit_bytes} bytes; ask for fewer keys or elements at once"
        ))
    }

    /// Whether this is an error reply.
    pub fn is_error(&self) -> bool {
        matches!(self, Reply::Error(_) | Reply::Abort(_))
    }

    /// Whether this error discards its whole transaction or script.
    pub fn is_abort(&self) -> bool {
        matches!(self, Reply::Abort(_))
    }

    /// Converts a [`Reply::Abort`] to the reply of the `whole` that it discards, a transaction or
    /// a script.
    #[must_use]
    pub fn discarding(self, whole: &str) -> Reply {
        match self {
            Reply::Abort(text) => Reply::Error(format!("{text}; the {whole} had no effect")),
            other => other,
        }
    }

    /// The approximate size in bytes, for limits: the payload, plus a small constant for each
    /// element.
    #[inline]
    pub fn weight_bytes(&self) -> usize {
        const PER_ELEMENT: usize = 16;
        // Most replies and most of their elements are bulk strings, which need no call.
        PER_ELEMENT + if let Reply::Bulk(bytes) = self { bytes.len() } else { self.payload_bytes() }
    }

    fn payload_bytes(&self) -> usize {
        match self {
            Reply::Nil | Reply::NilArray | Reply::Int(_) | Reply::Double(_) | Reply::Bool(_) => 0,
            Reply::Simple(text) => text.len(),
            Reply::Status(text)
            | Reply::Error(text)
            | Reply::Abort(text)
            | Reply::Verbatim(_, text)
            | Reply::BigNumber(text) => text.len(),
            Reply::Bulk(bytes) => bytes.len(),
            Reply::Array(items) | Reply::Set(items) | Reply::Push(items) => {
                items.iter().map(Reply::weight_bytes).sum()
            }
            Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::ByKey(pairs) => {
                pairs.iter().map(|(k, v)| k.weight_bytes() + v.weight_bytes()).sum()
            }
        }
    }
}

impl Serialize for Reply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&crate::resp::encode_for_peer(self))
    }
}

impl<'de> Deserialize<'de> for Reply {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Reply, D::Error> {
        let bytes = Bytes::deserialize(deserializer)?;
        crate::resp::decode_reply_exact(&bytes).map_err(serde::de::Error::custom)
    }
}
