//! The cost of the operations on lists.

use super::{between, len};
use crate::growth::Addition;
use crate::work::{Task, Until};
use proto::ops::{ListRead, ListWrite};
use std::slice::from_ref;
use storage::state::ShardState;

pub(crate) fn effort(state: &ShardState, read: &ListRead) -> usize {
    match read {
        ListRead::Range { key, start, stop } => between(*start, *stop, len(state, key)).len(),
        ListRead::Position { key, .. } => len(state, key),
        ListRead::Len { .. } | ListRead::Index { .. } => 1,
    }
}

pub(crate) fn read_task(read: &ListRead) -> Task<'_> {
    match read {
        ListRead::Position { key, value, max_len, .. } => {
            let most = if *max_len == 0 { u64::MAX } else { *max_len };
            Task::Searches { key, sought_bytes: value.len(), most, until: Until::Position }
        }
        ListRead::Range { .. } | ListRead::Len { .. } | ListRead::Index { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &ListWrite) -> Task<'_> {
    match write {
        ListWrite::Remove { key, count, value } => Task::Searches {
            key,
            sought_bytes: value.len(),
            most: u64::MAX,
            until: Until::Count(count.unsigned_abs()),
        },
        ListWrite::Insert { key, pivot, .. } => {
            Task::Searches { key, sought_bytes: pivot.len(), most: u64::MAX, until: Until::Position }
        }
        ListWrite::Pop { key, count, .. } => Task::Pops(from_ref(key), count.unwrap_or(1)),
        ListWrite::MultiPop { keys, count, .. } => Task::Pops(keys, *count),
        ListWrite::Push { .. }
        | ListWrite::Set { .. }
        | ListWrite::Trim { .. }
        | ListWrite::Move { .. }
        | ListWrite::PopFirst { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &ListWrite) -> Addition<'_> {
    match write {
        ListWrite::Push { values, .. } => Addition::Elements(values.len()),
        ListWrite::Insert { .. } | ListWrite::Set { .. } => Addition::Elements(1),
        ListWrite::Move { to, .. } => Addition::Moved { to },
        ListWrite::Pop { .. }
        | ListWrite::MultiPop { .. }
        | ListWrite::Remove { .. }
        | ListWrite::Trim { .. }
        | ListWrite::PopFirst { .. } => Addition::Nothing,
    }
}
