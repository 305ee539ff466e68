//! Opens a log: replays everything that is durable, truncates a torn tail, and rejects damage.
//!
//! At most one frame is in flight. The start of a segment (header and checkpoint, in one write) is
//! fsynced before the next frame is written. An invalid frame therefore has one of two causes:
//!
//! * A later frame follows it. It was once durable, so this is damage, and the node must not vote
//!   based on the remainder. The header of the later frame is sufficient proof, because it shows
//!   that its write had started.
//! * Nothing follows it. It was never acknowledged, and is truncated.
//!
//! The last frame is rewritten and fsynced, because after a failed fsync in an earlier run, the
//! page cache may hold bytes that are not on disk.
//!
//! A log that ends in a segment with a `continuation` record has lost its newest segment.
//!
//! One segment is in memory at a time. No file of a damaged log is changed or removed.
//!
//! Invariant: the result is a prefix of the sealed batches and includes every completed batch.

use super::deferred::{Batches, DeferredEntries};
use super::frame::{self, BLOCK_BYTES, FrameHeader, FrameKind, SegmentHeader, SegmentStart};
use super::ledger::{Ledger, SegmentState};
use super::record::{self, Item};
use super::replay::{Replay, Replayed};
use super::{
    EntryBudget, LogError, LogOwner, Recovered, SegmentSizes, TruncatedTail, continuation, damage, segments,
};
use crate::data_dir::{self, Phase};
use crate::disk::{self, Disk};
use bytes::Bytes;

/// The end of the log, where the next frame goes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tail {
    pub(super) number: u64,
    pub(super) len_bytes: u64,
    pub(super) offset: u64,
    pub(super) next_sequence: u64,
    /// The header checksum of the newest frame.
    pub(super) checksum: u32,
}

pub(super) struct Opened {
    pub(super) ledger: Ledger,
    pub(super) tail: Tail,
    pub(super) spare_bytes: Option<u64>,
    pub(super) recovered: Recovered,
    pub(super) deferred: DeferredEntries,
}

/// A segment whose valid frames have been read.
struct ScannedSegment {
    batches: Batches,
    header: SegmentHeader,
    /// The offset of its newest frame.
    newest_offset: u64,
    /// Whether it records that the next segment was begun.
    is_continued: bool,
    tail: Tail,
}

pub(super) fn open(
    disk: &mut dyn Disk,
    owner: &LogOwner,
    sizes: &SegmentSizes,
    budget: EntryBudget<'_>,
) -> Result<Opened, LogError> {
    let mut replay = Replay::new(budget);
    let mut scanned: Vec<ScannedSegment> = Vec::new();
    let mut last_bytes = None;
    let mut never_begun = None;
    let numbers: Vec<u64> =
        disk.list()?.iter().filter_map(|name| segments::segment_number(owner.core, name)).collect();
    for (at, &number) in numbers.iter().enumerate() {
        let file = segments::segment_name(owner.core, number);
        if at > 0 && numbers[at - 1] + 1 != number {
            return Err(damage(&file, 0, format!("the preceding segment {} is missing", number - 1)));
        }
        let bytes = read_whole(disk, &file)?;
        match begin(&file, &bytes, owner, number, scanned.last())? {
            Some((header, checkpoint)) => {
                let groups = decode(&file, BLOCK_BYTES, payload(&bytes, owner, number, &checkpoint))?;
                replay.begin_segment(number, header.len_bytes);
                replay.checkpoint(&file, groups, scanned.is_empty())?;
                scanned.push(read_frames(file, &bytes, owner, &header, &checkpoint, &mut replay)?);
                last_bytes = (at + 1 == numbers.len()).then_some(bytes);
            }
            None if at + 1 < numbers.len() => {
                return Err(damage(
                    &file,
                    0,
                    "the segment header is invalid, but a later segment exists".to_owned(),
                ));
            }
            None if scanned.is_empty() && (number > 1 || was_created(disk)) => {
                return Err(damage(
                    &file,
                    0,
                    "the segment header is invalid, and no earlier segment exists".to_owned(),
                ));
            }
            None => never_begun = Some(file),
        }
    }
    let Some(newest) = scanned.last() else { return create(disk, owner, sizes) };
    if newest.is_continued {
        let defect = if never_begun.is_some() { "has no valid header" } else { "is missing" };
        let why = format!("the segment {defect}, but {} records that it was begun", newest.batches.file);
        return Err(damage(&segments::segment_name(owner.core, newest.tail.number + 1), 0, why));
    }
    let Replayed { ledger, groups, deferred } = replay.finish(owner.core)?;
    // If the last segment was never begun, the log ends in the one before it.
    let bytes = last_bytes.map_or_else(|| read_whole(disk, &newest.batches.file), Ok)?;
    let truncated_tail = repair_tail(disk, newest, &bytes)?;
    let tail = newest.tail;
    never_begun.iter().try_for_each(|file| disk.remove(file))?;
    let spare_bytes = keep_spare(disk, owner)?;
    disk.sync_dir()?;
    repair_continuations(disk, owner, &scanned)?;
    let deferred =
        DeferredEntries::new(scanned.into_iter().map(|segment| segment.batches).collect(), deferred);
    Ok(Opened { ledger, tail, spare_bytes, recovered: Recovered { groups, truncated_tail }, deferred })
}

