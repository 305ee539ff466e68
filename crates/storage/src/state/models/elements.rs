//! Named elements: the members of a set, the fields of a hash, and the scored members of a sorted
//! set. This is the form of large collections; `packed` holds small ones.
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
use super::cell::Cell;
use super::insertion_order::InsertionOrder;
use super::item::{ItemError, number, piece};
use super::packed::Row;
use super::pairs::{Pair, Paired};
use super::piece::Piece;
use super::sequence::{Iter, Nodes, Sequence};
use super::slot::position_of;
use super::sorted_set::score_in;
use super::weight;
use bytes::{BufMut, BytesMut};
use proto::limits::MAX_VALUE_BYTES;
use proto::score::Score;
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_128;

/// An element with a name that is unique in its collection.
pub(super) trait Element: Clone + PartialEq {
    /// The weight of an element without its content.
    const WEIGHT: u64;
    /// Whether it has a value or a score besides its name.
    const HAS_VALUE: bool;
    /// The hash of the bytes of a packed element.
    fn digest_of_row(row: Row<'_>) -> u128;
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

/// A member of a set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    position: u64,
    name: Blob,
}

impl Member {
    /// A member with this name. Copies the name.
    pub(super) fn new(name: &[u8]) -> Member {
        Member { position: position_of(name), name: Blob::from(name) }
    }
}

impl Element for Member {
    const WEIGHT: u64 = weight::MEMBER;
    const HAS_VALUE: bool = false;

    fn digest_of_row(row: Row<'_>) -> u128 {
        hash_of(&[], &[row.name])
    }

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

