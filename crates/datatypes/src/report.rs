//! What a write has changed, as the events of Redis's keyspace notifications.
//!
//! A key's *main* event names the write. Others accompany it, such as `new`, or the `del` after the
//! last element. Watches store the names of main events, so these are part of the log's semantics.

use crate::{bitmaps, json, keys, selections, sets, sorted_sets};
use bytes::Bytes;
use proto::ops::Write;
use proto::request::key_events::KeyEvents;
use std::collections::BTreeMap;
use storage::state::ShardState;

/// A keyspace event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// The class that enables its notifications.
    pub class: KeyEvents,
    /// Its name in Redis.
    pub name: &'static str,
}

impl Event {
    pub(crate) const NEW: Event = Event { class: KeyEvents::NEW, name: "new" };
    pub(crate) const DEL: Event = Event::generic("del");
    pub(crate) const EXPIRE: Event = Event::generic("expire");
    pub(crate) const RESTORE: Event = Event::generic("restore");
    pub(crate) const RENAME_FROM: Event = Event::generic("rename_from");
    pub(crate) const MOVE_FROM: Event = Event::generic("move_from");

    pub(crate) const fn generic(name: &'static str) -> Event {
        Event { class: KeyEvents::GENERIC, name }
    }

    pub(crate) const fn string(name: &'static str) -> Event {
        Event { class: KeyEvents::STRING, name }
    }

    pub(crate) const fn hash(name: &'static str) -> Event {
        Event { class: KeyEvents::HASH, name }
    }

    pub(crate) const fn list(name: &'static str) -> Event {
        Event { class: KeyEvents::LIST, name }
    }

    pub(crate) const fn set(name: &'static str) -> Event {
        Event { class: KeyEvents::SET, name }
    }

    pub(crate) const fn sorted_set(name: &'static str) -> Event {
        Event { class: KeyEvents::SORTED_SET, name }
    }

    pub(crate) const fn stream(name: &'static str) -> Event {
        Event { class: KeyEvents::STREAM, name }
    }

    pub(crate) const fn module(name: &'static str) -> Event {
        Event { class: KeyEvents::MODULE, name }
    }
}

/// The events of a command that stores a whole value which comes from other keys.
pub(crate) struct Transfer {
    /// The event of the key that it deletes: its source, or the destination of an empty result.
    pub(crate) removed: Event,
    pub(crate) stored: Event,
    /// Whether the destination counts as new even if it existed.
    pub(crate) is_new: bool,
}

impl Transfer {
    /// The events of a command that stores a result and leaves its sources.
    pub(crate) fn of_result(stored: Event) -> Transfer {
        Transfer { removed: Event::DEL, stored, is_new: false }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Main(Event),
    Accompanying(Event),
    /// The key was absent before and after the write, and had a value in between.
    Transient,
}

/// The changes that writes have made, in order.
#[derive(Debug)]
pub struct Report {
    changes: Vec<(Bytes, Role)>,
    lists_events: bool,
    count: u32,
    listing: Option<Box<Listing>>,
}

/// What one write has changed, for a caller that cannot tell from the write itself.
#[derive(Debug, Default)]
pub struct Listing {
    /// The keys, if they were asked for. They may be repeated.
    pub keys: Option<Vec<Bytes>>,
    /// The members that a pop or a range removal has removed. `None` if they were too many.
    pub removed: Option<Vec<Bytes>>,
    max_removed: usize,
}

impl Report {
    /// An empty report. Unless it lists events, it allocates nothing for them.
    #[inline]
    pub fn new(lists_events: bool) -> Report {
        Report { changes: Vec::new(), lists_events, count: 0, listing: None }
    }

    /// Whether it lists events.
    #[inline]
    pub fn lists_events(&self) -> bool {
        self.lists_events
    }

    #[inline]
    pub(crate) fn add(&mut self, key: &[u8], role: Role) {
        self.count = self.count.saturating_add(1);
        if let Some(Listing { keys: Some(keys), .. }) = self.listing.as_deref_mut() {
            keys.push(Bytes::copy_from_slice(key));
        }
        if self.lists_events || matches!(role, Role::Transient) {
            self.changes.push((Bytes::copy_from_slice(key), role));
        }
    }

