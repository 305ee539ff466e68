//! A superseded write in the conflict log: the reply to `CONFLICTS`, and its JSON form for the HTTP
//! API and the command line.
//!
//! Timestamps are strings in both, because many JSON parsers lose precision on large numbers. The
//! JSON also has two of them in milliseconds since the Unix epoch, by the hybrid clock: when the
//! origin accepted the write, and when the log resolved it.
//!
//! `CONFLICTS` can run in a transaction, whose reply is replicated state. So the reply, including
//! its explanations, must be identical in all releases that can share a cluster.
//!
//! Invariant: [`Superseded::read`] parses everything that [`Superseded::reply`] produces.
//! `shard::arbitration` determines which writes the log keeps, and for how long.

use crate::hlc::Timestamp;
use crate::log::tentative::SupersedeReason;
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};
use std::fmt;

/// One superseded write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Superseded {
    /// The key, shortened if it is long.
    pub key: Bytes,
    /// The command that had no effect, without its key.
    pub write: String,
    /// The write's dot: its origin and number.
    pub operation: String,
    /// The write's `time`: when its origin accepted it.
    pub taken: Timestamp,
    /// The origin's safe time of the shard at that moment.
    pub seen: Timestamp,
    /// Why it had no effect.
    pub by: SupersededBy,
    /// The commit timestamp of the entry that resolved it.
    pub decided: Timestamp,
}

/// Why a write was superseded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SupersededBy {
    /// The origin had not seen this strong write of the same key or field.
    StrongWrite {
        /// Its commit timestamp.
        at: Timestamp,
    },
    /// A newer tentative write of the same key or field won.
    NewerWrite {
        /// The winner's dot.
        operation: String,
        /// The winner's commit timestamp.
        at: Timestamp,
    },
    /// The origin's safe time was below the GC floor.
    Floor {
        /// The GC floor.
        at: Timestamp,
    },
    /// The command fails on the value that the key held when the write was resolved.
    Value,
    /// The value has expired, and the origin had not seen that it got an expiry.
    Expiry,
    /// A different write has used its request ID.
    RequestId,
}

impl From<SupersedeReason> for SupersededBy {
    fn from(why: SupersedeReason) -> SupersededBy {
        match why {
            SupersedeReason::Strong(at) => SupersededBy::StrongWrite { at },
            SupersedeReason::Newer { dot, at } => SupersededBy::NewerWrite { operation: dot.to_string(), at },
            SupersedeReason::Floor(at) => SupersededBy::Floor { at },
            SupersedeReason::Rejected => SupersededBy::Value,
            SupersedeReason::MissedExpiry => SupersededBy::Expiry,
            SupersedeReason::ReusedId => SupersededBy::RequestId,
        }
    }
}

impl SupersededBy {
    /// The stable identifier of the reason, for programs.
    pub fn word(&self) -> &'static str {
        match self {
            SupersededBy::StrongWrite { .. } => "strong write",
            SupersededBy::NewerWrite { .. } => "newer write",
            SupersededBy::Floor { .. } => "floor",
            SupersededBy::Value => "value",
            SupersededBy::Expiry => "expiry",
            SupersededBy::RequestId => "request id",
        }
    }

    /// The winner's dot, if a tentative write won.
    pub fn operation(&self) -> Option<&str> {
        match self {
            SupersededBy::NewerWrite { operation, .. } => Some(operation),
            _ => None,
        }
    }

    /// The winner's commit timestamp, or the GC floor.
    pub fn at(&self) -> Option<Timestamp> {
        match self {
            SupersededBy::StrongWrite { at }
            | SupersededBy::NewerWrite { at, .. }
            | SupersededBy::Floor { at } => Some(*at),
            SupersededBy::Value | SupersededBy::Expiry | SupersededBy::RequestId => None,
        }
    }
}

impl fmt::Display for SupersededBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SupersededBy::StrongWrite { at } => write!(f, "a strong write at {at} that it had not seen"),
            SupersededBy::NewerWrite { operation, at } => {
                write!(f, "the newer operation {operation}, decided at {at}")
            }
            SupersededBy::Floor { at } => {
                write!(f, "writes and deletions up to {at} may be forgotten, and it had seen less")
            }
            SupersededBy::Value => {
                f.write_str("what the key held when it was decided: the command answers an error there")
            }
            SupersededBy::Expiry => f.write_str("an expiry of the key that it had not seen"),
            SupersededBy::RequestId => f.write_str("a different write with the same request ID"),
        }
    }
}

