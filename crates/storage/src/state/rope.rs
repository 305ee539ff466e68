//! A persistent tree of packed leaves, for lists and streams.
//!
//! Each branch has the totals of the elements below it: their number, sizes and digest. A change
//! updates one leaf and the totals on its path, so it costs O(log n) wherever it is. Removing a
//! range does not read the leaves within it.
//!
//! A clone shares every node, and a change copies only the nodes on its path.
//!
//! Invariants: only the root may be empty, and all leaves have the same depth. Neighbours that have
//! become small are merged. The shape depends on the history, but only the allocated size depends
//! on the shape.

use super::allocation::{self, block_bytes};
use super::compaction::Effort;
use super::lazy_free::IncrementalFree;
use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

/// The most bytes of a packed leaf.
pub(super) const LEAF_BYTES: usize = 4 * 1024;
/// The most elements of a leaf. A search within a leaf visits them all.
pub(super) const LEAF_ITEMS: usize = 256;
/// A longer element is not packed. It is a leaf of its own, which a change or a reply does not
/// copy.
pub(super) const MAX_PACKED_BYTES: usize = LEAF_BYTES / 2;
/// The most branches of an inner node.
const FAN: usize = 16;

/// Whether two leaves with this many elements and bytes together should become one.
pub(super) fn is_small(len: usize, bytes: usize) -> bool {
    len <= LEAF_ITEMS * 3 / 4 && bytes <= LEAF_BYTES * 3 / 4
}

/// Replaces a part of a leaf's bytes. The capacity stays in the size class of the length.
pub(super) fn splice(bytes: &mut Vec<u8>, old: Range<usize>, new: &[u8]) {
    let old_len = bytes.len();
    let new_len = bytes.len() - old.len() + new.len();
    if bytes.capacity() == block_bytes(new_len) {
        bytes.resize(old_len.max(new_len), 0);
        bytes.copy_within(old.end..old_len, old.start + new.len());
        bytes[old.start..][..new.len()].copy_from_slice(new);
        bytes.truncate(new_len);
    } else {
        let mut moved = Vec::with_capacity(block_bytes(new_len));
        for part in [&bytes[..old.start], new, &bytes[old.end..]] {
            moved.extend_from_slice(part);
        }
        *bytes = moved;
    }
}

/// What a run of elements contributes to a digest. The default is that of no elements.
pub(super) trait Digest: Copy + Debug + Default + PartialEq + Send + Sync {
    /// The digest of this run followed by another.
    fn then(self, next: Self) -> Self;
}

/// The totals of a run of elements.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Totals<D> {
    pub(super) len: usize,
    pub(super) weight: u64,
    pub(super) allocated_bytes: u64,
    pub(super) digest: D,
}

/// A run of elements. The default is empty.
pub(super) trait Leaf: Clone + Debug + Default + Send + Sync + 'static {
    type Digest: Digest;
    /// A view of an element.
    type Item<'a>;
    type Items<'a>: Iterator<Item = Self::Item<'a>>;

    /// This must not visit the elements.
    fn totals(&self) -> Totals<Self::Digest>;
    fn items_from(&self, index: usize) -> Self::Items<'_>;
    /// Removes the elements at these indexes. There must be at least one.
    fn remove(&mut self, range: Range<usize>);
    /// Whether the next leaf should be appended to this one.
    fn can_absorb(&self, next: &Self) -> bool;
    fn absorb(&mut self, next: &Self);
    /// Moves its content to a new allocation (`compaction`).
    fn relocate(&mut self, effort: &mut Effort);
    /// Recomputes the totals from the elements.
    #[cfg(debug_assertions)]
    fn check_invariants(&self);
}

#[derive(Clone, Debug)]
enum Node<L: Leaf> {
    Leaf(L),
    Inner(Totals<L::Digest>, Vec<Branch<L>>),
}

#[derive(Clone, Debug)]
struct Branch<L: Leaf> {
    totals: Totals<L::Digest>,
    node: Arc<Node<L>>,
}

