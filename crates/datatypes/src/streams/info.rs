//! XINFO and XPENDING: introspection of streams, consumer groups and consumers.

use super::groups::of_group;
use super::{NODE_ENTRIES, at_most, id_reply, shown};
use crate::collection::{borrow, bounded, count};
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use storage::state::{Blob, Consumer, Group, PendingEntry, ShardState, Stream};

/// Computes the number of entries not yet delivered to a group, if it is known.
type Lag = fn(&Stream, &Group) -> Option<u64>;

fn existing<'a>(state: &'a ShardState, key: &[u8]) -> Result<&'a Stream, Reply> {
    borrow(state, key)?.ok_or_else(|| Reply::error("ERR no such key"))
}

/// XINFO STREAM.
pub(super) fn of_stream(state: &ShardState, key: &[u8]) -> Result<Reply, Reply> {
    let stream = existing(state, key)?;
    let edge = |entry: Option<_>| entry.map_or(Reply::Nil, shown);
    let mut info = head(stream);
    info.push((word("groups"), count(stream.groups().len())));
    info.push((word("first-entry"), edge(stream.first())));
    info.push((word("last-entry"), edge(stream.last())));
    Ok(Reply::Map(info))
}

/// XINFO STREAM FULL.
pub(super) fn full(state: &ShardState, key: &[u8], count: u64, lag: Lag) -> Result<Reply, Reply> {
    let stream = existing(state, key)?;
    let most = at_most(count);
    let mut info = head(stream);
    let entries = bounded(stream.iter().take(most).map(shown))?;
    info.push((word("entries"), Reply::Array(entries)));
    let groups = bounded(stream.groups().map(|group| whole(group, lag(stream, group), most)))?;
    info.push((word("groups"), Reply::Array(groups)));
    Ok(Reply::Map(info))
}

/// XINFO GROUPS.
pub(super) fn of_groups(state: &ShardState, key: &[u8], lag: Lag) -> Result<Reply, Reply> {
    let stream = existing(state, key)?;
    let shown = |group: &Group| {
        Reply::Map(vec![
            (word("name"), name(group.name())),
            (word("consumers"), count(group.consumers().len())),
            (word("pending"), count(group.pending().len())),
            (word("last-delivered-id"), id_reply(group.last)),
            (word("entries-read"), number_or_nil(group.read)),
            (word("lag"), number_or_nil(lag(stream, group))),
        ])
    };
    bounded(stream.groups().map(shown)).map(Reply::Array)
}

/// XINFO CONSUMERS.
pub(super) fn of_consumers(
    state: &ShardState,
    now_ms: u64,
    key: &[u8],
    group: &[u8],
) -> Result<Reply, Reply> {
    existing(state, key)?;
    let (_, group) = of_group(state, key, group)?;
    let shown = |(own, consumer): (&Blob, &Consumer)| {
        let ago = |ms: u64| number(now_ms.saturating_sub(ms));
        Reply::Map(vec![
            (word("name"), name(own)),
            (word("pending"), count(consumer.pending_ids().len())),
            (word("idle"), ago(consumer.seen_ms)),
            (word("inactive"), consumer.active_ms.map_or(Reply::Int(-1), ago)),
        ])
    };
    bounded(group.consumers().map(shown)).map(Reply::Array)
}

/// XPENDING with a range.
pub(super) fn pending(
    group: &Group,
    now_ms: u64,
    consumer: Option<&[u8]>,
    min_idle_ms: u64,
    first: &StreamId,
    last: &StreamId,
    count: u64,
) -> Result<Reply, Reply> {
    let is_wanted =
        |given: &&PendingEntry| given.id <= *last && given.claimable_in_ms(min_idle_ms, now_ms) == 0;
    let most = usize::try_from(count).unwrap_or(usize::MAX);
    let row = |given: &PendingEntry| {
        let idle =
            given.consumer().map_or(Reply::Int(-1), |_| number(now_ms.saturating_sub(given.delivered_ms())));
        Reply::Array(vec![id_reply(given.id), consumer_of(given), idle, number(given.times)])
    };
    let Some(consumer) = consumer else {
        let given = group.pending().range(group.place(*first)..usize::MAX);
        let given = given.take_while(|given| given.id <= *last).filter(is_wanted);
        return bounded(given.take(most).map(row)).map(Reply::Array);
    };
    let held = group.consumer(consumer).map(Consumer::pending_ids);
    let from = held.map_or(0, |held| held.partition_point(|id| id < first));
    let ids = held.into_iter().flat_map(|held| held.range(from..usize::MAX));
    let given = ids.take_while(|id| *id <= last).filter_map(|id| group.pending_entry(*id));
    bounded(given.filter(is_wanted).take(most).map(row)).map(Reply::Array)
}

