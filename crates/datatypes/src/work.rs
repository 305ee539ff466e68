//! The work limit: rejects a command or transaction that would keep a worker busy for too long.
//!
//! Work is estimated from the sizes of the values before the command runs, in nanoseconds of a
//! typical CPU. Only commands that can do much more than their request and their reply show have an
//! estimate; other limits bound the rest.
//!
//! The leader rejects a write before it enters the log, and a replica rejects a read. Applying an
//! entry never looks at this limit, so it can change between versions.

use crate::collection::look;
use crate::effort::effort;
use crate::selections::geo;
use crate::selections::sort;
use crate::sorted_sets::selected_len;
use crate::sorted_sets::unions::members;
use bytes::Bytes;
use proto::limits::{MAX_COMBINED_ELEMENTS, MAX_COMMAND_WORK, MAX_LCS_CELLS, MAX_VALUE_BYTES};
use proto::ops::{
    BitmapRead, BitmapWrite, GeoQuery, HashWrite, KeyRead, KeySpaceRead, ListRead, ListWrite, Read,
    References, SelectionRead, SelectionWrite, SetOperation, SetRead, SetWrite, SortQuery, SortedSetRead,
    SortedSetWrite, Step, StreamWrite, StringRead, StringWrite, Write,
};
use proto::reply::Reply;
use storage::state::{Hash, List, ShardState, Stream};

/// An element that is looked up in a collection, or whose distance is computed.
const VISITED: u64 = 400;
/// An element that is sorted, or added to a new collection.
const BUILT: u64 = 1_500;
/// A byte that a command adds to the data or to its reply once for each element that names it.
const DUPLICATED_BYTE: u64 = 32;
/// The registers of one HyperLogLog.
const SKETCH: u64 = 20_000;
/// Bytes that are copied or scanned in one nanosecond.
const BYTES_AT_ONCE: u64 = 8;
/// The bytes of a string, and the elements of a collection, whose size is not known yet.
const LARGE_STRING: u64 = MAX_VALUE_BYTES as u64;
const LARGE_COLLECTION: u64 = MAX_COMBINED_ELEMENTS as u64;

/// The error for this much work, if it exceeds the limit.
pub fn rejection(work: u64) -> Option<Reply> {
    (work > MAX_COMMAND_WORK).then(|| {
        Reply::error(format!(
            "ERR this command or transaction would need about {} s of CPU time, and the limit is {} s; nothing was applied: split it, or use fewer or smaller values",
            work.div_ceil(1_000_000_000),
            MAX_COMMAND_WORK / 1_000_000_000
        ))
    })
}

/// The work of several steps. It stops counting above the limit, because estimates take time too.
pub fn of_steps(state: &ShardState, steps: &[Step]) -> u64 {
    let mut work = 0_u64;
    for step in steps {
        work = work.saturating_add(of_step(state, step));
        if work > MAX_COMMAND_WORK {
            break;
        }
    }
    work
}

/// The work of a read or a write.
pub fn of_step(state: &ShardState, step: &Step) -> u64 {
    match step {
        Step::Read(read) => of_read(state, read),
        // Its reply is kept with the shard's state, and travels with snapshots.
        Step::Write(Write::String(StringWrite::GetEx { key, .. })) => bytes(state, key) * DUPLICATED_BYTE,
        Step::Write(Write::Hash(HashWrite::GetEx { key, fields, .. })) => {
            let hash = look::<Hash>(state, key).ok().flatten();
            let found = fields.iter().filter_map(|field| hash?.get(field));
            found.map(|field| field.value.as_slice().len() as u64 * DUPLICATED_BYTE).sum()
        }
        Step::Write(write) => of_write(state, write),
        Step::Publish(_) => 0,
    }
}

