//! The work limit: rejects a command or transaction that would keep a worker busy for too long.
//!
//! Work is estimated from the sizes of the values before the command runs, in nanoseconds of a
//! typical CPU. Only commands that can do much more than their request and their reply show have an
//! estimate; other limits bound the rest.
//!
//! The leader rejects a write before it enters the log, and a replica rejects a read. Applying an
//! entry never looks at this limit, so it can change between versions.

use crate::collection::{bytes_of, elements_of, expanded_bytes_of, look};
use crate::compact::scan_effort;
use crate::effort::effort;
use crate::growth::{bits_bytes, derives_value};
use crate::limits::{MAX_COMBINED_ELEMENTS, MAX_LCS_CELLS, MAX_SCAN_BYTES};
use crate::long_double::{MAX_PLACES, places_of};
use crate::selections::{geo, sort};
use crate::sorted_sets::unions::members;
use crate::sorted_sets::{passed_len, selected_len};
use crate::strings::content_of;
use crate::{bitmaps, json, lists, streams};
use bytes::Bytes;
use proto::commands::number::MAX_FLOAT_BYTES;
use proto::limits::{
    MAX_COLLECTION_REPLY_BYTES, MAX_COMMAND_WORK, MAX_KEY_BYTES, MAX_POPPED_BYTES, MAX_SCAN_COUNT,
    MAX_STRING_BYTES, MAX_VALUE_BYTES,
};
use proto::ops::{
    BitOperation, BitRange, GeoQuery, RangeQuery, Read, SetOperation, SortQuery, Step, Trim, Write,
};
use proto::scaling::Limit;
use proto::values::database::Database;
use proto::values::reply::Reply;
use storage::state::{CHUNK_BYTES, Hash, ShardState, Stream};

/// An element that is looked up in a collection, or whose distance is computed.
const VISITED: u64 = 400;
/// An element that is listed in a reply, or matched against a pattern.
const LISTED: u64 = 100;
/// The least weight of an element in a reply.
const LISTED_BYTES: usize = 16;
/// The most work of listing elements. A longer reply is given up.
const LONGEST_LISTING: u64 = (MAX_COLLECTION_REPLY_BYTES / LISTED_BYTES) as u64 * LISTED;
/// An element that is sorted, or added to a new collection.
const BUILT: u64 = 1_500;
/// A byte that a command adds to the data or to its reply once for each element that names it.
const DUPLICATED_BYTE: u64 = 32;
/// An entry of a stream that is looked up by its ID.
const SOUGHT: u64 = 2_000;
/// A slot that is emptied.
const FLUSHED_SLOT: u64 = 10;
/// The length of a typical key.
const KEY_BYTES: u64 = 32;
/// Parsing one byte of a glob pattern.
const PATTERN_BYTE: u64 = 16;
/// The registers of one HyperLogLog.
const SKETCH: u64 = 20_000;
/// Bytes that are copied or scanned in one nanosecond.
const BYTES_AT_ONCE: u64 = 8;
/// Bytes that are only compared in one nanosecond.
const COMPARED_BYTES_AT_ONCE: u64 = 32;
/// Bytes of names that are scanned and hashed in one nanosecond.
const HASHED_BYTES_AT_ONCE: u64 = 2;
/// Reading and printing a float takes the square of its decimal places, divided by this.
const SQUARED_PLACES_AT_ONCE: u64 = 32;
/// The bytes of a string, and the elements of a collection, whose size is not known yet.
const LARGE_STRING: u64 = MAX_VALUE_BYTES as u64;
const LARGE_COLLECTION: u64 = MAX_COMBINED_ELEMENTS as u64;

