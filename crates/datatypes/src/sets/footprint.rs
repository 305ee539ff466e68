//! The footprint of the writes to sets.

use crate::footprint::{Assertion, Footprint, Names, Part};
use proto::ops::SetWrite;

pub(crate) fn footprint(write: &SetWrite) -> Footprint<'_> {
    match write {
        SetWrite::Add { members, .. } | SetWrite::Remove { members, .. } => {
            Footprint::of(Part::Named(Names::Plain(members))).asserting(Assertion::Presence)
        }
        SetWrite::Pop { .. } => Footprint::of(Part::Unnamed),
        SetWrite::Store { to, .. } => Footprint::of(Part::Value).asserting(Assertion::Destination(to)),
        SetWrite::Move { .. } => Footprint::of(Part::Value),
    }
}
