//! Helpers for collection commands: lookup, storing a result, and reply size limits.
//!
//! Invariants:
//! * A change is made in place (`Writer::edit`), so its cost does not grow with the
//!   collection.
//! * No key holds an empty collection.
//! * A reply larger than `MAX_COLLECTION_REPLY_BYTES` is an error. For a pop the limit is
//!   `MAX_POPPED_BYTES`, and it is checked before anything is removed.

use crate::limits::{MAX_COMBINED_ELEMENTS, MAX_SCAN_BYTES};
use crate::report::Event;
use crate::writer::Writer;
use proto::limits::{MAX_COLLECTION_REPLY_BYTES, MAX_POPPED_BYTES};
use proto::ops::{ElementScan, SetOperation};
use proto::scaling::Limit;
use proto::values::glob::Pattern;
use proto::values::reply::Reply;
use std::borrow::Cow;
use storage::state::{Collection, Item, ItemRef, Piece, ShardState, Stream};

/// The most answers for which room is reserved in advance. Their number may be a client's count.
const MAX_RESERVED_ANSWERS: usize = 1_024;

/// The collection of a key; `None` if the key is absent, and an error if it holds something else.
pub(crate) fn look<'a, C: Collection + 'a>(
    state: &'a ShardState,
    key: &[u8],
) -> Result<Option<Cow<'a, C>>, Reply> {
    match state.get(key) {
        None => Ok(None),
        Some(item) => item.value.collection().map(Some).ok_or_else(Reply::wrong_type),
    }
}

/// Like [`look`], for a stream, which is never copied out of a page.
pub(crate) fn borrow<'a>(state: &'a ShardState, key: &[u8]) -> Result<Option<&'a Stream>, Reply> {
    let collection = |item: ItemRef<'a>| item.value.outside_page().and_then(Stream::of);
    state.get(key).map(|item| collection(item).ok_or_else(Reply::wrong_type)).transpose()
}

/// The number of elements of a key's collection; 0 if it holds none.
pub(crate) fn elements_of(state: &ShardState, key: &[u8]) -> usize {
    state.get(key).map_or(0, |item| item.value.elements())
}

/// The approximate memory use of a key; 0 if it is absent.
pub(crate) fn bytes_of(state: &ShardState, key: &[u8]) -> u64 {
    state.bytes_of(key).unwrap_or(0)
}

/// Like `bytes_of`, but a string counts with its chunks of zeros.
pub(crate) fn expanded_bytes_of(state: &ShardState, key: &[u8]) -> u64 {
    let len = state.get(key).and_then(|item| item.value.text()).map_or(0, |text| text.len());
    bytes_of(state, key).max(len as u64)
}

/// References to the result of [`look_all`].
pub(crate) fn references<'a, C: Collection>(all: &'a [Option<Cow<'_, C>>]) -> Vec<Option<&'a C>> {
    all.iter().map(Option::as_deref).collect()
}

/// The collections of several keys; `None` for those that are absent.
pub(crate) fn look_all<'a, C: Collection + 'a>(
    state: &'a ShardState,
    keys: &[bytes::Bytes],
) -> Result<Vec<Option<Cow<'a, C>>>, Reply> {
    keys.iter().map(|key| look(state, key)).collect()
}

/// Stores a collection in place of whatever the key holds, expiry included. An empty one deletes
/// the key. Returns the number of elements as a reply.
pub(crate) fn store<C: Collection>(
    state: &mut Writer<'_>,
    key: &[u8],
    collection: C,
    len: usize,
    event: Event,
) -> Reply {
    if len == 0 {
        state.remove(key, Event::DEL);
    } else {
        state.put(key, Item::new(collection.into_value(), state.ts(), None), &[event]);
    }
    count(len)
}

pub(crate) fn count(count: usize) -> Reply {
    Reply::Int(i64::try_from(count).expect("a count fits in i64"))
}

pub(crate) fn bulk<'a>(content: impl Into<Piece<'a>>) -> Reply {
    Reply::Bulk(content.into().to_bytes())
}

/// The elements in these replies.
pub(crate) fn names_in<'a>(replies: impl Iterator<Item = &'a Reply>) -> Vec<bytes::Bytes> {
    replies
        .filter_map(|reply| if let Reply::Bulk(name) = reply { Some(name.clone()) } else { None })
        .collect()
}

pub(crate) fn too_large(limit: Limit, max_bytes: usize) -> Reply {
    limit.abort(format!(
        "ERR the answer would be larger than {max_bytes} bytes; ask for a part, with a range, a count or a scan"
    ))
}

/// Collects the answers, unless they weigh more than this together.
pub(crate) fn within<T>(
    answers: impl Iterator<Item = T>,
    weight_bytes: impl Fn(&T) -> usize,
    limit: Limit,
    max_bytes: usize,
) -> Result<Vec<T>, Reply> {
    let max_bytes = limit.of(max_bytes);
    let expected = answers.size_hint().0.min(MAX_RESERVED_ANSWERS);
    let mut all = Vec::with_capacity(expected);
    let mut bytes = 0;
    for answer in answers {
        bytes += weight_bytes(&answer);
        if bytes > max_bytes {
            return Err(too_large(limit, max_bytes));
        }
        all.push(answer);
    }
    Ok(all)
}

pub(crate) fn weight_of_pair(pair: &(Reply, Reply)) -> usize {
    let (first, second) = pair;
    first.weight_bytes() + second.weight_bytes()
}

/// Collects the replies, unless they are too large together.
pub(crate) fn bounded(replies: impl Iterator<Item = Reply>) -> Result<Vec<Reply>, Reply> {
    within(replies, Reply::weight_bytes, Limit::CollectionReply, MAX_COLLECTION_REPLY_BYTES)
}

