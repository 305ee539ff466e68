//! Commands on sorted sets: scores, ranks, ranges and pops. Combinations of several are in
//! `unions`.

pub(crate) mod cost;
pub(crate) mod footprint;
pub mod unions;

use crate::collection::{
    bounded, bounded_pairs, bounded_popped_pairs, bulk, count, either, look, names_in, scan, store,
};
use crate::compact;
use crate::lists::between;
use crate::random::SeededRandom;
use crate::report::{Event, Transfer};
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::ops::{
    AddOptions, ElementScan, NameBound, Range, RangeQuery, ScoreEnd, SetOperation, SortedSetRead,
    SortedSetWrite,
};
use proto::values::database::plain;
use proto::values::reply::Reply;
use proto::values::score::Score;
use std::ops;
use storage::state::{Ranked, ShardState, SortedSet};
use unions::{combined, intersection_size};

const STORE_RANGE: Event = Event::sorted_set("zrangestore");

pub(crate) fn apply(state: &mut Writer<'_>, write: &SortedSetWrite) -> Reply {
    either(match write {
        SortedSetWrite::Add { key, options, members } => add(state, key, *options, members),
        SortedSetWrite::Remove { key, members } => remove(state, key, members),
        SortedSetWrite::RemoveRange { key, range } => remove_range(state, key, range),
        SortedSetWrite::Pop { key, end, count } => pop(state, key, *end, *count),
        SortedSetWrite::MultiPop { keys, end, count } => multi_pop(state, keys, *end, *count),
        SortedSetWrite::PopFirst { keys, end } => pop_first(state, keys, *end),
        SortedSetWrite::StoreRange { to, from, query } => store_range(state, to, from, query),
        SortedSetWrite::Store { to, combination } => combined(state, combination).map(|result| {
            let len = result.len();
            store(state, to, result, len, stored_event(combination.operation))
        }),
    })
}

fn stored_event(operation: SetOperation) -> Event {
    Event::sorted_set(match operation {
        SetOperation::Intersection => "zinterstore",
        SetOperation::Union => "zunionstore",
        SetOperation::Difference => "zdiffstore",
    })
}

/// The events of a write that stores a result.
pub(crate) fn transfer(write: &SortedSetWrite) -> Option<Transfer> {
    match write {
        SortedSetWrite::StoreRange { .. } => Some(Transfer::of_result(STORE_RANGE)),
        SortedSetWrite::Store { combination, .. } => {
            Some(Transfer::of_result(stored_event(combination.operation)))
        }
        SortedSetWrite::Add { .. }
        | SortedSetWrite::Remove { .. }
        | SortedSetWrite::RemoveRange { .. }
        | SortedSetWrite::Pop { .. }
        | SortedSetWrite::MultiPop { .. }
        | SortedSetWrite::PopFirst { .. } => None,
    }
}

pub(crate) fn read(state: &ShardState, read: &SortedSetRead) -> Reply {
    either(answer(state, read))
}

