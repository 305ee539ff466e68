//! SORT, for lists, sets and sorted sets.
//!
//! BY and GET patterns can refer to other keys, which are looked up in the same state. If they may
//! be in other shards, the sequencer first copies them there ([`named_keys`]).

use crate::collection::{bounded, check_combination_size, store, too_large};
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::{MAX_COLLECTION_REPLY_BYTES, MAX_KEY_BYTES, MAX_VALUE_BYTES};
use proto::ops::{SetOperation, SortQuery};
use proto::scaling::Limit;
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use std::borrow::Cow;
use std::cmp::Ordering;
use storage::state::{Blob, Hash, List, ListEnd, LiveFields, Piece, ShardState, TextRef, Value};

/// The sort key of an element.
enum Weight<'a> {
    Number(f64),
    Text(Option<Named<'a>>),
}

fn compare(one: &Weight<'_>, other: &Weight<'_>) -> Ordering {
    match (one, other) {
        (Weight::Number(one), Weight::Number(other)) => one.total_cmp(other),
        (Weight::Text(one), Weight::Text(other)) => {
            one.as_ref().map(Named::as_slice).cmp(&other.as_ref().map(Named::as_slice))
        }
        _ => Ordering::Equal,
    }
}

/// The key that a pattern names for an element of `of`, and the field (`key->field`), if any.
fn lookup<'a>(of: &[u8], pattern: &'a [u8], element: &[u8]) -> Option<(Bytes, Option<&'a [u8]>)> {
    let star = pattern.iter().position(|byte| *byte == b'*')?;
    let arrow = pattern[star..].windows(2).position(|pair| pair == b"->").map(|at| star + at);
    let (pattern, field) = match arrow.filter(|at| at + 2 < pattern.len()) {
        Some(at) => (&pattern[..at], Some(&pattern[at + 2..])),
        None => (pattern, None),
    };
    let name = Bytes::from([&pattern[..star], element, &pattern[star + 1..]].concat());
    Some((Database::of(of).stored(&name), field))
}

/// The keys that the patterns of a query name. Empty if the command is rejected for its size.
pub fn named_keys<'a>(
    state: &'a ShardState,
    key: &'a [u8],
    query: &'a SortQuery,
) -> impl Iterator<Item = Bytes> + 'a {
    let value = value_of(state, key);
    let mut all = elements(value.as_deref()).unwrap_or_default();
    if check_combination_size(&[all.len().saturating_mul(1 + query.get.len())], SetOperation::Union).is_err()
    {
        all.clear();
    }
    let of_element = move |element: Blob| {
        query.by.iter().chain(&query.get).filter_map(move |pattern| lookup(key, pattern, element.as_slice()))
    };
    let can_exist =
        move |name: &Bytes| name.len() <= MAX_KEY_BYTES && Database::of(name) == Database::of(key);
    let all: Vec<Blob> = all.into_iter().map(Piece::to_blob).collect();
    all.into_iter().flat_map(of_element).map(|(name, _)| name).filter(can_exist)
}