/// What an operation does beyond its request and its reply, as its type describes it without
/// looking at the state.
pub(crate) enum Task<'a> {
    /// Nothing that could take long.
    Bounded,
    /// It adds a number to a string, or to a field of a hash, with extended precision.
    AddsFloat {
        key: &'a Bytes,
        field: Option<&'a Bytes>,
        delta: &'a Bytes,
    },
    /// It empties each slot of the shard.
    Flushes,
    /// It hashes a string.
    Hashes(&'a Bytes),
    /// It edits a string, which it copies unless that is chunked.
    Rewrites(&'a Bytes),
    /// It copies a value that is small, or whose copy shares most of its memory.
    Copies(&'a Bytes),
    /// It counts the bits of a string, or of a range, which is usually short.
    CountsBits(&'a Bytes, Option<BitRange>),
    /// It searches a range of a string for a bit, and usually finds it early.
    FindsBit(&'a Bytes, bool, BitRange),
    /// It finds the longest common subsequence of two strings.
    Compares(&'a Bytes, &'a Bytes),
    /// It matches the keys of a database, or of the whole shard, against a pattern.
    ListsKeys(Option<Database>, &'a Bytes),
    /// It matches about this many keys.
    ScansKeys(u32, Option<&'a Bytes>),
    /// It matches about this many elements of a collection.
    ScansElements(&'a Bytes, u32, Option<&'a Bytes>),
    /// It pops at most this many elements from one of these keys, unless their reply is too large.
    Pops(&'a [Bytes], u64),
    /// It searches at most `most` elements of a list for one of this length.
    Searches {
        key: &'a Bytes,
        sought_bytes: usize,
        most: u64,
        until: Until,
    },
    /// It combines sets, sorted or not.
    Combines(&'a [Bytes], SetOperation, Combined),
    /// It combines strings bit by bit.
    CombinesBits(&'a [Bytes], BitOperation),
    /// It merges this many HyperLogLogs.
    MergesSketches(usize),
    /// It finds a range of names in a sorted set, and lists those that the query selects.
    SeeksNames(&'a Bytes, Option<&'a RangeQuery>),
    /// It copies a range of a sorted set.
    StoresRange(&'a Bytes, &'a RangeQuery),
    /// It checks this many IDs against every group of a stream.
    ChecksGroups(&'a Bytes, usize),
    /// It trims a stream, and passes over the entries that are pending.
    SkipsPending(&'a Bytes, Trim),
    /// It delivers entries of a stream, which stay stored, so every step of a transaction can do
    /// so. It looks up at most `sought` entries that it may not deliver.
    Delivers {
        key: &'a Bytes,
        sought: u64,
    },
    Locates {
        key: &'a Bytes,
        query: &'a GeoQuery,
        stores: bool,
    },
    Sorts {
        key: &'a Bytes,
        query: &'a SortQuery,
        stores: bool,
    },
    /// It evaluates paths on JSON documents.
    ScansDocuments(json::cost::Scans<'a>),
    /// A write returns a string and leaves it stored, so every step of a transaction can do so.
    ReturnsString(&'a Bytes),
    /// A write returns fields of a hash and leaves them stored.
    ReturnsFields(&'a Bytes, &'a [Bytes]),
    /// A read returns many strings, and has no bound of its own on its reply.
    ReturnsStrings(&'a [Bytes]),
}

/// How the reply of a search shows that it has ended early.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    /// It is a position, and not negative or nil.
    Position,
    /// It is this count. Zero means all, so that the search never ends early.
    Count(u64),
}

/// What becomes of a combination of sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Combined {
    /// It is returned or counted whole.
    Read,
    CountedUpToLimit,
    Stored,
}

impl Combined {
    /// For a count with this limit, where 0 is none.
    pub(crate) fn counted(limit: u64) -> Combined {
        if limit == 0 { Combined::Read } else { Combined::CountedUpToLimit }
    }
}

/// The error for this much work, if it exceeds the limit.
#[inline]
pub fn rejection(work: u64) -> Option<Reply> {
    (work > Limit::Work.of(MAX_COMMAND_WORK as usize) as u64).then(|| {
        Limit::Work.abort(format!(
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

/// The work of a read or a write in a transaction.
pub fn of_step(state: &ShardState, step: &Step) -> u64 {
    match (step, step_task(step)) {
        // A reply that is given up does not count toward the limit on a transaction's replies.
        (Step::Read(read), Task::Bounded) => {
            (effort(state, read) as u64).saturating_mul(LISTED).min(LONGEST_LISTING)
        }
        (_, task) => task.work(state),
    }
}

/// The work that counts for the reply of a write in a transaction. Such a reply is kept with the
/// shard's state, and travels with snapshots.
pub fn of_kept_reply(reply: &Reply) -> u64 {
    reply.weight_bytes() as u64 * DUPLICATED_BYTE
}

/// The work of a read outside a transaction. The budget of a read of documents is below the limit.
#[inline]
pub fn of_read(state: &ShardState, read: &Read) -> u64 {
    let task = read_task(read);
    if matches!(task, Task::Bounded | Task::ScansDocuments(_)) { 0 } else { task.work(state) }
}

/// The work of a write outside a transaction.
#[inline]
pub fn of_write(state: &ShardState, write: &Write) -> u64 {
    let task = write_task(write);
    if task.is_bounded_alone() { 0 } else { task.work(state) }
}

/// The work that steps could need if earlier writes made their values large. It looks at no state.
pub fn potential_of_steps(steps: &[Step]) -> u64 {
    let mut potential = 0_u64;
    // Only a value that comes from another key can be far larger than the transaction.
    let mut follows_derived_value = false;
    for step in steps {
        let own = match (step, step_task(step)) {
            (Step::Read(_), Task::Bounded | Task::ReturnsStrings(_) | Task::ScansElements(..))
            | (_, Task::Pops(..) | Task::SeeksNames(..))
                if follows_derived_value =>
            {
                LONGEST_LISTING
            }
            (_, task) => task.potential(),
        };
        potential = potential.saturating_add(own);
        follows_derived_value |= step.as_write().is_some_and(derives_value);
    }
    potential
}

/// Like `potential_of_steps`, for a write outside a transaction.
#[inline]
pub fn potential_of_write(write: &Write) -> u64 {
    let task = write_task(write);
    if task.is_bounded_alone() { 0 } else { task.potential() }
}

#[inline]
pub(crate) fn read_task(read: &Read) -> Task<'_> {
    for_type!(Read, read, datatype, read => datatype::cost::read_task(read))
}

#[inline]
pub(crate) fn write_task(write: &Write) -> Task<'_> {
    for_type!(Write, write, datatype, write => datatype::cost::write_task(write))
}

fn step_task(step: &Step) -> Task<'_> {
    match step {
        Step::Read(read) => read_task(read),
        Step::Write(write) => write_task(write),
        Step::Publish(_) | Step::RequestId(_) => Task::Bounded,
    }
}

impl Task<'_> {
    /// Whether other limits bound it outside a transaction.
    #[inline]
    pub(crate) fn is_bounded_alone(&self) -> bool {
        matches!(
            self,
            Task::Bounded
                | Task::AddsFloat { .. }
                | Task::Flushes
                | Task::Pops(..)
                | Task::Delivers { .. }
                | Task::ReturnsString(_)
                | Task::ReturnsFields(..)
        )
    }

    pub(crate) fn work(&self, state: &ShardState) -> u64 {
        let expanded = |key: &Bytes| expanded_bytes_of(state, key);
        match *self {
            Task::Bounded | Task::Copies(_) => 0,
            Task::AddsFloat { key, field, delta } => float_sum(stored_places(state, key, field), delta),
            Task::Delivers { key, sought } => sought.min(elements_of(state, key) as u64) * SOUGHT,
            Task::ReturnsStrings(keys) => {
                keys.iter().map(expanded).sum::<u64>().min(MAX_COLLECTION_REPLY_BYTES as u64) / BYTES_AT_ONCE
            }
            Task::ScansKeys(count, pattern) => {
                let most_bytes = state.bytes().min((state.len() * MAX_KEY_BYTES) as u64);
                scanned(u64::from(count), state.len(), most_bytes, pattern)
            }
            Task::ScansElements(key, count, pattern) => {
                let len = elements_of(state, key);
                scanned(scan_effort(len, count) as u64, len, bytes_of(state, key), pattern)
            }
            Task::Pops(keys, count) => {
                let len = keys.iter().map(|key| elements_of(state, key)).find(|len| *len > 0).unwrap_or(0);
                count.min(len.min(MAX_POPPED_BYTES / LISTED_BYTES) as u64) * LISTED
            }
            Task::SkipsPending(key, trim) => streams::cost::skipped_entries(state, key, trim) as u64 * LISTED,
            Task::Flushes => u64::from(state.slot_count()) * FLUSHED_SLOT,
            Task::Hashes(key) => expanded(key) / BYTES_AT_ONCE,
            Task::Rewrites(key) => copied_by_edit(state, key) / BYTES_AT_ONCE,
            Task::CountsBits(key, range) => span(state, key, range) / BYTES_AT_ONCE,
            Task::FindsBit(key, bit, range) if bitmaps::has_bit_early(state, key, bit, range) => 0,
            Task::FindsBit(key, _, range) => span(state, key, Some(range)) / BYTES_AT_ONCE,
            Task::Compares(first, second) => {
                4 * (expanded(first).saturating_mul(expanded(second)) / 64 * 64).min(MAX_LCS_CELLS as u64)
            }
            Task::ListsKeys(database, pattern) => listed_keys(state, database, pattern),
            // A search usually ends early, so this is a fraction of the worst case.
            Task::Searches { key, sought_bytes, .. } => {
                let len = lists::len(state, key) as u64;
                let compared = bytes_of(state, key).min(len * sought_bytes as u64);
                (2 * len).max(compared / COMPARED_BYTES_AT_ONCE)
            }
            Task::Combines(keys, operation, _) => combined(state, keys, operation),
            Task::CombinesBits(keys, operation) => {
                bits_bytes(state, keys, operation == BitOperation::Not).saturating_mul(keys.len() as u64)
            }
            Task::MergesSketches(sketches) => sketches as u64 * SKETCH,
            Task::SeeksNames(key, query) => match (passed_len(state, key), query) {
                (0, Some(query)) => (selected_len(state, key, query) as u64 * LISTED).min(LONGEST_LISTING),
                (passed, _) => passed as u64 * LISTED,
            },
            Task::StoresRange(key, query) => {
                let passed = if query.range.is_by_name() { passed_len(state, key) } else { 0 };
                selected_len(state, key, query) as u64 * BUILT + passed as u64 * LISTED
            }
            Task::ChecksGroups(key, ids) => {
                let groups =
                    look::<Stream>(state, key).ok().flatten().map_or(0, |stream| stream.groups().len());
                (ids * groups) as u64 * VISITED
            }
            Task::Locates { key, query, stores } => located(state, key, query, stores),
            Task::Sorts { key, query, stores } => sorted(state, key, query, stores),
            Task::ScansDocuments(scans) => scans.work(state),
            Task::ReturnsString(key) => expanded(key).min(MAX_POPPED_BYTES as u64) * DUPLICATED_BYTE,
            Task::ReturnsFields(key, fields) => {
                let hash = look::<Hash>(state, key).ok().flatten();
                let found = fields.iter().filter_map(|field| hash.as_ref()?.get(field));
                found.map(|value| value.as_slice().len() as u64 * DUPLICATED_BYTE).sum()
            }
        }
    }

    fn potential(&self) -> u64 {
        match *self {
            Task::Bounded
            | Task::Copies(_)
            | Task::ListsKeys(..)
            | Task::ScansKeys(..)
            | Task::ScansElements(..)
            | Task::Pops(..)
            | Task::Flushes
            | Task::SkipsPending(..)
            | Task::MergesSketches(_)
            | Task::ChecksGroups(..)
            | Task::ReturnsStrings(_) => 0,
            Task::AddsFloat { delta, .. } => float_sum(MAX_PLACES, delta),
            Task::SeeksNames(..) => LARGE_COLLECTION * LISTED,
            Task::Rewrites(_) => LARGE_STRING / BYTES_AT_ONCE,
            Task::Hashes(_) | Task::CountsBits(..) | Task::FindsBit(..) => {
                MAX_STRING_BYTES as u64 / BYTES_AT_ONCE
            }
            Task::Compares(..) | Task::StoresRange(..) | Task::Locates { .. } => MAX_COMMAND_WORK / 2,
            Task::Searches { .. } => 2 * LARGE_COLLECTION,
            Task::ScansDocuments(scans) => scans.potential(),
            Task::Combines(keys, ..) => keys.len() as u64 * LARGE_COLLECTION * VISITED,
            Task::CombinesBits(keys, _) => keys.len() as u64 * MAX_STRING_BYTES as u64,
            // With patterns, every element can name the same large value.
            Task::Sorts { query, .. } if query.by.is_some() || !query.get.is_empty() => u64::MAX,
            Task::Sorts { .. } => LARGE_COLLECTION * BUILT,
            Task::Delivers { .. } | Task::ReturnsString(_) | Task::ReturnsFields(..) => {
                LARGE_STRING * DUPLICATED_BYTE
            }
        }
    }
}

/// The decimal places of the number in a string, or in a field of a hash.
fn stored_places(state: &ShardState, key: &[u8], field: Option<&Bytes>) -> u64 {
    let places = match field {
        None => content_of(state, key).up_to(1 + MAX_FLOAT_BYTES).map(|text| places_of(&text)),
        Some(field) => {
            let hash = look::<Hash>(state, key).ok().flatten();
            hash.and_then(|hash| Some(places_of(hash.get(field)?.as_slice())))
        }
    };
    places.unwrap_or(0)
}

/// Adding a float to a stored one with this many decimal places.
fn float_sum(stored_places: u64, delta: &[u8]) -> u64 {
    (stored_places.pow(2) + places_of(delta).pow(2)) / SQUARED_PLACES_AT_ONCE
}

/// The bytes that an edit of a string copies.
pub(crate) fn copied_by_edit(state: &ShardState, key: &[u8]) -> u64 {
    content_of(state, key).as_slice().map_or(CHUNK_BYTES, <[u8]>::len) as u64
}

/// The bytes of a string that a range of BITCOUNT or BITPOS covers, at most.
pub(crate) fn span(state: &ShardState, key: &Bytes, range: Option<BitRange>) -> u64 {
    let all = bytes_of(state, key);
    match range {
        Some(BitRange { start, end: Some(end), .. }) if (start < 0) == (end < 0) => {
            all.min(end.abs_diff(start))
        }
        Some(_) | None => all,
    }
}

/// Matching all keys against a pattern. Their lengths are added up only if they may be long.
fn listed_keys(state: &ShardState, database: Option<Database>, pattern: &Bytes) -> u64 {
    let keys = database.map_or(state.len(), |database| state.len_in(database)) as u64;
    let typical_bytes = keys * KEY_BYTES;
    let bytes = if state.bytes() <= 8 * typical_bytes {
        typical_bytes
    } else {
        state.iter_database(database.unwrap_or(Database::MAIN)).map(|(key, _)| key.len() as u64).sum()
    };
    let matched = (bytes * steps_of(pattern)).saturating_sub(typical_bytes);
    keys * (VISITED / 8) + matched + pattern.len() as u64 * PATTERN_BYTE
}

/// The most steps that a pattern takes for each byte of a name.
fn steps_of(pattern: &Bytes) -> u64 {
    1 + pattern.len() as u64 / 64
}

/// One call of a scan over `len` names that have `bytes` together.
fn scanned(count: u64, len: usize, bytes: u64, pattern: Option<&Bytes>) -> u64 {
    let examined = count.clamp(1, MAX_SCAN_COUNT.into()).min(len as u64);
    let matched = pattern.map_or(0, |pattern| {
        let each = bytes / len.max(1) as u64 * steps_of(pattern);
        (examined * each).min(MAX_SCAN_BYTES as u64 + each) + pattern.len() as u64 * PATTERN_BYTE
    });
    examined * LISTED + matched
}

fn combined(state: &ShardState, keys: &[Bytes], operation: SetOperation) -> u64 {
    let mut sizes = keys.iter().map(|key| (members(state, key) as u64, bytes_of(state, key)));
    let in_each = |(elements, bytes): (u64, u64)| (elements * keys.len() as u64, bytes * keys.len() as u64);
    let (elements, bytes) = match operation {
        SetOperation::Union => sizes.fold((0, 0), |sum, size| (sum.0 + size.0, sum.1 + size.1)),
        SetOperation::Intersection => in_each(sizes.min().unwrap_or_default()),
        SetOperation::Difference => in_each(sizes.next().unwrap_or_default()),
    };
    // More elements are rejected with an error of their own.
    if elements > MAX_COMBINED_ELEMENTS as u64 {
        0
    } else {
        elements * VISITED + bytes / HASHED_BYTES_AT_ONCE
    }
}

fn located(state: &ShardState, key: &[u8], query: &GeoQuery, stores: bool) -> u64 {
    let candidates = geo::candidates(state, key, query) as u64;
    let found = if query.count == 0 { candidates } else { candidates.min(query.count) };
    let visited = if query.any.is_on() { found } else { candidates };
    visited * VISITED + if stores { found * BUILT } else { 0 }
}

fn sorted(state: &ShardState, key: &[u8], query: &SortQuery, stores: bool) -> u64 {
    let elements = lists::len(state, key).max(members(state, key));
    let visited = elements.saturating_mul(1 + query.get.len());
    if visited > MAX_COMBINED_ELEMENTS {
        return elements as u64 * VISITED / 8; // it copies their references, and is then rejected
    }
    let stored_bytes = if stores { sort::fetched_bytes(state, key, query) } else { 0 };
    // Each pattern makes the name of a key from each element.
    let patterns = query.get.len() + usize::from(query.by.is_some());
    let names = bytes_of(state, key) * patterns as u64 / HASHED_BYTES_AT_ONCE;
    (visited as u64 * BUILT + names + sort::weight_bytes(state, key, query))
        .saturating_add(stored_bytes.saturating_mul(DUPLICATED_BYTE))
}
