//! Prefetches the keys that the core is about to read or write into the CPU cache.
//!
//! One group has too few keys at a time, so the keys of all groups are prefetched together. This
//! affects only speed.

use group::Group;
use group::reads::PendingRead;
use maps::{GroupMap, GroupSet};
use metadata::routing::Routing;
use proto::ids::{ConnectionId, CoordinatorId, GroupId, RequestId, Slot};
use proto::log::compound_entry;
use proto::ops::{Read, ReadScope, scope_of};
use proto::peer::ReadBundle;
use proto::request::command::{Command, Request};
use proto::request::level::Level;
use shard::ShardMachine;
use std::cell::Cell;
use storage::state::{Access, KeyPlace, ShardState, prefetch};

/// More keys would evict the first ones from the cache before they are used.
const MAX_PREFETCH_KEYS: usize = 256;
/// The keys of log entries are prefetched in batches of about this size, each before it is applied.
const APPLIED_KEYS_AT_ONCE: usize = 32;
/// A shard below this size stays in the cache, together with the others of its worker.
const MIN_SHARD_BYTES: u64 = 32 * 1024;

/// Prefetches the keys of the queued reads that this worker will serve.
pub(crate) fn prefetch_queued(
    routing: &Routing,
    groups: &GroupMap<Group>,
    leased: &GroupSet,
    arrived: &[(ConnectionId, RequestId, Request)],
    forwarded: &[(GroupId, PendingRead)],
) {
    let keys = arrived.iter().filter_map(|(_, _, body)| {
        let Command::Read { slot, read } = &body.command else { return None };
        Some((state_to_read(routing, groups, leased, *slot, body.ladder.strongest())?, place_of(read)?))
    });
    let forwarded = forwarded
        .iter()
        .filter_map(|(id, pending)| Some((large_state(groups.get(id)?)?, place_of(&pending.read)?)));
    prefetch(Access::Read, keys.chain(forwarded).take(MAX_PREFETCH_KEYS));
}

/// Prefetches the keys of the bundles that this worker will serve.
pub(crate) fn prefetch_bundles(groups: &GroupMap<Group>, bundles: &[(CoordinatorId, ReadBundle)]) {
    let legs = bundles.iter().flat_map(|(_, bundle)| &bundle.legs);
    let legs = legs.filter_map(|leg| Some((large_state(groups.get(&leg.group)?)?, &leg.keys)));
    let keys = legs.flat_map(|(state, keys)| keys.iter().map(move |key| (state, KeyPlace::of(key))));
    prefetch(Access::Read, keys.take(MAX_PREFETCH_KEYS));
}

/// Prefetches the keys of a burst that this worker will serve.
pub(crate) fn prefetch_burst(
    routing: &Routing,
    groups: &GroupMap<Group>,
    leased: &GroupSet,
    level: Level,
    places: &[KeyPlace],
) {
    prefetch(
        Access::Read,
        places
            .iter()
            .filter_map(|place| Some((state_to_read(routing, groups, leased, place.slot, level)?, *place))),
    );
}

/// Prefetches where the local replicas record the use of these keys, for the order of eviction.
pub(crate) fn prefetch_accesses(routing: &Routing, groups: &GroupMap<Group>, places: &[KeyPlace]) {
    for place in places {
        let shard = groups.get(&routing.shard_of(place.slot).group()).and_then(Group::shard);
        if let Some(table) = shard.and_then(ShardMachine::accesses) {
            table.prefetch(*place);
        }
    }
}

/// Prefetches the keys of the entries that the first of these groups apply next. Returns the number
/// of groups that it has covered.
pub(crate) fn prefetch_committed(groups: &GroupMap<Group>, ids: impl Iterator<Item = GroupId>) -> usize {
    let key_count = Cell::new(0);
    let mut group_count = 0;
    let covered = ids.take_while(|_| key_count.get() < APPLIED_KEYS_AT_ONCE).inspect(|_| group_count += 1);
    let covered = covered.filter_map(|id| groups.get(&id));
    let keys = covered.filter_map(|group| Some((large_state(group)?, group))).flat_map(|(state, group)| {
        let keys = group.replica_ref().unapplied().flat_map(compound_entry::likely_keys);
        keys.map(move |key| (state, KeyPlace::of(key)))
    });
    prefetch(Access::Write, keys.inspect(|_| key_count.update(|count| count + 1)).take(MAX_PREFETCH_KEYS));
    group_count
}

/// The state that serves a read of this slot on this worker, if prefetching its keys pays.
#[inline]
fn state_to_read<'a>(
    routing: &Routing,
    groups: &'a GroupMap<Group>,
    leased: &GroupSet,
    slot: Slot,
    level: Level,
) -> Option<&'a ShardState> {
    let group = groups.get(&routing.shard_of(slot).group())?;
    let state = large_state(group)?;
    let is_read_here = level != Level::Linearizable || group.view().serves || leased.contains(group.id());
    if is_read_here { Some(state) } else { None }
}

/// The state of a group, if prefetching its keys pays.
fn large_state(group: &Group) -> Option<&ShardState> {
    Some(group.shard()?.state()).filter(|state| state.bytes() >= MIN_SHARD_BYTES)
}

fn place_of(read: &Read) -> Option<KeyPlace> {
    match scope_of(read) {
        ReadScope::Keys([key]) => Some(KeyPlace::of(key)),
        _ => None,
    }
}
