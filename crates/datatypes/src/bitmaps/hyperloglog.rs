//! HyperLogLog: PFADD, PFCOUNT and PFMERGE, with a standard error of 0.81 %.
//!
//! A sketch is a string in Redis's format, so one that Redis wrote remains usable here, and GET and
//! SET can copy it:
//!
//! ```text
//! "HYLL" | 0 dense, 1 sparse | 3 bytes 0 | cached count u64 le, highest bit: it is stale | registers
//! ```
//!
//! A dense sketch has 16,384 registers of 6 bits, the lowest bits first. A sparse one is a row of
//! runs: `00nnnnnn` is n + 1 zeros, `01nnnnnn nnnnnnnn` n + 1 zeros, `1vvvvvnn` n + 1 registers
//! with v + 1. The cache is never used here and always marked as stale.

use super::{put_hyperloglog, string};
use crate::writer::Writer;
use bytes::Bytes;
use proto::reply::Reply;
use storage::state::ShardState;

const REGISTERS: usize = 1 << 14;
/// Bits of a hash that count zeros.
const COUNTED_BITS: u32 = 50;
const HEADER_BYTES: usize = 16;
const DENSE_BYTES: usize = HEADER_BYTES + REGISTERS * 6 / 8;
/// A sparse sketch that would be longer becomes dense.
const SPARSE_BYTES: usize = 3_000;
/// The highest value of a register in a sparse sketch.
const MAX_SPARSE_VALUE: u8 = 32;

/// The register at this place in a dense sketch, without its header.
fn register(body: &[u8], at: usize) -> u8 {
    let (byte, shift) = (at * 6 / 8, at * 6 % 8);
    let next = body.get(byte + 1).copied().unwrap_or(0);
    ((u16::from(body[byte]) | u16::from(next) << 8) >> shift & 0x3F) as u8
}

fn set_register(body: &mut [u8], at: usize, value: u8) {
    let (byte, shift) = (at * 6 / 8, at * 6 % 8);
    let (bits, mask) = (u16::from(value) << shift, !(0x3F_u16 << shift));
    body[byte] = body[byte] & mask as u8 | bits as u8;
    if shift > 2 {
        body[byte + 1] = body[byte + 1] & (mask >> 8) as u8 | (bits >> 8) as u8;
    }
}

/// The register of an element, and the minimum value that it must have.
fn register_of(element: &[u8]) -> (usize, u8) {
    let hash = hash_of(element);
    (hash as usize % REGISTERS, (hash >> 14 | 1 << COUNTED_BITS).trailing_zeros() as u8 + 1)
}

/// The registers of a sketch.
struct HyperLogLog(Vec<u8>);

fn corrupted() -> Reply {
    Reply::error("INVALIDOBJ Corrupted HLL object detected")
}

impl HyperLogLog {
    fn empty() -> HyperLogLog {
        HyperLogLog(vec![0; REGISTERS])
    }

    fn decode(bytes: &[u8]) -> Result<HyperLogLog, Reply> {
        let not_one = || Reply::error("WRONGTYPE Key is not a valid HyperLogLog string value.");
        let (header, body) = bytes.split_at_checked(HEADER_BYTES).ok_or_else(not_one)?;
        if !header.starts_with(b"HYLL") || header[4] > 1 {
            return Err(not_one());
        }
        if header[4] == 0 {
            if bytes.len() != DENSE_BYTES {
                return Err(not_one());
            }
            return Ok(HyperLogLog((0..REGISTERS).map(|at| register(body, at)).collect()));
        }
        let (mut registers, mut rest) = (Vec::with_capacity(REGISTERS), body);
        while let Some((&first, after)) = rest.split_first() {
            let (value, run, after) = match first >> 6 {
                0 => (0, usize::from(first & 0x3F) + 1, after),
                1 => {
                    let (&second, after) = after.split_first().ok_or_else(corrupted)?;
                    (0, (usize::from(first & 0x3F) << 8 | usize::from(second)) + 1, after)
                }
                _ => ((first >> 2 & 0x1F) + 1, usize::from(first & 3) + 1, after),
            };
            if registers.len() + run > REGISTERS {
                return Err(corrupted());
            }
            registers.resize(registers.len() + run, value);
            rest = after;
        }
        if registers.len() == REGISTERS { Ok(HyperLogLog(registers)) } else { Err(corrupted()) }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80".to_vec();
        for run in self.0.chunk_by(|one, next| one == next) {
            let mut left = run.len();
            while left > 0 && run[0] == 0 {
                let zeros = left.min(REGISTERS);
                if zeros > 64 {
                    bytes.extend([0x40 | ((zeros - 1) >> 8) as u8, (zeros - 1) as u8]);
                } else {
                    bytes.push((zeros - 1) as u8);
                }
                left -= zeros;
            }
            while left > 0 {
                let same = left.min(4);
                bytes.push(0x80 | run[0].saturating_sub(1) << 2 | (same - 1) as u8);
                left -= same;
            }
            if run[0] > MAX_SPARSE_VALUE || bytes.len() > SPARSE_BYTES {
                return self.encode_dense();
            }
        }
        bytes
    }

