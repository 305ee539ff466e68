//! HyperLogLog: PFADD, PFCOUNT and PFMERGE, with a standard error of 0.81 %.
//!
//! A sketch is a string in Redis's format, so one that Redis wrote remains usable here, and GET and
//! SET can copy it:
//!
//! ```text
//! "HYLL" | 0 dense, 1 sparse | 3 bytes 0 | cached count u64 le, highest bit: it is stale | body
//! ```
//!
//! The cached count is never read. PFADD keeps the header of a dense sketch, and every other write
//! marks the count as stale. A long sketch remembers its count outside of the replicated state.
//!
//! PFADD and the PFCOUNT of one key work on the encoded body. Only a union, and a sparse sketch
//! that becomes dense, are expanded into [`Registers`].

mod dense;
mod estimate;
#[cfg(test)]
mod model;
mod sparse;
#[cfg(test)]
mod tests;

use super::put_hyperloglog;
use crate::writer::Writer;
use bytes::Bytes;
use estimate::{Histogram, REGISTERS, cardinality, register_of};
use proto::limits::MAX_VALUE_BYTES;
use proto::values::reply::Reply;
use sparse::{Corrupted, Encoder, Raises};
use storage::state::{ShardState, TextRef};

const HEADER_BYTES: usize = 16;
const DENSE_HEADER: &[u8; HEADER_BYTES] = b"HYLL\0\0\0\0\0\0\0\0\0\0\0\x80";
const SPARSE_HEADER: &[u8; HEADER_BYTES] = b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80";
/// The sparse body in which all registers are zero.
const EMPTY_BODY: &[u8] = b"\x7F\xFF";

impl From<Corrupted> for Reply {
    fn from(_: Corrupted) -> Reply {
        Reply::error("INVALIDOBJ Corrupted HLL object detected")
    }
}

/// A stored sketch with a valid header. A sparse body is validated whenever it is read.
#[derive(Clone, Copy)]
enum Sketch<'a> {
    Dense { header: &'a [u8], body: &'a dense::Body },
    Sparse(&'a [u8]),
}

impl<'a> Sketch<'a> {
    /// Calls `action` with the sketch in a string.
    fn with<R>(
        text: TextRef<'_>,
        action: impl FnOnce(Sketch<'_>) -> Result<R, Corrupted>,
    ) -> Result<R, Reply> {
        let bytes = text.up_to(MAX_VALUE_BYTES);
        let not_one = "WRONGTYPE Key is not a valid HyperLogLog string value.";
        Ok(action(bytes.as_deref().and_then(Sketch::parse).ok_or_else(|| Reply::error(not_one))?)?)
    }

    fn parse(bytes: &'a [u8]) -> Option<Sketch<'a>> {
        let (header, body) = bytes.split_at_checked(HEADER_BYTES)?;
        match header.strip_prefix(b"HYLL")?[0] {
            0 => Some(Sketch::Dense { header, body: body.try_into().ok()? }),
            1 => Some(Sketch::Sparse(body)),
            _ => None,
        }
    }

    fn histogram(self) -> Result<Histogram, Corrupted> {
        match self {
            Sketch::Dense { body, .. } => Ok(dense::histogram(body)),
            Sketch::Sparse(body) => sparse::histogram(body),
        }
    }

    /// The sketch with these minimum values of registers; `None` if it has them all.
    fn raised(self, raises: impl Iterator<Item = (usize, u8)>) -> Result<Option<Vec<u8>>, Corrupted> {
        match self {
            Sketch::Dense { header, body } => {
                let mut changed = None;
                for (at, value) in raises.filter(|(at, value)| dense::register(body, *at) < *value) {
                    let bytes = changed.get_or_insert_with(|| [header, body].concat());
                    dense::raise(&mut bytes[HEADER_BYTES..], at, value);
                }
                Ok(changed)
            }
            Sketch::Sparse(body) => {
                let raises = Raises::new(raises.collect());
                raises.change(body)?.then(|| raise_sparse(body, &raises)).transpose()
            }
        }
    }
}

/// The string of a key; `None` if the key is absent.
fn stored<'a>(state: &'a ShardState, key: &[u8]) -> Result<Option<TextRef<'a>>, Reply> {
    state.get(key).map(|item| item.value.text().ok_or_else(Reply::wrong_type)).transpose()
}