/// Collects pairs of replies, unless they are too large together.
pub(crate) fn bounded_pairs(
    pairs: impl Iterator<Item = (Reply, Reply)>,
) -> Result<Vec<(Reply, Reply)>, Reply> {
    within(pairs, weight_of_pair, Limit::CollectionReply, MAX_COLLECTION_REPLY_BYTES)
}

/// Collects popped elements, unless they are too large together. Replies to writes are replicated
/// state and are included in snapshots.
pub(crate) fn bounded_pops(replies: impl Iterator<Item = Reply>) -> Result<Vec<Reply>, Reply> {
    within(replies, Reply::weight_bytes, Limit::Popped, MAX_POPPED_BYTES)
}

/// Collects pairs of popped elements, unless they are too large together.
pub(crate) fn bounded_popped_pairs(
    pairs: impl Iterator<Item = (Reply, Reply)>,
) -> Result<Vec<(Reply, Reply)>, Reply> {
    within(pairs, weight_of_pair, Limit::Popped, MAX_POPPED_BYTES)
}

/// Rejects a pop of so many elements that the reply must exceed the limit, without reading them.
pub(crate) fn check_pop_size(elements: usize) -> Result<(), Reply> {
    let least_bytes = elements.saturating_mul(Reply::Nil.weight_bytes());
    if least_bytes > MAX_POPPED_BYTES { Err(too_large(Limit::Popped, MAX_POPPED_BYTES)) } else { Ok(()) }
}

/// Rejects a combination of collections of these sizes if it would take too long. The result
/// depends only on the state, so it is the same on every replica.
pub(crate) fn check_combination_size(sizes: &[usize], operation: SetOperation) -> Result<(), Reply> {
    let smallest = sizes.iter().copied().min().unwrap_or(0);
    let first = sizes.first().copied().unwrap_or(0);
    let elements = match operation {
        SetOperation::Union => sizes.iter().fold(0usize, |sum, size| sum.saturating_add(*size)),
        SetOperation::Intersection => smallest.saturating_mul(sizes.len()),
        SetOperation::Difference => first.saturating_mul(sizes.len()),
    };
    if elements <= Limit::Combined.of(MAX_COMBINED_ELEMENTS) {
        return Ok(());
    }
    Err(Limit::Combined.abort(format!(
        "ERR this would look at {elements} elements, and one command may at {MAX_COMBINED_ELEMENTS}; combine fewer or smaller ones, or scan them"
    )))
}

/// One step of SSCAN, HSCAN or ZSCAN: `[next cursor, [what each element shows…]]`. Elements that
/// would make the step too long are left for the next one. `step` gets the position, the count and
/// the most bytes, and returns `None` if the key is absent. A scan that begins returns `whole`
/// instead, if there is one.
pub(crate) fn scan<'a, E>(
    scan: &ElementScan,
    max_reply_bytes: usize,
    whole: impl FnOnce() -> Option<Vec<E>>,
    step: impl FnOnce(u64, usize, usize) -> Option<(Vec<E>, Option<u64>)>,
    name: impl Fn(&E) -> Piece<'a>,
    show: impl Fn(E) -> Vec<Reply>,
) -> Result<Reply, Reply> {
    let pattern = scan.pattern.as_deref().map(Pattern::new);
    let max_bytes = MAX_SCAN_BYTES / pattern.as_ref().map_or(1, Pattern::steps);
    let whole = if scan.cursor == 0 { whole().map(|all| (all, None)) } else { None };
    let (found, next) =
        whole.or_else(|| step(scan.cursor, scan.count.max(1) as usize, max_bytes)).unwrap_or_default();
    let matching = found
        .into_iter()
        .filter(|element| pattern.as_ref().is_none_or(|pattern| pattern.matches(name(element).as_slice())));
    let shown =
        within(matching.flat_map(show), Reply::weight_bytes, Limit::CollectionReply, max_reply_bytes)?;
    Ok(Reply::Array(vec![Reply::bulk(next.unwrap_or(0).to_string()), Reply::Array(shown)]))
}

/// The reply in either case: an error is a reply too.
pub(crate) fn either(result: Result<Reply, Reply>) -> Reply {
    result.unwrap_or_else(|error| error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_million_elements_are_combined_and_no_more() {
        let half = MAX_COMBINED_ELEMENTS / 2;
        assert_eq!(check_combination_size(&[half, half], SetOperation::Union), Ok(()));
        assert!(check_combination_size(&[half, half, 1], SetOperation::Union).is_err());
        // Repeated keys count each time.
        assert!(check_combination_size(&[20; 65_536], SetOperation::Union).is_err());
        assert!(check_combination_size(&[usize::MAX, usize::MAX], SetOperation::Union).is_err());
        assert_eq!(check_combination_size(&[10 * half, 3], SetOperation::Intersection), Ok(()));
        assert!(check_combination_size(&[half, half, half], SetOperation::Intersection).is_err());
        assert_eq!(check_combination_size(&[3, 10 * half], SetOperation::Difference), Ok(()));
        assert!(check_combination_size(&[10 * half, 3], SetOperation::Difference).is_err());
        assert_eq!(check_combination_size(&[], SetOperation::Union), Ok(()));
    }

    #[test]
    fn a_pop_whose_reply_exceeds_the_limit_is_rejected() {
        assert_eq!(check_pop_size(1), Ok(()));
        assert!(check_pop_size(usize::MAX).is_err());
        let element = || Reply::bulk(vec![b'x'; 1024 * 1024]);
        assert!(bounded_pops(std::iter::repeat_with(element).take(8)).is_ok());
        assert!(bounded_pops(std::iter::repeat_with(element).take(10)).is_err());
    }
}
