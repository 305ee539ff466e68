//! Random choices from a seed that is part of the command: SPOP, SRANDMEMBER, HRANDFIELD,
//! ZRANDMEMBER.
//!
//! Every replica makes the same choices. The generator is SplitMix64. A number below a bound is the
//! high half of a product, whose bias is below 2⁻⁴⁰ for any collection that fits in memory.

use std::collections::BTreeSet;

/// A source of numbers that depend on the seed alone.
#[derive(Debug)]
pub struct SeededRandom(u64);

impl SeededRandom {
    /// The numbers of this seed.
    pub fn new(seed: u64) -> SeededRandom {
        SeededRandom(seed)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// A number below a bound. The bound must not be 0.
    pub fn below(&mut self, bound: usize) -> usize {
        ((u128::from(self.next()) * bound as u128) >> 64) as usize
    }

    /// This many different numbers below a bound, in rising order; all of them if there are no
    /// more. Each choice is as likely as any other (Floyd's algorithm).
    pub(crate) fn distinct(&mut self, count: u64, bound: usize) -> Vec<usize> {
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        if count >= bound {
            return (0..bound).collect();
        }
        let mut chosen = BTreeSet::new();
        for last in bound - count..bound {
            let drawn = self.below(last + 1);
            if !chosen.insert(drawn) {
                chosen.insert(last);
            }
        }
        chosen.into_iter().collect()
    }

    /// The indexes that SRANDMEMBER and related commands return for a count: distinct ones, or for
    /// a negative count exactly that many, with repeats.
    pub(crate) fn indices(mut self, count: i64, bound: usize) -> Box<dyn Iterator<Item = usize>> {
        match (u64::try_from(count), bound) {
            (_, 0) => Box::new(std::iter::empty()),
            (Ok(count), _) => Box::new(self.distinct(count, bound).into_iter()),
            (Err(_), _) => Box::new((0..count.unsigned_abs()).map(move |_| self.below(bound))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choices_are_even_and_depend_on_the_seed_alone() {
        let mut hits = [0u32; 20];
        for seed in 0..20_000 {
            let chosen = SeededRandom::new(seed).distinct(5, 20);
            assert_eq!(chosen, SeededRandom::new(seed).distinct(5, 20));
            assert!(chosen.len() == 5 && chosen.windows(2).all(|pair| pair[0] < pair[1]));
            for at in chosen {
                hits[at] += 1;
            }
        }
        assert!(hits.iter().all(|&hits| (4700..5300).contains(&hits)), "{hits:?}");
        assert_eq!(SeededRandom::new(1).distinct(9, 3), [0, 1, 2]);
        assert_eq!(SeededRandom::new(1).indices(-7, 3).filter(|&at| at < 3).count(), 7);
        assert_eq!(SeededRandom::new(1).indices(-7, 0).count(), 0);
    }
}
