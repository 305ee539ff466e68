//! A list: elements in insertion order, in a tree (`rope`) of packed leaves (`list_leaf`).
//!
//! The tree maintains the digest (`fingerprint`), so a change at any index costs O(log n).
//!
//! An element is encoded like a value: u32 le n, then n bytes.

use super::blob::Blob;
use super::compaction::Effort;
use super::lazy_free::IncrementalFree;
use super::list_leaf::ListLeaf;
use super::piece::Piece;
use super::rope::{Leaf, Rope};
use std::ops::Range;

/// One of the two ends of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListEnd {
    /// Where the first element is.
    Front,
    /// Where the last one is.
    Back,
}

impl ListEnd {
    /// The index at which an element is inserted at this end.
    fn index(self, len: usize) -> usize {
        if self == ListEnd::Front { 0 } else { len }
    }
}

/// The content of a list.
#[derive(Clone, Debug, Default)]
pub struct List(Rope<ListLeaf>);

impl PartialEq for List {
    fn eq(&self, other: &List) -> bool {
        self.sum() == other.sum() && self.iter().eq(other.iter())
    }
}

impl Eq for List {}

/// The most elements of a list in a page. They are hashed whenever it is opened.
const FEW: usize = 16;

impl List {
    /// The inverse of [`List::few_cells`].
    pub(super) fn of_cells(bytes: &[u8]) -> List {
        List(Rope::of_leaf(ListLeaf::of_cells(bytes)))
    }

    /// The elements as one byte string, if they are few and short.
    pub(super) fn few_cells(&self) -> Option<&[u8]> {
        self.0.only_leaf().filter(|leaf| leaf.len() <= FEW)?.cells()
    }

    /// The number of elements.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A hash of the elements in their order.
    pub(super) fn sum(&self) -> u128 {
        self.0.totals().digest.sum()
    }

    /// The weight of the elements.
    pub(super) fn weight(&self) -> u64 {
        self.0.totals().weight
    }

    /// The memory that the elements occupy.
    pub(super) fn allocated_bytes(&self) -> u64 {
        self.0.totals().allocated_bytes
    }