/// The sketch with the raised registers of a sparse body. It is sparse if they allow it.
fn raise_sparse(body: &[u8], raises: &Raises) -> Result<Vec<u8>, Corrupted> {
    let mut encoder = Encoder::after(SPARSE_HEADER);
    raises.apply(body, &mut encoder)?;
    if let Some(bytes) = encoder.finish() {
        return Ok(bytes);
    }
    let mut registers = Registers::empty();
    registers.join(Sketch::Sparse(body))?;
    let mut bytes = registers.encode_dense();
    for (at, value) in raises.iter() {
        dense::raise(&mut bytes[HEADER_BYTES..], at, value);
    }
    Ok(bytes)
}

/// An expanded sketch, with a byte for each register. All values are below 64.
struct Registers([u8; REGISTERS]);

impl Registers {
    fn empty() -> Registers {
        Registers([0; REGISTERS])
    }

    fn union<'a>(state: &ShardState, keys: impl Iterator<Item = &'a [u8]>) -> Result<Registers, Reply> {
        let mut all = Registers::empty();
        for key in keys {
            if let Some(text) = stored(state, key)? {
                Sketch::with(text, |sketch| all.join(sketch))?;
            }
        }
        Ok(all)
    }

    fn join(&mut self, sketch: Sketch<'_>) -> Result<(), Corrupted> {
        match sketch {
            Sketch::Dense { body, .. } => dense::join_into(&mut self.0, body),
            Sketch::Sparse(body) => sparse::join_into(&mut self.0, body)?,
        }
        Ok(())
    }

    fn histogram(&self) -> Histogram {
        estimate::histogram(self.0.as_chunks().0.iter().copied())
    }

    /// The sketch, which is sparse if the registers allow it.
    fn encode(&self) -> Vec<u8> {
        let mut encoder = Encoder::after(SPARSE_HEADER);
        for run in self.0.chunk_by(|one, next| one == next) {
            encoder.push(run[0], run.len());
            if encoder.has_overflowed() {
                break;
            }
        }
        encoder.finish().unwrap_or_else(|| self.encode_dense())
    }

    fn encode_dense(&self) -> Vec<u8> {
        let mut bytes = DENSE_HEADER.to_vec();
        dense::encode(&mut bytes, &self.0);
        bytes
    }
}

pub(super) fn add(state: &mut Writer<'_>, key: &[u8], elements: &[Bytes]) -> Result<Reply, Reply> {
    let raises = elements.iter().map(|element| register_of(element));
    let changed = match stored(state, key)? {
        Some(text) => Sketch::with(text, |sketch| sketch.raised(raises))?,
        None => Some(raise_sparse(EMPTY_BODY, &Raises::new(raises.collect()))?),
    };
    let Some(bytes) = changed else { return Ok(Reply::Int(0)) };
    put_hyperloglog(state, key, bytes);
    Ok(Reply::Int(1))
}

pub(super) fn merge(state: &mut Writer<'_>, to: &[u8], keys: &[Bytes]) -> Result<Reply, Reply> {
    let all = Registers::union(state, std::iter::once(to).chain(keys.iter().map(|key| &key[..])))?;
    put_hyperloglog(state, to, all.encode());
    Ok(Reply::OK)
}

pub(super) fn count(state: &ShardState, keys: &[Bytes]) -> Result<Reply, Reply> {
    let count = match keys {
        [key] => stored(state, key)?.map_or(Ok(0), |text| {
            text.memo(|| Sketch::with(text, |sketch| Ok(cardinality(&sketch.histogram()?))))
        })?,
        _ => cardinality(&Registers::union(state, keys.iter().map(|key| &key[..]))?.histogram()),
    };
    Ok(Reply::Int(count as i64))
}
