//! Reads a snapshot file and checks every byte of it.

use super::block::{self, BLOCK_HEADER_BYTES, BlockHeader, BlockKind, FILE_HEADER_BYTES, FileKind, FileSalt};
use super::pieces::{AssembleError, SlotBuilder};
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

/// Decoded slots, each with the offset of its first block and its digest.
type Slots = BTreeMap<Slot, (u64, u128, SlotState)>;

/// Reads and checks a whole snapshot, with its base if it is a delta. Blocking.
///
/// # Errors
/// [`SnapshotError`].
pub fn read(disk: &mut dyn Disk, group: GroupId, index: LogIndex) -> Result<Snapshot, SnapshotError> {
    let (mut blocks, base) = open(disk, group, index)?;
    let (mut slots, tables, footer) = read_content(disk, &mut blocks, index, &Slots::new(), None)?;
    if let Some(base) = base {
        let mut blocks = open_full(disk, group, base)?;
        let (unchanged, ..) = read_content(disk, &mut blocks, base, &slots, None)?;
        slots.extend(
            unchanged
                .into_iter()
                .map(|(slot, (_, digest, state))| (slot, (FILE_HEADER_BYTES as u64, digest, state))),
        );
    }
    // A delta also differs from its footer if its base was replaced by another file.
    let error = if base.is_some() { Blocks::damage } else { Blocks::invalid };
    match_footer(slots, tables, footer).map_err(|(offset, why)| error(&blocks, offset, &why))
}

/// Checks the slots against the footer. An error has the offset and the reason.
fn match_footer(mut slots: Slots, tables: Bytes, footer: Footer) -> Result<Snapshot, (u64, String)> {
    let mut found = Vec::with_capacity(footer.slots.len());
    for (slot, digest) in footer.slots {
        let (offset, decoded_digest, state) = slots.remove(&slot).unwrap_or_default();
        if decoded_digest != digest {
            return Err((offset, format!("slot {slot} does not match its digest")));
        }
        found.push((slot, state));
    }
    if let Some((slot, (offset, ..))) = slots.pop_first() {
        return Err((offset, format!("slot {slot} is not in the footer")));
    }
    Ok(Snapshot { point: footer.point, slots: found, tables })
}

/// The slots, tables and footer of one file. Slots that are `replaced` are not decoded. What is
/// passed to `visit` is not kept.
fn read_content(
    disk: &mut dyn Disk,
    blocks: &mut Blocks,
    index: LogIndex,
    replaced: &Slots,
    mut visit: Option<&mut dyn FnMut(&SlotState)>,
) -> Result<(Slots, Bytes, Footer), SnapshotError> {
    let mut slots = Slots::new();
    let mut builder: Option<(Slot, u64, SlotBuilder)> = None;
    let mut tables = BytesMut::new();
    let mut tables_number = 0;
    let mut visited_digest = 0_u128;
    let footer: Footer = loop {
        let offset = blocks.offset;
        let Some((header, payload)) = blocks.next(disk)? else {
            return Err(blocks.damage(offset, "a block is truncated or has an invalid checksum"));
        };
        let invalid = |why: &str| blocks.invalid(offset, why);
        match header.kind {
            BlockKind::Slot if replaced.contains_key(&header.slot) => {}
            BlockKind::Slot => {
                let (slot, begun, mut current) =
                    builder.take().unwrap_or_else(|| (header.slot, offset, SlotBuilder::new(header.slot)));
                let taken = if slot == header.slot {
                    current.push(header.number, header.last, &payload)
                } else {
                    Err(AssembleError::OutOfOrder)
                };
                match taken {
                    Err(error) => return Err(invalid(&format!("slot {slot} has {error}"))),
                    Ok(None) => {
                        if let Some(visit) = &mut visit {
                            let part = current.take_finished();
                            visited_digest = visited_digest.wrapping_add(part.digest());
                            visit(&part);
                        }
                        builder = Some((slot, begun, current));
                    }
                    Ok(Some(mut state)) => {
                        let digest = state.digest().wrapping_add(std::mem::take(&mut visited_digest));
                        if let Some(visit) = &mut visit {
                            visit(&std::mem::take(&mut state));
                        }
                        if slots.insert(slot, (begun, digest, state)).is_some() {
                            return Err(invalid("it contains a slot twice"));
                        }
                    }
                }
            }
            BlockKind::Tables if header.number == tables_number => {
                tables_number += 1;
                tables.extend_from_slice(&payload);
            }
            BlockKind::Tables => return Err(invalid("its tables are not in order")),
            BlockKind::Base => return Err(invalid("it names a base in the wrong place")),
            BlockKind::Footer => {
                break postcard::from_bytes(&payload).map_err(|_| invalid("its footer is malformed"))?;
            }
        }
    };
    if blocks.offset != blocks.len_bytes {
        return Err(blocks.damage(blocks.offset, "unexpected data follows its footer"));
    }
    if builder.is_some() || footer.point.index != index || footer.tables_bytes != tables.len() as u64 {
        return Err(blocks.invalid(blocks.offset, "its footer does not match its content"));
    }
    Ok((slots, tables.freeze(), footer))
}

