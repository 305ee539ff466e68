//! A persistent, counted B+ tree of pages (`page`). It stores the keys of a slot, the elements of
//! large sets, hashes and sorted sets, and the expiry index.
//!
//! Records are ordered by a 64-bit *rank*, and then as their owner decides. Inner nodes have only
//! ranks. Where ranks are equal, a search looks at the first record below a child.
//!
//! A full page spreads its records over up to four neighbours before a page is added, so pages are
//! about nine tenths full. Only a tree with a single page has one of a smaller size.
//!
//! A clone shares every node, and a change copies only the nodes on its path.
//!
//! Invariants: no node is empty, and all pages have the same depth. A child's `low` is at most the
//! ranks below it, and at least those below the children before it. It is not used for the first
//! child. The shape depends on the history, but no result depends on the shape.

use super::lazy_free::IncrementalFree;
use super::page::{NewRecord, PAGE_BYTES, Page, Record, Spread};
use smallvec::SmallVec;
use std::cmp::Ordering;
use std::fmt::Debug;
use std::ops::Range;
use triomphe::Arc;

/// The most children of an inner node.
const FAN: usize = 64;
/// The most pages over which records are spread.
const NEIGHBOURS: usize = 4;
/// The room that spreading must leave in each page. With less, it would soon be repeated.
const SPARE_BYTES: usize = PAGE_BYTES / 32;
/// Pages are merged if that fills none beyond this.
const MERGED_BYTES: usize = PAGE_BYTES * 9 / 10;

/// What the records of a tree are.
pub(super) trait Order: Clone + Debug + 'static {
    /// What a record may hold outside of its page.
    type Held: Clone + Debug + Send + Sync + 'static;

    /// The number by which a record is ordered first.
    fn rank(record: Record<'_, Self::Held>) -> u64;
}

/// The place of a record, until the tree changes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Spot {
    /// The index of the child at each level, from the lowest byte on.
    path: u64,
    index: usize,
}

impl Spot {
    /// The index of the child at this level, and the spot below it.
    #[inline]
    fn step(self) -> (usize, Spot) {
        (usize::from(self.path as u8), Spot { path: self.path >> 8, ..self })
    }
}

type Children<H> = SmallVec<[Child<H>; 1]>;

#[derive(Clone, Debug)]
enum Node<H> {
    Page(Page<H>),
    Inner(Arc<Children<H>>),
}

#[derive(Clone, Debug)]
struct Child<H> {
    low: u64,
    /// The number of records below it.
    len: u32,
    /// `Page::used`, so that choosing neighbours does not load them.
    used: u16,
    node: Node<H>,
}

impl<H: Clone> Child<H> {
    fn of_page(low: u64, page: Page<H>) -> Child<H> {
        Child { low, len: page.len() as u32, used: page.used() as u16, node: Node::Page(page) }
    }

    fn of_children(children: Children<H>) -> Child<H> {
        let (low, len) = (children[0].low, children.iter().map(|child| child.len).sum());
        Child { low, len, used: 0, node: Node::Inner(Arc::new(children)) }
    }

    fn first(&self) -> Record<'_, H> {
        match &self.node {
            Node::Page(page) => page.record(0),
            Node::Inner(children) => children[0].first(),
        }
    }
}

/// Adds pages to a range of neighbours, the emptier side first, until `suffices` holds for their
/// number and their used room. Returns whether it did.
fn widen<H>(
    children: &[Child<H>],
    range: &mut Range<usize>,
    suffices: impl Fn(usize, usize) -> bool,
) -> bool {
    let used = |at: usize| children.get(at).map_or(usize::MAX, |child| usize::from(child.used));
    let mut all = used(range.start);
    while range.len() < NEIGHBOURS.min(children.len()) {
        let (left, right) = (used(range.start.wrapping_sub(1)), used(range.end));
        *range = if left < right { range.start - 1..range.end } else { range.start..range.end + 1 };
        all += left.min(right);
        if suffices(range.len(), all) {
            return true;
        }
    }
    false
}

