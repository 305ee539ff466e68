//! The value of one key, and its encoding in snapshots and digests.
//!
//! ```text
//! byte  0        1       2       3 ..      (11 ..)          (..)          ..                  ..
//!       | format | kind  | flags | version | expires at ms  | born at ms  | key               | value
//!       | u8 = 1 | u8    | u8    | u64 le  | u64 le         | u64 le      | u32 le n, n bytes |
//!
//! value of a string          | u32 le n, n bytes
//! value of a collection      | elements of this record u32 le | element | element …      (`elements`, `list`, `stream_part`)
//! ```
//!
//! Kind 1 is a string, 2 a set, 3 a hash, 4 a list, 5 a sorted set, and 6 a stream. Kind 7 is a
//! hash with expiring fields: each field is followed by its expiry (u64 le), or 0. Kinds 8 and 9
//! are 3 and 7 with the fields in their insertion order.
//!
//! Flag 1: the item has an expiry. Flag 2: the value was edited in place (`Item::edited`). Flag 4:
//! the record continues the collection of the previous record. The other flags hold the item's
//! `Past`. Flag 8: the time of birth follows. Flag 16: it is the time of the version. Flag 32: the
//! key is open. Flag 64: its history was compacted. Flag 128: the stream's version is quiet.
//!
//! The format version is 1. Kinds 2 to 9 and the flags from 4 on were added later, and builds
//! without them reject them.
//!
//! A string is one record. A collection takes as many as it needs: a record ends with the element
//! that brings its size to `RECORD_BYTES`. An item therefore has exactly one encoding, and no
//! record is larger than two command arguments.
//!
//! The digest of a string is the hash of its encoding. The digest of a collection is the hash of
//! its header, its element count, and the sum of element hashes that the collection maintains.

use super::blob::Blob;
use super::elements::{Element, Field, Member, Scored, put_piece};
use super::hash::Hash;
use super::list::{List, ListEnd};
use super::pairs::{Pair, Paired};
use super::past::Past;
use super::set::Set;
use super::sorted_set::SortedSet;
use super::stream::Stream;
use super::stream_part::Part;
use super::value::{Collection, Value};
use bytes::{BufMut, Bytes, BytesMut};
use proto::hlc::Timestamp;
use proto::limits::{MAX_FIELD_EXPIRY_MS, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

const FORMAT: u8 = 1;
const KIND_STRING: u8 = 1;
const KIND_SET: u8 = 2;
const KIND_HASH: u8 = 3;
const KIND_LIST: u8 = 4;
const KIND_SORTED_SET: u8 = 5;
const KIND_STREAM: u8 = 6;
const KIND_EXPIRING_HASH: u8 = 7;
const KIND_ORDERED_HASH: u8 = 8;
const KIND_ORDERED_EXPIRING_HASH: u8 = 9;
const FLAG_EXPIRES: u8 = 1;
const FLAG_EDITED: u8 = 2;
const FLAG_CONTINUES: u8 = 4;
const FLAG_BORN: u8 = 8;
const FLAG_BORN_AT_VERSION: u8 = 16;
const FLAG_OPEN: u8 = 32;
const FLAG_COMPACTED: u8 = 64;
const FLAG_QUIET: u8 = 128;
const FLAGS_OF_PAST: u8 = FLAG_BORN | FLAG_BORN_AT_VERSION | FLAG_OPEN | FLAG_COMPACTED | FLAG_QUIET;
/// A record of a collection ends once its elements have this many bytes.
const RECORD_BYTES: usize = 64 * 1024;
/// Everything before the key's bytes.
const MAX_HEAD_BYTES: usize = 3 + 8 + 8 + 8 + 4;

/// A value with its version and its expiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The value.
    pub value: Value,
    /// The commit timestamp of the write that made it.
    pub version: Timestamp,
    expires_at_ms: Option<NonZeroU64>,
    /// What arbitration needs to know about it. The state sets it when it stores the item.
    pub past: Past,
}

impl Item {
    /// The expiry is in milliseconds since the Unix epoch. 0 counts as 1; both are long past.
    pub fn new(value: Value, version: Timestamp, expires_at_ms: Option<u64>) -> Item {
        Item {
            value,
            version,
            expires_at_ms: expires_at_ms.map(|at| NonZeroU64::new(at).unwrap_or(NonZeroU64::MIN)),
            past: Past::NONE,
        }
    }

