//! A shard's side of two-phase commit without a sequencer, which protocol versions below 13 used.
//! Their logs and snapshots contain it. `batch` is its successor.
//!
//! A shard that has prepared its part applies nothing else until the entry with the outcome,
//! because its leader proposes nothing else (`group::legacy::two_phase`). No locks are needed,
//! and the part is applied to the state that it was prepared for.
//!
//! The deciding shard keeps a commit record until all participants have the outcome. A participant
//! queries it if the coordinator is unresponsive. If the transaction is not committed by then, the
//! deciding shard aborts it permanently.
//!
//! Current code holds this state in `Batches::legacy`, and sees a prepared part only through
//! `locks_shard`, `locked_since`, `transaction` and `applied_by`.

use crate::client_writes::done;
use crate::limits::MAX_UNFINISHED_TRANSACTIONS;
use crate::{Applied, ShardMachine, StateMachine};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::legacy::two_phase::{Commit, Prepare, TransactionId};
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::Dots;
use proto::ops::Transaction;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::values::stored_errors;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a shard knows of transactions over several shards.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct TwoPhase {
    prepared: Option<Box<Prepared>>,
    /// What may not be prepared or committed here any more, by its latest time.
    refused: BTreeSet<(Timestamp, TransactionId)>,
    /// What was committed here, until all participants have it.
    committed: BTreeMap<TransactionId, Committed>,
}

/// A part that waits for the outcome.
#[derive(Debug, Serialize, Deserialize)]
pub struct Prepared {
    /// The transaction.
    pub id: TransactionId,
    /// When it was prepared.
    pub at: Timestamp,
    /// The part, without what was watched: that has been found as it was.
    pub transaction: Transaction,
}

/// A transaction that was committed here.
#[derive(Debug, Serialize, Deserialize)]
pub struct Committed {
    /// When.
    pub at: Timestamp,
    /// The shards that must learn of it.
    pub participants: Vec<GroupId>,
}

/// The fate of a transaction, as far as the shard that decides knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It was committed at this time.
    Committed(Timestamp),
    /// It never will be.
    Refused,
    /// It may still be committed.
    Open,
}

impl TwoPhase {
    /// Whether there is nothing to remember.
    pub fn is_empty(&self) -> bool {
        self.prepared.is_none() && self.refused.is_empty() && self.committed.is_empty()
    }

    /// Whether a part waits for its outcome. It locks all keys, and excludes a sub-batch.
    #[inline]
    pub fn locks_shard(&self) -> bool {
        self.prepared.is_some()
    }

    /// When the part that locks the shard was prepared.
    #[inline]
    pub(crate) fn locked_since(&self) -> Option<Timestamp> {
        self.prepared().map(|prepared| prepared.at)
    }

    /// The steps of the part that locks the shard.
    pub(crate) fn transaction(&self) -> Option<&Transaction> {
        self.prepared().map(|prepared| &prepared.transaction)
    }

    /// The steps that an entry applies, if it commits a transaction or has its outcome.
    pub(crate) fn applied_by<'a>(&'a self, entry: &'a LogEntry) -> Option<&'a Transaction> {
        match entry {
            LogEntry::Write { action: EntryAction::LegacyCommit(part), .. } => Some(&part.transaction),
            LogEntry::LegacyDecided { committed: Some(_), id, .. } => {
                self.prepared().filter(|part| part.id == *id).map(|part| &part.transaction)
            }
            _ => None,
        }
    }

    /// The part that waits for its outcome.
    pub fn prepared(&self) -> Option<&Prepared> {
        self.prepared.as_deref()
    }

    /// What was committed here, until all participants have it.
    pub fn committed(&self) -> &BTreeMap<TransactionId, Committed> {
        &self.committed
    }

    /// The fate of a transaction that this shard decides.
    pub fn fate(&self, id: &TransactionId) -> Fate {
        match self.committed.get(id) {
            Some(committed) => Fate::Committed(committed.at),
            None if self.refused.contains(&(id.latest, *id)) => Fate::Refused,
            None => Fate::Open,
        }
    }

    /// Drops the abort records of transactions that are past their deadline anyway.
    pub(crate) fn age(&mut self, at: Timestamp) {
        while self.refused.first().is_some_and(|(latest, _)| *latest < at) {
            self.refused.pop_first();
        }
    }