fn answer(state: &ShardState, read: &SortedSetRead) -> Result<Reply, Reply> {
    let of = |key: &Bytes| look::<SortedSet>(state, key);
    let score = |sorted: Option<&SortedSet>, member: &Bytes| {
        sorted.and_then(|sorted| sorted.score(member)).map_or(Reply::Nil, score_reply)
    };
    match read {
        SortedSetRead::Score { key, member } => Ok(score(of(key)?.as_deref(), member)),
        SortedSetRead::Scores { key, members } => {
            let sorted = of(key)?;
            Ok(Reply::Array(members.iter().map(|member| score(sorted.as_deref(), member)).collect()))
        }
        SortedSetRead::Card { key } => Ok(count(of(key)?.map_or(0, |sorted| sorted.len()))),
        SortedSetRead::Count { key, range } => {
            Ok(count(of(key)?.map_or(0, |sorted| places(&sorted, range, false).len())))
        }
        SortedSetRead::Range { key, query, with_scores } => {
            let Some(sorted) = of(key)? else { return Ok(Reply::Array(Vec::new())) };
            let selected = selected(&sorted, query);
            if *with_scores {
                bounded_pairs(selected.map(shown)).map(Reply::Pairs)
            } else {
                bounded(selected.map(|ranked| bulk(ranked.name))).map(Reply::Array)
            }
        }
        SortedSetRead::Rank { key, member, reverse, with_score } => {
            let sorted = of(key)?;
            let Some((sorted, rank)) =
                sorted.as_deref().and_then(|sorted| Some((sorted, sorted.rank(member)?)))
            else {
                return Ok(if *with_score { Reply::NilArray } else { Reply::Nil });
            };
            let rank = count(if *reverse { sorted.len() - 1 - rank } else { rank });
            let with = || Reply::Array(vec![rank.clone(), score(Some(sorted), member)]);
            Ok(if *with_score { with() } else { rank })
        }
        SortedSetRead::Scan { key, scan: step } | SortedSetRead::LegacyScan { key, scan: step } => {
            let is_legacy = matches!(read, SortedSetRead::LegacyScan { .. });
            scan_members(of(key)?.as_deref(), step, Some(shortest_text), is_legacy)
        }
        SortedSetRead::ScanNames { key, scan: step } => scan_members(of(key)?.as_deref(), step, None, false),
        SortedSetRead::LegacyLongScan { key, scan: step } => {
            scan_members(of(key)?.as_deref(), step, Some(|score| score.to_string()), true)
        }
        SortedSetRead::RandomMember { key, count: None, seed, .. } => {
            let sorted = of(key)?;
            let drawn =
                sorted.as_ref().and_then(|sorted| sorted.at(SeededRandom::new(*seed).below(sorted.len())));
            Ok(drawn.map_or(Reply::Nil, |ranked| bulk(ranked.name)))
        }
        SortedSetRead::RandomMember { key, count: Some(count), with_scores, seed } => {
            let Some(sorted) = of(key)? else { return Ok(Reply::Array(Vec::new())) };
            let indices = SeededRandom::new(*seed).indices(*count, sorted.len());
            let drawn = indices.filter_map(|index| sorted.at(index));
            if *with_scores {
                bounded_pairs(drawn.map(shown)).map(Reply::Pairs)
            } else {
                bounded(drawn.map(|ranked| bulk(ranked.name))).map(Reply::Array)
            }
        }
        SortedSetRead::Combine { combination, with_scores } => {
            let result = combined(state, combination)?;
            if *with_scores {
                bounded_pairs(result.iter().map(shown)).map(Reply::Pairs)
            } else {
                bounded(result.iter().map(|ranked| bulk(ranked.name))).map(Reply::Array)
            }
        }
        SortedSetRead::InterCard { keys, limit } => intersection_size(state, keys, *limit).map(count),
    }
}

/// A scan shows scores as text in both protocol versions. A legacy one never returns a set whole.
fn scan_members(
    sorted: Option<&SortedSet>,
    step: &ElementScan,
    score_text: Option<fn(Score) -> String>,
    is_legacy: bool,
) -> Result<Reply, Reply> {
    let whole =
        || sorted.filter(|it| !is_legacy && compact::fits_sorted_set(it)).map(|it| it.iter().collect());
    let members = |position, count, max_bytes| Some(sorted?.scan(position, count, max_bytes));
    scan(
        step,
        MAX_COLLECTION_REPLY_BYTES,
        whole,
        members,
        |member| member.name,
        |member| {
            let score = score_text.map(|text| Reply::bulk(text(member.score)));
            [bulk(member.name)].into_iter().chain(score).collect()
        },
    )
}

fn shortest_text(score: Score) -> String {
    proto::values::score::shortest_text(score.get())
}

fn score_reply(score: Score) -> Reply {
    Reply::Double(score.get())
}

fn shown(ranked: Ranked<'_>) -> (Reply, Reply) {
    (bulk(ranked.name), score_reply(ranked.score))
}

