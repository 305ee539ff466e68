//! The continuation record: a segment's proof that the next one was begun.
//!
//! Without it, a log that has lost its newest segment would look complete. The record has its own
//! sector in the header block, which earlier releases ignore, so writing it cannot tear the header.
//!
//! Invariant: it is written after the next segment's header and checkpoint are durable, and is
//! durable before that segment's first batch.

use super::{LogOwner, frame, segments};
use crate::disk::DiskOp;
use bytes::Bytes;

const OFFSET: usize = 512;
const MAGIC: [u8; 8] = *b"QRTLOGNX";

/// The checksum is seeded like that of a frame, so a record in a recycled file is never valid.
fn encode(salt: u32, sequence: u64) -> Vec<u8> {
    let mut bytes = [MAGIC, sequence.to_le_bytes()].concat();
    bytes.extend_from_slice(&crc32c::crc32c_append(salt, &bytes).to_le_bytes());
    bytes
}

/// The operations that record in segment `number` that the next one begins with frame `sequence`.
pub(super) fn write_ops(owner: &LogOwner, number: u64, sequence: u64) -> [DiskOp; 2] {
    let file = segments::segment_name(owner.core, number);
    let data = Bytes::from(encode(frame::salt(owner, number), sequence));
    [DiskOp::Write { file: file.clone(), offset: OFFSET as u64, data }, DiskOp::Sync { file }]
}

/// The sequence number with which the next segment begins, if this one has a valid record.
pub(super) fn read(segment: &[u8], salt: u32) -> Option<u64> {
    let record = segment.get(OFFSET..)?;
    let sequence = u64::from_le_bytes(*record.strip_prefix(&MAGIC)?.first_chunk()?);
    record.starts_with(&encode(salt, sequence)).then_some(sequence)
}
