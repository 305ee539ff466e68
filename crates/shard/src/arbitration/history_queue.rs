//! The histories that strong writes of elements have changed last, in the order of those writes.
//!
//! A cluster without weak writes has one for each recently written collection, so they must be
//! cheap: a hash table whose entries form a linked list. Finding, renewing and dropping a history
//! take constant time. Any other change moves the history to the sorted index (`key_histories`).
//!
//! Only the order of the list is replicated state; the places in the table are not.
//!
//! Invariants: the list has every entry once. No history here has anything on which readers depend.

use super::key_histories::{KeyHistory, Name};
use maps::IdMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The table keeps room for this many histories, however few it has.
const KEPT_CAPACITY: usize = 32;

#[derive(Clone, Debug)]
struct Entry {
    key: Name,
    history: Box<KeyHistory>,
    older: Option<u32>,
    newer: Option<u32>,
}

/// The place of a history, until the next one is removed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place(u32);

#[derive(Clone, Debug, Default)]
pub(super) struct HistoryQueue {
    /// Keys the hashes of keys, which clients choose.
    seed: u64,
    entries: IdMap<u64, Entry>,
    oldest: Option<u32>,
    newest: Option<u32>,
}

impl PartialEq for HistoryQueue {
    fn eq(&self, other: &HistoryQueue) -> bool {
        self.iter().eq(other.iter())
    }
}

impl HistoryQueue {
    pub(super) fn new(seed: u64) -> HistoryQueue {
        HistoryQueue { seed, ..HistoryQueue::default() }
    }

    pub(super) fn seed(&self) -> u64 {
        self.seed
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    #[inline]
    pub(super) fn find(&self, key: &[u8]) -> Option<Place> {
        if self.is_empty() {
            return None;
        }
        let (index, _, entry) = self.entries.get_full(&xxh3_64_with_seed(key, self.seed))?;
        (entry.key[..] == *key).then_some(Place(index as u32))
    }

    pub(super) fn oldest(&self) -> Option<Place> {
        self.oldest.map(Place)
    }

    pub(super) fn newest(&self) -> Option<Place> {
        self.newest.map(Place)
    }

    pub(super) fn at(&self, Place(index): Place) -> (&Name, &KeyHistory) {
        let entry = &self.entries[index as usize];
        (&entry.key, &entry.history)
    }

    pub(super) fn change_history_mut(&mut self, Place(index): Place) -> &mut KeyHistory {
        &mut self.entries[index as usize].history
    }

    /// All histories, the oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Name, &KeyHistory)> {
        std::iter::successors(self.oldest, |index| self.entries[*index as usize].newer)
            .map(|index| self.at(Place(index)))
    }

    /// Appends a history. Returns it if readers depend on it, or if the hash of its key is taken.
    pub(super) fn push(&mut self, key: &[u8], history: Box<KeyHistory>) -> Result<(), Box<KeyHistory>> {
        let index = self.entries.len() as u32;
        match self.entries.entry(xxh3_64_with_seed(key, self.seed)) {
            indexmap::map::Entry::Vacant(vacant) if !history.has_dependencies() => {
                vacant.insert(Entry { key: Name::from(key), history, older: None, newer: None });
            }
            _ => return Err(history),
        }
        self.append(index);
        Ok(())
    }

    /// Makes a history the newest.
    pub(super) fn renew(&mut self, Place(index): Place) {
        self.unlink(index);
        self.append(index);
    }

    pub(super) fn remove(&mut self, Place(index): Place) -> (Name, Box<KeyHistory>) {
        self.unlink(index);
        let (_, removed) = self.entries.swap_remove_index(index as usize).expect("the place was just found");
        if let Some((_, &Entry { older, newer, .. })) = self.entries.get_index(index as usize) {
            self.link(older, Some(index));
            self.link(Some(index), newer);
        }
        if self.entries.capacity() > 4 * self.len().max(KEPT_CAPACITY) {
            self.entries.shrink_to(self.len().max(KEPT_CAPACITY));
        }
        (removed.key, removed.history)
    }

    fn append(&mut self, index: u32) {
        self.link(self.newest, Some(index));
        self.link(Some(index), None);
    }

    fn unlink(&mut self, index: u32) {
        let Entry { older, newer, .. } = self.entries[index as usize];
        self.link(older, newer);
    }

    /// Makes two entries neighbours. `None` is an end of the list.
    #[inline]
    fn link(&mut self, older: Option<u32>, newer: Option<u32>) {
        match older {
            Some(older) => self.entries[older as usize].newer = newer,
            None => self.oldest = newer,
        }
        match newer {
            Some(newer) => self.entries[newer as usize].older = older,
            None => self.newest = older,
        }
    }
}

#[cfg(debug_assertions)]
impl HistoryQueue {
    pub(super) fn check_invariants(&self) {
        let backward = std::iter::successors(self.newest, |index| self.entries[*index as usize].older);
        let counts = [self.iter().take(self.len() + 1).count(), backward.take(self.len() + 1).count()];
        assert_eq!(counts, [self.len(); 2], "a queued history would never be dropped");
        assert!(self.iter().all(|(_, it)| !it.has_dependencies()), "readers would miss a dependency");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_stay_in_the_order_of_their_last_writes() {
        let mut queue = HistoryQueue::new(3);
        let mut expected = Vec::new();
        for step in 0..5_000_u64 {
            let key = [xxh3_64_with_seed(&step.to_le_bytes(), 0) as u8];
            let removes = step % 3 == 0 || step > 4_000;
            match (queue.find(&key), removes) {
                (Some(place), true) => assert_eq!(queue.remove(place).0[..], key),
                (Some(place), false) => queue.renew(place),
                (None, true) => {}
                (None, false) => queue.push(&key, Box::default()).unwrap(),
            }
            expected.retain(|known| *known != key[0]);
            expected.extend((!removes).then_some(key[0]));
            assert_eq!(queue.iter().map(|(key, _)| key[0]).collect::<Vec<_>>(), expected);
        }
        assert!(queue.entries.capacity() <= 4 * KEPT_CAPACITY);
    }
}
