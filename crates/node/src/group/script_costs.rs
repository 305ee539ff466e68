//! The work units that a script pays for a command (`proto::script::Budget`).
//!
//! The interpreter charges for arguments and replies, which covers every command whose work is
//! proportional to them. This file adds the work that neither shows: searching, sorting, combining
//! and copying. A unit is about 5 ns.
//!
//! Where the work depends on data that cannot be inspected cheaply, the estimate is low: a high
//! one would reject scripts that are fast. The limit on CPU time covers the difference.

use crate::state_machine::arbitration::keys_of;
use bytes::Bytes;
use datatypes::effort::effort;
use datatypes::growth::{Growth, weigh};
use datatypes::sorted_sets::unions::members;
use datatypes::work;
use proto::limits::{MAX_COMBINED_ELEMENTS, MAX_LCS_CELLS, MAX_SCAN_COUNT};
use proto::ops::{
    BitRange, BitmapRead, BitmapWrite, HashRead, HashWrite, KeyRead, KeyWrite, ListRead, ListWrite, Read,
    SelectionRead, SelectionWrite, SetOperation, SetRead, SetWrite, SortQuery, SortedSetRead, SortedSetWrite,
    Step, StreamWrite, StringRead, StringWrite, Write,
};
use proto::reply::Reply;
use storage::state::{ShardState, Value};

/// Any write: the leader and every replica apply it once more.
const WRITE_UNITS: u64 = 200;
/// An element that is looked up in, or added to, a collection.
const ELEMENT_UNITS: u64 = 20;
/// The registers of one HyperLogLog.
const HYPERLOGLOG_UNITS: u64 = 4_000;
/// Bytes that are copied, scanned or freed for one unit.
const BYTES_PER_UNIT: u64 = 32;
/// Converts the estimates of `work`, which are pessimistic.
const NS_PER_UNIT: u64 = 20;

/// The cost of a command, as far as it is known before the command runs.
#[derive(Debug, Default)]
pub(super) struct Cost {
    pub(super) units: u64,
    /// The size of the reply, where the command has no bound of its own on it.
    pub(super) reply_bytes: u64,
    later: Later,
}

/// Work that only the reply reveals.
#[derive(Debug, Default)]
enum Later {
    #[default]
    Nothing,
    /// The reply is the number of elements that were stored.
    Stored,
    /// The command reads a whole list of this length, unless it finds `wanted` elements first.
    Search { length: u64, wanted: ReplyMeaning },
}

#[derive(Debug)]
enum ReplyMeaning {
    /// The reply is a position, or negative or nil if there is none.
    Position,
    /// The reply is a count. Zero means all.
    Count(u64),
}

impl Cost {
    fn of(units: u64) -> Cost {
        Cost { units, ..Cost::default() }
    }

    fn storing(units: u64) -> Cost {
        Cost { units, reply_bytes: 0, later: Later::Stored }
    }

    fn searching(length: u64, wanted: ReplyMeaning) -> Cost {
        Cost { units: length / 32, reply_bytes: 0, later: Later::Search { length, wanted } }
    }

    /// The remaining units, given the reply and by how much the data grew or shrank.
    pub(super) fn afterwards(&self, reply: &Reply, changed_bytes: u64) -> u64 {
        let number = match reply {
            Reply::Int(number) => u64::try_from(*number).ok(),
            _ => None,
        };
        changed_bytes / BYTES_PER_UNIT
            + match &self.later {
                Later::Nothing => 0,
                Later::Stored => number.unwrap_or(0) * 2 * ELEMENT_UNITS,
                Later::Search { wanted: ReplyMeaning::Position, .. } if number.is_some() => 0,
                Later::Search { wanted: ReplyMeaning::Count(count @ 1..), .. } if number == Some(*count) => 0,
                Later::Search { length, .. } => *length,
            }
    }
}

pub(super) fn estimate(state: &ShardState, step: &Step) -> Cost {
    match step {
        Step::Read(read) => of_read(state, read),
        Step::Write(write) => {
            let cost = of_write(state, write);
            Cost { units: cost.units.saturating_add(WRITE_UNITS), ..cost }
        }
        Step::Publish(_) => Cost::of(WRITE_UNITS),
    }
}

fn of_read(state: &ShardState, read: &Read) -> Cost {
    let effort = || effort(state, read) as u64;
    Cost::of(match read {
        Read::String(StringRead::MGet { keys }) => {
            let strings = keys
                .iter()
                .filter(|key| state.get(key).is_some_and(|item| matches!(item.value, Value::String(_))));
            return Cost { reply_bytes: bytes(state, strings), ..Cost::default() };
        }
        Read::List(ListRead::Position { max_len, .. }) => {
            let most = if *max_len == 0 { u64::MAX } else { *max_len };
            return Cost::searching(effort().min(most), ReplyMeaning::Position);
        }
        Read::String(StringRead::Digest { .. }) => work::of_read(state, read) / NS_PER_UNIT,
        // The effort of LCS is in 64 cells.
        Read::String(StringRead::Lcs { .. }) => effort().min(MAX_LCS_CELLS as u64 / 64) * 32,
        Read::Key(KeyRead::Keys { .. } | KeyRead::Scan { .. } | KeyRead::Database { .. }) => {
            effort().min(state.len() as u64) * ELEMENT_UNITS / 2
        }
        Read::Set(SetRead::Scan { key, .. })
        | Read::Hash(HashRead::Scan { key, .. } | HashRead::ScanNames { key, .. })
        | Read::SortedSet(SortedSetRead::Scan { key, .. } | SortedSetRead::RevisedScan { key, .. }) => {
            effort().min(MAX_SCAN_COUNT.into()).min(bytes(state, [key]) / 16) * 4
        }
        Read::Set(SetRead::Combine { keys, operation }) => combining(state, keys, *operation),
        Read::SortedSet(SortedSetRead::Combine { combination, .. }) => {
            combining(state, &combination.keys, combination.operation)
        }
        Read::Set(SetRead::InterCard { keys, limit })
        | Read::SortedSet(SortedSetRead::InterCard { keys, limit }) => {
            // With a limit the command may stop early.
            combining(state, keys, SetOperation::Intersection) / if *limit == 0 { 1 } else { 32 }
        }
        Read::Bitmap(BitmapRead::HyperLogLogCount { keys }) => keys.len() as u64 * HYPERLOGLOG_UNITS,
        // Counting bits is slower than copying them.
        Read::Bitmap(BitmapRead::Count { key, range }) => span(state, key, *range) / 8,
        Read::Bitmap(BitmapRead::Position { key, range, .. }) => {
            span(state, key, Some(*range)) / BYTES_PER_UNIT
        }
        Read::Selection(SelectionRead::GeoSearch { key, .. }) => locating(state, key),
        Read::Selection(SelectionRead::Sorted { key, query }) => sorting(state, key, query),
        _ => 0,
    })
}

