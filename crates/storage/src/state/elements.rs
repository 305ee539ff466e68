//! Named elements: the members of a set, the fields of a hash, and the scored members of a sorted
//! set.
//!
//! Like the keys of a slot, they are ordered by (48-bit hash of the name, name), so a position is
//! stable across changes and replicas. `SSCAN`, `HSCAN` and `ZSCAN` therefore need no server state.
//!
//! Each collection maintains the sum of its elements' hashes and sizes. Changing one element costs
//! O(log n), including the update of the digest and the memory accounting.
//!
//! ```text
//! member of a set       | name                          a name or value: u32 le n, n bytes
//! field of a hash       | name  | value
//! scored member         | score (f64 le) | name
//! ```
//!
//! `node::state_machine::arbitration` holds the arbitration metadata of elements.

use super::allocation;
use super::blob::Blob;
use super::item::{ItemError, number, piece};
use super::sequence::{Iter, Nodes, Sequence, Summed};
use super::slot::position_of;
use super::weight;
use bytes::{BufMut, BytesMut};
use proto::limits::MAX_VALUE_BYTES;
use proto::score::Score;
use xxhash_rust::xxh3::xxh3_128;

/// An element with a name that is unique in its collection.
pub trait Element: Summed + PartialEq {
    /// The weight of an element without its content.
    const WEIGHT: u64;
    /// The hash by which elements are ordered.
    fn position(&self) -> u64;
    /// Its name.
    fn name(&self) -> &Blob;
    /// What its name and value add to its weight.
    fn content_weight(&self) -> u64;
    /// Appends the element's bytes.
    fn encode(&self, out: &mut BytesMut);
    /// Decodes an element from the front of `input`.
    ///
    /// # Errors
    /// [`ItemError`] if there is no valid element.
    fn decode(input: &mut &[u8]) -> Result<Self, ItemError>;
}

macro_rules! without_sum {
    ($($element:ty)*) => {
        $(impl Summed for $element {
            type Sum = ();

            fn sum(_: &[Self]) {}
        })*
    };
}

without_sum! { Member Field Scored }

/// A member of a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    position: u64,
    name: Blob,
}

impl Member {
    /// A member with this name. Copies the name.
    pub fn new(name: &[u8]) -> Member {
        Member { position: position_of(name), name: Blob::from(name) }
    }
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
        put_piece(out, &self.name);
    }

    fn decode(input: &mut &[u8]) -> Result<Member, ItemError> {
        Ok(Member::new(piece(input, MAX_VALUE_BYTES)?))
    }
}

/// A field of a hash with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    position: u64,
    name: Blob,
    /// The value of the field.
    pub value: Blob,
}

impl Field {
    /// A field with its value. Copies both.
    pub fn new(name: &[u8], value: &[u8]) -> Field {
        Field { position: position_of(name), name: Blob::from(name), value: Blob::from(value) }
    }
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
        put_piece(out, &self.name);
        put_piece(out, &self.value);
    }

    fn decode(input: &mut &[u8]) -> Result<Field, ItemError> {
        let name = piece(input, MAX_VALUE_BYTES)?;
        Ok(Field::new(name, piece(input, MAX_VALUE_BYTES)?))
    }
}

/// A member of a sorted set with its score.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scored {
    position: u64,
    name: Blob,
    /// The member's score.
    pub score: Score,
}

impl Scored {
    /// A member with its score. Copies the name.
    pub fn new(name: &[u8], score: Score) -> Scored {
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
        put_piece(out, &self.name);
    }

    fn decode(input: &mut &[u8]) -> Result<Scored, ItemError> {
        let bits = number::<8>(input)?;
        let score = Score::new(f64::from_bits(bits)).filter(|score| score.get().to_bits() == bits);
        Ok(Scored::new(piece(input, MAX_VALUE_BYTES)?, score.ok_or(ItemError::Flags)?))
    }
}

