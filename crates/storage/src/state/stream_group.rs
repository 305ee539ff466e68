//! A consumer group: its last delivered ID, its consumers, and its pending entries list (PEL).
//!
//! Invariants: an ID is in a consumer's list exactly if the group's PEL assigns it to that
//! consumer. The claim queue has the IDs of the PEL.

use super::blob::Blob;
use super::lazy_free::IncrementalFree;
use super::sequence::Sequence;
use super::stream_element::StreamElement;
use super::weight;
use proto::values::stream_id::StreamId;
use std::collections::BTreeMap;

/// An entry that was delivered to a consumer and is not yet acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingEntry {
    /// The ID of the entry, which may have been deleted since.
    pub id: StreamId,
    /// Who has it.
    pub ownership: Ownership,
    /// The delivery count.
    pub times: u64,
}

/// Who has a pending entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// The consumer that received it last.
    Consumer {
        /// Its name.
        name: Blob,
        /// The time of that delivery, in milliseconds since the Unix epoch.
        since_ms: u64,
    },
    /// XNACK has released it.
    Released {
        /// It is above that of every entry that was released earlier and has not been claimed.
        turn: u64,
    },
}

/// A position in the claim queue: a rank, and the ID of the entry.
type QueuePosition = (u64, StreamId);
/// The ranks from this one on are those of entries that a consumer has.
const FIRST_HELD_RANK: u64 = 1 << 63;

impl PendingEntry {
    /// The name of its consumer; `None` if it was released.
    pub fn consumer(&self) -> Option<&Blob> {
        if let Ownership::Consumer { name, .. } = &self.ownership { Some(name) } else { None }
    }

    /// The time of its last delivery, in milliseconds since the Unix epoch; 0 if it was released.
    pub fn delivered_ms(&self) -> u64 {
        if let Ownership::Consumer { since_ms, .. } = self.ownership { since_ms } else { 0 }
    }

    /// For how much longer it must be idle, until it has been so for `min_idle_ms`. A released
    /// entry can be claimed at once.
    pub fn claimable_in_ms(&self, min_idle_ms: u64, now_ms: u64) -> u64 {
        match self.ownership {
            Ownership::Consumer { since_ms, .. } => {
                min_idle_ms.saturating_sub(now_ms.saturating_sub(since_ms))
            }
            Ownership::Released { .. } => 0,
        }
    }

    fn queue_position(&self) -> QueuePosition {
        let rank = match self.ownership {
            Ownership::Consumer { since_ms, .. } => FIRST_HELD_RANK.saturating_add(since_ms),
            Ownership::Released { turn } => turn.min(FIRST_HELD_RANK - 1),
        };
        (rank, self.id)
    }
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
    claim_queue: Sequence<QueuePosition>,
    /// The sum of the digests of the consumers and pending entries.
    sum: u128,
    bytes: u64,
}

