//! Prefetches the keys that the core is about to read or write into the CPU cache.
//!
//! One group has too few keys at a time, so the keys of all groups are prefetched together. This
//! affects only speed.

use group::reads::PendingRead;
use group::{Group, Replicas};
use maps::GroupMap;
use metadata::routing::Routing;
use proto::command::{Command, Request};
use proto::entry_run;
use proto::ids::{ConnectionId, CoordinatorId, GroupId, RequestId};
use proto::level::Level;
use proto::ops::{Read, StringRead};
use proto::peer::ReadBundle;
use storage::state::{ShardState, prefetch};

/// More keys would evict the first ones from the cache before they are used.
const MAX_PREFETCH_KEYS: usize = 256;
/// A shard below this size stays in the cache, together with the others of its worker.
const MIN_SHARD_BYTES: u64 = 32 * 1024;

/// Prefetches the keys of the queued reads that this worker will serve.
pub(crate) fn prefetch_queued(
    routing: &Routing,
    groups: &GroupMap<Group>,
    arrived: &[(ConnectionId, RequestId, Request)],
    forwarded: &[(GroupId, PendingRead)],
) {
    let keys = arrived.iter().filter_map(|(_, _, body)| {
        let Command::Read { slot, read } = &body.command else { return None };
        let group = groups.get(&routing.shard_of(*slot).group())?;
        if body.ladder.steps().first()?.level == Level::Linearizable && !group.view().serves {
            return None;
        }
        Some((large_state(group)?, key_of(read)?))
    });
    let forwarded = forwarded
        .iter()
        .filter_map(|(id, pending)| Some((large_state(groups.get(id)?)?, key_of(&pending.read)?)));
    prefetch(keys.chain(forwarded).take(MAX_PREFETCH_KEYS));
}

/// Prefetches the keys of the bundles that this worker will serve.
pub(crate) fn prefetch_bundles(groups: &GroupMap<Group>, bundles: &[(CoordinatorId, ReadBundle)]) {
    let parts = bundles.iter().flat_map(|(_, bundle)| &bundle.parts);
    let parts = parts.filter_map(|part| Some((large_state(groups.get(&part.group)?)?, &part.keys)));
    let keys = parts.flat_map(|(state, keys)| keys.iter().map(move |key| (state, &key[..])));
    prefetch(keys.take(MAX_PREFETCH_KEYS));
}

/// Prefetches the keys of the entries that the next pumps apply.
pub(crate) fn prefetch_committed(replicas: &Replicas) {
    let groups = replicas.dirty.clone().filter_map(|id| replicas.groups.get(&id));
    let keys = groups.filter_map(|group| Some((large_state(group)?, group))).flat_map(|(state, group)| {
        let keys = group.replica_ref().unapplied().flat_map(entry_run::likely_keys);
        keys.map(move |key| (state, key))
    });
    prefetch(keys.take(MAX_PREFETCH_KEYS));
}

/// The state of a group, if prefetching its keys pays.
fn large_state(group: &Group) -> Option<&ShardState> {
    Some(group.shard()?.state()).filter(|state| state.bytes() >= MIN_SHARD_BYTES)
}

fn key_of(read: &Read) -> Option<&[u8]> {
    match read {
        Read::String(StringRead::Get { key }) => Some(key),
        _ => None,
    }
}
