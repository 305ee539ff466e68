//! Decodes items, and checks that they have their one encoding (`item_encoding`).
//!
//! Invariant: every item that can be encoded can be decoded. So only the input bounds the length of
//! a key or an element; the limits are checked when a command is parsed.

use super::chunks::{CHUNK_BYTES, Chunks};
use super::document::Document;
use super::elements::Pair;
use super::hash::Hash;
use super::item::Item;
use super::item_encoding::*;
use super::list::{List, ListEnd};
use super::past::Past;
use super::piece::Piece;
use super::set::Set;
use super::sorted_set::{Ranked, SortedSet};
use super::stream::Stream;
use super::stream_element::StreamElement;
use super::text::Text;
use super::value::{Collection, Value};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::limits::{MAX_FIELD_EXPIRY_MS, MAX_STRING_BYTES};
use proto::values::score::Score;
use std::fmt;
use std::sync::Arc;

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
    /// A length that its form of string, or its log entry, does not allow.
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
        KIND_FLAT_STRING | KIND_DOCUMENT => 0,
        KIND_CHUNKED_STRING => FLAG_CONTINUES | FLAG_EDITED,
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
    let key = Bytes::copy_from_slice(piece(&mut rest)?);
    let value = match kind {
        KIND_SET => {
            decode_elements(&mut rest, Set::default(), decode_member, |set, member| set.0.push(member))?
        }
        KIND_HASH => decode_elements(&mut rest, Hash::default(), decode_lasting, Hash::push)?,
        KIND_EXPIRING_HASH => decode_elements(&mut rest, Hash::default(), decode_expiring, Hash::push)?,
        KIND_ORDERED_HASH => decode_elements(&mut rest, Hash::ordered(), decode_lasting, Hash::push)?,
        KIND_ORDERED_EXPIRING_HASH => {
            decode_elements(&mut rest, Hash::ordered(), decode_expiring, Hash::push)?
        }
        KIND_LIST => decode_list(&mut rest)?,
        KIND_SORTED_SET => decode_elements(&mut rest, SortedSet::default(), decode_scored, SortedSet::push)?,
        KIND_STREAM => decode_stream(&mut rest, flags & FLAG_CONTINUES != 0)?,
        KIND_FLAT_STRING => decode_flat(&mut rest)?,
        KIND_CHUNKED_STRING => decode_chunked(&mut rest, flags)?,
        KIND_DOCUMENT => Value::Document(Document::new(piece(&mut rest)?.to_vec())),
        _ => Value::string(piece(&mut rest)?),
    };
    let mut item = Item::new(value, version, expires_at_ms);
    item.past = past;
    // An item has exactly one encoding.
    if item.view().flags_of_past() != flags & FLAGS_OF_PAST || past.born_ms() != born_ms {
        return Err(ItemError::Flags);
    }
    *input = rest;
    let item = if flags & FLAG_EDITED == 0 { item } else { item.edited() };
    Ok(Record { key, item, continues: flags & FLAG_CONTINUES != 0 })
}

fn decode_flat(input: &mut &[u8]) -> Result<Value, ItemError> {
    let content = Some(piece(input)?).filter(|content| content.len() > CHUNK_BYTES);
    content.map(Text::large).filter(|text| text.chunks().is_none()).map(Value::String).ok_or(ItemError::Size)
}

fn decode_chunked(input: &mut &[u8], flags: u8) -> Result<Value, ItemError> {
    let len =
        Some(number::<4>(input)? as usize).filter(|len| (CHUNK_BYTES + 1..=MAX_STRING_BYTES).contains(len));
    let mut chunks = Chunks::zeros(len.ok_or(ItemError::Size)?);
    let count = number::<4>(input)?;
    for _ in 0..count {
        let index = number::<4>(input)? as usize;
        let bytes = piece(input)?;
        if bytes.len() > CHUNK_BYTES {
            return Err(ItemError::Size);
        }
        if bytes.last() == Some(&0) || !chunks.push(index, bytes) {
            return Err(ItemError::Order);
        }
    }
    if count == 0 && flags & FLAG_CONTINUES != 0 {
        return Err(ItemError::Order);
    }
    Ok(Value::String(Text::of_chunks(chunks, flags & FLAG_EDITED != 0)))
}