fn word(word: &'static str) -> Reply {
    Reply::bulk(word)
}

fn name(name: &Blob) -> Reply {
    Reply::Bulk(name.to_bytes())
}

/// A released entry has an empty name.
fn consumer_of(given: &PendingEntry) -> Reply {
    given.consumer().map_or_else(|| word(""), name)
}

pub(super) fn number(number: u64) -> Reply {
    Reply::Int(i64::try_from(number).unwrap_or(i64::MAX))
}

fn number_or_nil(known: Option<u64>) -> Reply {
    known.map_or(Reply::Nil, number)
}

/// The fields common to both forms of XINFO STREAM. There is no radix tree here; the numbers are
/// those that Redis would report for this many entries.
fn head(stream: &Stream) -> Vec<(Reply, Reply)> {
    let counters = stream.counters();
    let nodes = stream.len().div_ceil(NODE_ENTRIES);
    let first = stream.first().map_or(StreamId::ZERO, |entry| entry.id);
    vec![
        (word("length"), count(stream.len())),
        (word("radix-tree-keys"), count(nodes)),
        (word("radix-tree-nodes"), count(nodes + 1)),
        (word("last-generated-id"), id_reply(counters.last)),
        (word("max-deleted-entry-id"), id_reply(counters.newest_deleted)),
        (word("entries-added"), number(counters.added)),
        (word("recorded-first-entry-id"), id_reply(first)),
    ]
}

/// A group with its consumers, and the first `most` pending entries of each.
fn whole(group: &Group, lag: Option<u64>, most: usize) -> Reply {
    let given = group.pending().iter().take(most).map(|given| {
        Reply::Array(vec![
            id_reply(given.id),
            consumer_of(given),
            number(given.delivered_ms()),
            number(given.times),
        ])
    });
    let consumer = |(own, consumer): (&Blob, &Consumer)| {
        let held = consumer.pending_ids().iter().take(most).filter_map(|id| group.pending_entry(*id));
        let held = held.map(|given| {
            Reply::Array(vec![id_reply(given.id), number(given.delivered_ms()), number(given.times)])
        });
        Reply::Map(vec![
            (word("name"), name(own)),
            (word("seen-time"), number(consumer.seen_ms)),
            (word("active-time"), consumer.active_ms.map_or(Reply::Int(-1), number)),
            (word("pel-count"), count(consumer.pending_ids().len())),
            (word("pending"), Reply::Array(held.collect())),
        ])
    };
    Reply::Map(vec![
        (word("name"), name(group.name())),
        (word("last-delivered-id"), id_reply(group.last)),
        (word("entries-read"), number_or_nil(group.read)),
        (word("lag"), number_or_nil(lag)),
        (word("pel-count"), count(group.pending().len())),
        (word("pending"), Reply::Array(given.collect())),
        (word("consumers"), Reply::Array(group.consumers().map(consumer).collect())),
    ])
}

/// `[how many, first id, last id, [[consumer, how many]…]]`
pub(super) fn summary(group: &Group) -> Result<Reply, Reply> {
    let given = group.pending();
    let (Some(first), Some(last)) = (given.get(0), given.get(given.len().saturating_sub(1))) else {
        return Ok(Reply::Array(vec![Reply::Int(0), Reply::Nil, Reply::Nil, Reply::NilArray]));
    };
    let owners = group.consumers().filter(|(_, consumer)| !consumer.pending_ids().is_empty());
    let rows = owners.map(|(own, consumer)| {
        Reply::Array(vec![name(own), Reply::bulk(consumer.pending_ids().len().to_string())])
    });
    let rows = Reply::Array(bounded(rows)?);
    Ok(Reply::Array(vec![count(given.len()), id_reply(first.id), id_reply(last.id), rows]))
}