/// The value that a pattern names for an element.
enum Named<'a> {
    Piece(Piece<'a>),
    /// A field of a hash that was copied out of its page.
    Copy(Bytes),
    String(TextRef<'a>),
}

impl<'a> Named<'a> {
    /// A string, or a field of a hash.
    fn by(state: &'a ShardState, of: &[u8], pattern: &[u8], element: Piece<'a>) -> Option<Named<'a>> {
        if pattern == b"#" {
            return Some(Named::Piece(element));
        }
        let is_here = |key: &Bytes| Database::of(key) == Database::of(of) && state.covers(slot_of(key));
        let (key, field) = lookup(of, pattern, element.as_slice()).filter(|(key, _)| is_here(key))?;
        let value = state.get(&key)?.value;
        let Some(field) = field else { return value.text().map(Named::String) };
        let hash = value.collection::<Hash>()?;
        if LiveFields::of(&hash, state.hides_fields_by_ms()).hides(field) {
            return None;
        }
        match hash {
            Cow::Borrowed(hash) => hash.get(field).map(Named::Piece),
            Cow::Owned(hash) => hash.get(field).map(|value| Named::Copy(value.to_bytes())),
        }
    }

    fn len(&self) -> usize {
        if let Named::String(text) = self { text.len() } else { self.as_slice().len() }
    }

    /// This value in one piece. `copied_bytes` counts the chunked strings that this has joined.
    fn joined(self, copied_bytes: &mut usize) -> Result<Named<'a>, Reply> {
        let Named::String(text) = self else { return Ok(self) };
        if text.as_slice().is_some() {
            return Ok(self);
        }
        *copied_bytes += text.len();
        if *copied_bytes > MAX_COLLECTION_REPLY_BYTES {
            return Err(too_large(Limit::CollectionReply, MAX_COLLECTION_REPLY_BYTES));
        }
        text.to_bytes(MAX_VALUE_BYTES)
            .map(Named::Copy)
            .ok_or_else(|| too_large(Limit::StringReply, MAX_VALUE_BYTES))
    }

    /// The bytes of a value that is [`Named::joined`].
    fn as_slice(&self) -> &[u8] {
        match self {
            Named::Piece(piece) => piece.as_slice(),
            Named::Copy(bytes) => bytes,
            Named::String(text) => text.as_slice().expect("it was joined"),
        }
    }

    fn into_reply(self) -> Reply {
        Reply::Bulk(match self {
            Named::Piece(piece) => piece.to_bytes(),
            Named::Copy(bytes) => bytes,
            Named::String(_) => Bytes::copy_from_slice(self.as_slice()),
        })
    }
}

fn value_of<'a>(state: &'a ShardState, key: &[u8]) -> Option<Cow<'a, Value>> {
    state.get(key).map(|item| item.value.open())
}

fn elements(value: Option<&Value>) -> Result<Vec<Piece<'_>>, Reply> {
    Ok(match value {
        None => Vec::new(),
        Some(Value::List(list)) => list.iter().collect(),
        Some(Value::Set(set)) => set.iter().collect(),
        Some(Value::SortedSet(sorted)) => sorted.iter().map(|ranked| ranked.name).collect(),
        Some(Value::String(_) | Value::Hash(_) | Value::Stream(_) | Value::Document(_)) => {
            return Err(Reply::wrong_type());
        }
    })
}

/// The length of the value that a pattern names, for each element.
fn named_lengths(state: &ShardState, key: &[u8], pattern: &[u8]) -> Vec<u64> {
    let length = |element| Named::by(state, key, pattern, element).map_or(0, |value| value.len() as u64);
    let value = value_of(state, key);
    let all = elements(value.as_deref()).unwrap_or_default();
    all.into_iter().map(length).collect()
}

/// The bytes of the values by which `BY` sorts.
pub(crate) fn weight_bytes(state: &ShardState, key: &[u8], query: &SortQuery) -> u64 {
    let by = query.by.as_ref().filter(|pattern| pattern.contains(&b'*'));
    by.map_or(0, |pattern| named_lengths(state, key, pattern).iter().sum())
}

/// The bytes of the values that `GET` fetches, at most.
pub(crate) fn fetched_bytes(state: &ShardState, key: &[u8], query: &SortQuery) -> u64 {
    let len = elements(value_of(state, key).as_deref()).map_or(0, |all| all.len());
    let visited = len.saturating_mul(1 + query.get.len());
    if check_combination_size(&[visited], SetOperation::Union).is_err() {
        return 0; // the command is rejected before it fetches anything
    }
    let most = u64::try_from(query.count).unwrap_or(u64::MAX);
    let fetched = |pattern: &Bytes| {
        let lengths = named_lengths(state, key, pattern);
        lengths.iter().max().map_or(0, |longest| longest.saturating_mul(most).min(lengths.iter().sum()))
    };
    query.get.iter().map(fetched).sum()
}

