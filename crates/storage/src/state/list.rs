//! A list: elements in insertion order.
//!
//! The digest must depend on the order, so a plain sum is not enough. It is a polynomial in a prime
//! field, the sum of `h(element i) · P^i`, computed for two bases `P` (see [`Fingerprint`]).
//! Pushing, popping and replacing an element cost O(log n). Inserting or removing in the middle,
//! and large trims, recompute the digest from the cached digests of the leaves.
//!
//! An element is encoded like a value: u32 le n, then n bytes.

use super::blob::Blob;
use super::sequence::{Iter, Nodes, Sequence, Summed};
use super::weight;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_128;

/// The Mersenne prime of the field in which fingerprints are computed.
const PRIME: u64 = (1 << 61) - 1;
/// Two bases of no special form. A test checks each with its inverse.
const BASES: [u64; 2] = [0x0F5A_3C96_87B2_D1E5, 0x12C4_9D3B_70E8_A6F7];

fn multiply(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    let folded = (product & u128::from(PRIME)) as u64 + (product >> 61) as u64;
    if folded >= PRIME { folded - PRIME } else { folded }
}

fn add(a: u64, b: u64) -> u64 {
    let sum = a + b;
    if sum >= PRIME { sum - PRIME } else { sum }
}

fn power(mut base: u64, mut exponent: u64) -> u64 {
    let mut result = 1;
    while exponent > 0 {
        if exponent & 1 == 1 {
            result = multiply(result, base);
        }
        base = multiply(base, base);
        exponent >>= 1;
    }
    result
}

/// The polynomial over a list's elements, with two bases in a field of 61 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Fingerprint([u64; 2]);

impl Fingerprint {
    /// The fingerprint of one element at index 0.
    fn of(element: &Blob) -> Fingerprint {
        let hash = xxh3_128(element.as_slice());
        Fingerprint([(hash as u64) % PRIME, ((hash >> 64) as u64) % PRIME])
    }

    fn map(self, each: impl Fn(usize, u64) -> u64) -> Fingerprint {
        Fingerprint([each(0, self.0[0]), each(1, self.0[1])])
    }

    fn plus(self, other: Fingerprint) -> Fingerprint {
        self.map(|at, part| add(part, other.0[at]))
    }

    fn minus(self, other: Fingerprint) -> Fingerprint {
        self.map(|at, part| add(part, PRIME - other.0[at]))
    }

    /// The fingerprint of the same elements, moved `places` toward the end.
    fn shifted(self, places: usize) -> Fingerprint {
        self.map(|at, part| multiply(part, power(BASES[at], places as u64)))
    }

    /// The fingerprint of the same elements, one place closer to the front.
    fn shifted_back(self) -> Fingerprint {
        self.map(|at, part| multiply(part, power(BASES[at], PRIME - 2)))
    }
}

/// The offset of a run, as the powers that shift its fingerprint. Most runs have the same length,
/// so the powers for the last length are cached.
struct RunOffset {
    powers: [u64; 2],
    step: (usize, [u64; 2]),
}

impl Default for RunOffset {
    fn default() -> RunOffset {
        RunOffset { powers: [1, 1], step: (0, [1, 1]) }
    }
}

impl RunOffset {
    fn shift(&self, fingerprint: Fingerprint) -> Fingerprint {
        fingerprint.map(|at, part| multiply(part, self.powers[at]))
    }

    fn pass(&mut self, elements: usize) {
        if self.step.0 != elements {
            self.step = (elements, BASES.map(|base| power(base, elements as u64)));
        }
        self.powers = [0, 1].map(|at| multiply(self.powers[at], self.step.1[at]));
    }
}

/// The sum of a run of elements.
#[derive(Clone, Copy, Debug, Default)]
pub struct Run {
    fingerprint: Fingerprint,
    bytes: u64,
}

impl Summed for Blob {
    type Sum = Run;

    fn sum(run: &[Blob]) -> Run {
        // From the end, each step one place further: Horner's rule.
        run.iter().rev().fold(Run::default(), |sum, element| Run {
            fingerprint: sum.fingerprint.shifted(1).plus(Fingerprint::of(element)),
            bytes: sum.bytes + bytes_of(element),
        })
    }
}

/// Popping one element costs about as much as summing the leaves of this many elements.
const POP_COST_RATIO: usize = 200;

/// One of the two ends of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListEnd {
    /// Where the first element is.
    Front,
    /// Where the last one is.
    Back,
}

/// The content of a list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List {
    sequence: Sequence<Blob>,
    fingerprint: Fingerprint,
    bytes: u64,
}

fn bytes_of(element: &Blob) -> u64 {
    weight::LIST_ELEMENT + element.weight()
}

impl List {
    /// The number of elements.
    pub fn len(&self) -> usize {
        self.sequence.len()
    }

    /// Whether it is empty.
    pub fn is_empty(&self) -> bool {
        self.sequence.is_empty()
    }

    /// A hash of the elements in their order.
    pub(super) fn sum(&self) -> u128 {
        u128::from(self.fingerprint.0[0]) << 64 | u128::from(self.fingerprint.0[1])
    }

    /// The weight of the elements.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The memory that the elements occupy, which is about their weight.
    pub(super) fn allocated_bytes(&self) -> u64 {
        self.bytes
    }

    /// The element at this index.
    pub fn get(&self, index: usize) -> Option<&Blob> {
        self.sequence.get(index)
    }

