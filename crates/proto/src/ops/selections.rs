//! Geospatial operations (on sorted sets whose scores are geohashes) and SORT.
//! `datatypes::selections` executes them.

#![allow(missing_docs)] // the fields are the arguments of the commands that the variants name

use super::Flag;
use super::effects::WeakSemantics;
use super::scope::{ReadScope, WriteScope};
use super::weight::all;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The center of a search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Center {
    /// FROMMEMBER.
    Member(Bytes),
    /// FROMLONLAT, in degrees.
    At { longitude: f64, latitude: f64 },
}

/// The search area, in metres.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Shape {
    /// BYRADIUS.
    Radius(f64),
    /// BYBOX.
    Box { width: f64, height: f64 },
}

/// A geospatial search.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GeoQuery {
    pub center: Center,
    pub shape: Shape,
    /// The length of the unit in which distances are shown, in metres.
    pub unit_m: f64,
    /// DESC (true) or ASC (false), if either was given.
    pub farthest_first: Option<bool>,
    /// COUNT; 0: all.
    pub count: u64,
    /// ANY: the first that are found, not the nearest.
    /// A legacy search omits the edges of the map, and returns coordinates as text.
    pub any: Flag,
    pub with_distance: bool,
    pub with_coordinates: bool,
    pub with_hash: bool,
}

/// SORT.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SortQuery {
    /// BY: `*` is replaced by the element. Without a `*` nothing is sorted.
    pub by: Option<Bytes>,
    pub offset: i64,
    /// Negative: all.
    pub count: i64,
    /// GET, once for each; `#` is the element itself.
    pub get: Vec<Bytes>,
    pub descending: bool,
    /// ALPHA: as text, not as numbers.
    pub as_text: bool,
}

/// A write that stores the result of a search or a sort.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SelectionWrite {
    /// GEOSEARCHSTORE, and GEORADIUS with STORE; both keys in one shard. The scores are geohashes,
    /// or distances (`by_distance`).
    GeoSearch { to: Bytes, from: Bytes, query: Box<GeoQuery>, by_distance: bool },
    /// SORT with STORE; both keys in one shard.
    Sorted { to: Bytes, from: Bytes, query: Box<SortQuery> },
}

/// A geospatial read or a sort.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SelectionRead {
    /// `Positions` with coordinates as text.
    LegacyPositions { key: Bytes, members: Vec<Bytes> },
    /// GEOHASH.
    Hashes { key: Bytes, members: Vec<Bytes> },
    /// GEODIST, in units of `unit_m` metres.
    Distance { key: Bytes, first: Bytes, second: Bytes, unit_m: f64 },
    /// GEOSEARCH, GEORADIUS.
    GeoSearch { key: Bytes, query: Box<GeoQuery> },
    /// SORT.
    Sorted { key: Bytes, query: Box<SortQuery> },
    /// GEOPOS.
    Positions { key: Bytes, members: Vec<Bytes> },
    /// A read of any collection, whose reply may be encoded for its client.
    Encoded { key: Bytes, listing: super::Listing, is_resp3: bool },
}

impl GeoQuery {
    fn payload_bytes(&self) -> usize {
        64 + if let Center::Member(member) = &self.center { member.len() } else { 0 }
    }
}

impl SortQuery {
    /// Whether a BY or GET pattern reads other keys.
    pub fn reads_other_keys(&self) -> bool {
        let is_elsewhere = |pattern: &Bytes| pattern.contains(&b'*');
        self.by.iter().chain(&self.get).any(is_elsewhere)
    }

    fn payload_bytes(&self) -> usize {
        64 + self.by.as_ref().map_or(0, Bytes::len) + all(&self.get)
    }
}

impl SelectionWrite {
    /// The key that it writes, and the one that it reads.
    pub fn keys(&self) -> (&Bytes, &Bytes) {
        match self {
            SelectionWrite::GeoSearch { to, from, .. } | SelectionWrite::Sorted { to, from, .. } => {
                (to, from)
            }
        }
    }

    pub(super) fn scope(&self) -> WriteScope<'_> {
        let (to, from) = self.keys();
        WriteScope::FromTo(from, to)
    }

    pub(super) fn payload_bytes(&self) -> usize {
        let (to, from) = self.keys();
        let query = match self {
            SelectionWrite::GeoSearch { query, .. } => query.payload_bytes(),
            SelectionWrite::Sorted { query, .. } => query.payload_bytes(),
        };
        to.len() + from.len() + query
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            SelectionWrite::GeoSearch { .. } | SelectionWrite::Sorted { .. } => true,
        }
    }

    pub(super) fn weak_semantics(&self) -> Option<WeakSemantics<'_>> {
        match self {
            SelectionWrite::GeoSearch { .. } | SelectionWrite::Sorted { .. } => None,
        }
    }
}

impl SelectionRead {
    /// The key that it reads.
    pub fn key(&self) -> &Bytes {
        match self {
            SelectionRead::LegacyPositions { key, .. }
            | SelectionRead::Positions { key, .. }
            | SelectionRead::Hashes { key, .. }
            | SelectionRead::Distance { key, .. }
            | SelectionRead::GeoSearch { key, .. }
            | SelectionRead::Encoded { key, .. }
            | SelectionRead::Sorted { key, .. } => key,
        }
    }

    pub(super) fn scope(&self) -> ReadScope<'_> {
        match self {
            // The elements may name any key.
            SelectionRead::Sorted { query, .. } if query.reads_other_keys() => ReadScope::KeySpace,
            SelectionRead::LegacyPositions { .. }
            | SelectionRead::Hashes { .. }
            | SelectionRead::Distance { .. }
            | SelectionRead::GeoSearch { .. }
            | SelectionRead::Sorted { .. }
            | SelectionRead::Encoded { .. }
            | SelectionRead::Positions { .. } => ReadScope::one(self.key()),
        }
    }

    pub(super) fn payload_bytes(&self) -> usize {
        let arguments = match self {
            SelectionRead::LegacyPositions { members, .. }
            | SelectionRead::Positions { members, .. }
            | SelectionRead::Hashes { members, .. } => all(members),
            SelectionRead::Distance { first, second, .. } => first.len() + second.len(),
            SelectionRead::GeoSearch { query, .. } => query.payload_bytes(),
            SelectionRead::Sorted { query, .. } => query.payload_bytes(),
            SelectionRead::Encoded { key, listing, .. } => return listing.as_read(key).weight_bytes(),
        };
        self.key().len() + arguments
    }

    pub(super) fn has_small_reply(&self) -> bool {
        match self {
            SelectionRead::LegacyPositions { .. }
            | SelectionRead::Hashes { .. }
            | SelectionRead::Distance { .. }
            | SelectionRead::GeoSearch { .. }
            | SelectionRead::Sorted { .. }
            | SelectionRead::Encoded { .. }
            | SelectionRead::Positions { .. } => false,
        }
    }
}
