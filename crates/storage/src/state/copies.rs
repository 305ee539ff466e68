//! Cheap copies of a state, for speculative writes and for reads of an earlier time.

use super::{FieldExpiries, LazyFree, ShardState, SharedNames, keys_at};
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::values::slots::slot_of;
use std::sync::Arc;

impl ShardState {
    /// Returns a shard with only these keys and the newest deletions of their slots. The overlay of
    /// tentative writes executes writes speculatively on it.
    pub fn excerpt(&self, keys: &[&[u8]]) -> ShardState {
        let slots = || keys.iter().map(|key| slot_of(key).0);
        let first = slots().min().unwrap_or(self.first.0);
        let last = slots().max().unwrap_or(self.first.0);
        let mut excerpt = ShardState::new(Slot(first), last - first + 1);
        excerpt.shared_names = SharedNames::off();
        excerpt.rules = self.rules;
        excerpt.last = self.last;
        excerpt.births = self.births;
        excerpt.holds_expiry = self.holds_expiry;
        for &key in keys {
            excerpt.note_deletion(key, self.newest_deletion(slot_of(key)));
            if let Some(item) = self.get(key) {
                excerpt.put_with_past(key, item.to_item());
            }
        }
        excerpt
    }

    /// Returns a copy of the shard for speculative execution. It shares the slots with this one,
    /// including overdue items. It has expiry counts but no expiry index, so its time must not
    /// advance.
    pub fn overlay(&self) -> ShardState {
        self.overlay_with(self.field_expiries.up_to(self.hides_fields_by_ms()))
    }

    fn overlay_with(&self, field_expiries: FieldExpiries) -> ShardState {
        let slots = self.slots.clone();
        let expiry = self.expiry.counts();
        ShardState {
            slots,
            expiry,
            counts: self.counts.clone(),
            field_expiries,
            lazy_free: LazyFree::default(),
            shared_names: SharedNames::off(),
            ..*self
        }
    }

    /// Like [`ShardState::overlay`], for listing the keys that exist at a later time. Its counts
    /// still include the keys that have expired since the last entry.
    pub fn listing_at(&self, at: Timestamp) -> ShardState {
        ShardState { last: at.max(self.last), ..self.overlay_with(FieldExpiries::default()) }
    }

    /// Like [`ShardState::listing_at`], with exact counts. It visits the expiries that have passed
    /// since the last entry.
    pub fn counting_at(&self, at: Timestamp) -> ShardState {
        let last = at.max(self.last);
        let by_ms = self.expired_by_ms(last);
        let expiry = self.expiry.counts_after(by_ms);
        ShardState { last, expiry, ..self.overlay_with(self.field_expiries.up_to(by_ms)) }
    }

    /// Like [`ShardState::overlay`], at an earlier time: the overdue items that had not expired by
    /// then exist again.
    pub fn overlay_before(&self, at: Timestamp) -> ShardState {
        let expiry = self.expiry.counts_before(self.expired_by_ms(at));
        ShardState { last: at.min(self.last), expiry, ..self.overlay() }
    }

    /// Makes a key absent without a trace, in a copy that is turned back to an earlier time.
    pub fn discard(&mut self, key: &[u8]) {
        self.take_out(key, Timestamp::ZERO);
    }

    /// Records a deletion at this time in a key's slot.
    pub fn note_deletion(&mut self, key: &[u8], at: Timestamp) {
        let index = self.index(slot_of(key));
        Arc::make_mut(&mut self.slots[index]).note_deletion(at);
    }

    /// Like [`ShardState::overlay`], without the items and fields that expire by this time.
    pub fn overlay_at(&self, at: Timestamp) -> ShardState {
        let mut copy = if self.rules.has_legacy_field_expiry() {
            self.overlay()
        } else {
            self.overlay_with(self.field_expiries.up_to(self.expired_by_ms(at.max(self.last))))
        };
        for (due_ms, slot, position, _) in self.expiry.due_by(self.expired_by_ms(at)) {
            let due = keys_at(self.slot(Slot(slot)), position)
                .filter(|(_, item)| item.expires_at_ms() == Some(due_ms));
            for (key, _) in due {
                copy.take_out(key, at);
            }
        }
        let limit = MAX_FIELDS_EXPIRED_AT_ONCE;
        copy.remove_fields(&self.field_expiries.due_by(self.expired_by_ms(at), limit), at, limit);
        if !self.rules.has_legacy_field_expiry() {
            // This hides the other fields.
            copy.advance(at.max(self.last));
        }
        copy
    }
}
