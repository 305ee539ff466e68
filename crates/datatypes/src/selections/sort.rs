//! SORT, for lists, sets and sorted sets.
//!
//! BY and GET patterns can refer to other keys, which are looked up in the same state. If they may
//! be in other shards, the sequencer first copies them there ([`named_keys`]).

use crate::collection::{bounded, check_combination_size, store};
use crate::report::Event;
use crate::strings::content;
use crate::writer::Writer;
use bytes::Bytes;
use proto::database::Database;
use proto::limits::MAX_KEY_BYTES;
use proto::ops::{SetOperation, SortQuery};
use proto::reply::Reply;
use proto::slots::slot_of;
use std::cmp::Ordering;
use storage::state::{Blob, List, ListEnd, Piece, ShardState, Value};

/// The sort key of an element.
enum Weight<'a> {
    Number(f64),
    Text(Option<Piece<'a>>),
}

fn compare(one: &Weight<'_>, other: &Weight<'_>) -> Ordering {
    match (one, other) {
        (Weight::Number(one), Weight::Number(other)) => one.total_cmp(other),
        (Weight::Text(one), Weight::Text(other)) => one.cmp(other),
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
    let mut all = elements(state, key).unwrap_or_default();
    if check_combination_size(&[all.len().saturating_mul(1 + query.get.len())], SetOperation::Union).is_err()
    {
        all.clear();
    }
    let of_element = move |element: Piece<'a>| {
        query.by.iter().chain(&query.get).filter_map(move |pattern| lookup(key, pattern, element.as_slice()))
    };
    let can_exist =
        move |name: &Bytes| name.len() <= MAX_KEY_BYTES && Database::of(name) == Database::of(key);
    all.into_iter().flat_map(of_element).map(|(name, _)| name).filter(can_exist)
}

/// The value that a pattern names for an element: a string, or a field of a hash.
fn named<'a>(state: &'a ShardState, of: &[u8], pattern: &[u8], element: Piece<'a>) -> Option<Piece<'a>> {
    if pattern == b"#" {
        return Some(element);
    }
    let is_here = |key: &Bytes| Database::of(key) == Database::of(of) && state.covers(slot_of(key));
    let (key, field) = lookup(of, pattern, element.as_slice()).filter(|(key, _)| is_here(key))?;
    let item = state.get(&key)?;
    match (&item.value, field) {
        (Value::Hash(hash), Some(field)) => hash.get(field),
        (Value::String(_), None) => Some(content(item).into()),
        _ => None,
    }
}

fn elements<'a>(state: &'a ShardState, key: &[u8]) -> Result<Vec<Piece<'a>>, Reply> {
    let Some(item) = state.get(key) else { return Ok(Vec::new()) };
    Ok(match &item.value {
        Value::List(list) => list.iter().collect(),
        Value::Set(set) => set.iter().collect(),
        Value::SortedSet(sorted) => sorted.iter().map(|ranked| ranked.name).collect(),
        Value::String(_) | Value::Hash(_) | Value::Stream(_) => return Err(Reply::wrong_type()),
    })
}

/// The length of the value that a pattern names, for each element.
fn named_lengths(state: &ShardState, key: &[u8], pattern: &[u8]) -> Vec<u64> {
    let length =
        |element: Piece<'_>| named(state, key, pattern, element).map_or(0, |value| value.as_slice().len());
    elements(state, key).unwrap_or_default().into_iter().map(|element| length(element) as u64).collect()
}

/// The bytes of the values by which `BY` sorts.
pub(crate) fn weight_bytes(state: &ShardState, key: &[u8], query: &SortQuery) -> u64 {
    let by = query.by.as_ref().filter(|pattern| pattern.contains(&b'*'));
    by.map_or(0, |pattern| named_lengths(state, key, pattern).iter().sum())
}

/// The bytes of the values that `GET` fetches, at most.
pub(crate) fn fetched_bytes(state: &ShardState, key: &[u8], query: &SortQuery) -> u64 {
    let visited = elements(state, key).map_or(0, |all| all.len()).saturating_mul(1 + query.get.len());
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
    query: &SortQuery,
    stores: bool,
) -> Result<Vec<Piece<'a>>, Reply> {
    let mut all = elements(state, key)?;
    check_combination_size(&[all.len().saturating_mul(1 + query.get.len())], SetOperation::Union)?;
    let is_set = state.get(key).is_some_and(|item| matches!(item.value, Value::Set(_)));
    let by = query.by.as_deref();
    let keeps_order = by.is_some_and(|pattern| !pattern.contains(&b'*'));
    // The stored result must not depend on a set's internal order.
    let (by, as_text) = if keeps_order && is_set && stores { (None, true) } else { (by, query.as_text) };
    if keeps_order && !(is_set && stores) {
        if query.descending && !is_set {
            all.reverse();
        }
    } else {
        let weight = |element: Piece<'a>| {
            let value = match by {
                Some(pattern) => named(state, key, pattern, element),
                None => Some(element),
            };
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
) -> impl Iterator<Item = Option<Bytes>> + 'a {
    elements.into_iter().flat_map(move |element| {
        let itself = query.get.is_empty().then(|| Some(element.to_bytes()));
        let get = move |pattern: &Bytes| named(state, key, pattern, element).map(Piece::to_bytes);
        itself.into_iter().chain(query.get.iter().map(get))
    })
}

pub(crate) fn answer(state: &ShardState, key: &[u8], query: &SortQuery) -> Result<Reply, Reply> {
    let elements = sorted(state, key, query, false)?;
    let shown = shown(state, key, query, elements).map(|value| value.map_or(Reply::Nil, Reply::Bulk));
    bounded(shown).map(Reply::Array)
}

pub(crate) fn store_sorted(
    state: &mut Writer<'_>,
    (to, from): (&[u8], &[u8]),
    query: &SortQuery,
    event: Event,
) -> Result<Reply, Reply> {
    let elements = sorted(state, from, query, true)?;
    let mut list = List::default();
    for value in shown(state, from, query, elements) {
        list.push(ListEnd::Back, Blob::from(&value.unwrap_or_default()[..]));
    }
    let len = list.len();
    Ok(store(state, to, list, len, event))
}
