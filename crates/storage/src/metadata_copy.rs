//! The file `directory`: this node's latest copy of the cluster metadata. After a restart, the node
//! uses it to find the other members.
//!
//! The core replaces the file atomically (write, fsync, rename) whenever the metadata changes.
//! `docs/internals/formats/metadata.md` describes the file format. The state inside it is opaque
//! here.
//!
//! A damaged file is treated as missing, and the other nodes supply a newer copy. Until then the
//! node does not know the cluster's users, so it must not let clients in.

use crate::disk::{Disk, DiskError, DiskOp};
use bytes::Bytes;
use proto::ids::LogIndex;
use proto::limits::MAX_METADATA_BYTES;

/// The name of the file.
pub const METADATA_FILE: &str = "directory";
const TEMPORARY_FILE: &str = "directory.tmp";
const MAGIC: [u8; 8] = *b"QRTDIRCP";
const VERSION: u16 = 1;
const HEAD_BYTES: usize = 18;

/// Returns the log index and the encoded state of the copy, or `None` if it is missing or invalid.
///
/// # Errors
/// A disk operation failed.
pub fn load(disk: &mut dyn Disk) -> Result<Option<(LogIndex, Bytes)>, DiskError> {
    let longest = (HEAD_BYTES + MAX_METADATA_BYTES + 4) as u64;
    let Some(len_bytes) = disk.len_bytes(METADATA_FILE)?.filter(|len_bytes| *len_bytes <= longest) else {
        return Ok(None);
    };
    let bytes = disk.read(METADATA_FILE, 0, len_bytes)?;
    Ok(decode(&bytes))
}

/// Whether the file exists and is invalid.
///
/// # Errors
/// A disk operation failed.
pub fn is_damaged(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(disk.len_bytes(METADATA_FILE)?.is_some() && load(disk)?.is_none())
}

fn decode(bytes: &Bytes) -> Option<(LogIndex, Bytes)> {
    let (body, checksum) = bytes.split_last_chunk::<4>()?;
    let (head, _) = body.split_first_chunk::<HEAD_BYTES>()?;
    let is_whole = head[..8] == MAGIC
        && head[8..10] == VERSION.to_le_bytes()
        && crc32c::crc32c(body) == u32::from_le_bytes(*checksum);
    let index = u64::from_le_bytes(head[10..].try_into().ok()?);
    is_whole.then(|| (LogIndex(index), bytes.slice(HEAD_BYTES..bytes.len() - 4)))
}

/// The operations that replace the copy.
pub fn store_ops(index: LogIndex, state: &[u8]) -> Vec<DiskOp> {
    let mut data = Vec::with_capacity(HEAD_BYTES + state.len() + 4);
    data.extend_from_slice(&MAGIC);
    data.extend_from_slice(&VERSION.to_le_bytes());
    data.extend_from_slice(&index.0.to_le_bytes());
    data.extend_from_slice(state);
    data.extend_from_slice(&crc32c::crc32c(&data).to_le_bytes());
    let file = TEMPORARY_FILE.to_owned();
    let to = METADATA_FILE.to_owned();
    vec![
        DiskOp::Create { file: file.clone() },
        DiskOp::Write { file: file.clone(), offset: 0, data: data.into() },
        DiskOp::Sync { file: file.clone() },
        DiskOp::Rename { from: file, to },
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_round_trips_and_damage_reads_as_missing() {
        let ops = store_ops(LogIndex(300), b"state");
        let DiskOp::Write { data, .. } = &ops[1] else { panic!("{ops:?}") };
        let hex: String = data.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex, "515254444952435001002c010000000000007374617465e7d2e16d",
            "the version 1 encoding changed"
        );
        assert_eq!(decode(data), Some((LogIndex(300), Bytes::from_static(b"state"))));
        for cut in 0..data.len() {
            assert_eq!(decode(&data.slice(..cut)), None);
        }
        for at in 0..data.len() {
            let mut damaged = data.to_vec();
            damaged[at] ^= 4;
            assert_eq!(decode(&damaged.into()), None);
        }
    }
}
