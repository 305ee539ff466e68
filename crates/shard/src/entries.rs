//! Applies one log entry: finds its time, expires keys, and passes it to the module for its kind.
//!
//! The writes of an entry include those of a prepared sub-batch that it applies.

use crate::arbitration::{self, Verdict, keys_of};
use crate::batch::Batches;
use crate::legacy;
use crate::rebuilds::Rebuild;
use crate::{Applied, MetadataMachine, ShardMachine, StateMachine};
use bytes::Bytes;
use instruments::Planted;
use metadata::state::Change;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, ReplicaId};
use proto::log::batch::BatchId;
use proto::log::entry::{EntryAction, LogEntry};
use proto::log::tentative::{Operation, Origin};
use proto::ops::{Transaction, Write, single_key};
use proto::wire::Reader;
use smallvec::SmallVec;
use std::mem::take;

impl StateMachine {
    /// The commit timestamp that an entry would get if it came next.
    pub fn time_of(&self, entry: Option<&LogEntry>) -> Timestamp {
        entry.map_or(Timestamp::ZERO, LogEntry::proposed).max(self.last().next())
    }

    /// Applies one committed entry. Bytes that do not decode, including the Raft library's own
    /// empty entries, only advance the time.
    pub fn apply(&mut self, data: &[u8]) -> Applied {
        self.apply_decoded(Reader::copying(data).take().as_mut())
    }

    /// Like `apply`. It takes the content out of a batch's entry. The state keeps no reference to
    /// the memory of a plain SET.
    #[inline]
    pub fn apply_decoded(&mut self, entry: Option<&mut LogEntry>) -> Applied {
        let at = self.time_of(entry.as_deref());
        match self {
            StateMachine::Shard(shard) if shard.uploads.is_empty() => shard.apply(at, entry),
            StateMachine::Shard(shard) => shard.apply_with_uploads(at, entry),
            StateMachine::Metadata(metadata) => metadata.apply(at, entry.as_deref()),
        }
    }

    /// Whether the next entry may flush a database.
    pub fn is_flushed_by(&self, entry: Option<&LogEntry>) -> bool {
        self.as_shard().zip(entry).is_some_and(|(shard, entry)| empties(entry, &shard.batches))
    }

    /// The keys that the next entry may write or evict.
    pub fn keys_changed_by(&self, entry: Option<&LogEntry>) -> Vec<Bytes> {
        let (Some(shard), Some(entry)) = (self.as_shard(), entry) else { return Vec::new() };
        let keys = changed_by(entry, &shard.batches);
        keys.into_iter().map(|key| Bytes::copy_from_slice(key)).collect()
    }
}

/// The replica that an entry admits, and the base of its origin, unless an earlier version wrote
/// the entry.
#[inline]
fn admitted_by(entry: &LogEntry) -> Option<(ReplicaId, Rebuild, Option<u64>)> {
    match *entry {
        LogEntry::Rebuilt { replica, nonce, data_dir, .. } => {
            Some((replica, Rebuild { nonce, data_dir }, None))
        }
        LogEntry::Admitted { replica, nonce, data_dir, base, .. } => {
            Some((replica, Rebuild { nonce, data_dir }, Some(base)))
        }
        _ => None,
    }
}

impl MetadataMachine {
    fn apply(&mut self, at: Timestamp, entry: Option<&LogEntry>) -> Applied {
        self.last = at;
        if let Some((replica, rebuild, _)) = entry.and_then(admitted_by) {
            self.rebuilds.take_in(replica, rebuild);
        }
        let Some(LogEntry::Metadata { change, .. }) = entry else { return Applied::Quietly };
        if let Ok(change) = Change::decode(change) {
            self.state.apply(&change);
        }
        Applied::Metadata
    }
}

impl ShardMachine {
    /// The uploads of a sub-batch stay, because a later attempt needs them again.
    #[cold]
    fn apply_with_uploads(&mut self, at: Timestamp, mut entry: Option<&mut LogEntry>) -> Applied {
        self.uploads.expire(at);
        let used = entry.as_deref_mut().map(|entry| self.uploads.complete(at, entry)).unwrap_or_default();
        let applied = self.apply(at, entry);
        if matches!(applied, Applied::Write { .. }) {
            self.uploads.remove(&used);
        }
        applied
    }

