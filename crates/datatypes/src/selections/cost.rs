//! The cost of the operations on geospatial indexes, and of SORT.

use crate::growth::{Addition, Size};
use crate::lists;
use crate::sorted_sets::unions::members;
use crate::work::Task;
use proto::ops::{Listing, SelectionRead, SelectionWrite};
use std::slice::from_ref;
use storage::state::ShardState;

pub(crate) fn effort(state: &ShardState, read: &SelectionRead) -> usize {
    match read {
        SelectionRead::GeoSearch { key, .. } => members(state, key),
        SelectionRead::Encoded { key, listing, .. } => crate::effort::effort(state, &listing.as_read(key)),
        SelectionRead::Sorted { key, query } => {
            members(state, key).max(lists::len(state, key)).saturating_mul(1 + query.get.len())
        }
        SelectionRead::LegacyPositions { .. }
        | SelectionRead::Hashes { .. }
        | SelectionRead::Distance { .. }
        | SelectionRead::Positions { .. } => 1,
    }
}

pub(crate) fn read_task(read: &SelectionRead) -> Task<'_> {
    match read {
        SelectionRead::GeoSearch { key, query } => Task::Locates { key, query, stores: false },
        SelectionRead::Sorted { key, query } => Task::Sorts { key, query, stores: false },
        SelectionRead::Encoded { key, listing: Listing::Ranked { query, .. }, .. }
            if query.range.is_by_name() =>
        {
            Task::SeeksNames(key, Some(query))
        }
        SelectionRead::LegacyPositions { .. }
        | SelectionRead::Hashes { .. }
        | SelectionRead::Distance { .. }
        | SelectionRead::Encoded { .. }
        | SelectionRead::Positions { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &SelectionWrite) -> Task<'_> {
    match write {
        SelectionWrite::GeoSearch { from, query, .. } => Task::Locates { key: from, query, stores: true },
        SelectionWrite::Sorted { from, query, .. } => Task::Sorts { key: from, query, stores: true },
    }
}

pub(crate) fn addition(write: &SelectionWrite) -> Addition<'_> {
    match write {
        SelectionWrite::GeoSearch { to, from, .. } => {
            Addition::Made { size: Size::Largest, from: from_ref(from), to }
        }
        SelectionWrite::Sorted { to, from, query } => {
            Addition::Made { size: Size::Sorted(from, query), from: from_ref(from), to }
        }
    }
}
