//! The cost of the operations on strings.

use crate::collection::expanded_bytes_of;
use crate::growth::{Addition, Size};
use crate::work::Task;
use proto::ops::{Condition, StringRead, StringWrite};
use storage::state::ShardState;

#[inline]
pub(crate) fn effort(state: &ShardState, read: &StringRead) -> usize {
    match read {
        StringRead::MGet { keys } => keys.len(),
        StringRead::Digest { key } => 1 + expanded_bytes_of(state, key) as usize / 1_024,
        StringRead::Lcs { first, second, .. } => {
            (expanded_bytes_of(state, first) as usize)
                .saturating_mul(expanded_bytes_of(state, second) as usize)
                / 64
        }
        StringRead::GetRange { key, start, end } => {
            1 + super::range(super::content_of(state, key).len(), *start, *end).len() / 1_024
        }
        // Most replies share their string, and a second lookup would slow them all.
        StringRead::Get { .. } | StringRead::StrLen { .. } => 1,
    }
}

#[inline]
pub(crate) fn read_task(read: &StringRead) -> Task<'_> {
    match read {
        StringRead::Digest { key } => Task::Hashes(key),
        StringRead::MGet { keys } => Task::ReturnsStrings(keys),
        StringRead::Lcs { first, second, .. } => Task::Compares(first, second),
        StringRead::Get { .. } | StringRead::StrLen { .. } | StringRead::GetRange { .. } => Task::Bounded,
    }
}

#[inline]
pub(crate) fn write_task(write: &StringWrite) -> Task<'_> {
    match write {
        StringWrite::Append { key, .. } | StringWrite::SetRange { key, .. } => Task::Rewrites(key),
        StringWrite::Set { key, condition: Condition::Digest { .. }, .. }
        | StringWrite::DelEx { key, condition: Condition::Digest { .. } } => Task::Hashes(key),
        StringWrite::IncrByFloat { key, delta } => Task::AddsFloat { key, field: None, delta },
        StringWrite::GetEx { key, .. } => Task::ReturnsString(key),
        StringWrite::Set { .. }
        | StringWrite::Put { .. }
        | StringWrite::GetDel { .. }
        | StringWrite::IncrBy { .. }
        | StringWrite::MSet { .. }
        | StringWrite::MSetNx { .. }
        | StringWrite::DelIfEq { .. }
        | StringWrite::MSetEx { .. }
        | StringWrite::DelEx { .. } => Task::Bounded,
    }
}

#[inline]
pub(crate) fn addition(write: &StringWrite) -> Addition<'_> {
    match write {
        StringWrite::Set { .. } | StringWrite::Put { .. } | StringWrite::IncrBy { .. } => {
            Addition::Elements(1)
        }
        StringWrite::IncrByFloat { .. } => Addition::Float,
        StringWrite::MSet { pairs } | StringWrite::MSetNx { pairs } => Addition::Elements(pairs.len()),
        // Each may also get an expiry.
        StringWrite::MSetEx { pairs, .. } => Addition::Elements(2 * pairs.len()),
        StringWrite::SetRange { key, offset, value } => {
            let end = offset.saturating_add(value.len() as u64);
            Addition::Made { size: Size::Edited { end, places: 1, bytes: value.len() }, from: &[], to: key }
        }
        StringWrite::Append { .. } => Addition::Appended,
        StringWrite::GetEx { .. }
        | StringWrite::GetDel { .. }
        | StringWrite::DelIfEq { .. }
        | StringWrite::DelEx { .. } => Addition::Nothing,
    }
}
