//! The encoding of an item in snapshots and digests. `item_decoding` reads it.
//!
//! ```text
//! byte  0        1       2       3 ..      (11 ..)          (..)          ..                  ..
//!       | format | kind  | flags | version | expires at ms  | born at ms  | key               | value
//!       | u8 = 1 | u8    | u8    | u64 le  | u64 le         | u64 le      | u32 le n, n bytes |
//!
//! value of a string          | u32 le n, n bytes
//! value of a collection      | elements of this record u32 le | element | element …      (`elements`, `list`, `stream_element`)
//! value of a chunked string  | length u32 le | chunks of this record u32 le | chunk | chunk …
//! chunk                      | index u32 le | u32 le n, n bytes without the zeros at their end
//! ```
//!
//! Kind 1 is a string, 2 a set, 3 a hash, 4 a list, 5 a sorted set, and 6 a stream. Kind 7 is a
//! hash with expiring fields: each field is followed by its expiry (u64 le), or 0. Kinds 8 and 9
//! are 3 and 7 with the fields in their insertion order. Kinds 10 and 11 are the flat and the
//! chunked form of a long string (`text`). Chunks of zeros are left out. Kind 12 is a JSON
//! document, whose value is encoded like that of a string.
//!
//! Flag 1: the item has an expiry. Flag 2: the value was edited in place (`TextRef::is_edited`).
//! Flag 4: the record continues the value of the previous record. The other flags hold the item's
//! `Past`. Flag 8: the time of birth follows. Flag 16: it is the time of the version. Flag 32: the
//! key is open. Flag 64: its history was compacted. Flag 128: the stream's version is quiet.
//!
//! The format version is 1. Kinds 2 to 12 and the flags from 4 on were added later, and builds
//! without them reject them.
//!
//! A document or a string in one piece is one record. Another value takes as many as it needs: a
//! record ends with the element or chunk that brings its size to `RECORD_BYTES`. An item therefore
//! has exactly one encoding, and a record exceeds that size by at most its key and one element.
//!
//! The digest of a plain string is the hash of its encoding. That of another value is the hash of
//! its header, its length or element count, and the sum of hashes that the value maintains.

use super::chunks::trimmed;
use super::elements::Pair;
use super::item::ItemRef;
use super::stream_element::StreamElement;
use super::value::Value;
use super::value_ref::{Form, Inline};
use bytes::{BufMut, Bytes, BytesMut};
use proto::limits::MAX_VALUE_BYTES;
use std::cell::OnceCell;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

pub(super) const FORMAT: u8 = 1;
pub(super) const KIND_STRING: u8 = 1;
pub(super) const KIND_SET: u8 = 2;
pub(super) const KIND_HASH: u8 = 3;
pub(super) const KIND_LIST: u8 = 4;
pub(super) const KIND_SORTED_SET: u8 = 5;
pub(super) const KIND_STREAM: u8 = 6;
pub(super) const KIND_EXPIRING_HASH: u8 = 7;
pub(super) const KIND_ORDERED_HASH: u8 = 8;
pub(super) const KIND_ORDERED_EXPIRING_HASH: u8 = 9;
pub(super) const KIND_FLAT_STRING: u8 = 10;
pub(super) const KIND_CHUNKED_STRING: u8 = 11;
pub(super) const KIND_DOCUMENT: u8 = 12;
pub(super) const FLAG_EXPIRES: u8 = 1;
pub(super) const FLAG_EDITED: u8 = 2;
pub(super) const FLAG_CONTINUES: u8 = 4;
pub(super) const FLAG_BORN: u8 = 8;
pub(super) const FLAG_BORN_AT_VERSION: u8 = 16;
pub(super) const FLAG_OPEN: u8 = 32;
pub(super) const FLAG_COMPACTED: u8 = 64;
pub(super) const FLAG_QUIET: u8 = 128;
pub(super) const FLAGS_OF_PAST: u8 =
    FLAG_BORN | FLAG_BORN_AT_VERSION | FLAG_OPEN | FLAG_COMPACTED | FLAG_QUIET;
/// A record ends once its elements or chunks have this many bytes.
const RECORD_BYTES: usize = 64 * 1024;
/// Everything before the key's bytes.
const MAX_HEAD_BYTES: usize = 3 + 8 + 8 + 8 + 4;

fn kind_of(value: &Value) -> u8 {
    match value {
        Value::String(text) if text.plain().is_some() => KIND_STRING,
        Value::String(text) if text.chunks().is_some() => KIND_CHUNKED_STRING,
        Value::String(_) => KIND_FLAT_STRING,
        Value::Set(_) => KIND_SET,
        Value::Hash(hash) => match (hash.is_ordered(), hash.has_expiries()) {
            (false, false) => KIND_HASH,
            (false, true) => KIND_EXPIRING_HASH,
            (true, false) => KIND_ORDERED_HASH,
            (true, true) => KIND_ORDERED_EXPIRING_HASH,
        },
        Value::List(_) => KIND_LIST,
        Value::SortedSet(_) => KIND_SORTED_SET,
        Value::Stream(_) => KIND_STREAM,
        Value::Document(_) => KIND_DOCUMENT,
    }
}

