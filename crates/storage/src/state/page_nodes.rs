//! The nodes of a `page_tree`, and how insertions and removals reshape them.
//!
//! A full page spreads its records over up to four neighbours before a page is added, so pages are
//! about nine tenths full. Only a tree with a single page has one of a smaller size.
//!
//! Invariants: no node is empty, and all pages have the same depth. A child's `low` is at most the
//! ranks below it, and at least those below the children before it. It is not used for the first
//! child.

use super::page::{NewRecord, PAGE_BYTES, Page, Record, Spread};
use smallvec::SmallVec;
use std::fmt::Debug;
use std::ops::Range;
use triomphe::Arc;

/// The most children of an inner node.
pub(super) const FAN: usize = 64;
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
    pub(super) path: u64,
    pub(super) index: usize,
}

impl Spot {
    /// The index of the child at this level, and the spot below it.
    #[inline]
    pub(super) fn step(self) -> (usize, Spot) {
        (usize::from(self.path as u8), Spot { path: self.path >> 8, ..self })
    }
}

pub(super) type Children<H> = SmallVec<Child<H>, 1>;

#[derive(Clone, Debug)]
pub(super) enum Node<H> {
    Page(Page<H>),
    Inner(Arc<Children<H>>),
}

#[derive(Clone, Debug)]
pub(super) struct Child<H> {
    pub(super) low: u64,
    /// The number of records below it.
    pub(super) len: u32,
    /// `Page::used`, so that choosing neighbours does not load them.
    pub(super) used: u16,
    pub(super) node: Node<H>,
}

impl<H: Clone> Child<H> {
    pub(super) fn of_page(low: u64, page: Page<H>) -> Child<H> {
        Child { low, len: page.len() as u32, used: page.used() as u16, node: Node::Page(page) }
    }

    pub(super) fn of_children(children: Children<H>) -> Child<H> {
        let low = children[0].low;
        let len = children.iter().map(|child| child.len).sum();
        Child { low, len, used: 0, node: Node::Inner(Arc::new(children)) }
    }

    pub(super) fn first(&self) -> Record<'_, H> {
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
        let left = used(range.start.wrapping_sub(1));
        let right = used(range.end);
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
    let first = range.start;
    let low = children[range.start].low;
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
    children.splice(first..first, filled);
}

/// Inserts a record below some children, which may then be more than `FAN`. `is_last` tells that
/// nothing in the tree follows them.
pub(super) fn insert<O: Order>(
    children: &mut Children<O::Held>,
    spot: Spot,
    is_last: bool,
    new: NewRecord<'_, O::Held>,
) {
    let (at, spot) = spot.step();
    let count = children.len();
    let size = new.size();
    let is_last = is_last && at + 1 == count;
    let child = &mut children[at];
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
            child.len += 1;
            child.used = page.used() as u16;
        }
        // Records that arrive in order, as from a snapshot, leave their pages full.
        Node::Page(page) if is_last && spot.index == page.len() => {
            let mut page = Page::with_room(PAGE_BYTES);
            page.insert(0, new);
            children.reserve_exact(1);
            children.push(Child::of_page(O::rank(page.record(0)), page));
        }
        Node::Page(_) => {
            let mut range = at..at + 1;
            let room = PAGE_BYTES - SPARE_BYTES.max(size / 2);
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
pub(super) fn remove<O: Order>(children: &mut Children<O::Held>, spot: Spot, merges: bool) {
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
pub(super) fn merge_pages<O: Order>(children: &mut Children<O::Held>, at: usize) {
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

/// Returns the height. `last` is the rank of the record before them.
#[cfg(any(test, debug_assertions))]
pub(super) fn check_children<O: Order>(children: &[Child<O::Held>], last: &mut u64) -> usize {
    assert!((1..=FAN).contains(&children.len()), "a node is empty or too wide");
    let heights = children.iter().enumerate().map(|(at, child)| {
        let first = O::rank(child.first());
        assert!(at == 0 || (*last..=first).contains(&child.low), "a child has a wrong bound");
        let (len, height) = match &child.node {
            Node::Inner(below) => {
                (below.iter().map(|child| child.len).sum(), 1 + check_children::<O>(below, last))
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
