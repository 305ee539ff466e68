//! The history of each key that needs one, and the order in which histories are dropped.
//!
//! A history is either in the sorted index or in the queue (`history_queue`).
//!
//! Invariants of [`KeyHistories`]: `order` has each key of the index once. Keys without dots come
//! first, and in both groups the key that changed longest ago. `weight` counts those keys and the
//! marks of their elements, and `bytes` the memory of all histories.

use super::element_marks::ElementMarks;
use super::history_queue::{HistoryQueue, Place};
use super::parts::{MarkDetail, PartTimes};
use super::provenance::Provenance;
use super::retries::Retries;
use super::strong_marks::StrongMarks;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log::tentative::{Dot, Dots, Stamp, SupersedeReason};
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// A tentative write that later ones must beat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Winner {
    pub(super) time: Timestamp,
    pub(super) dot: Dot,
    /// The commit timestamp at which it was resolved.
    pub(super) at: Timestamp,
}

impl Winner {
    pub(super) fn of((time, dot): Stamp, at: Timestamp) -> Winner {
        Winner { time, dot, at }
    }

    /// Why a write with this stamp loses, if this one is newer.
    pub(super) fn supersedes(&self, stamp: Stamp) -> Option<SupersedeReason> {
        ((self.time, self.dot) > stamp).then_some(SupersedeReason::Newer { dot: self.dot, at: self.at })
    }
}

/// Makes the write with this stamp the winner, unless the present one is newer.
pub(super) fn newest(winner: &mut Option<Winner>, stamp: Stamp, at: Timestamp) {
    if winner.and_then(|winner| winner.supersedes(stamp)).is_none() {
        *winner = Some(Winner::of(stamp, at));
    }
}

/// The record of one field or member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ElementMark {
    /// Its newest strong write.
    pub(super) strong: Timestamp,
    /// Its newest tentative write, removals left out.
    pub(super) winner: Option<Winner>,
    /// For each origin, the newest write that added the member, and its commit timestamp. A removal
    /// must have observed them.
    pub(super) adds: Vec<(Dot, Timestamp)>,
    /// `None` if the fields above imply it. It is encoded separately.
    #[serde(skip)]
    pub(super) detail: Option<Box<MarkDetail>>,
}

impl ElementMark {
    /// The mark after a strong write at this time.
    pub(super) fn strongly(at: Timestamp) -> ElementMark {
        ElementMark { strong: at, ..ElementMark::default() }
    }

    /// Records a write that adds the member.
    pub(super) fn added(&mut self, dot: Dot, at: Timestamp) {
        self.adds.retain(|(known, _)| known.origin != dot.origin);
        self.adds.push((dot, at));
    }

    /// The latest commit timestamp in this mark.
    pub(super) fn newest(&self) -> Timestamp {
        let tentative =
            self.winner.map(|winner| winner.at).into_iter().chain(self.adds.iter().map(|(_, at)| *at));
        tentative.fold(self.strong.max(self.detail().newest()), Timestamp::max)
    }
}

/// The record of one key, present or deleted.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct KeyHistory {
    /// The newest strong write of the key or of any element.
    pub(super) strong: Timestamp,
    /// The newest strong write that counts for every element.
    pub(super) whole: Timestamp,
    /// The newest tentative write of the key or of any element.
    pub(super) winner: Option<Winner>,
    /// The newest tentative assignment of the whole key.
    pub(super) whole_winner: Option<Winner>,
    /// The commit timestamp of the newest change.
    pub(super) resolved_at: Timestamp,
    /// The dots on which the tentative writes that made the key depended. In an overlay, also their
    /// own.
    pub(super) dots: Dots,
    /// Dots that have left `dots` were resolved by then.
    pub(super) folded: Timestamp,
    /// The marks of its fields or members.
    pub(super) elements: ElementMarks,
    /// What only a shard with a quota records.
    #[serde(skip)]
    pub(super) provenance: Provenance,
    /// `None` if the legacy rules have changed the key last. It is encoded separately.
    #[serde(skip)]
    pub(super) parts: Option<PartTimes>,
}

