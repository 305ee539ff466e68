//! Commands on lists: both ends, indexes, and searches.

pub(crate) mod cost;
pub(crate) mod footprint;

use crate::collection::{bounded, bounded_pops, bulk, count, either, look};
use crate::replay_cost::of_search;
use crate::report::Event;
use crate::writer::Writer;
use bytes::Bytes;
use proto::ops::{End, ListRead, ListWrite};
use proto::values::database::plain;
use proto::values::reply::Reply;
use std::ops::Range;
use storage::state::{List, ListEnd, Piece, ShardState};

const TRIM: Event = Event::list("ltrim");

pub(crate) fn apply(state: &mut Writer<'_>, write: &ListWrite) -> Reply {
    either(match write {
        ListWrite::Push { key, values, end, only_if_present } => {
            push(state, key, values, *end, *only_if_present)
        }
        ListWrite::Pop { key, end, count } => pop(state, key, *end, *count),
        ListWrite::MultiPop { keys, end, count } => multi_pop(state, keys, *end, *count),
        ListWrite::PopFirst { keys, end } => multi_pop(state, keys, *end, 1).map(flat),
        ListWrite::Set { key, index, value } => set(state, key, *index, value),
        ListWrite::Remove { key, count, value } => remove(state, key, *count, value),
        ListWrite::Trim { key, start, stop } => trim(state, key, *start, *stop),
        ListWrite::Insert { key, before, pivot, value } => insert(state, key, *before, pivot, value),
        ListWrite::Move { from, to, from_end, to_end } => move_element(state, from, to, *from_end, *to_end),
    })
}

pub(crate) fn read(state: &ShardState, read: &ListRead) -> Reply {
    either(answer(state, read))
}

fn answer(state: &ShardState, read: &ListRead) -> Result<Reply, Reply> {
    match read {
        ListRead::Range { key, start, stop } => {
            let Some(list) = look::<List>(state, key)? else { return Ok(Reply::Array(Vec::new())) };
            bounded(list.range(between(*start, *stop, list.len())).map(bulk)).map(Reply::Array)
        }
        ListRead::Len { key } => Ok(count(look::<List>(state, key)?.map_or(0, |list| list.len()))),
        ListRead::Index { key, index } => {
            let Some(list) = look::<List>(state, key)? else { return Ok(Reply::Nil) };
            Ok(at(*index, list.len()).and_then(|index| list.get(index)).map_or(Reply::Nil, bulk))
        }
        ListRead::Position { key, value, rank, count: wanted, max_len } => {
            let Some(list) = look::<List>(state, key)? else {
                return Ok(if wanted.is_some() { Reply::Array(Vec::new()) } else { Reply::Nil });
            };
            positions(&list, value, *rank, *wanted, *max_len)
        }
    }
}

/// The length of a list; 0 for anything else.
pub(crate) fn len(state: &ShardState, key: &[u8]) -> usize {
    look::<List>(state, key).ok().flatten().map_or(0, |list| list.len())
}

/// `[key, [element]]` as `[key, element]`.
fn flat(popped: Reply) -> Reply {
    let Reply::Array(mut parts) = popped else { return popped };
    let Some(Reply::Array(elements)) = parts.pop() else { return Reply::NilArray };
    parts.extend(elements);
    Reply::Array(parts)
}

/// If a trim cuts off more elements than this, their memory is freed later.
const FREED_AT_ONCE: usize = 1_024;

/// The indexes between two, both included. Negative ones count from the end.
pub(crate) fn between(start: i64, stop: i64, len: usize) -> Range<usize> {
    let len = i64::try_from(len).expect("a length fits in i64");
    let from_front = |index: i64| if index < 0 { index.saturating_add(len).max(0) } else { index };
    let start = from_front(start);
    // A stop before the front selects nothing, and not the first element.
    let stop = if stop < 0 { stop.saturating_add(len) } else { stop.min(len - 1) };
    if start > stop || start >= len { 0..0 } else { start as usize..stop as usize + 1 }
}

/// The index of a present element. A negative one counts from the end.
fn at(index: i64, len: usize) -> Option<usize> {
    let len = i64::try_from(len).expect("a length fits in i64");
    let index = if index < 0 { index.checked_add(len)? } else { index };
    (0..len).contains(&index).then_some(index as usize)
}

fn end_of(end: End) -> ListEnd {
    match end {
        End::Left => ListEnd::Front,
        End::Right => ListEnd::Back,
    }
}

