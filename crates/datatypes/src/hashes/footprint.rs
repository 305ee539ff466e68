//! The footprint of the writes to hashes.

use crate::footprint::{Assertion, Footprint, Names, Part};
use proto::ops::HashWrite;
use std::slice::from_ref;

pub(crate) fn footprint(write: &HashWrite) -> Footprint<'_> {
    match write {
        HashWrite::Set { fields, .. } => Footprint::of(Part::Named(Names::WithValues(fields))),
        HashWrite::SetEx { fields, .. } | HashWrite::SetExIf { fields, .. } => {
            Footprint::of(Part::Named(Names::WithValues(fields))).timed()
        }
        HashWrite::SetNx { field, .. }
        | HashWrite::IncrBy { field, .. }
        | HashWrite::IncrByFloat { field, .. } => Footprint::of(Part::Named(Names::Plain(from_ref(field)))),
        HashWrite::Delete { fields, .. } => {
            Footprint::of(Part::Named(Names::Plain(fields))).asserting(Assertion::Presence)
        }
        HashWrite::Expire { fields, .. } | HashWrite::GetEx { fields, .. } => {
            Footprint::of(Part::Named(Names::Plain(fields))).timed()
        }
        HashWrite::Persist { fields, .. } | HashWrite::GetDel { fields, .. } => {
            Footprint::of(Part::Named(Names::Plain(fields)))
        }
    }
}