impl KeyHistory {
    /// A key with nothing on record but its newest strong write.
    pub(super) fn new(strong: Timestamp) -> KeyHistory {
        KeyHistory { strong, whole: strong, ..KeyHistory::default() }
    }

    /// A deletion, or another strong write of the whole key.
    pub(super) fn strongly(at: Timestamp) -> KeyHistory {
        KeyHistory { resolved_at: at, ..KeyHistory::new(at) }
    }

    /// Whether readers of the key depend on more than its version.
    pub(super) fn has_dependencies(&self) -> bool {
        !self.dots.is_empty() || self.folded > Timestamp::ZERO
    }

    fn place(&self, key: &Name) -> (bool, Timestamp, Name) {
        (!self.dots.is_empty(), self.resolved_at, Name::from(&key[..]))
    }

    /// Its weight in pieces of about 256 bytes.
    fn weight(&self, key: &[u8]) -> usize {
        1 + key.len() / 128 + self.elements.weight()
    }

    /// The memory that is allocated for it. Replicas must agree on this.
    pub(super) fn bytes(&self, key: &[u8]) -> usize {
        let names = if key.len() > INLINE_NAME_BYTES { 2 * key.len() } else { 0 };
        HISTORY_BYTES
            + names
            + 32 * self.dots.len()
            + self.elements.bytes()
            + self.provenance.heap_bytes()
            + self.parts.map_or(0, |_| PartTimes::BYTES)
    }
}

/// A key. Most are stored inline, so a search follows no pointers.
pub(super) type Name = SmallVec<u8, INLINE_NAME_BYTES>;
const INLINE_NAME_BYTES: usize = 24;
/// The memory of a tombstone with its two index entries.
const HISTORY_BYTES: usize = 416;

/// Where the history of a key is, until one is removed from the queue.
pub(super) enum Located {
    Queued(Place),
    Indexed,
    /// The key has none, and counts as having this one.
    New(Box<KeyHistory>),
}

/// A key with both parts of its history.
type QueuedHistory<'a> = (Cow<'a, [u8]>, Cow<'a, KeyHistory>, Cow<'a, Provenance>);

/// The snapshot encoding of the queued histories, and of the strong marks and retries of all.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredQueue<'a> {
    queued: Vec<QueuedHistory<'a>>,
    /// For each history of the index in the order of the keys, and then for each queued one.
    strong_marks: Vec<Option<Cow<'a, StrongMarks>>>,
    /// The keys that have had retries.
    retries: Vec<(Cow<'a, [u8]>, Cow<'a, Retries>)>,
}

/// All histories of a shard.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(from = "Vec<(Bytes, KeyHistory)>")]
pub(super) struct KeyHistories {
    keys: BTreeMap<Name, Box<KeyHistory>>,
    order: BTreeSet<(bool, Timestamp, Name)>,
    queue: HistoryQueue,
    weight: usize,
    bytes: usize,
}

impl KeyHistories {
    pub(super) fn len(&self) -> usize {
        self.keys.len() + self.queue.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.queue.is_empty()
    }

    /// Whether any history is outside the queue.
    pub(super) fn has_indexed(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Sets the seed of all hashes, before the first history is queued.
    pub(super) fn begin_queue(&mut self, seed: u64) {
        self.queue = HistoryQueue::new(seed);
    }

    pub(super) fn seed(&self) -> u64 {
        self.queue.seed()
    }

    pub(super) fn clear(&mut self) {
        *self = KeyHistories { queue: HistoryQueue::new(self.seed()), ..KeyHistories::default() };
    }

    /// The number of keys with a history and of elements with a mark, where long names count as
    /// more than one.
    pub(super) fn weight(&self) -> usize {
        self.weight
    }

    /// The memory of all histories.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The later part of each history, in the order of their keys.
    pub(super) fn provenances(&self) -> Vec<&Provenance> {
        self.keys.values().map(|history| &history.provenance).collect()
    }

    /// Completes histories that were just deserialized. Returns `false` if the numbers differ.
    pub(super) fn restore(&mut self, provenances: Vec<Provenance>) -> bool {
        let is_complete = provenances.len() == self.keys.len();
        for (history, provenance) in self.keys.values_mut().zip(provenances) {
            self.bytes += provenance.heap_bytes();
            history.provenance = provenance;
        }
        is_complete
    }

    /// The histories of the index in the order of their keys, and then the queued ones.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Name, &KeyHistory)> {
        self.keys.iter().map(|(key, history)| (key, &**history)).chain(self.queue.iter())
    }