    fn decode(input: &mut &[u8]) -> Result<Member, ItemError> {
        Ok(Member::new(piece(input, MAX_VALUE_BYTES)?))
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
pub(super) struct Field {
    position: u64,
    name: Blob,
    /// The value of the field.
    value: Blob,
}

impl Field {
    /// A field with its value. Copies both.
    pub(super) fn new(name: &[u8], value: &[u8]) -> Field {
        Field { position: position_of(name), name: Blob::from(name), value: Blob::from(value) }
    }
}

impl Element for Field {
    const WEIGHT: u64 = weight::FIELD;
    const HAS_VALUE: bool = true;

    fn digest_of_row(row: Row<'_>) -> u128 {
        hash_of(&[], &[row.name, row.value])
    }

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

    fn decode(input: &mut &[u8]) -> Result<Field, ItemError> {
        let name = piece(input, MAX_VALUE_BYTES)?;
        Ok(Field::new(name, piece(input, MAX_VALUE_BYTES)?))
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
pub(super) struct Scored {
    position: u64,
    name: Blob,
    /// The member's score.
    pub(super) score: Score,
}

impl Scored {
    /// A member with its score. Copies the name.
    pub(super) fn new(name: &[u8], score: Score) -> Scored {
        Scored { position: position_of(name), name: Blob::from(name), score }
    }
}

impl Element for Scored {
    const WEIGHT: u64 = weight::SCORED_MEMBER;
    const HAS_VALUE: bool = true;

    fn digest_of_row(row: Row<'_>) -> u128 {
        hash_of(&score_in(row.value).get().to_le_bytes(), &[row.name])
    }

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

    fn decode(input: &mut &[u8]) -> Result<Scored, ItemError> {
        let bits = number::<8>(input)?;
        let score = Score::new(f64::from_bits(bits)).filter(|score| score.get().to_bits() == bits);
        Ok(Scored::new(piece(input, MAX_VALUE_BYTES)?, score.ok_or(ItemError::Flags)?))
    }
}

pub(super) fn put_piece(out: &mut BytesMut, piece: &[u8]) {
    out.reserve(4 + piece.len());
    out.put_u32_le(u32::try_from(piece.len()).expect("pieces are bounded"));
    out.put_slice(piece);
}

/// The hash of `start`, followed by the cells as [`put_piece`] encodes them.
fn hash_of(start: &[u8], cells: &[Cell<'_>]) -> u128 {
    let mut bytes = SmallVec::<[u8; 128]>::from_slice(start);
    for piece in cells.iter().map(|cell| cell.piece()) {
        bytes.extend_from_slice(&(piece.as_slice().len() as u32).to_le_bytes());
        bytes.extend_from_slice(piece.as_slice());
    }
    xxh3_128(&bytes)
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
pub(super) struct Elements<E: Clone> {
    sequence: Sequence<E>,
    sum: u128,
    weight: u64,
    /// The encoded insertion order, if it has one.
    order: Option<Vec<u8>>,
}

impl<E: Element> Default for Elements<E> {
    fn default() -> Self {
        Elements { sequence: Sequence::default(), sum: 0, weight: 0, order: None }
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
    pub(super) fn len(&self) -> usize {
        self.sequence.len()
    }

    /// The sum of the hashes of its elements' bytes.
    pub(super) fn sum(&self) -> u128 {
        self.sum
    }

    /// The weight of the elements.
    pub(super) fn weight(&self) -> u64 {
        self.weight
    }

    /// The memory that the elements occupy. Long names and values take about their weight.
    pub(super) fn allocated_bytes(&self) -> u64 {
        let order_bytes = self.order.as_ref().map_or(0, Vec::len) as u64;
        allocation::of_sequence::<E>(self.len()) + order_bytes + self.weight - self.len() as u64 * E::WEIGHT
    }

    pub(super) fn insertion_order(&self) -> Option<InsertionOrder<'_>> {
        self.order.as_deref().map(InsertionOrder)
    }

    /// Sets the insertion order of the present elements.
    pub(super) fn set_insertion_order(&mut self, order: Option<InsertionOrder<'_>>) {
        self.order = order.map(|order| order.0.to_vec());
    }

    fn note_insertion(&mut self, index: usize) {
        self.order = self.insertion_order().and_then(|order| order.with(index));
    }

    fn note_removal(&mut self, index: usize) {
        self.order = self.insertion_order().map(|order| order.without(index..index + 1));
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
    pub(super) fn get(&self, name: &[u8]) -> Option<&E> {
        self.index_of(name).and_then(|index| self.sequence.get(index))
    }

    /// Whether there is an element with this name.
    pub(super) fn contains(&self, name: &[u8]) -> bool {
        self.index_of(name).is_some()
    }

    /// Inserts an element, and returns the one with the same name that it replaces.
    pub(super) fn insert(&mut self, element: E) -> Option<E> {
        let index = self.place(element.position(), element.name().as_slice());
        self.sum = self.sum.wrapping_add(digest_of(&element));
        self.weight += weight_of(&element);
        let is_there = self.sequence.get(index).is_some_and(|other| other.name() == element.name());
        if !is_there {
            self.sequence.insert(index, element);
            self.note_insertion(index);
            return None;
        }
        let old = std::mem::replace(self.sequence.get_mut(index), element);
        self.forget(&old);
        Some(old)
    }

    /// Removes the element with this name.
    pub(super) fn remove(&mut self, name: &[u8]) -> Option<E> {
        self.index_of(name).map(|index| self.remove_at(index))
    }

    /// Removes the element with this index in the order of the collection.
    ///
    /// # Panics
    /// If there is none.
    pub(super) fn remove_at(&mut self, index: usize) -> E {
        let old = self.sequence.remove(index);
        self.note_removal(index);
        self.forget(&old);
        old
    }

    /// Removes the elements with these ascending indexes.
    pub(super) fn remove_all(&mut self, indices: &[usize]) {
        let (mut sum, mut weight) = (0_u128, 0);
        for old in indices.iter().filter_map(|index| self.sequence.get(*index)) {
            sum = sum.wrapping_add(digest_of(old));
            weight += weight_of(old);
        }
        self.sequence.remove_all(indices);
        indices.iter().rev().for_each(|index| self.note_removal(*index));
        self.sum = self.sum.wrapping_sub(sum);
        self.weight -= weight;
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Nodes<E> {
        self.sequence.into_nodes()
    }

    fn forget(&mut self, old: &E) {
        self.sum = self.sum.wrapping_sub(digest_of(old));
        self.weight -= weight_of(old);
    }

    /// All elements, in the order of the collection.
    pub(super) fn iter(&self) -> Iter<'_, E> {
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
        self.weight += weight_of(&element);
        self.note_insertion(self.len());
        self.sequence.push(element);
        true
    }

    /// Runs one iteration of a scan from `position` on. See [`scan_step`].
    pub(super) fn scan(&self, position: u64, count: usize, max_bytes: usize) -> (Vec<&E>, Option<u64>) {
        let start = self.sequence.partition_point(|element| element.position() < position);
        let elements =
            self.iter_from(start).map(|element| (element.position(), element.content_weight(), element));
        scan_step(elements, count, max_bytes)
    }
}

/// Takes about `count` elements, each given with its position and the weight of its content. Also
/// returns the position for the next iteration (`None` at the end). Stops early once the content
/// weighs `max_bytes`. Elements with the same position are returned together.
pub(super) fn scan_step<T>(
    elements: impl Iterator<Item = (u64, u64, T)>,
    count: usize,
    max_bytes: usize,
) -> (Vec<T>, Option<u64>) {
    let (mut found, mut bytes, mut last) = (Vec::new(), 0, None);
    for (position, weight, element) in elements {
        if (found.len() >= count || bytes >= max_bytes) && last != Some(position) {
            return (found, Some(position));
        }
        found.push(element);
        (bytes, last) = (bytes + weight as usize, Some(position));
    }
    (found, None)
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
        assert_eq!(
            (rebuilt.sum(), rebuilt.weight(), &rebuilt),
            (elements.sum(), elements.weight(), &elements)
        );
        let first = elements.iter().next().expect("there are elements").clone();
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
