//! The footprint of the writes to geospatial indexes, and of SORT.

use crate::footprint::{Footprint, Part};
use proto::ops::SelectionWrite;

pub(crate) fn footprint(write: &SelectionWrite) -> Footprint<'_> {
    match write {
        SelectionWrite::GeoSearch { .. } | SelectionWrite::Sorted { .. } => Footprint::of(Part::Value),
    }
}
