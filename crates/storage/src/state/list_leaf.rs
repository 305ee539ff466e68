//! A leaf of a list: short elements as cells (`cell`) in one byte string, or one long element.
//!
//! A change hashes the elements between it and the nearer end of the leaf, so a push or a pop
//! hashes only its own.

use super::allocation::block_bytes;
use super::blob::Blob;
use super::cell::{Cell, Cells};
use super::compaction::Effort;
use super::fingerprint::{Fingerprint, Sequence};
use super::piece::Piece;
use super::rope::{LEAF_BYTES, LEAF_ITEMS, Leaf, MAX_PACKED_BYTES, Totals, is_small, splice};
use super::weight;
use either::Either;
use std::iter::Map;
use std::ops::Range;

/// Consecutive elements of a list.
#[derive(Clone, Debug, Default)]
pub(super) struct ListLeaf {
    content: Content,
    len: u32,
    weight: u32,
    fingerprint: Fingerprint,
}

#[derive(Clone, Debug)]
enum Content {
    Packed(Vec<u8>),
    Long(Blob),
}

impl Default for Content {
    fn default() -> Content {
        Content::Packed(Vec::new())
    }
}

fn weight_of(element: Piece<'_>) -> u32 {
    let weight = weight::LIST_ELEMENT + weight::of_content(element.as_slice().len());
    u32::try_from(weight).expect("elements are bounded")
}

/// The fingerprint and the weight of elements that begin at this index of a leaf.
fn sum_up<'a>(elements: impl Iterator<Item = Piece<'a>>, start: usize) -> (Fingerprint, u32) {
    elements.zip(start..).fold(Default::default(), |(all, weight), (element, index)| {
        (Fingerprint::of(element.as_slice()).moved(0, index).plus(all), weight + weight_of(element))
    })
}

impl ListLeaf {
    /// A leaf with one element.
    fn of(element: Piece<'_>) -> ListLeaf {
        let mut leaf = ListLeaf::default();
        if !leaf.try_insert(0, element) {
            let (fingerprint, weight) = sum_up([element].into_iter(), 0);
            leaf = ListLeaf { content: Content::Long(element.to_blob()), len: 1, weight, fingerprint };
        }
        leaf
    }

    /// The inverse of [`ListLeaf::cells`].
    pub(super) fn of_cells(cells: &[u8]) -> ListLeaf {
        let mut bytes = Vec::new();
        let mut len = 0;
        splice(&mut bytes, 0..0, cells);
        let (fingerprint, weight) = sum_up(Cells(cells).map(Cell::piece).inspect(|_| len += 1), 0);
        ListLeaf { content: Content::Packed(bytes), len, weight, fingerprint }
    }

    /// The bytes of a packed leaf.
    pub(super) fn cells(&self) -> Option<&[u8]> {
        if let Content::Packed(bytes) = &self.content { Some(bytes) } else { None }
    }

    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    /// Replaces elements of a packed leaf by one or none.
    fn replace(&mut self, old: Range<usize>, new: Option<Piece<'_>>) {
        let len = self.len();
        let new_end = old.start + usize::from(new.is_some());
        let Content::Packed(bytes) = &mut self.content else { unreachable!("the leaf is packed") };
        let from = if old.start == len { Cells(&[]) } else { Cells(bytes).after(old.start) };
        let rest = from.after(old.len());
        let (gone, gone_weight) = sum_up(from.take(old.len()).map(Cell::piece), old.start);
        let (added, added_weight) = sum_up(new.into_iter(), old.start);
        let others = self.fingerprint.minus(gone);
        let before = if old.start <= len - old.end {
            sum_up(Cells(bytes).take(old.start).map(Cell::piece), 0).0
        } else {
            others.minus(sum_up(rest.map(Cell::piece), old.end).0)
        };
        self.fingerprint = before.plus(added).plus(others.minus(before).moved(old.end, new_end));
        self.weight = self.weight - gone_weight + added_weight;
        self.len = (new_end + len - old.end) as u32;
        let replaced = bytes.len() - from.0.len()..bytes.len() - rest.0.len();
        let mut cell = Vec::new();
        if let Some(element) = &new {
            Cell::of(element.as_slice()).put(&mut cell);
        }
        splice(bytes, replaced, &cell);
    }

