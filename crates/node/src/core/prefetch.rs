//! Prefetches the keys that the core is about to read or write into the CPU cache.
//!
//! One group has too few keys at a time, so the keys of all groups are prefetched together. This
//! affects only speed.

use crate::core::Core;
use proto::command::Command;
use proto::level::Level;
use proto::log_entry::LogEntry;
use proto::ops::{Read, StringRead};
use storage::state::prefetch;

/// More keys would evict the first ones from the cache before they are used.
const MAX_PREFETCH_KEYS: usize = 256;

impl Core {
    /// Prefetches the keys of the queued reads that this worker will serve.
    pub(super) fn prefetch_queued(&self) {
        let keys = self.arrived.iter().filter_map(|(_, _, body)| {
            let Command::Read { slot, read } = &body.command else { return None };
            let group = self.groups.get(&self.routing.shard_of(*slot).group())?;
            if body.ladder.steps().first()?.level == Level::Linearizable && !group.view().serves {
                return None;
            }
            Some((&group.machine.as_shard()?.state, key_of(read)?))
        });
        prefetch(keys.take(MAX_PREFETCH_KEYS));
    }

    /// Prefetches the keys of the entries that the next pumps apply.
    pub(super) fn prefetch_committed(&self) {
        let groups = self.dirty.clone().filter_map(|id| self.groups.get(&id));
        let keys = groups.filter_map(|group| Some((&group.machine.as_shard()?.state, group))).flat_map(
            |(state, group)| {
                let keys = group.replica_ref().unapplied().filter_map(LogEntry::likely_key);
                keys.map(move |key| (state, key))
            },
        );
        prefetch(keys.take(MAX_PREFETCH_KEYS));
    }
}

fn key_of(read: &Read) -> Option<&[u8]> {
    match read {
        Read::String(StringRead::Get { key }) => Some(key),
        _ => None,
    }
}
