//! Loops over whole bitmaps, which process a word or more in each step.
//!
//! The compiler vectorises a loop only if its body has no branch. Overflow checks are branches, and
//! release builds have them, so sums that cannot overflow use wrapping arithmetic.

use proto::ops::BitOperation;

/// The bytes that a search compares in one step.
const BLOCK_BYTES: usize = 64;

/// Adds three words bit by bit, and returns the high and the low digits.
fn add(a: u64, b: u64, c: u64) -> (u64, u64) {
    (a & b | (a ^ b) & c, a ^ b ^ c)
}

/// The number of bits that are set.
///
/// Counting a word takes a dozen instructions, because not every CPU has one for it. So seven words
/// are first added up to three, which hold the binary digits of their sums.
pub(super) fn count_ones(bytes: &[u8]) -> u64 {
    let row_len = bytes.len() / (7 * 8);
    let (words, rest) = bytes.split_at(row_len * 7 * 8);
    let rows: [&[[u8; 8]]; 7] = std::array::from_fn(|row| &words.as_chunks().0[row * row_len..][..row_len]);
    let in_column = |at: usize| {
        let [a, b, c, d, e, f, g] = rows.map(|row| u64::from_ne_bytes(row[at]));
        let first = add(a, b, c);
        let second = add(d, e, f);
        let (carries, ones) = add(first.1, second.1, g);
        let (fours, twos) = add(first.0, second.0, carries);
        4 * u64::from(fours.count_ones()) + 2 * u64::from(twos.count_ones()) + u64::from(ones.count_ones())
    };
    (0..row_len).map(in_column).fold(count_by_words(rest), u64::wrapping_add)
}

fn count_by_words(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    let in_words = words.iter().map(|word| u64::from_ne_bytes(*word).count_ones());
    let in_rest = rest.iter().map(|byte| byte.count_ones());
    in_words.chain(in_rest).fold(0, |sum, ones| sum.wrapping_add(ones.into()))
}

/// The number of bytes at the start that equal `filler`.
pub(super) fn count_leading(bytes: &[u8], filler: u8) -> usize {
    let is_filled = |block: &&[u8; BLOCK_BYTES]| block.iter().fold(0, |bits, byte| bits | byte ^ filler) == 0;
    let skipped = bytes.as_chunks().0.iter().take_while(is_filled).count() * BLOCK_BYTES;
    skipped + bytes[skipped..].iter().take_while(|byte| **byte == filler).count()
}

/// The result of BITOP. It has the length of the longest source, and shorter ones are padded with
/// zeros. `NOT` reads only the first source.
pub(super) fn combine(operation: BitOperation, sources: &[&[u8]]) -> Vec<u8> {
    let Some((first, others)) = sources.split_first() else { return Vec::new() };
    let len = others.iter().fold(first.len(), |len, other| len.max(other.len()));
    let mut result = Vec::with_capacity(len);
    match operation {
        BitOperation::Not => result.extend(first.iter().map(|byte| !byte)),
        BitOperation::Or => fold(&mut result, first, others, |one, other| one | other),
        BitOperation::Xor => fold(&mut result, first, others, |one, other| one ^ other),
        BitOperation::And => {
            let shortest = others.iter().fold(first.len(), |len, other| len.min(other.len()));
            let others: Vec<&[u8]> = others.iter().map(|other| &other[..shortest]).collect();
            fold(&mut result, &first[..shortest], &others, |one, other| one & other);
        }
        BitOperation::Diff => return compare(first, others, len, |first, any, _| first & !any),
        BitOperation::Diff1 => return compare(first, others, len, |first, any, _| !first & any),
        BitOperation::AndOr => return compare(first, others, len, |first, any, _| first & any),
        BitOperation::One => {
            return compare(first, others, len, |first, any, several| (first ^ any) & !several);
        }
    }
    result.resize(len, if operation == BitOperation::Not { u8::MAX } else { 0 });
    result
}

/// Applies `operator` to the bits of the first source, those in any other, and those in several.
fn compare(first: &[u8], others: &[&[u8]], len: usize, operator: impl Fn(u8, u8, u8) -> u8) -> Vec<u8> {
    let mut result = first.to_vec();
    let mut any = vec![0; len];
    let mut several = vec![0; len];
    for source in others {
        for ((any, several), byte) in any.iter_mut().zip(&mut several).zip(*source) {
            (*any, *several) = (*any | byte, *several | *any & byte);
        }
    }
    result.resize(len, 0);
    for ((byte, any), several) in result.iter_mut().zip(any).zip(several) {
        *byte = operator(*byte, any, several);
    }
    result
}

/// Fills an empty `result` with the combination of the sources. Where only one has bytes, they are
/// copied. The first two are combined as they are read, which saves a pass.
fn fold(result: &mut Vec<u8>, first: &[u8], others: &[&[u8]], operator: impl Fn(u8, u8) -> u8) {
    let second = others.first().copied().unwrap_or_default();
    result.extend(first.iter().zip(second).map(|(one, other)| operator(*one, *other)));
    result.extend_from_slice(&std::cmp::max_by_key(first, second, |source| source.len())[result.len()..]);
    for source in others.iter().skip(1) {
        for (byte, other) in result.iter_mut().zip(*source) {
            *byte = operator(*byte, *other);
        }
        result.extend_from_slice(source.get(result.len()..).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::SeededRandom;
    use BitOperation::*;

    /// BITOP by single bits.
    fn model(operation: BitOperation, sources: &[&[u8]]) -> Vec<u8> {
        let is_set = |at: usize, bit: u8| {
            let has = |source: &&&[u8]| source.get(at).is_some_and(|byte| byte & bit != 0);
            let first = has(&&sources[0]);
            let count = sources.iter().filter(has).count();
            match operation {
                And => count == sources.len(),
                Or => count > 0,
                Xor => count % 2 == 1,
                Not => !first,
                Diff => first && count == 1,
                Diff1 => !first && count > 0,
                AndOr => first && count > 1,
                One => count == 1,
            }
        };
        let byte = |at| (0..8).map(|shift| 1 << shift).filter(|bit| is_set(at, *bit)).sum();
        (0..sources.iter().map(|source| source.len()).max().unwrap_or(0)).map(byte).collect()
    }

    #[test]
    fn bits_are_counted_at_every_length() {
        let mut random = SeededRandom::new(1);
        for len in 0..400 {
            let bytes: Vec<u8> = (0..len).map(|_| random.below(256) as u8).collect();
            assert_eq!(
                count_ones(&bytes),
                bytes.iter().map(|byte| u64::from(byte.count_ones())).sum::<u64>()
            );
            assert_eq!(count_ones(&vec![0xff; len]), 8 * len as u64);
        }
    }

    #[test]
    fn sources_of_any_lengths_are_combined_as_by_single_bits() {
        for seed in 0..500 {
            let mut random = SeededRandom::new(seed);
            let lens: Vec<usize> =
                (0..=random.below(4)).map(|_| random.below(150).saturating_sub(15)).collect();
            let sources: Vec<Vec<u8>> =
                lens.iter().map(|len| (0..*len).map(|_| random.below(256) as u8).collect()).collect();
            let sources: Vec<&[u8]> = sources.iter().map(Vec::as_slice).collect();
            for operation in [And, Or, Xor, Not, Diff, Diff1, AndOr, One] {
                assert_eq!(combine(operation, &sources), model(operation, &sources), "seed {seed}");
            }
        }
    }
}