impl<L: Leaf> Branch<L> {
    fn new(node: Node<L>) -> Branch<L> {
        Branch { totals: node.totals(), node: Arc::new(node) }
    }

    fn change<R>(&mut self, change: impl FnOnce(&mut Node<L>) -> R) -> R {
        let result = change(Arc::make_mut(&mut self.node));
        self.totals = self.node.totals();
        result
    }
}

fn totals_of<L: Leaf>(branches: &[Branch<L>]) -> Totals<L::Digest> {
    let branch_bytes = allocation::of_arc::<Node<L>>() + size_of::<Branch<L>>() as u64;
    branches.iter().fold(Totals::default(), |all: Totals<L::Digest>, Branch { totals, .. }| Totals {
        len: all.len + totals.len,
        weight: all.weight + totals.weight,
        allocated_bytes: all.allocated_bytes + totals.allocated_bytes + branch_bytes,
        digest: all.digest.then(totals.digest),
    })
}

/// The branch of the element at this index, and its index in there. The end is in the last branch.
fn place<L: Leaf>(branches: &[Branch<L>], mut index: usize) -> (usize, usize) {
    let mut at = 0;
    while at + 1 < branches.len() && index >= branches[at].totals.len {
        index -= branches[at].totals.len;
        at += 1;
    }
    (at, index)
}

/// Merges these branches with their neighbours where both are small.
fn merge_around<L: Leaf>(branches: &mut Vec<Branch<L>>, changed: Range<usize>) {
    for right in (changed.start.max(1)..(changed.end + 1).min(branches.len())).rev() {
        let is_small = match (&*branches[right - 1].node, &*branches[right].node) {
            (Node::Leaf(leaf), Node::Leaf(next)) => leaf.can_absorb(next),
            (Node::Inner(_, own), Node::Inner(_, more)) => own.len() + more.len() <= FAN * 3 / 4,
            _ => unreachable!("siblings have the same height"),
        };
        if is_small {
            let next = branches.remove(right).node;
            branches[right - 1].change(|node| node.absorb(&next));
        }
    }
}

impl<L: Leaf> Default for Node<L> {
    fn default() -> Self {
        Node::Leaf(L::default())
    }
}

impl<L: Leaf> Node<L> {
    fn inner(branches: Vec<Branch<L>>) -> Node<L> {
        Node::Inner(totals_of(&branches), branches)
    }

    fn totals(&self) -> Totals<L::Digest> {
        match self {
            Node::Leaf(leaf) => leaf.totals(),
            Node::Inner(totals, _) => *totals,
        }
    }

    fn absorb(&mut self, next: &Node<L>) {
        match (self, next) {
            (Node::Leaf(leaf), Node::Leaf(next)) => leaf.absorb(next),
            (Node::Inner(totals, branches), Node::Inner(_, more)) => {
                branches.extend_from_slice(more);
                *totals = totals_of(branches);
            }
            _ => unreachable!("siblings have the same height"),
        }
    }

    /// See [`Rope::edit`]. Returns the new nodes that follow this one.
    fn edit(&mut self, index: usize, change: impl FnOnce(&mut L, usize) -> Vec<L>) -> Vec<Branch<L>> {
        let (totals, branches) = match self {
            Node::Leaf(leaf) => {
                return change(leaf, index).into_iter().map(Node::Leaf).map(Branch::new).collect();
            }
            Node::Inner(totals, branches) => (totals, branches),
        };
        let (at, index) = place(branches, index);
        let len_before = branches[at].totals.len;
        let new = branches[at].change(|node| node.edit(index, change));
        if !new.is_empty() || branches[at].totals.len < len_before {
            let changed = at..at + 1 + new.len();
            branches.reserve_exact(new.len());
            branches.splice(at + 1..at + 1, new);
            branches.retain(|branch| branch.totals.len > 0);
            merge_around(branches, changed);
        }
        let mut following = Vec::new();
        if branches.len() > FAN {
            following.push(Branch::new(Node::inner(branches.split_off(branches.len() / 2))));
            branches.shrink_to_fit();
        }
        *totals = totals_of(branches);
        following
    }