/// Spreads the records of some pages over `count` pages. A new record is given with the index of
/// its page among the children, and its index in there.
fn spread<O: Order>(
    children: &mut Children<O::Held>,
    range: Range<usize>,
    count: usize,
    new: Option<(usize, usize, NewRecord<'_, O::Held>)>,
) {
    let (first, low) = (range.start, children[range.start].low);
    let mut pages = Vec::with_capacity(range.len() + 1);
    pages.extend(children.drain(range).map(|child| match child.node {
        Node::Page(page) => page,
        Node::Inner(_) => unreachable!("siblings have the same height"),
    }));
    Spread::of(&mut pages, new.map(|(at, index, new)| (at - first, index, new))).fill(&mut pages, count);
    children.reserve_exact(pages.len());
    let filled = pages
        .into_iter()
        .enumerate()
        .map(|(number, page)| Child::of_page(if number == 0 { low } else { O::rank(page.record(0)) }, page));
    children.insert_many(first, filled);
}

/// Inserts a record below some children, which may then be more than `FAN`. `is_last` tells that
/// nothing in the tree follows them.
fn insert<O: Order>(
    children: &mut Children<O::Held>,
    spot: Spot,
    is_last: bool,
    new: NewRecord<'_, O::Held>,
) {
    let ((at, spot), count, size) = (spot.step(), children.len(), new.size());
    let (is_last, child) = (is_last && at + 1 == count, &mut children[at]);
    match &mut child.node {
        Node::Inner(below) => {
            let below = Arc::make_mut(below);
            insert::<O>(below, spot, is_last, new);
            child.len += 1;
            if below.len() > FAN {
                let right = Child::of_children(below.drain(FAN / 2..).collect());
                below.shrink_to_fit();
                child.len -= right.len;
                children.insert(at + 1, right);
            }
        }
        Node::Page(page) if page.used() + size <= PAGE_BYTES => {
            if page.used() + size > page.room() {
                page.reallocate(page.used() + size);
            }
            page.insert(spot.index, new);
            (child.len, child.used) = (child.len + 1, page.used() as u16);
        }
        // Records that arrive in order, as from a snapshot, leave their pages full.
        Node::Page(page) if is_last && spot.index == page.len() => {
            let mut page = Page::with_room(PAGE_BYTES);
            page.insert(0, new);
            children.reserve_exact(1);
            children.push(Child::of_page(O::rank(page.record(0)), page));
        }
        Node::Page(_) => {
            let (mut range, room) = (at..at + 1, PAGE_BYTES - SPARE_BYTES.max(size / 2));
            let fits = widen(children, &mut range, |count, used| used + size <= count * room);
            spread::<O>(
                children,
                range.clone(),
                range.len() + usize::from(!fits),
                Some((at, spot.index, new)),
            );
        }
    }
}

/// Removes a record below some children, and merges small nodes if `merges` is set.
fn remove<O: Order>(children: &mut Children<O::Held>, spot: Spot, merges: bool) {
    let (at, spot) = spot.step();
    let child = &mut children[at];
    child.len -= 1;
    if child.len == 0 {
        children.remove(at);
        return;
    }
    match &mut child.node {
        Node::Inner(below) => {
            remove::<O>(Arc::make_mut(below), spot, merges);
            if merges && below.len() < FAN / 4 {
                merge_inner(children, at);
            }
        }
        Node::Page(page) => {
            page.remove(spot.index);
            child.used = page.used() as u16;
            if merges {
                merge_pages::<O>(children, at);
            }
        }
    }
    if children.len() < children.capacity() / 2 {
        children.shrink_to_fit();
    }
}

/// Frees a page if its neighbours have room for its records.
fn merge_pages<O: Order>(children: &mut Children<O::Held>, at: usize) {
    let mut range = at..at + 1;
    if widen(children, &mut range, |count, used| used <= (count - 1) * MERGED_BYTES) {
        spread::<O>(children, range.clone(), range.len() - 1, None);
    }
}

/// Joins a small inner node with a sibling, if both fill at most three quarters of one.
fn merge_inner<H: Clone>(children: &mut Children<H>, at: usize) {
    let width = |at: usize| match children.get(at).map(|child| &child.node) {
        Some(Node::Inner(below)) => below.len(),
        Some(Node::Page(_)) | None => FAN,
    };
    let fits = |left: &usize| width(*left) + width(left.wrapping_add(1)) <= FAN * 3 / 4;
    let Some(left) = [at, at.wrapping_sub(1)].into_iter().find(fits) else { return };
    let Child { low, len, node, .. } = children.remove(left + 1);
    let (Node::Inner(into), Node::Inner(more)) = (&mut children[left].node, node) else {
        unreachable!("both are inner nodes")
    };
    let into = Arc::make_mut(into);
    let first = into.len();
    into.extend(Arc::unwrap_or_clone(more));
    into[first].low = low;
    children[left].len += len;
}

/// See the module documentation.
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
        let (mut children, mut path, mut shift) = (&self.root[..], 0, 0);
        loop {
            let at = if let [_] = children { 0 } else { children.get(1..)?.partition_point(&starts_before) };
            path |= (at as u64) << shift;
            match &children[at].node {
                Node::Page(page) => return Some((path, page)),
                Node::Inner(below) => (children, shift) = (below, shift + 8),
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
        let (mut children, mut passed) = (&self.root[..], 0);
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
        let (mut children, mut path, mut shift) = (&self.root[..], 0, 0);
        loop {
            let mut at = 0;
            while let Some(rest) = index.checked_sub(children.get(at)?.len as usize) {
                (at, index) = (at + 1, rest);
            }
            path |= (at as u64) << shift;
            match &children[at].node {
                Node::Page(page) => return Some((Spot { path, index }, page)),
                Node::Inner(below) => (children, shift) = (below, shift + 8),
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
        let (rest, is_alone) = (page.overwrite(spot.index, new), page.len() == 1);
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
    pub(super) fn relocate(&mut self, index: usize, moves_page: bool) -> Option<&mut O::Held> {
        let (mut spot, mut children) = (self.locate(index)?.0, &mut self.root);
        let page = loop {
            let at;
            (at, spot) = spot.step();
            match &mut children[at].node {
                Node::Page(page) if page.is_shared() => return None,
                Node::Page(page) => break page,
                Node::Inner(below) => children = Arc::get_mut(below)?,
            }
        };
        if spot.index == 0 && moves_page {
            page.relocate();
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
            Self::check_children(&self.root, &mut 0);
        }
    }

    /// Returns the height. `last` is the rank of the record before them.
    #[cfg(any(test, debug_assertions))]
    fn check_children(children: &[Child<O::Held>], last: &mut u64) -> usize {
        assert!((1..=FAN).contains(&children.len()), "a node is empty or too wide");
        let heights = children.iter().enumerate().map(|(at, child)| {
            let first = O::rank(child.first());
            assert!(at == 0 || (*last..=first).contains(&child.low), "a child has a wrong bound");
            let (len, height) = match &child.node {
                Node::Inner(below) => {
                    (below.iter().map(|child| child.len).sum(), 1 + Self::check_children(below, last))
                }
                Node::Page(page) => {
                    page.check_invariants();
                    assert_eq!(page.used(), usize::from(child.used), "a child has miscounted its bytes");
                    *last = O::rank(page.record(page.len() - 1));
                    (page.len() as u32, 0)
                }
            };
            assert_eq!(child.len, len, "a child has miscounted its records");
            height
        });
        let heights: Vec<usize> = heights.collect();
        assert!(heights.iter().all(|height| *height == heights[0]), "pages have different depths");
        heights[0]
    }
}

/// The index of the first record of a page for which `before` does not hold.
fn first_in<'a, H: Clone>(page: &'a Page<H>, before: impl Fn(Record<'a, H>) -> bool) -> usize {
    let (mut low, mut high) = (0, page.len());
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
