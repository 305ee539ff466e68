//! Operations on the data of one shard: the writes that log entries carry, and the reads.
//!
//! An operation is a command after parsing and routing. Its keys are in one shard, its options are
//! typed, and its bytes are within the limits. The coordinator makes several operations of a
//! command over several shards (`coordinator`).
//!
//! A relative expiry stays relative here. The state machine adds it to the entry's commit
//! timestamp, so no node's own clock decides when a key expires. (A tentative write is the
//! exception: see `effects`.)
//!
//! Each type's file classifies its operations without a default case: their keys (`scope`), size
//! (`weight`), reply size (`reply_size`) and semantics at the weak levels (`effects`).
//!
//! A variant whose name begins with `Legacy` is an earlier form of another one. No parser builds it
//! (`crate::legacy::forms`).

/// Evaluates an expression for the operation in a [`Write`] or a [`Read`], whatever its type.
macro_rules! for_type {
    ($kind:ident, $operation:expr, $inner:ident => $body:expr) => {
        match $operation {
            $kind::String($inner) => $body,
            $kind::Key($inner) => $body,
            $kind::Set($inner) => $body,
            $kind::Hash($inner) => $body,
            $kind::List($inner) => $body,
            $kind::SortedSet($inner) => $body,
            $kind::Stream($inner) => $body,
            $kind::Bitmap($inner) => $body,
            $kind::Selection($inner) => $body,
            $kind::Json($inner) => $body,
        }
    };
}

#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod additions;
mod bitmaps;
mod creation;
mod effects;
mod flag;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod hashes;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod json;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod keys;
mod listings;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod lists;
mod reply_size;
mod scope;
mod seed;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod selections;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod sets;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod sorted_sets;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod streams;
#[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
mod strings;
mod transaction;
mod weight;

pub use bitmaps::{BitField, BitOperation, BitRange, BitStep, BitmapRead, BitmapWrite, Overflow};
pub use creation::{Content, Creation};
pub use effects::WeakSemantics;
pub use flag::{Flag, NoOptions};
pub use hashes::{HashRead, HashWrite};
pub use json::{JsonChange, JsonEdit, JsonFormat, JsonProperty, JsonRead, JsonWrite};
pub use keys::{ExpireCondition, ItemPart, KeyRead, KeySpaceRead, KeyWrite, TtlUnit, TypeFilter};
pub use listings::Listing;
pub use lists::{End, ListRead, ListWrite};
pub use scope::{
    ReadScope, WriteScope, has_keys, keys_of_read, keys_of_step, keys_of_write, scope_of, single_key,
};
pub use selections::{Center, GeoQuery, SelectionRead, SelectionWrite, Shape, SortQuery};
pub use sets::{ElementScan, SetOperation, SetRead, SetWrite};
pub use sorted_sets::{
    AddOptions, Aggregate, Combination, NameBound, Range, RangeQuery, ScoreBound, ScoreEnd, SortedSetRead,
    SortedSetWrite,
};
pub use streams::{
    ClaimIdle, ClaimOptions, Delivered, Deliveries, NewId, References, StreamCursor, StreamRead, StreamWrite,
    Trim, TrimStrategy,
};
pub use strings::{Condition, Presence, SetExpiry, StringRead, StringWrite};
pub use transaction::{ScriptResult, Step, Transaction, Watch};

use crate::values::database::Database;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// An operation that may change the state. It takes effect through the shard's log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Write {
    /// On string values.
    String(StringWrite),
    /// On keys of any type.
    Key(KeyWrite),
    /// On sets.
    Set(SetWrite),
    /// On hashes.
    Hash(HashWrite),
    /// On lists.
    List(ListWrite),
    /// On sorted sets.
    SortedSet(SortedSetWrite),
    /// On streams.
    Stream(StreamWrite),
    /// On bitmaps and HyperLogLogs.
    Bitmap(BitmapWrite),
    /// Stores the result of a geospatial search or of SORT.
    Selection(SelectionWrite),
    /// On JSON documents.
    Json(JsonWrite),
}

/// An operation that changes nothing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Read {
    /// On string values.
    String(StringRead),
    /// On keys of any type, and on the keyspace.
    Key(KeyRead),
    /// On sets.
    Set(SetRead),
    /// On hashes.
    Hash(HashRead),
    /// On lists.
    List(ListRead),
    /// On sorted sets.
    SortedSet(SortedSetRead),
    /// On streams.
    Stream(StreamRead),
    /// On bitmaps and HyperLogLogs.
    Bitmap(BitmapRead),
    /// Geospatial reads and SORT.
    Selection(SelectionRead),
    /// On JSON documents.
    Json(JsonRead),
}

impl Write {
    /// Whether it is a FLUSHALL or a FLUSHDB.
    #[inline]
    pub fn is_flush(&self) -> bool {
        matches!(self, Write::Key(KeyWrite::Flush)) || self.flushed_database().is_some()
    }

    /// The database of a FLUSHDB, in either form.
    #[inline]
    pub fn flushed_database(&self) -> Option<Database> {
        let Write::Key(KeyWrite::LegacyFlushDatabase { database } | KeyWrite::FlushDatabase { database }) =
            self
        else {
            return None;
        };
        Some(*database)
    }

    /// The key and value of a SET without options. This is the most common write, and its result
    /// does not depend on the old value.
    #[inline]
    pub fn as_plain_set(&self) -> Option<(&Bytes, &Bytes)> {
        match self {
            Write::String(StringWrite::Set {
                key,
                value,
                expiry: SetExpiry::Never,
                condition: Condition::Always,
                get: false,
                integer_reply: false,
            }) => Some((key, value)),
            _ => None,
        }
    }
}

impl Read {
    /// Whether the read lists or counts keys instead of naming them. Such reads see committed state
    /// only.
    pub fn is_keyspace_read(&self) -> bool {
        matches!(
            self,
            Read::Key(
                KeyRead::Count
                    | KeyRead::Keys { .. }
                    | KeyRead::Scan { .. }
                    | KeyRead::RandomKey { .. }
                    | KeyRead::CountInSlot { .. }
                    | KeyRead::KeysInSlot { .. }
                    | KeyRead::Database { .. }
            )
        )
    }
}
