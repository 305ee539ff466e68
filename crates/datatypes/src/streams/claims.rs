//! The commands that take pending entries from their consumers: XCLAIM, XAUTOCLAIM and XNACK.
//!
//! A claim records its consumer even if it finds nothing, except in its legacy form.

use super::groups::{edit_as_consumer, edit_group, of_both};
use super::{id_reply, shown};
use crate::collection::count;
use crate::writer::Writer;
use proto::limits::MAX_POPPED_BYTES;
use proto::ops::{ClaimOptions, Delivered, Deliveries, Flag};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use proto::values::stream_id::StreamId;
use std::collections::BTreeMap;
use storage::state::EntryView;

/// The number of pending entries that XAUTOCLAIM examines per requested entry.
pub(super) const SCAN_FACTOR: u64 = 10;
/// Replies show no higher delivery count.
const MAX_DELIVERIES: u64 = i64::MAX.unsigned_abs();

fn claimed(entry: EntryView<'_>, only_ids: Flag) -> Reply {
    if only_ids.is_on() { id_reply(entry.id) } else { shown(entry) }
}

pub(super) fn claim(
    state: &mut Writer<'_>,
    key: &[u8],
    name: &[u8],
    consumer: &[u8],
    min_idle_ms: u64,
    ids: &[StreamId],
    options: &ClaimOptions,
) -> Result<Reply, Reply> {
    let ts = state.ts();
    let now_ms = ts.wall_ms();
    let (stream, group) = of_both(state, key, name, "")?;
    let is_legacy = options.only_ids.is_legacy();
    let at_ms = match options.delivered {
        Delivered::Now => None,
        Delivered::MsAgo(ms) => i64::try_from(now_ms).ok().and_then(|now| now.checked_sub(ms)),
        Delivered::AtMs(ms) => Some(ms),
    };
    // An impossible time is replaced by the current time, because clients use their own clocks.
    let at_ms = at_ms.and_then(|at| u64::try_from(at).ok()).filter(|at| *at <= now_ms).unwrap_or(now_ms);
    let mut replies = Vec::new();
    let mut gone = Vec::new();
    let mut taken = BTreeMap::new();
    let mut bytes = 0;
    for id in ids {
        let given = group.pending_entry(*id);
        let Some(entry) = stream.get(*id) else {
            gone.extend(given.map(|given| given.id));
            continue;
        };
        // A repeated ID sees its earlier claim.
        let earlier = if is_legacy { None } else { taken.get(id) };
        let repeated = earlier.map(|times| (now_ms - at_ms >= min_idle_ms, *times));
        let pending =
            repeated.or(given.map(|given| (given.claimable_in_ms(min_idle_ms, now_ms) == 0, given.times)));
        if !pending.map_or(options.force, |(is_idle, _)| is_idle) {
            continue;
        }
        let times =
            pending.map_or(u64::from(!is_legacy), |(_, times)| times) + u64::from(!options.only_ids.is_on());
        let reply = claimed(entry, options.only_ids);
        bytes += reply.weight_bytes();
        if bytes > Limit::Popped.of(MAX_POPPED_BYTES) {
            return Err(Limit::Popped.abort("ERR the answer would be too large; claim fewer entries at once"));
        }
        replies.push(reply);
        taken.insert(*id, options.deliveries.unwrap_or(times));
    }
    let last = group.last.max(options.last);
    if !is_legacy || !gone.is_empty() || !taken.is_empty() || last != group.last {
        edit_as_consumer(state, key, name, consumer, |group| {
            group.last = last;
            for id in &gone {
                group.remove_pending(*id);
            }
            if !is_legacy || !taken.is_empty() {
                group.touch_consumer(consumer, now_ms, !taken.is_empty());
            }
            for (id, times) in &taken {
                group.deliver(*id, consumer, at_ms, *times);
            }
        });
    }
    Ok(Reply::Array(replies))
}

/// Which pending entries XAUTOCLAIM takes, and how it shows them.
#[derive(Clone, Copy, Debug)]
pub(super) struct AutoClaimOptions {
    pub(super) from: StreamId,
    pub(super) most: u64,
    pub(super) only_ids: Flag,
}

pub(super) fn auto_claim(
    state: &mut Writer<'_>,
    key: &[u8],
    name: &[u8],
    consumer: &[u8],
    min_idle_ms: u64,
    options: AutoClaimOptions,
) -> Result<Reply, Reply> {
    let AutoClaimOptions { from, most, only_ids } = options;
    let ts = state.ts();
    let now_ms = ts.wall_ms();
    let (stream, group) = of_both(state, key, name, "")?;
    let mut replies = Vec::new();
    let mut gone = Vec::new();
    let mut taken = Vec::new();
    let mut bytes = 0;
    let mut next = StreamId::ZERO;
    let is_legacy = only_ids.is_legacy();
    let looked_at = usize::try_from(most.saturating_mul(SCAN_FACTOR)).unwrap_or(usize::MAX);
    for (nth, given) in group.pending().range(group.place(from)..usize::MAX).enumerate() {
        let is_full = (gone.len() + taken.len()) as u64 >= most || bytes > MAX_POPPED_BYTES / 2;
        if nth >= looked_at || is_full {
            next = given.id;
            break;
        }
        let Some(entry) = stream.get(given.id) else {
            gone.push(given.id);
            continue;
        };
        if given.claimable_in_ms(min_idle_ms, now_ms) == 0 {
            let reply = claimed(entry, only_ids);
            bytes += reply.weight_bytes();
            replies.push(reply);
            taken.push((given.id, given.times + u64::from(!only_ids.is_on())));
        }
    }
    if !is_legacy || !gone.is_empty() || !taken.is_empty() {
        edit_as_consumer(state, key, name, consumer, |group| {
            for id in &gone {
                group.remove_pending(*id);
            }
            if !is_legacy || !taken.is_empty() {
                group.touch_consumer(consumer, now_ms, !taken.is_empty());
            }
            for (id, times) in &taken {
                group.deliver(*id, consumer, now_ms, *times);
            }
        });
    }
    let gone = gone.into_iter().map(id_reply).collect();
    Ok(Reply::Array(vec![id_reply(next), Reply::Array(replies), Reply::Array(gone)]))
}

/// XNACK.
pub(super) fn release(
    state: &mut Writer<'_>,
    key: &[u8],
    name: &[u8],
    ids: &[StreamId],
    deliveries: Deliveries,
    force: bool,
) -> Result<Reply, Reply> {
    let (stream, group) = of_both(state, key, name, "")?;
    let applies = |id: &StreamId| group.pending_entry(*id).is_some() || force && stream.get(*id).is_some();
    let ids: Vec<StreamId> = ids.iter().copied().filter(applies).collect();
    if !ids.is_empty() {
        edit_group(state, key, name, &[], |group| {
            for &id in &ids {
                let before = group.pending_entry(id).map_or(0, |given| given.times.min(MAX_DELIVERIES));
                let times = match deliveries {
                    Deliveries::Decrement => before.saturating_sub(1),
                    Deliveries::Keep => before,
                    Deliveries::Set(times) => times,
                };
                group.release(id, times);
            }
        });
    }
    Ok(count(ids.len()))
}
