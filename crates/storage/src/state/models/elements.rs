//! Named elements in a sequence, ordered by (48-bit hash of the name, name).

use crate::state::elements::scan_step;
use crate::state::item_encoding::put_piece;
use crate::state::slot::position_of;
use crate::state::{Blob, Iter, Pair, Piece, Sequence, weight};
use bytes::{BufMut, BytesMut};
use proto::values::score::Score;
use xxhash_rust::xxh3::xxh3_128;

/// An element that is a name with a value. The value of a set's member is empty.
pub(in crate::state) trait Paired: Element {
    fn of(pair: Pair<'_>) -> Self;
    fn pair(&self) -> Pair<'_>;
}

/// An element with a name that is unique in its collection.
pub(in crate::state) trait Element: Clone + PartialEq {
    /// The weight of an element without its content.
    const WEIGHT: u64;
    fn position(&self) -> u64;
    /// Its name.
    fn name(&self) -> &Blob;
    /// What its name and value add to its weight.
    fn content_weight(&self) -> u64;
    /// Appends the element's bytes.
    fn encode(&self, out: &mut BytesMut);
}

/// A member of a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::state) struct Member {
    position: u64,
    name: Blob,
}

impl Element for Member {
    const WEIGHT: u64 = weight::MEMBER;

    fn position(&self) -> u64 {
        self.position
    }

    fn name(&self) -> &Blob {
        &self.name
    }

    fn content_weight(&self) -> u64 {
        self.name.weight()
    }

    fn encode(&self, out: &mut BytesMut) {
        put_piece(out, self.name.as_slice());
    }
}

impl Paired for Member {
    fn of(pair: Pair<'_>) -> Member {
        Member { position: position_of(pair.name.as_slice()), name: pair.name.to_blob() }
    }

    fn pair(&self) -> Pair<'_> {
        Pair { name: Piece::from(&self.name), value: Piece::EMPTY }
    }
}

/// A field of a hash with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::state) struct Field {
    position: u64,
    name: Blob,
    /// The value of the field.
    value: Blob,
}

impl Element for Field {
    const WEIGHT: u64 = weight::FIELD;

    fn position(&self) -> u64 {
        self.position
    }

    fn name(&self) -> &Blob {
        &self.name
    }

    fn content_weight(&self) -> u64 {
        self.name.weight() + self.value.weight()
    }

    fn encode(&self, out: &mut BytesMut) {
        put_piece(out, self.name.as_slice());
        put_piece(out, self.value.as_slice());
    }
}

impl Paired for Field {
    fn of(Pair { name, value }: Pair<'_>) -> Field {
        Field { position: position_of(name.as_slice()), name: name.to_blob(), value: value.to_blob() }
    }

    fn pair(&self) -> Pair<'_> {
        Pair { name: Piece::from(&self.name), value: Piece::from(&self.value) }
    }
}

/// A member of a sorted set with its score.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::state) struct Scored {
    position: u64,
    name: Blob,
    /// The member's score.
    pub(in crate::state) score: Score,
}

impl Scored {
    /// A member with its score. Copies the name.
    pub(in crate::state) fn new(name: &[u8], score: Score) -> Scored {
        Scored { position: position_of(name), name: Blob::from(name), score }
    }
}

impl Element for Scored {
    const WEIGHT: u64 = weight::SCORED_MEMBER;

    fn position(&self) -> u64 {
        self.position
    }

    fn name(&self) -> &Blob {
        &self.name
    }

    fn content_weight(&self) -> u64 {
        self.name.weight()
    }

    fn encode(&self, out: &mut BytesMut) {
        out.put_u64_le(self.score.get().to_bits());
        put_piece(out, self.name.as_slice());
    }
}

/// The hash of an element's bytes.
fn digest_of<E: Element>(element: &E) -> u128 {
    let mut bytes = BytesMut::with_capacity(64);
    element.encode(&mut bytes);
    xxh3_128(&bytes)
}

fn weight_of<E: Element>(element: &E) -> u64 {
    E::WEIGHT + element.content_weight()
}

