//! The form of a large set, hash or sorted set: its elements as records in pages (`page_tree`).
//!
//! ```text
//! member of a set         | name |
//! field, scored member    | length of the name u8 | name | value or score |
//! long element            | position u64 |                     it holds its name and value
//! ```
//!
//! The tree maintains the sum of its elements' hashes and their sizes, so changing one element
//! costs O(log n), including the digest and the memory accounting.

use super::allocation::{self, block_bytes};
use super::blob::Blob;
use super::compaction::Effort;
use super::elements::{Element, Pair, scan_step};
use super::insertion_order::InsertionOrder;
use super::page::{INDEX_BYTES, NewRecord, Record};
use super::page_nodes::{Order, Spot};
use super::page_tree::{PageTree, Pages};
use super::piece::Piece;
use super::slot::position_of;
use std::marker::PhantomData;
use triomphe::Arc;

/// The most bytes of a name and its value in a page.
const MAX_ELEMENT_BYTES: usize = u8::MAX as usize;

/// The name and the value of a long element.
pub(super) type Long = Arc<[Blob; 2]>;

#[derive(Clone, Debug)]
struct ByName<E>(PhantomData<E>);

impl<E: Element> Order for ByName<E> {
    type Held = Long;

    #[inline]
    fn rank(record: Record<'_, Long>) -> u64 {
        match (record.held, record.bytes.first_chunk()) {
            (Some(_), Some(position)) => u64::from_le_bytes(*position),
            _ => position_of(name_in::<E>(record)),
        }
    }
}

#[inline]
fn name_in<E: Element>(record: Record<'_, Long>) -> &[u8] {
    match record.held {
        Some(long) => long[0].as_slice(),
        None if E::HAS_VALUE => &record.bytes[1..][..usize::from(record.bytes[0])],
        None => record.bytes,
    }
}

#[inline]
fn pair_in<E: Element>(record: Record<'_, Long>) -> Pair<'_> {
    if let Some(long) = record.held {
        return Pair { name: Piece::from(&long[0]), value: Piece::from(&long[1]) };
    }
    let name = name_in::<E>(record);
    Pair { name: name.into(), value: record.bytes[usize::from(E::HAS_VALUE) + name.len()..].into() }
}

fn is_long(pair: Pair<'_>) -> bool {
    pair.name.as_slice().len() + pair.value.as_slice().len() > MAX_ELEMENT_BYTES
}

/// The memory that an element occupies.
fn allocated_bytes_of(pair: Pair<'_>) -> u64 {
    let name = pair.name.as_slice().len();
    let value = pair.value.as_slice().len();
    if !is_long(pair) {
        return allocation::in_pages(INDEX_BYTES + usize::from(value > 0) + name + value);
    }
    let fixed = size_of::<Long>() + block_bytes(size_of::<usize>() + size_of::<[Blob; 2]>());
    let content = Blob::allocated_bytes_for(name) + Blob::allocated_bytes_for(value);
    allocation::in_pages(INDEX_BYTES + 8) + fixed as u64 + content
}

/// Moves pages of elements to new allocations, from an index on (`compaction`).
pub(super) fn relocate<O: Order<Held = Long>>(
    tree: &mut PageTree<O>,
    mut index: usize,
    effort: &mut Effort,
) -> Option<usize> {
    loop {
        effort.spend_on_record();
        if let Some(long) = tree.relocate(index, true, effort)
            && let Some(blobs) = Arc::get_mut(long)
        {
            for blob in blobs {
                blob.relocate(effort);
            }
            effort.relocate(long, |long| &**long, |long| *long = Arc::new((**long).clone()));
        }
        index = tree.next_to_relocate(index)?;
        if !effort.remains() {
            return Some(index);
        }
    }
}

/// The totals of some elements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Totals {
    sum: u128,
    weight: u64,
    allocated: u64,
}

impl Totals {
    fn of<E: Element>(pair: Pair<'_>) -> Totals {
        let weight = E::WEIGHT + pair.content_weight();
        Totals { sum: E::digest(pair), weight, allocated: allocated_bytes_of(pair) }
    }

    fn plus(self, Totals { sum, weight, allocated }: Totals) -> Totals {
        Totals {
            sum: self.sum.wrapping_add(sum),
            weight: self.weight + weight,
            allocated: self.allocated + allocated,
        }
    }

    fn minus(self, Totals { sum, weight, allocated }: Totals) -> Totals {
        Totals {
            sum: self.sum.wrapping_sub(sum),
            weight: self.weight - weight,
            allocated: self.allocated - allocated,
        }
    }
}

/// Named elements in the order of `elements`.
#[derive(Clone, Debug)]
pub(super) struct ElementTree<E: Element> {
    tree: PageTree<ByName<E>>,
    totals: Totals,
    /// The encoded insertion order, if it has one.
    order: Option<Vec<u8>>,
}

impl<E: Element> Default for ElementTree<E> {
    fn default() -> Self {
        ElementTree { tree: PageTree::default(), totals: Totals::default(), order: None }
    }
}

impl<E: Element> ElementTree<E> {
    /// The number of elements.
    pub(super) fn len(&self) -> usize {
        self.tree.len()
    }

    /// The sum of the hashes of its elements' bytes.
    pub(super) fn sum(&self) -> u128 {
        self.totals.sum
    }

    /// The weight of the elements.
    pub(super) fn weight(&self) -> u64 {
        self.totals.weight
    }

    /// The memory that the elements occupy.
    pub(super) fn allocated_bytes(&self) -> u64 {
        self.totals.allocated + self.order.as_ref().map_or(0, Vec::len) as u64
    }

