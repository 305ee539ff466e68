//! A Zipfian distribution, which models the key popularity of most caches.
//!
//! This is the generator of Gray et al. ("Quickly generating billion-record synthetic databases",
//! 1994), with YCSB's constant of 0.99.

use seeded::Random;

const THETA: f64 = 0.99;

/// Generates numbers from 0. Lower numbers are more frequent.
#[derive(Debug)]
pub struct Zipf {
    count: u64,
    zeta: f64,
    eta: f64,
    alpha: f64,
}

impl Zipf {
    /// Creates a distribution over `0..count`.
    pub fn new(count: u64) -> Zipf {
        let zeta_of = |count: u64| (1..=count).map(|number| (number as f64).powf(-THETA)).sum::<f64>();
        let zeta = zeta_of(count.max(1));
        let eta = (1.0 - (2.0 / count.max(1) as f64).powf(1.0 - THETA)) / (1.0 - zeta_of(2) / zeta);
        Zipf { count: count.max(1), zeta, eta, alpha: 1.0 / (1.0 - THETA) }
    }

    /// Returns the next number.
    pub fn sample(&self, rng: &mut Random) -> u64 {
        let share = rng.below(1 << 53) as f64 / (1_u64 << 53) as f64;
        let weight = share * self.zeta;
        if weight < 1.0 || self.count == 1 {
            return 0;
        }
        if weight < 1.0 + 0.5_f64.powf(THETA) || self.count == 2 {
            return 1;
        }
        let number = self.count as f64 * (self.eta * share - self.eta + 1.0).powf(self.alpha);
        (number as u64).min(self.count - 1)
    }
}

/// Maps a number deterministically into `0..count`, to spread popular keys over the key space.
pub fn scramble(number: u64, count: u64) -> u64 {
    let mixed = (number ^ (number >> 31)).wrapping_add(1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    ((u128::from(mixed ^ (mixed >> 29)).wrapping_mul(u128::from(count))) >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_numbers_dominate_and_all_are_in_range() {
        for count in [1, 2, 3, 1_000] {
            let zipf = Zipf::new(count);
            let mut rng = Random::new(0);
            let mut seen = vec![0_u32; count as usize];
            for _ in 0..100_000 {
                seen[zipf.sample(&mut rng) as usize] += 1;
            }
            assert!(seen.is_sorted_by(|first, second| f64::from(*first) * 1.3 + 50.0 > f64::from(*second)));
            if count == 1_000 {
                // The formula gives a probability of 1 in 7.7.
                assert!((12_000..14_000).contains(&seen[0]), "{}", seen[0]);
                assert!(seen.iter().filter(|times| **times > 0).count() > 900);
            }
        }
    }

    #[test]
    fn popular_keys_are_spread_over_the_key_space() {
        let places: Vec<u64> = (0..10).map(|number| scramble(number, 1_000_000)).collect();
        assert!(places.iter().all(|place| *place < 1_000_000));
        let least = places.iter().min().unwrap();
        let most = places.iter().max().unwrap();
        assert!(most - least > 500_000, "{places:?}");
    }
}
