//! The IDs of changes. A position in a watch is the ID of the last change that the client has.
//!
//! An ID is `MS-N`. `MS` is the commit time's millisecond, the upper half of `N` its counter, and
//! the lower half numbers the changes of that time. These numbers *end* at 2^32 - 1, so an ID shows
//! whether its time is complete. Resuming there does not need the changes of that time, which may
//! have left the history.

use crate::hlc::Timestamp;
use crate::values::stream_id::StreamId;

const LAST: u64 = u32::MAX as u64;

/// The ID of a change at this time that has `later` changes of the same time behind it.
pub fn id_of(at: Timestamp, later: usize) -> StreamId {
    StreamId { ms: at.wall_ms(), number: u64::from(at.counter()) << 32 | LAST.saturating_sub(later as u64) }
}

/// The position after all changes up to this time.
pub fn after(at: Timestamp) -> StreamId {
    id_of(at, 0)
}

/// The commit time in an ID.
pub fn time_of(id: StreamId) -> Timestamp {
    Timestamp(Timestamp::from_wall_ms(id.ms).0 | (id.number >> 32).min(u16::MAX.into()))
}

/// Whether no change with the same commit time follows this ID.
pub fn ends_time(id: StreamId) -> bool {
    id >= after(time_of(id))
}

/// The time up to which a client at this position has all changes.
pub fn complete_time(id: StreamId) -> Timestamp {
    Timestamp(time_of(id).0.saturating_sub(u64::from(!ends_time(id))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_order_by_time_and_show_where_a_time_ends() {
        let at = Timestamp::from_wall_ms(7).next();
        let ids = [id_of(at, 1), id_of(at, 0), id_of(at.next(), 5)];
        assert!(ids.is_sorted());
        assert_eq!(ids.map(complete_time), [Timestamp(at.0 - 1), at, at]);
        assert_eq!(after(at).to_string(), "7-8589934591");
    }

    #[test]
    fn any_id_is_a_position() {
        assert_eq!(complete_time(StreamId::ZERO), Timestamp::ZERO);
        assert_eq!(complete_time(StreamId::MAX), Timestamp(u64::MAX));
        assert_eq!(complete_time(StreamId { ms: 7, number: u64::MAX }).next(), Timestamp::from_wall_ms(8));
    }
}
