//! Commands on sets: members, random members, and combinations of several sets.

pub(crate) mod cost;
pub(crate) mod footprint;

use crate::collection::{
    bounded, bounded_pops, bulk, check_combination_size, check_pop_size, count, either, look, look_all,
    names_in, references, scan, store,
};
use crate::compact;
use crate::random::SeededRandom;
use crate::report::{Event, Transfer};
use crate::writer::Writer;
use bytes::Bytes;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::ops::{ElementScan, SetOperation, SetRead, SetWrite};
use proto::values::reply::Reply;
use storage::state::{Piece, Set, ShardState};

const ADD: Event = Event::set("sadd");
const REMOVE: Event = Event::set("srem");
const POP: Event = Event::set("spop");

pub(crate) fn apply(state: &mut Writer<'_>, write: &SetWrite) -> Reply {
    either(match write {
        SetWrite::Add { key, members } => add(state, key, members),
        SetWrite::Remove { key, members } => remove(state, key, members),
        SetWrite::Pop { key, count, seed } => pop(state, key, *count, *seed),
        SetWrite::Move { from, to, member } => move_member(state, from, to, member),
        SetWrite::Store { to, keys, operation } => {
            look_all(state, keys).and_then(|sets| combined(&references(&sets), *operation)).map(|result| {
                let len = result.len();
                store(state, to, result, len, stored_event(*operation))
            })
        }
    })
}

fn stored_event(operation: SetOperation) -> Event {
    Event::set(match operation {
        SetOperation::Intersection => "sinterstore",
        SetOperation::Union => "sunionstore",
        SetOperation::Difference => "sdiffstore",
    })
}

/// The events of a write that stores a result.
pub(crate) fn transfer(write: &SetWrite) -> Option<Transfer> {
    match write {
        SetWrite::Store { operation, .. } => Some(Transfer::of_result(stored_event(*operation))),
        SetWrite::Add { .. } | SetWrite::Remove { .. } | SetWrite::Pop { .. } | SetWrite::Move { .. } => None,
    }
}

pub(crate) fn read(state: &ShardState, read: &SetRead) -> Reply {
    either(answer(state, read))
}

fn answer(state: &ShardState, read: &SetRead) -> Result<Reply, Reply> {
    let has = |set: Option<&Set>, member: &Bytes| {
        Reply::Int(i64::from(set.is_some_and(|set| set.contains(member))))
    };
    match read {
        SetRead::Members { key } => ordered(&look(state, key)?.unwrap_or_default()),
        SetRead::LegacyMembers { key } => unordered(&look(state, key)?.unwrap_or_default()),
        SetRead::IsMember { key, member } => Ok(has(look(state, key)?.as_deref(), member)),
        SetRead::AreMembers { key, members } => {
            let set = look(state, key)?;
            Ok(Reply::Array(members.iter().map(|member| has(set.as_deref(), member)).collect()))
        }
        SetRead::Card { key } => Ok(count(look(state, key)?.as_deref().map_or(0, Set::len))),
        SetRead::RandomMember { key, count: None, seed } => {
            let set = look::<Set>(state, key)?;
            Ok(set
                .as_ref()
                .and_then(|set| set.at(SeededRandom::new(*seed).below(set.len())))
                .map_or(Reply::Nil, bulk))
        }
        SetRead::RandomMember { key, count: Some(count), seed } => {
            let Some(set) = look::<Set>(state, key)? else { return Ok(Reply::Array(Vec::new())) };
            let indices = SeededRandom::new(*seed).indices(*count, set.len());
            bounded(indices.filter_map(|index| set.at(index).map(bulk))).map(Reply::Array)
        }
        SetRead::Scan { key, scan: step } | SetRead::LegacyScan { key, scan: step } => {
            let is_legacy = matches!(read, SetRead::LegacyScan { .. });
            scan_members(look(state, key)?.as_deref(), step, is_legacy)
        }
        SetRead::Combine { keys, operation } => {
            ordered(&combined(&references(&look_all(state, keys)?), *operation)?)
        }
        SetRead::LegacyCombine { keys, operation } => {
            unordered(&combined(&references(&look_all(state, keys)?), *operation)?)
        }
        SetRead::InterCard { keys, limit } => {
            let all = look_all(state, keys)?;
            let sets = references(&all);
            check_combination_size(&sizes(&sets), SetOperation::Intersection)?;
            let most = usize::try_from(*limit).ok().filter(|&limit| limit > 0).unwrap_or(usize::MAX);
            Ok(count(intersection(&sets).take(most).count()))
        }
    }
}

/// All members, and those of an intset in ascending order.
fn ordered(set: &Set) -> Result<Reply, Reply> {
    match compact::intset(set) {
        Some(ascending) => bounded(ascending.into_iter().map(bulk)).map(Reply::Set),
        None => unordered(set),
    }
}

fn unordered(set: &Set) -> Result<Reply, Reply> {
    bounded(set.iter().map(bulk)).map(Reply::Set)
}

