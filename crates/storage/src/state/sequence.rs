//! A persistent, indexable sequence. The chunks of long strings and the pending entries of
//! streams are built on it.
//!
//! It is a tree whose leaves hold runs of elements and whose inner nodes count the elements below
//! them. Access, insertion and removal by index, and binary search in a sorted sequence, cost O(log
//! n).
//!
//! A clone shares every node (`Arc`), and a change copies only the nodes on its path. A frozen slot
//! and the current one therefore differ by a few nodes, however large the collection is. No write
//! copies more than `LEAF_ITEMS` elements and a few times `FAN` pointers.
//!
//! Invariants: only the root may be empty. A branch's count is the number of elements below it. A
//! small node is merged with a sibling if both fit into one, so removals do not leave many tiny
//! nodes. The shape depends on the history, but no result depends on the shape.

use std::ops::Range;
use std::sync::Arc;

/// Elements of a full leaf.
const LEAF_ITEMS: usize = 64;
/// Branches of a full inner node.
const FAN: usize = 32;

#[derive(Clone, Debug)]
enum Node<T: Clone> {
    Leaf(Vec<T>),
    Inner(Vec<Branch<T>>),
}

#[derive(Clone, Debug)]
struct Branch<T: Clone> {
    count: usize,
    node: Arc<Node<T>>,
}

/// A persistent sequence.
#[derive(Clone, Debug)]
pub struct Sequence<T: Clone> {
    root: Node<T>,
    len: usize,
}

impl<T: Clone> Default for Sequence<T> {
    fn default() -> Self {
        Sequence { root: Node::Leaf(Vec::new()), len: 0 }
    }
}

impl<T: Clone + PartialEq> PartialEq for Sequence<T> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<T: Clone + Eq> Eq for Sequence<T> {}

impl<T: Clone> Node<T> {
    fn count(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Inner(branches) => branches.iter().map(|branch| branch.count).sum(),
        }
    }

    /// The number of elements or branches in this node, and its capacity.
    fn width(&self) -> (usize, usize) {
        match self {
            Node::Leaf(items) => (items.len(), LEAF_ITEMS),
            Node::Inner(branches) => (branches.len(), FAN),
        }
    }

    /// The first element below this node; `None` only in an empty sequence.
    fn first(&self) -> Option<&T> {
        match self {
            Node::Leaf(items) => items.first(),
            Node::Inner(branches) => branches.first()?.node.first(),
        }
    }

    /// Inserts before this index. If the node splits, returns its new right sibling.
    fn insert(&mut self, index: usize, value: T) -> Option<Node<T>> {
        match self {
            Node::Leaf(items) => {
                if items.len() == items.capacity() {
                    items.reserve_exact(2.max(items.len() / 4));
                }
                items.insert(index, value);
                split_if_full(items, index, LEAF_ITEMS).map(Node::Leaf)
            }
            Node::Inner(branches) => {
                let (at, index) = place(branches, index, true);
                let branch = &mut branches[at];
                branch.count += 1;
                let right = Arc::make_mut(&mut branch.node).insert(index, value)?;
                let count = right.count();
                branch.count -= count;
                branches.insert(at + 1, Branch { count, node: Arc::new(right) });
                split_if_full(branches, at + 1, FAN).map(Node::Inner)
            }
        }
    }

    fn remove(&mut self, index: usize) -> T {
        match self {
            Node::Leaf(items) => {
                let value = items.remove(index);
                if items.len() < items.capacity() / 2 {
                    items.shrink_to(items.len() + items.len() / 4);
                }
                value
            }
            Node::Inner(branches) => {
                let (at, index) = place(branches, index, false);
                let branch = &mut branches[at];
                branch.count -= 1;
                let value = Arc::make_mut(&mut branch.node).remove(index);
                if branch.count == 0 {
                    branches.remove(at);
                } else {
                    join_if_small(branches, at);
                }
                value
            }
        }
    }

    fn get_mut(&mut self, index: usize) -> &mut T {
        match self {
            Node::Leaf(items) => &mut items[index],
            Node::Inner(branches) => {
                let (at, index) = place(branches, index, false);
                Arc::make_mut(&mut branches[at].node).get_mut(index)
            }
        }
    }

    /// Appends the content of another node of the same height.
    fn absorb(&mut self, other: Node<T>) {
        match (self, other) {
            (Node::Leaf(items), Node::Leaf(more)) => items.extend(more),
            (Node::Inner(branches), Node::Inner(more)) => branches.extend(more),
            _ => unreachable!("siblings have the same height"),
        }
    }

    /// Removes the elements at these ascending indexes, where this node starts at index `start`. At
    /// least one element must remain.
    fn remove_all(&mut self, indices: &[usize], mut start: usize) {
        match self {
            Node::Leaf(items) => {
                let mut at = start;
                let mut next = indices.iter().peekable();
                items.retain(|_| {
                    at += 1;
                    next.next_if(|index| **index == at - 1).is_none()
                });
            }
            Node::Inner(branches) => {
                let mut rest = indices;
                branches.retain_mut(|branch| {
                    let from = start;
                    let count = branch.count;
                    start += count;
                    let (here, behind) = rest.split_at(rest.partition_point(|index| *index < start));
                    rest = behind;
                    if !here.is_empty() && here.len() < count {
                        branch.count -= here.len();
                        Arc::make_mut(&mut branch.node).remove_all(here, from);
                    }
                    here.len() < count
                });
                let mut at = 0;
                while at < branches.len() {
                    let before = branches.len();
                    join_if_small(branches, at);
                    at += usize::from(branches.len() == before);
                }
            }
        }
    }
}

