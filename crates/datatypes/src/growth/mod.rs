//! Estimates how much a write can grow the data, before it is applied.
//!
//! Most writes add about as much as they carry. Some duplicate stored data (COPY, SUNIONSTORE) or
//! allocate by an argument (SETRANGE far past the end). For these the leader inspects the state.
//!
//! The estimate is an upper bound for the current state, either of the weight or of the allocated
//! size. [`EntryGrowth`] combines the writes of one entry. The caller adds those that are in
//! flight.

mod entry;

pub use entry::EntryGrowth;

use crate::collection::bytes_of;
use crate::footprint::{Part, footprint};
use crate::json;
use crate::selections::sort;
use crate::sorted_sets::{self, unions};
use crate::strings::content_of;
use crate::strings::edits::max_len;
use bytes::Bytes;
use proto::ops::{
    BitOperation, BitmapWrite, JsonWrite, RangeQuery, SetOperation, SortQuery, Write, single_key,
};
use storage::state::{CHUNK_BYTES, ShardState, TextEditor, TextRef};

/// The maximum overhead of a key beyond its name and value: its index entry, its expiry, a
/// collection header, and rounding.
const KEY_BYTES: u64 = 320;
/// The maximum overhead of an element beyond its name and value, over all collection types.
const ELEMENT_BYTES: u64 = 160;
/// The longest number that INCRBYFLOAT writes.
const NUMBER_BYTES: u64 = 5 * 1024;

/// What a write adds, as its type describes it without looking at the state.
pub(crate) enum Addition<'a> {
    Nothing,
    /// Its arguments, as this many keys, elements or expiries.
    Elements(usize),
    /// The sum of two floating-point numbers, as text.
    Float,
    /// Its argument, at the end of a string.
    Appended,
    /// Its arguments, at each match of its paths.
    AtPaths(&'a JsonWrite),
    /// A new value of `to`, which is made from the values of `from`.
    Made {
        size: Size<'a>,
        from: &'a [Bytes],
        to: &'a Bytes,
    },
    /// It moves what one key holds to `to`.
    Moved {
        to: &'a Bytes,
    },
}

/// An upper bound on the size of a value that a write makes.
pub(crate) enum Size<'a> {
    Bytes(u64),
    /// The string that it replaces, with this many bytes overwritten in each of some places before
    /// `end`.
    Edited {
        end: u64,
        places: usize,
        bytes: usize,
    },
    /// That of its largest source.
    Largest,
    /// A bitwise combination of its sources. With `fills`, their zeros become ones.
    Bits {
        fills: bool,
    },
    /// A combination of its sources.
    Combined(SetOperation),
    /// A combination of its sources as a sorted set, in which the members of a plain set weigh
    /// more.
    Scored(SetOperation),
    /// A range of this sorted set.
    Range(&'a Bytes, &'a RangeQuery),
    /// The elements of this key, and the values that SORT fetches for them.
    Sorted(&'a Bytes, &'a SortQuery),
}

/// The effect of a write on memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // the variants describe their fields
pub enum Growth<'a> {
    /// It adds at most this many bytes, all of which it carries.
    Arguments(u64),
    /// It adds at most this many bytes to the key `to`, made from the values of other keys.
    Made { bytes: u64, from: &'a [Bytes], to: &'a Bytes },
    /// It adds next to nothing, but moves what one key holds to another.
    Moved { to: &'a Bytes },
    /// It adds next to nothing.
    Nothing,
}

#[inline]
pub(crate) fn addition(write: &Write) -> Addition<'_> {
    for_type!(Write, write, datatype, write => datatype::cost::addition(write))
}

/// Whether a write may need more memory than it frees. Leaders and origins reject such writes at
/// the memory limit and on a nearly full disk.
#[inline]
pub fn grows(write: &Write) -> bool {
    match addition(write) {
        Addition::Elements(_)
        | Addition::Float
        | Addition::Appended
        | Addition::AtPaths(_)
        | Addition::Made { .. } => true,
        Addition::Nothing | Addition::Moved { .. } => false,
    }
}

/// Whether a write gives a key a value that comes from other keys.
pub(crate) fn derives_value(write: &Write) -> bool {
    matches!(addition(write), Addition::Moved { .. } | Addition::Made { from: [_, ..], .. })
}

/// Estimates how much weight a write adds to the current state.
pub fn weigh<'a>(state: &ShardState, write: &'a Write) -> Growth<'a> {
    estimate(state, write, |key| bytes_of(state, key))
}

/// Estimates how much memory a write allocates on this node.
pub fn allocation<'a>(state: &ShardState, write: &'a Write) -> Growth<'a> {
    match estimate(state, write, |key| state.allocated_bytes_of(key).unwrap_or(0)) {
        Growth::Arguments(bytes) => {
            Growth::Arguments(bytes + write.weight_bytes() as u64 / 4 + unpacking_bytes(state, write))
        }
        growth @ (Growth::Made { .. } | Growth::Moved { .. } | Growth::Nothing) => growth,
    }
}

/// The bytes that a write is certain to create from zeros, which take no memory. No other write can
/// need much more memory than its arguments and sources have.
pub fn filled_bytes(state: &ShardState, write: &Write) -> u64 {
    let Write::Bitmap(BitmapWrite::Combine { keys, operation: BitOperation::Not, .. }) = write else {
        return 0;
    };
    let texts = keys.iter().map(|key| content_of(state, key));
    texts.map(|text| text.len().saturating_sub(text.stored_bytes()) as u64).sum()
}

/// The elements or chunks that a write names in its key, and at least 1. In a value that is shared,
/// it copies the path to each.
pub fn edited_places(write: &Write) -> usize {
    if let Addition::Made { size: Size::Edited { places, bytes, .. }, .. } = addition(write) {
        return places.max(1) * (1 + bytes / CHUNK_BYTES);
    }
    if let Part::Named(names) = footprint(write).part { names.count().max(1) } else { 1 }
}