impl<'a> ItemRef<'a> {
    /// The content of a plain string.
    #[inline(always)]
    fn plain(self) -> Option<&'a [u8]> {
        match self.value.0 {
            Form::Inline { form: Inline::Text | Inline::EditedText, bytes, .. } => Some(bytes),
            Form::Whole(Value::String(text)) => text.plain().map(|blob| blob.as_slice()),
            Form::Inline { .. } | Form::Whole(_) => None,
        }
    }

    #[inline]
    pub(super) fn flags_of_past(self) -> u8 {
        let born = match self.past.born_ms() {
            0 => 0,
            ms if ms == self.version.wall_ms() => FLAG_BORN_AT_VERSION,
            _ => FLAG_BORN,
        };
        born | (u8::from(self.past.is_open()) * FLAG_OPEN)
            | (u8::from(self.past.is_compacted()) * FLAG_COMPACTED)
            | (u8::from(self.past.is_quiet()) * FLAG_QUIET)
    }

    #[inline(always)]
    fn head(self, kind: u8, key: &[u8], continues: u8) -> ([u8; MAX_HEAD_BYTES], usize) {
        let mut head = [0; MAX_HEAD_BYTES];
        let expires = if self.expires_at_ms().is_some() { FLAG_EXPIRES } else { 0 };
        let edited = if self.is_edited() { FLAG_EDITED } else { 0 };
        let past = self.flags_of_past();
        head[..3].copy_from_slice(&[FORMAT, kind, expires | edited | continues | past]);
        head[3..11].copy_from_slice(&self.version.0.to_le_bytes());
        let mut end = 11;
        if let Some(at) = self.expires_at_ms() {
            head[11..19].copy_from_slice(&at.to_le_bytes());
            end = 19;
        }
        if past & FLAG_BORN != 0 {
            head[end..end + 8].copy_from_slice(&self.past.born_ms().to_le_bytes());
            end += 8;
        }
        let length = u32::try_from(key.len()).expect("keys are bounded");
        head[end..end + 4].copy_from_slice(&length.to_le_bytes());
        (head, end + 4)
    }

    /// The item's contribution to its slot's digest. This reads neither a large collection nor a
    /// long string.
    pub fn digest(self, key: &[u8]) -> u128 {
        let Some(content) = self.plain() else { return self.digest_of_sum(key) };
        let (head, head_bytes) = self.head(KIND_STRING, key, 0);
        let content_bytes = (content.len() as u32).to_le_bytes();
        let pieces = [&head[..head_bytes], key, &content_bytes, content];
        // Hashing one piece is several times cheaper, and so is clearing less memory.
        match head_bytes + key.len() + content_bytes.len() + content.len() {
            ..=192 => hash_joined::<192>(&head, head_bytes, key, content),
            193..=512 => hash_joined::<512>(&head, head_bytes, key, content),
            _ => hash_pieces(&pieces),
        }
    }

    fn digest_of_sum(self, key: &[u8]) -> u128 {
        let value = self.value.open();
        let (head, head_bytes) = self.head(kind_of(&value), key, 0);
        let len = self.value.text().map_or_else(|| value.elements(), |text| text.len()) as u64;
        let pieces = [&head[..head_bytes], key, &len.to_le_bytes(), &value.sum().to_le_bytes()];
        let mut joined = [0; 192];
        let mut end = 0;
        if pieces.iter().map(|piece| piece.len()).sum::<usize>() > joined.len() {
            return hash_pieces(&pieces);
        }
        for piece in pieces {
            joined[end..end + piece.len()].copy_from_slice(piece);
            end += piece.len();
        }
        xxh3_128(&joined[..end])
    }
}

#[inline(never)]
fn hash_pieces(pieces: &[&[u8]]) -> u128 {
    let mut hasher = Xxh3::new();
    for piece in pieces {
        hasher.update(piece);
    }
    hasher.digest128()
}

/// The hash of a string's record, which has at most `ROOM` bytes.
#[inline(always)]
fn hash_joined<const ROOM: usize>(
    head: &[u8; MAX_HEAD_BYTES],
    head_bytes: usize,
    key: &[u8],
    content: &[u8],
) -> u128 {
    let mut record = [0; ROOM];
    record[..MAX_HEAD_BYTES].copy_from_slice(head);
    let length_at = head_bytes + key.len();
    let end = length_at + 4 + content.len();
    record[head_bytes..length_at].copy_from_slice(key);
    record[length_at..length_at + 4].copy_from_slice(&(content.len() as u32).to_le_bytes());
    record[length_at + 4..end].copy_from_slice(content);
    xxh3_128(&record[..end])
}

pub(super) fn put_piece(out: &mut BytesMut, piece: &[u8]) {
    out.reserve(4 + piece.len());
    out.put_u32_le(u32::try_from(piece.len()).expect("pieces are bounded"));
    out.put_slice(piece);
}

