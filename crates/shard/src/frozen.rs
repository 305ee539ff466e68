//! Freezes a group's state for a snapshot, and restores it from one.
//!
//! `tables` encodes what is not in slots, `storage::snapshot` handles the files, and
//! `group::snapshot_transfer` sends them.
//!
//! `reload` replaces a shard's state by its own snapshot, so that tests reach the stored forms. The
//! slots pass through the pieces of which files and transfers consist, and indexes are rebuilt as
//! after a restart. A state that differs is not installed.

use crate::bookkeeping::AppliedQuota;
use crate::change_history::ChangeHistory;
use crate::table_sections::Sections;
use crate::uploads::Uploads;
use crate::{MetadataMachine, ShardMachine, StateMachine, tables};
use bytes::Bytes;
use instruments::impossible;
use metadata::state::MetadataState;
use proto::hlc::Timestamp;
use proto::ids::Slot;

use proto::values::slots::slot_of;

use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::snapshot::{SlotAssembler, SlotPieces};
use storage::state::{Item, LazyFree, ShardState, SlotState};

impl Frozen {
    /// A hash of the data and its tables. It does not change while nothing is written.
    pub fn digest(&self) -> u128 {
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        for (slot, state) in &self.slots {
            hash.update(&slot.0.to_le_bytes());
            hash.update(&state.digest().to_le_bytes());
        }
        // Skip the timestamp, which advances without writes.
        let tables = postcard::take_from_bytes::<Timestamp>(&self.tables);
        hash.update(tables.map_or(&self.tables[..], |(_, rest)| rest));
        hash.digest128()
    }

    /// Gives these keys the values that they have in `state`, with versions up to `last`.
    pub fn copy_keys(&mut self, state: &ShardState, keys: &[Bytes], last: Timestamp) {
        for key in keys {
            let Ok(at) = self.slots.binary_search_by_key(&slot_of(key), |(slot, _)| *slot) else { continue };
            let slot = Arc::make_mut(&mut self.slots[at].1);
            match state.get(key) {
                Some(item) => {
                    slot.put(
                        key,
                        Item::new(item.value.to_value(), item.version.min(last), item.expires_at_ms()),
                    );
                }
                None => drop(slot.remove(key)),
            }
        }
    }

    /// The number of keys.
    pub fn keys(&self) -> u64 {
        self.slots.iter().map(|(_, slot)| slot.len() as u64).sum()
    }
}

/// A frozen copy of a state machine. It is cheap to take, and later entries do not change it.
#[derive(Clone, Debug, Default)]
pub struct Frozen {
    /// The slots of a shard with their content; none for the metadata group.
    pub slots: Vec<(Slot, Arc<SlotState>)>,
    /// Everything else, encoded.
    pub tables: Bytes,
    /// The rebuilt replicas, encoded separately. A snapshot offer names them before the tables are
    /// sent.
    pub rebuilds: Bytes,
}

impl StateMachine {
    /// A copy of the state as it is now, for a snapshot.
    pub fn freeze(&self) -> Frozen {
        let prepared = self.as_shard().and_then(|shard| shard.batches.prepared());
        self.freeze_with(
            self.change_history(),
            &prepared.map_or_else(Vec::new, |prepared| prepared.staged.encode()),
            self.as_shard().map(ShardMachine::uploads),
        )
    }

    /// Freezes the state for a backup. A restored cluster has no use for the history, staged values
    /// or uploads, so they are left out.
    pub fn freeze_for_backup(&self) -> Frozen {
        self.freeze_with(None, &[], None)
    }

    fn freeze_with(
        &self,
        history: Option<&ChangeHistory>,
        staged: &[Bytes],
        uploads: Option<&Uploads>,
    ) -> Frozen {
        let slots = self.as_shard().map(|shard| shard.state.freeze()).unwrap_or_default();
        Frozen {
            slots,
            tables: self.tables(Sections::default(), history, staged, uploads, true),
            rebuilds: encode(self.rebuilds()),
        }
    }