fn decode_member<'a>(input: &mut &'a [u8]) -> Result<Pair<'a>, ItemError> {
    Ok(Pair { name: piece(input)?.into(), value: Piece::EMPTY })
}

fn decode_field<'a>(input: &mut &'a [u8]) -> Result<Pair<'a>, ItemError> {
    Ok(Pair { name: piece(input)?.into(), value: piece(input)?.into() })
}

fn decode_scored<'a>(input: &mut &'a [u8]) -> Result<Ranked<'a>, ItemError> {
    let bits = number::<8>(input)?;
    let score = Score::new(f64::from_bits(bits)).filter(|score| score.get().to_bits() == bits);
    Ok(Ranked { name: piece(input)?.into(), score: score.ok_or(ItemError::Flags)? })
}

fn decode_lasting<'a>(input: &mut &'a [u8]) -> Result<(Pair<'a>, Option<u64>), ItemError> {
    Ok((decode_field(input)?, None))
}

fn decode_expiring<'a>(input: &mut &'a [u8]) -> Result<(Pair<'a>, Option<u64>), ItemError> {
    match (decode_field(input)?, number::<8>(input)?) {
        (field, 0) => Ok((field, None)),
        (field, at_ms @ ..=MAX_FIELD_EXPIRY_MS) => Ok((field, Some(at_ms))),
        _ => Err(ItemError::Flags),
    }
}

fn decode_list(input: &mut &[u8]) -> Result<Value, ItemError> {
    let count = number::<4>(input)?;
    let elements = (0..count).map(|_| piece(input)).collect::<Result<Vec<_>, _>>()?;
    let mut list = List::default();
    list.push_all(ListEnd::Back, elements.into_iter().map(Into::into));
    if count == 0 { Err(ItemError::Order) } else { Ok(list.into_value()) }
}

/// Decodes the elements of a record. There must be at least one, and named ones must be in order.
fn decode_elements<'a, C: Collection, E>(
    input: &mut &'a [u8],
    mut collection: C,
    decode: impl Fn(&mut &'a [u8]) -> Result<E, ItemError>,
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

/// The elements of a continuation record are buffered until they are joined to their stream.
fn decode_stream(input: &mut &[u8], continues: bool) -> Result<Value, ItemError> {
    if !continues {
        return decode_elements(input, Stream::default(), StreamElement::decode, Stream::push);
    }
    let count = number::<4>(input)?;
    let elements = (0..count).map(|_| StreamElement::decode(input)).collect::<Result<Vec<_>, _>>()?;
    if elements.is_empty() { Err(ItemError::Order) } else { Ok(Stream::continuation(elements).into_value()) }
}

impl Item {
    /// Appends the elements of a continuation record. Returns `false` if the record does not
    /// continue this item.
    pub(crate) fn extend(&mut self, record: Item) -> bool {
        if (self.version, self.expires_at_ms(), self.past)
            != (record.version, record.expires_at_ms(), record.past)
        {
            return false;
        }
        match (&mut self.value, &record.value) {
            (Value::String(into), Value::String(more)) => {
                let head = |text: &Text| (text.view().len(), text.view().is_edited());
                let is_same = head(into) == head(more);
                into.chunks_mut().zip(more.chunks()).is_some_and(|(into, more)| {
                    is_same && more.iter_from(0).all(|(index, bytes)| into.push(index, bytes))
                })
            }
            (Value::Set(into), Value::Set(more)) => more.0.iter_from(0).all(|member| into.0.push(member)),
            (Value::Hash(into), Value::Hash(more)) if into.is_ordered() == more.is_ordered() => {
                more.iter().all(|field| into.push((field, more.expiry_ms(field.name.as_slice()))))
            }
            (Value::List(into), Value::List(more)) => {
                Arc::make_mut(into).push_all(ListEnd::Back, more.iter());
                true
            }
            (Value::SortedSet(into), Value::SortedSet(more)) => {
                more.scanned_from(0).all(|member| into.push(member))
            }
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

pub(super) fn piece<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], ItemError> {
    let length = number::<4>(input)? as usize;
    take(input, length)
}