/// The branch of the element at this index, and the element's index in there. With `before`, the
/// end of a branch is allowed too, to insert there.
fn place<T: Clone>(branches: &[Branch<T>], mut index: usize, before: bool) -> (usize, usize) {
    for (at, branch) in branches.iter().enumerate() {
        if index < branch.count || before && index == branch.count {
            return (at, index);
        }
        index -= branch.count;
    }
    unreachable!("the index is within the sequence")
}

/// Splits a node that has exceeded its capacity after an insertion at `index`. If the insertion was
/// at an end, the other half stays full, so a sequence that only grows there wastes no space.
fn split_if_full<U>(items: &mut Vec<U>, index: usize, capacity: usize) -> Option<Vec<U>> {
    if items.len() <= capacity {
        return None;
    }
    let at = if index + 1 == items.len() {
        capacity
    } else if index == 0 {
        1
    } else {
        items.len() / 2
    };
    let right = items.split_off(at);
    items.shrink_to(at);
    Some(right)
}

/// Merges the branch with a sibling if it is less than a quarter full, and the two fill at most
/// three quarters of one node.
fn join_if_small<T: Clone>(branches: &mut Vec<Branch<T>>, at: usize) {
    let (width, capacity) = branches[at].node.width();
    if width >= capacity / 4 {
        return;
    }
    let fits = |other: usize| {
        branches.get(other).is_some_and(|b| b.node.width().0 + width <= capacity - capacity / 4)
    };
    let left = if fits(at + 1) {
        at
    } else if at > 0 && fits(at - 1) {
        at - 1
    } else {
        return;
    };
    let right = branches.remove(left + 1);
    branches[left].count += right.count;
    Arc::make_mut(&mut branches[left].node).absorb(Arc::unwrap_or_clone(right.node));
}

impl<T: Clone> Sequence<T> {
    /// The number of elements.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The element at this index.
    pub fn get(&self, index: usize) -> Option<&T> {
        let (items, start) = self.leaf_of(index)?;
        items.get(index - start)
    }

    /// The element at this index, to be changed. It must keep its place in a sorted sequence.
    ///
    /// # Panics
    /// If there is no such element.
    pub fn get_mut(&mut self, index: usize) -> &mut T {
        assert!(index < self.len, "there is no element {index} of {}", self.len);
        self.root.get_mut(index)
    }

    /// The element at this index, unless a clone of the sequence shares it.
    pub(super) fn get_unshared(&mut self, mut index: usize) -> Option<&mut T> {
        let mut node = (index < self.len).then_some(&mut self.root)?;
        loop {
            match node {
                Node::Leaf(items) => return items.get_mut(index),
                Node::Inner(branches) => {
                    let at;
                    (at, index) = place(branches, index, false);
                    node = Arc::get_mut(&mut branches[at].node)?;
                }
            }
        }
    }

