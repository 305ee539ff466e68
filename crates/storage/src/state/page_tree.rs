//! A persistent, counted B+ tree of pages (`page`). It stores the keys of a slot, the elements of
//! large sets, hashes and sorted sets, and the expiry index.
//!
//! Records are ordered by a 64-bit *rank*, and then as their owner decides. Inner nodes have only
//! ranks. Where ranks are equal, a search looks at the first record below a child.
//!
//! A clone shares every node, and a change copies only the nodes on its path. The shape of the tree
//! (`page_nodes`) depends on its history, but no result depends on the shape.

use super::compaction::Effort;
use super::lazy_free::IncrementalFree;
use super::page::{NewRecord, PAGE_BYTES, Page, Record};
use super::page_nodes::{Child, Children, FAN, Node, Order, Spot, insert, merge_pages, remove};
use super::prefetch::hint;
use smallvec::SmallVec;
use std::cmp::Ordering;
use std::fmt::Debug;
use std::ops::Range;
use triomphe::Arc;

/// A persistent, counted B+ tree of pages, whose records are in the order `O`.
#[derive(Clone, Debug)]
pub(super) struct PageTree<O: Order> {
    root: Children<O::Held>,
    len: usize,
}

impl<O: Order> Default for PageTree<O> {
    fn default() -> Self {
        PageTree { root: SmallVec::new(), len: 0 }
    }
}

impl<O: Order> PageTree<O> {
    /// The number of records.
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// The page of the last child at each level for which `starts_before` holds, or of the first.
    #[inline]
    fn descend(&self, starts_before: impl Fn(&Child<O::Held>) -> bool) -> Option<(u64, &Page<O::Held>)> {
        let mut children = &self.root[..];
        let mut path = 0;
        let mut shift = 0;
        loop {
            let at = if let [_] = children { 0 } else { children.get(1..)?.partition_point(&starts_before) };
            path |= (at as u64) << shift;
            match &children[at].node {
                Node::Page(page) => return Some((path, page)),
                Node::Inner(below) => {
                    children = below;
                    shift += 8;
                }
            }
        }
    }

