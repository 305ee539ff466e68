//! The cost of the operations on keys of any type.

use crate::collection::bytes_of;
use crate::growth::{Addition, Size};
use crate::work::Task;
use proto::ops::{ItemPart, KeyRead, KeySpaceRead, KeyWrite};
use std::slice::from_ref;
use storage::state::ShardState;

pub(crate) fn effort(state: &ShardState, read: &KeyRead) -> usize {
    match read {
        KeyRead::Exists { keys } | KeyRead::Versions { keys } => keys.len(),
        KeyRead::Items { keys, part: ItemPart::Whole } => {
            keys.iter().map(|key| 1 + bytes_of(state, key) as usize / 64).sum()
        }
        KeyRead::Items { keys, .. } => keys.len(),
        KeyRead::Keys { .. } => state.len(),
        KeyRead::Scan { count, .. }
        | KeyRead::KeysInSlot { count, .. }
        | KeyRead::Database { read: KeySpaceRead::Scan { count, .. }, .. } => {
            state.len().min(*count as usize)
        }
        KeyRead::Database { database, read: KeySpaceRead::Keys { .. } } => state.len_in(*database),
        KeyRead::Type { .. }
        | KeyRead::Ttl { .. }
        | KeyRead::Object { .. }
        | KeyRead::MemoryUsage { .. }
        | KeyRead::Count
        | KeyRead::RandomKey { .. }
        | KeyRead::CountInSlot { .. }
        | KeyRead::Conflicts { .. }
        | KeyRead::RepliedVersion { .. }
        | KeyRead::Database { .. }
        | KeyRead::Encoding { .. } => 1,
    }
}

pub(crate) fn read_task(read: &KeyRead) -> Task<'_> {
    match read {
        KeyRead::Keys { pattern } => Task::ListsKeys(None, pattern),
        KeyRead::Database { database, read: KeySpaceRead::Keys { pattern } } => {
            Task::ListsKeys(Some(*database), pattern)
        }
        KeyRead::Scan { count, pattern, .. }
        | KeyRead::Database { read: KeySpaceRead::Scan { count, pattern, .. }, .. } => {
            Task::ScansKeys(*count, pattern.as_ref())
        }
        KeyRead::Exists { .. }
        | KeyRead::Type { .. }
        | KeyRead::Ttl { .. }
        | KeyRead::Object { .. }
        | KeyRead::MemoryUsage { .. }
        | KeyRead::Count
        | KeyRead::RandomKey { .. }
        | KeyRead::CountInSlot { .. }
        | KeyRead::KeysInSlot { .. }
        | KeyRead::Conflicts { .. }
        | KeyRead::RepliedVersion { .. }
        | KeyRead::Versions { .. }
        | KeyRead::Database { .. }
        | KeyRead::Items { .. }
        | KeyRead::Encoding { .. } => Task::Bounded,
    }
}

pub(crate) fn write_task(write: &KeyWrite) -> Task<'_> {
    match write {
        KeyWrite::Copy { from, .. } => Task::Copies(from),
        KeyWrite::Uploaded(uploaded) => crate::work::write_task(&uploaded.write),
        KeyWrite::Flush | KeyWrite::LegacyFlushDatabase { .. } | KeyWrite::FlushDatabase { .. } => {
            Task::Flushes
        }
        KeyWrite::Del { .. }
        | KeyWrite::Delete { .. }
        | KeyWrite::ExpireAfter { .. }
        | KeyWrite::ExpireAt { .. }
        | KeyWrite::Persist { .. }
        | KeyWrite::Rename { .. }
        | KeyWrite::Restore { .. }
        | KeyWrite::Create(_)
        | KeyWrite::Move { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &KeyWrite) -> Addition<'_> {
    match write {
        KeyWrite::Copy { from, to, .. } => Addition::Made { size: Size::Largest, from: from_ref(from), to },
        KeyWrite::Restore { .. } => Addition::Elements(1),
        KeyWrite::Create(creation) => {
            let writes = creation.writes();
            Addition::Elements(writes.iter().map(crate::growth::edited_places).sum())
        }
        // The uploads are already counted, and the values take their place.
        KeyWrite::Uploaded(uploaded) => crate::growth::addition(&uploaded.write),
        KeyWrite::Rename { to, .. } | KeyWrite::Move { to, .. } => Addition::Moved { to },
        KeyWrite::Del { .. }
        | KeyWrite::Delete { .. }
        | KeyWrite::ExpireAfter { .. }
        | KeyWrite::ExpireAt { .. }
        | KeyWrite::Persist { .. }
        | KeyWrite::Flush
        | KeyWrite::LegacyFlushDatabase { .. }
        | KeyWrite::FlushDatabase { .. } => Addition::Nothing,
    }
}