    /// Inserts before this index; at the end if the index is the length.
    ///
    /// # Panics
    /// If the index is beyond the end.
    pub fn insert(&mut self, index: usize, value: T) {
        assert!(index <= self.len, "{index} is beyond the end of {} elements", self.len);
        self.len += 1;
        if let Some(right) = self.root.insert(index, value) {
            let left = std::mem::replace(&mut self.root, Node::Inner(Vec::with_capacity(2)));
            let Node::Inner(branches) = &mut self.root else { unreachable!("the root was just replaced") };
            for node in [left, right] {
                branches.push(Branch { count: node.count(), node: Arc::new(node) });
            }
        }
    }

    /// Appends an element.
    pub fn push(&mut self, value: T) {
        self.insert(self.len, value);
    }

    /// Removes the element at this index.
    ///
    /// # Panics
    /// If there is no such element.
    pub fn remove(&mut self, index: usize) -> T {
        assert!(index < self.len, "there is no element {index} of {}", self.len);
        self.len -= 1;
        let value = self.root.remove(index);
        self.lower();
        value
    }

    /// Removes levels with a single branch.
    fn lower(&mut self) {
        while let Node::Inner(branches) = &mut self.root {
            match &mut branches[..] {
                [] => self.root = Node::Leaf(Vec::new()),
                [_] => {
                    let only = branches.pop().expect("there is one");
                    self.root = Arc::unwrap_or_clone(only.node);
                }
                _ => break,
            }
        }
    }

    /// Removes the elements at these ascending indexes. It visits each node on the way once.
    ///
    /// # Panics
    /// If one is beyond the end.
    pub fn remove_all(&mut self, indices: &[usize]) {
        let Some(last) = indices.last() else { return };
        assert!(*last < self.len, "there is no element {last} of {}", self.len);
        if indices.len() == self.len {
            *self = Sequence::default();
            return;
        }
        self.len -= indices.len();
        self.root.remove_all(indices, 0);
        self.lower();
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Nodes<T> {
        Nodes(vec![self.root])
    }

    /// The number of elements for which `before` holds. They must come first in the sequence.
    pub fn partition_point(&self, before: impl Fn(&T) -> bool) -> usize {
        let mut node = &self.root;
        let mut passed = 0;
        loop {
            match node {
                Node::Leaf(items) => return passed + items.partition_point(&before),
                Node::Inner(branches) => {
                    let starts_before = |branch: &Branch<T>| branch.node.first().is_some_and(&before);
                    let at = branches.partition_point(starts_before).saturating_sub(1);
                    passed += branches[..at].iter().map(|branch| branch.count).sum::<usize>();
                    node = &branches[at].node;
                }
            }
        }
    }

    /// The leaf of the element at this index, and the index of the leaf's first element.
    fn leaf_of(&self, index: usize) -> Option<(&[T], usize)> {
        if index >= self.len {
            return None;
        }
        let mut node = &self.root;
        let mut within = index;
        loop {
            match node {
                Node::Leaf(items) => return Some((items, index - within)),
                Node::Inner(branches) => {
                    let (at, rest) = place(branches, within, false);
                    node = &branches[at].node;
                    within = rest;
                }
            }
        }
    }

    /// All elements, in order.
    pub fn iter(&self) -> Iter<'_, T> {
        self.range(0..self.len)
    }

    /// The elements at these indexes, in order, or with `rev` from the end. Indexes beyond the end
    /// are left out.
    pub fn range(&self, range: Range<usize>) -> Iter<'_, T> {
        let end = range.end.min(self.len);
        Iter { sequence: self, next: range.start.min(end), end, front: (&[], 0), back: (&[], 0) }
    }
}

impl<T: Clone> FromIterator<T> for Sequence<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let mut sequence = Sequence::default();
        for item in items {
            sequence.push(item);
        }
        sequence
    }
}