/// Passes the slots of a full snapshot to `visit`, large ones in parts, and keeps only one part in
/// memory. It checks every digest, and returns the snapshot with its slots emptied.
///
/// # Errors
/// The file is missing or damaged. Some slots may have been visited.
pub fn visit_slots(
    disk: &mut dyn Disk,
    group: GroupId,
    index: LogIndex,
    visit: &mut dyn FnMut(&SlotState),
) -> Result<Snapshot, SnapshotError> {
    let mut blocks = open_full(disk, group, index)?;
    let (slots, tables, footer) = read_content(disk, &mut blocks, index, &Slots::new(), Some(visit))?;
    match_footer(slots, tables, footer).map_err(|(offset, why)| blocks.invalid(offset, &why))
}

/// Checks the file's header. Returns the blocks of its content, and its base if it is a delta.
pub(super) fn open(
    disk: &mut dyn Disk,
    group: GroupId,
    index: LogIndex,
) -> Result<(Blocks, Option<LogIndex>), SnapshotError> {
    let file = file_name(group, index);
    let Some(len_bytes) = disk.len_bytes(&file)? else { return Err(SnapshotError::Missing { file }) };
    let header = disk.read(&file, 0, FILE_HEADER_BYTES as u64)?;
    let is_kind = |kind| block::is_file_header(&header, kind, group, index);
    let offset = header.len() as u64;
    let mut blocks = Blocks { file, salt: FileSalt::new(group, index), offset, len_bytes };
    match is_kind(FileKind::Snapshot) {
        Ok(true) => Ok((blocks, None)),
        Ok(false) if is_kind(FileKind::Delta) == Ok(true) => {
            let first = blocks.next(disk)?.filter(|(header, _)| header.kind == BlockKind::Base);
            match first.and_then(|(_, payload)| payload[..].try_into().ok()) {
                Some(base) => Ok((blocks, Some(LogIndex(u64::from_le_bytes(base))))),
                None => Err(blocks.damage(offset, "the block that names its base is invalid")),
            }
        }
        Ok(false) => Err(blocks.damage(0, "its header is invalid or belongs to another snapshot")),
        Err(version) => Err(SnapshotError::TooNew { file: blocks.file, version }),
    }
}

fn open_full(disk: &mut dyn Disk, group: GroupId, index: LogIndex) -> Result<Blocks, SnapshotError> {
    match open(disk, group, index)? {
        (blocks, None) => Ok(blocks),
        (blocks, Some(_)) => Err(blocks.damage(0, "it is a delta, but a full snapshot is needed")),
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
    fn damage(&self, offset: u64, why: &str) -> SnapshotError {
        SnapshotError::Damage { file: self.file.clone(), offset, why: why.to_owned() }
    }

    fn invalid(&self, offset: u64, why: &str) -> SnapshotError {
        SnapshotError::Invalid { file: self.file.clone(), offset, why: why.to_owned() }
    }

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
