//! Bundles: the legs of a linearizable MGET or EXISTS that one worker leads, in one message.
//!
//! A bundle means the same as one `ForwardRead` for each leg, and its reply the same as some of
//! their `ReadReply`s. A leg that the reply leaves out gets a `ReadReply` or a `NotTaken`.

use crate::hlc::Timestamp;
use crate::ids::{GroupId, Incarnation};
use crate::ops::{KeyRead, Read, StringRead};
use crate::request::outcome::Lookups;
use crate::request::timing::Execution;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The command that a bundle belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BundleKind {
    /// MGET.
    MGet,
    /// EXISTS.
    Exists,
}

impl BundleKind {
    /// The read of a leg with these keys.
    #[inline]
    pub fn read(self, keys: Vec<Bytes>) -> Read {
        match self {
            BundleKind::MGet => Read::String(StringRead::MGet { keys }),
            BundleKind::Exists => Read::Key(KeyRead::Exists { keys }),
        }
    }
}

/// Reads with `ReadRequirement::EverythingAt` that wait for no write and no dot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReadBundle {
    /// The coordinator's incarnation.
    pub incarnation: Incarnation,
    /// What the legs read.
    pub kind: BundleKind,
    /// The earliest time at which they evaluate expiry.
    pub at: Timestamp,
    /// The remaining deadline, in milliseconds.
    pub deadline_ms: u64,
    /// One for each shard.
    pub legs: Vec<BundleLeg>,
}

/// One read of a bundle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BundleLeg {
    /// The read's ID.
    pub id: u64,
    /// The shard's group.
    pub group: GroupId,
    /// The keys in that shard.
    pub keys: Vec<Bytes>,
}

/// The results of the legs that were served at once. They are committed and have no dots.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BundleReply {
    /// That of the bundle.
    pub incarnation: Incarnation,
    /// That of the bundle.
    pub kind: BundleKind,
    /// The legs that were served.
    pub legs: Vec<LegResult>,
    /// For MGET, the values of those legs, one leg after the other.
    pub values: Vec<Option<Bytes>>,
}

impl BundleReply {
    /// About the bytes of its values.
    pub fn weight_bytes(&self) -> usize {
        self.values.iter().flatten().map(|value| value.len() + 2).sum()
    }
}

/// The result of one leg, without its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegResult {
    /// The read's ID.
    pub id: u64,
    /// The number of its values, or the result of EXISTS.
    pub count: u32,
    /// The latest commit timestamp that it has seen.
    pub seen: Timestamp,
    /// The time of the state that served it.
    pub as_of: Timestamp,
    /// The keys that were looked up.
    pub lookups: Lookups,
    /// As in a `Certificate`.
    #[serde(skip)]
    pub execution: Execution,
}
