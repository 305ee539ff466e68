//! Saves the earlier versions of the keys that entries change, while stable reads are on.

use super::{EarlierVersion, EarlierVersions, VersionBudget};
use crate::arbitration::overlay::Fate;
use crate::arbitration::{is_first_attempt, keys_of};
use crate::batch::{BatchProgress, Batches};
use crate::dedup::IdState;
use crate::entries::{changed_by, empties, writes_of};
use crate::{Applied, ShardMachine, StateMachine};
use bytes::Bytes;
use datatypes::growth::edited_places;
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::log::batch::BatchId;
use proto::log::entry::LogEntry;
use proto::log::tentative::{Dots, LAST_NUMBER, Operation, Origin};
use proto::ops::single_key;
use proto::values::slots::slot_of;
use smallvec::SmallVec;
use storage::state::{Item, ItemRef, Value};

/// The memory of an earlier version without its key, value and write.
const VERSION_BYTES: usize = 256;
/// The memory of the nodes and the leaf that a change of a large collection copies.
const PATH_BYTES: u64 = 4_096;
/// The memory of a write beyond its weight.
const WRITE_BYTES: usize = 384;

/// What `versions_before` has seen of an entry.
#[derive(Default)]
pub(crate) struct Before {
    versions: SmallVec<EarlierVersion, 1>,
    /// The newest deletions of the slots that the entry may change.
    deletions: SmallVec<(Slot, Timestamp), 1>,
    /// For the outcome of a batch: the keys that existed when it locked them.
    locked: Vec<Bytes>,
    /// Whether earlier versions cannot undo the entry.
    moves_base: bool,
}

/// About how much memory an earlier item keeps alive beside the key's current one, if the writes in
/// between have named this many places in it.
fn own_bytes(earlier: &Item, current: Option<ItemRef<'_>>, named_places: usize) -> u64 {
    let bytes = earlier.value.allocated_bytes();
    let edited = current
        .filter(|current| current.past.born_ms() == earlier.past.born_ms())
        .and_then(|current| current.value.outside_page());
    let Some(edited) = edited else { return bytes };
    if earlier.value.is_in_one_piece() {
        return bytes;
    }
    // Elements that leave a list or a stream together are neighbours. Others are scattered.
    let places = match edited {
        Value::List(_) | Value::Stream(_) => named_places,
        _ => named_places.max(earlier.value.elements().saturating_sub(edited.elements())),
    };
    bytes.min(places.max(1) as u64 * PATH_BYTES + bytes.saturating_sub(edited.allocated_bytes()))
}

/// The keys that an entry may change, each once, with the number of places that it names in each.
fn changed_places<'a>(entry: &'a LogEntry, batches: &'a Batches) -> SmallVec<(&'a Bytes, usize), 1> {
    if let LogEntry::Evict { .. } = entry {
        return changed_by(entry, batches).into_iter().map(|key| (key, 0)).collect();
    }
    let mut changed = SmallVec::<(&Bytes, usize), 1>::new();
    for write in writes_of(entry, batches) {
        let places = edited_places(write);
        match single_key(write) {
            Some(key) => changed.push((key, places)),
            None => changed.extend(keys_of(write).into_iter().map(|key| (key, places))),
        }
    }
    changed.sort_unstable();
    changed.dedup_by(|(key, places), (kept_key, kept_places)| {
        let is_repeated = key == kept_key;
        if is_repeated {
            *kept_places += *places;
        }
        is_repeated
    });
    changed
}

impl ShardMachine {
    /// The earlier versions, while stable reads are on.
    pub fn earlier_versions(&self) -> Option<&EarlierVersions> {
        self.earlier_versions.as_deref()
    }

    /// The oldest time at which this state can be read.
    pub fn base(&self) -> Timestamp {
        let base = self.earlier_versions().map_or(self.state.last(), EarlierVersions::base);
        let base = if self.arbitration.planted.is(Planted::ReadBelowBase) { Timestamp::ZERO } else { base };
        base.max(self.arbitration.oldest_readable())
    }

