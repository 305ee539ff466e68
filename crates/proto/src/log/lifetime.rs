//! What a tentative write carries so that it behaves correctly when keys expire
//! (`docs/internals/arbitration.md`, *Expiry of weak writes*).
//!
//! The log may resolve a write hours after its origin accepted it. So a write brings the lifetime
//! of the value that it changed, and, if that value has expired in the log meanwhile, a copy of it.

use crate::hlc::Timestamp;
use crate::log::tentative::{Dots, Stamp};
use crate::ops::Write;
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// What an origin's trial of a tentative write has shown, and what the write needs besides.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Details {
    /// How long the written value lives.
    pub lifetime: Lifetime,
    /// The value that the origin saw, unless there was none or the write replaces it.
    pub found: Option<Found>,
    /// Whether the write removed or replaced something at its origin, or shortened the expiry.
    pub removes: bool,
    /// Whether the origin knew that the request ID was applied. The write then has no effect, and
    /// exists only so that its copies can be counted.
    pub is_repeat: bool,
    /// The further writes of a transaction. They have the same key.
    pub later_writes: Vec<Write>,
    /// The reply for a retry, if the logged writes do not produce the reply of the client's
    /// command.
    #[serde(with = "crate::log::logged_replies")]
    pub reply: Option<Reply>,
    /// In a log entry, the value from which the write starts if its key is absent. Elsewhere, the
    /// origin's spare copy, which the leader uses if that node falls silent.
    pub copy: Option<Supplied>,
}

/// What a write has done to the expiry of the value that its origin saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Renewal {
    /// Nothing.
    None,
    /// `EXPIRE … NX` has given the value an expiry. The log evaluates that condition again.
    Conditional,
    /// It has set or removed the expiry.
    Unconditional,
}

impl Details {
    /// The approximate size in bytes of its variable parts.
    pub fn weight_bytes(&self) -> usize {
        self.later_writes.iter().map(Write::weight_bytes).sum::<usize>()
            + self.reply.as_ref().map_or(0, Reply::weight_bytes)
            + self.copy.as_ref().map_or(0, Supplied::weight_bytes)
    }
}

/// How long the value of a tentative write lives. A later change of the expiry moves the lifetime
/// of the unresolved writes before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifetime {
    /// The key's expiry after the write, in milliseconds since the Unix epoch.
    pub until_ms: Option<u64>,
    /// The latest write that has set `until_ms` without a condition, if one has.
    pub renewed_by: Option<Stamp>,
}

impl Lifetime {
    /// Whether it has ended by this time.
    pub fn is_over_at(&self, ms: u64) -> bool {
        self.until_ms.is_some_and(|until_ms| until_ms <= ms)
    }
}

/// The value that a write's origin saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// When it was created, in milliseconds since the Unix epoch; 0 if that is not known.
    pub born_ms: u64,
    /// Its expiry.
    pub expires_at_ms: Option<u64>,
}

/// A custodian's answer to the request for a copy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Supplied {
    /// No custodian has the value, or it is too large.
    Nothing,
    /// The value.
    Value(Box<ValueCopy>),
}

impl Supplied {
    /// The approximate size in bytes.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Supplied::Nothing => 32,
            Supplied::Value(copy) => 64 + copy.item.len() + 32 * (copy.includes.len() + copy.dots.len()),
        }
    }
}

/// A committed value with the tentative writes that a write held. `Item` is its encoding or the
/// decoded item.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ValueCopy<Item = Bytes> {
    /// The value.
    pub item: Item,
    /// The time of the committed state. The copy has every strong write up to then.
    pub as_of: Timestamp,
    /// The copy has every tentative write of its key that these dots cover.
    pub includes: Dots,
    /// The dots on which its readers depend.
    pub dots: Dots,
    /// The time that replaces their dots that were resolved on every shard.
    pub folded: Timestamp,
}

impl<Item> ValueCopy<Item> {
    /// This copy with another form of its item.
    pub fn with_item<Other>(&self, item: Other) -> ValueCopy<Other> {
        let includes = self.includes.clone();
        let dots = self.dots.clone();
        ValueCopy { item, as_of: self.as_of, includes, dots, folded: self.folded }
    }
}

/// What an origin without a replica needs to tell whether the log has restored a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueSummary {
    /// When the committed value was created.
    pub born_ms: u64,
    /// The number of its elements; 0 for a string.
    pub elements: u64,
}

impl ValueSummary {
    /// About how large a key with its summary is in a message.
    pub fn weight_bytes(key: &[u8]) -> usize {
        key.len() + size_of::<ValueSummary>()
    }
}

/// One state of a shard's leader, for such an origin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ValuesReport {
    /// For each origin the number up to which its writes are resolved.
    pub resolved: Dots,
    /// The time of the state.
    pub at: Timestamp,
    /// The requested keys. An absent one has no summary.
    pub values: Vec<(Bytes, Option<ValueSummary>)>,
}
