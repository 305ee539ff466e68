//! The mathematics of a HyperLogLog: the register of an element, and the estimate from the
//! registers' values. Both give the same results as in Redis.

pub(super) const REGISTERS: usize = 1 << 14;
/// Bits of a hash that count zeros.
const COUNTED_BITS: u32 = 50;

/// The number of registers with each value.
pub(super) type Histogram = [u32; 64];

/// The register of an element, and the minimum value that it must have.
pub(super) fn register_of(element: &[u8]) -> (usize, u8) {
    let hash = hash_of(element);
    (hash as usize % REGISTERS, (hash >> 14 | 1 << COUNTED_BITS).trailing_zeros() as u8 + 1)
}

/// Counts the values of all registers, which come in groups of four.
#[inline]
pub(super) fn histogram(groups: impl Iterator<Item = [u8; 4]>) -> Histogram {
    // Neighbours often have the same value. With a table for each place in a group, an increment
    // does not wait for the previous one.
    let mut tables = [[0_u32; 64]; 4];
    for group in groups {
        for (table, value) in tables.iter_mut().zip(group) {
            table[usize::from(value)] = table[usize::from(value)].wrapping_add(1);
        }
    }
    std::array::from_fn(|value| tables.iter().map(|table| table[value]).sum())
}

/// The estimate of O. Ertl (2017), with the same rounding as in Redis.
pub(super) fn cardinality(with: &Histogram) -> u64 {
    const ALPHA_INFINITY: f64 = 0.721_347_520_444_481_7;
    let all = REGISTERS as f64;
    let mut sum = all * tau((all - f64::from(with[COUNTED_BITS as usize + 1])) / all);
    for value in (1..=COUNTED_BITS as usize).rev() {
        sum = (sum + f64::from(with[value])) * 0.5;
    }
    sum += all * sigma(f64::from(with[0]) / all);
    (ALPHA_INFINITY * all * all / sum).round() as u64
}

fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let mut step = 1.0;
    let mut sum = x;
    loop {
        x *= x;
        let before = sum;
        sum += x * step;
        step += step;
        if before == sum {
            return sum;
        }
    }
}

fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let mut step = 1.0;
    let mut sum = 1.0 - x;
    loop {
        x = x.sqrt();
        let before = sum;
        step *= 0.5;
        sum -= (1.0 - x) * (1.0 - x) * step;
        if before == sum {
            return sum / 3.0;
        }
    }
}

/// MurmurHash64A with the seed of Redis.
fn hash_of(element: &[u8]) -> u64 {
    const MULTIPLIER: u64 = 0xC6A4_A793_5BD1_E995;
    const SEED: u64 = 0xADC8_3B19;
    let mut hash = SEED ^ (element.len() as u64).wrapping_mul(MULTIPLIER);
    let (words, tail) = element.as_chunks::<8>();
    for word in words {
        let mut word = u64::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        word = (word ^ word >> 47).wrapping_mul(MULTIPLIER);
        hash = (hash ^ word).wrapping_mul(MULTIPLIER);
    }
    if !tail.is_empty() {
        let word = tail.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
        hash = (hash ^ word).wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ hash >> 47).wrapping_mul(MULTIPLIER);
    hash ^ hash >> 47
}