impl Group {
    /// A group without consumers.
    pub fn new(name: Blob, last: StreamId, read: Option<u64>) -> Group {
        let bytes = weight::GROUP_OR_CONSUMER + 2 * name.weight();
        let (pending, claim_queue) = Default::default();
        Group { name, last, read, consumers: BTreeMap::new(), pending, claim_queue, sum: 0, bytes }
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

    /// The pending entries in the order of claims: the released ones as they were released, and
    /// then the others, the longest idle first.
    pub fn claim_queue(&self) -> impl Iterator<Item = &PendingEntry> {
        self.claim_queue.iter().filter_map(|(_, id)| self.pending_entry(*id))
    }

    /// The number of released entries.
    pub fn released(&self) -> usize {
        self.claim_queue.partition_point(|(rank, _)| *rank < FIRST_HELD_RANK)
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
        StreamElement::Consumer { group: self.name.clone(), name: name.clone(), seen_ms, active_ms }.digest()
    }

    fn digest_of_pending(&self, pending: &PendingEntry) -> u128 {
        StreamElement::PendingEntry { group: self.name.clone(), pending: pending.clone() }.digest()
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
        let ownership = Ownership::Consumer { name: Blob::from(consumer), since_ms: at_ms };
        self.replace(PendingEntry { id, ownership, times });
    }

    /// Makes an entry pending without a consumer, as the last of the released ones.
    pub fn release(&mut self, id: StreamId, times: u64) {
        let last = self.released().checked_sub(1).and_then(|last| self.claim_queue.get(last));
        let ownership = Ownership::Released { turn: last.map_or(0, |(rank, _)| rank + 1) };
        self.replace(PendingEntry { id, ownership, times });
    }

    fn replace(&mut self, pending: PendingEntry) {
        self.remove_pending(pending.id);
        self.insert(self.place(pending.id), pending);
    }

    /// The list of the consumer that has this entry.
    fn list_of(&mut self, pending: &PendingEntry) -> Option<&mut Sequence<StreamId>> {
        Some(&mut self.consumers.get_mut(pending.consumer()?).expect("the consumer exists").pending_ids)
    }

    fn insert(&mut self, place: usize, pending: PendingEntry) {
        self.sum = self.sum.wrapping_add(self.digest_of_pending(&pending));
        self.bytes += bytes_of(&pending);
        if let Some(ids) = self.list_of(&pending) {
            ids.insert(ids.partition_point(|id| *id < pending.id), pending.id);
        }
        let position = pending.queue_position();
        self.claim_queue.insert(self.claim_queue.partition_point(|other| *other < position), position);
        self.pending.insert(place, pending);
    }

    /// Removes an entry from the PEL and returns it.
    pub fn remove_pending(&mut self, id: StreamId) -> Option<PendingEntry> {
        let place = self.place(id);
        self.pending.get(place).filter(|pending| pending.id == id)?;
        let pending = self.pending.remove(place);
        self.sum = self.sum.wrapping_sub(self.digest_of_pending(&pending));
        self.bytes -= bytes_of(&pending);
        if let Some(ids) = self.list_of(&pending) {
            ids.remove(ids.partition_point(|other| *other < id));
        }
        let position = pending.queue_position();
        let removed = self.claim_queue.remove(self.claim_queue.partition_point(|other| *other < position));
        debug_assert_eq!(removed, position, "the claim queue lacks a pending entry");
        Some(pending)
    }

    /// Removes a consumer and its pending entries. Returns the number of those entries.
    pub fn remove_consumer(&mut self, name: &[u8]) -> Option<usize> {
        let pending_ids: Vec<StreamId> = self.consumer(name)?.pending_ids.iter().copied().collect();
        for id in &pending_ids {
            self.remove_pending(*id);
        }
        let name = Blob::from(name);
        let consumer = self.consumers.remove(&name)?;
        self.sum = self.sum.wrapping_sub(self.digest_of_consumer(&name, &consumer));
        self.bytes -= weight::GROUP_OR_CONSUMER + name.weight();
        Some(pending_ids.len())
    }

    /// The digest of all its elements.
    pub(super) fn sum(&self) -> u128 {
        self.sum.wrapping_add(self.head().digest())
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    fn head(&self) -> StreamElement {
        StreamElement::Group { name: self.name.clone(), last: self.last, read: self.read }
    }

    pub(super) fn element_count(&self) -> usize {
        1 + self.consumers.len() + self.pending.len()
    }

    pub(super) fn elements_from(&self, index: usize) -> impl Iterator<Item = StreamElement> {
        let group = || self.name.clone();
        let head = (index == 0).then(|| self.head());
        let consumers = self.consumers.iter().skip(index.saturating_sub(1)).map(move |(name, consumer)| {
            let Consumer { seen_ms, active_ms, .. } = *consumer;
            StreamElement::Consumer { group: group(), name: name.clone(), seen_ms, active_ms }
        });
        let from = index.saturating_sub(1 + self.consumers.len());
        let pending = self.pending.range(from..usize::MAX).cloned();
        let pending = pending.map(move |pending| StreamElement::PendingEntry { group: group(), pending });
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
        let is_next = last.is_none_or(|last| last.id < pending.id)
            && pending.consumer().is_none_or(|name| self.consumers.contains_key(name));
        if is_next {
            self.insert(self.pending.len(), pending);
        }
        is_next
    }

    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        let mut nodes: Vec<Box<dyn IncrementalFree>> =
            vec![Box::new(self.pending.into_nodes()), Box::new(self.claim_queue.into_nodes())];
        nodes.extend(
            self.consumers.into_values().map(|consumer| Box::new(consumer.pending_ids.into_nodes()) as _),
        );
        nodes
    }
}

fn bytes_of(pending: &PendingEntry) -> u64 {
    weight::PENDING_ENTRY + pending.consumer().map_or(0, Blob::weight)
}
