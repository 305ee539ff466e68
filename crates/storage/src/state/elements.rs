//! Named elements: the members of a set, the fields of a hash, and the scored members of a sorted
//! set. `packed` stores a few of them, and `element_tree` many.
//!
//! Like the keys of a slot, they are ordered by (48-bit hash of the name, name), so a position is
//! stable across changes and replicas. `SSCAN`, `HSCAN` and `ZSCAN` therefore need no server state.
//!
//! Snapshots have these bytes of an element, and its digest is their hash:
//!
//! ```text
//! member of a set       | name                          a name or value: u32 le n, n bytes
//! field of a hash       | name  | value
//! scored member         | score (f64 le) | name
//! ```
//!
//! `shard::arbitration` holds the arbitration metadata of elements.

use super::packed::{Names, Row, SharesNames};
use super::piece::Piece;
use super::sorted_set::score_in;
use super::weight;
use std::fmt::Debug;
use xxhash_rust::xxh3::xxh3_128;

/// A view of a field of a hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pair<'a> {
    /// The name of the field.
    pub name: Piece<'a>,
    /// Its value.
    pub value: Piece<'a>,
}

impl Pair<'_> {
    /// What its name and value add to its weight.
    pub(super) fn content_weight(&self) -> u64 {
        weight::of_content(self.name.as_slice().len()) + weight::of_content(self.value.as_slice().len())
    }
}

/// A type of elements. As a [`Pair`], a member of a set has an empty value, and a scored member has
/// the 8 bytes of its score.
pub(super) trait Element: Clone + Debug + Send + Sync + 'static {
    /// Where a packed collection keeps its shared names.
    type Shared: SharesNames;

    /// The weight of an element without its content.
    const WEIGHT: u64;
    /// Whether it has a value or a score besides its name.
    const HAS_VALUE: bool;

    /// The hash of the bytes of an element.
    fn digest(pair: Pair<'_>) -> u128;

    /// The hash of the bytes of a packed element.
    fn digest_of_row(row: Row<'_>) -> u128 {
        Self::digest(Pair { name: row.name.piece(), value: row.value.piece() })
    }
}

/// The members of a set.
#[derive(Clone, Debug)]
pub(super) struct Member;

impl Element for Member {
    type Shared = ();

    const WEIGHT: u64 = weight::MEMBER;
    const HAS_VALUE: bool = false;

    fn digest(pair: Pair<'_>) -> u128 {
        hash_of(&[], &[pair.name])
    }
}

/// The fields of a hash.
#[derive(Clone, Debug)]
pub(super) struct Field;

impl Element for Field {
    type Shared = Option<Names>;

    const WEIGHT: u64 = weight::FIELD;
    const HAS_VALUE: bool = true;

    fn digest(pair: Pair<'_>) -> u128 {
        hash_of(&[], &[pair.name, pair.value])
    }
}

/// The members of a sorted set.
#[derive(Clone, Debug)]
pub(super) struct Scored;

impl Element for Scored {
    type Shared = ();

    const WEIGHT: u64 = weight::SCORED_MEMBER;
    const HAS_VALUE: bool = true;

    fn digest(pair: Pair<'_>) -> u128 {
        hash_of(pair.value.as_slice(), &[pair.name])
    }

    fn digest_of_row(row: Row<'_>) -> u128 {
        hash_of(&score_in(row.value).get().to_le_bytes(), &[row.name.piece()])
    }
}

/// The hash of `start`, followed by the pieces with their lengths.
fn hash_of(start: &[u8], pieces: &[Piece<'_>]) -> u128 {
    let size =
        pieces.iter().fold(start.len(), |size, piece| size + size_of::<u32>() + piece.as_slice().len());
    let mut short = [0; 160];
    let mut long = Vec::new();
    let bytes = short.get_mut(..size).unwrap_or_else(|| {
        long.resize(size, 0);
        &mut long
    });
    let mut rest = &mut *bytes;
    let mut put =
        |part: &[u8]| rest.split_off_mut(..part.len()).expect("it was counted").copy_from_slice(part);
    put(start);
    for piece in pieces {
        put(&(piece.as_slice().len() as u32).to_le_bytes());
        put(piece.as_slice());
    }
    xxh3_128(bytes)
}

/// Takes about `count` elements, each given with its position and the weight of its content. Also
/// returns the position for the next iteration (`None` at the end). Stops early once the content
/// weighs `max_bytes`. Elements with the same position are returned together.
pub(super) fn scan_step<T>(
    elements: impl Iterator<Item = (u64, u64, T)>,
    count: usize,
    max_bytes: usize,
) -> (Vec<T>, Option<u64>) {
    let mut found = Vec::new();
    let mut bytes = 0;
    let mut last = None;
    for (position, weight, element) in elements {
        if (found.len() >= count || bytes >= max_bytes) && last != Some(position) {
            return (found, Some(position));
        }
        found.push(element);
        bytes += weight as usize;
        last = Some(position);
    }
    (found, None)
}
