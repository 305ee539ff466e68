//! The writes that a log entry makes, including those of a prepared part that it applies.

use super::arbitration::keys_of;
use super::batch::Batches;
use super::legacy::two_phase::TwoPhase;
use bytes::Bytes;
use proto::batch::BatchId;
use proto::log_entry::{EntryAction, LogEntry};
use proto::ops::{Write, single_key};
use smallvec::{SmallVec, smallvec};

/// Most entries have one write of one key.
type Few<T> = SmallVec<[T; 2]>;

fn writes_of<'a>(entry: &'a LogEntry, two_phase: &'a TwoPhase, batches: &'a Batches) -> Few<&'a Write> {
    let of_batch = |id: BatchId| {
        let prepared = batches.prepared().filter(|prepared| prepared.part.id == id);
        prepared.map_or_else(Few::new, |prepared| prepared.part.writes().collect())
    };
    match entry {
        LogEntry::Write { action: EntryAction::Apply(write), .. } => smallvec![write],
        LogEntry::Write { action: EntryAction::Together(transaction), .. } => transaction.writes().collect(),
        LogEntry::Tentative { operation, .. } => smallvec![&operation.write],
        LogEntry::BatchOutcome { committed: Some(_), id, .. } => of_batch(*id),
        LogEntry::BatchCommit { commit, .. } => of_batch(commit.id),
        LogEntry::Write { action: EntryAction::Commit(part), .. } => part.transaction.writes().collect(),
        LogEntry::Decided { committed: Some(_), id, .. } => two_phase
            .prepared()
            .filter(|part| part.id == *id)
            .map_or_else(Few::new, |part| part.transaction.writes().collect()),
        _ => Few::new(),
    }
}

/// The keys that an entry writes.
pub(super) fn written_by<'a>(
    entry: &'a LogEntry,
    two_phase: &'a TwoPhase,
    batches: &'a Batches,
) -> Few<&'a Bytes> {
    if let LogEntry::Tentative { operation, .. } = entry
        && let Some(key) = single_key(&operation.write)
    {
        return smallvec![key];
    }
    writes_of(entry, two_phase, batches).into_iter().flat_map(keys_of).collect()
}

/// The keys that an entry writes or evicts.
pub(super) fn changed_by<'a>(
    entry: &'a LogEntry,
    two_phase: &'a TwoPhase,
    batches: &'a Batches,
) -> Few<&'a Bytes> {
    match entry {
        LogEntry::Evict { victims, .. } => victims.keys.iter().map(|(key, _)| key).collect(),
        _ => written_by(entry, two_phase, batches),
    }
}

/// Whether an entry empties the shard, or a database in it.
pub(super) fn empties(entry: &LogEntry, two_phase: &TwoPhase, batches: &Batches) -> bool {
    writes_of(entry, two_phase, batches).into_iter().any(Write::is_flush)
}

impl super::StateMachine {
    /// The keys that the next entry may write or evict.
    pub fn keys_changed_by(&self, entry: Option<&LogEntry>) -> Vec<Bytes> {
        let (Some(shard), Some(entry)) = (self.as_shard(), entry) else { return Vec::new() };
        let keys = changed_by(entry, &shard.two_phase, &shard.batches);
        keys.into_iter().map(|key| Bytes::copy_from_slice(key)).collect()
    }
}
