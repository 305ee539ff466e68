//! The members of a set or the fields of a hash: packed while they are few, and otherwise a tree.
//!
//! Both forms have the order, the digest and the weight of `elements`. The form depends on the
//! history, but no result depends on the form.

use super::allocation;
use super::cell::Cell;
use super::compaction::Effort;
use super::element_tree::ElementTree;
use super::elements::{Element, Pair, scan_step};
use super::insertion_order::InsertionOrder;
use super::lazy_free::IncrementalFree;
use super::packed::{MAX_ROWS, Packed, Row, Totals, has_shrunk};
use super::piece::Piece;
use super::slot::position_of;
use either::Either;
use std::sync::Arc;

impl Pair<'_> {
    fn of(row: Row<'_>) -> Pair<'_> {
        Pair { name: row.name.piece(), value: row.value.piece() }
    }

    fn row(&self) -> Row<'_> {
        Row { name: Cell::of(self.name.as_slice()), value: Cell::of(self.value.as_slice()) }
    }
}

/// Elements in one of the two forms.
#[derive(Clone, Debug)]
pub(super) enum Pairs<E: Element> {
    Packed(Packed<E>),
    Tree(Arc<ElementTree<E>>),
}

impl<E: Element> Default for Pairs<E> {
    fn default() -> Self {
        Pairs::Packed(Packed::default())
    }
}

impl<E: Element> PartialEq for Pairs<E> {
    fn eq(&self, other: &Self) -> bool {
        self.sum() == other.sum() && self.iter_from(0).eq(other.iter_from(0))
    }
}

impl<E: Element> Eq for Pairs<E> {}

fn position_of_row(row: Row<'_>) -> u64 {
    position_of(row.name.piece().as_slice())
}

