//! Prefetches the keys that the core is about to read or write into the CPU cache.
//!
//! One group has too few keys at a time, so the keys of all groups are prefetched together. This
//! affects only speed.

use crate::Core;
use group::Group;
use proto::command::Command;
use proto::entry_run;
use proto::level::Level;
use proto::ops::{Read, StringRead};
use storage::state::{ShardState, prefetch};

/// More keys would evict the first ones from the cache before they are used.
const MAX_PREFETCH_KEYS: usize = 256;
/// A shard below this size stays in the cache, together with the others of its worker.
const MIN_SHARD_BYTES: u64 = 32 * 1024;

/// The state of a group, if prefetching its keys pays.
fn large_state(group: &Group) -> Option<&ShardState> {
    Some(&group.machine.as_shard()?.state).filter(|state| state.bytes() >= MIN_SHARD_BYTES)
}

impl Core {
    /// Prefetches the keys of the queued reads that this worker will serve.
    pub(super) fn prefetch_queued(&self) {
        let keys = self.arrived.iter().filter_map(|(_, _, body)| {
            let Command::Read { slot, read } = &body.command else { return None };
            let group = self.groups.get(&self.routing.shard_of(*slot).group())?;
            if body.ladder.steps().first()?.level == Level::Linearizable && !group.view().serves {
                return None;
            }
            Some((large_state(group)?, key_of(read)?))
        });
        let forwarded = self
            .forwarded_reads
            .iter()
            .filter_map(|(id, pending)| Some((large_state(self.groups.get(id)?)?, key_of(&pending.read)?)));
        prefetch(keys.chain(forwarded).take(MAX_PREFETCH_KEYS));
    }

    /// Prefetches the keys of the entries that the next pumps apply.
    pub(super) fn prefetch_committed(&self) {
        let groups = self.dirty.clone().filter_map(|id| self.groups.get(&id));
        let keys =
            groups.filter_map(|group| Some((large_state(group)?, group))).flat_map(|(state, group)| {
                let keys = group.replica_ref().unapplied().flat_map(entry_run::likely_keys);
                keys.map(move |key| (state, key))
            });
        prefetch(keys.take(MAX_PREFETCH_KEYS));
    }
}

fn key_of(read: &Read) -> Option<&[u8]> {
    match read {
        Read::String(StringRead::Get { key }) => Some(key),
        _ => None,
    }
}