pub(super) fn put_piece(out: &mut BytesMut, piece: &Blob) {
    let piece = piece.as_slice();
    out.reserve(4 + piece.len());
    out.put_u32_le(u32::try_from(piece.len()).expect("pieces are bounded"));
    out.put_slice(piece);
}

/// The hash of an element's bytes.
fn digest_of<E: Element>(element: &E) -> u128 {
    let mut bytes = BytesMut::with_capacity(64);
    element.encode(&mut bytes);
    xxh3_128(&bytes)
}

fn bytes_of<E: Element>(element: &E) -> u64 {
    E::WEIGHT + element.content_weight()
}

/// A collection of named elements.
#[derive(Clone, Debug)]
pub struct Elements<E: Summed> {
    sequence: Sequence<E>,
    sum: u128,
    bytes: u64,
}

impl<E: Element> Default for Elements<E> {
    fn default() -> Self {
        Elements { sequence: Sequence::default(), sum: 0, bytes: 0 }
    }
}

impl<E: Element> PartialEq for Elements<E> {
    fn eq(&self, other: &Self) -> bool {
        self.sum == other.sum && self.sequence == other.sequence
    }
}

impl<E: Element> Eq for Elements<E> {}

impl<E: Element> Elements<E> {
    /// The number of elements.
    pub fn len(&self) -> usize {
        self.sequence.len()
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.sequence.is_empty()
    }

    /// The sum of the hashes of its elements' bytes.
    pub(super) fn sum(&self) -> u128 {
        self.sum
    }

    /// The weight of the elements.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The memory that the elements occupy. Long names and values take about their weight.
    pub(super) fn allocated_bytes(&self) -> u64 {
        allocation::of_sequence::<E>(self.len()) + self.bytes - self.len() as u64 * E::WEIGHT
    }

    fn place(&self, position: u64, name: &[u8]) -> usize {
        self.sequence
            .partition_point(|element| (element.position(), element.name().as_slice()) < (position, name))
    }

    /// The index of the element with this name.
    pub(super) fn index_of(&self, name: &[u8]) -> Option<usize> {
        let index = self.place(position_of(name), name);
        self.sequence.get(index).is_some_and(|element| element.name().as_slice() == name).then_some(index)
    }

    /// The element with this name.
    pub fn get(&self, name: &[u8]) -> Option<&E> {
        self.index_of(name).and_then(|index| self.sequence.get(index))
    }

    /// Whether there is an element with this name.
    pub fn contains(&self, name: &[u8]) -> bool {
        self.index_of(name).is_some()
    }

    /// The element with this index in the order of the collection.
    pub fn at(&self, index: usize) -> Option<&E> {
        self.sequence.get(index)
    }

    /// Inserts an element, and returns the one with the same name that it replaces.
    pub fn insert(&mut self, element: E) -> Option<E> {
        let index = self.place(element.position(), element.name().as_slice());
        self.sum = self.sum.wrapping_add(digest_of(&element));
        self.bytes += bytes_of(&element);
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
    pub fn remove(&mut self, name: &[u8]) -> Option<E> {
        self.index_of(name).map(|index| self.remove_at(index))
    }

    /// Removes the element with this index in the order of the collection.
    ///
    /// # Panics
    /// If there is none.
    pub fn remove_at(&mut self, index: usize) -> E {
        let old = self.sequence.remove(index);
        self.forget(&old);
        old
    }

    /// Removes the elements with these ascending indexes.
    pub fn remove_all(&mut self, indices: &[usize]) {
        let (mut sum, mut bytes) = (0_u128, 0);
        for old in indices.iter().filter_map(|index| self.sequence.get(*index)) {
            sum = sum.wrapping_add(digest_of(old));
            bytes += bytes_of(old);
        }
        self.sequence.remove_all(indices);
        self.sum = self.sum.wrapping_sub(sum);
        self.bytes -= bytes;
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Nodes<E> {
        self.sequence.into_nodes()
    }

    fn forget(&mut self, old: &E) {
        self.sum = self.sum.wrapping_sub(digest_of(old));
        self.bytes -= bytes_of(old);
    }

    /// All elements, in the order of the collection.
    pub fn iter(&self) -> Iter<'_, E> {
        self.sequence.iter()
    }

    /// The elements from an index on.
    pub(super) fn iter_from(&self, index: usize) -> Iter<'_, E> {
        self.sequence.range(index..usize::MAX)
    }

