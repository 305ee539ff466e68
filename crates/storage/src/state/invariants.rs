//! Checks a shard's counts and indexes against its items, for the simulator and tests.

use super::ShardState;
use super::allocation::Sizes;
use super::expiries::Expiries;
use super::expiry_pages::due_of;
use super::field_expiries::FieldExpiries;
use super::shared_names::held_by;

impl ShardState {
    /// Recomputes everything that is derived from the items. An overlay cannot be checked, because
    /// it has no indexes.
    ///
    /// # Panics
    /// If a count or an index is wrong.
    pub fn check_invariants(&self) {
        let mut counts = super::ItemCounts::new(self.slots.len());
        let mut sizes = Sizes::default();
        let mut expiry = Expiries::default();
        let mut field_expiries = FieldExpiries::default();
        let mut held = Vec::new();
        expiry.pass(self.expired_by_ms(self.last));
        for (slot, content) in self.slots().zip(&self.slots) {
            counts.add(self.index(slot), content.len());
            sizes += content.sizes();
            if content.is_empty() {
                continue;
            }
            content.check_invariants();
            for (key, item) in content.iter() {
                assert!(super::slot_of(key) == slot, "a key is stored in the wrong slot");
                item.value.open().check_invariants();
                held.extend(held_by(item.value));
                field_expiries.moved(key, None, item.field_expiry_ms());
                if let Some(at) = item.expires_at_ms() {
                    expiry.insert(due_of(at, slot, key));
                }
            }
        }
        assert_eq!(self.counts, counts, "a shard has miscounted its keys");
        assert_eq!(self.sizes, sizes, "a shard has miscounted its bytes");
        self.shared_names.check_invariants(held.into_iter());
        self.expiry.check_invariants(&expiry);
        self.field_expiries.check_invariants(&field_expiries);
    }
}