    #[inline]
    fn apply(&mut self, at: Timestamp, mut entry: Option<&mut LogEntry>) -> Applied {
        if let Some(entry @ LogEntry::IdentifiedCommit { .. }) = entry.as_deref_mut() {
            crate::batch::request_ids::decide_commit(&self.dedup.ids, entry);
        }
        if let Some((replica, rebuild, base)) = entry.as_deref().and_then(admitted_by) {
            match (self.rebuilds.take_in(replica, rebuild), base) {
                (false, _) => {}
                (true, Some(base)) => {
                    self.origins.list(Origin::of_data_dir(replica.node(), rebuild.data_dir), at, base)
                }
                (true, None) => {
                    self.origins.list_data_dirs(replica.node(), rebuild.data_dir, &self.arbitration)
                }
            }
            self.follow_origins();
        }
        let before = match entry.as_deref() {
            Some(entry) if self.earlier_versions.is_some() => self.versions_before(entry, at),
            _ => None,
        };
        self.expire(at, entry.as_deref());
        if self.state.may_hide_fields()
            && let Some(entry) = entry.as_deref()
        {
            self.expire_fields_of(entry);
        }
        if self.change_history.is_some()
            || matches!(entry, Some(LogEntry::RecordChanges { .. } | LogEntry::RecordScopes { .. }))
        {
            self.update_recordings(at, entry.as_deref());
        }
        if let (Some(touched), Some(entry)) = (&mut self.touched, entry.as_deref())
            && (!self.arbitration.planted.is(Planted::WokenByPushesOnly)
                || matches!(entry, LogEntry::Write { action: EntryAction::Apply(_), .. }))
        {
            let keys = written_by(entry, &self.batches);
            touched.keys.extend(keys.into_iter().map(|key| Bytes::copy_from_slice(key)));
            touched.is_everything |= empties(entry, &self.batches);
        }
        if let Some(&LogEntry::Stepped { by_ms, .. }) = entry.as_deref() {
            self.dedup.ids.keep_longer(by_ms);
            self.filters.keep_longer(by_ms);
        }
        if let Some(entry) = entry.as_deref()
            && self.followed.wants_writes()
        {
            self.follow_entry(entry);
        }
        if matches!(
            entry,
            Some(
                LogEntry::Write { .. }
                    | LogEntry::Tentative { .. }
                    | LogEntry::BatchCommit { .. }
                    | LogEntry::BatchOutcome { .. }
            )
        ) {
            self.written_at = at;
        }
        self.dedup.ids.age(at);
        self.batches.legacy.age(at);
        let applied = entry.as_deref_mut().map_or(Applied::Quietly, |entry| self.execute(at, entry));
        if let Some(entry) = entry.as_deref()
            && self.followed.wants_writes()
        {
            self.follow_result(entry, &applied);
        }
        if let (Some(before), Some(entry)) = (before, entry.as_deref()) {
            self.keep_versions(before, entry, &applied);
        }
        if let Some(history) = &mut self.change_history {
            history.complete(at);
        }
        self.fit_versions();
        self.enforce_quota();
        if self.arbitration.planted.is(Planted::TombstonesDropped) {
            self.arbitration.drop_deletions(&self.state);
        }
        applied
    }

    /// Lets the expiry of hidden fields take effect in the hashes that an entry writes or watches,
    /// so that it comes before the entry for versions, notifications and arbitration. One field is
    /// enough for that, and a drained hash is removed as a whole.
    #[cold]
    fn expire_fields_of(&mut self, entry: &LogEntry) {
        let mut keys: Vec<Bytes> = written_by(entry, &self.batches).into_iter().cloned().collect();
        if let LogEntry::Write { action: EntryAction::Atomic(transaction), .. } = entry {
            keys.extend(transaction.watches.iter().map(|watch| watch.key.clone()));
        }
        let at = self.state.last();
        for key in keys {
            let was_swept = self.state.stored(&key).is_some_and(|item| item.version == at);
            if was_swept || !self.state.has_hidden_fields(&key) {
                continue;
            }
            if self.saves_versions() {
                self.keep_deletion_of(&key);
                self.keep_expiring(&key, self.state.stored(&key).map(|item| item.to_item()));
            }
            let Some(hash) = self.state.sweep_some_fields_of(&key, 1) else { continue };
            arbitration::note_expired_fields(&mut self.arbitration, &hash);
            self.notify_expired_fields(&key);
            if let Some(touched) = &mut self.touched {
                touched.expired.push(Bytes::from(hash.key));
            }
        }
    }

