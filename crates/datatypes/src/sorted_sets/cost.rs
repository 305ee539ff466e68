//! The cost of the operations on sorted sets.

use super::unions::members;
use super::{passed_len, selected_len};
use crate::compact::scan_effort;
use crate::effort::drawn;
use crate::growth::{Addition, Size};
use crate::work::{Combined, Task};
use proto::ops::{RangeQuery, SetOperation, SortedSetRead, SortedSetWrite};
use std::slice::from_ref;
use storage::state::ShardState;

pub(crate) fn effort(state: &ShardState, read: &SortedSetRead) -> usize {
    match read {
        SortedSetRead::Scores { members, .. } => members.len(),
        SortedSetRead::Range { key, query: RangeQuery { range, .. }, .. }
        | SortedSetRead::Count { key, range }
            if range.is_by_name()
                && let passed @ 1.. = passed_len(state, key) =>
        {
            passed
        }
        SortedSetRead::Range { key, query, .. } => selected_len(state, key, query),
        SortedSetRead::RandomMember { key, count, .. } => drawn(state, key, *count),
        SortedSetRead::LegacyLongScan { scan, .. } | SortedSetRead::LegacyScan { scan, .. } => {
            scan.count as usize
        }
        SortedSetRead::Scan { key, scan } | SortedSetRead::ScanNames { key, scan } => {
            scan_effort(members(state, key), scan.count)
        }
        SortedSetRead::Combine { combination, .. } => {
            combination.keys.iter().map(|key| members(state, key)).sum()
        }
        SortedSetRead::InterCard { keys, .. } => keys.iter().map(|key| members(state, key)).sum(),
        SortedSetRead::Score { .. }
        | SortedSetRead::Card { .. }
        | SortedSetRead::Count { .. }
        | SortedSetRead::Rank { .. } => 1,
    }
}

pub(crate) fn read_task(read: &SortedSetRead) -> Task<'_> {
    match read {
        SortedSetRead::Combine { combination, .. } => {
            Task::Combines(&combination.keys, combination.operation, Combined::Read)
        }
        SortedSetRead::InterCard { keys, limit } => {
            Task::Combines(keys, SetOperation::Intersection, Combined::counted(*limit))
        }
        SortedSetRead::LegacyLongScan { key, scan }
        | SortedSetRead::LegacyScan { key, scan }
        | SortedSetRead::Scan { key, scan }
        | SortedSetRead::ScanNames { key, scan } => {
            Task::ScansElements(key, scan.count, scan.pattern.as_ref())
        }
        SortedSetRead::Range { key, query, .. } if query.range.is_by_name() => {
            Task::SeeksNames(key, Some(query))
        }
        SortedSetRead::Count { key, range } if range.is_by_name() => Task::SeeksNames(key, None),
        SortedSetRead::Score { .. }
        | SortedSetRead::Scores { .. }
        | SortedSetRead::Card { .. }
        | SortedSetRead::Count { .. }
        | SortedSetRead::Range { .. }
        | SortedSetRead::Rank { .. }
        | SortedSetRead::RandomMember { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &SortedSetWrite) -> Task<'_> {
    match write {
        SortedSetWrite::Store { combination, .. } => {
            Task::Combines(&combination.keys, combination.operation, Combined::Stored)
        }
        SortedSetWrite::StoreRange { from, query, .. } => Task::StoresRange(from, query),
        SortedSetWrite::RemoveRange { key, range } if range.is_by_name() => Task::SeeksNames(key, None),
        SortedSetWrite::Pop { key, count, .. } => Task::Pops(from_ref(key), count.unwrap_or(1)),
        SortedSetWrite::MultiPop { keys, count, .. } => Task::Pops(keys, *count),
        SortedSetWrite::Add { .. }
        | SortedSetWrite::Remove { .. }
        | SortedSetWrite::RemoveRange { .. }
        | SortedSetWrite::PopFirst { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &SortedSetWrite) -> Addition<'_> {
    match write {
        SortedSetWrite::Add { members, .. } => Addition::Elements(members.len()),
        SortedSetWrite::Store { to, combination } => {
            Addition::Made { size: Size::Scored(combination.operation), from: &combination.keys, to }
        }
        SortedSetWrite::StoreRange { to, from, query } => {
            Addition::Made { size: Size::Range(from, query), from: from_ref(from), to }
        }
        SortedSetWrite::Remove { .. }
        | SortedSetWrite::RemoveRange { .. }
        | SortedSetWrite::Pop { .. }
        | SortedSetWrite::MultiPop { .. }
        | SortedSetWrite::PopFirst { .. } => Addition::Nothing,
    }
}