    /// The element at this index.
    pub fn get(&self, index: usize) -> Option<Piece<'_>> {
        self.range(index..usize::MAX).next()
    }

    /// The elements at these indexes. Indexes beyond the end are left out.
    pub fn range(
        &self,
        range: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = Piece<'_>> + ExactSizeIterator {
        self.0.range(range)
    }

    /// All elements.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Piece<'_>> + ExactSizeIterator {
        self.range(0..usize::MAX)
    }

    /// Puts an element at an end.
    pub fn push(&mut self, end: ListEnd, element: Blob) {
        self.insert(end.index(self.len()), &element);
    }

    /// Puts elements at an end, one after the other. It updates the tree once for each leaf.
    pub fn push_all<'a>(&mut self, end: ListEnd, elements: impl Iterator<Item = Piece<'a>>) {
        let mut elements = elements.peekable();
        while elements.peek().is_some() {
            self.0.edit(end.index(self.len()), |leaf, _| {
                let mut results =
                    elements.by_ref().map(|element| leaf.insert(end.index(leaf.len()), element));
                results.find(|new_leaves| !new_leaves.is_empty()).unwrap_or_default()
            });
        }
    }

    /// Removes up to `count` elements at an end.
    pub fn pop(&mut self, end: ListEnd, count: usize) {
        let len = self.len();
        let count = count.min(self.len());
        self.0.remove(if end == ListEnd::Front { 0..count } else { len - count..len });
    }

    /// Replaces the element at this index.
    ///
    /// # Panics
    /// If there is none.
    pub fn set(&mut self, index: usize, element: &[u8]) {
        assert!(index < self.len(), "there is no element {index} of {}", self.len());
        self.0.edit(index, |leaf, index| {
            leaf.remove(index..index + 1);
            leaf.insert(index, element.into())
        });
    }

    /// Inserts an element before this index; at the end if the index is the length.
    ///
    /// # Panics
    /// If the index is beyond the end.
    pub fn insert<'a>(&mut self, index: usize, element: impl Into<Piece<'a>>) {
        self.0.edit(index, |leaf, index| leaf.insert(index, element.into()));
    }

    /// Removes the elements at these ascending indexes. It changes each leaf once.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub fn remove_all(&mut self, mut indices: &[usize]) {
        while let Some(&last) = indices.last() {
            assert!(last < self.len(), "there is no element {last} of {}", self.len());
            self.0.edit(last, |leaf, within| {
                let start = last - within;
                let (earlier, here) = indices.split_at(indices.partition_point(|index| *index < start));
                indices = earlier;
                if here.len() == 1 {
                    leaf.remove(within..within + 1);
                } else {
                    leaf.retain(|index| here.binary_search(&(start + index)).is_err());
                }
                Vec::new()
            });
        }
    }

    /// Keeps only the elements at these indexes. A large trim does not read the removed elements.
    ///
    /// # Panics
    /// If the range goes beyond the end.
    pub fn retain(&mut self, range: Range<usize>) {
        self.pop(ListEnd::Back, self.len() - range.end);
        self.pop(ListEnd::Front, range.start);
    }

    /// See `Value::relocate`.
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        self.0.relocate(from, effort)
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Box<dyn IncrementalFree> {
        self.0.into_nodes()
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        self.0.check_invariants();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::fingerprint::tests::sum_of;
    use crate::state::packed_tests::random_content;
    use crate::state::{Collection, Item, decode_item, encode_item, weight};
    use proto::hlc::Timestamp;
    use seeded::Random;

    fn check(list: &List, model: &[Blob]) {
        #[cfg(debug_assertions)]
        list.check_invariants();
        assert!(list.iter().eq(model.iter().map(Piece::from)));
        assert!(list.iter().rev().eq(model.iter().rev().map(Piece::from)));
        assert_eq!(list.sum(), sum_of(model.iter().map(Blob::as_slice)));
        assert_eq!(list.weight(), model.iter().map(|it| weight::LIST_ELEMENT + it.weight()).sum::<u64>());
        let item = Item::new(list.clone().into_value(), Timestamp(1), None);
        assert!(model.is_empty() || decode_item(&encode_item(b"k", &item)) == Ok(item));
    }

    #[test]
    fn a_list_matches_a_vector_of_blobs() {
        for longest in [10, 2_200, 6_000] {
            let mut rng = Random::new(longest as u64);
            let mut list = List::default();
            let mut model = Vec::new();
            for step in 0..1_500 {
                let element = Blob::from(random_content(&mut rng, longest));
                let at = rng.index(model.len() + 1);
                let end = [ListEnd::Front, ListEnd::Back][rng.index(2)];
                let earlier = (step % 60 == 0).then(|| (list.clone(), model.clone()));
                match rng.index(if step % 750 < 500 { 6 } else { 12 }) {
                    0 => {
                        let more: Vec<Blob> =
                            (0..rng.index(80)).map(|_| random_content(&mut rng, longest).into()).collect();
                        list.push_all(end, more.iter().map(Piece::from));
                        for element in more {
                            model.insert(end.index(model.len()), element);
                        }
                    }
                    1 => {
                        list.push(end, element.clone());
                        model.insert(end.index(model.len()), element);
                    }
                    2 | 3 => {
                        list.insert(at, &element);
                        model.insert(at, element);
                    }
                    4 if at < model.len() => {
                        list.set(at, element.as_slice());
                        model[at] = element;
                    }
                    6..=8 => {
                        let share = [15, 500][rng.index(2)];
                        let mut indices = Vec::new();
                        for index in 0..model.len() {
                            if rng.index(share) == 0 {
                                indices.push(index);
                            }
                        }
                        list.remove_all(&indices);
                        for index in indices.iter().rev() {
                            model.remove(*index);
                        }
                    }
                    9 => {
                        let kept = at / 20..model.len() - (model.len() - at) / 20;
                        list.retain(kept.clone());
                        model = model[kept].to_vec();
                    }
                    _ => {
                        list.pop(end, 1);
                        drop(if end == ListEnd::Back {
                            model.pop()
                        } else {
                            model.drain(..model.len().min(1)).next()
                        });
                    }
                }
                assert_eq!((list.len(), list.get(at)), (model.len(), model.get(at).map(Piece::from)));
                if let Some((earlier, earlier_model)) = earlier {
                    assert!(earlier.iter().eq(earlier_model.iter().map(Piece::from)), "a clone has changed");
                    check(&list, &model);
                }
            }
        }
    }

    #[test]
    fn insertions_before_one_element_fill_their_leaves() {
        let mut list = List::default();
        list.push_all(ListEnd::Back, std::iter::repeat_n(Piece::from(&[b'x'; 24][..]), 2_000));
        let before = list.allocated_bytes();
        for step in 0..2_000 {
            list.insert(163 + step, &[b'y'; 24][..]);
        }
        assert!(list.allocated_bytes() < before * 9 / 4, "{before} and {} bytes", list.allocated_bytes());
    }

    #[test]
    fn a_long_element_is_shared_with_replies() {
        let mut list = List::default();
        let element = Blob::from(vec![7; 5_000]);
        list.push(ListEnd::Back, element.clone());
        assert_eq!(list.get(0).map(|it| it.to_bytes().as_ptr()), Some(element.as_slice().as_ptr()));
    }

    #[test]
    fn fingerprint_depends_on_order() {
        let of = |order: &[u8]| {
            let mut list = List::default();
            list.push_all(ListEnd::Back, order.chunks(1).map(Piece::from));
            list.sum()
        };
        assert_ne!(of(&[1, 2, 3]), of(&[2, 1, 3]));
        assert_ne!(of(&[1, 2]), of(&[1, 2, 2]));
        // Each step doubles the length and swaps the halves. Polynomials modulo a power of two
        // collide on such lists.
        let mut a = vec![1];
        let mut b = vec![2];
        for _ in 0..10 {
            (a, b) = ([a.clone(), b.clone()].concat(), [b, a].concat());
            assert_ne!(of(&a), of(&b));
        }
    }
}
