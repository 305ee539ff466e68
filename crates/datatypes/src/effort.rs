//! Cheaply estimates how many elements a read will visit.

use proto::ops::Read;
use storage::state::ShardState;

/// The approximate number of elements that `read` visits.
pub fn effort(state: &ShardState, read: &Read) -> usize {
    for_type!(Read, read, datatype, read => datatype::cost::effort(state, read))
}

/// The number of elements that a random choice with this count draws.
pub(crate) fn drawn(count: &Option<i64>) -> usize {
    count.map_or(1, i64::unsigned_abs) as usize
}
