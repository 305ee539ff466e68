//! Reads a snapshot file and checks every byte of it.

use super::block::{self, BLOCK_HEADER_BYTES, BlockHeader, BlockKind, FILE_HEADER_BYTES, FileKind, FileSalt};
use super::pieces::SlotBuilder;
use super::writer::Footer;
use super::{SnapshotError, file_name};
use crate::disk::{Disk, DiskError};
use crate::state::SlotState;
use bytes::{Bytes, BytesMut};
use proto::ids::{GroupId, LogIndex, Slot};
use proto::peer::SnapshotPoint;
use std::collections::BTreeMap;

/// The content of a snapshot file.
#[derive(Debug)]
pub struct Snapshot {
    /// The log position of the snapshot.
    pub point: SnapshotPoint,
    /// Its slots, in order.
    pub slots: Vec<(Slot, SlotState)>,
    /// Everything that is not in slots.
    pub tables: Bytes,
}

/// Reads and checks a whole snapshot. Blocking.
///
/// # Errors
/// [`SnapshotError`].
pub fn read(disk: &mut dyn Disk, group: GroupId, index: LogIndex) -> Result<Snapshot, SnapshotError> {
    let file = file_name(group, index);
    let damage =
        |offset: u64, why: &str| SnapshotError::Damage { file: file.clone(), offset, why: why.to_owned() };
    let mut blocks = open(disk, group, index)?;
    let mut slots: BTreeMap<Slot, (u64, SlotState)> = BTreeMap::new();
    let mut builder: Option<(Slot, u64, SlotBuilder)> = None;
    let mut tables = BytesMut::new();
    let mut tables_number = 0;
    let footer: Footer = loop {
        let offset = blocks.offset;
        let Some((header, payload)) = blocks.next(disk)? else {
            return Err(damage(offset, "a block is truncated or has an invalid checksum"));
        };
        match header.kind {
            BlockKind::Slot => {
                let (slot, begun, mut current) =
                    builder.take().unwrap_or_else(|| (header.slot, offset, SlotBuilder::new(header.slot)));
                let taken = if slot == header.slot {
                    current.push(header.number, header.last, &payload).ok()
                } else {
                    None
                };
                match taken {
                    None => return Err(damage(offset, "the pieces of a slot are malformed")),
                    Some(None) => builder = Some((slot, begun, current)),
                    Some(Some(state)) => {
                        if slots.insert(slot, (begun, state)).is_some() {
                            return Err(damage(offset, "it contains a slot twice"));
                        }
                    }
                }
            }
            BlockKind::Tables if header.number == tables_number => {
                tables_number += 1;
                tables.extend_from_slice(&payload);
            }
            BlockKind::Tables => return Err(damage(offset, "its tables are not in order")),
            BlockKind::Footer => {
                break postcard::from_bytes(&payload)
                    .map_err(|_| damage(offset, "its footer is malformed"))?;
            }
        }
    };
    let end = blocks.offset;
    if end != blocks.len_bytes {
        return Err(damage(end, "unexpected data follows its footer"));
    }
    if builder.is_some() || footer.point.index != index || footer.tables_bytes != tables.len() as u64 {
        return Err(damage(end, "its footer does not match its content"));
    }
    let mut found = Vec::with_capacity(footer.slots.len());
    for (slot, digest) in footer.slots {
        let (offset, state) = slots.remove(&slot).unwrap_or_default();
        if state.digest() != digest {
            return Err(damage(offset, &format!("slot {slot} does not match its digest")));
        }
        found.push((slot, state));
    }
    if let Some((slot, (offset, _))) = slots.pop_first() {
        return Err(damage(offset, &format!("slot {slot} is not in the footer")));
    }
    Ok(Snapshot { point: footer.point, slots: found, tables: tables.freeze() })
}

/// Checks that a file is the complete snapshot of this group and index, and that every block has
/// a valid checksum. Holds one block in memory at a time. Blocking.
///
/// # Errors
/// [`SnapshotError`].
pub fn check_blocks(disk: &mut dyn Disk, group: GroupId, index: LogIndex) -> Result<(), SnapshotError> {
    let mut blocks = open(disk, group, index)?;
    let why = loop {
        match blocks.next(disk)? {
            None => break "a block is truncated or has an invalid checksum",
            Some((header, _)) if header.kind != BlockKind::Footer => {}
            Some(_) if blocks.offset == blocks.len_bytes => return Ok(()),
            Some(_) => break "unexpected data follows its footer",
        }
    };
    Err(SnapshotError::Damage { file: blocks.file, offset: blocks.offset, why: why.to_owned() })
}

/// Checks the file's header, and returns the blocks after it.
fn open(disk: &mut dyn Disk, group: GroupId, index: LogIndex) -> Result<Blocks, SnapshotError> {
    let file = file_name(group, index);
    let Some(len_bytes) = disk.len_bytes(&file)? else { return Err(SnapshotError::Missing { file }) };
    let header = disk.read(&file, 0, FILE_HEADER_BYTES as u64)?;
    match block::is_file_header(&header, FileKind::Snapshot, group, index) {
        Ok(true) => {
            Ok(Blocks { file, salt: FileSalt::new(group, index), offset: header.len() as u64, len_bytes })
        }
        Ok(false) => {
            let why = "its header is invalid or belongs to another snapshot".to_owned();
            Err(SnapshotError::Damage { file, offset: 0, why })
        }
        Err(version) => Err(SnapshotError::TooNew { file, version }),
    }
}

/// Reads the blocks of a file in order.
pub(super) struct Blocks {
    pub(super) file: String,
    pub(super) salt: FileSalt,
    /// The offset of the next block.
    pub(super) offset: u64,
    pub(super) len_bytes: u64,
}

impl Blocks {
    /// The next block; `None` if there is no valid one.
    pub(super) fn next(&mut self, disk: &mut dyn Disk) -> Result<Option<(BlockHeader, Bytes)>, DiskError> {
        let header_bytes = disk.read(&self.file, self.offset, BLOCK_HEADER_BYTES as u64)?;
        let Some(found) = block::decode_block_header(&header_bytes, self.salt, self.offset) else {
            return Ok(None);
        };
        let start = self.offset + BLOCK_HEADER_BYTES as u64;
        let end = start + u64::from(found.payload_bytes);
        if end > self.len_bytes {
            return Ok(None);
        }
        let payload = disk.read(&self.file, start, u64::from(found.payload_bytes))?;
        if !found.is_payload(&payload) {
            return Ok(None);
        }
        self.offset = end;
        Ok(Some((found.header, payload)))
    }
}