/// The indexes, in the order of scores, of the members in a range. With `reverse`, ranks count from
/// the highest score.
fn places(sorted: &SortedSet, range: &Range, reverse: bool) -> ops::Range<usize> {
    let len = sorted.len();
    let before = |is_before: &dyn Fn(Ranked<'_>) -> bool| sorted.partition_point(is_before);
    let (start, end) = match range {
        Range::Rank { start, stop } => {
            let places = between(*start, *stop, len);
            if reverse { (len - places.end, len - places.start) } else { (places.start, places.end) }
        }
        Range::Score { min, max } => (
            before(&|ranked| ranked.score < min.score || min.exclusive && ranked.score == min.score),
            before(&|ranked| ranked.score < max.score || !max.exclusive && ranked.score == max.score),
        ),
        // Members are sorted by score first. If all scores are equal, the names are sorted too, and
        // a binary search finds the range.
        //
        // If they are not, a binary search would depend on the shape of the tree, which differs
        // between replicas. So the range is the first run of names within the bounds, found by a
        // pass, as Redis does with small sets.
        Range::Name { min, max } => {
            let is_below = |ranked: Ranked<'_>| match min {
                NameBound::First => false,
                NameBound::Last => true,
                NameBound::Included(name) => ranked.name.as_slice() < &name[..],
                NameBound::Excluded(name) => ranked.name.as_slice() <= &name[..],
            };
            let is_within = |ranked: Ranked<'_>| match max {
                NameBound::First => false,
                NameBound::Last => true,
                NameBound::Included(name) => ranked.name.as_slice() <= &name[..],
                NameBound::Excluded(name) => ranked.name.as_slice() < &name[..],
            };
            if has_one_score(sorted) {
                (before(&is_below), before(&is_within))
            } else {
                let start = sorted.range(0..len).take_while(|ranked| is_below(*ranked)).count();
                (start, start + sorted.range(start..len).take_while(|ranked| is_within(*ranked)).count())
            }
        }
    };
    start..end.max(start)
}

fn has_one_score(sorted: &SortedSet) -> bool {
    let score_at = |index: usize| sorted.at(index).map(|ranked| ranked.score);
    score_at(0) == score_at(sorted.len().saturating_sub(1))
}

/// The most members that the search for a range of names passes. It is 0 for a binary search.
pub(crate) fn passed_len(state: &ShardState, key: &[u8]) -> usize {
    let sorted = look::<SortedSet>(state, key).ok().flatten();
    sorted.filter(|sorted| !has_one_score(sorted)).map_or(0, |sorted| sorted.len())
}

/// The members that a query selects, in its direction.
pub(crate) fn selected<'a>(
    sorted: &'a SortedSet,
    query: &RangeQuery,
) -> Box<dyn Iterator<Item = Ranked<'a>> + 'a> {
    let places = places(sorted, &query.range, query.reverse);
    // A negative offset selects nothing, as in Redis.
    let skipped = usize::try_from(query.offset).unwrap_or(usize::MAX).min(places.len());
    let left = places.len() - skipped;
    let taken = usize::try_from(query.count).unwrap_or(usize::MAX).min(left);
    if query.reverse {
        let end = places.end - skipped;
        Box::new(sorted.range(end - taken..end).rev())
    } else {
        let start = places.start + skipped;
        Box::new(sorted.range(start..start + taken))
    }
}

/// The most members that a query selects.
pub(crate) fn selected_len(state: &ShardState, key: &[u8], query: &RangeQuery) -> usize {
    let sorted = look::<SortedSet>(state, key).ok().flatten();
    let len = sorted.map_or(0, |sorted| places(&sorted, &query.range, query.reverse).len());
    usize::try_from(query.count).unwrap_or(usize::MAX).min(len)
}

/// The bytes of the names that a query selects, with `overhead` for each.
pub(crate) fn selected_bytes(state: &ShardState, key: &[u8], query: &RangeQuery, overhead: u64) -> u64 {
    let sorted = look::<SortedSet>(state, key).ok().flatten();
    let members = sorted.iter().flat_map(|sorted| selected(sorted, query));
    members.map(|ranked| ranked.name.as_slice().len() as u64 + overhead).sum()
}