    /// The history of changes, if any key is watched.
    pub fn change_history(&self) -> Option<&ChangeHistory> {
        self.as_shard()?.change_history.as_deref()
    }

    /// The history of changes, if any key is watched, to manage its backlog.
    pub fn change_history_mut(&mut self) -> Option<&mut ChangeHistory> {
        self.as_shard_mut()?.change_history.as_deref_mut()
    }

    /// Everything that is not in slots, encoded. The filters can be large, so digests omit them.
    fn tables(
        &self,
        sections: Sections<'_>,
        history: Option<&ChangeHistory>,
        staged: &[Bytes],
        uploads: Option<&Uploads>,
        with_filters: bool,
    ) -> Bytes {
        match self {
            StateMachine::Shard(shard) => {
                tables::encode(shard, sections, history, staged, uploads, with_filters)
            }
            StateMachine::Metadata(it) => encode(&(it.last, it.state.encode(), &it.rebuilds)),
        }
    }

    /// The planted bug: a snapshot without the dedup table.
    pub fn freeze_without_dedup(&self) -> Frozen {
        let mut frozen = self.freeze();
        if let StateMachine::Shard(shard) = self {
            frozen.tables = tables::encode_without_dedup(shard);
        }
        frozen
    }

    /// Replaces the whole state by that of a snapshot. `slots` must be all slots of the shard, or
    /// none for the metadata group. Returns `false`, and changes nothing, if the tables are
    /// invalid or a slot belongs to another shard.
    pub fn restore(&mut self, slots: BTreeMap<Slot, Arc<SlotState>>, tables: &[u8]) -> bool {
        let Some(shard) = self.as_shard() else { return self.restore_loaded(None, tables) };
        if !slots.keys().all(|slot| shard.state.covers(*slot)) {
            return false;
        }
        let mut state = ShardState::new(shard.state.first_slot(), shard.state.slot_count());
        for (slot, content) in slots {
            state.replace_slot(slot, content);
        }
        self.restore_loaded(Some(state), tables)
    }

    /// Replaces the whole state by that of a snapshot whose slots are already loaded, as `restore`
    /// does.
    pub fn restore_loaded(&mut self, state: Option<ShardState>, tables: &[u8]) -> bool {
        let StateMachine::Metadata(metadata) = self else {
            return state.map_or_else(impossible, |state| self.restore_shard(state, tables).is_some());
        };
        let Ok((last, bytes, rebuilds)) = postcard::from_bytes::<(_, Bytes, _)>(tables) else { return false };
        let Ok(state) = MetadataState::decode(&bytes) else { return false };
        **metadata = MetadataMachine { state, last, rebuilds };
        true
    }

    /// Imports this shard's slots from a shard of another cluster, to restore a backup: the data
    /// with versions and expiries, the request IDs and the conflict log. That cluster's write
    /// channels, replicas and origins are omitted.
    pub fn take_over(&mut self, other: &StateMachine) {
        let (StateMachine::Shard(shard), StateMachine::Shard(other)) = (self, other) else { return };
        let first = shard.state.first_slot();
        let own = first..Slot(first.0 + shard.state.slot_count());
        let last = shard.state.last().max(other.state.last());
        let slots = other.state.freeze();
        for (slot, content) in slots.into_iter().filter(|(slot, _)| own.contains(slot)) {
            shard.state.replace_slot(slot, content);
        }
        shard.state.advance(last);
        let scale = shard.limit_scale();
        shard.arbitration.take_over(&other.arbitration, &own, scale);
        if let (None, Some(AppliedQuota { quota, .. })) = (shard.quota, other.quota) {
            shard.set_quota(quota, other.dedup.ids.seed(), last);
        }
        shard.dedup.ids.join(&other.dedup.ids, last);
        shard.enforce_quota();
    }