/// Iterates over elements of a [`Sequence`]. It keeps a leaf for each end, so that a step costs as
/// much as in a slice.
#[derive(Clone, Debug)]
pub struct Iter<'a, T: Clone> {
    sequence: &'a Sequence<T>,
    next: usize,
    end: usize,
    front: PlacedLeaf<'a, T>,
    back: PlacedLeaf<'a, T>,
}

/// The items of a leaf, and the index of its first one in the sequence.
type PlacedLeaf<'a, T> = (&'a [T], usize);

fn within<T>((items, start): PlacedLeaf<'_, T>, index: usize) -> Option<&T> {
    items.get(index.checked_sub(start)?)
}

impl<'a, T: Clone> Iterator for Iter<'a, T> {
    type Item = &'a T;

    fn next(&mut self) -> Option<&'a T> {
        if self.next >= self.end {
            return None;
        }
        if within(self.front, self.next).is_none() {
            self.front = self.sequence.leaf_of(self.next)?;
        }
        self.next += 1;
        within(self.front, self.next - 1)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let left = self.end - self.next.min(self.end);
        (left, Some(left))
    }
}

impl<'a, T: Clone> DoubleEndedIterator for Iter<'a, T> {
    fn next_back(&mut self) -> Option<&'a T> {
        if self.next >= self.end {
            return None;
        }
        if within(self.back, self.end - 1).is_none() {
            self.back = self.sequence.leaf_of(self.end - 1)?;
        }
        self.end -= 1;
        within(self.back, self.end)
    }
}

impl<T: Clone> ExactSizeIterator for Iter<'_, T> {}

/// Nodes that no sequence needs, to be freed a few at a time.
pub(super) struct Nodes<T: Clone>(Vec<Node<T>>);