    /// Does what is particular to an entry's kind.
    #[inline]
    fn execute(&mut self, at: Timestamp, entry: &mut LogEntry) -> Applied {
        legacy::rules::mark_write(self, entry);
        let mut progress = None;
        match entry {
            LogEntry::Write { position, client, action, .. } => {
                return self.write(at, *position, client.as_ref(), action);
            }
            LogEntry::Tentative { .. } if self.arbitration.planted.is(Planted::EntryPanics) => {
                panic!("a planted bug")
            }
            LogEntry::Tentative { operation, .. } => return self.resolve(at, operation),
            LogEntry::LegacyDecided { id, committed, .. } => return self.decided(at, *id, *committed),
            LogEntry::LegacyFinished { ids, .. } => self.batches.legacy.forget(ids),
            LogEntry::BatchPrepare { sub_batch, .. } => progress = self.prepare_batch(at, take(sub_batch)),
            LogEntry::BatchCommit { commit, .. } => progress = self.commit_batch(at, take(commit)),
            LogEntry::BatchOutcome { id, committed, .. } => progress = self.finish_batch(at, *id, *committed),
            LogEntry::Promises { promises, hints, watermarks, .. } => {
                self.record_promises(promises, *hints, watermarks)
            }
            LogEntry::GcFloor { gc_floor, watermarks, .. } => {
                self.arbitration.raise_floor(*gc_floor, watermarks)
            }
            LogEntry::Closed { origin, .. } => {
                self.arbitration.close(*origin);
                self.origins.close(*origin);
                self.follow_origins();
                if self.arbitration.planted.is(Planted::DedupRowDropped) {
                    self.dedup.forget_coordinator(CoordinatorId(origin.node.0));
                }
            }
            LogEntry::Left { origin, since, .. } => {
                self.origins.leave(*origin, *since);
                self.follow_origins();
            }
            LogEntry::Evict { victims, .. } => self.evict(at, victims),
            LogEntry::Quota { quota, seed, .. } => self.set_quota(*quota, *seed, at),
            LogEntry::Rules { version, .. } => legacy::rules::apply_entry(self, *version),
            LogEntry::HintOrigins { nodes, .. } => self.set_hint_origins(nodes),
            // `decide_commit` has replaced it.
            LogEntry::IdentifiedCommit { .. } => instruments::impossible(),
            LogEntry::Empty { .. }
            | LogEntry::Metadata { .. }
            | LogEntry::Rebuilt { .. }
            | LogEntry::Admitted { .. }
            | LogEntry::Stepped { .. }
            | LogEntry::Migration { .. }
            | LogEntry::RecordChanges { .. }
            | LogEntry::RecordScopes { .. }
            | LogEntry::Expire { .. } => {}
        }
        progress.map_or(Applied::Quietly, Applied::Batch)
    }

    /// Resolves a tentative write, and emits its keyspace notifications.
    fn resolve(&mut self, at: Timestamp, operation: &Operation) -> Applied {
        self.keep_departed_ids();
        self.state.charge(datatypes::replay_cost::of_arbitration(&operation.write));
        let endangered = self.value_that_may_expire_late(at, operation);
        let is_duplicate = arbitration::is_duplicate(&*self, operation);
        let verdict = self.observing(&operation.write, None, |shard, report| {
            arbitration::resolve(shard, at, operation, report)
        });
        self.followed.expired.extend(endangered.filter(|(key, _)| self.state.get(key).is_none()));
        Applied::Tentative {
            dot: operation.dot,
            at,
            verdict,
            took_effect: verdict == Verdict::Applied && !is_duplicate,
        }
    }
}

/// Most entries have one write of one key.
type Few<T> = SmallVec<T, 2>;

pub(super) fn writes_of<'a>(entry: &'a LogEntry, batches: &'a Batches) -> Few<&'a Write> {
    let of_batch = |id: BatchId| {
        let prepared = batches.prepared().filter(|prepared| prepared.sub_batch.id == id);
        prepared.map_or_else(Few::new, |prepared| prepared.sub_batch.writes().collect())
    };
    match entry {
        LogEntry::Write { action: EntryAction::Apply(write), .. } => SmallVec::from([write]),
        LogEntry::Write { action: EntryAction::Atomic(transaction), .. } => transaction.writes().collect(),
        LogEntry::Tentative { operation, .. } => SmallVec::from([&operation.write]),
        LogEntry::BatchOutcome { committed: Some(_), id, .. } => of_batch(*id),
        LogEntry::BatchCommit { commit, .. } | LogEntry::IdentifiedCommit { commit, .. } => {
            of_batch(commit.id)
        }
        LogEntry::Write { action: EntryAction::LegacyCommit(_), .. } | LogEntry::LegacyDecided { .. } => {
            batches.legacy.applied_by(entry).into_iter().flat_map(Transaction::writes).collect()
        }
        _ => Few::new(),
    }
}

/// The keys that an entry writes.
pub(super) fn written_by<'a>(entry: &'a LogEntry, batches: &'a Batches) -> Few<&'a Bytes> {
    if let LogEntry::Tentative { operation, .. } = entry
        && let Some(key) = single_key(&operation.write)
    {
        return SmallVec::from([key]);
    }
    writes_of(entry, batches).into_iter().flat_map(keys_of).collect()
}

/// The keys that an entry writes or evicts.
pub(super) fn changed_by<'a>(entry: &'a LogEntry, batches: &'a Batches) -> Few<&'a Bytes> {
    match entry {
        LogEntry::Evict { victims, .. } => victims.keys.iter().map(|(key, _)| key).collect(),
        _ => written_by(entry, batches),
    }
}

/// Whether an entry empties the shard, or a database in it.
pub(super) fn empties(entry: &LogEntry, batches: &Batches) -> bool {
    writes_of(entry, batches).into_iter().any(Write::is_flush)
}
