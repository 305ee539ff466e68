//! The hashes that a compacted history leaves under protocol 16 and earlier. They go straight to
//! the origins' filters, and do not tell the expiry from the other parts of a key.

use super::{OriginFilters, Trace, hash_of_element};
use crate::filter::Name;
use proto::hlc::Timestamp;
use proto::log::tentative::Origin;

/// What such a hash says about a key. An element is given by its `hash_of_element`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LegacyTrace {
    /// It had a write that counts for all its elements.
    Whole,
    /// It had some other write.
    Part,
    /// This element had a strong write.
    StrongElement(u64),
    /// This element had a tentative write.
    WeakElement(u64),
    /// It got an expiry.
    Timed,
    /// It had a write after its version, which changed nothing. Recorded from protocol 15 on.
    Unversioned,
}

impl LegacyTrace {
    fn name(self, key: &[u8]) -> Name<'_> {
        let (kind, number) = match self {
            LegacyTrace::Whole | LegacyTrace::Timed => (0, 0),
            LegacyTrace::Part => (1, 0),
            LegacyTrace::StrongElement(hash) => (2, hash),
            LegacyTrace::WeakElement(hash) => (3, hash),
            LegacyTrace::Unversioned => (4, 0),
        };
        Name { bytes: key, number, kind }
    }
}

impl Trace<'_> {
    /// The hashes that may stand for it.
    pub(super) fn legacy_names(self, key: &[u8], seed: u64) -> impl Iterator<Item = Name<'_>> + use<'_> {
        let hash = self.element().map_or(0, |name| hash_of_element(name, seed));
        let traces = match self {
            Trace::Whole => [Some(LegacyTrace::Whole), None],
            Trace::Part | Trace::Expiry | Trace::Opaque | Trace::Removal => {
                [Some(LegacyTrace::Whole), Some(LegacyTrace::Part)]
            }
            Trace::StrongElement(_) => [Some(LegacyTrace::StrongElement(hash)), None],
            Trace::Element(_) | Trace::Overwritten(_) => {
                [Some(LegacyTrace::StrongElement(hash)), Some(LegacyTrace::WeakElement(hash))]
            }
            Trace::Timed => [Some(LegacyTrace::Timed), None],
            Trace::Unversioned => [Some(LegacyTrace::Unversioned), None],
            Trace::Deletion | Trace::Addition(_) => [None, None],
        };
        traces.into_iter().flatten().map(move |trace| trace.name(key))
    }
}

impl OriginFilters {
    /// Records a part of a history that is dropped. `at` returns its time, as far as it matters to
    /// an origin.
    pub(crate) fn forget(&mut self, key: &[u8], trace: LegacyTrace, at: &dyn Fn(Origin) -> Timestamp) {
        let is_timed = matches!(trace, LegacyTrace::Timed);
        // A hint has found no committed value, so it cannot have missed an expiry.
        let of_hints = if is_timed { &mut [][..] } else { &mut self.hint_origins[..] };
        for (origin, row) in self.origins.iter_mut().chain(of_hints) {
            let at = at(*origin);
            if at > row.promise {
                let filter = if is_timed { &mut row.timed } else { &mut row.written };
                let before = filter.bytes();
                filter.insert(self.seed, trace.name(key), at);
                self.bytes = self.bytes + filter.bytes() - before;
            }
        }
    }
}