/// The new score that ZADD gives a member, if any. `Err` if it would be NaN.
fn outcome(old: Option<Score>, given: Score, options: AddOptions) -> Result<Option<Score>, Reply> {
    let Some(old) = old else { return Ok((!options.xx).then_some(given)) };
    if options.nx {
        return Ok(None);
    }
    let new = if options.incr {
        Score::new(old.get() + given.get())
            .ok_or_else(|| Reply::error("ERR resulting score is not a number (NaN)"))?
    } else {
        given
    };
    let refused = options.gt && new <= old || options.lt && new >= old;
    Ok((!refused).then_some(new))
}

fn add(
    state: &mut Writer<'_>,
    key: &[u8],
    options: AddOptions,
    members: &[(Score, Bytes)],
) -> Result<Reply, Reply> {
    let known = look::<SortedSet>(state, key)?;
    if options.incr
        && let [(given, member)] = members
    {
        let old = known.as_ref().and_then(|sorted| sorted.score(member));
        let Some(new) = outcome(old, *given, options)? else { return Ok(Reply::Nil) };
        if old != Some(new) {
            state.edit(key, &[Event::sorted_set("zincr")], |sorted: &mut SortedSet| {
                (sorted.insert(member, new), true)
            });
        }
        return Ok(score_reply(new));
    }
    let changes = |sorted: &SortedSet, given: Score, member: &[u8]| {
        let old = sorted.score(member);
        outcome(old, given, options).ok().flatten().filter(|new| old != Some(*new))
    };
    // If no member changes, nothing is copied.
    let empty = SortedSet::default();
    if !members
        .iter()
        .any(|(given, member)| changes(known.as_deref().unwrap_or(&empty), *given, member).is_some())
    {
        return Ok(Reply::Int(0));
    }
    let (added, updated) = state.edit(key, &[Event::sorted_set("zadd")], |sorted: &mut SortedSet| {
        let mut added = 0;
        let mut updated = 0;
        for (given, member) in members {
            if let Some(new) = changes(sorted, *given, member) {
                match sorted.insert(member, new) {
                    None => added += 1,
                    Some(_) => updated += 1,
                }
            }
        }
        ((added, updated), true)
    });
    Ok(count(if options.ch { added + updated } else { added }))
}

fn remove(state: &mut Writer<'_>, key: &[u8], members: &[Bytes]) -> Result<Reply, Reply> {
    let known = look::<SortedSet>(state, key)?;
    if !known.is_some_and(|sorted| members.iter().any(|member| sorted.score(member).is_some())) {
        return Ok(Reply::Int(0));
    }
    Ok(count(state.edit(key, &[Event::sorted_set("zrem")], |sorted: &mut SortedSet| {
        let gone = members.iter().filter(|member| sorted.remove(member).is_some()).count();
        (gone, gone > 0)
    })))
}

/// Removes the members at these indexes.
fn take(state: &mut Writer<'_>, key: &[u8], places: ops::Range<usize>, len: usize, event: Event) {
    if places.len() == len {
        state.remove_elements(key, event);
    } else if !places.is_empty() {
        state.edit(key, &[event], |sorted: &mut SortedSet| {
            sorted.remove_ranks(places);
            ((), true)
        });
    }
}

fn remove_range(state: &mut Writer<'_>, key: &[u8], range: &Range) -> Result<Reply, Reply> {
    let Some(sorted) = look::<SortedSet>(state, key)? else { return Ok(Reply::Int(0)) };
    let places = places(&sorted, range, false);
    let len = sorted.len();
    let gone = places.len();
    let name = match range {
        Range::Rank { .. } => "zremrangebyrank",
        Range::Score { .. } => "zremrangebyscore",
        Range::Name { .. } => "zremrangebylex",
    };
    state.note_removed(gone, |state| {
        let sorted = look::<SortedSet>(state, key).ok().flatten();
        sorted.iter().flat_map(|sorted| sorted.range(places.clone())).map(|it| it.name.to_bytes()).collect()
    });
    take(state, key, places, len, Event::sorted_set(name));
    Ok(count(gone))
}

