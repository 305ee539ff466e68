//! Takes the images of the keys that entries change (`images`), while stable reads are on.

use crate::arbitration::is_first_attempt;
use crate::batch::BatchProgress;
use crate::dedup::IdState;
use crate::entries::{changed_by, empties};
use crate::images::{Image, Images};
use crate::{Applied, ShardMachine, StateMachine};
use bytes::Bytes;
use instruments::Planted;
use proto::batch::BatchId;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::log_entry::LogEntry;
use proto::slots::slot_of;
use proto::tentative::{Dots, LAST_NUMBER, Operation, Origin};
use smallvec::SmallVec;
use storage::state::{Item, ItemRef};

/// The memory of an image without its key, value and write.
const IMAGE_BYTES: usize = 256;
/// The memory of the nodes and the leaf that a change of a large collection copies.
const PATH_BYTES: usize = 4_096;
/// The memory of a write beyond its weight.
const WRITE_BYTES: usize = 384;

/// What `images_before` has seen of an entry.
#[derive(Default)]
pub(super) struct Before {
    images: SmallVec<[Image; 1]>,
    /// The newest deletions of the slots that the entry may change.
    deletions: SmallVec<[(Slot, Timestamp); 1]>,
    /// For the outcome of a batch: the keys that existed when it locked them.
    locked: Vec<Bytes>,
    /// Whether images cannot undo the entry.
    moves_base: bool,
}

/// About how much memory an earlier item keeps alive beside the key's current one.
fn own_bytes(earlier: &Item, current: Option<ItemRef<'_>>) -> usize {
    let is_edited = |current: ItemRef<'_>| {
        current.past.born_ms() == earlier.past.born_ms()
            && current.value.elements() >= earlier.value.elements() / 2
    };
    let bytes = earlier.value.allocated_bytes() as usize;
    if earlier.value.is_in_one_piece() || !current.is_some_and(is_edited) {
        bytes
    } else {
        bytes.min(PATH_BYTES)
    }
}

impl ShardMachine {
    /// The images, while stable reads are on.
    pub fn images(&self) -> Option<&Images> {
        self.images.as_deref()
    }

    /// The oldest time at which this state can be read.
    pub fn base(&self) -> Timestamp {
        let base = self.images().map_or(self.state.last(), Images::base);
        let base = if self.arbitration.planted.is(Planted::ReadBelowBase) { Timestamp::ZERO } else { base };
        base.max(self.arbitration.oldest_readable())
    }

    /// The dots on which the present state may depend. No session has the mark of a closed origin.
    fn base_dots(&self) -> Dots {
        let mut dots = self.arbitration.marks().clone();
        dots.retain(|dot| !dot.origin.is_hints() && dot.number < LAST_NUMBER);
        dots.join(&self.arbitration.all_dots());
        dots
    }

    /// Makes the present state the oldest that can be read.
    pub(super) fn rebase(&mut self) {
        let (base, dots) = (self.state.last(), self.images.as_ref().map(|_| self.base_dots()));
        if let (Some(images), Some(dots)) = (&mut self.images, dots) {
            images.rebase(base, dots, self.state.lazy_free());
        }
    }

    /// A key with this item, before a change at this time.
    fn image_of(&self, key: &[u8], item: Option<Item>, at: Timestamp) -> Image {
        let key =
            self.images().and_then(|it| it.newest_key(key)).unwrap_or_else(|| Bytes::copy_from_slice(key));
        let part = self.batches.prepared().filter(|part| part.locks.cover(Some([&key])));
        let item = part.and_then(|part| part.saved.get(&key).cloned()).or(item);
        let lock = part.map(|part| (part.locked_at, Timestamp(u64::MAX)));
        let (history, bytes) = (self.arbitration.save(&key), (IMAGE_BYTES + key.len()) as u64);
        Image { key, at, item, history, lock, write: None, id: None, bytes }
    }

    fn keep_image(&mut self, mut image: Image) {
        let value_bytes =
            image.item.as_ref().map_or(0, |item| own_bytes(item, self.state.stored(&image.key)));
        let write_bytes = image.write.as_ref().map_or(0, |write| WRITE_BYTES + write.0.weight_bytes());
        image.bytes += (value_bytes + write_bytes + image.history.bytes()) as u64;
        if let Some(images) = &mut self.images {
            images.push(image);
        }
    }

    /// Whether the changes of the entry that is being applied need images.
    pub(super) fn takes_images(&self) -> bool {
        self.images().is_some_and(|images| images.are_needed_at(self.state.last()))
    }

    /// Keeps the deletions that the expiries up to an entry at this time replace.
    pub(super) fn keep_deletions(&mut self, at: Timestamp) {
        let Some(images) = self.images.as_mut().filter(|images| images.are_needed_at(at)) else { return };
        for (slot, expiry) in self.state.expiring_by(at) {
            images.deletions.keep(slot, self.state.newest_deletion(slot), at);
            images.deletions.keep(slot, expiry, at);
        }
    }

    /// Keeps the deletion of a key's slot, which the entry that is being applied may replace.
    pub(super) fn keep_deletion_of(&mut self, key: &[u8]) {
        if let (Some(images), slot) = (&mut self.images, slot_of(key)) {
            images.deletions.keep(slot, self.state.newest_deletion(slot), self.state.last());
        }
    }

    /// Keeps the item of a key that is expiring, whole or in some fields. Call it before the key's
    /// history changes.
    pub(super) fn keep_expiring(&mut self, key: &[u8], item: Option<Item>) {
        let image = self.image_of(key, item, self.state.last());
        self.keep_image(image);
    }