fn push_event(end: End) -> Event {
    Event::list(if end == End::Left { "lpush" } else { "rpush" })
}

fn pop_event(end: End) -> Event {
    Event::list(if end == End::Left { "lpop" } else { "rpop" })
}

fn push(
    state: &mut Writer<'_>,
    key: &[u8],
    values: &[Bytes],
    end: End,
    only_if_present: bool,
) -> Result<Reply, Reply> {
    if look::<List>(state, key)?.is_none() && only_if_present {
        return Ok(Reply::Int(0));
    }
    Ok(count(state.edit(key, &[push_event(end)], |list: &mut List| {
        list.push_all(end_of(end), values.iter().map(Piece::from));
        (list.len(), true)
    })))
}

/// The elements at an end, in the order in which they are popped.
fn ahead(list: &List, end: End, wanted: u64) -> Result<Vec<Reply>, Reply> {
    let wanted = usize::try_from(wanted).unwrap_or(usize::MAX).min(list.len());
    match end {
        End::Left => bounded_pops(list.range(0..wanted).map(bulk)),
        End::Right => bounded_pops(list.range(list.len() - wanted..list.len()).rev().map(bulk)),
    }
}

fn take(state: &mut Writer<'_>, key: &[u8], end: End, taken: usize, len: usize) {
    if taken == len {
        state.remove_elements(key, pop_event(end));
        return;
    }
    if taken > 0 {
        state.edit(key, &[pop_event(end)], |list: &mut List| {
            list.pop(end_of(end), taken);
            ((), true)
        });
    }
}

fn pop(state: &mut Writer<'_>, key: &[u8], end: End, wanted: Option<u64>) -> Result<Reply, Reply> {
    let Some(list) = look::<List>(state, key)? else {
        return Ok(if wanted.is_some() { Reply::NilArray } else { Reply::Nil });
    };
    let mut popped = ahead(&list, end, wanted.unwrap_or(1))?;
    let len = list.len();
    take(state, key, end, popped.len(), len);
    Ok(if wanted.is_some() { Reply::Array(popped) } else { popped.remove(0) })
}

fn multi_pop(state: &mut Writer<'_>, keys: &[Bytes], end: End, wanted: u64) -> Result<Reply, Reply> {
    for key in keys {
        let Some(list) = look::<List>(state, key)? else { continue };
        let popped = ahead(&list, end, wanted)?;
        let len = list.len();
        take(state, key, end, popped.len(), len);
        return Ok(Reply::Array(vec![Reply::Bulk(key.slice_ref(plain(key))), Reply::Array(popped)]));
    }
    Ok(Reply::NilArray)
}

fn set(state: &mut Writer<'_>, key: &[u8], index: i64, value: &[u8]) -> Result<Reply, Reply> {
    let list = look::<List>(state, key)?.ok_or_else(|| Reply::error("ERR no such key"))?;
    let index = at(index, list.len()).ok_or_else(|| Reply::error("ERR index out of range"))?;
    state.edit(key, &[Event::list("lset")], |list: &mut List| (list.set(index, value), true));
    Ok(Reply::OK)
}

