//! The digest of a list, which depends on the order of its elements.
//!
//! It is a polynomial in a prime field, the sum of `h(element i) · P^i`, computed for two bases
//! `P`. The fingerprint of two adjacent sequences follows from theirs, so a tree can maintain it.

use super::rope::{Digest, LEAF_ITEMS};
use xxhash_rust::xxh3::xxh3_128;

/// The Mersenne prime of the field in which fingerprints are computed.
const PRIME: u64 = (1 << 61) - 1;
/// Two bases of no special form.
const BASES: [u64; 2] = [0x0F5A_3C96_87B2_D1E5, 0x12C4_9D3B_70E8_A6F7];

/// The powers of the bases and of their inverses, for the indexes within a leaf.
static POWERS: [[u64; 2]; LEAF_ITEMS + 1] = powers_of(BASES);
static INVERSE_POWERS: [[u64; 2]; LEAF_ITEMS + 1] = powers_of([inverse(BASES[0]), inverse(BASES[1])]);

const fn multiply(a: u64, b: u64) -> u64 {
    let product = a as u128 * b as u128;
    let folded = (product as u64 & PRIME) + (product >> 61) as u64;
    if folded >= PRIME { folded - PRIME } else { folded }
}

const fn multiply_both(a: [u64; 2], b: [u64; 2]) -> [u64; 2] {
    [multiply(a[0], b[0]), multiply(a[1], b[1])]
}

fn add(a: u64, b: u64) -> u64 {
    let sum = a + b;
    if sum >= PRIME { sum - PRIME } else { sum }
}

/// By Fermat's little theorem, this is the power `PRIME - 2`.
const fn inverse(mut base: u64) -> u64 {
    let mut result = 1;
    let mut exponent = PRIME - 2;
    while exponent > 0 {
        if exponent & 1 == 1 {
            result = multiply(result, base);
        }
        base = multiply(base, base);
        exponent >>= 1;
    }
    result
}

const fn powers_of(bases: [u64; 2]) -> [[u64; 2]; LEAF_ITEMS + 1] {
    let mut powers = [[1; 2]; LEAF_ITEMS + 1];
    let mut at = 0;
    while at < LEAF_ITEMS {
        powers[at + 1] = multiply_both(powers[at], bases);
        at += 1;
    }
    powers
}

/// The polynomial over some elements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Fingerprint([u64; 2]);

impl Fingerprint {
    /// The fingerprint of one element at index 0.
    pub(super) fn of(element: &[u8]) -> Fingerprint {
        let hash = xxh3_128(element);
        Fingerprint([(hash as u64) % PRIME, ((hash >> 64) as u64) % PRIME])
    }

    pub(super) fn plus(self, other: Fingerprint) -> Fingerprint {
        Fingerprint([add(self.0[0], other.0[0]), add(self.0[1], other.0[1])])
    }

    pub(super) fn minus(self, other: Fingerprint) -> Fingerprint {
        self.plus(Fingerprint([PRIME - other.0[0], PRIME - other.0[1]]))
    }

    /// The fingerprint of the same elements, moved from one index of a leaf to another.
    pub(super) fn moved(self, from: usize, to: usize) -> Fingerprint {
        let factors = if to < from { INVERSE_POWERS[from - to] } else { POWERS[to - from] };
        Fingerprint(multiply_both(self.0, factors))
    }
}

/// The fingerprint of a sequence, and the factors that move the next sequence behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sequence {
    fingerprint: Fingerprint,
    powers: [u64; 2],
}

impl Sequence {
    /// The sequence of a leaf with this many elements.
    pub(super) fn of_leaf(fingerprint: Fingerprint, len: usize) -> Sequence {
        Sequence { fingerprint, powers: POWERS[len] }
    }

    /// The fingerprint as one number.
    pub(super) fn sum(self) -> u128 {
        u128::from(self.fingerprint.0[0]) << 64 | u128::from(self.fingerprint.0[1])
    }
}

impl Default for Sequence {
    fn default() -> Sequence {
        Sequence::of_leaf(Fingerprint::default(), 0)
    }
}

impl Digest for Sequence {
    #[inline]
    fn then(self, next: Sequence) -> Sequence {
        Sequence {
            fingerprint: self.fingerprint.plus(Fingerprint(multiply_both(next.fingerprint.0, self.powers))),
            powers: multiply_both(self.powers, next.powers),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The fingerprint by its definition.
    pub(in crate::state) fn sum_of<'a>(elements: impl DoubleEndedIterator<Item = &'a [u8]>) -> u128 {
        let prime = u128::from(PRIME);
        let [high, low] = elements.rev().map(xxh3_128).fold([0, 0], |sums, hash| {
            let parts = [u128::from(hash as u64), hash >> 64];
            [0, 1].map(|at| (sums[at] * u128::from(BASES[at]) + parts[at]) % prime)
        });
        high << 64 | low
    }

    #[test]
    fn bases_have_inverses() {
        assert!(BASES.iter().all(|base| (1 << 58..PRIME).contains(base)));
        assert!(POWERS.iter().zip(&INVERSE_POWERS).all(|(a, b)| multiply_both(*a, *b) == [1, 1]));
        assert_eq!(multiply(PRIME - 1, PRIME - 1), 1);
    }
}
