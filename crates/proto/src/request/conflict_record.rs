//! The complete record of something acknowledged that did not take effect, for a node's conflict
//! file. The replicated conflict log (`superseded`) has only shortened recent entries.

use crate::hlc::Timestamp;
use crate::log::tentative::{Dot, Operation, SupersedeReason};
use crate::ops::{KeyWrite, Write};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ConflictRecord {
    /// The key, as it is stored.
    pub key: Bytes,
    /// The dot of the tentative write.
    pub dot: Dot,
    /// The origin's clock when it accepted the write.
    pub time: Timestamp,
    /// The origin's safe time of the shard at that moment.
    pub seen: Timestamp,
    /// The shard's time when the record was made.
    pub at: Timestamp,
    /// What was lost, and why.
    pub loss: Loss,
}

impl ConflictRecord {
    /// A record that this write has caused at this time.
    pub fn new(key: &[u8], operation: &Operation, at: Timestamp, loss: Loss) -> ConflictRecord {
        let Operation { dot, time, seen, .. } = *operation;
        ConflictRecord { key: Bytes::copy_from_slice(key), dot, time, seen, at, loss }
    }
}

/// What a record is about.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Loss {
    /// This part of the write was superseded.
    Superseded(Vec<Write>, SupersedeReason),
    /// The write's value had expired when the write was resolved.
    Expired(Vec<Write>),
    /// Another attempt with the write's request ID came first.
    Duplicate(Vec<Write>),
    /// The write's expiry removed this encoded item, which had changed after the time of the
    /// expiry.
    LateExpiry(Bytes),
    /// The write renewed a value that had expired in the log. This encoded item has what the key
    /// lacks of it. Only the write's origin makes this record.
    NotRestored(Bytes),
    /// This encoded item has expired in the log, with changes that an origin had not seen. Every
    /// replica makes this record, from protocol 17 on.
    ExpiredValue {
        /// The value.
        item: Bytes,
        /// Whether the record's write has renewed it. Otherwise the shard could not wait for the
        /// record's origin, and the record has no write.
        was_renewed: bool,
    },
}

impl Loss {
    /// Whether no data is missing because of it: a single Redis server would not have kept the
    /// write either, or it only set an expiry.
    pub fn is_routine(&self) -> bool {
        match self {
            Loss::Expired(_) | Loss::Duplicate(_) => true,
            Loss::Superseded(writes, _) => matches!(writes[..], [Write::Key(KeyWrite::ExpireAt { .. })]),
            Loss::LateExpiry(_) | Loss::NotRestored(_) => false,
            Loss::ExpiredValue { was_renewed, .. } => !was_renewed,
        }
    }
}