    /// All participants have the outcome of these.
    pub(crate) fn forget(&mut self, ids: &[TransactionId]) {
        for id in ids {
            self.committed.remove(id);
        }
    }
}

fn refused(why: &str) -> Outcome {
    Outcome::Failed(Failure::new(ErrorKind::Retry, why))
}

impl StateMachine {
    /// Whether a part has been prepared, and this entry leaves open whether it belongs to the state
    /// as of `at`, or carries it out as a part of that state.
    pub(crate) fn awaits_legacy_outcome(&self, entry: Option<&LogEntry>, at: Timestamp) -> bool {
        let Some(part) = self.as_shard().and_then(|shard| shard.two_phase().prepared()) else { return false };
        match entry {
            Some(&LogEntry::LegacyDecided { id, committed, .. }) if id == part.id => {
                committed.is_some_and(|committed| committed <= at)
            }
            _ => true,
        }
    }
}

impl ShardMachine {
    /// Its transactions without a sequencer.
    pub fn two_phase(&self) -> &TwoPhase {
        &self.batches.legacy
    }

    /// Why no part of this transaction may be carried out here any more, if so.
    fn hindrance(&self, at: Timestamp, id: &TransactionId) -> Option<&'static str> {
        let is_late = at > id.latest && !self.arbitration.planted.is(Planted::PreparesTooLate)
            || self.batches.legacy.refused.contains(&(id.latest, *id));
        if is_late {
            return Some(stored_errors::TRANSACTION_TOO_LATE);
        }
        // No leader proposes one meanwhile.
        (self.batches.legacy.locks_shard() || self.batches.prepared().is_some())
            .then_some(stored_errors::TRANSACTION_IN_PROGRESS)
    }

    /// Prepares a part. The answer is 1, nil if something that was watched has changed, or a
    /// failure. After the last two the transaction cannot be committed.
    pub(crate) fn prepare(&mut self, at: Timestamp, part: Prepare, dots: &mut Dots) -> Outcome {
        if let Some(why) = self.hindrance(at, &part.id) {
            return refused(why);
        }
        if !self.are_as_they_were(&part.transaction.watches, dots) {
            return done(Reply::NilArray, Timestamp::ZERO, at);
        }
        let transaction = Transaction { watches: Vec::new(), ..part.transaction };
        if !(transaction.steps.is_empty() && self.arbitration.planted.is(Planted::WatchedNotLocked)) {
            self.batches.legacy.prepared = Some(Box::new(Prepared { id: part.id, at, transaction }));
        }
        done(Reply::Int(1), Timestamp::ZERO, at)
    }

    /// Commits a transaction, whose participants have all prepared, and carries out its part here.
    pub(crate) fn commit(&mut self, at: Timestamp, part: &Commit, dots: &mut Dots) -> Outcome {
        if let Some(why) = self.hindrance(at, &part.id) {
            return refused(why);
        }
        if self.batches.legacy.committed.len() >= MAX_UNFINISHED_TRANSACTIONS {
            return refused(
                "too many transactions over several shards wait for shards that do not answer; nothing was applied",
            );
        }
        let outcome = self.apply_atomic(at, &part.transaction, dots);
        if !matches!(outcome, Outcome::Done { reply: Reply::NilArray, .. }) {
            let committed = Committed { at, participants: part.participants.clone() };
            self.batches.legacy.committed.insert(part.id, committed);
        }
        outcome
    }

    /// The outcome of a transaction has come. If it was not committed, this shard will not take
    /// part in it any more.
    pub(crate) fn decided(
        &mut self,
        at: Timestamp,
        id: TransactionId,
        committed: Option<Timestamp>,
    ) -> Applied {
        let prepared = self.batches.legacy.prepared.take_if(|prepared| prepared.id == id);
        let mut outcome = None;
        let mut dots = Dots::NONE;
        if let Some(committed) = committed {
            if let Some(prepared) = prepared {
                outcome = Some(self.apply_atomic(at, &prepared.transaction, &mut dots));
                self.backdate_changes(committed);
            }
        } else if at <= id.latest && !self.batches.legacy.committed.contains_key(&id) {
            self.batches.legacy.refused.insert((id.latest, id));
        }
        Applied::LegacyOutcome { id, outcome, dots }
    }
}
