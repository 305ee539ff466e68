//! The work units that a script pays for a command (`proto::request::script::Budget`).
//!
//! The interpreter charges for arguments and replies, which covers every command whose work is
//! proportional to them. This file prices the work that neither shows, as each type describes it
//! (`work::Task`): searching, sorting, combining and copying. A unit is about 5 ns.
//!
//! Where the work depends on data that cannot be inspected cheaply, the estimate is low: a high
//! one would reject scripts that are fast. The limit on CPU time covers the difference.

use crate::collection::{bytes_of, elements_of, expanded_bytes_of};
use crate::compact::scan_effort;
use crate::growth::{Growth, weigh};
use crate::limits::{MAX_COMBINED_ELEMENTS, MAX_LCS_CELLS};
use crate::lists;
use crate::sorted_sets::passed_len;
use crate::sorted_sets::unions::members;
use crate::work::{Combined, Task, Until, copied_by_edit, read_task, span, write_task};
use bytes::Bytes;
use proto::limits::MAX_SCAN_COUNT;
use proto::ops::{SetOperation, SortQuery, Step, Write};
use proto::values::reply::Reply;
use storage::state::ShardState;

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
/// Converts the estimates of `work` that are not pessimistic.
const NS_PER_EXACT_UNIT: u64 = 5;

/// The cost of a command, as far as it is known before the command runs.
#[derive(Debug, Default)]
pub struct Cost {
    /// The units to pay first.
    pub units: u64,
    /// The size of the reply, where the command has no bound of its own on it.
    pub reply_bytes: u64,
    later: Later,
}

/// Work that only the reply reveals.
#[derive(Debug, Default)]
enum Later {
    #[default]
    Nothing,
    /// The reply is the number of elements that were stored.
    Stored,
    /// The command reads a whole list of this length, unless it finds what it wants first.
    Search { length: u64, until: Until },
}

impl Cost {
    fn of(units: u64) -> Cost {
        Cost { units, ..Cost::default() }
    }

    fn storing(units: u64) -> Cost {
        Cost { units, reply_bytes: 0, later: Later::Stored }
    }

    fn searching(length: u64, until: Until) -> Cost {
        Cost { units: length / 32, reply_bytes: 0, later: Later::Search { length, until } }
    }

    /// The remaining units, given the reply and by how much the data grew or shrank.
    pub fn afterwards(&self, reply: &Reply, changed_bytes: u64) -> u64 {
        let number = if let Reply::Int(number) = reply { u64::try_from(*number).ok() } else { None };
        changed_bytes / BYTES_PER_UNIT
            + match &self.later {
                Later::Nothing => 0,
                Later::Stored => number.unwrap_or(0) * 2 * ELEMENT_UNITS,
                Later::Search { until: Until::Position, .. } if number.is_some() => 0,
                Later::Search { until: Until::Count(count @ 1..), .. } if number == Some(*count) => 0,
                Later::Search { length, .. } => *length,
            }
    }
}

/// The cost of one command of a script.
pub fn estimate(state: &ShardState, step: &Step) -> Cost {
    match step {
        Step::Read(read) => price(state, &read_task(read), None),
        Step::Write(write) => {
            let cost = price(state, &write_task(write), Some(write));
            Cost { units: cost.units.saturating_add(WRITE_UNITS), ..cost }
        }
        Step::Publish(_) | Step::RequestId(_) => Cost::of(WRITE_UNITS),
    }
}