impl<E: Element> Pairs<E> {
    /// Elements without values. The first ones are packed at once, because each insertion into a
    /// packed collection copies it.
    pub(super) fn of_names<'a>(mut names: impl Iterator<Item = Piece<'a>>) -> Self {
        let pair = |name: Piece<'a>| Pair { name, value: Piece::EMPTY };
        let mut first: Vec<_> =
            names.by_ref().take(MAX_ROWS).map(|name| (position_of(name.as_slice()), name)).collect();
        first.sort_unstable();
        first.dedup();
        let packed = Packed::of(first.iter(), None, None, |(_, name), put| put(pair(*name).row()));
        let unpacked = if packed.is_some() { &[] } else { &first[..] };
        let mut all = Pairs::Packed(packed.unwrap_or_default());
        for (_, name) in unpacked {
            all.insert(pair(*name));
        }
        for name in names {
            all.insert(pair(name));
        }
        all
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Pairs::Packed(packed) => packed.len(),
            Pairs::Tree(tree) => tree.len(),
        }
    }

    /// The sum of the hashes of the elements and of their insertion order.
    pub(super) fn sum(&self) -> u128 {
        let sum = match self {
            Pairs::Packed(packed) => packed.totals().sum,
            Pairs::Tree(tree) => tree.sum(),
        };
        sum.wrapping_add(self.insertion_order().map_or(0, InsertionOrder::digest))
    }

    pub(super) fn insertion_order(&self) -> Option<InsertionOrder<'_>> {
        match self {
            Pairs::Packed(packed) => packed.insertion_order(),
            Pairs::Tree(tree) => tree.insertion_order(),
        }
    }

    pub(super) fn weight(&self) -> u64 {
        match self {
            Pairs::Packed(packed) => packed.weight(),
            Pairs::Tree(tree) => tree.weight(),
        }
    }

    pub(super) fn allocated_bytes(&self) -> u64 {
        match self {
            Pairs::Packed(packed) => packed.allocated_bytes(),
            Pairs::Tree(tree) => allocation::of_arc::<ElementTree<E>>() + tree.allocated_bytes(),
        }
    }

    pub(super) fn packed(&self) -> Option<&Packed<E>> {
        if let Pairs::Packed(packed) = self { Some(packed) } else { None }
    }

    pub(super) fn contains(&self, name: &[u8]) -> bool {
        match self {
            Pairs::Packed(packed) => packed.index_of(name).is_some(),
            Pairs::Tree(tree) => tree.get(name).is_some(),
        }
    }

    /// The value of a field.
    pub(super) fn value(&self, name: &[u8]) -> Option<Piece<'_>> {
        match self {
            Pairs::Packed(packed) => packed.value_at(packed.index_of(name)?).map(Cell::piece),
            Pairs::Tree(tree) => tree.get(name).map(|pair| pair.value),
        }
    }

    /// The elements from an index on.
    pub(super) fn iter_from(&self, index: usize) -> impl Iterator<Item = Pair<'_>> {
        match self {
            Pairs::Packed(packed) => Either::Left(packed.rows().after(index).map(Pair::of)),
            Pairs::Tree(tree) => Either::Right(tree.iter_from(index)),
        }
    }

    /// Like [`Pairs::iter_from`], but in the insertion order if there is one.
    pub(super) fn listed_from(&self, index: usize) -> impl Iterator<Item = Pair<'_>> {
        let Some(order) = self.insertion_order() else { return Either::Right(self.iter_from(index)) };
        let indexes = order.indexes().skip(index);
        Either::Left(match self {
            // Rows are half the size of pairs, which may hold digits.
            Pairs::Packed(packed) => {
                let mut rows = Vec::with_capacity(packed.len());
                rows.extend(packed.rows());
                Either::Left(indexes.map(move |index| Pair::of(rows[index])))
            }
            Pairs::Tree(tree) => {
                let all: Vec<Pair<'_>> = tree.iter_from(0).collect();
                Either::Right(indexes.map(move |index| all[index]))
            }
        })
    }

    /// See [`scan_step`].
    pub(super) fn scan(&self, position: u64, count: usize, max_bytes: usize) -> (Vec<Pair<'_>>, Option<u64>) {
        match self {
            Pairs::Packed(packed) => {
                let start = packed.partition_point(|row| position_of_row(row) < position);
                let elements = self
                    .iter_from(start)
                    .map(|pair| (position_of(pair.name.as_slice()), pair.content_weight(), pair));
                scan_step(elements, count, max_bytes)
            }
            Pairs::Tree(tree) => tree.scan(position, count, max_bytes),
        }
    }

    /// Inserts or replaces an element. Returns whether its name is new.
    pub(super) fn insert(&mut self, pair: Pair<'_>) -> bool {
        if let Pairs::Packed(packed) = self {
            let old = packed.index_of(pair.name.as_slice()).map_or_else(
                || {
                    let place = (position_of(pair.name.as_slice()), pair.name);
                    let index =
                        packed.partition_point(|row| (position_of_row(row), row.name.piece()) < place);
                    index..index
                },
                |index| index..index + 1,
            );
            if packed.splice(old.clone(), pair.row()) {
                return old.is_empty();
            }
        }
        let is_new = self.unpack().insert(pair, |_| ()).0.is_none();
        self.pack_if_shrunk();
        is_new
    }

    /// Removes the element with this name. Returns whether there was one.
    pub(super) fn remove(&mut self, name: &[u8]) -> bool {
        let was_there = match self {
            Pairs::Packed(packed) => {
                packed.index_of(name).map(|index| packed.remove(index..index + 1)).is_some()
            }
            Pairs::Tree(tree) => Arc::make_mut(tree).remove(name, |_| ()).is_some(),
        };
        self.pack_if_shrunk();
        was_there
    }

    /// Removes the elements with these ascending indexes.
    pub(super) fn remove_all(&mut self, indices: &[usize]) {
        match self {
            Pairs::Packed(packed) => {
                for &index in indices.iter().rev() {
                    packed.remove(index..index + 1);
                }
            }
            Pairs::Tree(tree) => Arc::make_mut(tree).remove_all(indices),
        }
        self.pack_if_shrunk();
    }

    /// Appends a decoded element; call [`Pairs::pack`] after the last. Returns `false` if it cannot
    /// follow the others in [`Pairs::listed_from`].
    pub(super) fn push(&mut self, element: Pair<'_>) -> bool {
        let tree = self.unpack();
        if tree.insertion_order().is_none() {
            return tree.push(element).is_some();
        }
        tree.insert(element, |_| ()).0.is_none() && tree.insertion_order().is_some()
    }

    fn unpack(&mut self) -> &mut ElementTree<E> {
        if let Pairs::Packed(packed) = self {
            let mut tree = ElementTree::default();
            assert!(packed.rows().all(|row| tree.push(Pair::of(row)).is_some()), "both forms have one order");
            tree.set_insertion_order(packed.insertion_order());
            *self = Pairs::Tree(Arc::new(tree));
        }
        let Pairs::Tree(tree) = self else { unreachable!("it was just unpacked") };
        Arc::make_mut(tree)
    }

    fn pack_if_shrunk(&mut self) {
        if matches!(self, Pairs::Tree(tree) if has_shrunk(tree.len(), tree.weight())) {
            self.pack();
        }
    }

    /// Packs the elements if they fit.
    pub(super) fn pack(&mut self) {
        let Pairs::Tree(tree) = self else { return };
        let totals = Totals { sum: tree.sum(), weight: tree.weight() };
        if let Some(packed) =
            Packed::of(tree.iter_from(0), Some(totals), tree.insertion_order(), |pair, put| put(pair.row()))
        {
            *self = Pairs::Packed(packed);
        }
    }

    /// See `Value::relocate`.
    pub(super) fn relocate(&mut self, from: usize, effort: &mut Effort) -> Option<usize> {
        match self {
            Pairs::Packed(packed) => packed.relocate(effort),
            Pairs::Tree(tree) => return effort.relocated(tree, from)?.relocate(from, effort),
        }
        None
    }

    /// Returns the tree nodes for lazy freeing, unless something else still holds them.
    pub(super) fn into_nodes(self) -> Vec<Box<dyn IncrementalFree>> {
        let Pairs::Tree(tree) = self else { return Vec::new() };
        Arc::into_inner(tree).map(|tree| Box::new(tree.into_pages()) as _).into_iter().collect()
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        if let Some(order) = self.insertion_order() {
            order.check_invariants(self.len());
        }
        let packed = match self {
            Pairs::Packed(packed) => packed,
            Pairs::Tree(tree) => return tree.check_invariants(),
        };
        packed.check_invariants();
        let places = packed.rows().map(|row| (position_of_row(row), row.name.piece()));
        assert!(places.is_sorted_by(|one, next| one < next), "packed elements are out of order");
    }
}