    /// The elements at these indexes.
    pub fn range(&self, range: Range<usize>) -> Iter<'_, Blob> {
        self.sequence.range(range)
    }

    /// All elements.
    pub fn iter(&self) -> Iter<'_, Blob> {
        self.sequence.iter()
    }

    /// Puts an element at an end.
    pub fn push(&mut self, end: ListEnd, element: Blob) {
        self.bytes += bytes_of(&element);
        let own = Fingerprint::of(&element);
        match end {
            ListEnd::Front => {
                self.fingerprint = self.fingerprint.shifted(1).plus(own);
                self.sequence.insert(0, element);
            }
            ListEnd::Back => {
                self.fingerprint = self.fingerprint.plus(own.shifted(self.len()));
                self.sequence.push(element);
            }
        }
    }

    /// Removes the element at an end.
    pub fn pop(&mut self, end: ListEnd) -> Option<Blob> {
        let last = self.len().checked_sub(1)?;
        let element = self.sequence.remove(if end == ListEnd::Front { 0 } else { last });
        self.bytes -= bytes_of(&element);
        let own = Fingerprint::of(&element);
        self.fingerprint = match end {
            ListEnd::Front => self.fingerprint.minus(own).shifted_back(),
            ListEnd::Back => self.fingerprint.minus(own.shifted(last)),
        };
        Some(element)
    }

    /// Replaces the element at this index.
    ///
    /// # Panics
    /// If there is none.
    pub fn set(&mut self, index: usize, element: Blob) {
        let own = Fingerprint::of(&element);
        self.bytes += bytes_of(&element);
        let old = std::mem::replace(self.sequence.get_mut(index), element);
        self.bytes -= bytes_of(&old);
        let change = own.minus(Fingerprint::of(&old)).shifted(index);
        self.fingerprint = self.fingerprint.plus(change);
        self.sequence.sum_leaf(index);
    }

    /// Inserts an element before this index. Costs a pass over the leaves.
    pub fn insert(&mut self, index: usize, element: Blob) {
        self.sequence.insert(index, element);
        self.sum_up();
    }

    /// Removes the elements at these ascending indexes. Costs a pass over the leaves.
    pub fn remove_all(&mut self, indices: &[usize]) {
        self.sequence.remove_all(indices);
        self.sum_up();
    }

    /// Keeps only the elements at these indexes. A large trim does not read the removed elements.
    pub fn retain(&mut self, range: Range<usize>) {
        if self.len() - range.len() > 64 + self.len() / POP_COST_RATIO {
            self.sequence.keep(range);
            self.sum_up();
            return;
        }
        for _ in range.end..self.len() {
            self.pop(ListEnd::Back);
        }
        for _ in 0..range.start {
            self.pop(ListEnd::Front);
        }
    }

    fn sum_up(&mut self) {
        let (mut all, mut offset) = (Run::default(), RunOffset::default());
        self.sequence.each_sum(|len, run| {
            all.fingerprint = all.fingerprint.plus(offset.shift(run.fingerprint));
            all.bytes += run.bytes;
            offset.pass(len);
        });
        (self.fingerprint, self.bytes) = (all.fingerprint, all.bytes);
    }

    /// Returns the tree nodes for lazy freeing.
    pub(super) fn into_nodes(self) -> Nodes<Blob> {
        self.sequence.into_nodes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blob(number: usize) -> Blob {
        Blob::from(format!("element {} {}", number % 7, "y".repeat(number % 30)).as_bytes())
    }

    fn check(list: &List) {
        let mut copy = List::default();
        list.iter().for_each(|element| copy.push(ListEnd::Back, element.clone()));
        assert_eq!((copy.sum(), copy.bytes()), (list.sum(), list.bytes()));
        assert_eq!(&copy, list);
    }

    #[test]
    fn fingerprint_is_independent_of_edit_history() {
        let mut list = List::default();
        for number in 0..400 {
            list.push(if number % 3 == 0 { ListEnd::Front } else { ListEnd::Back }, blob(number));
        }
        check(&list);
        for number in 0..100 {
            list.pop(if number % 2 == 0 { ListEnd::Front } else { ListEnd::Back });
            list.set(number, blob(number + 1000));
        }
        check(&list);
        list.insert(17, blob(5));
        list.insert(0, blob(6));
        list.remove_all(&[3, 4, 99, 200]);
        check(&list);
        list.retain(10..150);
        assert_eq!(list.len(), 140);
        check(&list);
        (0..5_000).for_each(|number| list.push(ListEnd::Back, blob(number)));
        list.retain(5..5_130);
        check(&list);
        list.set(700, blob(9));
        list.retain(64..2_000);
        assert_eq!(list.len(), 1_936);
        check(&list);
        list.retain(5..5);
        assert!(list.is_empty() && list.bytes() == 0 && list.sum() == 0);
        assert_eq!(list.pop(ListEnd::Back), None);
    }

    #[test]
    fn fingerprint_depends_on_order() {
        let of = |order: &[usize]| {
            let mut list = List::default();
            order.iter().for_each(|&number| list.push(ListEnd::Back, blob(number)));
            list.sum()
        };
        assert_ne!(of(&[1, 2, 3]), of(&[2, 1, 3]));
        assert_ne!(of(&[1, 2]), of(&[1, 2, 2]));
        // Each step doubles the length and swaps the halves. Polynomials modulo a power of two
        // collide on such lists.
        let (mut a, mut b) = (vec![1], vec![2]);
        for _ in 0..10 {
            (a, b) = ([a.clone(), b.clone()].concat(), [b, a].concat());
            assert_ne!(of(&a), of(&b));
        }
    }

    #[test]
    fn bases_have_inverses() {
        for base in BASES {
            assert!(base < PRIME && base > 1 << 58);
            assert_eq!(multiply(base, power(base, PRIME - 2)), 1);
        }
        assert_eq!(multiply(PRIME - 1, PRIME - 1), 1);
    }
}