    /// Removes some of its elements, but not all.
    fn remove(&mut self, range: Range<usize>) {
        let (totals, branches) = match self {
            Node::Leaf(leaf) => return leaf.remove(range),
            Node::Inner(totals, branches) => (totals, branches),
        };
        let first = place(branches, range.start).0;
        let mut end = 0;
        branches.retain_mut(|branch| {
            let start = end;
            let len = branch.totals.len;
            end += len;
            let within = range.start.clamp(start, end) - start..range.end.clamp(start, end) - start;
            if !within.is_empty() && within.len() < len {
                branch.change(|node| node.remove(within.clone()));
            }
            within.len() < len
        });
        merge_around(branches, first..first + 1);
        *totals = totals_of(branches);
    }

    /// Moves the leaf that begins at this index and the nodes that begin with it, unless they are
    /// shared.
    fn relocate(&mut self, index: usize, effort: &mut Effort) {
        let branches = match self {
            Node::Leaf(leaf) => return leaf.relocate(effort),
            Node::Inner(_, branches) => branches,
        };
        if index == 0 {
            effort.relocate_vec(branches);
        }
        let (at, index) = place(branches, index);
        if let Some(node) = effort.relocated(&mut branches[at].node, index) {
            node.relocate(index, effort);
        }
    }

    /// Returns the height.
    #[cfg(debug_assertions)]
    fn check_invariants(&self) -> usize {
        match self {
            Node::Leaf(leaf) => {
                leaf.check_invariants();
                0
            }
            Node::Inner(totals, branches) => {
                assert!(branches.len() <= FAN && *totals == totals_of(branches), "a node has wrong totals");
                let is_right =
                    |branch: &Branch<L>| branch.totals.len > 0 && branch.totals == branch.node.totals();
                assert!(branches.iter().all(is_right), "a branch is empty or has wrong totals");
                let heights: Vec<usize> =
                    branches.iter().map(|branch| branch.node.check_invariants()).collect();
                assert!(heights.iter().all(|height| *height == heights[0]), "leaves have different depths");
                heights[0] + 1
            }
        }
    }
}

/// A sequence of elements in packed leaves.
#[derive(Clone, Debug)]
pub(super) struct Rope<L: Leaf>(Node<L>);

impl<L: Leaf> Default for Rope<L> {
    fn default() -> Self {
        Rope(Node::Leaf(L::default()))
    }
}

impl<L: Leaf> Rope<L> {
    pub(super) fn of_leaf(leaf: L) -> Rope<L> {
        Rope(Node::Leaf(leaf))
    }

    /// The leaf, if it has only one.
    pub(super) fn only_leaf(&self) -> Option<&L> {
        if let Node::Leaf(leaf) = &self.0 { Some(leaf) } else { None }
    }

    pub(super) fn totals(&self) -> Totals<L::Digest> {
        self.0.totals()
    }

    pub(super) fn len(&self) -> usize {
        self.totals().len
    }

    /// Changes the leaf of the element at this index, or the last leaf if the index is the length.
    /// `change` gets the index within the leaf, and returns up to two new leaves that follow it.
    ///
    /// # Panics
    /// If the index is beyond the end.
    pub(super) fn edit(&mut self, index: usize, change: impl FnOnce(&mut L, usize) -> Vec<L>) {
        assert!(index <= self.len(), "{index} is beyond the end of {} elements", self.len());
        let mut branches = self.0.edit(index, change);
        if !branches.is_empty() {
            let first = Branch::new(std::mem::take(self).0);
            branches.splice(..0, Some(first).filter(|first| first.totals.len > 0));
            self.0 = Node::inner(branches);
        }
        self.lower();
    }

    /// Removes the elements at these indexes.
    ///
    /// # Panics
    /// If the range goes beyond the end.
    pub(super) fn remove(&mut self, range: Range<usize>) {
        assert!(range.end <= self.len(), "{range:?} goes beyond the end of {} elements", self.len());
        if range.len() == self.len() {
            *self = Rope::default();
        } else if !range.is_empty() {
            self.0.remove(range);
            self.lower();
        }
    }