    /// Before a batch's outcome, keeps the items that have expired under its lock without an image:
    /// they were not swept yet, or the images began later.
    pub(super) fn keep_saved(&mut self, id: BatchId) {
        let part = self.batches.prepared().filter(|it| it.part.id == id && self.takes_images());
        let (Some(part), Some(images)) = (part, self.images()) else { return };
        let keys: Vec<Bytes> = part.saved.keys().filter(|key| !images.has_under_lock(key)).cloned().collect();
        keys.iter().for_each(|key| self.keep_expiring(key, None));
    }

    /// Records that a batch's writes had no effect on a key that has expired under its lock. The
    /// key then lives until its expiry, and not only until the commit.
    pub(super) fn keep_unchanged(&mut self, key: &Bytes) {
        if self.takes_images()
            && let Some(images) = self.images.as_mut().filter(|images| images.has_under_lock(key))
        {
            images.unchanged.insert(key.clone());
        }
    }

    /// Takes the images of the keys that an entry at this time may change.
    pub(super) fn images_before(&self, entry: &LogEntry, at: Timestamp) -> Option<Before> {
        let images = self.images().filter(|images| images.are_needed_at(at))?;
        let lists_origin = matches!(entry, LogEntry::Rebuilt { .. } | LogEntry::Admitted { .. });
        if lists_origin
            || self.two_phase.prepared().is_some()
            || empties(entry, &self.two_phase, &self.batches)
        {
            return Some(Before { moves_base: true, ..Before::default() });
        }
        let keys = changed_by(entry, &self.two_phase, &self.batches);
        let image = |key: &Bytes| self.image_of(key, self.state.stored(key).map(ItemRef::to_item), at);
        let mut taken: SmallVec<[Image; 1]> = keys.into_iter().map(image).collect();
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
            first.id = id.map(|id| images.hash_of_id(id));
        }
        let mut slots: SmallVec<[Slot; 1]> = taken.iter().map(|image| slot_of(&image.key)).collect();
        let mut locked = Vec::new();
        // The outcome of a batch also dates the expiries under its lock.
        if let (Some(part), LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. }) =
            (self.batches.prepared(), entry)
        {
            slots.extend(part.saved.keys().map(|key| slot_of(key)));
            locked.extend(part.locks.named().iter().filter(|key| self.original(key).is_some()).cloned());
        }
        let deletions = slots.into_iter().map(|slot| (slot, self.state.newest_deletion(slot))).collect();
        Some(Before { images: taken, deletions, locked, moves_base: false })
    }

    /// Keeps those images, now that the entry is applied.
    pub(super) fn keep_images(&mut self, before: Before, entry: &LogEntry, applied: &Applied) {
        let Before { mut images, mut deletions, locked, moves_base } = before;
        deletions.retain(|(slot, deletion)| self.state.newest_deletion(*slot) != *deletion);
        if let Some(kept) = &mut self.images {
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
                let write = Box::new((Operation::clone(operation), *took_effect));
                images.iter_mut().take(1).zip([write]).for_each(|(image, write)| image.write = Some(write));
            }
            (_, Applied::Batch(BatchProgress::Applied(_, committed))) => {
                let is_late = self.arbitration.planted.is(Planted::ImageAtOutcome);
                self.unlock(&mut images, if is_late { self.state.last() } else { *committed });
            }
            (_, Applied::Batch(BatchProgress::Dropped(_))) => {
                images.clear();
                self.unlock(&mut images, self.state.last());
            }
            (LogEntry::BatchCommit { .. } | LogEntry::BatchOutcome { .. }, _) => return,
            _ => {}
        }
        images.into_iter().for_each(|image| self.keep_image(image));
    }

    /// Dates the images of a batch's keys, whose lock ends at this time.
    fn unlock(&mut self, written: &mut SmallVec<[Image; 1]>, until: Timestamp) {
        let Some(images) = &mut self.images else { return };
        let unchanged = std::mem::take(&mut images.unchanged);
        written.retain(|image| !unchanged.contains(&image.key));
        written.sort_by(|one, other| one.key.cmp(&other.key));
        for image in written.iter_mut() {
            (image.at, image.lock) = (until, image.lock.map(|(since, _)| (since, until)));
        }
        images.unlock(until, |key| written.binary_search_by(|image| image.key[..].cmp(key)).is_ok());
    }
}

impl StateMachine {
    /// Begins to keep images, unless it already does. `own` is this node's origin.
    pub fn begin_images(&mut self, own: Origin, seed: u64) {
        if let StateMachine::Shard(shard) = self
            && shard.images.is_none()
        {
            shard.images = Some(Box::new(Images::new(own, seed, shard.state.last(), shard.base_dots())));
        }
    }

    /// Drops all images, and keeps no more.
    pub fn end_images(&mut self) {
        if let StateMachine::Shard(shard) = self
            && let Some(images) = shard.images.take()
        {
            images.free(shard.state.lazy_free());
        }
    }

    /// Drops the images that the cut has reached.
    pub fn drop_images(&mut self, cut: Timestamp) {
        if let StateMachine::Shard(shard) = self
            && let Some(images) = &mut shard.images
        {
            images.drop_up_to(cut, shard.state.lazy_free());
        }
    }

    /// The latest time up to which the state is final, and depends only on dots for which
    /// `are_stable` holds.
    pub fn stable_time(&mut self, are_stable: impl Fn(&Dots) -> bool) -> Timestamp {
        let StateMachine::Shard(shard) = self else { return self.last() };
        let planted = shard.arbitration.planted;
        let safe = if planted.is(Planted::CutPassesLock) { shard.state.last() } else { shard.safe_time() };
        let limit = shard.images.as_mut().and_then(|images| images.stable_until(are_stable));
        limit.filter(|_| !planted.is(Planted::CutPassesDots)).map_or(safe, |limit| limit.min(safe))
    }
}
