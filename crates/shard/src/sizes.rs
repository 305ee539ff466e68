//! The sizes of a state machine: its weight, its memory, and what that memory is used for.

use crate::change_history::ChangeHistory;
use crate::{AccessTable, ShardMachine, StateMachine};
use proto::log::upload::UploadStep;
use proto::status::memory_parts::MemoryParts;
use proto::values::database::Database;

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
        shard.state.allocated_bytes() + extras.replicated() + extras.accesses + extras.reserved
    }

    /// The parts of [`StateMachine::allocated_bytes`].
    pub fn memory_parts(&self) -> MemoryParts {
        let Some(shard) = self.as_shard() else { return MemoryParts::default() };
        let Extras { histories, request_ids, staged, accesses, reserved } = Extras::of(shard);
        let other = staged + accesses + reserved;
        let mut parts = MemoryParts { histories, request_ids, other, ..MemoryParts::default() };
        for database in Database::numbered() {
            let part = parts.databases.get_mut(usize::from(database.number())).unwrap_or(&mut parts.scripts);
            *part = shard.state.allocated_bytes_in(database);
        }
        parts.databases[0] = shard.state.allocated_bytes() - parts.in_databases() - parts.scripts;
        parts
    }
}

/// The room that a step of an upload needs in a shard. A reservation must not use the margin beyond
/// the memory limit, because the write at its end would then be rejected.
pub fn room_for_upload(shard: &ShardMachine, step: &UploadStep, margin_bytes: u64) -> u64 {
    match *step {
        _ if !reserves_uploads(shard) => step.added_bytes() as u64,
        UploadStep::Chunk { offset: 0, total_bytes, .. } => u64::from(total_bytes) + margin_bytes,
        _ => 0,
    }
}

/// Whether an upload counts in full from its first chunk, so that the parts of many do not fill the
/// memory. In a cache, other writes would then wait until that much was evicted.
fn reserves_uploads(shard: &ShardMachine) -> bool {
    shard.accesses.is_none()
}

/// The bytes that a shard has besides its keys and values.
#[derive(Clone, Copy)]
struct Extras {
    histories: u64,
    request_ids: u64,
    staged: u64,
    accesses: u64,
    /// The rest of the uploads that have begun.
    reserved: u64,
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
            reserved: if reserves_uploads(shard) { shard.uploads.missing_bytes() } else { 0 },
        }
    }

    fn replicated(self) -> u64 {
        self.histories + self.request_ids + self.staged
    }
}
