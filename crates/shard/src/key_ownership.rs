//! Checks that the keys of a request, an entry or a snapshot belong to a group.
//!
//! A shard's state is an array of its own slots, and an access outside it would stop the node. So
//! keys from a peer or a disk are checked first. The metadata group has no keys.

use crate::StateMachine;
use crate::arbitration::Arbitration;
use crate::batch::{Batches, PreparedSubBatch};
use bytes::Bytes;
use proto::log::batch::SubBatch;
use proto::log::entry::{EntryAction, LogEntry};
use proto::ops::{Read, Step, StringRead, Transaction, Watch, Write, WriteScope, keys_of_read};
use proto::peer::eviction::Victims;
use proto::values::slots::slot_of;

impl StateMachine {
    /// Whether this is a shard that has the key's slot.
    pub fn owns_key(&self, key: &[u8]) -> bool {
        self.as_shard().is_some_and(|shard| shard.state.covers(slot_of(key)))
    }

    fn owns_all(&self, keys: &[&Bytes]) -> bool {
        keys.iter().all(|key| self.owns_key(key))
    }

    /// Whether this shard owns all keys of a read.
    pub fn owns_read(&self, read: &Read) -> bool {
        match read {
            Read::String(StringRead::Get { key }) => self.owns_key(key),
            _ => self.owns_all(&keys_of_read(read).unwrap_or_default()),
        }
    }

    /// Whether this shard owns all keys of a write.
    pub fn owns_write(&self, write: &Write) -> bool {
        match write.scope() {
            WriteScope::Key(key) => self.owns_key(key),
            WriteScope::Pairs(pairs) => pairs.iter().all(|(key, _)| self.owns_key(key)),
            scope => self.owns_all(&scope.keys()),
        }
    }

    /// Whether this shard owns all keys of a transaction.
    pub fn owns_steps(&self, watches: &[Watch], steps: &[Step]) -> bool {
        watches.iter().all(|watch| self.owns_key(&watch.key))
            && steps.iter().all(|step| match step {
                Step::Write(write) => self.owns_write(write),
                Step::Read(read) => self.owns_read(read),
                Step::Publish(_) | Step::RequestId(_) => true,
            })
    }

    fn owns_transaction(&self, transaction: &Transaction) -> bool {
        self.owns_steps(&transaction.watches, &transaction.steps)
    }

    /// Whether this shard owns all keys of a sub-batch.
    pub fn owns_sub_batch(&self, sub_batch: &SubBatch) -> bool {
        sub_batch.reads.iter().all(|key| self.owns_key(key))
            && sub_batch.effects.iter().all(|effect| self.owns_write(&effect.write))
            && self.owns_steps(&sub_batch.watches, &sub_batch.steps)
    }

    pub(super) fn owns_tables(&self, arbitration: &Arbitration, batches: &Batches) -> bool {
        let owns_prepared = |PreparedSubBatch { sub_batch, locks, saved, .. }: &PreparedSubBatch| {
            self.owns_sub_batch(sub_batch)
                && locks.named().iter().chain(saved.keys()).all(|key| self.owns_key(key))
        };
        arbitration.keys_with_history().all(|key| self.owns_key(key))
            && batches.legacy.transaction().is_none_or(|prepared| self.owns_transaction(prepared))
            && batches.prepared().is_none_or(owns_prepared)
    }

    /// Whether it has all keys of an eviction.
    pub fn owns_victims(&self, victims: &Victims) -> bool {
        victims.keys.iter().all(|(key, _)| self.owns_key(key))
    }

    /// Whether it has all keys of a forwarded request.
    pub fn owns_action(&self, action: &EntryAction) -> bool {
        match action {
            EntryAction::Apply(write) => self.owns_write(write),
            EntryAction::Read(read) => {
                EntryAction::decode_read(read).is_some_and(|read| self.owns_read(&read))
            }
            EntryAction::Atomic(transaction) => self.owns_transaction(transaction),
            EntryAction::LegacyPrepare(part) => self.owns_transaction(&part.transaction),
            EntryAction::LegacyCommit(part) => self.owns_transaction(&part.transaction),
            // A script's keys are checked when it runs, and the sequencer has those of all shards.
            EntryAction::Run(_)
            | EntryAction::Sequence { .. }
            | EntryAction::Nothing
            | EntryAction::RejectOutOfMemory
            | EntryAction::RejectDiskFull
            | EntryAction::RejectLocked
            | EntryAction::Return(_)
            | EntryAction::Upload(_) => true,
        }
    }

    /// Whether it has all keys of a log entry.
    pub fn owns_entry(&self, entry: &LogEntry) -> bool {
        match entry {
            // A read that does not decode still uses its number.
            LogEntry::Write { action: EntryAction::Read(read), .. } => {
                EntryAction::decode_read(read).is_none_or(|read| self.owns_read(&read))
            }
            LogEntry::Write { action, .. } => self.owns_action(action),
            LogEntry::Tentative { operation, .. } => operation.writes().all(|write| self.owns_write(write)),
            LogEntry::BatchPrepare { sub_batch, .. } => self.owns_sub_batch(sub_batch),
            LogEntry::Evict { victims, .. } => self.owns_victims(victims),
            LogEntry::Empty { .. }
            | LogEntry::Metadata { .. }
            | LogEntry::GcFloor { .. }
            | LogEntry::Rebuilt { .. }
            | LogEntry::Closed { .. }
            | LogEntry::Stepped { .. }
            | LogEntry::Expire { .. }
            | LogEntry::Admitted { .. }
            | LogEntry::Left { .. }
            | LogEntry::Migration { .. }
            | LogEntry::Rules { .. }
            | LogEntry::HintOrigins { .. }
            | LogEntry::LegacyDecided { .. }
            | LogEntry::LegacyFinished { .. }
            | LogEntry::BatchCommit { .. }
            | LogEntry::IdentifiedCommit { .. }
            | LogEntry::BatchOutcome { .. }
            | LogEntry::RecordChanges { .. }
            | LogEntry::RecordScopes { .. }
            | LogEntry::Quota { .. }
            | LogEntry::Promises { .. } => true,
        }
    }
}