    /// The page in which a record is or would be. `compare` orders a record of the same rank
    /// relative to the wanted one.
    #[inline]
    fn page_of(
        &self,
        rank: u64,
        compare: &impl Fn(Record<'_, O::Held>) -> Ordering,
    ) -> Option<(u64, &Page<O::Held>)> {
        self.descend(|child| {
            let is_tied_before = |first| O::rank(first) == rank && compare(first).is_le();
            child.low < rank || child.low == rank && is_tied_before(child.first())
        })
    }

    /// The record with this rank and tag for which `compare` returns `Equal`. `compare` may also
    /// get records of other ranks, and must not return `Equal` for them.
    #[inline]
    pub(super) fn find(
        &self,
        rank: u64,
        tag: u8,
        compare: impl Fn(Record<'_, O::Held>) -> Ordering,
    ) -> Option<(Spot, Record<'_, O::Held>)> {
        let (path, page) = self.page_of(rank, &compare)?;
        let mut index = page.next_with(tag, 0)?;
        loop {
            let record = page.record(index);
            if compare(record).is_eq() {
                return Some((Spot { path, index }, record));
            }
            index = page.next_with(tag, index + 1)?;
        }
    }

    /// The page in which a record with this rank probably is (`prefetch`).
    #[inline]
    pub(super) fn page_near(&self, rank: u64) -> Option<&Page<O::Held>> {
        self.descend(|child| child.low <= rank).map(|(_, page)| page)
    }

    /// Starts to load the root, which is stored in place (`prefetch`).
    #[inline(always)]
    pub(super) fn hint(&self) {
        #[cfg(target_arch = "x86_64")]
        hint(&self.root);
        hint(&self.len);
    }

    /// Where a record is or would be inserted, with the record that is there if it is the same.
    pub(super) fn place(
        &self,
        rank: u64,
        compare: impl Fn(Record<'_, O::Held>) -> Ordering,
    ) -> (Spot, Option<Record<'_, O::Held>>) {
        let Some((path, page)) = self.page_of(rank, &compare) else { return (Spot::default(), None) };
        let order = |record| O::rank(record).cmp(&rank).then_with(|| compare(record));
        let index = first_in(page, |record| order(record).is_lt());
        let found = (index < page.len()).then(|| page.record(index)).filter(|record| order(*record).is_eq());
        (Spot { path, index }, found)
    }

    /// The spot after the last record, and that record.
    pub(super) fn end(&self) -> (Spot, Option<Record<'_, O::Held>>) {
        let Some((path, page)) = self.descend(|_| true) else { return (Spot::default(), None) };
        (Spot { path, index: page.len() }, Some(page.record(page.len() - 1)))
    }

    /// The number of records with a lower rank.
    pub(super) fn count_below(&self, rank: u64) -> usize {
        self.index_of(self.place(rank, |_| Ordering::Greater).0)
    }

    /// The number of records for which `before` holds. They must come first.
    pub(super) fn partition_point(&self, before: impl Fn(Record<'_, O::Held>) -> bool) -> usize {
        let Some((path, page)) = self.descend(|child| before(child.first())) else { return 0 };
        self.index_of(Spot { path, index: first_in(page, before) })
    }

    /// The number of records before a spot.
    pub(super) fn index_of(&self, mut spot: Spot) -> usize {
        let mut children = &self.root[..];
        let mut passed = 0;
        loop {
            let at;
            (at, spot) = spot.step();
            passed += children[..at].iter().map(|child| child.len as usize).sum::<usize>();
            match children.get(at).map(|child| &child.node) {
                Some(Node::Inner(below)) => children = below,
                Some(Node::Page(_)) | None => return passed + spot.index,
            }
        }
    }

    /// The spot and the page of the record with this index.
    fn locate(&self, mut index: usize) -> Option<(Spot, &Page<O::Held>)> {
        let mut children = &self.root[..];
        let mut path = 0;
        let mut shift = 0;
        loop {
            let mut at = 0;
            while let Some(rest) = index.checked_sub(children.get(at)?.len as usize) {
                at += 1;
                index = rest;
            }
            path |= (at as u64) << shift;
            match &children[at].node {
                Node::Page(page) => return Some((Spot { path, index }, page)),
                Node::Inner(below) => {
                    children = below;
                    shift += 8;
                }
            }
        }
    }

    /// The record with this index.
    pub(super) fn get(&self, index: usize) -> Option<(Spot, Record<'_, O::Held>)> {
        self.locate(index).map(|(spot, page)| (spot, page.record(spot.index)))
    }

    /// The first record.
    #[inline]
    pub(super) fn first(&self) -> Option<Record<'_, O::Held>> {
        self.root.first().map(Child::first)
    }

    /// The records with these indexes. Indexes beyond the end are left out.
    pub(super) fn range(&self, range: Range<usize>) -> Iter<'_, O> {
        Iter { tree: self, left: range.start..range.end.min(self.len), front: None, back: None }
    }

    /// The page of a spot, and its child's count of its used room.
    #[inline]
    fn page_mut(&mut self, mut spot: Spot) -> (&mut Page<O::Held>, &mut u16) {
        let mut children = &mut self.root;
        loop {
            let at;
            (at, spot) = spot.step();
            match &mut children[at] {
                Child { node: Node::Page(page), used, .. } => return (page, used),
                Child { node: Node::Inner(below), .. } => children = Arc::make_mut(below),
            }
        }
    }

    /// What a record holds, to be changed.
    pub(super) fn held_mut(&mut self, spot: Spot) -> Option<&mut O::Held> {
        self.page_mut(spot).0.held_mut(spot.index)
    }

    /// Inserts a record at the spot that [`PageTree::place`] has returned for it.
    pub(super) fn insert(&mut self, spot: Spot, new: NewRecord<'_, O::Held>) {
        if self.root.is_empty() {
            self.root.push(Child::of_page(0, Page::with_room(new.size())));
        }
        insert::<O>(&mut self.root, spot, true, new);
        self.len += 1;
        if self.root.len() > FAN {
            let right = Child::of_children(self.root.drain(FAN / 2..).collect());
            let left = Child::of_children(self.root.drain(..).collect());
            self.root = SmallVec::from_vec(vec![left, right]);
        }
    }

    /// Replaces a record by one that has the same place in the order.
    #[inline]
    pub(super) fn replace(&mut self, spot: Spot, new: NewRecord<'_, O::Held>) {
        let (page, used) = self.page_mut(spot);
        let rest = page.overwrite(spot.index, new);
        let is_alone = page.len() == 1;
        let has_shrunk =
            std::mem::replace(used, page.used() as u16) > *used && page.used() < page.room() * 3 / 4;
        match rest {
            Some(new) => self.reinsert(spot, is_alone, new),
            None if has_shrunk => self.merge_at(self.index_of(spot)),
            None => {}
        }
    }

    /// Replaces a record that cannot be overwritten.
    fn reinsert(&mut self, spot: Spot, is_alone: bool, new: NewRecord<'_, O::Held>) {
        let index = self.index_of(spot);
        if is_alone {
            // The page must not become empty in between, and it has room for both.
            self.insert(spot, new);
            return self.remove(Spot { index: 1, ..spot });
        }
        remove::<O>(&mut self.root, spot, false);
        self.len -= 1;
        self.insert(spot, new);
        // The record may have become shorter.
        self.merge_at(index);
    }

    /// Removes a record.
    pub(super) fn remove(&mut self, spot: Spot) {
        remove::<O>(&mut self.root, spot, true);
        self.len -= 1;
        self.lower();
    }

    /// Frees a page around the record with this index, if its neighbours have room.
    fn merge_at(&mut self, index: usize) {
        let Some((mut spot, _)) = self.locate(index) else { return };
        let mut children = &mut self.root;
        loop {
            let at;
            (at, spot) = spot.step();
            if matches!(children[at].node, Node::Page(_)) {
                merge_pages::<O>(children, at);
                return self.lower();
            }
            let Node::Inner(below) = &mut children[at].node else { unreachable!("it is no page") };
            children = Arc::make_mut(below);
        }
    }

    /// Removes levels with a single child, and shrinks a single page that is mostly empty.
    fn lower(&mut self) {
        while let [only] = &mut self.root[..] {
            match &mut only.node {
                Node::Inner(below) => self.root = std::mem::take(Arc::make_mut(below)),
                Node::Page(page) => {
                    if page.used() < page.room() / 4 && page.room() > PAGE_BYTES / 16 {
                        page.reallocate(page.used());
                    }
                    return;
                }
            }
        }
    }

    /// Moves the page of the record with this index to a new allocation (`compaction`), if the
    /// record is its first and `moves_page` is set. Returns what the record holds. A shared page is
    /// left alone.
    pub(super) fn relocate(
        &mut self,
        index: usize,
        moves_page: bool,
        effort: &mut Effort,
    ) -> Option<&mut O::Held> {
        let mut spot = self.locate(index)?.0;
        let mut children = &mut self.root;
        let page = loop {
            if moves_page && spot.path == 0 && spot.index == 0 && children.spilled() {
                effort.relocate(children, SmallVec::as_slice, |all| {
                    *all = all.drain(..).collect::<Vec<_>>().into()
                });
            }
            let at;
            (at, spot) = spot.step();
            match &mut children[at].node {
                Node::Page(page) if page.is_shared() => return None,
                Node::Page(page) => break page,
                Node::Inner(below) => children = Arc::get_mut(below)?,
            }
        };
        if spot.index == 0 && moves_page {
            page.relocate(effort);
        }
        page.held_mut(spot.index)
    }

    /// The index of the next record after this one that begins a page or holds something.
    pub(super) fn next_to_relocate(&self, index: usize) -> Option<usize> {
        let (spot, page) = self.locate(index)?;
        let next = (spot.index + 1..page.len()).find(|next| page.record(*next).held.is_some());
        Some(index - spot.index + next.unwrap_or(page.len())).filter(|next| *next < self.len)
    }

    /// The nodes, to be freed.
    pub(super) fn into_pages(self) -> Pages<O::Held> {
        Pages(self.root.into_iter().map(|child| child.node).collect())
    }

    /// The room of all pages, used or not.
    #[cfg(test)]
    pub(super) fn room(&self) -> usize {
        let first_of_page = |index| self.locate(index).filter(|(spot, _)| spot.index == 0);
        (0..self.len).filter_map(first_of_page).map(|(_, page)| page.room()).sum()
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn check_invariants(&self) {
        let len = self.root.iter().map(|child| child.len as usize).sum();
        assert_eq!(self.len, len, "a tree has miscounted its records");
        if self.len > 0 {
            super::page_nodes::check_children::<O>(&self.root, &mut 0);
        }
    }
}

/// The index of the first record of a page for which `before` does not hold.
fn first_in<'a, H: Clone>(page: &'a Page<H>, before: impl Fn(Record<'a, H>) -> bool) -> usize {
    let mut low = 0;
    let mut high = page.len();
    while low < high {
        let middle = low.midpoint(high);
        (low, high) = if before(page.record(middle)) { (middle + 1, high) } else { (low, middle) };
    }
    low
}

/// A page, and the index of its first record.
type Visited<'a, H> = Option<(&'a Page<H>, usize)>;

/// Iterates over records of a [`PageTree`]. It keeps the page of each end.
#[derive(Clone, Debug)]
pub(super) struct Iter<'a, O: Order> {
    tree: &'a PageTree<O>,
    left: Range<usize>,
    front: Visited<'a, O::Held>,
    back: Visited<'a, O::Held>,
}

#[inline]
fn visit<'a, O: Order>(
    tree: &'a PageTree<O>,
    visited: &mut Visited<'a, O::Held>,
    index: usize,
) -> Option<Record<'a, O::Held>> {
    let (page, first) = match *visited {
        Some((page, first)) if index.wrapping_sub(first) < page.len() => (page, first),
        _ => *visited.insert(tree.locate(index).map(|(spot, page)| (page, index - spot.index))?),
    };
    Some(page.record(index - first))
}

