//! OBJECT ENCODING, with Redis's names.
//!
//! Quartet has no such encodings, but tools depend on the names, so they are computed from the
//! content with Redis's default thresholds. Unlike in Redis, a collection that shrinks returns to
//! the compact encoding, because no history is kept.

use crate::compact;
use crate::strings::integer_in;
use storage::state::{ItemRef, Piece, Value};

/// The longest string that Redis stores in one allocation with its header.
const EMBEDDED_BYTES: usize = 44;
/// The most bytes of a list in a listpack, of which each element takes about two for its length.
const LIST_LISTPACK_BYTES: usize = 8 * 1024;

/// The name of the encoding in Redis 7.4.
pub(super) fn name(item: ItemRef<'_>) -> &'static str {
    let subtract = |left: usize, element: Piece<'_>| left.checked_sub(element.as_slice().len() + 2);
    match &*item.value.open() {
        Value::String(_) if item.is_edited() => "raw",
        Value::String(text) if integer_in(text.view()).is_some() => "int",
        Value::String(content) if content.view().len() > EMBEDDED_BYTES => "raw",
        Value::String(_) => "embstr",
        Value::Set(set) if compact::intset(set).is_some() => "intset",
        Value::Set(set) if compact::fits_set(set) => "listpack",
        Value::Set(_) => "hashtable",
        Value::Hash(hash) if !compact::fits_hash(hash) => "hashtable",
        Value::Hash(hash) if hash.first_expiry_ms().is_some() => "listpackex",
        Value::Hash(_) => "listpack",
        Value::List(list) if list.iter().try_fold(LIST_LISTPACK_BYTES, subtract).is_some() => "listpack",
        Value::List(_) => "quicklist",
        Value::Stream(_) => "stream",
        Value::Document(_) => "raw",
        Value::SortedSet(sorted) if compact::fits_sorted_set(sorted) => "listpack",
        Value::SortedSet(_) => "skiplist",
    }
}