    pub(super) fn stored_queue(&self) -> StoredQueue<'_> {
        let queued = self.queue.iter().map(|(key, history)| {
            (Cow::Borrowed(&key[..]), Cow::Borrowed(history), Cow::Borrowed(&history.provenance))
        });
        let strong_marks = self.iter().map(|(_, it)| it.elements.strong.as_deref().map(Cow::Borrowed));
        let retries = self
            .iter()
            .filter_map(|(key, it)| Some((Cow::Borrowed(&key[..]), Cow::Borrowed(it.provenance.retries()?))));
        StoredQueue {
            queued: queued.collect(),
            strong_marks: strong_marks.collect(),
            retries: retries.collect(),
        }
    }

    /// The reverse of `stored_queue`. Returns `false` if it does not fit the index.
    pub(super) fn restore_queue(&mut self, stored: StoredQueue<'_>) -> bool {
        let StoredQueue { queued, strong_marks, retries } = stored;
        let mut is_valid = strong_marks.len() == self.keys.len() + queued.len();
        let mut strong_marks = strong_marks.into_iter().map(|it| it.map(|it| Box::new(it.into_owned())));
        for (history, strong) in self.keys.values_mut().zip(&mut strong_marks) {
            history.elements.strong = strong;
        }
        for ((key, history, provenance), strong) in queued.into_iter().zip(strong_marks) {
            let mut history =
                Box::new(KeyHistory { provenance: provenance.into_owned(), ..history.into_owned() });
            history.elements.strong = strong;
            is_valid &= self.indexed(&key).is_none() && self.queue.push(&key, history).is_ok();
        }
        self.bytes = self.iter().map(|(key, history)| history.bytes(key)).sum();
        for (key, retries) in retries {
            is_valid &= self.get(&key).is_some_and(KeyHistory::has_weak_writes);
            self.change_in_place(&key, |history| {
                history.provenance.restore_retries(Some(retries.into_owned()))
            });
        }
        is_valid
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&KeyHistory> {
        self.queue.find(key).map(|place| self.queue.at(place).1).or_else(|| self.indexed(key))
    }

    /// A key's history unless it is queued. Only such a history can have dependencies.
    pub(super) fn indexed(&self, key: &[u8]) -> Option<&KeyHistory> {
        self.keys.get(key).map(|mark| &**mark)
    }

    #[inline]
    pub(super) fn locate(&self, key: &[u8]) -> Option<Located> {
        self.queue.find(key).map(Located::Queued).or_else(|| self.indexed(key).map(|_| Located::Indexed))
    }

    /// Changes a history for a strong write of the newest entry, and queues it if possible.
    #[inline]
    pub(super) fn write_strongly(
        &mut self,
        key: &[u8],
        located: Located,
        change: impl FnOnce(&mut KeyHistory),
    ) {
        let mut history = match located {
            Located::Queued(place) => {
                self.queue.renew(place);
                return self.change_queued(key, place, change);
            }
            Located::Indexed => self.take_indexed(key).expect("it was just located"),
            Located::New(history) => history,
        };
        change(&mut history);
        let bytes = history.bytes(key);
        match self.queue.push(key, history) {
            Ok(()) => self.bytes += bytes,
            Err(history) => self.put(key, *history),
        }
    }

    #[inline]
    fn change_queued(&mut self, key: &[u8], place: Place, change: impl FnOnce(&mut KeyHistory)) {
        let history = self.queue.change_history_mut(place);
        self.bytes -= history.bytes(key);
        change(history);
        self.bytes += history.bytes(key);
    }

    /// Changes an existing history in a way that keeps its time and its dependencies.
    pub(super) fn change_in_place(&mut self, key: &[u8], change: impl FnOnce(&mut KeyHistory)) {
        match self.queue.find(key) {
            Some(place) => self.change_queued(key, place, change),
            None => self.update(key, KeyHistory::default, change),
        }
    }

    /// Whether a history that was just located has the times of its parts.
    #[inline]
    pub(super) fn has_parts(&self, key: &[u8], located: &Located) -> bool {
        let history = if let Located::Queued(place) = located {
            Some(self.queue.at(*place).1)
        } else {
            self.indexed(key)
        };
        history.is_some_and(|history| history.parts.is_some())
    }

    fn remove_queued(&mut self, place: Place) -> (Name, Box<KeyHistory>) {
        let (key, history) = self.queue.remove(place);
        self.bytes -= history.bytes(&key);
        (key, history)
    }

    #[inline]
    fn take_queued(&mut self, key: &[u8]) -> Option<Box<KeyHistory>> {
        self.queue.find(key).map(|place| self.remove_queued(place).1)
    }

    /// The time of the oldest queued history.
    pub(super) fn oldest_queued(&self) -> Option<Timestamp> {
        self.queue.oldest().map(|place| self.queue.at(place).1.resolved_at)
    }

    /// Removes that history, unless it has changed after this time.
    pub(super) fn pop_queued(&mut self, by: Timestamp) -> Option<(Name, Box<KeyHistory>)> {
        let place = self.queue.oldest().filter(|place| self.queue.at(*place).1.resolved_at <= by)?;
        Some(self.remove_queued(place))
    }

    /// The key of the latest strong write of elements.
    pub(super) fn newest_queued(&self) -> Option<(&Name, &KeyHistory)> {
        self.queue.newest().map(|place| self.queue.at(place))
    }

    /// Removes a key's history so that it can be changed and reinserted, or dropped.
    #[inline]
    pub(super) fn take(&mut self, key: &[u8]) -> Option<KeyHistory> {
        if self.is_empty() {
            return None;
        }
        self.take_queued(key).or_else(|| self.take_indexed(key)).map(|history| *history)
    }

    fn take_indexed(&mut self, key: &[u8]) -> Option<Box<KeyHistory>> {
        let (key, mark) = self.keys.remove_entry(key)?;
        self.order.remove(&mark.place(&key));
        self.weight -= mark.weight(&key);
        self.bytes -= mark.bytes(&key);
        Some(mark)
    }

    /// Sets a key's history.
    pub(super) fn put(&mut self, key: &[u8], mark: KeyHistory) {
        self.take_queued(key);
        let key = Name::from(key);
        let place = mark.place(&key);
        self.weight += mark.weight(&key);
        self.bytes += mark.bytes(&key);
        if let Some(old) = self.keys.insert(Name::from(&key[..]), Box::new(mark)) {
            self.order.remove(&old.place(&key));
            self.weight -= old.weight(&key);
            self.bytes -= old.bytes(&key);
        }
        self.order.insert(place);
    }

    /// Changes the history of a key, which begins as `new` if there is none.
    pub(super) fn update(
        &mut self,
        key: &[u8],
        new: impl FnOnce() -> KeyHistory,
        change: impl FnOnce(&mut KeyHistory),
    ) {
        let queued = self.take_queued(key);
        let key = Name::from(key);
        let mark = match self.keys.entry(Name::from(&key[..])) {
            Entry::Vacant(entry) => entry.insert(queued.unwrap_or_else(|| Box::new(new()))),
            Entry::Occupied(entry) => {
                self.order.remove(&entry.get().place(&key));
                self.weight -= entry.get().weight(&key);
                self.bytes -= entry.get().bytes(&key);
                entry.into_mut()
            }
        };
        change(mark);
        self.weight += mark.weight(&key);
        self.bytes += mark.bytes(&key);
        self.order.insert((!mark.dots.is_empty(), mark.resolved_at, key));
    }

    /// The keys that have a history.
    pub(super) fn names(&self) -> impl Iterator<Item = &Name> {
        self.iter().map(|(key, _)| key)
    }

    /// Of the indexed keys without dots the one that changed longest ago.
    pub(super) fn oldest_plain(&self) -> Option<(Timestamp, Name)> {
        let (dotted, at, key) = self.order.first()?;
        (!dotted).then(|| (*at, key.clone()))
    }

    /// The key whose history is dropped first.
    pub(super) fn oldest(&self) -> Option<Name> {
        let indexed = self.order.first().map(|(is_dotted, at, key)| (*is_dotted, *at, key));
        let queued = self.queue.iter().next().map(|(key, history)| (false, history.resolved_at, key));
        indexed.into_iter().chain(queued).min().map(|(.., key)| Name::from(&key[..]))
    }

    /// Up to `most` keys with dots, after position `from` in the order.
    pub(super) fn dotted(&self, from: Option<(Timestamp, Bytes)>, most: usize) -> Vec<(Timestamp, Name)> {
        let (at, key) = from.map(|(at, key)| (at, Name::from(&key[..]))).unwrap_or_default();
        let behind = |place: &&(bool, Timestamp, Name)| (place.1, &place.2) != (at, &key);
        let places = self.order.range((true, at, key.clone())..).filter(behind);
        places.take(most).map(|(_, at, key)| (*at, key.clone())).collect()
    }
}