    /// Appends an element. Returns `false` if it does not sort after all others.
    pub(super) fn push(&mut self, element: E) -> bool {
        let last = self.len().checked_sub(1).and_then(|last| self.sequence.get(last));
        let place = |element: &E| (element.position(), element.name().clone());
        if last.is_some_and(|last| place(last) >= place(&element)) {
            return false;
        }
        self.sum = self.sum.wrapping_add(digest_of(&element));
        self.bytes += bytes_of(&element);
        self.sequence.push(element);
        true
    }

    /// Runs one scan iteration. Returns about `count` elements starting at `position`, and the
    /// position for the next iteration (`None` at the end). Stops early once the elements total
    /// `max_bytes`. Elements with the same position are returned together.
    pub fn scan(&self, position: u64, count: usize, max_bytes: usize) -> (Vec<&E>, Option<u64>) {
        let start = self.sequence.partition_point(|element| element.position() < position);
        let (mut found, mut bytes): (Vec<&E>, usize) = (Vec::new(), 0);
        for element in self.iter_from(start) {
            let parted = found.last().is_some_and(|last| last.position() == element.position());
            if (found.len() >= count || bytes >= max_bytes) && !parted {
                return (found, Some(element.position()));
            }
            found.push(element);
            bytes += element.content_weight() as usize;
        }
        (found, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_collection_keeps_order_digest_and_bytes() {
        let mut elements = Elements::default();
        let names: Vec<String> = (0..3000).map(|n| format!("member {n} {}", "x".repeat(n % 40))).collect();
        for name in &names {
            assert!(elements.insert(Field::new(name.as_bytes(), b"old")).is_none());
        }
        for name in names.iter().step_by(3) {
            let old = elements.insert(Field::new(name.as_bytes(), b"a new value that is not short"));
            assert_eq!(old.map(|old| old.value), Some(Blob::from(&b"old"[..])));
        }
        for name in names.iter().step_by(2) {
            assert!(elements.remove(name.as_bytes()).is_some() && !elements.contains(name.as_bytes()));
        }
        assert!(elements.remove(b"nosuch").is_none());
        assert_eq!(elements.len(), 1500);
        elements.remove_all(&(0..1500).step_by(5).collect::<Vec<_>>());
        assert_eq!(elements.len(), 1200);
        let mut rebuilt = Elements::default();
        assert!(elements.iter().all(|element| rebuilt.push(element.clone())));
        assert_eq!((rebuilt.sum(), rebuilt.bytes(), &rebuilt), (elements.sum(), elements.bytes(), &elements));
        let first = elements.at(0).expect("there are elements").clone();
        assert!(!rebuilt.push(first), "out of order");
    }

    #[test]
    fn scan_returns_every_element_once() {
        let mut elements = Elements::default();
        (0..500u32).for_each(|n| assert!(elements.insert(Member::new(&n.to_le_bytes())).is_none()));
        let long = Member::new(&[b'x'; 5_000]);
        assert!(elements.insert(long).is_none());
        for (count, max_bytes) in
            [(1, 9_999), (7, 9_999), (500, 9_999), (501, 9_999), (1000, 4_000), (1000, 9_999)]
        {
            let (mut seen, mut from) = (Vec::new(), Some(0));
            while let Some(position) = from {
                let (found, next) = elements.scan(position, count, max_bytes);
                assert!(
                    next.is_none()
                        || max_bytes == 9_999
                        || found.iter().any(|member| member.content_weight() > 4_000)
                );
                seen.extend(found.into_iter().cloned());
                from = next;
            }
            assert!(seen.iter().eq(elements.iter()));
        }
    }
}