fn of_write(state: &ShardState, write: &Write) -> Cost {
    match write {
        Write::List(ListWrite::Remove { key, count, .. }) => {
            Cost::searching(list_length(state, key), ReplyMeaning::Count(count.unsigned_abs()))
        }
        Write::List(ListWrite::Insert { key, .. }) => {
            Cost::searching(list_length(state, key), ReplyMeaning::Position)
        }
        Write::Set(SetWrite::Store { keys, operation, .. }) => {
            Cost::storing(combining(state, keys, *operation))
        }
        Write::SortedSet(SortedSetWrite::Store { combination, .. }) => {
            Cost::storing(combining(state, &combination.keys, combination.operation))
        }
        Write::SortedSet(SortedSetWrite::StoreRange { .. }) => Cost::storing(0),
        Write::Selection(SelectionWrite::GeoSearch { from, .. }) => Cost::storing(locating(state, from)),
        Write::Selection(SelectionWrite::Sorted { from, query, .. }) => {
            Cost::storing(sorting(state, from, query))
        }
        Write::Bitmap(BitmapWrite::HyperLogLogMerge { keys, .. }) => {
            Cost::of((1 + keys.len() as u64) * HYPERLOGLOG_UNITS)
        }
        Write::String(StringWrite::IncrByFloat { .. }) | Write::Hash(HashWrite::IncrByFloat { .. }) => {
            Cost::of(WRITE_UNITS)
        }
        Write::Stream(StreamWrite::DeleteEx { .. }) => Cost::of(work::of_write(state, write) / NS_PER_UNIT),
        Write::String(string) if string.compared_digest().is_some() => {
            Cost::of(work::of_write(state, write) / NS_PER_UNIT)
        }
        // These copy the whole value.
        Write::String(StringWrite::Append { .. } | StringWrite::SetRange { .. })
        | Write::Bitmap(_)
        | Write::Key(KeyWrite::Copy { .. }) => {
            let added = match weigh(state, write) {
                Growth::Made { bytes, .. } => bytes,
                _ => 0,
            };
            Cost::of((bytes(state, keys_of(write)) + added) / BYTES_PER_UNIT)
        }
        _ => Cost::default(),
    }
}

fn bytes<'a>(state: &ShardState, keys: impl IntoIterator<Item = &'a Bytes>) -> u64 {
    keys.into_iter().filter_map(|key| state.bytes_of(key)).sum()
}

/// The bytes of a string that a range of BITCOUNT or BITPOS covers, at most.
fn span(state: &ShardState, key: &Bytes, range: Option<BitRange>) -> u64 {
    let all = bytes(state, [key]);
    match range {
        Some(BitRange { start, end: Some(end), .. }) if (start < 0) == (end < 0) => {
            all.min(end.abs_diff(start))
        }
        _ => all,
    }
}

fn list_length(state: &ShardState, key: &Bytes) -> u64 {
    match state.get(key).map(|item| &item.value) {
        Some(Value::List(list)) => list.len() as u64,
        _ => 0,
    }
}

fn combining(state: &ShardState, keys: &[Bytes], operation: SetOperation) -> u64 {
    let mut sizes = keys.iter().map(|key| members(state, key) as u64);
    let lookups = match operation {
        SetOperation::Union => sizes.sum(),
        SetOperation::Intersection => sizes.min().unwrap_or(0) * keys.len() as u64,
        SetOperation::Difference => sizes.next().unwrap_or(0) * keys.len() as u64,
    };
    lookups.min(MAX_COMBINED_ELEMENTS as u64) * ELEMENT_UNITS
}

fn sorting(state: &ShardState, key: &Bytes, query: &SortQuery) -> u64 {
    let elements = list_length(state, key).max(members(state, key) as u64);
    let returned = u64::try_from(query.count).map_or(elements, |count| count.min(elements));
    let comparisons = elements * u64::from(elements.max(1).ilog2());
    let lookups = returned.saturating_mul(query.get.len() as u64).saturating_add(elements);
    lookups.saturating_mul(ELEMENT_UNITS).saturating_add(2 * comparisons)
}

/// A geospatial search visits the members near its area, whose number is unknown beforehand.
fn locating(state: &ShardState, key: &Bytes) -> u64 {
    HYPERLOGLOG_UNITS / 4 + members(state, key) as u64 / 8
}
