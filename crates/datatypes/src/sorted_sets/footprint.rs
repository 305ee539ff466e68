//! The footprint of the writes to sorted sets.

use crate::footprint::{Assertion, Footprint, Names, Part};
use proto::ops::SortedSetWrite;

pub(crate) fn footprint(write: &SortedSetWrite) -> Footprint<'_> {
    match write {
        SortedSetWrite::Add { options, members, .. } => {
            let is_conditional = options.nx || options.xx || options.gt || options.lt;
            Footprint::of(Part::Named(Names::WithScores(members))).asserting(if is_conditional {
                Assertion::Nothing
            } else {
                Assertion::Presence
            })
        }
        SortedSetWrite::Remove { members, .. } => {
            Footprint::of(Part::Named(Names::Plain(members))).asserting(Assertion::Presence)
        }
        SortedSetWrite::Pop { .. } | SortedSetWrite::RemoveRange { .. } => Footprint::of(Part::Unnamed),
        SortedSetWrite::Store { to, .. } | SortedSetWrite::StoreRange { to, .. } => {
            Footprint::of(Part::Value).asserting(Assertion::Destination(to))
        }
        SortedSetWrite::MultiPop { .. } | SortedSetWrite::PopFirst { .. } => Footprint::of(Part::Value),
    }
}