/// Whether the data directory records that the first segment was once durable.
fn was_created(disk: &mut dyn Disk) -> bool {
    !data_dir::load(disk).is_ok_and(|state| state.is_none_or(|state| state.phase != Phase::Begun))
}

/// Writes the continuation records that a crash or an earlier release has left out. The last one is
/// always rewritten, because its fsync may have failed. The newest segment must be durable.
fn repair_continuations(
    disk: &mut dyn Disk,
    owner: &LogOwner,
    scanned: &[ScannedSegment],
) -> Result<(), LogError> {
    for (age, segment) in scanned.iter().rev().enumerate().skip(1) {
        if age == 1 || !segment.is_continued {
            disk::run(
                disk,
                &continuation::write_ops(owner, segment.tail.number, segment.tail.next_sequence),
            )?;
        }
    }
    Ok(())
}

fn read_whole(disk: &mut dyn Disk, file: &str) -> Result<Bytes, LogError> {
    let len_bytes = disk.len_bytes(file)?.unwrap_or(0);
    Ok(disk.read(file, 0, len_bytes)?)
}

/// Creates the first segment of an empty log.
fn create(disk: &mut dyn Disk, owner: &LogOwner, sizes: &SegmentSizes) -> Result<Opened, LogError> {
    let spare_bytes = keep_spare(disk, owner)?;
    let number = 1;
    let mut ledger = Ledger::default();
    let file = segments::segment_name(owner.core, number);
    let len_bytes = sizes.of(number);
    let first = segments::preamble(owner, number, len_bytes, 1, 0, segments::checkpoint_frame(&ledger));
    disk.create(&file, len_bytes)?;
    disk.write(&file, 0, &first.bytes)?;
    disk.sync(&file)?;
    disk.sync_dir()?;
    ledger.segments.push_back(SegmentState::new(number, len_bytes));
    let offset = first.bytes.len() as u64;
    let tail = Tail { number, len_bytes, offset, next_sequence: 2, checksum: first.checksum };
    Ok(Opened {
        ledger,
        tail,
        spare_bytes,
        recovered: Recovered::default(),
        deferred: DeferredEntries::default(),
    })
}

/// Cleans up after interrupted maintenance. Only the length of a spare matters, not its content.
fn keep_spare(disk: &mut dyn Disk, owner: &LogOwner) -> Result<Option<u64>, LogError> {
    disk.remove(&segments::preparing_name(owner.core))?;
    let reserved = segments::reserved_prefix(owner.core);
    disk.list()?.iter().filter(|file| file.starts_with(&reserved)).try_for_each(|file| disk.remove(file))?;
    Ok(disk.len_bytes(&segments::spare_name(owner.core))?)
}