impl Superseded {
    /// One map of the reply to `CONFLICTS`.
    pub fn reply(self) -> Reply {
        let text = |text: String| Reply::bulk(text);
        let pair = |name: &'static str, value| (Reply::bulk(name), value);
        Reply::Map(vec![
            pair("key", Reply::Bulk(self.key)),
            pair("write", text(self.write)),
            pair("operation", text(self.operation)),
            pair("taken", text(self.taken.to_string())),
            pair("seen", text(self.seen.to_string())),
            pair("lost to", text(self.by.to_string())),
            pair("by", Reply::bulk(self.by.word())),
            pair("by operation", self.by.operation().map_or(Reply::Nil, |dot| text(dot.to_owned()))),
            pair("by time", self.by.at().map_or(Reply::Nil, |at| text(at.to_string()))),
            pair("decided", text(self.decided.to_string())),
        ])
    }

    /// Parses the reply to `CONFLICTS`, oldest write first; `None` if it is malformed.
    pub fn read(reply: &Reply) -> Option<Vec<Superseded>> {
        match reply {
            Reply::Array(all) => all.iter().map(Superseded::one).collect(),
            _ => None,
        }
    }

    fn one(reply: &Reply) -> Option<Superseded> {
        let Reply::Map(pairs) = reply else { return None };
        let value = |name: &'static str| {
            pairs.iter().find(|(known, _)| *known == Reply::bulk(name)).map(|(_, value)| value)
        };
        let bytes = |name| match value(name) {
            Some(Reply::Bulk(bytes)) => Some(bytes),
            _ => None,
        };
        let text = |name| Some(String::from_utf8_lossy(bytes(name)?).into_owned());
        let time = |name| text(name)?.parse().ok().map(Timestamp);
        let by = match &*text("by")? {
            "strong write" => SupersededBy::StrongWrite { at: time("by time")? },
            "newer write" => {
                SupersededBy::NewerWrite { operation: text("by operation")?, at: time("by time")? }
            }
            "floor" => SupersededBy::Floor { at: time("by time")? },
            "value" => SupersededBy::Value,
            "expiry" => SupersededBy::Expiry,
            "request id" => SupersededBy::RequestId,
            _ => return None,
        };
        Some(Superseded {
            key: bytes("key")?.clone(),
            write: text("write")?,
            operation: text("operation")?,
            taken: time("taken")?,
            seen: time("seen")?,
            by,
            decided: time("decided")?,
        })
    }
}

/// The field names in JSON.
pub const FIELDS: [&str; 7] =
    ["write", "operation", "taken", "taken_ms", "superseded_by", "decided", "decided_ms"];
/// The field names of `superseded_by`.
pub const SUPERSEDED_BY_FIELDS: [&str; 3] = ["what", "operation", "at"];

/// Omits the key, which the request names.
impl Serialize for Superseded {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Superseded", FIELDS.len())?;
        fields.serialize_field(FIELDS[0], &self.write)?;
        fields.serialize_field(FIELDS[1], &self.operation)?;
        fields.serialize_field(FIELDS[2], &self.taken.to_string())?;
        fields.serialize_field(FIELDS[3], &self.taken.wall_ms())?;
        fields.serialize_field(FIELDS[4], &self.by)?;
        fields.serialize_field(FIELDS[5], &self.decided.to_string())?;
        fields.serialize_field(FIELDS[6], &self.decided.wall_ms())?;
        fields.end()
    }
}

impl Serialize for SupersededBy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("By", SUPERSEDED_BY_FIELDS.len())?;
        fields.serialize_field(SUPERSEDED_BY_FIELDS[0], self.word())?;
        fields.serialize_field(SUPERSEDED_BY_FIELDS[1], &self.operation())?;
        fields.serialize_field(SUPERSEDED_BY_FIELDS[2], &self.at().map(|at| at.to_string()))?;
        fields.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reply_round_trips() {
        let at = Timestamp::from_wall_ms(7);
        for by in [
            SupersededBy::StrongWrite { at },
            SupersededBy::NewerWrite { operation: "n2.0.1:5".to_owned(), at },
            SupersededBy::Floor { at: Timestamp(u64::MAX) },
            SupersededBy::Value,
            SupersededBy::Expiry,
            SupersededBy::RequestId,
        ] {
            let superseded = Superseded {
                key: Bytes::from_static(b"k\xff"),
                write: "SET \"red\"".to_owned(),
                operation: "n1.0.1:17".to_owned(),
                taken: Timestamp(3),
                seen: Timestamp::ZERO,
                by,
                decided: at.next(),
            };
            let reply = Reply::Array(vec![superseded.clone().reply()]);
            assert_eq!(Superseded::read(&reply), Some(vec![superseded]));
        }
        assert_eq!(Superseded::read(&Reply::Array(Vec::new())), Some(Vec::new()));
        assert_eq!(Superseded::read(&Reply::Nil), None);
        assert_eq!(Superseded::read(&Reply::Array(vec![Reply::Map(Vec::new())])), None);
    }
}
