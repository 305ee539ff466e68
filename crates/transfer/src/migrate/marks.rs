//! The *marked* keys of a feed: those whose copy may be wrong, until `repair` reads them again.
//!
//! A key is marked when the cluster cannot run a command that writes it. Wrong data must not
//! spread, so a command that uses a marked key is skipped, and marks all the keys that it writes.
//!
//! All keys of a *stale* slot count as marked, without being named (`resharding`).
//!
//! Invariant: any other key has had every command of the stream applied to it.

use super::records::{Key, Position};
use super::slots::Slots;
use super::source::items;
use console::connect::reply::text_of;
use proto::commands::command_getkeysandflags;
use proto::commands::number::parse_u64;
use quartet_client::{Bytes, Reply};
use std::collections::BTreeSet;

/// The keys of one command.
#[derive(Debug, Default, PartialEq)]
pub(super) struct UsedKeys {
    pub(super) written: Vec<Key>,
    only_read: Vec<Key>,
}

impl UsedKeys {
    /// `None` if Quartet does not know the command.
    pub(super) fn of(database: u8, words: &[Bytes]) -> Option<UsedKeys> {
        let mut used = UsedKeys::default();
        let Reply::Array(keys) = command_getkeysandflags(words) else { return None };
        for key in keys {
            let [Reply::Bulk(name), flags] = <[Reply; 2]>::try_from(items(key)).ok()? else { return None };
            let is_read = items(flags).iter().any(|flag| text_of(flag).is_some_and(|flag| flag == "RO"));
            if is_read { &mut used.only_read } else { &mut used.written }.push(Key { database, name });
        }
        let is = |at: usize, name: &str| words[at].eq_ignore_ascii_case(name.as_bytes());
        let other = |at: usize| words.get(at).and_then(|word| u8::try_from(parse_u64(word)?).ok());
        if is(0, "move") {
            used.written.push(Key { database: other(2)?, name: words[1].clone() });
        } else if let Some(at) = (3..words.len()).rfind(|at| is(0, "copy") && is(*at, "db")) {
            used.written.last_mut()?.database = other(at + 1)?;
        }
        Some(used)
    }
}

/// The keys of a feed whose copy may be wrong, until `repair` reads them again.
#[derive(Debug, Default)]
pub(super) struct Marks {
    keys: BTreeSet<Key>,
    /// Those that a command has written together with a newly marked key, since the last read. They
    /// stay marked, because two keys that keep marking each other can only be repaired together.
    entangled: BTreeSet<Key>,
    stale_slots: Slots,
}

impl Marks {
    pub(super) fn of(position: &Position) -> Marks {
        Marks { keys: position.marked.clone(), stale_slots: position.stale_slots.clone(), ..Marks::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.stale_slots.is_empty()
    }

    pub(super) fn stale_slots(&self) -> &Slots {
        &self.stale_slots
    }

    pub(super) fn set_stale(&mut self, slots: &Slots, are_stale: bool) {
        self.stale_slots =
            Slots::matching(|slot| if slots.has(slot) { are_stale } else { self.stale_slots.has(slot) });
    }

    pub(super) fn keys(&self) -> &BTreeSet<Key> {
        &self.keys
    }

    pub(super) fn add(&mut self, keys: impl IntoIterator<Item = Key>) {
        let (known, new): (Vec<Key>, Vec<Key>) = keys.into_iter().partition(|key| self.keys.contains(key));
        if !new.is_empty() {
            self.entangled.extend(known);
            self.keys.extend(new);
        }
    }

    /// Whether a command may run. Otherwise it has marked the keys that it writes.
    pub(super) fn admit(&mut self, database: u8, words: &[Bytes]) -> bool {
        let is = |name: &&str| words[0].eq_ignore_ascii_case(name.as_bytes());
        // These treat each key by itself, and a marked key is replaced anyway.
        if self.is_empty() || ["del", "unlink", "mset"].iter().any(is) {
            return true;
        }
        let UsedKeys { written, only_read } = UsedKeys::of(database, words).unwrap_or_default();
        // The keys of a command are in one slot.
        if written.iter().any(|key| self.stale_slots.has_key(&key.name)) {
            return false;
        }
        // SORT can read keys that it does not name.
        let is_affected = is(&"sort") && !self.keys.is_empty()
            || written.iter().chain(&only_read).any(|key| self.keys.contains(key));
        if is_affected {
            self.add(written);
        }
        !is_affected
    }

    /// Returns the keys to read, at one moment if possible.
    pub(super) fn begin_read(&mut self) -> Vec<Key> {
        self.entangled.clear();
        self.keys.iter().cloned().collect()
    }

    /// Whether the value that was read last may replace this key.
    pub(super) fn may_replace(&self, key: &Key) -> bool {
        self.keys.contains(key) && !self.entangled.contains(key)
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.keys.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(database: u8, name: &'static str) -> Key {
        Key { database, name: name.into() }
    }

    fn words(line: &'static str) -> Vec<Bytes> {
        line.split(' ').map(Bytes::from).collect()
    }

    #[test]
    fn a_command_that_uses_a_marked_key_marks_only_what_it_writes() {
        let mut marks = Marks::default();
        marks.add([key(0, "a")]);
        let lines = ["SET x 1", "DEL a y", "SUNIONSTORE b a z", "COPY b c DB 3", "MOVE a 2", "INCR a"];
        assert_eq!(lines.map(|line| marks.admit(0, &words(line))), [true, true, false, false, false, false]);
        assert!(marks.admit(1, &words("INCR a")));
        assert!(marks.keys().iter().eq(&[key(0, "a"), key(0, "b"), key(2, "a"), key(3, "c")]));
    }

    #[test]
    fn keys_that_mark_each_other_are_replaced_together() {
        let mut marks = Marks::default();
        let [a, b] = [key(0, "a"), key(0, "b")];
        marks.add([a.clone()]);
        marks.begin_read();
        marks.admit(0, &words("RPOPLPUSH a b"));
        assert!(!marks.may_replace(&a));
        assert_eq!(marks.begin_read(), [a.clone(), b.clone()]);
        marks.admit(0, &words("RPOPLPUSH b a"));
        assert!(marks.may_replace(&a) && marks.may_replace(&b));
    }
}