/// Pops this many members from an end, and returns them.
fn popped(
    state: &mut Writer<'_>,
    key: &[u8],
    end: ScoreEnd,
    wanted: u64,
) -> Result<Vec<(Reply, Reply)>, Reply> {
    let Some(sorted) = look::<SortedSet>(state, key)? else { return Ok(Vec::new()) };
    let len = sorted.len();
    let wanted = usize::try_from(wanted).unwrap_or(usize::MAX).min(len);
    let (places, members) = match end {
        ScoreEnd::Min => (0..wanted, bounded_popped_pairs(sorted.range(0..wanted).map(shown))?),
        ScoreEnd::Max => {
            (len - wanted..len, bounded_popped_pairs(sorted.range(len - wanted..len).rev().map(shown))?)
        }
    };
    state.note_removed(wanted, |_| names_in(members.iter().map(|(member, _)| member)));
    let name = if end == ScoreEnd::Min { "zpopmin" } else { "zpopmax" };
    take(state, key, places, len, Event::sorted_set(name));
    Ok(members)
}

fn pop(state: &mut Writer<'_>, key: &[u8], end: ScoreEnd, wanted: Option<u64>) -> Result<Reply, Reply> {
    let members = popped(state, key, end, wanted.unwrap_or(1))?;
    Ok(match wanted {
        Some(_) => Reply::Pairs(members),
        None => Reply::Array(members.into_iter().flat_map(|(member, score)| [member, score]).collect()),
    })
}

fn multi_pop(state: &mut Writer<'_>, keys: &[Bytes], end: ScoreEnd, wanted: u64) -> Result<Reply, Reply> {
    for key in keys {
        let members = popped(state, key, end, wanted)?;
        if !members.is_empty() {
            // Each member is an array of two in both protocol versions.
            let members = members.into_iter().map(|(member, score)| Reply::Array(vec![member, score]));
            return Ok(Reply::Array(vec![
                Reply::Bulk(key.slice_ref(plain(key))),
                Reply::Array(members.collect()),
            ]));
        }
    }
    Ok(Reply::NilArray)
}

fn pop_first(state: &mut Writer<'_>, keys: &[Bytes], end: ScoreEnd) -> Result<Reply, Reply> {
    for key in keys {
        if let Some((member, score)) = popped(state, key, end, 1)?.pop() {
            return Ok(Reply::Array(vec![Reply::Bulk(key.slice_ref(plain(key))), member, score]));
        }
    }
    Ok(Reply::NilArray)
}

fn store_range(state: &mut Writer<'_>, to: &[u8], from: &[u8], query: &RangeQuery) -> Result<Reply, Reply> {
    let result = look::<SortedSet>(state, from)?
        .map_or_else(SortedSet::default, |sorted| SortedSet::of_distinct(selected(&sorted, query)));
    let len = result.len();
    Ok(store(state, to, result, len, STORE_RANGE))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replicas that received the same members in different orders have trees of different shapes.
    /// No reply may depend on the shape.
    #[test]
    fn a_range_of_names_over_different_scores_is_the_same_however_the_members_came() {
        let scored =
            |n: u32| (format!("m{:03}", n * 7_919 % 400), Score::new(f64::from(n)).expect("a number"));
        let mut by_score = SortedSet::default();
        let mut by_name = SortedSet::default();
        for n in 0..400 {
            let (name, score) = scored(n);
            by_score.insert(name.as_bytes(), score);
        }
        let mut all: Vec<(String, Score)> = (0..400).map(scored).collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        for (name, score) in &all {
            by_name.insert(name.as_bytes(), *score);
        }
        let bound = |n: u32| Bytes::from(format!("m{n:03}"));
        for from in (0..400).step_by(13) {
            for to in (0..400).step_by(17) {
                let range = Range::Name {
                    min: NameBound::Included(bound(from)),
                    max: NameBound::Excluded(bound(to)),
                };
                assert_eq!(places(&by_score, &range, false), places(&by_name, &range, false), "{range:?}");
            }
        }
    }
}
