//! A consumer group: its last delivered ID, its consumers, and its pending entries list (PEL).
//!
//! Invariant: an ID is in a consumer's list exactly if the group's PEL assigns it to that consumer.

use super::blob::Blob;
use super::lazy_free::IncrementalFree;
use super::sequence::Sequence;
use super::stream_part::Part;
use super::weight;
use proto::stream_id::StreamId;
use std::collections::BTreeMap;

/// An entry that was delivered to a consumer and is not yet acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingEntry {
    /// The ID of the entry, which may have been deleted since.
    pub id: StreamId,
    /// The consumer that owns it.
    pub consumer: Blob,
    /// The time of the last delivery, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The delivery count.
    pub times: u64,
}

/// A consumer of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consumer {
    /// The time of its last read or claim attempt, in milliseconds since the Unix epoch.
    pub seen_ms: u64,
    /// The time at which it last received an entry.
    pub active_ms: Option<u64>,
    pending_ids: Sequence<StreamId>,
}

impl Consumer {
    pub(super) fn new(seen_ms: u64, active_ms: Option<u64>) -> Consumer {
        Consumer { seen_ms, active_ms, pending_ids: Sequence::default() }
    }

    /// The IDs of its pending entries.
    pub fn pending_ids(&self) -> &Sequence<StreamId> {
        &self.pending_ids
    }
}

/// A group of consumers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    name: Blob,
    /// The last delivered ID.
    pub last: StreamId,
    /// The number of entries added up to that ID, if known.
    pub read: Option<u64>,
    consumers: BTreeMap<Blob, Consumer>,
    pending: Sequence<PendingEntry>,
    /// The sum of the digests of the consumers and pending entries.
    sum: u128,
    bytes: u64,
}

impl Group {
    /// A group without consumers.
    pub fn new(name: Blob, last: StreamId, read: Option<u64>) -> Group {
        let bytes = weight::GROUP_OR_CONSUMER + 2 * name.weight();
        Group { name, last, read, consumers: BTreeMap::new(), pending: Sequence::default(), sum: 0, bytes }
    }

    /// Its name.
    pub fn name(&self) -> &Blob {
        &self.name
    }

    /// The consumers, by name.
    pub fn consumers(&self) -> impl ExactSizeIterator<Item = (&Blob, &Consumer)> {
        self.consumers.iter()
    }

    /// The consumer with this name.
    pub fn consumer(&self, name: &[u8]) -> Option<&Consumer> {
        self.consumers.get(&Blob::from(name))
    }

    /// The pending entries, ordered by ID.
    pub fn pending(&self) -> &Sequence<PendingEntry> {
        &self.pending
    }

    /// The number of pending entries before this ID.
    pub fn place(&self, id: StreamId) -> usize {
        self.pending.partition_point(|pending| pending.id < id)
    }

    /// The pending entry with this ID.
    pub fn pending_entry(&self, id: StreamId) -> Option<&PendingEntry> {
        self.pending.get(self.place(id)).filter(|pending| pending.id == id)
    }

    fn digest_of_consumer(&self, name: &Blob, consumer: &Consumer) -> u128 {
        let Consumer { seen_ms, active_ms, .. } = *consumer;
        Part::Consumer { group: self.name.clone(), name: name.clone(), seen_ms, active_ms }.digest()
    }

    fn digest_of_pending(&self, pending: &PendingEntry) -> u128 {
        Part::PendingEntry { group: self.name.clone(), pending: pending.clone() }.digest()
    }

    /// Updates a consumer's seen time, and its active time if `is_active`. Creates the consumer if
    /// necessary, and returns whether it did.
    pub fn touch_consumer(&mut self, name: &[u8], now_ms: u64, is_active: bool) -> bool {
        let name = Blob::from(name);
        let known = self.consumers.remove(&name);
        let is_new = known.is_none();
        let mut consumer = match known {
            Some(known) => {
                self.sum = self.sum.wrapping_sub(self.digest_of_consumer(&name, &known));
                known
            }
            None => {
                self.bytes += weight::GROUP_OR_CONSUMER + name.weight();
                Consumer::new(now_ms, None)
            }
        };
        consumer.seen_ms = now_ms;
        if is_active {
            consumer.active_ms = Some(now_ms.max(1));
        }
        self.sum = self.sum.wrapping_add(self.digest_of_consumer(&name, &consumer));
        self.consumers.insert(name, consumer);
        is_new
    }