    /// Inserts an element before this index, if it fits.
    fn try_insert(&mut self, index: usize, element: Piece<'_>) -> bool {
        let content = element.as_slice();
        let has_room = |bytes: &[u8]| bytes.len() + Cell::of(content).encoded_bytes() <= LEAF_BYTES;
        let fits = self.len() < LEAF_ITEMS
            && content.len() <= MAX_PACKED_BYTES
            && matches!(&self.content, Content::Packed(bytes) if has_room(bytes));
        if fits {
            self.replace(index..index, Some(element));
        }
        fits
    }

    /// Inserts an element before this index. Returns the new leaves that follow this one. A full
    /// leaf stays full if the index is at an end, so a list that grows there wastes no space.
    pub(super) fn insert(&mut self, index: usize, element: Piece<'_>) -> Vec<ListLeaf> {
        if self.try_insert(index, element) {
            return Vec::new();
        }
        if index == self.len() {
            return vec![ListLeaf::of(element)];
        }
        if index == 0 {
            return vec![std::mem::replace(self, ListLeaf::of(element))];
        }
        let mut right = self.clone();
        right.remove(0..index);
        self.remove(index..self.len());
        let mut following = self.insert(index, element);
        following.push(right);
        following
    }

    /// Keeps only the elements with the indexes that `keeps` selects.
    pub(super) fn retain(&mut self, mut keeps: impl FnMut(usize) -> bool) {
        let old = std::mem::take(self);
        for (_, element) in old.items_from(0).enumerate().filter(|(index, _)| keeps(*index)) {
            if !self.try_insert(self.len(), element) {
                *self = ListLeaf::of(element); // only a long element does not fit, and it is alone
            }
        }
    }
}

impl Leaf for ListLeaf {
    type Digest = Sequence;
    type Item<'a> = Piece<'a>;
    type Items<'a> = Either<Map<Cells<'a>, fn(Cell<'a>) -> Piece<'a>>, std::option::IntoIter<Piece<'a>>>;

    fn totals(&self) -> Totals<Sequence> {
        let allocated_bytes = match &self.content {
            Content::Packed(bytes) => block_bytes(bytes.len()) as u64,
            Content::Long(element) => element.allocated_bytes(),
        };
        let digest = Sequence::of_leaf(self.fingerprint, self.len());
        Totals { len: self.len(), weight: self.weight.into(), allocated_bytes, digest }
    }

    fn items_from(&self, index: usize) -> Self::Items<'_> {
        match &self.content {
            Content::Packed(bytes) => Either::Left(Cells(bytes).after(index).map(Cell::piece as _)),
            Content::Long(element) => Either::Right((index == 0).then(|| element.into()).into_iter()),
        }
    }

    fn remove(&mut self, range: Range<usize>) {
        if range.len() == self.len() { *self = ListLeaf::default() } else { self.replace(range, None) }
    }

    fn relocate(&mut self, effort: &mut Effort) {
        match &mut self.content {
            Content::Packed(bytes) => effort.relocate_vec(bytes),
            Content::Long(blob) => blob.relocate(effort),
        }
    }

    fn can_absorb(&self, next: &ListLeaf) -> bool {
        let (Content::Packed(own), Content::Packed(more)) = (&self.content, &next.content) else {
            return false;
        };
        is_small(self.len() + next.len(), own.len() + more.len())
    }

    fn absorb(&mut self, next: &ListLeaf) {
        let (Content::Packed(own), Content::Packed(more)) = (&mut self.content, &next.content) else {
            unreachable!("only packed leaves are merged")
        };
        splice(own, own.len()..own.len(), more);
        self.fingerprint = self.fingerprint.plus(next.fingerprint.moved(0, self.len()));
        self.len += next.len;
        self.weight += next.weight;
    }

    #[cfg(debug_assertions)]
    fn check_invariants(&self) {
        assert_eq!(self.items_from(0).count(), self.len(), "a leaf has miscounted its elements");
        assert_eq!(sum_up(self.items_from(0), 0), (self.fingerprint, self.weight), "a leaf has wrong totals");
        assert!(
            !matches!(&self.content, Content::Packed(bytes) if bytes.len() > LEAF_BYTES),
            "a leaf is too large"
        );
    }
}
