//! Cheaply estimates how many elements a read will visit.

use crate::collection::elements_of;
use proto::ops::Read;
use storage::state::ShardState;

/// The approximate number of elements that `read` visits.
pub fn effort(state: &ShardState, read: &Read) -> usize {
    for_type!(Read, read, datatype, read => datatype::cost::effort(state, read))
}

/// The number of elements that a random choice with this count draws from a key. A negative count
/// allows repetitions.
pub(crate) fn drawn(state: &ShardState, key: &[u8], count: Option<i64>) -> usize {
    match (count, elements_of(state, key)) {
        (None, _) | (_, 0) => 1,
        (Some(count @ 0..), len) => len.min(count as usize),
        (Some(count), _) => count.unsigned_abs() as usize,
    }
}