fn scan_members(set: Option<&Set>, step: &ElementScan, is_legacy: bool) -> Result<Reply, Reply> {
    let whole = || {
        if is_legacy {
            return None;
        }
        let set = set?;
        compact::intset(set).or_else(|| compact::fits_set(set).then(|| set.iter().collect()))
    };
    let members = |position, count, max_bytes| Some(set?.scan(position, count, max_bytes));
    scan(step, MAX_COLLECTION_REPLY_BYTES, whole, members, |member| *member, |member| vec![bulk(member)])
}

fn add(state: &mut Writer<'_>, key: &[u8], members: &[Bytes]) -> Result<Reply, Reply> {
    let known = look::<Set>(state, key)?;
    // If every member is there already, nothing changes and nothing is copied.
    if known.is_some_and(|set| members.iter().all(|member| set.contains(member))) {
        return Ok(Reply::Int(0));
    }
    Ok(count(state.edit(key, &[ADD], |set: &mut Set| {
        let new = members.iter().filter(|member| set.insert(*member)).count();
        (new, new > 0)
    })))
}

fn remove(state: &mut Writer<'_>, key: &[u8], members: &[Bytes]) -> Result<Reply, Reply> {
    let known = look::<Set>(state, key)?;
    if !known.is_some_and(|set| members.iter().any(|member| set.contains(member))) {
        return Ok(Reply::Int(0));
    }
    Ok(count(state.edit(key, &[REMOVE], |set: &mut Set| {
        let gone = members.iter().filter(|member| set.remove(member)).count();
        (gone, gone > 0)
    })))
}

fn pop(state: &mut Writer<'_>, key: &[u8], wanted: Option<u64>, seed: u64) -> Result<Reply, Reply> {
    let nothing = || if wanted.is_some() { Reply::Set(Vec::new()) } else { Reply::Nil };
    let Some(set) = look::<Set>(state, key)? else { return Ok(nothing()) };
    let most = usize::try_from(wanted.unwrap_or(1)).unwrap_or(usize::MAX).min(set.len());
    check_pop_size(most)?;
    let indices = SeededRandom::new(seed).distinct(wanted.unwrap_or(1), set.len());
    let mut popped = bounded_pops(indices.iter().filter_map(|&index| set.at(index).map(bulk)))?;
    if popped.is_empty() {
        return Ok(nothing());
    }
    let takes_all = indices.len() == set.len();
    state.note_removed(popped.len(), |_| names_in(popped.iter()));
    if takes_all {
        state.remove_elements(key, POP);
    } else {
        state.edit(key, &[POP], |set: &mut Set| {
            set.remove_all(&indices);
            ((), true)
        });
    }
    Ok(if wanted.is_some() { Reply::Set(popped) } else { popped.remove(0) })
}

fn move_member(state: &mut Writer<'_>, from: &[u8], to: &[u8], member: &[u8]) -> Result<Reply, Reply> {
    let Some(source) = look::<Set>(state, from)? else { return Ok(Reply::Int(0)) };
    let target = look::<Set>(state, to)?;
    let is_there = source.contains(member);
    let is_in_both = target.is_some_and(|target| target.contains(member));
    if is_there && from != to {
        state.edit(from, &[REMOVE], |set: &mut Set| (set.remove(member), true));
        if !is_in_both {
            state.edit(to, &[ADD], |set: &mut Set| (set.insert(member), true));
        }
    }
    Ok(Reply::Int(i64::from(is_there)))
}

/// The members that are in all sets, found by a pass over the smallest.
fn intersection<'a>(sets: &[Option<&'a Set>]) -> impl Iterator<Item = Piece<'a>> + use<'a> {
    let all: Option<Vec<&'a Set>> = sets.iter().copied().collect();
    let mut all = all.unwrap_or_default();
    all.sort_by_key(|set| set.len());
    let smallest = all.first().copied();
    let others = all.into_iter().skip(1).collect::<Vec<_>>();
    let in_all = move |member: &Piece<'_>| others.iter().all(|set| set.contains(member.as_slice()));
    smallest.into_iter().flat_map(Set::iter).filter(in_all)
}

fn sizes(sets: &[Option<&Set>]) -> Vec<usize> {
    sets.iter().map(|set| set.map_or(0, Set::len)).collect()
}

/// Combines these sets. An absent one is empty.
fn combined(sets: &[Option<&Set>], operation: SetOperation) -> Result<Set, Reply> {
    check_combination_size(&sizes(sets), operation)?;
    Ok(match operation {
        SetOperation::Intersection => intersection(sets).collect(),
        SetOperation::Union => sets.iter().flatten().flat_map(|set| set.iter()).collect(),
        SetOperation::Difference => {
            let (first, others) = sets.split_first().unwrap_or((&None, &[]));
            let in_others =
                |member: &Piece<'_>| others.iter().flatten().any(|set| set.contains(member.as_slice()));
            first.iter().flat_map(|set| set.iter()).filter(|member| !in_others(member)).collect()
        }
    })
}