fn sorted<'a>(
    state: &'a ShardState,
    key: &[u8],
    value: Option<&'a Value>,
    query: &SortQuery,
    stores: bool,
) -> Result<Vec<Piece<'a>>, Reply> {
    let mut all = elements(value)?;
    check_combination_size(&[all.len().saturating_mul(1 + query.get.len())], SetOperation::Union)?;
    let is_set = matches!(value, Some(Value::Set(_)));
    let by = query.by.as_deref();
    let keeps_order = by.is_some_and(|pattern| !pattern.contains(&b'*'));
    // The stored result must not depend on a set's internal order.
    let (by, as_text) = if keeps_order && is_set && stores { (None, true) } else { (by, query.as_text) };
    if keeps_order && !(is_set && stores) {
        if query.descending && !is_set {
            all.reverse();
        }
    } else {
        let mut copied_bytes = 0;
        let weight = |element: Piece<'a>| {
            let value = match by {
                Some(pattern) => Named::by(state, key, pattern, element),
                None => Some(Named::Piece(element)),
            };
            let value = value.map(|value| value.joined(&mut copied_bytes)).transpose()?;
            if as_text {
                return Ok((Weight::Text(value), element));
            }
            let text = value.as_ref().map_or(Some("0"), |value| std::str::from_utf8(value.as_slice()).ok());
            let number = text.and_then(|text| text.trim_start().parse::<f64>().ok());
            let number = number
                .filter(|number| !number.is_nan())
                .ok_or_else(|| Reply::error("ERR One or more scores can't be converted into double"))?;
            Ok((Weight::Number(number), element))
        };
        let mut weighed = all.into_iter().map(weight).collect::<Result<Vec<_>, Reply>>()?;
        weighed.sort_by(|(one, first), (other, second)| {
            let order = compare(one, other).then_with(|| first.cmp(second));
            if query.descending { order.reverse() } else { order }
        });
        all = weighed.into_iter().map(|(_, element)| element).collect();
    }
    let skipped = usize::try_from(query.offset).unwrap_or(0);
    let most = usize::try_from(query.count).unwrap_or(usize::MAX);
    Ok(all.into_iter().skip(skipped).take(most).collect())
}

/// The values to return: the elements themselves, or those that the GET patterns name.
fn shown<'a>(
    state: &'a ShardState,
    key: &'a [u8],
    query: &'a SortQuery,
    elements: Vec<Piece<'a>>,
) -> Result<Vec<Option<Named<'a>>>, Reply> {
    let all = elements.into_iter().flat_map(move |element| {
        let itself = query.get.is_empty().then_some(Some(Named::Piece(element)));
        itself.into_iter().chain(query.get.iter().map(move |pattern| Named::by(state, key, pattern, element)))
    });
    let mut copied_bytes = 0;
    all.map(|value| value.map(|value| value.joined(&mut copied_bytes)).transpose()).collect()
}

pub(crate) fn answer(state: &ShardState, key: &[u8], query: &SortQuery) -> Result<Reply, Reply> {
    let value = value_of(state, key);
    let shown = shown(state, key, query, sorted(state, key, value.as_deref(), query, false)?)?;
    bounded(shown.into_iter().map(|value| value.map_or(Reply::Nil, Named::into_reply))).map(Reply::Array)
}

pub(crate) fn store_sorted(
    state: &mut Writer<'_>,
    to: &[u8],
    from: &[u8],
    query: &SortQuery,
    event: Event,
) -> Result<Reply, Reply> {
    let value = value_of(state, from);
    let mut list = List::default();
    let shown = shown(state, from, query, sorted(state, from, value.as_deref(), query, true)?)?;
    list.push_all(
        ListEnd::Back,
        shown.iter().map(|value| value.as_ref().map_or(&[][..], Named::as_slice).into()),
    );
    let len = list.len();
    Ok(store(state, to, list, len, event))
}