    /// Removes the keys that a restore leaves out, before [`StateMachine::take_over`] imports the
    /// others. `is_kept` gets their slots and stored names. Returns their number.
    pub fn retain_keys(&mut self, is_kept: impl Fn(Slot, &[u8]) -> bool) -> usize {
        let StateMachine::Shard(shard) = self else { return 0 };
        shard.state.retain(is_kept)
    }

    /// A hash of the whole replicated state. It visits the tables and every slot, which is too
    /// expensive to do for every entry.
    pub fn digest(&self) -> u128 {
        let mut hash = xxhash_rust::xxh3::Xxh3::new();
        let rest = self.tables(Sections::for_digest(&mut hash), None, &[], None, false);
        hash.update(&rest);
        if let Some(history) = self.change_history() {
            hash.update(&history.summary());
        }
        if let StateMachine::Shard(shard) = self {
            if !shard.arbitration.has_legacy_bookkeeping() {
                let mut summary = Vec::new();
                shard.filters.summarize(&mut summary);
                shard.dedup.ids.filter().summarize(&mut summary);
                if !shard.arbitration.has_legacy_expired_values() {
                    shard.arbitration.expired_values.summarize(&mut summary);
                }
                hash.update(&encode(&summary));
            }
            if !shard.uploads.is_empty() {
                hash.update(&encode(&shard.uploads.summary()));
            }
            for (slot, digest) in shard.state.touched_slot_digests() {
                hash.update(&slot.0.to_le_bytes());
                hash.update(&digest.to_le_bytes());
            }
        }
        hash.digest128()
    }

    /// Reloads a shard. The error names the part that a snapshot does not preserve.
    pub fn reload(&mut self) -> Result<(), String> {
        let Some(shard) = self.as_shard() else { return Ok(()) };
        let mut copy = StateMachine::before_log(shard.state.first_slot(), shard.state.slot_count());
        let frozen = self.freeze();
        let slots = frozen.slots.into_iter().map(|(slot, content)| Ok((slot, recoded(slot, content)?)));
        let slots = slots.collect::<Result<BTreeMap<_, _>, String>>()?;
        let is_same = copy.restore(slots.clone(), &frozen.tables)
            && copy.digest() == self.digest()
            && copy.freeze().tables == frozen.tables;
        if !is_same || !self.restore(slots, &frozen.tables) {
            return Err("its tables change when they are decoded".to_owned());
        }
        if let StateMachine::Shard(shard) = self {
            // Otherwise the old state would count against the memory limit for a while.
            *shard.state.lazy_free() = LazyFree::default();
        }
        Ok(())
    }
}

fn encode<T: Serialize>(value: &T) -> Bytes {
    Bytes::from(postcard::to_vec(value).expect("encoding to memory cannot fail"))
}

/// Encodes and decodes a slot, and checks its digest.
fn recoded(slot: Slot, content: Arc<SlotState>) -> Result<Arc<SlotState>, String> {
    let mut assembler = SlotAssembler::new(slot, content.digest());
    let decoded = SlotPieces::new(content)
        .try_fold(None, |_, piece| assembler.push(&piece))
        .map_err(|error| format!("slot {slot} changes when it is decoded ({error:?})"))?;
    Ok(Arc::new(decoded.expect("the last piece completes a slot")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::values::slots::slot_of;
    use storage::state::Item;

    #[test]
    fn a_reload_installs_an_equal_copy() {
        let mut machine = StateMachine::shard(slot_of(b"k"), 1);
        let StateMachine::Shard(shard) = &mut machine else { unreachable!() };
        shard.state.advance(Timestamp(5));
        shard.state.put(b"k", Item::string(b"value", Timestamp(5)));
        let before = machine.freeze();
        let digest = machine.digest();
        assert_eq!(machine.reload(), Ok(()));
        let after = machine.freeze();
        assert_eq!((after.keys(), machine.digest()), (1, digest));
        assert!(!Arc::ptr_eq(&before.slots[0].1, &after.slots[0].1));
    }
}
