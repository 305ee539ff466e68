//! Items inside log entries: the values that move between shards, and the copies for weak writes.
//!
//! Releases up to c26d711 could store an *oversized* element, one above `MAX_VALUE_BYTES`,
//! but could not decode it. An entry with such an item had no effect, and that must not change. So
//! records with one are valid in an entry only after the byte `OVERSIZED`. Snapshots and
//! all other readers accept any length.

use super::item::Item;
use super::item_chunks::add_record;
use super::item_decoding::{ItemError, decode_item, decode_record};
use super::piece::Piece;
use super::value::Value;
use bytes::Bytes;
use proto::limits::MAX_VALUE_BYTES;

/// No record begins with this byte.
const OVERSIZED: u8 = 0;

impl Item {
    /// Whether it has an oversized element. This may visit all elements.
    pub fn has_oversized_element(&self) -> bool {
        let is_oversized = |piece: Piece<'_>| piece.as_slice().len() > MAX_VALUE_BYTES;
        match &self.value {
            // In a plain string, the last field of a BITFIELD may end beyond the limit.
            Value::String(text) => {
                text.plain().is_some_and(|blob| blob.as_slice().len() > MAX_VALUE_BYTES + size_of::<u64>())
            }
            Value::Set(set) => set.iter().any(is_oversized),
            Value::Hash(hash) => hash.iter().any(|it| is_oversized(it.name) || is_oversized(it.value)),
            Value::List(list) => list.iter().any(is_oversized),
            Value::SortedSet(sorted) => sorted.iter().any(|member| is_oversized(member.name)),
            // Every release has checked the size of entries and documents.
            Value::Stream(_) | Value::Document(_) => false,
        }
    }
}

/// The form of encoded records in a log entry. `None` if one of them is invalid.
pub fn for_log(records: Bytes) -> Option<Bytes> {
    let mut rest = &records[..];
    while rest.len() > MAX_VALUE_BYTES {
        if decode_record(&mut rest).ok()?.item.has_oversized_element() {
            return Some([&[OVERSIZED][..], &records[..]].concat().into());
        }
    }
    Some(records)
}

/// The records, and whether they must be searched for oversized elements.
fn open(logged: &[u8]) -> (&[u8], bool) {
    match logged {
        [OVERSIZED, records @ ..] => (records, false),
        records => (records, records.len() > MAX_VALUE_BYTES),
    }
}

/// Like `decode_item`, for an item in a log entry.
///
/// # Errors
/// [`ItemError`] if the input is not exactly one valid item.
pub fn decode_logged_item(logged: &[u8]) -> Result<Item, ItemError> {
    let (records, needs_check) = open(logged);
    let item = decode_item(records)?;
    if needs_check && item.has_oversized_element() { Err(ItemError::Size) } else { Ok(item) }
}

/// Like `decode_chunk`, for a chunk in a log entry.
///
/// # Errors
/// [`ItemError`] if a record is invalid, or does not continue the last item.
pub fn decode_logged_chunk(items: &mut Vec<Item>, logged: &[u8]) -> Result<(), ItemError> {
    let (mut records, needs_check) = open(logged);
    while !records.is_empty() {
        let record = decode_record(&mut records)?;
        if needs_check && record.item.has_oversized_element() {
            return Err(ItemError::Size);
        }
        add_record(items, record)?;
    }
    Ok(())
}
