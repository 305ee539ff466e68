//! Loads the keys of a leader's own shard into its sandbox, each before its first use.
//!
//! A view of the whole shard (`ShardState::overlay_at`) costs a reference for each slot, which is
//! more than a short script takes. The sandbox is *widened* to such a view, with its writes so far,
//! only for a command that does not name its keys, for an item that is costly to copy, or beyond
//! `MAX_LOADED_KEYS`. No script runs again because of that.
//!
//! Invariants: the shard does not change while the sandbox exists. Until it is widened, the sandbox
//! has no other keys than the loaded ones, and each is as it would be in the view.

use super::Sandbox;
use crate::limits::MAX_LOADED_KEYS;
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::limits::MAX_FIELDS_EXPIRED_AT_ONCE;
use proto::ops::Step;
use std::collections::BTreeMap;
use storage::state::{CHUNK_BYTES, ItemRef, ShardState};

/// How a command uses its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    Read,
    Write,
}

impl Access {
    pub(crate) fn of(step: &Step) -> Access {
        if step.as_write().is_some() { Access::Write } else { Access::Read }
    }
}

/// The keys that a sandbox has taken from its shard, including absent ones.
#[derive(Debug, Default)]
pub(super) struct LoadedKeys(BTreeMap<Bytes, Access>);

impl Sandbox {
    /// A sandbox on the applied state, with no entries in flight. It has no keys yet. `at` is the
    /// time of the next entry.
    pub fn for_keys_of(shard: &ShardState, at: Timestamp, protocol: u8) -> Sandbox {
        let mut state = ShardState::sparse(shard.last());
        state.hold_expiry(shard.holds_expiry());
        state.set_rules(shard.rules());
        let loaded = Some(LoadedKeys::default());
        Sandbox { at: at.max(shard.last().next()), loaded, ..Sandbox::on(state, protocol) }
    }

    /// Loads the keys of a command. `None` stands for all keys.
    pub(crate) fn load(&mut self, shard: &ShardState, keys: Option<&[&Bytes]>, access: Access) {
        if !keys.is_some_and(|keys| keys.iter().all(|key| self.load_key(shard, key, access))) {
            self.widen(shard);
        }
    }

    /// Returns `false` if the key needs a view of the shard.
    fn load_key(&mut self, shard: &ShardState, key: &Bytes, access: Access) -> bool {
        let Some(LoadedKeys(loaded)) = &mut self.loaded else { return false };
        debug_assert!(self.state.len() <= loaded.len(), "a command has written a key that it does not name");
        if let Some(known) = loaded.get_mut(key) {
            *known = access.max(*known);
            return true;
        }
        let expired_by_ms = shard.expired_by_ms(self.at);
        let item = shard.get(key).filter(|item| item.expires_at_ms().is_none_or(|ms| ms > expired_by_ms));
        let has_due_fields = item.and_then(ItemRef::changes_at_ms).is_some_and(|ms| ms <= expired_by_ms);
        // Which due fields an entry leaves visible in one hash depends on the others.
        let needs_view =
            has_due_fields && shard.rules().has_legacy_field_expiry() || item.is_some_and(is_costly_to_copy);
        if loaded.len() == MAX_LOADED_KEYS || needs_view {
            return false;
        }
        if has_due_fields {
            self.state.advance(self.at);
        }
        loaded.insert(key.clone(), access);
        if let Some(item) = item {
            self.state.put_with_past(key, item.to_item());
        }
        if has_due_fields {
            // A view of the shard removes as many, and hidden fields count for MEMORY USAGE.
            self.state.sweep_fields(MAX_FIELDS_EXPIRED_AT_ONCE);
        }
        true
    }

    fn widen(&mut self, shard: &ShardState) {
        let Some(LoadedKeys(loaded)) = self.loaded.take() else { return };
        reached(Mark::SandboxWidened);
        let copies = std::mem::replace(&mut self.state, shard.overlay_at(self.at));
        self.state.advance(copies.last().max(self.state.last()));
        for (key, _) in loaded.iter().filter(|(_, access)| **access == Access::Write) {
            match copies.get(key) {
                Some(item) => self.state.put_with_past(key, item.to_item()),
                None => drop(self.state.remove(key, self.at)),
            }
        }
    }
}

/// Storing a large plain string hashes all of it.
fn is_costly_to_copy(item: ItemRef<'_>) -> bool {
    item.value.text().is_some_and(|text| text.len() > CHUNK_BYTES && !text.is_long())
}