/// Returns the header and the checkpoint of a segment if both are valid. `None` if the segment was
/// never started, or a crash tore its first write. In that case, nothing in it was acknowledged.
fn begin(
    file: &str,
    bytes: &Bytes,
    owner: &LogOwner,
    number: u64,
    before: Option<&ScannedSegment>,
) -> Result<Option<(SegmentHeader, FrameHeader)>, LogError> {
    let header = match frame::decode_segment_header(bytes) {
        SegmentStart::TooNew(version) => return Err(LogError::TooNew { file: file.to_owned(), version }),
        SegmentStart::Header(header) => {
            check_owner(file, &header, owner)?;
            // Another number: a recycled file whose new header never became durable.
            Some(header).filter(|header| header.number == number)
        }
        SegmentStart::Unreadable => None,
    };
    let salt = frame::salt(owner, number);
    let checkpoint = header.and_then(|header| {
        frame::frame_header_at(bytes, salt, BLOCK_BYTES)
            .filter(|frame| frame.kind == FrameKind::Checkpoint && frame.sequence == header.first_sequence)
            .filter(|frame| frame.previous == header.previous)
            .filter(|frame| frame::payload_at(bytes, salt, BLOCK_BYTES, frame).is_some())
    });
    let (Some(header), Some(checkpoint)) = (header, checkpoint) else {
        // Only a frame after the checkpoint proves that the first write was durable. The checkpoint
        // alone may have survived a torn write.
        let first =
            header.map(|header| header.first_sequence).or(before.map(|before| before.tail.next_sequence));
        if let Some(offset) = successor(bytes, salt, BLOCK_BYTES, first) {
            return Err(damage(
                file,
                0,
                format!("the segment header or checkpoint is invalid, but a batch follows at byte {offset}"),
            ));
        }
        return Ok(None);
    };
    if (bytes.len() as u64) < header.len_bytes {
        return Err(damage(
            file,
            bytes.len() as u64,
            format!("the file ends here instead of at byte {}", header.len_bytes),
        ));
    }
    if let Some(before) = before
        && (header.first_sequence != before.tail.next_sequence || header.previous != before.tail.checksum)
    {
        let why = format!(
            "batch {} is missing or invalid, and the next segment continues with batch {}",
            before.tail.next_sequence, header.first_sequence
        );
        return Err(damage(&before.batches.file, before.tail.offset, why));
    }
    Ok(Some((header, checkpoint)))
}

fn check_owner(file: &str, header: &SegmentHeader, owner: &LogOwner) -> Result<(), LogError> {
    let foreign = |why: String| Err(LogError::Foreign { file: file.to_owned(), why });
    if header.cluster != owner.cluster {
        return foreign(format!("it belongs to cluster {}, not to {}", header.cluster, owner.cluster));
    }
    if header.node != owner.node || header.core != owner.core {
        let node = header.node;
        let core = header.core;
        return foreign(format!(
            "it belongs to core {core} of node {node}, not to core {} of node {}",
            owner.core, owner.node
        ));
    }
    Ok(())
}

/// Returns the offset of a frame header after `from` that was written once frame `sequence` was
/// durable. If `sequence` is `None`, any frame matches.
fn successor(bytes: &[u8], salt: u32, from: u64, sequence: Option<u64>) -> Option<u64> {
    let offsets = (from + BLOCK_BYTES..bytes.len() as u64).step_by(BLOCK_BYTES as usize);
    // A frame takes at least one block, so only a few sequence numbers are possible at each offset.
    // The payload of a torn frame is very unlikely to match one.
    offsets.into_iter().find(|&offset| {
        let blocks = (offset - from) / BLOCK_BYTES;
        frame::frame_header_at(bytes, salt, offset).is_some_and(|found| {
            sequence.is_none_or(|sequence| found.sequence > sequence && found.sequence - sequence <= blocks)
        })
    })
}