impl<T: Clone> Nodes<T> {
    /// Frees nodes until `steps` reaches 0, at one step per element or branch. Nodes shared with
    /// another sequence are kept. Returns whether the queue is empty.
    pub(super) fn free(&mut self, steps: &mut usize) -> bool {
        while *steps > 0 {
            let Some(node) = self.0.pop() else { return true };
            *steps = steps.saturating_sub(node.width().0.max(1));
            if let Node::Inner(branches) = node {
                self.0.extend(branches.into_iter().filter_map(|branch| Arc::into_inner(branch.node)));
            }
        }
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seeded::Random;

    fn check(sequence: &Sequence<u32>, model: &[u32]) {
        assert_eq!(sequence.len(), model.len());
        assert!(sequence.iter().eq(model.iter()));
        assert!(sequence.iter().rev().eq(model.iter().rev()));
        check_node(&sequence.root, true);
        assert_eq!(sequence.root.count(), model.len());
    }

    /// Checks the invariants, and returns the height.
    fn check_node(node: &Node<u32>, is_root: bool) -> usize {
        let (width, capacity) = node.width();
        assert!(width <= capacity && (is_root || width > 0));
        let Node::Inner(branches) = node else { return 0 };
        let heights: Vec<usize> = branches.iter().map(|branch| check_node(&branch.node, false)).collect();
        assert!(heights.windows(2).all(|pair| pair[0] == pair[1]));
        assert!(branches.iter().all(|branch| branch.count == branch.node.count()));
        heights[0] + 1
    }

    #[test]
    fn sequence_matches_a_vector() {
        for (seed, bias) in [(1, 60), (2, 50), (3, 40), (4, 90)] {
            let mut rng = Random::new(seed);
            let mut sequence = Sequence::default();
            let mut model = Vec::new();
            for step in 0..6000 {
                // Waves of growing and shrinking, at random places and at the ends.
                let bias = if (step / 1500) % 2 == 0 { bias } else { 100 - bias };
                if model.is_empty() || rng.index(100) < bias {
                    let at = match rng.index(4) {
                        0 => 0,
                        1 => model.len(),
                        _ => rng.index(model.len() + 1),
                    };
                    sequence.insert(at, step);
                    model.insert(at, step);
                } else {
                    let at = rng.index(model.len());
                    assert_eq!(sequence.remove(at), model.remove(at));
                }
                if !model.is_empty() {
                    let at = rng.index(model.len());
                    assert_eq!(sequence.get(at), Some(&model[at]));
                    *sequence.get_mut(at) += 1;
                    model[at] += 1;
                }
                if step % 499 == 0 {
                    check(&sequence, &model);
                }
            }
            check(&sequence, &model);
            let from = model.len() / 3;
            let to = model.len() / 2;
            assert!(sequence.range(from..to).eq(model[from..to].iter()));
            assert!(sequence.range(from..usize::MAX).rev().eq(model[from..].iter().rev()));
            while !model.is_empty() {
                let at = rng.index(model.len());
                assert_eq!(sequence.remove(at), model.remove(at));
            }
            check(&sequence, &model);
        }
    }

    #[test]
    fn a_sorted_sequence_finds_places() {
        let mut sequence = Sequence::default();
        let mut rng = Random::new(9);
        let mut model: Vec<u32> = (0..5000).map(|_| rng.index(100_000) as u32).collect();
        for number in &model {
            sequence.insert(sequence.partition_point(|other| other < number), *number);
        }
        model.sort_unstable();
        check(&sequence, &model);
        for probe in (0..100_000).step_by(37) {
            let expected = model.partition_point(|&number| number < probe);
            assert_eq!(sequence.partition_point(|&number| number < probe), expected);
        }
    }

    #[test]
    fn growth_at_the_ends_fills_the_leaves_and_stays_flat() {
        let back: Sequence<u32> = (0..100_000).collect();
        assert_eq!(check_node(&back.root, true), 3);
        let mut front = Sequence::default();
        for number in (0..100_000).rev() {
            front.insert(0, number);
        }
        assert_eq!(check_node(&front.root, true), 3);
        assert!(front == back);
    }

    #[test]
    fn a_change_of_a_copy_leaves_the_original_and_nearly_all_nodes_alone() {
        fn leaves(node: &Node<u32>, into: &mut Vec<*const u32>) {
            match node {
                Node::Leaf(items) => into.push(items.as_ptr()),
                Node::Inner(branches) => {
                    for branch in branches {
                        leaves(&branch.node, into);
                    }
                }
            }
        }
        let original: Sequence<u32> = (0..100_000).collect();
        let mut copy = original.clone();
        *copy.get_mut(50_000) = 7;
        copy.remove(70_000);
        check(&original, &(0..100_000).collect::<Vec<_>>());
        let mut before = Vec::new();
        let mut after = Vec::new();
        leaves(&original.root, &mut before);
        leaves(&copy.root, &mut after);
        let kept = after.iter().filter(|leaf| before.contains(leaf)).count();
        assert!(after.len() - kept <= 4, "{} of {} leaves were copied", after.len() - kept, after.len());
    }

    #[test]
    fn bulk_removal_matches_the_model() {
        let mut rng = Random::new(5);
        for (len, share) in [(1, 50), (64, 3), (65, 99), (5_000, 1), (5_000, 30), (5_000, 97), (70_000, 60)] {
            let original: Sequence<u32> = (0..len).collect();
            let mut indices = Vec::new();
            for index in 0..len as usize {
                if rng.index(100) < share {
                    indices.push(index);
                }
            }
            let mut sequence = original.clone();
            sequence.remove_all(&indices);
            let left = |index: &u32| indices.binary_search(&(*index as usize)).is_err();
            check(&sequence, &(0..len).filter(left).collect::<Vec<_>>());
            check(&original, &(0..len).collect::<Vec<_>>());
        }
    }

    #[test]
    fn freeing_is_incremental_and_skips_shared_nodes() {
        let original: Sequence<u32> = (0..100_000).collect();
        let mut changed = original.clone();
        *changed.get_mut(5) = 7;
        let steps_for = |sequence: Sequence<u32>| {
            let mut nodes = sequence.into_nodes();
            let mut rounds = 1;
            while !nodes.free(&mut 100) {
                rounds += 1;
            }
            rounds
        };
        assert!(steps_for(changed) <= 4, "only one path is unshared");
        check(&original, &(0..100_000).collect::<Vec<_>>());
        let rounds = steps_for(original);
        assert!((600..=1_100).contains(&rounds), "{rounds} rounds of 100 steps");
    }
}