    /// A string without expiry.
    pub fn string(content: &[u8], version: Timestamp) -> Item {
        Item::new(Value::String(Blob::from(content)), version, None)
    }

    /// Marks the item as edited in place by `APPEND` or `SETRANGE`. `OBJECT ENCODING` then returns
    /// `raw`, as in Redis.
    pub fn edited(self) -> Item {
        match self.value {
            Value::String(content) => Item { value: Value::String(content.mark()), ..self },
            value => Item { value, ..self },
        }
    }

    /// Whether it was edited in place.
    pub fn is_edited(&self) -> bool {
        matches!(&self.value, Value::String(content) if content.marked())
    }

    /// The expiry in milliseconds since the Unix epoch; `None` if there is none.
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.expires_at_ms.map(NonZeroU64::get)
    }

    /// The version of the last change that `WATCH` detects. It is the item's version, unless only a
    /// stream's groups or counters have changed since.
    pub fn modified_at(&self) -> Timestamp {
        match &self.value {
            Value::Stream(stream) if self.past.is_quiet() => stream.modified_at(),
            _ => self.version,
        }
    }

    /// Whether a `WATCH` that saw this version of the key has nothing to detect.
    pub fn is_unmodified_since(&self, version: Timestamp) -> bool {
        (self.modified_at()..=self.version).contains(&version)
    }

    /// Sets [`Item::modified_at`] of a stream, until the next write.
    pub(super) fn set_modified_at(&mut self, version: Timestamp) {
        if let Some(stream) = Stream::of_mut(&mut self.value) {
            stream.set_modified_at(version);
            self.past = self.past.with_quiet(true);
        }
    }

    /// The earliest expiry of a field, if the value is a hash.
    pub(super) fn field_expiry_ms(&self) -> Option<u64> {
        Hash::of(&self.value)?.first_expiry_ms()
    }

    /// The earliest time at which the item or one of its fields expires.
    pub fn changes_at_ms(&self) -> Option<u64> {
        self.expires_at_ms().into_iter().chain(self.field_expiry_ms()).min()
    }

    /// The weight of the value, which is the same on all replicas and in all releases.
    pub fn heap_bytes(&self) -> usize {
        self.value.weight() as usize
    }

    #[inline]
    fn flags_of_past(&self) -> u8 {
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
    fn head(&self, key: &[u8], continues: u8) -> ([u8; MAX_HEAD_BYTES], usize) {
        let mut head = [0; MAX_HEAD_BYTES];
        head[0] = FORMAT;
        head[1] = match &self.value {
            Value::String(_) => KIND_STRING,
            Value::Set(_) => KIND_SET,
            Value::Hash(hash) => match (hash.is_ordered(), hash.first_expiry_ms()) {
                (false, None) => KIND_HASH,
                (false, Some(_)) => KIND_EXPIRING_HASH,
                (true, None) => KIND_ORDERED_HASH,
                (true, Some(_)) => KIND_ORDERED_EXPIRING_HASH,
            },
            Value::List(_) => KIND_LIST,
            Value::SortedSet(_) => KIND_SORTED_SET,
            Value::Stream(_) => KIND_STREAM,
        };
        let expires = if self.expires_at_ms.is_some() { FLAG_EXPIRES } else { 0 };
        let edited = if self.is_edited() { FLAG_EDITED } else { 0 };
        let past = self.flags_of_past();
        head[2] = expires | edited | continues | past;
        head[3..11].copy_from_slice(&self.version.0.to_le_bytes());
        let mut end = 11;
        if let Some(at) = self.expires_at_ms {
            head[11..19].copy_from_slice(&at.get().to_le_bytes());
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

    /// The item's contribution to its slot's digest. This never iterates over a collection.
    pub fn digest(&self, key: &[u8]) -> u128 {
        let (head, head_bytes) = self.head(key, 0);
        let Value::String(content) = &self.value else {
            let mut hasher = Xxh3::new();
            hasher.update(&head[..head_bytes]);
            hasher.update(key);
            hasher.update(&(self.value.elements() as u64).to_le_bytes());
            hasher.update(&self.value.elements_sum().to_le_bytes());
            return hasher.digest128();
        };
        let content = content.as_slice();
        let content_bytes = (content.len() as u32).to_le_bytes();
        let pieces = [&head[..head_bytes], key, &content_bytes, content];
        // Hashing one piece is several times cheaper, and so is clearing less memory.
        match head_bytes + key.len() + content_bytes.len() + content.len() {
            ..=192 => return hash_joined::<192>((&head, head_bytes), key, content),
            193..=512 => return hash_joined::<512>((&head, head_bytes), key, content),
            _ => {}
        }
        let mut hasher = Xxh3::new();
        pieces.iter().for_each(|piece| hasher.update(piece));
        hasher.digest128()
    }
}

/// The hash of a string's record, which has at most `ROOM` bytes.
#[inline(always)]
fn hash_joined<const ROOM: usize>(
    (head, head_bytes): (&[u8; MAX_HEAD_BYTES], usize),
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

/// Appends one record: a whole string, or elements of a collection from index `from` on, as many as
/// one record holds. Returns the index of the first element for the next record, if there is one.
pub fn encode_record(out: &mut BytesMut, key: &[u8], item: &Item, from: usize) -> Option<usize> {
    let (head, head_bytes) = item.head(key, if from > 0 { FLAG_CONTINUES } else { 0 });
    out.reserve(head_bytes + key.len() + 4);
    out.put_slice(&head[..head_bytes]);
    out.put_slice(key);
    match &item.value {
        Value::String(content) => {
            put_piece(out, content.as_slice());
            None
        }
        Value::Set(set) => {
            encode_run(out, from, set.0.iter_from(from), |member, out| put_piece(out, member.name.as_slice()))
        }
        Value::Hash(hash) if hash.first_expiry_ms().is_some() => {
            encode_run(out, from, hash.fields().listed_from(from), |field, out| {
                put_field(field, out);
                out.put_u64_le(hash.expiry_ms(field.name.as_slice()).unwrap_or(0));
            })
        }
        Value::Hash(hash) => encode_run(out, from, hash.fields().listed_from(from), put_field),
        Value::List(list) => encode_run(out, from, list.range(from..usize::MAX), |element, out| {
            put_piece(out, element.as_slice())
        }),
        Value::SortedSet(sorted) => encode_run(out, from, sorted.scanned_from(from), |member, out| {
            out.put_f64_le(member.score.get());
            put_piece(out, member.name.as_slice());
        }),
        Value::Stream(stream) => {
            encode_run(out, from, stream.parts_from(from), |part: Part, out| part.encode(out))
        }
    }
}

fn put_field(field: Pair<'_>, out: &mut BytesMut) {
    put_piece(out, field.name.as_slice());
    put_piece(out, field.value.as_slice());
}

fn encode_run<E>(
    out: &mut BytesMut,
    from: usize,
    mut elements: impl Iterator<Item = E>,
    encode: impl Fn(E, &mut BytesMut),
) -> Option<usize> {
    let count_at = out.len();
    out.put_u32_le(0);
    let mut count = 0;
    let more = loop {
        if out.len() - count_at >= RECORD_BYTES {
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
pub fn encode_item(key: &[u8], item: &Item) -> Bytes {
    let (mut out, mut from) = (BytesMut::new(), Some(0));
    while let Some(at) = from {
        from = encode_record(&mut out, key, item, at);
    }
    out.freeze()
}

/// Decodes an item from all of its records.
///
/// # Errors
/// [`ItemError`] if the input is not exactly one item.
pub fn decode_item(mut input: &[u8]) -> Result<Item, ItemError> {
    let mut first = decode_record(&mut input)?;
    while !input.is_empty() {
        let next = decode_record(&mut input)?;
        if first.continues || !next.continues || next.key != first.key || !first.item.extend(next.item) {
            return Err(ItemError::Order);
        }
    }
    if first.continues { Err(ItemError::Order) } else { Ok(first.item) }
}

/// An error in an encoded item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemError {
    /// The bytes end inside the item.
    Length,
    /// This build does not support the format.
    Format(u8),
    /// This build does not support the kind of value.
    Kind(u8),
    /// Undefined flags, an expiry of 0, or an invalid score.
    Flags,
    /// A key or value beyond the limits.
    Size,
    /// The elements are not in the order of their collection, or there are none.
    Order,
}

impl fmt::Display for ItemError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ItemError::Length => f.write_str("an item that is cut short"),
            ItemError::Format(format) => write!(f, "an item of format {format}, this build reads {FORMAT}"),
            ItemError::Kind(kind) => write!(f, "a value of kind {kind}, which this build does not know"),
            ItemError::Flags => f.write_str("an item whose flags make no sense"),
            ItemError::Order => f.write_str("a collection whose elements are not in order, or missing"),
            ItemError::Size => f.write_str("an item with a key or value beyond the limits"),
        }
    }
}

impl std::error::Error for ItemError {}

/// One record of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The key.
    pub key: Bytes,
    /// The item, with the elements of this record only.
    pub item: Item,
    /// Whether its elements follow those of the record before it.
    pub continues: bool,
}

/// Decodes one record from the front of `input`.
///
/// # Errors
/// [`ItemError`] if there is no valid record.
pub fn decode_record(input: &mut &[u8]) -> Result<Record, ItemError> {
    let mut rest = *input;
    let format = number::<1>(&mut rest)? as u8;
    if format != FORMAT {
        return Err(ItemError::Format(format));
    }
    let kind = number::<1>(&mut rest)? as u8;
    let flag = match kind {
        KIND_STRING => FLAG_EDITED,
        KIND_STREAM => FLAG_CONTINUES | FLAG_QUIET,
        KIND_SET..=KIND_ORDERED_EXPIRING_HASH => FLAG_CONTINUES,
        _ => return Err(ItemError::Kind(kind)),
    };
    let flags = number::<1>(&mut rest)? as u8;
    if flags & !(FLAG_EXPIRES | (FLAGS_OF_PAST & !FLAG_QUIET) | flag) != 0 {
        return Err(ItemError::Flags);
    }
    let version = Timestamp(number::<8>(&mut rest)?);
    let expires_at_ms = match flags & FLAG_EXPIRES {
        0 => None,
        _ => Some(number::<8>(&mut rest)?).filter(|&at| at > 0).map(Some).ok_or(ItemError::Flags)?,
    };
    let born_ms = match flags & (FLAG_BORN | FLAG_BORN_AT_VERSION) {
        0 => 0,
        FLAG_BORN => number::<8>(&mut rest)?,
        _ => version.wall_ms(),
    };
    let past = Past::born_at(born_ms)
        .with_open(flags & FLAG_OPEN != 0)
        .with_compacted(flags & FLAG_COMPACTED != 0)
        .with_quiet(flags & FLAG_QUIET != 0);
    let key = Bytes::copy_from_slice(piece(&mut rest, MAX_KEY_BYTES)?);
    let value = match kind {
        KIND_SET => decode_run(&mut rest, Set::default(), Member::decode, |set, member| set.0.push(member))?,
        KIND_HASH => decode_run(&mut rest, Hash::default(), decode_lasting, Hash::push)?,
        KIND_EXPIRING_HASH => decode_run(&mut rest, Hash::default(), decode_expiring, Hash::push)?,
        KIND_ORDERED_HASH => decode_run(&mut rest, Hash::ordered(), decode_lasting, Hash::push)?,
        KIND_ORDERED_EXPIRING_HASH => decode_run(&mut rest, Hash::ordered(), decode_expiring, Hash::push)?,
        KIND_LIST => decode_list(&mut rest)?,
        KIND_SORTED_SET => decode_run(&mut rest, SortedSet::default(), Element::decode, SortedSet::push)?,
        KIND_STREAM => decode_stream(&mut rest, flags & FLAG_CONTINUES != 0)?,
        _ => Value::String(Blob::from(piece(&mut rest, MAX_VALUE_BYTES)?)),
    };
    let item = Item { past, ..Item::new(value, version, expires_at_ms) };
    // An item has exactly one encoding.
    if item.flags_of_past() != flags & FLAGS_OF_PAST || past.born_ms() != born_ms {
        return Err(ItemError::Flags);
    }
    *input = rest;
    let item = if flags & FLAG_EDITED == 0 { item } else { item.edited() };
    Ok(Record { key, item, continues: flags & FLAG_CONTINUES != 0 })
}

fn decode_lasting(input: &mut &[u8]) -> Result<(Field, Option<u64>), ItemError> {
    Ok((Field::decode(input)?, None))
}

fn decode_expiring(input: &mut &[u8]) -> Result<(Field, Option<u64>), ItemError> {
    match (Field::decode(input)?, number::<8>(input)?) {
        (field, 0) => Ok((field, None)),
        (field, at_ms @ ..=MAX_FIELD_EXPIRY_MS) => Ok((field, Some(at_ms))),
        _ => Err(ItemError::Flags),
    }
}

fn decode_list(input: &mut &[u8]) -> Result<Value, ItemError> {
    let count = number::<4>(input)?;
    let elements = (0..count).map(|_| piece(input, MAX_VALUE_BYTES)).collect::<Result<Vec<_>, _>>()?;
    let mut list = List::default();
    list.push_all(ListEnd::Back, elements.into_iter().map(Into::into));
    if count == 0 { Err(ItemError::Order) } else { Ok(list.into_value()) }
}

/// Decodes the elements of a record. There must be at least one, and named ones must be in order.
fn decode_run<C: Collection, E>(
    input: &mut &[u8],
    mut collection: C,
    decode: impl Fn(&mut &[u8]) -> Result<E, ItemError>,
    push: impl Fn(&mut C, E) -> bool,
) -> Result<Value, ItemError> {
    let count = number::<4>(input)?;
    for _ in 0..count {
        let element = decode(input)?;
        if !push(&mut collection, element) {
            return Err(ItemError::Order);
        }
    }
    let mut value = collection.into_value();
    value.pack();
    if count == 0 { Err(ItemError::Order) } else { Ok(value) }
}

/// The parts of a continuation record are buffered until they are joined to their stream.
fn decode_stream(input: &mut &[u8], continues: bool) -> Result<Value, ItemError> {
    if !continues {
        return decode_run(input, Stream::default(), Part::decode, Stream::push);
    }
    let count = number::<4>(input)?;
    let parts = (0..count).map(|_| Part::decode(input)).collect::<Result<Vec<_>, _>>()?;
    if parts.is_empty() { Err(ItemError::Order) } else { Ok(Stream::continuation(parts).into_value()) }
}

impl Item {
    /// Appends the elements of a continuation record. Returns `false` if the record does not
    /// continue this item.
    pub(crate) fn extend(&mut self, record: Item) -> bool {
        if (self.version, self.expires_at_ms, self.past)
            != (record.version, record.expires_at_ms, record.past)
        {
            return false;
        }
        match (&mut self.value, &record.value) {
            (Value::Set(into), Value::Set(more)) => {
                more.0.iter_from(0).all(|member| into.0.push(Member::of(member)))
            }
            (Value::Hash(into), Value::Hash(more)) if into.is_ordered() == more.is_ordered() => {
                more.iter().all(|field| into.push((Field::of(field), more.expiry_ms(field.name.as_slice()))))
            }
            (Value::List(into), Value::List(more)) => {
                Arc::make_mut(into).push_all(ListEnd::Back, more.iter());
                true
            }
            (Value::SortedSet(into), Value::SortedSet(more)) => more
                .scanned_from(0)
                .all(|member| into.push(Scored::new(member.name.as_slice(), member.score))),
            (Value::Stream(into), Value::Stream(more)) => Arc::make_mut(into).join(more),
            _ => false,
        }
    }
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], ItemError> {
    let (taken, rest) = input.split_at_checked(length).ok_or(ItemError::Length)?;
    *input = rest;
    Ok(taken)
}

pub(super) fn number<const BYTES: usize>(input: &mut &[u8]) -> Result<u64, ItemError> {
    let mut number = [0; 8];
    number[..BYTES].copy_from_slice(take(input, BYTES)?);
    Ok(u64::from_le_bytes(number))
}

pub(super) fn piece<'a>(input: &mut &'a [u8], limit: usize) -> Result<&'a [u8], ItemError> {
    let length = number::<4>(input)? as usize;
    if length > limit { Err(ItemError::Size) } else { take(input, length) }
}
