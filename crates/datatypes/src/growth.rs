//! Estimates how much a write can grow the data, before it is applied.
//!
//! Most writes add about as much as they carry. Some duplicate stored data (COPY, SUNIONSTORE) or
//! allocate by an argument (SETRANGE far past the end). For these the leader inspects the state.
//!
//! The estimate is an upper bound for the current state, in the state's own byte accounting. The
//! caller adds the writes that are in flight.

use crate::selections::sort;
use crate::sorted_sets::{self, unions};
use bytes::Bytes;
use proto::ops::{
    BitStep, BitmapWrite, HashWrite, KeyWrite, ListWrite, SelectionWrite, SetOperation, SetWrite,
    SortedSetWrite, StreamWrite, StringWrite, Write,
};
use storage::state::ShardState;

/// The maximum overhead of a key beyond its name and value: its index entry, its expiry, a
/// collection header, and rounding.
const KEY_BYTES: u64 = 320;
/// The maximum overhead of an element beyond its name and value, over all collection types.
const ELEMENT_BYTES: u64 = 160;
/// The longest number that INCRBYFLOAT writes.
const NUMBER_BYTES: u64 = 5 * 1024;

/// The largest HyperLogLog that PFADD writes.
const HYPERLOGLOG_BYTES: u64 = 13 * 1024;

/// Where a field of a bitmap ends, in bytes.
fn end_of(step: &BitStep) -> u64 {
    let (BitStep::Get(field) | BitStep::Set(field, ..) | BitStep::IncrBy(field, ..)) = step;
    (field.offset_bits + u64::from(field.width_bits)).div_ceil(8)
}

/// A stream consumer rarely receives more entries at once.
const MAX_DELIVERED_ENTRIES: u64 = 1_000;

/// An upper bound on the bytes that a write adds from its own arguments.
fn argument_bytes(write: &Write) -> u64 {
    let things = match write {
        Write::String(StringWrite::MSet { pairs } | StringWrite::MSetNx { pairs }) => pairs.len(),
        // Each may also get an expiry.
        Write::String(StringWrite::MSetEx { pairs, .. })
        | Write::Hash(HashWrite::SetEx { fields: pairs, .. }) => 2 * pairs.len(),
        Write::Set(SetWrite::Add { members, .. }) => members.len(),
        Write::Hash(HashWrite::Set { fields, .. }) => fields.len(),
        Write::Hash(HashWrite::Expire { fields, .. }) => fields.len(),
        Write::List(ListWrite::Push { values, .. }) => values.len(),
        Write::SortedSet(SortedSetWrite::Add { members, .. }) => members.len(),
        Write::Stream(StreamWrite::ReadGroup { count, .. }) => {
            (*count).clamp(1, MAX_DELIVERED_ENTRIES) as usize
        }
        Write::Stream(StreamWrite::Claim { ids, .. }) => ids.len(),
        _ => 1,
    };
    let number = match write {
        Write::String(StringWrite::IncrByFloat { .. }) | Write::Hash(HashWrite::IncrByFloat { .. }) => {
            NUMBER_BYTES
        }
        _ => 0,
    };
    write.weight_bytes() as u64 + KEY_BYTES + number + things as u64 * ELEMENT_BYTES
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

/// Estimates a write's growth against the current state.
pub fn weigh<'a>(state: &ShardState, write: &'a Write) -> Growth<'a> {
    let held = |key: &Bytes| state.bytes_of(key).unwrap_or(0);
    let one = |key: &'a Bytes| std::slice::from_ref(key);
    let made = |bytes: u64, from: &'a [Bytes], to: &'a Bytes| {
        let bytes = bytes.saturating_sub(held(to)) + argument_bytes(write);
        Growth::Made { bytes, from, to }
    };
    match write {
        Write::String(StringWrite::SetRange { key, offset, value }) => {
            let end = offset.saturating_add(value.len() as u64).min(proto::limits::MAX_VALUE_BYTES as u64);
            made(end, &[], key)
        }
        Write::Bitmap(write) => {
            let (to, keys) = write.keys();
            let bytes = match write {
                BitmapWrite::Set { offset, .. } => offset / 8 + 1,
                BitmapWrite::Fields { steps, .. } => steps.iter().map(end_of).max().unwrap_or(0),
                BitmapWrite::Combine { .. } => keys.iter().map(held).max().unwrap_or(0),
                BitmapWrite::HyperLogLogAdd { .. } | BitmapWrite::HyperLogLogMerge { .. } => {
                    HYPERLOGLOG_BYTES
                }
            };
            made(bytes.max(held(to)), keys, to)
        }
        Write::Selection(write) => {
            let (to, from) = write.keys();
            let gets = match write {
                SelectionWrite::Sorted { query, .. } if query.reads_other_keys() => {
                    query.get.len() as u64 * held(from) + sort::fetched_bytes(state, from, query)
                }
                SelectionWrite::Sorted { query, .. } => query.get.len() as u64 * held(from),
                SelectionWrite::GeoSearch { .. } => 0,
            };
            made(held(from) + gets, one(from), to)
        }
        Write::Key(KeyWrite::Copy { from, to, .. }) => made(held(from), one(from), to),
        Write::Set(SetWrite::Store { to, keys, operation }) => {
            let bytes = match operation {
                SetOperation::Union => keys.iter().map(held).sum(),
                SetOperation::Intersection => keys.iter().map(held).min().unwrap_or(0),
                SetOperation::Difference => keys.first().map_or(0, held),
            };
            made(bytes, keys, to)
        }
        Write::SortedSet(SortedSetWrite::Store { to, combination }) => {
            // Members of a plain set weigh more in a sorted set.
            let held = |key: &Bytes| held(key) + unions::members(state, key) as u64 * ELEMENT_BYTES;
            let bytes = match combination.operation {
                SetOperation::Union => combination.keys.iter().map(held).sum(),
                SetOperation::Intersection => combination.keys.iter().map(held).min().unwrap_or(0),
                SetOperation::Difference => combination.keys.first().map_or(0, held),
            };
            made(bytes, &combination.keys, to)
        }
        Write::SortedSet(SortedSetWrite::StoreRange { to, from, query }) => {
            let names = sorted_sets::selected_names(state, from, query);
            made(names.map(|name_bytes| name_bytes as u64 + ELEMENT_BYTES).sum(), one(from), to)
        }
        Write::Key(KeyWrite::Rename { to, .. } | KeyWrite::Move { to, .. })
        | Write::Set(SetWrite::Move { to, .. })
        | Write::List(ListWrite::Move { to, .. }) => Growth::Moved { to },
        other if crate::grows(other) => Growth::Arguments(argument_bytes(other)),
        _ => Growth::Nothing,
    }
}
