//! A stream: entries ordered by ID, and their consumer groups.
//!
//! IDs are never reused: the stream remembers the last one even if its entry is deleted. A stream
//! without entries therefore keeps its key.
//!
//! The entries are in a tree (`rope`) of packed leaves (`stream_leaf`). `stream_group` implements
//! consumer groups, `stream_element` the encoding, and `datatypes` the commands.

use super::blob::Blob;
use super::compaction::Effort;
use super::lazy_free::IncrementalFree;
use super::rope::Rope;
use super::stream_element::StreamElement;
use super::stream_entry::{Entry, EntryView};
use super::stream_group::{Consumer, Group};
use super::stream_leaf::StreamLeaf;
use proto::hlc::Timestamp;
use proto::values::stream_id::StreamId;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The metadata of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The last generated ID.
    pub last: StreamId,
    /// The number of entries ever added.
    pub added: u64,
    /// The highest ID that was deleted explicitly rather than trimmed.
    pub newest_deleted: StreamId,
}

/// The content of a stream.
#[derive(Clone, Debug, Default)]
pub struct Stream {
    counters: Counters,
    /// `Item::modified_at`, as of the latest quiet change. It counts only while the item is quiet.
    modified_at: Timestamp,
    entries: Rope<StreamLeaf>,
    groups: BTreeMap<Blob, Arc<Group>>,
    /// The digests of the groups.
    group_sum: u128,
    group_weight: u64,
    /// The elements of a continuation record, until they are joined to their stream.
    unjoined: Vec<StreamElement>,
}

impl PartialEq for Stream {
    fn eq(&self, other: &Stream) -> bool {
        (self.counters, self.modified_at, self.sum()) == (other.counters, other.modified_at, other.sum())
            && (&self.groups, &self.unjoined) == (&other.groups, &other.unjoined)
            && self.iter().eq(other.iter())
    }
}

impl Eq for Stream {}