    /// Whether any key was created or deleted, or had an event. A plain SET counts only if events
    /// are listed.
    pub fn has_changes(&self) -> bool {
        self.count > 0
    }

    /// A number that grows with each such change.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Lists what the next write changes: up to this many members that it does not name, and with
    /// `has_keys` its keys.
    pub fn begin_listing(&mut self, max_removed: usize, has_keys: bool) {
        let listing = Listing { keys: has_keys.then(Vec::new), removed: Some(Vec::new()), max_removed };
        self.listing = Some(Box::new(listing));
    }

    /// Takes what was listed since `begin_listing`.
    pub fn end_listing(&mut self) -> Listing {
        self.listing.take().map(|listing| *listing).unwrap_or_default()
    }

    /// Whether this many removed members fit in the listing.
    pub(crate) fn lists_members(&self, count: usize) -> bool {
        self.listing.as_ref().is_some_and(|listing| count <= listing.max_removed)
    }

    pub(crate) fn note_removed(&mut self, members: Option<Vec<Bytes>>) {
        if let Some(listing) = &mut self.listing {
            listing.removed = members;
        }
    }

    /// The keys that were absent before and after a write, and had a value in between.
    pub fn transient_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.changes.iter().filter(|(_, role)| *role == Role::Transient).map(|(key, _)| key)
    }

    /// Records that the caller has brought an expired value back.
    pub fn note_restored(&mut self, key: &[u8]) {
        self.add(key, Role::Accompanying(Event::NEW));
    }

    /// The events, in the order of their notifications.
    pub fn events(&self) -> impl Iterator<Item = (&Bytes, Event)> {
        self.changes.iter().filter_map(|(key, role)| match role {
            Role::Main(event) | Role::Accompanying(event) => Some((key, *event)),
            Role::Transient => None,
        })
    }

    /// For each changed key, the one event that a watch reports. `state` is the state afterwards.
    pub fn summary(&self, state: &ShardState) -> Vec<(&Bytes, &'static str)> {
        let mut places = BTreeMap::new();
        let mut keys = Vec::new();
        for (key, role) in &self.changes {
            let place = *places.entry(key).or_insert_with(|| {
                keys.push((key, *role == Role::Accompanying(Event::NEW), None));
                keys.len() - 1
            });
            if let Role::Main(event) = role {
                keys[place].2.get_or_insert(*event);
            }
        }
        let named = keys.into_iter().filter_map(|(key, is_new, main)| {
            let event = match main {
                _ if state.get(key).is_some() => main.unwrap_or(Event::RESTORE),
                _ if is_new => return None,
                Some(moved @ (Event::RENAME_FROM | Event::MOVE_FROM)) => moved,
                Some(_) | None => Event::DEL,
            };
            Some((key, event.name))
        });
        named.collect()
    }

    /// Gives the events of one key the names that they have in a cross-shard command. That shard
    /// has applied only the command's result: a `Restore` or a deletion.
    pub fn attribute_to(&mut self, command: &Write) {
        let transfer = match command {
            Write::Key(write) => keys::transfer(write),
            Write::Set(write) => sets::transfer(write),
            Write::SortedSet(write) => sorted_sets::transfer(write),
            Write::Bitmap(write) => bitmaps::transfer(write),
            Write::Selection(write) => Some(Transfer::of_result(selections::event(write))),
            Write::Json(write) => json::transfer(write),
            // Their results are writes of elements, with the same events.
            Write::String(_) | Write::Hash(_) | Write::List(_) | Write::Stream(_) => None,
        };
        let Some(transfer) = transfer else { return };
        let Some((key, role)) = self.changes.pop() else { return };
        if role == Role::Main(Event::RESTORE) {
            if transfer.is_new && self.changes.is_empty() {
                self.add(&key, Role::Accompanying(Event::NEW));
            }
            self.changes.push((key, Role::Main(transfer.stored)));
        } else {
            self.changes.push((key, Role::Main(transfer.removed)));
        }
    }
}