impl<'a, O: Order> Iterator for Iter<'a, O> {
    type Item = Record<'a, O::Held>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        visit(self.tree, &mut self.front, self.left.next()?)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.left.size_hint()
    }
}

impl<O: Order> DoubleEndedIterator for Iter<'_, O> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        visit(self.tree, &mut self.back, self.left.next_back()?)
    }
}

impl<O: Order> ExactSizeIterator for Iter<'_, O> {}

/// Nodes that no tree needs, to be freed a few at a time.
pub(super) struct Pages<H>(Vec<Node<H>>);

impl<H: Clone> Pages<H> {
    /// Frees a node. Returns the number of its records, and what they held; `None` if no node is
    /// left. Nodes that are shared with another tree are kept.
    pub(super) fn free_one(&mut self) -> Option<(usize, Vec<H>)> {
        match self.0.pop()? {
            Node::Page(page) if page.is_shared() => Some((1, Vec::new())),
            Node::Page(page) => Some((page.len(), page.into_held())),
            Node::Inner(below) => {
                let children = Arc::try_unwrap(below).unwrap_or_default();
                self.0.extend(children.into_iter().map(|child| child.node));
                Some((1, Vec::new()))
            }
        }
    }
}

impl<H: Clone + Send + Sync> IncrementalFree for Pages<H> {
    fn free(&mut self, steps: &mut usize) -> bool {
        while *steps > 0
            && let Some((records, _)) = self.free_one()
        {
            *steps = steps.saturating_sub(records);
        }
        self.0.is_empty()
    }
}