    /// Removes levels with a single branch.
    fn lower(&mut self) {
        while let Node::Inner(_, branches) = &mut self.0
            && branches.len() <= 1
        {
            *self = branches.pop().map(|only| Rope(Arc::unwrap_or_clone(only.node))).unwrap_or_default();
        }
    }

    /// The first leaf for which `before` does not hold, or else the last one, with the index of its
    /// first element. `before` gets the totals of a run and the index of its first element.
    pub(super) fn find(&self, before: impl Fn(&Totals<L::Digest>, usize) -> bool) -> (&L, usize) {
        let mut node = &self.0;
        let mut start = 0;
        loop {
            let branches = match node {
                Node::Leaf(leaf) => return (leaf, start),
                Node::Inner(_, branches) => branches,
            };
            let mut at = 0;
            while at + 1 < branches.len() && before(&branches[at].totals, start) {
                start += branches[at].totals.len;
                at += 1;
            }
            node = &branches[at].node;
        }
    }

    fn leaf_of(&self, index: usize) -> (&L, usize) {
        self.find(|totals, start| start + totals.len <= index)
    }

    /// The elements at these indexes. Indexes beyond the end are left out.
    pub(super) fn range(&self, range: Range<usize>) -> Iter<'_, L> {
        let left = range.start..range.end.min(self.len());
        Iter { rope: self, left, front: None, back: Vec::new(), batch: 4 }
    }

    /// Moves leaves to new allocations, from the one with this index on (`compaction`). Returns the
    /// index at which to continue, if there is one.
    pub(super) fn relocate(&mut self, mut index: usize, effort: &mut Effort) -> Option<usize> {
        while index < self.len() {
            if !effort.remains() {
                return Some(index);
            }
            let (leaf, start) = self.leaf_of(index);
            index = start + leaf.totals().len;
            effort.spend_on_record();
            self.0.relocate(start, effort);
        }
        None
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Box<dyn IncrementalFree> {
        Box::new(Nodes(vec![self.0]))
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) {
        self.0.check_invariants();
    }
}

/// Iterates over elements of a [`Rope`].
pub(super) struct Iter<'a, L: Leaf> {
    rope: &'a Rope<L>,
    left: Range<usize>,
    front: Option<L::Items<'a>>,
    /// The last elements that are left. A leaf can only be read forward, so they are read in
    /// batches.
    back: Vec<L::Item<'a>>,
    /// The size of the next batch. It grows, so that both short and long reads are cheap.
    batch: usize,
}

impl<'a, L: Leaf> Iterator for Iter<'a, L> {
    type Item = L::Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<L::Item<'a>> {
        let index = self.left.next()?;
        self.front.as_mut().and_then(Iterator::next).or_else(|| {
            let (leaf, start) = self.rope.leaf_of(index);
            self.front.insert(leaf.items_from(index - start)).next()
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.left.size_hint()
    }
}

impl<'a, L: Leaf> DoubleEndedIterator for Iter<'a, L> {
    fn next_back(&mut self) -> Option<L::Item<'a>> {
        let index = self.left.next_back()?;
        if self.back.is_empty() {
            let (leaf, start) = self.rope.leaf_of(index);
            let from = (index + 1).saturating_sub(self.batch).max(start).max(self.left.start);
            self.back.extend(leaf.items_from(from - start).take(index + 1 - from));
            self.batch = (4 * self.batch).min(LEAF_ITEMS);
        }
        self.back.pop()
    }
}

impl<L: Leaf> ExactSizeIterator for Iter<'_, L> {}

/// Nodes that no rope needs, to be freed a few at a time.
struct Nodes<L: Leaf>(Vec<Node<L>>);

