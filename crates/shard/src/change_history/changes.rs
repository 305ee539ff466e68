//! The changes of a history in their order, and whose turn it is to lose one.
//!
//! A *kept* change belongs to an account, and is replicated state. A change that was dropped from
//! its account stays in this replica's *backlog* for a while, for watchers that are about to read
//! it.

use instruments::impossible;
use proto::hlc::Timestamp;
use proto::values::slots::slot_of;
use proto::watch::StoredChange;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

/// The changes that are trimmed as one queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Account(pub(super) u64);

/// The commit time of a change, and a number that increases with each one.
type Place = (Timestamp, u64);

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) change: StoredChange,
    /// `None` in the backlog.
    pub(super) account: Option<Account>,
}

#[derive(Debug, Default)]
pub(super) struct Changes {
    all: BTreeMap<Place, Box<Entry>>,
    last_number: u64,
    /// The kept changes.
    by_account: BTreeSet<(Account, Place)>,
    kept: Sizes<Account>,
    backlog: Sizes<Timestamp>,
}

/// The bytes of each account or commit.
#[derive(Debug, Default)]
struct Sizes<K> {
    by_owner: BTreeMap<K, u64>,
    by_size: BTreeSet<(u64, K)>,
    total: u64,
}

impl<K: Copy + Ord> Sizes<K> {
    fn add(&mut self, owner: K, bytes: i64) {
        let old = self.by_owner.remove(&owner).unwrap_or_default();
        let new = old.saturating_add_signed(bytes);
        self.by_size.remove(&(old, owner));
        if new > 0 {
            self.by_owner.insert(owner, new);
            self.by_size.insert((new, owner));
        }
        self.total = self.total.saturating_add_signed(bytes);
    }
}

impl Changes {
    /// The size of the kept changes.
    pub(super) fn bytes(&self) -> u64 {
        self.kept.total
    }

    /// The size of the backlog, and that without its largest commit.
    pub(super) fn backlog_bytes(&self) -> (u64, u64) {
        let largest = self.backlog.by_size.last().map_or(0, |(bytes, _)| *bytes);
        (self.backlog.total, self.backlog.total - largest)
    }

    /// The first and the last commit time in the backlog.
    pub(super) fn backlog_times(&self) -> Option<(Timestamp, Timestamp)> {
        let mut times = self.backlog.by_owner.keys().copied();
        times.next().map(|first| (first, times.next_back().unwrap_or(first)))
    }

    pub(super) fn kept(&self) -> impl Iterator<Item = (Account, &StoredChange)> {
        self.all.values().filter_map(|entry| Some((entry.account?, &entry.change)))
    }

    /// The changes after a time, including the backlog.
    pub(super) fn after(&self, time: Timestamp) -> impl Iterator<Item = &StoredChange> {
        self.all.range((Excluded((time, u64::MAX)), Unbounded)).map(|(_, entry)| &entry.change)
    }

    /// Adds a change behind those of its time.
    pub(super) fn push(&mut self, entry: Entry) {
        self.last_number += 1;
        self.insert((entry.change.at, self.last_number), Box::new(entry));
    }

    /// Orders the changes of one time by slot, and then as before.
    pub(super) fn sort_by_slot(&mut self, time: Timestamp) {
        let of_time = || self.all.range((time, 0)..=(time, u64::MAX));
        if of_time().is_sorted_by_key(|(_, entry)| slot_of(&entry.change.key)) {
            return;
        }
        let places: Vec<Place> = of_time().map(|(place, _)| *place).collect();
        let mut entries: Vec<Box<Entry>> = places.iter().filter_map(|place| self.remove(*place)).collect();
        entries.sort_by_cached_key(|entry| slot_of(&entry.change.key));
        for (place, entry) in places.into_iter().zip(entries) {
            self.insert(place, entry);
        }
    }

    fn insert(&mut self, place: Place, entry: Box<Entry>) {
        let bytes = entry.change.weight_bytes() as i64;
        match entry.account {
            Some(account) => {
                self.by_account.insert((account, place));
                self.kept.add(account, bytes);
            }
            None => self.backlog.add(place.0, bytes),
        }
        self.all.insert(place, entry);
    }

    fn remove(&mut self, place: Place) -> Option<Box<Entry>> {
        let entry = self.all.remove(&place).or_else(impossible)?;
        let bytes = entry.change.weight_bytes() as i64;
        match entry.account {
            Some(account) => {
                self.by_account.remove(&(account, place));
                self.kept.add(account, -bytes);
            }
            None => self.backlog.add(place.0, -bytes),
        }
        Some(entry)
    }

    /// Removes the changes between two times that match.
    pub(super) fn take(
        &mut self,
        first: Timestamp,
        last: Timestamp,
        matches: impl Fn(&Entry) -> bool,
    ) -> Vec<Entry> {
        let range = self.all.range((first, 0)..=(last, u64::MAX));
        let places: Vec<Place> = range.filter(|(_, entry)| matches(entry)).map(|(place, _)| *place).collect();
        places.into_iter().filter_map(|place| self.remove(place)).map(|entry| *entry).collect()
    }

    fn places_of(&self, account: Account) -> impl Iterator<Item = Place> {
        let from = self.by_account.range((account, Place::default())..);
        from.take_while(move |(own, _)| *own == account).map(|(_, place)| *place)
    }

    /// Moves the oldest change of the largest account to the backlog.
    pub(super) fn drop_one(&mut self) -> Option<&StoredChange> {
        let place = self.places_of(self.kept.by_size.last()?.1).next()?;
        let mut entry = self.remove(place)?;
        entry.account = None;
        self.insert(place, entry);
        self.all.get(&place).map(|entry| &entry.change)
    }

    /// Gives each change of an account a new one, or removes it.
    pub(super) fn close(&mut self, account: Account, account_of: impl Fn(&[u8]) -> Option<Account>) {
        for place in self.places_of(account).collect::<Vec<Place>>() {
            let Some(mut entry) = self.remove(place) else { continue };
            entry.account = account_of(&entry.change.key);
            if entry.account.is_some() {
                self.insert(place, entry);
            }
        }
    }
}

#[cfg(debug_assertions)]
impl Changes {
    /// `last` is the time of the shard's last entry.
    pub(super) fn check_invariants(&self, last: Timestamp) {
        let mut kept = 0;
        let mut backlog = 0;
        let mut number = 0;
        for (place, entry) in &self.all {
            assert!(number < place.1 && place.0 <= last, "the history of changes is out of order");
            number = place.1;
            *(if entry.account.is_some() { &mut kept } else { &mut backlog }) +=
                entry.change.weight_bytes() as u64;
        }
        assert_eq!(
            (self.kept.total, self.backlog.total),
            (kept, backlog),
            "a history has miscounted its bytes"
        );
        assert_eq!(self.by_account.len(), self.kept().count(), "an account lacks a change");
    }
}
