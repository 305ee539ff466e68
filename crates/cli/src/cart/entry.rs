//! The entries of a cart, which merge in any order.
//!
//! Each put creates one entry with a unique stamp: a timestamp like the cluster's (milliseconds and
//! a counter), and four characters for the session. A remove deletes only the entries that its
//! session has seen, so an item that another session adds concurrently stays.
//!
//! * In a set, the member `STAMP ITEM` is the entry, and SREM removes it.
//! * Below `sequential` a list can only grow, because LREM is unavailable. So a remove appends
//!   `-STAMP ITEM` for each `+STAMP ITEM` that its session has seen. An entry with its `-` is
//!   removed regardless of their positions: lists that were written on both sides of a partition
//!   may be reordered when the writes are resolved.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// When an entry was created, and by which session. Stamps are ordered by time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// The time in the cluster's format: 48 bits of milliseconds and a 16-bit counter.
    pub time: u64,
    writer: String,
}

impl Stamp {
    pub(super) fn new(time: u64, writer: &str) -> Stamp {
        Stamp { time, writer: writer.to_owned() }
    }

    fn parse(text: &str) -> Option<Stamp> {
        let (time, writer) = text.split_once('-')?;
        Some(Stamp { time: time.parse().ok()?, writer: writer.to_owned() })
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.time, self.writer)
    }
}

/// One item that one put added.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The unique stamp.
    pub stamp: Stamp,
    /// The item.
    pub item: String,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.stamp, self.item)
    }
}

impl Entry {
    fn parse(text: &str) -> Option<Entry> {
        let (stamp, item) = text.split_once(' ')?;
        Some(Entry { stamp: Stamp::parse(stamp)?, item: item.to_owned() })
    }

    pub(super) fn put_in_list(&self) -> String {
        format!("+{self}")
    }

    pub(super) fn removed_from_list(&self) -> String {
        format!("-{self}")
    }
}

/// The entries of a set, by time. Members of another form come from another program and are
/// skipped.
pub(super) fn of_set(members: &[String]) -> Vec<Entry> {
    let entries: BTreeSet<Entry> = members.iter().filter_map(|member| Entry::parse(member)).collect();
    entries.into_iter().collect()
}

/// The entries of a list that have not been removed, by time.
pub(super) fn of_list(elements: &[String]) -> Vec<Entry> {
    let mut put = BTreeSet::new();
    let mut removed = BTreeSet::new();
    for element in elements {
        if let Some(entry) = element.strip_prefix('+').and_then(Entry::parse) {
            put.insert(entry);
        } else if let Some(entry) = element.strip_prefix('-').and_then(Entry::parse) {
            removed.insert(entry);
        }
    }
    put.difference(&removed).cloned().collect()
}

/// Each item once, with the newest of its stamps.
pub(super) fn items(entries: &[Entry]) -> Vec<Entry> {
    let mut newest: BTreeMap<&str, &Stamp> = BTreeMap::new();
    for entry in entries {
        let saved = newest.entry(&entry.item).or_insert(&entry.stamp);
        *saved = (*saved).max(&entry.stamp);
    }
    let mut items: Vec<Entry> = newest
        .into_iter()
        .map(|(item, stamp)| Entry { stamp: stamp.clone(), item: item.to_owned() })
        .collect();
    items.sort();
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(time: u64, writer: &str, item: &str) -> Entry {
        Entry { stamp: Stamp::new(time, writer), item: item.to_owned() }
    }

    #[test]
    fn entries_round_trip() {
        let apple = entry(113, "ab12", "two red apples");
        assert_eq!(apple.to_string(), "113-ab12 two red apples");
        assert_eq!(
            of_set(&[apple.to_string(), "stray".to_owned(), "x y".to_owned()]),
            std::slice::from_ref(&apple)
        );
        assert_eq!(of_list(&[apple.put_in_list(), "stray".to_owned()]), [apple]);
    }

    #[test]
    fn a_remove_deletes_seen_entries_in_any_list_order() {
        let mine = entry(1, "aaaa", "apple");
        let theirs = entry(1, "bbbb", "apple");
        let mut list = vec![mine.put_in_list(), theirs.put_in_list(), mine.removed_from_list()];
        assert_eq!(of_list(&list), std::slice::from_ref(&theirs));
        list.reverse();
        assert_eq!(of_list(&list), std::slice::from_ref(&theirs));
        // A second put makes another entry.
        let again = entry(2, "aaaa", "apple");
        list.push(again.put_in_list());
        assert_eq!(of_list(&list), [theirs, again]);
    }

    #[test]
    fn an_item_that_was_put_twice_is_shown_once_with_its_newest_stamp() {
        let entries = [entry(5, "a", "pear"), entry(1, "a", "apple"), entry(7, "b", "apple")];
        assert_eq!(items(&entries), [entry(5, "a", "pear"), entry(7, "b", "apple")]);
    }
}
