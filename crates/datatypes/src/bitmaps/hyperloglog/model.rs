//! The model of the property tests: commands that expand every sketch into its registers.
//!
//! It defines the bytes and replies of released log entries, so its results must never change.

use super::estimate::{REGISTERS, cardinality, register_of};
use crate::bitmaps::put_hyperloglog;
use crate::writer::Writer;
use bytes::Bytes;
use proto::values::reply::Reply;
use storage::state::ShardState;

const HEADER_BYTES: usize = 16;
const DENSE_BYTES: usize = HEADER_BYTES + REGISTERS * 6 / 8;
/// A sparse sketch that would be longer becomes dense.
const SPARSE_BYTES: usize = 3_000;
/// The highest value of a register in a sparse sketch.
const MAX_SPARSE_VALUE: u8 = 32;

/// The register at this place in a dense sketch, without its header.
fn register(body: &[u8], at: usize) -> u8 {
    let byte = at * 6 / 8;
    let shift = at * 6 % 8;
    let next = body.get(byte + 1).copied().unwrap_or(0);
    ((u16::from(body[byte]) | u16::from(next) << 8) >> shift & 0x3F) as u8
}

fn set_register(body: &mut [u8], at: usize, value: u8) {
    let byte = at * 6 / 8;
    let shift = at * 6 % 8;
    let bits = u16::from(value) << shift;
    let mask = !(0x3F_u16 << shift);
    body[byte] = body[byte] & mask as u8 | bits as u8;
    if shift > 2 {
        body[byte + 1] = body[byte + 1] & (mask >> 8) as u8 | (bits >> 8) as u8;
    }
}

/// The registers of a sketch.
pub(super) struct HyperLogLog(pub(super) Vec<u8>);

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
        let mut registers = Vec::with_capacity(REGISTERS);
        let mut rest = body;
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

    pub(super) fn encode(&self) -> Vec<u8> {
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

    pub(super) fn encode_dense(&self) -> Vec<u8> {
        let mut bytes = b"HYLL\0\0\0\0\0\0\0\0\0\0\0\x80".to_vec();
        bytes.resize(DENSE_BYTES, 0);
        let body = &mut bytes[HEADER_BYTES..];
        for (at, value) in self.0.iter().enumerate() {
            set_register(body, at, *value);
        }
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
        for (one, other) in self.0.iter_mut().zip(&other.0) {
            *one = (*one).max(*other);
        }
    }

    fn count(&self) -> u64 {
        let mut with = [0_u32; 64];
        for value in &self.0 {
            with[usize::from(*value)] += 1;
        }
        cardinality(&with)
    }
}

pub(super) fn string(state: &ShardState, key: &[u8]) -> Result<Vec<u8>, Reply> {
    crate::bitmaps::string(state, key).map(|text| text.slice(0..text.len()).into_owned())
}

fn sketch(state: &ShardState, key: &[u8]) -> Result<Option<HyperLogLog>, Reply> {
    let bytes = string(state, key)?;
    state.get(key).map(|_| HyperLogLog::decode(&bytes)).transpose()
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