/// The work of a read.
pub fn of_read(state: &ShardState, read: &Read) -> u64 {
    match read {
        Read::String(StringRead::Lcs { .. }) => {
            4 * effort(state, read).saturating_mul(64).min(MAX_LCS_CELLS) as u64
        }
        Read::Key(KeyRead::Keys { .. } | KeyRead::Database { read: KeySpaceRead::Keys { .. }, .. }) => {
            effort(state, read) as u64 * VISITED / 8
        }
        Read::List(ListRead::Position { key, .. }) => searched(state, key),
        Read::Set(SetRead::Combine { keys, operation }) => combined(state, keys, *operation),
        Read::SortedSet(SortedSetRead::Combine { combination, .. }) => {
            combined(state, &combination.keys, combination.operation)
        }
        Read::Set(SetRead::InterCard { keys, .. })
        | Read::SortedSet(SortedSetRead::InterCard { keys, .. }) => {
            combined(state, keys, SetOperation::Intersection)
        }
        Read::Bitmap(BitmapRead::Count { key, range: None }) | Read::String(StringRead::Digest { key }) => {
            bytes(state, key) / BYTES_AT_ONCE
        }
        Read::Bitmap(BitmapRead::HyperLogLogCount { keys }) => keys.len() as u64 * SKETCH,
        Read::Selection(SelectionRead::GeoSearch { key, query }) => located(state, key, query, false),
        Read::Selection(SelectionRead::Sorted { key, query }) => sorted(state, key, query, false),
        _ => 0,
    }
}

/// The work of a write.
pub fn of_write(state: &ShardState, write: &Write) -> u64 {
    match write {
        Write::String(StringWrite::Append { key, .. } | StringWrite::SetRange { key, .. })
        | Write::Bitmap(BitmapWrite::Set { key, .. } | BitmapWrite::Fields { key, .. }) => {
            bytes(state, key) / BYTES_AT_ONCE
        }
        Write::String(write) => {
            write.compared_digest().map_or(0, |(key, _)| bytes(state, key) / BYTES_AT_ONCE)
        }
        Write::Bitmap(BitmapWrite::Combine { keys, .. }) => {
            keys.iter().map(|key| bytes(state, key)).max().unwrap_or(0).saturating_mul(keys.len() as u64)
        }
        Write::Stream(StreamWrite::DeleteEx { key, ids, references, .. })
            if *references != References::Keep =>
        {
            let groups = look::<Stream>(state, key).ok().flatten().map_or(0, |stream| stream.groups().len());
            (ids.len() * groups) as u64 * VISITED
        }
        Write::Bitmap(BitmapWrite::HyperLogLogMerge { keys, .. }) => keys.len() as u64 * SKETCH,
        Write::List(ListWrite::Remove { key, .. } | ListWrite::Insert { key, .. }) => searched(state, key),
        Write::Set(SetWrite::Store { keys, operation, .. }) => combined(state, keys, *operation),
        Write::SortedSet(SortedSetWrite::Store { combination, .. }) => {
            combined(state, &combination.keys, combination.operation)
        }
        Write::SortedSet(SortedSetWrite::StoreRange { from, query, .. }) => {
            selected_len(state, from, query) as u64 * BUILT
        }
        Write::Selection(SelectionWrite::GeoSearch { from, query, .. }) => located(state, from, query, true),
        Write::Selection(SelectionWrite::Sorted { from, query, .. }) => sorted(state, from, query, true),
        _ => 0,
    }
}

/// The work that a step could need if earlier writes made its values large. It looks at no state.
pub fn potential_of_step(step: &Step) -> u64 {
    match step {
        Step::Read(read) => potential_of_read(read),
        Step::Write(Write::String(StringWrite::GetEx { .. }) | Write::Hash(HashWrite::GetEx { .. })) => {
            LARGE_STRING * DUPLICATED_BYTE
        }
        Step::Write(write) => potential_of_write(write),
        Step::Publish(_) => 0,
    }
}

fn potential_of_read(read: &Read) -> u64 {
    match read {
        Read::String(StringRead::Lcs { .. }) | Read::Selection(SelectionRead::GeoSearch { .. }) => {
            MAX_COMMAND_WORK / 2
        }
        Read::List(ListRead::Position { .. }) => LARGE_COLLECTION,
        Read::Set(SetRead::Combine { keys, .. } | SetRead::InterCard { keys, .. })
        | Read::SortedSet(SortedSetRead::InterCard { keys, .. }) => potential_of_combining(keys),
        Read::SortedSet(SortedSetRead::Combine { combination, .. }) => {
            potential_of_combining(&combination.keys)
        }
        Read::Bitmap(BitmapRead::Count { .. }) | Read::String(StringRead::Digest { .. }) => {
            LARGE_STRING / BYTES_AT_ONCE
        }
        Read::Selection(SelectionRead::Sorted { query, .. }) => potential_of_sorting(query),
        _ => 0,
    }
}

