//! The footprint of the writes to bitmaps and HyperLogLogs.

use crate::footprint::{Assertion, Footprint, Part};
use proto::ops::BitmapWrite;

pub(crate) fn footprint(write: &BitmapWrite) -> Footprint<'_> {
    match write {
        BitmapWrite::Set { .. } | BitmapWrite::Fields { .. } => {
            Footprint::of(Part::Value).asserting(Assertion::Presence)
        }
        BitmapWrite::Combine { .. }
        | BitmapWrite::HyperLogLogAdd { .. }
        | BitmapWrite::HyperLogLogMerge { .. } => Footprint::of(Part::Value),
    }
}