/// A collection of named elements.
#[derive(Clone, Debug)]
pub(in crate::state) struct Elements<E: Clone> {
    sequence: Sequence<E>,
    sum: u128,
    weight: u64,
}

impl<E: Element> Default for Elements<E> {
    fn default() -> Self {
        Elements { sequence: Sequence::default(), sum: 0, weight: 0 }
    }
}

impl<E: Element> Elements<E> {
    /// The number of elements.
    pub(in crate::state) fn len(&self) -> usize {
        self.sequence.len()
    }

    /// The sum of the hashes of its elements' bytes.
    pub(in crate::state) fn sum(&self) -> u128 {
        self.sum
    }

    /// The weight of the elements.
    pub(in crate::state) fn weight(&self) -> u64 {
        self.weight
    }

    fn place(&self, position: u64, name: &[u8]) -> usize {
        self.sequence
            .partition_point(|element| (element.position(), element.name().as_slice()) < (position, name))
    }

    /// The index of the element with this name.
    pub(in crate::state) fn index_of(&self, name: &[u8]) -> Option<usize> {
        let index = self.place(position_of(name), name);
        self.sequence.get(index).is_some_and(|element| element.name().as_slice() == name).then_some(index)
    }

    /// The element with this name.
    pub(in crate::state) fn get(&self, name: &[u8]) -> Option<&E> {
        self.index_of(name).and_then(|index| self.sequence.get(index))
    }

    /// Whether there is an element with this name.
    pub(in crate::state) fn contains(&self, name: &[u8]) -> bool {
        self.index_of(name).is_some()
    }

    /// Inserts an element, and returns the one with the same name that it replaces.
    pub(in crate::state) fn insert(&mut self, element: E) -> Option<E> {
        let index = self.place(element.position(), element.name().as_slice());
        self.sum = self.sum.wrapping_add(digest_of(&element));
        self.weight += weight_of(&element);
        let is_there = self.sequence.get(index).is_some_and(|other| other.name() == element.name());
        if !is_there {
            self.sequence.insert(index, element);
            return None;
        }
        let old = std::mem::replace(self.sequence.get_mut(index), element);
        self.forget(&old);
        Some(old)
    }

    /// Removes the element with this name.
    pub(in crate::state) fn remove(&mut self, name: &[u8]) -> Option<E> {
        self.index_of(name).map(|index| self.remove_at(index))
    }

    /// Removes the element with this index in the order of the collection.
    ///
    /// # Panics
    /// If there is none.
    pub(in crate::state) fn remove_at(&mut self, index: usize) -> E {
        let old = self.sequence.remove(index);
        self.forget(&old);
        old
    }

    /// Removes the elements with these ascending indexes.
    pub(in crate::state) fn remove_all(&mut self, indices: &[usize]) {
        let mut sum = 0_u128;
        let mut weight = 0;
        for old in indices.iter().filter_map(|index| self.sequence.get(*index)) {
            sum = sum.wrapping_add(digest_of(old));
            weight += weight_of(old);
        }
        self.sequence.remove_all(indices);
        self.sum = self.sum.wrapping_sub(sum);
        self.weight -= weight;
    }

    fn forget(&mut self, old: &E) {
        self.sum = self.sum.wrapping_sub(digest_of(old));
        self.weight -= weight_of(old);
    }

    /// All elements, in the order of the collection.
    pub(in crate::state) fn iter(&self) -> Iter<'_, E> {
        self.sequence.iter()
    }

    /// The elements from an index on.
    pub(in crate::state) fn iter_from(&self, index: usize) -> Iter<'_, E> {
        self.sequence.range(index..usize::MAX)
    }

    /// Runs one iteration of a scan from `position` on. See [`scan_step`].
    pub(in crate::state) fn scan(
        &self,
        position: u64,
        count: usize,
        max_bytes: usize,
    ) -> (Vec<&E>, Option<u64>) {
        let start = self.sequence.partition_point(|element| element.position() < position);
        let elements =
            self.iter_from(start).map(|element| (element.position(), element.content_weight(), element));
        scan_step(elements, count, max_bytes)
    }
}
