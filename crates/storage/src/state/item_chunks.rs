//! Encodes and decodes items in chunks, so that no step takes long however large an item is.
//!
//! A chunk is a sequence of records without keys (`item_encoding`). It may hold several items.

use super::item::Item;
use super::item_decoding::{ItemError, Record, decode_record};
use super::item_encoding::encode_record;
use bytes::BytesMut;

/// Appends at least one record of an item, beginning with the element at `offset`, until `out` has
/// `chunk_bytes`. Returns the offset of the rest, if there is any.
pub fn encode_chunk(out: &mut BytesMut, item: &Item, mut offset: usize, chunk_bytes: usize) -> Option<usize> {
    loop {
        offset = encode_record(out, &[], item, offset)?;
        if out.len() >= chunk_bytes {
            return Some(offset);
        }
    }
}

/// Adds the records of a chunk to the items of the chunks before it.
///
/// # Errors
/// [`ItemError`] if a record is invalid, or does not continue the last item.
pub fn decode_chunk(items: &mut Vec<Item>, mut chunk: &[u8]) -> Result<(), ItemError> {
    while !chunk.is_empty() {
        add_record(items, decode_record(&mut chunk)?)?;
    }
    Ok(())
}

pub(super) fn add_record(items: &mut Vec<Item>, record: Record) -> Result<(), ItemError> {
    if !record.continues {
        items.push(record.item);
    } else if !items.last_mut().is_some_and(|last| last.extend(record.item)) {
        return Err(ItemError::Order);
    }
    Ok(())
}