    /// Makes an entry pending for an existing consumer, replacing any previous owner.
    ///
    /// # Panics
    /// If the consumer does not exist.
    pub fn deliver(&mut self, id: StreamId, consumer: &[u8], at_ms: u64, times: u64) {
        self.remove_pending(id);
        let pending = PendingEntry { id, consumer: Blob::from(consumer), at_ms, times };
        let place = self.place(id);
        self.insert(place, pending);
    }

    fn insert(&mut self, place: usize, pending: PendingEntry) {
        self.sum = self.sum.wrapping_add(self.digest_of_pending(&pending));
        self.bytes += bytes_of(&pending);
        let pending_ids =
            &mut self.consumers.get_mut(&pending.consumer).expect("the consumer exists").pending_ids;
        pending_ids.insert(pending_ids.partition_point(|id| *id < pending.id), pending.id);
        self.pending.insert(place, pending);
    }

    /// Removes an entry from the PEL and returns it.
    pub fn remove_pending(&mut self, id: StreamId) -> Option<PendingEntry> {
        let place = self.place(id);
        self.pending.get(place).filter(|pending| pending.id == id)?;
        let pending = self.pending.remove(place);
        self.sum = self.sum.wrapping_sub(self.digest_of_pending(&pending));
        self.bytes -= bytes_of(&pending);
        let pending_ids =
            &mut self.consumers.get_mut(&pending.consumer).expect("the consumer exists").pending_ids;
        pending_ids.remove(pending_ids.partition_point(|other| *other < id));
        Some(pending)
    }

    /// Removes a consumer and its pending entries. Returns the number of those entries.
    pub fn remove_consumer(&mut self, name: &[u8]) -> Option<usize> {
        let pending_ids: Vec<StreamId> = self.consumer(name)?.pending_ids.iter().copied().collect();
        pending_ids.iter().for_each(|id| drop(self.remove_pending(*id)));
        let name = Blob::from(name);
        let consumer = self.consumers.remove(&name)?;
        self.sum = self.sum.wrapping_sub(self.digest_of_consumer(&name, &consumer));
        self.bytes -= weight::GROUP_OR_CONSUMER + name.weight();
        Some(pending_ids.len())
    }

    /// The digest of all its parts.
    pub(super) fn sum(&self) -> u128 {
        self.sum.wrapping_add(self.head().digest())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    fn head(&self) -> Part {
        Part::Group { name: self.name.clone(), last: self.last, read: self.read }
    }

    pub(super) fn part_count(&self) -> usize {
        1 + self.consumers.len() + self.pending.len()
    }

    pub(super) fn parts_from(&self, index: usize) -> impl Iterator<Item = Part> {
        let group = || self.name.clone();
        let head = (index == 0).then(|| self.head());
        let consumers = self.consumers.iter().skip(index.saturating_sub(1)).map(move |(name, consumer)| {
            let Consumer { seen_ms, active_ms, .. } = *consumer;
            Part::Consumer { group: group(), name: name.clone(), seen_ms, active_ms }
        });
        let from = index.saturating_sub(1 + self.consumers.len());
        let pending = self.pending.range(from..usize::MAX).cloned();
        let pending = pending.map(move |pending| Part::PendingEntry { group: group(), pending });
        head.into_iter().chain(consumers).chain(pending)
    }

    pub(super) fn push_consumer(&mut self, name: Blob, consumer: Consumer) -> bool {
        if !self.pending.is_empty() || self.consumers.last_key_value().is_some_and(|(last, _)| *last >= name)
        {
            return false;
        }
        self.bytes += weight::GROUP_OR_CONSUMER + name.weight();
        self.sum = self.sum.wrapping_add(self.digest_of_consumer(&name, &consumer));
        self.consumers.insert(name, consumer);
        true
    }

    pub(super) fn push_pending(&mut self, pending: PendingEntry) -> bool {
        let last = self.pending.len().checked_sub(1).and_then(|last| self.pending.get(last));
        let is_next =
            last.is_none_or(|last| last.id < pending.id) && self.consumers.contains_key(&pending.consumer);
        if is_next {
            self.insert(self.pending.len(), pending);
        }
        is_next
    }

    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        let mut nodes: Vec<Box<dyn IncrementalFree>> = vec![Box::new(self.pending.into_nodes())];
        nodes.extend(
            self.consumers.into_values().map(|consumer| Box::new(consumer.pending_ids.into_nodes()) as _),
        );
        nodes
    }
}

fn bytes_of(pending: &PendingEntry) -> u64 {
    weight::PENDING_ENTRY + pending.consumer.weight()
}
