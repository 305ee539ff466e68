//! The passing of time in a shard: which keys have expired, and the removal of their items.

use super::{Expired, ItemRef, ShardState, keys_at};
use proto::hlc::Timestamp;
use proto::ids::Slot;

impl ShardState {
    /// Advances the time to an entry's timestamp. Every key that has expired by then becomes
    /// absent, and counts as deleted at its expiry, or at its version if that is later. Its item is
    /// removed by [`ShardState::sweep`], or when the key is written.
    ///
    /// # Panics
    /// If the time would move backward.
    pub fn advance(&mut self, to: Timestamp) {
        assert!(to >= self.last, "entries are applied in the order of their timestamps");
        self.last = to;
        self.expiry.pass(self.expired_by_ms(to));
    }

    /// The latest expiry that has taken effect at this time. Every decision about expiry uses it.
    #[inline]
    pub fn expired_by_ms(&self, at: Timestamp) -> u64 {
        if self.holds_expiry { 0 } else { at.wall_ms() }
    }

    /// During a hold, no key or field expires, and an expiry in the past is stored like any other.
    /// A release must be followed by [`ShardState::advance`].
    ///
    /// # Panics
    /// If a hold begins with overdue items, whose keys would return.
    pub fn hold_expiry(&mut self, is_held: bool) {
        self.holds_expiry = is_held;
        if is_held {
            assert!(self.overdue_len() == 0, "expired keys would return");
            self.expiry.pass(0);
        }
    }

    /// Whether expiry is held.
    pub fn holds_expiry(&self) -> bool {
        self.holds_expiry
    }

    /// The slots in which keys would expire if the time advanced to this, each with the time of
    /// such an expiry.
    pub fn expiring_by(&self, to: Timestamp) -> Vec<(Slot, Timestamp)> {
        let mut all = Vec::new();
        for (ms, slot, ..) in self.expiry.coming_by(self.expired_by_ms(to)) {
            let expiry = (Slot(slot), Timestamp::from_wall_ms(ms));
            all.extend(Some(expiry).filter(|expiry| all.last() != Some(expiry)));
        }
        all
    }

    /// The number of overdue items.
    pub fn overdue_len(&self) -> usize {
        self.expiry.overdue_len()
    }

    /// The number of items with an expiry up to this millisecond, counted up to `limit`.
    pub fn due_by(&self, ms: u64, limit: usize) -> usize {
        self.expiry.count_by(ms, limit)
    }

    /// Removes about `limit` overdue items, oldest expiry first. Returns their keys.
    pub fn sweep(&mut self, limit: usize) -> Vec<Expired> {
        let mut expired = Vec::new();
        while expired.len() < limit
            && let Some((at, slot, position, _)) = self.expiry.first_overdue()
        {
            let keys = keys_at(self.slot(Slot(slot)), position)
                .filter(|(_, item)| item.expires_at_ms() == Some(at))
                .map(|(key, _)| key.to_vec());
            for key in keys.collect::<Vec<_>>() {
                expired.extend(self.settle(&key));
            }
        }
        expired
    }

    /// Returns the key's expiry information if its item is overdue.
    pub fn overdue(&self, key: &[u8]) -> Option<Expired> {
        if self.expiry.overdue_len() == 0 {
            return None;
        }
        let item = self.stored(key).filter(|item| self.is_overdue(*item))?;
        let at = item.expires_at_ms().map(Timestamp::from_wall_ms).unwrap_or_default();
        let ItemRef { version, past, .. } = item;
        Some(Expired {
            key: key.to_vec(),
            version,
            at: at.max(version),
            past,
            had_expiry: true,
            item: Some(item.to_item()),
        })
    }

    /// Removes a key's item if it is overdue, before the key is written. The caller must first
    /// record the key's arbitration metadata.
    #[inline]
    pub fn settle(&mut self, key: &[u8]) -> Option<Expired> {
        let expired = self.overdue(key)?;
        self.take_out(key, expired.at);
        Some(expired)
    }

    /// The earliest expiry of an existing key or field, in milliseconds since the Unix epoch. There
    /// is none during a hold.
    pub fn next_expiry_ms(&self) -> Option<u64> {
        if self.holds_expiry {
            return None;
        }
        self.expiry.next_ms().into_iter().chain(self.next_field_expiry_ms()).min()
    }

    /// How many keys have an expiry, and the sum of these expiries in milliseconds since the Unix
    /// epoch.
    pub fn expiries(&self) -> (usize, u128) {
        self.expiry.ahead()
    }
}
