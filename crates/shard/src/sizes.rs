//! The sizes of a state machine: its weight, its memory, and what that memory is used for.

use crate::change_history::ChangeHistory;
use crate::{AccessTable, ShardMachine, StateMachine};
use proto::database::Database;
use proto::memory_parts::MemoryParts;

impl StateMachine {
    /// The weight of the state, which stands in for the size of its snapshot.
    pub fn bytes(&self) -> u64 {
        self.as_shard().map_or(0, |shard| shard.state.bytes() + Extras::of(shard).replicated())
    }

    /// About how many bytes the state occupies in this node's memory. Replicas may differ in this,
    /// so applying an entry must not depend on it.
    pub fn allocated_bytes(&self) -> u64 {
        let Some(shard) = self.as_shard() else { return 0 };
        let extras = Extras::of(shard);
        shard.state.allocated_bytes() + extras.replicated() + extras.accesses
    }

    /// The parts of [`StateMachine::allocated_bytes`].
    pub fn memory_parts(&self) -> MemoryParts {
        let Some(shard) = self.as_shard() else { return MemoryParts::default() };
        let Extras { histories, request_ids, staged, accesses } = Extras::of(shard);
        let mut parts =
            MemoryParts { histories, request_ids, other: staged + accesses, ..MemoryParts::default() };
        for database in Database::numbered() {
            let part = parts.databases.get_mut(usize::from(database.number())).unwrap_or(&mut parts.scripts);
            *part = shard.state.allocated_bytes_in(database);
        }
        parts.databases[0] = shard.state.allocated_bytes() - parts.in_databases() - parts.scripts;
        parts
    }
}

/// The bytes that a shard has besides its keys and values.
#[derive(Clone, Copy)]
struct Extras {
    histories: u64,
    request_ids: u64,
    staged: u64,
    accesses: u64,
}

impl Extras {
    #[inline]
    fn of(shard: &ShardMachine) -> Extras {
        let changes = shard.change_history.as_deref().map_or(0, ChangeHistory::bytes);
        Extras {
            histories: shard.arbitration.bytes() + shard.filters.bytes() + changes,
            request_ids: shard.quota.map_or(0, |_| shard.dedup.ids.bytes()),
            staged: shard.batches.prepared().map_or(0, |prepared| prepared.staged.bytes())
                + shard.uploads.bytes(),
            accesses: shard.accesses.as_ref().map_or(0, |_| AccessTable::counted_bytes(shard.state.len())),
        }
    }

    fn replicated(self) -> u64 {
        self.histories + self.request_ids + self.staged
    }
}
