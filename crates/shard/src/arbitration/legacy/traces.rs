//! What a compacted history leaves in the origins' filters under protocol 16 and earlier.

use crate::arbitration::key_histories::{KeyHistory, Winner};
use crate::origin_filters::{LegacyTrace, OriginFilters, hash_of_element};
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Origin};

/// Records in each origin's filters the writes that it did not make. `is_unversioned` is set if the
/// last write is later than the key's version.
pub(in crate::arbitration) fn leave_traces(
    history: &KeyHistory,
    key: &[u8],
    is_unversioned: bool,
    filters: &mut OriginFilters,
) {
    let of_other =
        |dot: Dot, at: Timestamp, origin: Origin| if dot.origin == origin { Timestamp::ZERO } else { at };
    let won =
        |winner: Option<Winner>, origin| winner.map_or(Timestamp::ZERO, |it| of_other(it.dot, it.at, origin));
    let whole = |origin| history.whole.max(history.unattributed()).max(won(history.whole_winner, origin));
    let part =
        |origin| Some(history.written_by_others(origin)).filter(|at| *at > whole(origin)).unwrap_or_default();
    filters.forget(key, LegacyTrace::Whole, &whole);
    filters.forget(key, LegacyTrace::Part, &part);
    filters.forget(key, LegacyTrace::Timed, &|_| history.provenance.timed);
    for &(hash, at) in history.elements.hashed().flat_map(|marks| marks.iter()) {
        filters.forget(key, LegacyTrace::StrongElement(hash), &|_| at);
    }
    for (name, element) in history.elements.iter() {
        let hash = hash_of_element(name, filters.seed());
        let added = |origin| element.adds.iter().map(move |(dot, at)| of_other(*dot, *at, origin));
        filters.forget(key, LegacyTrace::StrongElement(hash), &|_| element.strong);
        filters.forget(key, LegacyTrace::WeakElement(hash), &|origin| {
            added(origin).fold(won(element.winner, origin), Timestamp::max)
        });
    }
    if is_unversioned {
        filters.forget(key, LegacyTrace::Unversioned, &|origin| history.written_by_others(origin));
    }
}
