//! The limits that this crate enforces. The unit is bytes unless the name has another one.

/// How long a starting node waits for a group to elect a leader. It then becomes ready without
/// catching up in that group.
pub const MAX_LEADER_WAIT_MS: u64 = 20_000;
/// A node may use this part of the size of its data for the entries that absent members lack, and
/// as much for the snapshots that it fetches at one time.
pub(crate) const DATA_PER_CATCH_UP_BUDGET: u64 = 8;
/// Changed keys that a core records for each shard of its siblings. A client that has read an older
/// state gets an invalidation.
pub(crate) const MAX_CHANGES_OF_SIBLING: usize = 128;