impl Stream {
    /// The number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether it has no entry.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The entry with this index in the order of IDs.
    pub fn at(&self, index: usize) -> Option<EntryView<'_>> {
        self.range(index..usize::MAX).next()
    }

    /// The entries with these indexes. Indexes beyond the end are left out.
    pub fn range(&self, range: Range<usize>) -> impl DoubleEndedIterator<Item = EntryView<'_>> {
        self.entries.range(range)
    }

    /// All entries, in the order of their IDs.
    pub fn iter(&self) -> impl Iterator<Item = EntryView<'_>> {
        self.range(0..usize::MAX)
    }

    /// Its counters.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Sets its counters.
    pub fn set_counters(&mut self, counters: Counters) {
        self.counters = counters;
    }

    pub(super) fn modified_at(&self) -> Timestamp {
        self.modified_at
    }

    pub(super) fn set_modified_at(&mut self, version: Timestamp) {
        self.modified_at = version;
    }

    /// The first entry with this ID or a greater one, and its index.
    fn seek(&self, id: StreamId) -> Option<(usize, EntryView<'_>)> {
        self.last_id().filter(|last| id <= *last)?;
        let (leaf, start) = self.entries.find(|run, _| run.digest.last < id);
        leaf.seek(id).map(|(index, entry)| (start + index, entry))
    }

    /// The number of entries before this id, whether or not there is one with it.
    pub fn place(&self, id: StreamId) -> usize {
        self.seek(id).map_or(self.len(), |(index, _)| index)
    }

    /// The entry with this id.
    pub fn get(&self, id: StreamId) -> Option<EntryView<'_>> {
        self.seek(id).map(|(_, entry)| entry).filter(|entry| entry.id == id)
    }

    /// The first entry.
    pub fn first(&self) -> Option<EntryView<'_>> {
        self.at(0)
    }

    /// The last entry.
    pub fn last(&self) -> Option<EntryView<'_>> {
        self.at(self.len().checked_sub(1)?)
    }

    /// The ID of the last entry. This reads no leaf.
    pub fn last_id(&self) -> Option<StreamId> {
        (!self.is_empty()).then(|| self.entries.totals().digest.last)
    }

    /// Appends an entry.
    ///
    /// # Panics
    /// If its ID is not greater than the last generated ID.
    pub fn add(&mut self, entry: Entry) {
        assert!(entry.id > self.counters.last, "stream IDs must increase");
        self.counters.last = entry.id;
        self.counters.added += 1;
        self.append(entry);
    }

    fn append(&mut self, entry: Entry) {
        self.entries.edit(self.len(), |leaf, _| leaf.push(entry).into_iter().collect());
    }

    /// Deletes the entry with this id. Returns whether there was one.
    pub fn remove(&mut self, id: StreamId) -> bool {
        let Some((index, _)) = self.seek(id).filter(|(_, entry)| entry.id == id) else { return false };
        self.entries.remove(index..index + 1);
        self.counters.newest_deleted = self.counters.newest_deleted.max(id);
        true
    }

    /// Removes the oldest `count` entries. It reads only those in the first leaf that remains.
    pub fn trim(&mut self, count: usize) {
        self.trim_range(0..count.min(self.len()));
    }

    /// Removes the entries with these indexes. Unlike `remove`, this does not count as a deletion.
    pub fn trim_range(&mut self, range: Range<usize>) {
        self.entries.remove(range);
    }

    /// The groups, by name.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = &Group> {
        self.groups.values().map(|group| &**group)
    }

    /// The group with this name.
    pub fn group(&self, name: &[u8]) -> Option<&Group> {
        self.groups.get(&Blob::from(name)).map(|group| &**group)
    }

    /// Adds a group, which must not exist yet.
    pub fn add_group(&mut self, group: Group) {
        self.group_sum = self.group_sum.wrapping_add(group.sum());
        self.group_weight += group.bytes();
        self.groups.insert(group.name().clone(), Arc::new(group));
    }

    /// Changes a group; `None` if there is none with this name.
    pub fn edit_group<R>(&mut self, name: &[u8], change: impl FnOnce(&mut Group) -> R) -> Option<R> {
        let group = Arc::make_mut(self.groups.get_mut(&Blob::from(name))?);
        let sum = group.sum();
        let bytes = group.bytes();
        let result = change(group);
        self.group_sum = self.group_sum.wrapping_sub(sum).wrapping_add(group.sum());
        self.group_weight = self.group_weight - bytes + group.bytes();
        Some(result)
    }

    /// Removes a group. Returns whether there was one.
    pub fn remove_group(&mut self, name: &[u8]) -> bool {
        let Some(group) = self.groups.remove(&Blob::from(name)) else { return false };
        self.group_sum = self.group_sum.wrapping_sub(group.sum());
        self.group_weight -= group.bytes();
        true
    }

    /// The digest of all elements.
    pub(super) fn sum(&self) -> u128 {
        let counters = StreamElement::Counters(self.counters, self.modified_at).digest();
        counters.wrapping_add(self.entries.totals().digest.sum).wrapping_add(self.group_sum)
    }

    /// The weight of the entries and groups.
    pub(super) fn weight(&self) -> u64 {
        self.entries.totals().weight + self.group_weight
    }

    /// The memory that the entries and groups occupy. Groups take about their weight.
    pub(super) fn allocated_bytes(&self) -> u64 {
        self.entries.totals().allocated_bytes + self.group_weight
    }

    /// The number of elements. The counters are always one.
    pub(super) fn element_count(&self) -> usize {
        1 + self.len() + self.groups().map(Group::element_count).sum::<usize>()
    }

    /// The elements from this one on.
    pub(super) fn elements_from(&self, index: usize) -> impl Iterator<Item = StreamElement> {
        let counters = (index == 0).then_some(StreamElement::Counters(self.counters, self.modified_at));
        let entries = self
            .range(index.saturating_sub(1)..usize::MAX)
            .map(|entry| StreamElement::Entry(entry.to_entry()));
        let mut skipped = index.saturating_sub(1 + self.len());
        let groups = self.groups().flat_map(move |group| {
            let here = skipped.min(group.element_count());
            skipped -= here;
            group.elements_from(here)
        });
        counters.into_iter().chain(entries).chain(groups)
    }

    /// Appends a decoded element. Returns `false` if it is out of order.
    pub(super) fn push(&mut self, element: StreamElement) -> bool {
        match element {
            StreamElement::Counters(counters, modified_at) => {
                let is_first = *self == Stream::default();
                self.counters = counters;
                self.modified_at = modified_at;
                return is_first;
            }
            StreamElement::Entry(entry) => {
                let is_next = self.last_id().is_none_or(|last| last < entry.id);
                if !is_next || entry.id > self.counters.last || !self.groups.is_empty() {
                    return false;
                }
                self.append(entry);
            }
            StreamElement::Group { name, last, read } => {
                if self.groups.last_key_value().is_some_and(|(last, _)| *last >= name) {
                    return false;
                }
                self.add_group(Group::new(name, last, read));
            }
            StreamElement::Consumer { group, name, seen_ms, active_ms } => {
                let consumer = Consumer::new(seen_ms, active_ms);
                return self.edit_last_group(&group, |group| group.push_consumer(name, consumer));
            }
            StreamElement::PendingEntry { group, pending } => {
                return self.edit_last_group(&group, |group| group.push_pending(pending));
            }
        }
        true
    }

    fn edit_last_group(&mut self, name: &Blob, change: impl FnOnce(&mut Group) -> bool) -> bool {
        self.groups.last_key_value().is_some_and(|(last, _)| last == name)
            && self.edit_group(name.as_slice(), change) == Some(true)
    }

    /// Wraps the elements of a continuation record, for `join`.
    pub(super) fn continuation(elements: Vec<StreamElement>) -> Stream {
        Stream { unjoined: elements, ..Stream::default() }
    }

    /// Appends the elements of a continuation record to this stream.
    pub(super) fn join(&mut self, more: &Stream) -> bool {
        more.unjoined.iter().all(|element| self.push(element.clone()))
    }

    /// See `Value::relocate`.
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        self.entries.relocate(from, effort)
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        let mut nodes = vec![self.entries.into_nodes()];
        nodes.extend(self.groups.into_values().filter_map(Arc::into_inner).flat_map(Group::into_nodes));
        nodes
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        self.entries.check_invariants();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::packed_tests::random_content;
    use crate::state::{Ownership, PendingEntry, weight};
    use bytes::BytesMut;
    use seeded::Random;
    use xxhash_rust::xxh3::xxh3_128;

    fn id(ms: u64) -> StreamId {
        StreamId { ms, number: 0 }
    }

    fn entry(ms: u64) -> Entry {
        let name = format!("field {}", ms % 5);
        let value = "v".repeat(ms as usize % 50);
        Entry::new(id(ms), [(name.as_bytes(), value.as_bytes())].into_iter())
    }

    /// Rebuilds a stream from its elements, `size` elements per record.
    fn rebuilt(stream: &Stream, size: usize) -> Stream {
        let mut copy = Stream::default();
        let mut at = 0;
        while at < stream.element_count() {
            let elements: Vec<StreamElement> = stream.elements_from(at).take(size).collect();
            for element in &elements {
                let mut bytes = BytesMut::new();
                element.encode(&mut bytes);
                assert_eq!(StreamElement::decode(&mut &bytes[..]).as_ref(), Ok(element));
            }
            at += elements.len();
            assert!(copy.join(&Stream::continuation(elements)));
        }
        copy
    }

    #[test]
    fn stream_round_trips_through_its_elements() {
        let mut stream = Stream::default();
        for ms in 1..=3_000 {
            stream.add(entry(ms));
        }
        for ms in (1..=3_000).step_by(7) {
            assert!(stream.remove(id(ms)) && !stream.remove(id(ms)));
        }
        stream.trim(10);
        stream.trim(1_500);
        stream.add_group(Group::new(Blob::from(&b"workers"[..]), id(2_500), Some(2)));
        stream.add_group(Group::new(Blob::from(&b"audit"[..]), StreamId::ZERO, None));
        for (nth, ms) in (2_000..2_300).enumerate() {
            let consumer: &[u8] = [&b"ann"[..], b"bob", b"cy"][nth % 3];
            stream.edit_group(b"workers", |group| {
                group.touch_consumer(consumer, 5_000 + ms, true);
                group.deliver(id(ms), consumer, 5_000 + ms, 1);
            });
        }
        stream.edit_group(b"workers", |group| {
            assert!(group.remove_pending(id(2_010)).is_some() && group.remove_pending(id(2_010)).is_none());
            group.deliver(id(2_011), b"bob", 9_000, 2);
            assert_eq!(group.remove_consumer(b"cy"), Some(100 - 1));
            for ms in [2_013, 2_001, 2_012, 2_013] {
                group.release(id(ms), 3);
            }
            let queue: Vec<u64> = group.claim_queue().map(|pending| pending.id.ms).collect();
            assert_eq!(queue[..5], [2_001, 2_012, 2_013, 2_000, 2_003]);
            assert_eq!((queue.last(), queue.len()), (Some(&2_011), group.pending().len()));
        });
        for size in [1, 2, 100, 1_000_000] {
            let copy = rebuilt(&stream, size);
            assert_eq!((copy.sum(), copy.weight()), (stream.sum(), stream.weight()), "{size}");
            assert_eq!(copy, stream);
        }
        assert!(stream.remove_group(b"workers") && stream.remove_group(b"audit"));
        stream.trim(usize::MAX);
        assert_eq!((stream.len(), stream.weight(), stream.group_sum, stream.element_count()), (0, 0, 0, 1));
        assert_eq!(stream.counters(), Counters { last: id(3_000), added: 3_000, newest_deleted: id(2_997) });
    }

    /// The digest of an entry by the format in `stream_element`.
    fn digest_of(Entry { id, content }: &Entry) -> u128 {
        let content = content.as_slice();
        let id = [id.ms.to_le_bytes(), id.number.to_le_bytes()].concat();
        xxh3_128(&[&[2], &id[..], &(content.len() as u32).to_le_bytes(), content].concat())
    }

    fn random_entry(rng: &mut Random, last: StreamId, longest: usize) -> Entry {
        let id = match rng.index(40) {
            0 if last.ms < 1 << 63 => StreamId { ms: last.ms + (1 << 63), number: u64::MAX - 9 },
            1..20 => last.next().expect("there is a next ID"),
            _ => StreamId { ms: last.ms + 1 + rng.index(300) as u64, number: rng.index(2) as u64 },
        };
        let [name, first, second] = [(); 3].map(|()| random_content(rng, longest));
        match rng.index(60) {
            0 => Entry { id, content: Blob::from(name) },
            1 => Entry::new(id, [].into_iter()),
            2..6 => Entry::new(id, [(&name[..], &first[..])].into_iter()),
            _ => Entry::new(id, [(&b"first"[..], &first[..]), (b"2", &second)].into_iter()),
        }
    }

    #[test]
    fn a_stream_matches_a_vector_of_entries() {
        for longest in [10, 2_200] {
            let mut rng = Random::new(longest as u64);
            let mut stream = Stream::default();
            let mut model = Vec::<Entry>::new();
            for step in 0..6_000 {
                let at = rng.index(model.len() + 1);
                let id = model.get(at).map_or(StreamId::MAX, |entry| entry.id);
                let id = StreamId { number: id.number ^ u64::from(step % 5 == 0), ..id };
                let place = model.partition_point(|entry| entry.id < id);
                let found = model.get(place).filter(|entry| entry.id == id);
                assert_eq!((stream.place(id), stream.get(id)), (place, found.map(Entry::view)));
                if rng.index(10) < if step % 3_000 < 1_700 { 9 } else { 1 } {
                    model.push(random_entry(&mut rng, stream.counters().last, longest));
                    stream.add(model[model.len() - 1].clone());
                } else if step % 40 == 0 {
                    stream.trim(at / 8);
                    model.drain(..at / 8);
                } else {
                    assert_eq!(stream.remove(id), found.is_some());
                    model.retain(|entry| entry.id != id);
                }
                assert_eq!((stream.len(), stream.last_id()), (model.len(), model.last().map(|it| it.id)));
                if step % 100 == 0 {
                    #[cfg(debug_assertions)]
                    stream.check_invariants();
                    assert!(
                        stream
                            .range(0..usize::MAX)
                            .rev()
                            .map(EntryView::to_entry)
                            .eq(model.iter().rev().cloned())
                    );
                    let totals = stream.entries.totals();
                    assert_eq!(totals.digest.sum, model.iter().map(digest_of).fold(0, u128::wrapping_add));
                    let weights = model.iter().map(|entry| weight::STREAM_ENTRY + entry.content.weight());
                    assert_eq!((totals.weight, &rebuilt(&stream, 500)), (weights.sum(), &stream));
                }
            }
        }
    }

    #[test]
    fn elements_out_of_order_are_rejected() {
        let mut stream = Stream::default();
        assert!(!stream.push(StreamElement::Entry(entry(5))), "there are no counters");
        let counters = Counters { last: id(9), added: 9, ..Counters::default() };
        let element = StreamElement::Counters(counters, Timestamp::ZERO);
        assert!(stream.push(element.clone()) && !stream.push(element));
        assert!(stream.push(StreamElement::Entry(entry(5))) && !stream.push(StreamElement::Entry(entry(5))));
        assert!(!stream.push(StreamElement::Entry(entry(10))), "greater than the last ID");
        let group = || Blob::from(&b"g"[..]);
        let ownership = Ownership::Consumer { name: Blob::from(&b"c"[..]), since_ms: 1 };
        let pending = PendingEntry { id: id(5), ownership, times: 1 };
        assert!(!stream.push(StreamElement::PendingEntry { group: group(), pending: pending.clone() }));
        assert!(stream.push(StreamElement::Group { name: group(), last: id(5), read: None }));
        assert!(
            !stream.push(StreamElement::PendingEntry { group: group(), pending }),
            "there is no such consumer"
        );
        assert!(!stream.push(StreamElement::Entry(entry(6))), "groups come last");
    }
}