    /// The dots on which the present state may depend. No session has the mark of a closed origin.
    fn base_dots(&self) -> Dots {
        let mut dots = self.arbitration.resolved().clone();
        dots.retain(|dot| !dot.origin.is_hints() && dot.number < LAST_NUMBER);
        dots.join(&self.arbitration.all_dots());
        dots
    }

    /// Makes the present state the oldest that can be read.
    pub(crate) fn rebase(&mut self) {
        let base = self.state.last();
        let dots = self.earlier_versions.as_ref().map(|_| self.base_dots());
        if let (Some(versions), Some(dots)) = (&mut self.earlier_versions, dots) {
            versions.rebase(base, dots, self.state.lazy_free());
        }
    }

    /// Drops the earlier versions if the entry that was just applied has made them exceed the
    /// budget.
    #[inline]
    pub(crate) fn fit_versions(&mut self) {
        if let Some(versions) = &mut self.earlier_versions
            && !versions.charge.try_set(versions.bytes())
        {
            self.rebase();
        }
    }

    /// A key with this item, before a change at this time.
    fn version_with(&self, key: &[u8], item: Option<Item>, at: Timestamp) -> EarlierVersion {
        let key = self
            .earlier_versions()
            .and_then(|it| it.newest_key(key))
            .unwrap_or_else(|| Bytes::copy_from_slice(key));
        let sub_batch = self.batches.prepared().filter(|sub_batch| sub_batch.locks.cover(Some([&key])));
        let item = sub_batch.and_then(|sub_batch| sub_batch.saved.get(&key).cloned()).or(item);
        let lock = sub_batch.map(|sub_batch| (sub_batch.locked_at, Timestamp(u64::MAX)));
        let history = self.arbitration.save(&key);
        let bytes = (VERSION_BYTES + key.len()) as u64;
        EarlierVersion {
            key,
            at,
            item,
            history,
            lock,
            write: None,
            is_expiry: false,
            id: None,
            places: 0,
            bytes,
        }
    }

    fn keep_version(&mut self, mut earlier: EarlierVersion) {
        let current = self.state.stored(&earlier.key);
        let value_bytes = earlier.item.as_ref().map_or(0, |item| own_bytes(item, current, earlier.places));
        let write_bytes = earlier.write.as_ref().map_or(0, |write| WRITE_BYTES + write.0.weight_bytes());
        earlier.bytes += value_bytes + (write_bytes + earlier.history.bytes()) as u64;
        if let Some(versions) = &mut self.earlier_versions {
            versions.push(earlier);
        }
    }

    /// Whether the changes of the entry that is being applied need earlier versions.
    pub(crate) fn saves_versions(&self) -> bool {
        self.earlier_versions().is_some_and(|versions| versions.are_needed_at(self.state.last()))
    }

    /// Keeps the deletions that the expiries up to an entry at this time replace.
    pub(crate) fn keep_deletions(&mut self, at: Timestamp) {
        let Some(versions) = self.earlier_versions.as_mut().filter(|versions| versions.are_needed_at(at))
        else {
            return;
        };
        for (slot, expiry) in self.state.expiring_by(at) {
            versions.deletions.keep(slot, self.state.newest_deletion(slot), at);
            versions.deletions.keep(slot, expiry, at);
        }
    }

    /// Keeps the deletion of a key's slot, which the entry that is being applied may replace.
    pub(crate) fn keep_deletion_of(&mut self, key: &[u8]) {
        if let (Some(versions), slot) = (&mut self.earlier_versions, slot_of(key)) {
            versions.deletions.keep(slot, self.state.newest_deletion(slot), self.state.last());
        }
    }

    /// Keeps the item of a key that is expiring, whole or in some fields. Call it before the key's
    /// history changes.
    pub(crate) fn keep_expiring(&mut self, key: &[u8], item: Option<Item>) {
        let earlier = self.version_with(key, item, self.state.last());
        self.keep_version(EarlierVersion { is_expiry: true, ..earlier });
    }