/// Replays the frames of a segment up to the first invalid one.
fn read_frames(
    file: String,
    bytes: &[u8],
    owner: &LogOwner,
    header: &SegmentHeader,
    checkpoint: &FrameHeader,
    replay: &mut Replay<'_>,
) -> Result<ScannedSegment, LogError> {
    let salt = frame::salt(owner, header.number);
    let mut newest_offset = 0; // header and checkpoint were one write
    let first_offset = BLOCK_BYTES + checkpoint.frame_bytes();
    let mut tail = Tail {
        number: header.number,
        len_bytes: header.len_bytes,
        offset: first_offset,
        next_sequence: header.first_sequence + 1,
        checksum: checkpoint.checksum,
    };
    while let Some((found, payload)) = frame::frame_header_at(bytes, salt, tail.offset)
        .filter(|found| found.kind == FrameKind::Records && found.sequence == tail.next_sequence)
        .filter(|found| found.previous == tail.checksum)
        .and_then(|found| Some((found, frame::payload_at(bytes, salt, tail.offset, &found)?)))
    {
        for item in decode(&file, tail.offset, payload)? {
            replay.item(&file, tail.offset, item)?;
        }
        newest_offset = tail.offset;
        tail.offset += found.frame_bytes();
        tail.next_sequence += 1;
        tail.checksum = found.checksum;
    }
    let batches = Batches { file, salt, offsets: first_offset..tail.offset, previous: checkpoint.checksum };
    // An earlier release that lost the next segment has appended here, which outdates the record.
    let is_continued = continuation::read(bytes, salt).is_some_and(|next| next >= tail.next_sequence);
    Ok(ScannedSegment { batches, header: *header, newest_offset, is_continued, tail })
}

/// Repairs the end of the log. Fails if a frame follows the end. Otherwise zeroes a torn frame,
/// rewrites the newest frame, upgrades the segment to the current version, and fsyncs.
fn repair_tail(
    disk: &mut dyn Disk,
    newest: &ScannedSegment,
    bytes: &[u8],
) -> Result<Option<TruncatedTail>, LogError> {
    let file = &newest.batches.file;
    let salt = newest.batches.salt;
    let cut = newest.tail.offset;
    let torn = frame::frame_header_at(bytes, salt, cut)
        .filter(|torn| torn.sequence == newest.tail.next_sequence && torn.previous == newest.tail.checksum);
    let last_block = torn.map_or(cut, |torn| cut + torn.frame_bytes() - BLOCK_BYTES);
    if let Some(offset) = successor(bytes, salt, last_block, Some(newest.tail.next_sequence)) {
        let why = format!(
            "batch {} is invalid, but another batch follows at byte {offset}",
            newest.tail.next_sequence
        );
        return Err(damage(file, cut, why));
    }
    if let Some(torn) = torn {
        let end = (cut + torn.frame_bytes()).min(newest.tail.len_bytes);
        disk.write(file, cut, &vec![0; (end - cut) as usize])?;
    }
    disk.write(file, newest.newest_offset, &bytes[newest.newest_offset as usize..cut as usize])?;
    if newest.header.version < frame::VERSION {
        // This build appends to the segment. An older build cannot read the new records, and must
        // report a version error instead of damage. The header fits in one sector, so this write is
        // atomic.
        disk.write(file, 0, &frame::encode_segment_header(&newest.header))?;
    }
    disk.sync(file)?;
    Ok(torn.map(|_| TruncatedTail { file: file.clone(), offset: cut }))
}

fn payload<'a>(bytes: &'a Bytes, owner: &LogOwner, number: u64, checkpoint: &FrameHeader) -> &'a [u8] {
    frame::payload_at(bytes, frame::salt(owner, number), BLOCK_BYTES, checkpoint).expect("checked by begin()")
}

fn decode(file: &str, offset: u64, payload: &[u8]) -> Result<Vec<Item>, LogError> {
    record::decode(payload)
        .ok_or_else(|| damage(file, offset, "the checksum matches, but the records are malformed".to_owned()))
}