fn remove(state: &mut Writer<'_>, key: &[u8], wanted: i64, value: &[u8]) -> Result<Reply, Reply> {
    let Some(list) = look::<List>(state, key)? else { return Ok(Reply::Int(0)) };
    let most = match wanted {
        0 => usize::MAX,
        wanted => usize::try_from(wanted.unsigned_abs()).unwrap_or(usize::MAX),
    };
    let is_it = |(_, element): &(usize, Piece<'_>)| element.as_slice() == value;
    let found: Vec<usize> = if wanted < 0 {
        let mut found: Vec<usize> =
            list.iter().enumerate().rev().filter(is_it).take(most).map(|(index, _)| index).collect();
        found.reverse();
        found
    } else {
        list.iter().enumerate().filter(is_it).take(most).map(|(index, _)| index).collect()
    };
    let visited = match (found.first(), found.last()) {
        (Some(first), _) if found.len() == most && wanted < 0 => list.len() - first,
        (_, Some(last)) if found.len() == most => last + 1,
        _ => list.len(),
    };
    state.charge(of_search(visited));
    if !found.is_empty() {
        state.edit(key, &[Event::list("lrem")], |list: &mut List| (list.remove_all(&found), true));
    }
    Ok(count(found.len()))
}

fn trim(state: &mut Writer<'_>, key: &[u8], start: i64, stop: i64) -> Result<Reply, Reply> {
    let Some(list) = look::<List>(state, key)? else { return Ok(Reply::OK) };
    let kept = between(start, stop, list.len());
    if kept.is_empty() {
        state.remove_elements(key, TRIM);
    } else if kept == (0..list.len()) {
        state.touch(key, TRIM);
    } else {
        if list.len() - kept.len() > FREED_AT_ONCE {
            state.keep_until_freed(key);
        }
        state.edit(key, &[TRIM], |list: &mut List| (list.retain(kept), true));
    }
    Ok(Reply::OK)
}

fn insert(
    state: &mut Writer<'_>,
    key: &[u8],
    before: bool,
    pivot: &[u8],
    value: &[u8],
) -> Result<Reply, Reply> {
    let Some(list) = look::<List>(state, key)? else { return Ok(Reply::Int(0)) };
    let found = list.iter().position(|element| element.as_slice() == pivot);
    let visited = found.unwrap_or(list.len());
    state.charge(of_search(visited));
    let Some(index) = found else { return Ok(Reply::Int(-1)) };
    let index = if before { index } else { index + 1 };
    Ok(count(state.edit(key, &[Event::list("linsert")], |list: &mut List| {
        list.insert(index, value);
        (list.len(), true)
    })))
}

fn move_element(
    state: &mut Writer<'_>,
    from: &[u8],
    to: &[u8],
    from_end: End,
    to_end: End,
) -> Result<Reply, Reply> {
    let Some(source) = look::<List>(state, from)? else { return Ok(Reply::Nil) };
    look::<List>(state, to)?;
    let index = if from_end == End::Left { 0 } else { source.len() - 1 };
    let element = source.get(index).expect("no list is empty").to_blob();
    let push = |list: &mut List| (list.push(end_of(to_end), element.clone()), true);
    let pop = |list: &mut List| (list.pop(end_of(from_end), 1), true);
    if from == to {
        // This is one step, so that a list of one element does not vanish in between and lose its
        // expiry.
        state.edit(from, &[push_event(to_end)], |list: &mut List| {
            pop(list);
            push(list)
        });
        state.mention(from, pop_event(from_end));
    } else {
        state.edit(to, &[push_event(to_end)], push);
        state.edit(from, &[pop_event(from_end)], pop);
    }
    Ok(bulk(&element))
}

fn positions(
    list: &List,
    value: &[u8],
    rank: i64,
    wanted: Option<u64>,
    max_len: u64,
) -> Result<Reply, Reply> {
    let looked_at = match max_len {
        0 => usize::MAX,
        most => usize::try_from(most).unwrap_or(usize::MAX),
    };
    let most = match wanted {
        None => 1,
        Some(0) => usize::MAX,
        Some(wanted) => usize::try_from(wanted).unwrap_or(usize::MAX),
    };
    let passed = usize::try_from(rank.unsigned_abs().saturating_sub(1)).unwrap_or(usize::MAX);
    let is_it = |(_, element): &(usize, Piece<'_>)| element.as_slice() == value;
    let found = if rank > 0 {
        let all = list.iter().enumerate().take(looked_at).filter(is_it);
        bounded(all.skip(passed).take(most).map(|(index, _)| count(index)))
    } else {
        let all = list.iter().enumerate().rev().take(looked_at).filter(is_it);
        bounded(all.skip(passed).take(most).map(|(index, _)| count(index)))
    }?;
    Ok(match wanted {
        Some(_) => Reply::Array(found),
        None => found.into_iter().next().unwrap_or(Reply::Nil),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indices_count_from_both_ends() {
        for (start, stop, expected) in [
            (0, -1, 0..5),
            (1, 3, 1..4),
            (-3, -2, 2..4),
            (-100, 100, 0..5),
            (3, 1, 0..0),
            (5, 9, 0..0),
            (0, -6, 0..0),
            (-100, -5, 0..1),
            (i64::MIN, i64::MAX, 0..5),
            (i64::MAX, i64::MIN, 0..0),
        ] {
            assert_eq!(between(start, stop, 5), expected, "{start} {stop}");
        }
        assert_eq!(between(0, -1, 0), 0..0);
        assert_eq!(
            (at(-5, 5), at(-6, 5), at(4, 5), at(5, 5), at(i64::MIN, 5)),
            (Some(0), None, Some(4), None, None)
        );
    }
}