    pub(super) fn insertion_order(&self) -> Option<InsertionOrder<'_>> {
        self.order.as_deref().map(InsertionOrder)
    }

    /// Sets the insertion order of the present elements.
    pub(super) fn set_insertion_order(&mut self, order: Option<InsertionOrder<'_>>) {
        self.order = order.map(|order| order.0.to_vec());
    }

    fn find(&self, position: u64, name: &[u8]) -> Option<(Spot, Record<'_, Long>)> {
        self.tree.find(position, position as u8, |record| name_in::<E>(record).cmp(name))
    }

    /// The element with this name.
    pub(super) fn get(&self, name: &[u8]) -> Option<Pair<'_>> {
        self.find(position_of(name), name).map(|(_, record)| pair_in::<E>(record))
    }

    /// Stores an element at a spot, in place of another or not. Returns what its record holds.
    fn store(&mut self, position: u64, pair: Pair<'_>, spot: Spot, is_new: bool) -> Option<Long> {
        self.totals = self.totals.plus(Totals::of::<E>(pair));
        let held = is_long(pair).then(|| Arc::new([pair.name.to_blob(), pair.value.to_blob()]));
        let name = pair.name.as_slice();
        let position_bytes = position.to_le_bytes();
        let length = [name.len() as u8];
        let parts: [&[u8]; 3] = match held {
            Some(_) => [&position_bytes, &[], &[]],
            None => [&length[..usize::from(E::HAS_VALUE)], name, pair.value.as_slice()],
        };
        let new = NewRecord { tag: position as u8, parts: &parts, held: held.clone() };
        if is_new {
            self.order = self.insertion_order().and_then(|order| order.with(self.tree.index_of(spot)));
            self.tree.insert(spot, new);
        } else {
            self.tree.replace(spot, new);
        }
        held
    }

    /// Inserts or replaces an element. Returns the result of `replaced` for the element that it
    /// replaces, and the new element if it is long.
    pub(super) fn insert<R>(
        &mut self,
        pair: Pair<'_>,
        replaced: impl FnOnce(Pair<'_>) -> R,
    ) -> (Option<R>, Option<Long>) {
        let name = pair.name.as_slice();
        let position = position_of(pair.name.as_slice());
        let Some((spot, record)) = self.find(position, name) else {
            let (spot, _) = self.tree.place(position, |record| name_in::<E>(record).cmp(name));
            return (None, self.store(position, pair, spot, true));
        };
        let old = Totals::of::<E>(pair_in::<E>(record));
        let result = replaced(pair_in::<E>(record));
        self.totals = self.totals.minus(old);
        (Some(result), self.store(position, pair, spot, false))
    }

    /// Appends an element, and returns it if it is long. `None` if it does not sort after all
    /// others.
    pub(super) fn push(&mut self, pair: Pair<'_>) -> Option<Option<Long>> {
        let name = pair.name.as_slice();
        let position = position_of(pair.name.as_slice());
        let (spot, last) = self.tree.end();
        let follows =
            last.is_none_or(|last| (ByName::<E>::rank(last), name_in::<E>(last)) < (position, name));
        follows.then(|| self.store(position, pair, spot, true))
    }

    /// Removes the element with this name, and returns the result of `removed` for it.
    pub(super) fn remove<R>(&mut self, name: &[u8], removed: impl FnOnce(Pair<'_>) -> R) -> Option<R> {
        let (spot, record) = self.find(position_of(name), name)?;
        let totals = Totals::of::<E>(pair_in::<E>(record));
        let result = removed(pair_in::<E>(record));
        self.forget(spot, totals);
        Some(result)
    }

    /// Removes the elements with these ascending indexes.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub(super) fn remove_all(&mut self, indices: &[usize]) {
        for index in indices.iter().rev() {
            let (spot, record) = self.tree.get(*index).expect("the index is within the collection");
            self.forget(spot, Totals::of::<E>(pair_in::<E>(record)));
        }
    }

    fn forget(&mut self, spot: Spot, totals: Totals) {
        self.totals = self.totals.minus(totals);
        self.order = self.insertion_order().map(|order| {
            let index = self.tree.index_of(spot);
            order.without(index..index + 1)
        });
        self.tree.remove(spot);
    }

    /// The elements from an index on.
    pub(super) fn iter_from(&self, index: usize) -> impl ExactSizeIterator<Item = Pair<'_>> {
        self.tree.range(index..usize::MAX).map(pair_in::<E>)
    }

    /// Runs one iteration of a scan from `position` on. See [`scan_step`].
    pub(super) fn scan(&self, position: u64, count: usize, max_bytes: usize) -> (Vec<Pair<'_>>, Option<u64>) {
        let elements = self.tree.range(self.tree.count_below(position)..usize::MAX).map(|record| {
            let pair = pair_in::<E>(record);
            (ByName::<E>::rank(record), pair.content_weight(), pair)
        });
        scan_step(elements, count, max_bytes)
    }

    /// See [`relocate`].
    pub(super) fn relocate(&mut self, index: usize, effort: &mut Effort) -> Option<usize> {
        relocate(&mut self.tree, index, effort)
    }

    /// The pages, to be freed.
    pub(super) fn into_pages(self) -> Pages<Long> {
        self.tree.into_pages()
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn check_invariants(&self) {
        self.tree.check_invariants();
        let places = self.tree.range(0..usize::MAX).map(|it| (ByName::<E>::rank(it), name_in::<E>(it)));
        assert!(places.is_sorted_by(|one, next| one < next), "elements are out of order");
        let totals = self.iter_from(0).map(Totals::of::<E>).fold(Totals::default(), Totals::plus);
        assert_eq!(self.totals, totals, "a collection has wrong totals");
    }
}