/// What a write may allocate because it adds elements to a packed collection.
fn unpacking_bytes(state: &ShardState, write: &Write) -> u64 {
    if !matches!(write, Write::Set(_) | Write::Hash(_) | Write::SortedSet(_)) {
        return 0;
    }
    let elements = if let Addition::Elements(elements) = addition(write) { elements } else { 1 };
    let item = single_key(write).and_then(|key| state.get(key));
    item.map_or(0, |item| item.value.open().unpacking_bytes(elements, write.weight_bytes()))
}

/// `measure` returns the size of a key that is copied or replaced as a whole. A value that is built
/// from the elements of others takes at most their weight.
fn estimate<'a>(state: &ShardState, write: &'a Write, measure: impl Fn(&Bytes) -> u64) -> Growth<'a> {
    let arguments =
        |elements: usize| write.weight_bytes() as u64 + KEY_BYTES + elements as u64 * ELEMENT_BYTES;
    match addition(write) {
        Addition::Nothing => Growth::Nothing,
        Addition::Elements(elements) => Growth::Arguments(arguments(elements)),
        Addition::Appended => {
            let text = single_key(write).map_or(TextRef::EMPTY, |key| content_of(state, key));
            let is_long =
                !state.rules().has_legacy_values() && text.len() + write.weight_bytes() > CHUNK_BYTES;
            let chunks = if is_long { TextEditor::growth_bytes(text, 1, 0) } else { 0 };
            Growth::Arguments(arguments(1) + chunks)
        }
        Addition::AtPaths(paths) => Growth::Arguments(
            arguments(2 * write.scope().keys().len()) + json::cost::repeated_bytes(state, paths),
        ),
        Addition::Float => Growth::Arguments(arguments(1) + NUMBER_BYTES),
        Addition::Made { size, from, to } => {
            let bytes = size.bytes(state, from, to, &measure).saturating_sub(measure(to)) + arguments(1);
            Growth::Made { bytes, from, to }
        }
        Addition::Moved { to } => Growth::Moved { to },
    }
}

impl Size<'_> {
    fn bytes(
        &self,
        state: &ShardState,
        sources: &[Bytes],
        to: &Bytes,
        measure: impl Fn(&Bytes) -> u64,
    ) -> u64 {
        let held = |key: &Bytes| bytes_of(state, key);
        match *self {
            Size::Bytes(bytes) => bytes,
            Size::Edited { end, .. }
                if state.rules().has_legacy_values()
                    || end <= CHUNK_BYTES as u64 && held(to) <= CHUNK_BYTES as u64 =>
            {
                with_size_class(end.min(max_len(state)))
            }
            Size::Edited { places, bytes, .. } => {
                measure(to) + TextEditor::growth_bytes(content_of(state, to), places, bytes)
            }
            Size::Bits { fills } => with_size_class(bits_bytes(state, sources, fills)),
            Size::Largest => sources.iter().map(measure).max().unwrap_or(0),
            Size::Combined(operation) => combined(sources.iter().map(held), operation),
            Size::Scored(operation) => {
                let scored = |key: &Bytes| held(key) + unions::members(state, key) as u64 * ELEMENT_BYTES;
                combined(sources.iter().map(scored), operation)
            }
            Size::Range(key, query) => sorted_sets::selected_bytes(state, key, query, ELEMENT_BYTES),
            Size::Sorted(key, query) => {
                let fetched =
                    if query.reads_other_keys() { sort::fetched_bytes(state, key, query) } else { 0 };
                (1 + query.get.len() as u64) * held(key) + fetched
            }
        }
    }
}

/// The most bytes that a bitwise combination stores.
pub(crate) fn bits_bytes(state: &ShardState, sources: &[Bytes], fills: bool) -> u64 {
    let texts = || sources.iter().map(|key| content_of(state, key));
    let longest = texts().map(TextRef::len).max().unwrap_or(0);
    (if fills { longest } else { longest.min(texts().map(TextRef::stored_bytes).sum()) }) as u64
}

/// The most memory that content of this size occupies. A size class of the allocator adds up to a
/// quarter, and chunks add less.
fn with_size_class(bytes: u64) -> u64 {
    bytes + bytes / 4
}

fn combined(mut sizes: impl Iterator<Item = u64>, operation: SetOperation) -> u64 {
    match operation {
        SetOperation::Union => sizes.sum(),
        SetOperation::Intersection => sizes.min().unwrap_or(0),
        SetOperation::Difference => sizes.next().unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::request::command::Command;
    use proto::values::slots::slot_of;

    #[test]
    fn the_estimate_covers_the_write_that_unpacks_a_collection() {
        for template in ["SADD k #", "HSET k # v", "HSETEX k EX 9 FIELDS 1 # v", "ZADD k 1 #"] {
            let mut state = ShardState::new(slot_of(b"k"), 1);
            let mut largest = 0;
            for number in 0..200 {
                let line = template.replace('#', &number.to_string());
                let words: Vec<Bytes> = line.split(' ').map(|word| word.to_owned().into()).collect();
                let Ok(Command::Write { write, .. }) = proto::commands::parse(&words) else {
                    panic!("{line}")
                };
                let Growth::Arguments(estimate) = allocation(&state, &write) else { panic!("{line}") };
                let before = state.allocated_bytes();
                crate::apply(&mut state, Timestamp(1), &write);
                let grown = state.allocated_bytes() - before;
                assert!(grown <= estimate, "{line} has allocated {grown} bytes, not {estimate}");
                largest = largest.max(grown);
            }
            assert!(largest > 500, "{template} has never unpacked");
        }
    }
}
