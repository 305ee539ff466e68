//! The state as a write sees it. It can be read freely, and every change names its events, so a
//! change cannot be missing from the report.
//!
//! Where a method takes several events, the last one is the main event.
//!
//! `WATCH` detects a change by the key's version, so versions follow what Redis counts as a
//! modification.

use crate::report::{Event, Report, Role, Transfer};
use bytes::Bytes;
use proto::hlc::Timestamp;
use std::ops::Deref;
use storage::state::{Collection, Edited, Item, ShardState, Text, TextEditor, Value};

/// A shard's values during one write.
pub(crate) struct Writer<'a> {
    state: &'a mut ShardState,
    report: &'a mut Report,
}

impl Deref for Writer<'_> {
    type Target = ShardState;

    fn deref(&self) -> &ShardState {
        self.state
    }
}

impl<'a> Writer<'a> {
    /// The state must be at the time of the write.
    pub(crate) fn new(state: &'a mut ShardState, report: &'a mut Report) -> Writer<'a> {
        Writer { state, report }
    }

    /// The commit timestamp of the write.
    pub(crate) fn ts(&self) -> Timestamp {
        self.state.last()
    }

    /// Reports an event that accompanies a change.
    pub(crate) fn mention(&mut self, key: &[u8], event: Event) {
        self.report.add(key, Role::Accompanying(event));
    }

    fn record(&mut self, key: &[u8], events: &[Event]) {
        if let Some((main, earlier)) = events.split_last() {
            for event in earlier {
                self.mention(key, *event);
            }
            self.report.add(key, Role::Main(*main));
        }
    }

    /// Reports a value that is about to be stored.
    fn record_stored(&mut self, key: &[u8], events: &[Event]) {
        if self.report.lists_events() && self.get(key).is_none() {
            self.mention(key, Event::NEW);
        }
        self.record(key, events);
    }

    /// Stores a new value.
    pub(crate) fn put(&mut self, key: &[u8], item: Item, events: &[Event]) {
        self.record_stored(key, events);
        self.state.put(key, item);
    }

    /// Stores a new string.
    pub(crate) fn put_string(
        &mut self,
        key: &[u8],
        value: &Bytes,
        expires_at_ms: Option<u64>,
        events: &[Event],
    ) {
        self.record_stored(key, events);
        self.state.put_shared_string(key, value, self.state.last(), expires_at_ms);
    }

    /// Stores the next version of a key's value.
    pub(crate) fn put_changed(&mut self, key: &[u8], item: Item, event: Event) {
        self.record_stored(key, &[event]);
        self.state.put_changed(key, item);
    }

    /// Like [`Writer::put_changed`] of a string, which also keeps the key's expiry.
    pub(crate) fn replace_string(&mut self, key: &[u8], value: &[u8], event: Event) {
        self.record_stored(key, &[event]);
        self.state.replace_string(key, value, self.state.last());
    }

    /// Stores the content and expiry of an item under another key.
    pub(crate) fn put_again(&mut self, key: &[u8], item: Item, transfer: &Transfer) {
        if transfer.is_new && self.report.lists_events() && self.get(key).is_some() {
            self.mention(key, Event::NEW);
        }
        let expires_at_ms = item.expires_at_ms();
        self.put(key, Item::new(item.value, self.ts(), expires_at_ms), &[transfer.stored]);
    }

    /// Deletes a key, if it exists.
    pub(crate) fn remove(&mut self, key: &[u8], event: Event) -> Option<Item> {
        let item = self.state.remove(key, self.state.last())?;
        self.record(key, &[event]);
        Some(item)
    }

    /// Removes all elements of a collection, and so its key.
    pub(crate) fn remove_elements(&mut self, key: &[u8], event: Event) {
        if self.remove(key, event).is_some() {
            self.mention(key, Event::DEL);
        }
    }

    /// Changes a key's collection in place, or makes one. `change` also returns whether it changed
    /// anything. A collection that is empty afterwards deletes its key.
    ///
    /// # Panics
    /// If the key holds something else. `collection::look` checks that.
    pub(crate) fn edit<C: Collection, R, E: Into<Edited>>(
        &mut self,
        key: &[u8],
        events: &[Event],
        change: impl FnOnce(&mut C) -> (R, E),
    ) -> R {
        let is_legacy = self.rules().has_legacy_versions();
        let mut change = Some(change);
        let mut change = |collection: &mut C| {
            let (result, edited) = change.take().expect("the key exists or not")(collection);
            (result, edited.into())
        };
        let edited = self.state.edit(key, self.state.last(), |value| {
            let (result, edited) = change(C::of_mut(value).expect("the caller checked the type"));
            let changed = edited != Edited::No;
            ((result, changed), if is_legacy { changed.into() } else { edited })
        });
        let Some((result, changed)) = edited else {
            let mut collection = C::created(self.rules().has_legacy_values());
            let (result, edited) = change(&mut collection);
            if edited != Edited::No {
                self.put(key, Item::new(collection.into_value(), self.ts(), None), events);
            }
            return result;
        };
        if changed {
            self.record(key, events);
            if self.report.lists_events() && self.get(key).is_none() {
                self.mention(key, Event::DEL);
            }
        }
        result
    }

    /// Reports that the write is about to remove `count` members which it does not name. `members`
    /// is called only if the report lists them.
    pub(crate) fn note_removed(&mut self, count: usize, members: impl FnOnce(&ShardState) -> Vec<Bytes>) {
        let members = self.report.lists_members(count).then(|| members(self.state));
        self.report.note_removed(members);
    }

    /// Reports the event of an edit, if only the edit could determine it.
    pub(crate) fn name_edit(&mut self, key: &[u8], event: Event) {
        self.record(key, &[event]);
    }

    /// Reports a write that leaves an existing key as it was, and that Redis counts as a change.
    pub(crate) fn touch(&mut self, key: &[u8], event: Event) {
        if !self.rules().has_legacy_versions() {
            self.state.edit(key, self.state.last(), |_| ((), true));
        }
        self.record(key, &[event]);
    }

    /// Changes a key's string in place, or makes one. Zeros first extend it to `min_len`. `change`
    /// also returns whether Redis counts it as a change. The string is marked as edited in any
    /// case.
    ///
    /// # Panics
    /// If the key holds something else.
    pub(crate) fn edit_string<R>(
        &mut self,
        key: &[u8],
        min_len: usize,
        event: Event,
        change: impl FnOnce(&mut TextEditor) -> (R, bool),
    ) -> R {
        let may_be_long = !self.rules().has_legacy_values();
        let is_legacy = self.rules().has_legacy_versions();
        let edit = |text: &mut Text| {
            let grows = text.view().len() < min_len;
            let mut editor = TextEditor::new(std::mem::take(text), min_len, may_be_long);
            let (result, is_changed) = change(&mut editor);
            *text = editor.finish();
            (result, is_changed || grows)
        };
        if self.get(key).is_none() {
            let mut text = Text::default();
            let (result, _) = edit(&mut text);
            self.put(key, Item::new(Value::String(text), self.ts(), None), &[event]);
            return result;
        }
        let edited = self.state.edit(key, self.state.last(), |value| {
            let Value::String(text) = value else { unreachable!("the caller checked the type") };
            let (result, is_changed) = edit(text);
            ((result, is_changed), is_changed || is_legacy)
        });
        let (result, is_changed) = edited.expect("the key exists");
        if is_changed {
            self.record(key, &[event]);
        }
        result
    }

    /// Reports a value that was written to an absent key and has expired at once.
    pub(crate) fn pass_through(&mut self, key: &[u8], events: &[Event]) {
        self.record_stored(key, events);
        self.mention(key, Event::DEL);
        if !self.rules().has_legacy_versions() {
            self.report.add(key, Role::Transient);
        }
    }

    /// Counts work that the size of the write does not show (`replay_cost`).
    #[inline]
    pub(crate) fn charge(&mut self, work: u64) {
        if work > 0 {
            self.state.charge(work);
        }
    }

    /// Call this before a change that removes much of a large value.
    pub(crate) fn keep_until_freed(&mut self, key: &[u8]) {
        self.state.keep_until_freed(key);
    }

    /// Deletes every key. That has no events.
    pub(crate) fn flush(&mut self) {
        self.state.flush(self.state.last());
    }
}
