//! What the custodian of a shard's unresolved writes must learn about applied entries: the values
//! that expire, which a write may still need, and the writes that outdate a cached overlay.
//!
//! This is not replicated state. Nothing is recorded unless the custodian asks for it.

use crate::arbitration::KeptValue;
use crate::entries::{changed_by, empties};
use crate::{Applied, ShardMachine, StateMachine};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::{Dot, Operation};
use proto::ops::{Write, single_key};

/// What the custodian wants to learn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interest {
    /// The values that expire, and the writes that turn out to be duplicates.
    pub expiries: bool,
    /// Every change of a key.
    pub writes: bool,
}

/// What an entry did to one key.
#[derive(Debug)]
pub enum KeyChange {
    /// It resolved this tentative write. The flag says whether the write took effect.
    Resolved(Box<Operation>, bool),
    /// It applied this strong write to an existing value.
    Strong(Box<Write>),
    /// Anything else.
    Other,
}

/// The record since the custodian last took it.
#[derive(Debug, Default)]
pub struct Followed {
    interest: Interest,
    /// The time of the state after which `changes` is complete.
    pub since: Option<Timestamp>,
    /// The changes, in the order of the log.
    pub changes: Vec<(Bytes, KeyChange)>,
    /// The values that have expired.
    pub expired: Vec<(Bytes, KeptValue)>,
    /// The writes whose request ID another attempt had used. No kept value may get them.
    pub duplicates: Vec<Dot>,
}

impl Followed {
    pub(super) fn wants_expiries(&self) -> bool {
        self.interest.expiries
    }

    pub(super) fn note_duplicate(&mut self, dot: Dot) {
        self.duplicates.extend(self.interest.expiries.then_some(dot));
    }

    pub(super) fn wants_writes(&self) -> bool {
        self.interest.writes
    }
}

impl ShardMachine {
    /// Records the keys that an entry is about to change. `follow_result` refines the record.
    pub(super) fn follow_entry(&mut self, entry: &LogEntry) {
        if empties(entry, &self.batches) {
            self.followed.since = None;
        }
        let keys = changed_by(entry, &self.batches);
        let changes = keys.into_iter().map(|key| (Bytes::copy_from_slice(key), KeyChange::Other));
        self.followed.changes.extend(changes);
    }

    /// The value that this write removes if it sets an expiry that has already passed. For a write
    /// that renews the value, that is an expiry like any other.
    pub(super) fn value_that_may_expire_late(
        &self,
        at: Timestamp,
        operation: &Operation,
    ) -> Option<(Bytes, KeptValue)> {
        let is_late = self.followed.wants_expiries()
            && operation.ends_by(operation.lifetime(), at.wall_ms())
            && !operation.replaces_value();
        if !is_late {
            return None;
        }
        let key = single_key(&operation.write)?;
        Some((Bytes::copy_from_slice(key), KeptValue::before_entry(self, key, at)?))
    }

    /// Records what an entry with a single write did.
    pub(super) fn follow_result(&mut self, entry: &LogEntry, applied: &Applied) {
        let change = match (entry, applied) {
            (_, Applied::Tentative { verdict, .. }) if !verdict.is_final() => {
                return drop(self.followed.changes.pop());
            }
            (LogEntry::Tentative { operation, .. }, Applied::Tentative { took_effect, .. }) => {
                KeyChange::Resolved(operation.clone(), *took_effect)
            }
            (
                LogEntry::Write { action: EntryAction::Apply(write), .. },
                Applied::Write { fresh: true, .. },
            ) if single_key(write)
                .and_then(|key| self.state.get(key))
                .is_some_and(|item| item.past.born_ms() < self.state.last().wall_ms()) =>
            {
                KeyChange::Strong(Box::new(write.clone()))
            }
            _ => return,
        };
        if let Some((_, recorded)) = self.followed.changes.last_mut() {
            *recorded = change;
        }
    }
}

impl StateMachine {
    /// Sets what is recorded about the next entries.
    #[inline]
    pub fn follow(&mut self, interest: Interest) {
        if let StateMachine::Shard(shard) = self
            && shard.followed.interest != interest
        {
            let old = std::mem::take(&mut shard.followed);
            let since = interest.writes.then(|| shard.state.last());
            let kept = if interest.expiries { old } else { Followed::default() };
            shard.followed = Followed { interest, since, changes: Vec::new(), ..kept };
        }
    }

    /// Takes the record, and begins the next one.
    pub fn take_followed(&mut self) -> Followed {
        let StateMachine::Shard(shard) = self else { return Followed::default() };
        let interest = shard.followed.interest;
        let since = interest.writes.then(|| shard.state.last());
        std::mem::replace(&mut shard.followed, Followed { interest, since, ..Followed::default() })
    }
}
