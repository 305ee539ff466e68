//! The footprint of the writes to documents. A top-level member counts as a field of a hash.

use crate::footprint::{Assertion, Footprint, Names, Part};
use proto::ops::{JsonChange, JsonWrite};
use std::slice::from_ref;

pub(crate) fn footprint(write: &JsonWrite) -> Footprint<'_> {
    let edit = match write {
        JsonWrite::Edit { edit, .. } => edit,
        JsonWrite::MSet { .. } => return Footprint::of(Part::Value),
        JsonWrite::Put { .. } => return Footprint::of(Part::Replaced).timed(),
    };
    if let JsonChange::Merge(patch) = &edit.change
        && edit.path.is_root()
        && patch.starts_with(b"{")
    {
        return Footprint::of(Part::Named(Names::InObject(patch)));
    }
    let member = edit.path.member();
    let part = member.map_or(Part::Value, |name| Part::Named(Names::Plain(from_ref(name))));
    Footprint::of(part).asserting(match (&edit.change, &edit.path.segments()[..]) {
        (JsonChange::Delete, []) => Assertion::Deletion,
        (JsonChange::Delete, [_]) if member.is_some() => Assertion::Presence,
        _ => Assertion::Nothing,
    })
}