impl From<Vec<(Bytes, KeyHistory)>> for KeyHistories {
    fn from(pairs: Vec<(Bytes, KeyHistory)>) -> KeyHistories {
        let mut marks = KeyHistories::default();
        for (key, mark) in pairs {
            marks.put(&key, mark);
        }
        marks
    }
}

impl Serialize for KeyHistories {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.keys.iter().map(|(key, mark)| (key.as_slice(), mark)))
    }
}

#[cfg(debug_assertions)]
impl KeyHistories {
    pub(super) fn check_invariants(&self, check_dots: &dyn Fn(&Dots)) {
        let mut weight = 0;
        for (key, history) in &self.keys {
            assert!(self.order.contains(&history.place(key)), "a key's history would never be dropped");
            check_dots(&history.dots);
            assert!(self.queue.find(key).is_none(), "a key has two histories");
            weight += history.weight(key);
        }
        assert_eq!(self.order.len(), self.keys.len(), "the index has a history that was dropped");
        assert_eq!(self.weight, weight, "the histories have miscounted their weight");
        self.queue.check_invariants();
        for (_, history) in self.iter() {
            history.elements.check_invariants();
        }
        let bytes: usize = self.iter().map(|(key, history)| history.bytes(key)).sum();
        assert_eq!(self.bytes, bytes, "the histories have miscounted their bytes");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;
    use proto::log::tentative::Origin;

    #[test]
    fn marks_without_dots_are_forgotten_first_and_each_kind_from_the_oldest() {
        let mut marks = KeyHistories::default();
        let at = |at: u64, dotted: bool| {
            let mut mark = KeyHistory::strongly(Timestamp(at));
            if dotted {
                mark.dots.add(Dot { origin: Origin::first_of(NodeId(1)), number: at });
            }
            mark
        };
        marks.put(b"old with dots", at(1, true));
        marks.put(b"newer", at(3, false));
        marks.put(b"new with dots", at(4, true));
        marks.put(b"new", at(9, false));
        marks.put(b"new", at(2, false));
        let bytes = postcard::to_vec(&marks).expect("encoding to memory cannot fail");
        assert_eq!(postcard::from_bytes::<KeyHistories>(&bytes), Ok(marks.clone()));
        assert_eq!(marks.dotted(None, 9).len(), 2);
        let first = marks.dotted(None, 1).pop().map(|(at, key)| (at, Bytes::copy_from_slice(&key)));
        assert_eq!(marks.dotted(first, 9), [(Timestamp(4), Name::from(b"new with dots"))]);
        let mut order = Vec::new();
        while let Some(key) = marks.oldest() {
            marks.take(&key);
            order.push(Bytes::copy_from_slice(&key));
        }
        assert_eq!(order, ["new", "newer", "old with dots", "new with dots"]);
        assert_eq!((marks.weight(), marks.order.len()), (0, 0));
    }
}