    /// Before a batch's outcome, keeps the items that have expired under its lock without an
    /// earlier version: they were not swept yet, or the earlier versions began later.
    pub(crate) fn keep_saved(&mut self, id: BatchId) {
        let sub_batch = self.batches.prepared().filter(|it| it.sub_batch.id == id && self.saves_versions());
        let (Some(sub_batch), Some(versions)) = (sub_batch, self.earlier_versions()) else { return };
        let keys: Vec<Bytes> =
            sub_batch.saved.keys().filter(|key| !versions.has_under_lock(key)).cloned().collect();
        for key in &keys {
            self.keep_expiring(key, None);
        }
    }

    /// Records that a batch's writes had no effect on a key that has expired under its lock. The
    /// key then lives until its expiry, and not only until the commit.
    pub(crate) fn keep_unchanged(&mut self, key: &Bytes) {
        if self.saves_versions()
            && let Some(versions) =
                self.earlier_versions.as_mut().filter(|versions| versions.has_under_lock(key))
        {
            versions.unchanged.insert(key.clone());
        }
    }

    /// Takes the earlier versions of the keys that an entry at this time may change.
    pub(crate) fn versions_before(&self, entry: &LogEntry, at: Timestamp) -> Option<Before> {
        let versions = self.earlier_versions().filter(|versions| versions.are_needed_at(at))?;
        let lists_origin = matches!(entry, LogEntry::Rebuilt { .. } | LogEntry::Admitted { .. });
        if lists_origin || self.batches.legacy.locks_shard() || empties(entry, &self.batches) {
            return Some(Before { moves_base: true, ..Before::default() });
        }
        let keys = changed_places(entry, &self.batches);
        let earlier = |(key, places): (&Bytes, usize)| {
            let item = self.state.stored(key).map(ItemRef::to_item);
            EarlierVersion { places, ..self.version_with(key, item, at) }
        };
        let mut taken: SmallVec<EarlierVersion, 1> = keys.into_iter().map(earlier).collect();
        let id = match entry {
            LogEntry::Write { client: Some(id), .. } if self.dedup.ids.state_of(id) == IdState::New => {
                Some(id)
            }
            LogEntry::Tentative { operation, .. } if is_first_attempt(self, operation) => {
                operation.client.as_ref()
            }
            _ => None,
        };
        if let Some(first) = taken.first_mut() {
            first.id = id.map(|id| versions.hash_of_id(id));
        }
        let mut slots: SmallVec<Slot, 1> = taken.iter().map(|earlier| slot_of(&earlier.key)).collect();
        let mut locked = Vec::new();
        // The outcome of a batch also dates the expiries under its lock.
        if let (Some(sub_batch), LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. }) =
            (self.batches.prepared(), entry)
        {
            for (_, write, id) in sub_batch.sub_batch.identified_writes() {
                let key = keys_of(write).first().copied();
                if let Some(earlier) = taken.iter_mut().find(|earlier| Some(&earlier.key) == key) {
                    earlier.id = Some(versions.hash_of_id(id));
                }
            }
            slots.extend(sub_batch.saved.keys().map(|key| slot_of(key)));
            locked.extend(sub_batch.locks.named().iter().filter(|key| self.original(key).is_some()).cloned());
        }
        let deletions = slots.into_iter().map(|slot| (slot, self.state.newest_deletion(slot))).collect();
        Some(Before { versions: taken, deletions, locked, moves_base: false })
    }

    /// Keeps those earlier versions, now that the entry is applied.
    pub(crate) fn keep_versions(&mut self, before: Before, entry: &LogEntry, applied: &Applied) {
        let Before { mut versions, mut deletions, locked, moves_base } = before;
        deletions.retain(|(slot, deletion)| self.state.newest_deletion(*slot) != *deletion);
        if let Some(kept) = &mut self.earlier_versions {
            for (slot, deletion) in deletions {
                kept.deletions.keep(slot, deletion, self.state.last());
            }
            if let Applied::Batch(BatchProgress::Applied(_, committed)) = applied {
                for key in locked.iter().filter(|key| self.state.get(key).is_none()) {
                    kept.keep_batch_deletion(key, *committed, self.state.last());
                }
            }
        }
        match (entry, applied) {
            _ if moves_base => return self.rebase(),
            (_, Applied::Write { fresh: false, .. } | Applied::Gap { .. }) => return,
            (_, Applied::Tentative { verdict, .. }) if !verdict.is_final() => return,
            // No overlay shows a hint, so it counts like a strong write.
            (LogEntry::Tentative { operation, .. }, Applied::Tentative { took_effect, .. })
                if !operation.dot.origin.is_hints() =>
            {
                let fate = if *took_effect { self.fate_of_applied(operation) } else { Fate::NoEffectYet };
                let write = Box::new((Operation::clone(operation), fate));
                if let Some(earlier) = versions.first_mut() {
                    earlier.write = Some(write);
                }
            }
            (_, Applied::Batch(BatchProgress::Applied(_, committed))) => {
                let is_late = self.arbitration.planted.is(Planted::VersionDatedAtOutcome);
                self.unlock(&mut versions, if is_late { self.state.last() } else { *committed });
            }
            (_, Applied::Batch(BatchProgress::Dropped(_))) => {
                versions.clear();
                self.unlock(&mut versions, self.state.last());
            }
            (LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. }, _) => return,
            _ => {}
        }
        for earlier in versions {
            self.keep_version(earlier);
        }
    }

    /// The fate of the write that has just taken effect.
    fn fate_of_applied(&self, operation: &Operation) -> Fate {
        let item = single_key(&operation.write).and_then(|key| self.state.stored(key));
        match operation.found().zip(item) {
            Some((found, item)) if found.born_ms == item.past.born_ms() => Fate::ContinuedItsValue,
            _ => Fate::Applied,
        }
    }

    /// Dates the earlier versions of a batch's keys, whose lock ends at this time.
    fn unlock(&mut self, written: &mut SmallVec<EarlierVersion, 1>, until: Timestamp) {
        let Some(versions) = &mut self.earlier_versions else { return };
        let unchanged = std::mem::take(&mut versions.unchanged);
        written.retain(|earlier| !unchanged.contains(&earlier.key));
        written.sort_by(|one, other| one.key.cmp(&other.key));
        for earlier in written.iter_mut() {
            earlier.at = until;
            earlier.lock = earlier.lock.map(|(since, _)| (since, until));
        }
        versions.unlock(until, |key| written.binary_search_by(|earlier| earlier.key[..].cmp(key)).is_ok());
    }
}