/// Appends one record: a string in one piece, or the elements or chunks from index `from` on, as
/// many as one record holds. Returns the index of the first one for the next record, if there is
/// one.
pub fn encode_record<'a>(
    out: &mut BytesMut,
    key: &[u8],
    item: impl Into<ItemRef<'a>>,
    from: usize,
) -> Option<usize> {
    encode_view(out, key, item.into(), from, None)
}

/// A large value, and the position in a buffer at which its record has it.
pub(crate) type LeftOut = (usize, Bytes);

/// Like `encode_record`, but a large value is returned instead of being copied. A record has at
/// most one.
pub(crate) fn encode_record_sharing(
    out: &mut BytesMut,
    key: &[u8],
    item: ItemRef<'_>,
    from: usize,
) -> (Option<usize>, Option<LeftOut>) {
    let left_out = OnceCell::new();
    (encode_view(out, key, item, from, Some(&left_out)), left_out.into_inner())
}

fn encode_view(
    out: &mut BytesMut,
    key: &[u8],
    item: ItemRef<'_>,
    from: usize,
    left_out: Option<&OnceCell<LeftOut>>,
) -> Option<usize> {
    let put_value = |out: &mut BytesMut, value: &[u8], shared: &dyn Fn() -> Bytes| match left_out {
        Some(left_out) if value.len() > MAX_VALUE_BYTES => {
            out.put_u32_le(u32::try_from(value.len()).expect("values are bounded"));
            left_out.get_or_init(|| (out.len(), shared()));
        }
        _ => put_piece(out, value),
    };
    let put_field = |field: Pair<'_>, out: &mut BytesMut| {
        put_piece(out, field.name.as_slice());
        put_value(out, field.value.as_slice(), &|| field.value.to_bytes());
    };
    let begin = |out: &mut BytesMut, kind: u8| {
        let (head, head_bytes) = item.head(kind, key, if from > 0 { FLAG_CONTINUES } else { 0 });
        out.reserve(head_bytes + key.len() + 4);
        out.put_slice(&head[..head_bytes]);
        out.put_slice(key);
    };
    if let Some(content) = item.plain() {
        begin(out, KIND_STRING);
        put_piece(out, content);
        return None;
    }
    let value = item.value.open();
    begin(out, kind_of(&value));
    match &*value {
        Value::String(text) => {
            let Some(chunks) = text.chunks() else {
                put_value(out, text.view().as_slice()?, &|| {
                    text.view().to_bytes(usize::MAX).unwrap_or_default()
                });
                return None;
            };
            out.put_u32_le(u32::try_from(chunks.len()).expect("strings are bounded"));
            encode_elements(out, from, left_out, chunks.iter_from(from), |(index, bytes), out| {
                out.put_u32_le(index as u32);
                put_piece(out, trimmed(bytes));
            })
        }
        Value::Set(set) => encode_elements(out, from, left_out, set.0.iter_from(from), |member, out| {
            put_piece(out, member.name.as_slice())
        }),
        Value::Hash(hash) if hash.has_expiries() => {
            encode_elements(out, from, left_out, hash.fields().listed_from(from), |field, out| {
                put_field(field, out);
                out.put_u64_le(hash.expiry_ms(field.name.as_slice()).unwrap_or(0));
            })
        }
        Value::Hash(hash) => encode_elements(out, from, left_out, hash.fields().listed_from(from), put_field),
        Value::List(list) => {
            encode_elements(out, from, left_out, list.range(from..usize::MAX), |element, out| {
                put_piece(out, element.as_slice())
            })
        }
        Value::SortedSet(sorted) => {
            encode_elements(out, from, left_out, sorted.scanned_from(from), |member, out| {
                out.put_f64_le(member.score.get());
                put_piece(out, member.name.as_slice());
            })
        }
        Value::Stream(stream) => {
            encode_elements(out, from, left_out, stream.elements_from(from), |element: StreamElement, out| {
                element.encode(out)
            })
        }
        Value::Document(document) => {
            put_piece(out, document.view().text());
            None
        }
    }
}

fn encode_elements<E>(
    out: &mut BytesMut,
    from: usize,
    left_out: Option<&OnceCell<LeftOut>>,
    mut elements: impl Iterator<Item = E>,
    encode: impl Fn(E, &mut BytesMut),
) -> Option<usize> {
    let count_at = out.len();
    out.put_u32_le(0);
    let mut count = 0;
    let more = loop {
        if out.len() - count_at >= RECORD_BYTES || left_out.and_then(OnceCell::get).is_some() {
            break elements.next().is_some();
        }
        let Some(element) = elements.next() else { break false };
        encode(element, out);
        count += 1;
    };
    let count_bytes = u32::try_from(count).expect("a record has few elements").to_le_bytes();
    out[count_at..count_at + 4].copy_from_slice(&count_bytes);
    more.then_some(from + count)
}

/// All records of an item.
pub fn encode_item<'a>(key: &[u8], item: impl Into<ItemRef<'a>>) -> Bytes {
    let item = item.into();
    let mut out = BytesMut::new();
    let mut from = Some(0);
    while let Some(at) = from {
        from = encode_view(&mut out, key, item, at, None);
    }
    out.freeze()
}