/// The same for a write outside a transaction.
pub fn potential_of_write(write: &Write) -> u64 {
    match write {
        Write::String(StringWrite::Append { .. } | StringWrite::SetRange { .. })
        | Write::Bitmap(BitmapWrite::Set { .. } | BitmapWrite::Fields { .. }) => LARGE_STRING / BYTES_AT_ONCE,
        Write::String(write) if write.compared_digest().is_some() => LARGE_STRING / BYTES_AT_ONCE,
        Write::Bitmap(BitmapWrite::Combine { keys, .. }) => keys.len() as u64 * LARGE_STRING,
        Write::List(ListWrite::Remove { .. } | ListWrite::Insert { .. }) => LARGE_COLLECTION,
        Write::Set(SetWrite::Store { keys, .. }) => potential_of_combining(keys),
        Write::SortedSet(SortedSetWrite::Store { combination, .. }) => {
            potential_of_combining(&combination.keys)
        }
        Write::SortedSet(SortedSetWrite::StoreRange { .. })
        | Write::Selection(SelectionWrite::GeoSearch { .. }) => MAX_COMMAND_WORK / 2,
        Write::Selection(SelectionWrite::Sorted { query, .. }) => potential_of_sorting(query),
        _ => 0,
    }
}

fn potential_of_combining(keys: &[Bytes]) -> u64 {
    keys.len() as u64 * LARGE_COLLECTION * VISITED
}

/// With patterns, every element can name the same large value.
fn potential_of_sorting(query: &SortQuery) -> u64 {
    if query.by.is_some() || !query.get.is_empty() { u64::MAX } else { LARGE_COLLECTION * BUILT }
}

fn bytes(state: &ShardState, key: &[u8]) -> u64 {
    state.bytes_of(key).unwrap_or(0)
}

fn list_len(state: &ShardState, key: &[u8]) -> usize {
    look::<List>(state, key).ok().flatten().map_or(0, List::len)
}

/// A search in a list usually ends early, so this is a fraction of the worst case.
fn searched(state: &ShardState, key: &[u8]) -> u64 {
    list_len(state, key) as u64
}

fn combined(state: &ShardState, keys: &[Bytes], operation: SetOperation) -> u64 {
    let mut sizes = keys.iter().map(|key| (members(state, key) as u64, bytes(state, key)));
    let in_each = |(elements, bytes): (u64, u64)| (elements * keys.len() as u64, bytes * keys.len() as u64);
    let (elements, bytes) = match operation {
        SetOperation::Union => sizes.fold((0, 0), |sum, size| (sum.0 + size.0, sum.1 + size.1)),
        SetOperation::Intersection => in_each(sizes.min().unwrap_or_default()),
        SetOperation::Difference => in_each(sizes.next().unwrap_or_default()),
    };
    // More elements are rejected with an error of their own.
    if elements > MAX_COMBINED_ELEMENTS as u64 { 0 } else { elements * VISITED + bytes / BYTES_AT_ONCE }
}

fn located(state: &ShardState, key: &[u8], query: &GeoQuery, stores: bool) -> u64 {
    let candidates = geo::candidates(state, key, query) as u64;
    let found = if query.count == 0 { candidates } else { candidates.min(query.count) };
    let visited = if query.any.is_on() { found } else { candidates };
    visited * VISITED + if stores { found * BUILT } else { 0 }
}

fn sorted(state: &ShardState, key: &[u8], query: &SortQuery, stores: bool) -> u64 {
    let elements = list_len(state, key).max(members(state, key));
    let visited = elements.saturating_mul(1 + query.get.len());
    if visited > MAX_COMBINED_ELEMENTS {
        return elements as u64 * VISITED / 8; // it copies their references, and is then rejected
    }
    let stored_bytes = if stores { sort::fetched_bytes(state, key, query) } else { 0 };
    (visited as u64 * BUILT + sort::weight_bytes(state, key, query))
        .saturating_add(stored_bytes.saturating_mul(DUPLICATED_BYTE))
}
