//! Finds the keys with the largest sums in bounded memory, by the algorithm of Misra and Gries.
//!
//! Invariants: a key's sum is never too high, and is exact since the key was last dropped.

use crate::limits::MAX_HOT_KEY_BYTES;
use std::collections::BTreeMap;

/// The memory of a candidate without its key.
const CANDIDATE_BYTES: usize = 96;

#[derive(Clone, Copy, Debug)]
struct Candidate {
    sum: u64,
    /// The sum, less what each pruning has taken. Keys that have cooled down thus make way.
    credit: u64,
}

#[derive(Debug, Default)]
pub(super) struct Heaviest {
    candidates: BTreeMap<Vec<u8>, Candidate>,
    bytes: usize,
}

impl Heaviest {
    pub(super) fn add(&mut self, key: &[u8], amount: u64) {
        if let Some(known) = self.candidates.get_mut(key) {
            return *known = Candidate { sum: known.sum + amount, credit: known.credit + amount };
        }
        self.candidates.insert(key.to_vec(), Candidate { sum: amount, credit: amount });
        self.bytes += key.len() + CANDIDATE_BYTES;
        while self.bytes > MAX_HOT_KEY_BYTES {
            self.drop_lighter_half();
        }
    }

    fn drop_lighter_half(&mut self) {
        let mut credits: Vec<u64> = self.candidates.values().map(|candidate| candidate.credit).collect();
        let median = *credits.select_nth_unstable((self.candidates.len() - 1) / 2).1;
        self.candidates.retain(|_, candidate| {
            candidate.credit = candidate.credit.saturating_sub(median);
            candidate.credit > 0
        });
        self.bytes = self.candidates.keys().map(|key| key.len() + CANDIDATE_BYTES).sum();
    }

    pub(super) fn sums(&self) -> impl Iterator<Item = (&Vec<u8>, u64)> {
        self.candidates.iter().map(|(key, candidate)| (key, candidate.sum))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_becomes_hot_late_is_found_among_many_cold_ones() {
        let mut heaviest = Heaviest::default();
        for number in 0..100_000u32 {
            heaviest.add(&number.to_le_bytes(), u64::from(1 + number % 10));
            if number >= 50_000 && number % 100 == 0 {
                heaviest.add(b"hot", 5);
            }
            assert!(heaviest.bytes <= MAX_HOT_KEY_BYTES);
        }
        let (key, sum) = heaviest.sums().max_by_key(|(_, sum)| *sum).unwrap();
        assert!(key == b"hot" && (2_400..=2_500).contains(&sum), "{key:?}: {sum}");
    }
}
