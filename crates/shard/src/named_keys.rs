//! The keys that a log entry may change, known before it is applied.
//!
//! The holder of a read lease serves a key only if no unapplied entry names it
//! (`docs/internals/local-reads.md`, rule 6).
//!
//! Invariant: applying an entry changes no other key, except by an expiry or under a lock.

use crate::KeyLocks;
use bytes::Bytes;
use proto::log::entry::{EntryAction, LogEntry};
use proto::ops::{Write, WriteScope};

/// What an entry names, beyond the keys that [`name_keys`] has reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    /// Nothing else.
    OnlyThese,
    /// Every key of the shard.
    All,
}

/// Reports the keys that an entry names.
pub fn name_keys(entry: &LogEntry, mut report: impl FnMut(&Bytes)) -> Named {
    match entry {
        LogEntry::Write { action, .. } => match action {
            EntryAction::Apply(write) => of_writes([write], report),
            EntryAction::Atomic(transaction) => of_writes(transaction.writes(), report),
            EntryAction::Nothing
            | EntryAction::Read(_)
            | EntryAction::Return(_)
            | EntryAction::Upload(_)
            | EntryAction::RejectOutOfMemory
            | EntryAction::RejectDiskFull
            | EntryAction::RejectLocked => Named::OnlyThese,
            EntryAction::Run(_)
            | EntryAction::LegacyPrepare(_)
            | EntryAction::LegacyCommit(_)
            | EntryAction::Sequence { .. } => Named::All,
        },
        LogEntry::Tentative { operation, .. } => of_writes([&operation.write], report),
        LogEntry::Evict { victims, .. } => {
            for (key, _) in &victims.keys {
                report(key);
            }
            Named::OnlyThese
        }
        // The batch may be acknowledged before this entry is applied. After that, its locks apply.
        LogEntry::BatchPrepare { sub_batch, .. } => {
            let mut locks = KeyLocks::default();
            locks.add(sub_batch);
            for key in locks.named() {
                report(key);
            }
            if locks.is_whole_shard() { Named::All } else { Named::OnlyThese }
        }
        LogEntry::Empty { .. }
        | LogEntry::Expire { .. }
        | LogEntry::Promises { .. }
        | LogEntry::BatchCommit { .. }
        | LogEntry::IdentifiedCommit { .. }
        | LogEntry::BatchOutcome { .. } => Named::OnlyThese,
        LogEntry::Metadata { .. }
        | LogEntry::GcFloor { .. }
        | LogEntry::Rebuilt { .. }
        | LogEntry::Closed { .. }
        | LogEntry::Stepped { .. }
        | LogEntry::Admitted { .. }
        | LogEntry::Left { .. }
        | LogEntry::LegacyDecided { .. }
        | LogEntry::LegacyFinished { .. }
        | LogEntry::RecordChanges { .. }
        | LogEntry::Quota { .. }
        | LogEntry::RecordScopes { .. }
        | LogEntry::Migration { .. }
        | LogEntry::Rules { .. }
        | LogEntry::HintOrigins { .. } => Named::All,
    }
}

fn of_writes<'a>(writes: impl IntoIterator<Item = &'a Write>, mut report: impl FnMut(&Bytes)) -> Named {
    for write in writes {
        match write.scope() {
            WriteScope::Key(key) => report(key),
            WriteScope::Shard => return Named::All,
            scope => {
                for key in scope.keys() {
                    report(key);
                }
            }
        }
    }
    Named::OnlyThese
}

/// Checks the invariant for one entry, in a shard that is small enough to compare all its keys.
#[cfg(debug_assertions)]
pub struct UnnamedKeys {
    /// The keys that may change.
    excused: Vec<Bytes>,
    /// All keys, with their versions.
    before: Vec<(Bytes, proto::hlc::Timestamp)>,
}

#[cfg(debug_assertions)]
impl UnnamedKeys {
    const MAX_KEYS: usize = 128;

    /// Records the keys before an entry is applied. `None` if any of them may change.
    pub fn before(machine: &crate::StateMachine, entry: &LogEntry) -> Option<UnnamedKeys> {
        let shard = machine.as_shard().filter(|shard| shard.state.len() <= Self::MAX_KEYS)?;
        let locks = shard.batches.prepared().map(|prepared| &prepared.locks);
        let mut excused = locks.map(|locks| locks.named().to_vec()).unwrap_or_default();
        let named = name_keys(entry, |key| excused.push(key.clone()));
        if named == Named::All || locks.is_some_and(KeyLocks::is_whole_shard) {
            return None;
        }
        let at_ms = machine.time_of(Some(entry)).wall_ms();
        let mut before = Vec::new();
        for (key, item) in shard.state.all_items() {
            before.push((Bytes::copy_from_slice(key), item.version));
            if item.changes_at_ms().is_some_and(|due_ms| due_ms <= at_ms) {
                excused.push(Bytes::copy_from_slice(key));
            }
        }
        Some(UnnamedKeys { excused, before })
    }

    /// Compares them with the keys after it.
    pub fn check(mut self, machine: &crate::StateMachine) {
        let shard = machine.as_shard().expect("it was a shard before");
        let items = shard.state.all_items();
        let mut after: Vec<_> =
            items.map(|(key, item)| (Bytes::copy_from_slice(key), item.version)).collect();
        for keys in [&mut self.before, &mut after] {
            keys.retain(|(key, _)| !self.excused.contains(key));
            keys.sort();
        }
        assert_eq!(self.before, after, "an entry has changed a key that it does not name");
    }
}