pub(crate) fn price(state: &ShardState, task: &Task<'_>, write: Option<&Write>) -> Cost {
    let copying = |bytes: u64| (bytes + write.map_or(0, |write| made_bytes(state, write))) / BYTES_PER_UNIT;
    let storing_if = |stores: bool, units: u64| if stores { Cost::storing(units) } else { Cost::of(units) };
    Cost::of(match *task {
        Task::Bounded
        | Task::Flushes
        | Task::Pops(..)
        | Task::Delivers { .. }
        | Task::ReturnsString(_)
        | Task::ReturnsFields(..) => 0,
        Task::ReturnsStrings(keys) => {
            let is_string = |key: &&Bytes| state.get(key).is_some_and(|item| item.value.is_string());
            let reply_bytes = keys.iter().filter(is_string).map(|key| expanded_bytes_of(state, key)).sum();
            return Cost { reply_bytes, ..Cost::default() };
        }
        Task::AddsFloat { .. } => WRITE_UNITS + task.work(state) / NS_PER_UNIT,
        Task::SeeksNames(key, _) => passing(state, key),
        Task::Hashes(_) | Task::ChecksGroups(..) | Task::SkipsPending(..) => task.work(state) / NS_PER_UNIT,
        Task::ScansDocuments(..) => task.work(state) / NS_PER_EXACT_UNIT,
        Task::Rewrites(key) => copying(copied_by_edit(state, key)),
        Task::Copies(key) => copying(bytes_of(state, key)),
        Task::CombinesBits(keys, _) => copying(bytes(state, keys)),
        // Counting bits is slower than copying them.
        Task::CountsBits(key, range) => span(state, key, range) / 8,
        Task::FindsBit(key, _, range) => span(state, key, Some(range)) / BYTES_PER_UNIT,
        Task::Compares(first, second) => {
            expanded_bytes_of(state, first)
                .saturating_mul(expanded_bytes_of(state, second))
                .min(MAX_LCS_CELLS as u64)
                / 2
        }
        Task::ListsKeys(database, _) => {
            database.map_or(state.len(), |database| state.len_in(database)) as u64 * ELEMENT_UNITS / 2
        }
        Task::ScansKeys(count, _) => u64::from(count).min(state.len() as u64) * ELEMENT_UNITS / 2,
        Task::ScansElements(key, count, _) => {
            let len = elements_of(state, key);
            let count = scan_effort(len, count) as u32;
            u64::from(count.min(MAX_SCAN_COUNT)).min(bytes_of(state, key) / 16) * 4
        }
        Task::Searches { key, most, until, .. } => {
            return Cost::searching((lists::len(state, key) as u64).min(most), until);
        }
        Task::Combines(keys, operation, result) => {
            let units = combining(state, keys, operation);
            // With a limit the command may stop early.
            let units = if result == Combined::CountedUpToLimit { units / 32 } else { units };
            return storing_if(result == Combined::Stored, units);
        }
        Task::MergesSketches(sketches) => sketches as u64 * HYPERLOGLOG_UNITS,
        Task::StoresRange(key, query) => {
            return Cost::storing(if query.range.is_by_name() { passing(state, key) } else { 0 });
        }
        Task::Locates { key, stores, .. } => return storing_if(stores, locating(state, key)),
        Task::Sorts { key, query, stores } => return storing_if(stores, sorting(state, key, query)),
    })
}

/// The size of the value that a write builds.
fn made_bytes(state: &ShardState, write: &Write) -> u64 {
    if let Growth::Made { bytes, .. } = weigh(state, write) { bytes } else { 0 }
}

fn bytes<'a>(state: &ShardState, keys: impl IntoIterator<Item = &'a Bytes>) -> u64 {
    keys.into_iter().map(|key| bytes_of(state, key)).sum()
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

/// The search for a range of names, which may end long before the last member.
fn passing(state: &ShardState, key: &[u8]) -> u64 {
    passed_len(state, key) as u64
}

fn sorting(state: &ShardState, key: &Bytes, query: &SortQuery) -> u64 {
    let elements = lists::len(state, key).max(members(state, key)) as u64;
    let returned = u64::try_from(query.count).map_or(elements, |count| count.min(elements));
    let comparisons = elements * u64::from(elements.max(1).ilog2());
    let lookups = returned.saturating_mul(query.get.len() as u64).saturating_add(elements);
    lookups.saturating_mul(ELEMENT_UNITS).saturating_add(2 * comparisons)
}

/// A geospatial search visits the members near its area, whose number is unknown beforehand.
fn locating(state: &ShardState, key: &Bytes) -> u64 {
    HYPERLOGLOG_UNITS / 4 + members(state, key) as u64 / 8
}
