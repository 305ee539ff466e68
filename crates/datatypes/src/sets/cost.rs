//! The cost of the operations on sets.

use crate::compact::scan_effort;
use crate::effort::drawn;
use crate::growth::{Addition, Size};
use crate::sorted_sets::unions::members;
use crate::work::{Combined, Task};
use proto::ops::{SetOperation, SetRead, SetWrite};
use std::slice::from_ref;
use storage::state::ShardState;

pub(crate) fn effort(state: &ShardState, read: &SetRead) -> usize {
    match read {
        SetRead::LegacyMembers { key } | SetRead::Members { key } => members(state, key),
        SetRead::AreMembers { members, .. } => members.len(),
        SetRead::RandomMember { key, count, .. } => drawn(state, key, *count),
        SetRead::LegacyScan { scan, .. } => scan.count as usize,
        SetRead::Scan { key, scan } => scan_effort(members(state, key), scan.count),
        SetRead::LegacyCombine { keys, .. }
        | SetRead::Combine { keys, .. }
        | SetRead::InterCard { keys, .. } => keys.iter().map(|key| members(state, key)).sum(),
        SetRead::IsMember { .. } | SetRead::Card { .. } => 1,
    }
}

pub(crate) fn read_task(read: &SetRead) -> Task<'_> {
    match read {
        SetRead::LegacyCombine { keys, operation } | SetRead::Combine { keys, operation } => {
            Task::Combines(keys, *operation, Combined::Read)
        }
        SetRead::InterCard { keys, limit } => {
            Task::Combines(keys, SetOperation::Intersection, Combined::counted(*limit))
        }
        SetRead::LegacyScan { key, scan } | SetRead::Scan { key, scan } => {
            Task::ScansElements(key, scan.count, scan.pattern.as_ref())
        }
        SetRead::LegacyMembers { .. }
        | SetRead::Members { .. }
        | SetRead::IsMember { .. }
        | SetRead::AreMembers { .. }
        | SetRead::Card { .. }
        | SetRead::RandomMember { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &SetWrite) -> Task<'_> {
    match write {
        SetWrite::Store { keys, operation, .. } => Task::Combines(keys, *operation, Combined::Stored),
        SetWrite::Pop { key, count, .. } => Task::Pops(from_ref(key), count.unwrap_or(1)),
        SetWrite::Add { .. } | SetWrite::Remove { .. } | SetWrite::Move { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &SetWrite) -> Addition<'_> {
    match write {
        SetWrite::Add { members, .. } => Addition::Elements(members.len()),
        SetWrite::Store { to, keys, operation } => {
            Addition::Made { size: Size::Combined(*operation), from: keys, to }
        }
        SetWrite::Move { to, .. } => Addition::Moved { to },
        SetWrite::Remove { .. } | SetWrite::Pop { .. } => Addition::Nothing,
    }
}
