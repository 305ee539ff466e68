//! The footprint of the writes to keys of any type.

use crate::footprint::{Assertion, Footprint, Part};
use proto::ops::{Condition, KeyWrite};

pub(crate) fn footprint(write: &KeyWrite) -> Footprint<'_> {
    match write {
        KeyWrite::Del { .. } | KeyWrite::Delete { condition: Condition::Always, .. } => {
            Footprint::of(Part::Replaced).asserting(Assertion::Presence)
        }
        KeyWrite::Delete { .. } => Footprint::of(Part::Value).asserting(Assertion::Deletion),
        KeyWrite::ExpireAfter { after_ms: ..=0, .. } => {
            Footprint::of(Part::Unnamed).asserting(Assertion::Deletion).timed()
        }
        KeyWrite::ExpireAfter { .. } => Footprint::of(Part::Unnamed).timed(),
        KeyWrite::ExpireAt { at_ms, .. } => {
            Footprint::of(Part::Unnamed).asserting(Assertion::DeletionFrom(*at_ms)).timed()
        }
        KeyWrite::Persist { .. } => Footprint::of(Part::Unnamed).asserting(Assertion::Permanence),
        KeyWrite::Uploaded(uploaded) => crate::footprint::footprint(&uploaded.write),
        KeyWrite::Restore { .. } => Footprint::of(Part::Replaced).timed(),
        KeyWrite::Create(_) => Footprint::of(Part::Value).timed(),
        KeyWrite::Rename { .. }
        | KeyWrite::Copy { .. }
        | KeyWrite::Flush
        | KeyWrite::LegacyFlushDatabase { .. }
        | KeyWrite::FlushDatabase { .. }
        | KeyWrite::Move { .. } => Footprint::of(Part::Value),
    }
}