impl<L: Leaf> IncrementalFree for Nodes<L> {
    /// One step is an element or a branch. Nodes shared with another rope are kept.
    fn free(&mut self, steps: &mut usize) -> bool {
        while *steps > 0 {
            match self.0.pop() {
                None => break,
                Some(Node::Leaf(leaf)) => *steps = steps.saturating_sub(leaf.totals().len),
                Some(Node::Inner(_, branches)) => {
                    *steps = steps.saturating_sub(branches.len());
                    self.0.extend(branches.into_iter().filter_map(|branch| Arc::into_inner(branch.node)));
                }
            }
        }
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seeded::Random;
    use std::cell::Cell;

    thread_local! {
        /// The number of digests that were combined, and of leaves that were copied.
        static WORK: Cell<usize> = const { Cell::new(0) };
    }

    impl Digest for u64 {
        fn then(self, next: u64) -> u64 {
            WORK.set(WORK.get() + 1);
            self + next
        }
    }

    /// A leaf of up to four numbers, for tall trees.
    #[derive(Debug, Default)]
    struct Numbers(Vec<u64>);

    impl Clone for Numbers {
        fn clone(&self) -> Numbers {
            WORK.set(WORK.get() + 1);
            Numbers(self.0.clone())
        }
    }

    impl Leaf for Numbers {
        type Digest = u64;
        type Item<'a> = &'a u64;
        type Items<'a> = std::slice::Iter<'a, u64>;

        fn totals(&self) -> Totals<u64> {
            Totals { len: self.0.len(), digest: self.0.iter().sum(), ..Totals::default() }
        }

        fn items_from(&self, index: usize) -> Self::Items<'_> {
            self.0[index..].iter()
        }

        fn remove(&mut self, range: Range<usize>) {
            self.0.drain(range);
        }

        fn relocate(&mut self, _: &mut Effort) {}

        fn can_absorb(&self, next: &Numbers) -> bool {
            self.0.len() + next.0.len() <= 3
        }

        fn absorb(&mut self, next: &Numbers) {
            self.0.extend(&next.0);
        }

        #[cfg(debug_assertions)]
        fn check_invariants(&self) {
            assert!(self.0.len() <= 4);
        }
    }

    fn insert(rope: &mut Rope<Numbers>, index: usize, number: u64) {
        rope.edit(index, |leaf, index| {
            leaf.0.insert(index, number);
            if leaf.0.len() > 4 { vec![Numbers(leaf.0.split_off(2))] } else { Vec::new() }
        });
    }

    #[test]
    fn a_rope_matches_a_vector() {
        let mut rng = Random::new(3);
        let mut rope = Rope::default();
        let mut model = Vec::new();
        for step in 0..12_000 {
            let at = [0, model.len(), rng.index(model.len() + 1)][rng.index(3)];
            if rng.index(100) < if step % 4_000 < 3_000 { 97 } else { 30 } {
                insert(&mut rope, at, step);
                model.insert(at, step);
            } else if at < model.len() && step % 2 == 0 {
                rope.edit(at, |leaf, at| leaf.0.drain(at..=at).filter_map(|_| None).collect());
                model.remove(at);
            } else {
                let range = at..model.len().min(at + rng.index(if step % 51 == 0 { 900 } else { 9 }));
                rope.remove(range.clone());
                model.drain(range);
            }
            if step % 97 == 0 {
                #[cfg(debug_assertions)]
                rope.check_invariants();
                assert_eq!((rope.len(), rope.totals().digest), (model.len(), model.iter().sum()));
                let at = at.min(model.len());
                assert!(rope.range(at..usize::MAX).eq(&model[at..]));
                assert!(rope.range(0..at).rev().eq(model[..at].iter().rev()));
            }
        }
    }

    #[test]
    fn a_change_of_a_shared_rope_costs_less_than_twice_as_much_at_100_times_the_size() {
        let work = |len: usize| {
            let mut original = Rope::default();
            for number in 0..len {
                insert(&mut original, number, 1);
            }
            let mut rope = original.clone();
            WORK.set(0);
            for index in [0, len / 3, len - 1] {
                insert(&mut rope, index, 7);
                rope.remove(index..index + 1);
            }
            rope.remove(5..len - 5);
            assert_eq!((rope.totals().digest, original.totals().digest), (10, len as u64));
            WORK.get()
        };
        let small = work(2_000);
        let large = work(200_000);
        assert!(large < 2 * small, "{small} and {large} steps");
    }
}
