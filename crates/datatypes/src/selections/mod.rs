//! Dispatches the geospatial commands (`geo`), SORT (`sort`) and encoded `listings`.

pub(crate) mod cost;
pub(crate) mod footprint;
pub(crate) mod geo;
mod legacy;
mod listings;
pub mod sort;

use crate::collection::either;
use crate::report::Event;
use crate::writer::Writer;
use proto::ops::{SelectionRead, SelectionWrite};
use proto::resp::Version;
use proto::values::reply::Reply;
use storage::state::ShardState;

pub(crate) fn apply(state: &mut Writer<'_>, write: &SelectionWrite) -> Reply {
    either(match write {
        SelectionWrite::GeoSearch { to, from, query, by_distance } => {
            geo::store_places(state, to, from, query, *by_distance, event(write))
        }
        SelectionWrite::Sorted { to, from, query } => {
            sort::store_sorted(state, to, from, query, event(write))
        }
    })
}

/// The event of the key that gets the result.
pub(crate) fn event(write: &SelectionWrite) -> Event {
    match write {
        SelectionWrite::GeoSearch { .. } => Event::sorted_set("geosearchstore"),
        SelectionWrite::Sorted { .. } => Event::list("sortstore"),
    }
}

pub(crate) fn read(state: &ShardState, now_ms: u64, read: &SelectionRead) -> Reply {
    either(match read {
        SelectionRead::Positions { key, members } | SelectionRead::LegacyPositions { key, members } => {
            let is_legacy = matches!(read, SelectionRead::LegacyPositions { .. });
            geo::positions(state, key, members, is_legacy)
        }
        SelectionRead::Hashes { key, members } => geo::hashes(state, key, members),
        SelectionRead::Distance { key, first, second, unit_m } => {
            geo::distance_of(state, key, first, second, *unit_m)
        }
        SelectionRead::GeoSearch { key, query } => geo::places(state, key, query),
        SelectionRead::Sorted { key, query } => sort::answer(state, key, query),
        SelectionRead::Encoded { key, listing, is_resp3 } => {
            let version = if *is_resp3 { Version::Resp3 } else { Version::Resp2 };
            return listings::read(state, now_ms, key, listing, version);
        }
    })
}