    fn encode_dense(&self) -> Vec<u8> {
        let mut bytes = b"HYLL\0\0\0\0\0\0\0\0\0\0\0\x80".to_vec();
        bytes.resize(DENSE_BYTES, 0);
        let body = &mut bytes[HEADER_BYTES..];
        self.0.iter().enumerate().for_each(|(at, value)| set_register(body, at, *value));
        bytes
    }

    /// Returns whether a register grew.
    fn add(&mut self, element: &[u8]) -> bool {
        let (place, zeros) = register_of(element);
        let register = &mut self.0[place];
        let grows = zeros > *register;
        *register = zeros.max(*register);
        grows
    }

    fn join(&mut self, other: &HyperLogLog) {
        self.0.iter_mut().zip(&other.0).for_each(|(one, other)| *one = (*one).max(*other));
    }

    /// The estimate of O. Ertl (2017), with the same rounding as in Redis.
    fn count(&self) -> u64 {
        const ALPHA_INFINITY: f64 = 0.721_347_520_444_481_7;
        let all = REGISTERS as f64;
        let mut with = [0_u32; 64];
        self.0.iter().for_each(|value| with[usize::from(*value)] += 1);
        let mut sum = all * tau((all - f64::from(with[COUNTED_BITS as usize + 1])) / all);
        for value in (1..=COUNTED_BITS as usize).rev() {
            sum = (sum + f64::from(with[value])) * 0.5;
        }
        sum += all * sigma(f64::from(with[0]) / all);
        (ALPHA_INFINITY * all * all / sum).round() as u64
    }
}

fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut step, mut sum) = (1.0, x);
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
    let (mut step, mut sum) = (1.0, 1.0 - x);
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

fn sketch(state: &ShardState, key: &[u8]) -> Result<Option<HyperLogLog>, Reply> {
    let bytes = string(state, key)?;
    state.get(key).map(|_| HyperLogLog::decode(bytes)).transpose()
}

pub(super) fn add(state: &mut Writer<'_>, key: &[u8], elements: &[Bytes]) -> Result<Reply, Reply> {
    let bytes = string(state, key)?;
    if bytes.len() == DENSE_BYTES && bytes.starts_with(b"HYLL\0") {
        let body = &bytes[HEADER_BYTES..];
        let grown = elements.iter().map(|element| register_of(element));
        let grown: Vec<(usize, u8)> = grown.filter(|(at, value)| register(body, *at) < *value).collect();
        if !grown.is_empty() {
            let mut changed = bytes.to_vec();
            for (at, value) in &grown {
                let body = &mut changed[HEADER_BYTES..];
                set_register(body, *at, register(body, *at).max(*value));
            }
            put_hyperloglog(state, key, changed);
        }
        return Ok(Reply::Int((!grown.is_empty()).into()));
    }
    let known = sketch(state, key)?;
    let mut changes = known.is_none();
    let mut sketch = known.unwrap_or_else(HyperLogLog::empty);
    for element in elements {
        changes |= sketch.add(element);
    }
    if changes {
        put_hyperloglog(state, key, sketch.encode());
    }
    Ok(Reply::Int(changes.into()))
}

fn joined<'a>(state: &ShardState, keys: impl Iterator<Item = &'a [u8]>) -> Result<HyperLogLog, Reply> {
    let mut all = HyperLogLog::empty();
    for key in keys {
        if let Some(other) = sketch(state, key)? {
            all.join(&other);
        }
    }
    Ok(all)
}

pub(super) fn merge(state: &mut Writer<'_>, to: &[u8], keys: &[Bytes]) -> Result<Reply, Reply> {
    let all = joined(state, std::iter::once(to).chain(keys.iter().map(|key| &key[..])))?;
    put_hyperloglog(state, to, all.encode());
    Ok(Reply::OK)
}

pub(super) fn count(state: &ShardState, keys: &[Bytes]) -> Result<Reply, Reply> {
    joined(state, keys.iter().map(|key| &key[..])).map(|all| Reply::Int(all.count() as i64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_stays_small_and_the_bytes_hold_the_registers() {
        let (mut sketch, mut lengths) = (HyperLogLog::empty(), Vec::new());
        assert_eq!(sketch.count(), 0);
        for number in 1..=200_000_u64 {
            sketch.add(format!("element {number}").as_bytes());
            if [1, 10, 100, 1_000, 10_000, 200_000].contains(&number) {
                let error = sketch.count().abs_diff(number) as f64 / number as f64;
                assert!(error < 0.03, "{number}: {}", sketch.count());
                let bytes = sketch.encode();
                assert!(HyperLogLog::decode(&bytes).is_ok_and(|decoded| decoded.0 == sketch.0));
                assert!(
                    HyperLogLog::decode(&sketch.encode_dense()).is_ok_and(|decoded| decoded.0 == sketch.0)
                );
                lengths.push(bytes.len());
            }
        }
        assert!(lengths[0] < 25 && lengths[2] < 400 && lengths[5] == DENSE_BYTES, "{lengths:?}");
    }

    #[test]
    fn an_invalid_hyperloglog_is_rejected() {
        let good = HyperLogLog::empty().encode();
        assert_eq!(good.len(), HEADER_BYTES + 2);
        assert!(HyperLogLog::decode(&good[..17]).is_err() && HyperLogLog::decode(b"text").is_err());
        assert!(HyperLogLog::decode(&[&good[..], &[0]].concat()).is_err(), "too many registers");
    }
}
