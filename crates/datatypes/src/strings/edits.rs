//! APPEND and SETRANGE, which change a part of a string.

use super::content_of;
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::{MAX_STRING_BYTES, MAX_VALUE_BYTES};
use proto::values::reply::Reply;
use storage::state::ShardState;

const APPEND: Event = Event::string("append");

/// The longest string that an edit may leave in this state.
pub(crate) fn max_len(state: &ShardState) -> u64 {
    if state.rules().has_legacy_values() { MAX_VALUE_BYTES as u64 } else { MAX_STRING_BYTES as u64 }
}

pub(super) fn append(state: &mut Writer<'_>, key: &[u8], value: &Bytes) -> Reply {
    if state.get(key).is_none() {
        state.put_string(key, value, None, &[APPEND]);
        return Reply::Int(value.len() as i64);
    }
    write(state, key, content_of(state, key).len() as u64, value, APPEND)
}

pub(super) fn set_range(state: &mut Writer<'_>, key: &[u8], offset: u64, value: &[u8]) -> Reply {
    if value.is_empty() {
        return Reply::Int(content_of(state, key).len() as i64);
    }
    write(state, key, offset, value, Event::string("setrange"))
}

/// Returns the new length.
fn write(state: &mut Writer<'_>, key: &[u8], offset: u64, value: &[u8], event: Event) -> Reply {
    let end = offset.saturating_add(value.len() as u64);
    if end > max_len(state) {
        return Reply::error("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    }
    state.edit_string(key, end as usize, event, |text| {
        text.write(offset as usize, value);
        (Reply::Int(text.view().len() as i64), true)
    })
}