impl StateMachine {
    /// Begins to keep earlier versions, unless it already does. `own` is this node's origin.
    pub fn begin_versions(&mut self, own: Origin, seed: u64, budget: &VersionBudget) {
        if let StateMachine::Shard(shard) = self
            && shard.earlier_versions.is_none()
        {
            let versions =
                EarlierVersions::new(own, seed, shard.state.last(), shard.base_dots(), budget.new_charge());
            shard.earlier_versions = Some(Box::new(versions));
        }
    }

    /// Drops all earlier versions, and keeps no more.
    pub fn end_versions(&mut self) {
        if let StateMachine::Shard(shard) = self
            && let Some(versions) = shard.earlier_versions.take()
        {
            versions.free(shard.state.lazy_free());
        }
    }

    /// Drops the earlier versions that the cut has reached.
    pub fn drop_versions(&mut self, cut: Timestamp) {
        if let StateMachine::Shard(shard) = self
            && let Some(versions) = &mut shard.earlier_versions
        {
            versions.drop_up_to(cut, shard.state.lazy_free());
        }
    }

    /// The latest time up to which the state is final, and depends only on dots for which
    /// `are_stable` holds.
    pub fn stable_time(&mut self, are_stable: impl Fn(&Dots) -> bool) -> Timestamp {
        let StateMachine::Shard(shard) = self else { return self.last() };
        let planted = shard.arbitration.planted;
        let safe = if planted.is(Planted::CutPassesLock) { shard.state.last() } else { shard.safe_time() };
        let limit = shard.earlier_versions.as_mut().and_then(|versions| versions.stable_until(are_stable));
        match limit {
            Some(limit) if !planted.is(Planted::CutPassesDots) => limit.min(safe),
            _ => safe,
        }
    }
}
