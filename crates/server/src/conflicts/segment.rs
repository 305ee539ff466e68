//! The names and the encoding of the conflict file's segments.
//!
//! A segment is a header and a sequence of checksummed batches. Each batch is durable before the
//! next is written, and a segment is never continued after a restart or a failed write. So only its
//! last batch can be torn, and any other invalid batch is damage.

use crate::limits::MAX_CONFLICT_PAGE_BYTES;
use bytes::{Buf, Bytes};
use proto::request::conflict_record::{ConflictRecord, Loss};
use std::fmt;
use storage::disk::{Disk, DiskError};

const MAGIC: [u8; 8] = *b"QRTCNFLT";
const VERSION: u16 = 1;
/// The length of a segment's header.
pub(super) const FIRST_BATCH_BYTES: usize = 14;
pub(super) const BATCH_HEADER_BYTES: usize = 12;
/// A record's ID and length.
const RECORD_HEADER_BYTES: usize = 12;

/// A sequence of segments. Routine records have their own, so that they can be dropped first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Series {
    /// What a single Redis server would have kept.
    #[default]
    Lost,
    /// Expired writes, duplicates and superseded expiries.
    Routine,
}

impl Series {
    pub(crate) const ALL: [Series; 2] = [Series::Lost, Series::Routine];

    pub(super) fn of(record: &ConflictRecord) -> Series {
        if record.loss.is_routine() { Series::Routine } else { Series::Lost }
    }

    pub(super) fn name(self) -> &'static str {
        observe::conflict_metrics::KINDS[self as usize]
    }
}

/// The name of a segment. Each series is numbered from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub series: Series,
    pub number: u32,
}

impl Name {
    fn parse(file: &str) -> Option<Name> {
        let (series, number) = file.strip_prefix("conflicts-")?.strip_suffix(".qc")?.split_once('-')?;
        Name::of_parts(series, number).filter(|name| name.to_string() == file)
    }

    pub(super) fn of_parts(series: &str, number: &str) -> Option<Name> {
        let series = Series::ALL.into_iter().find(|known| known.name() == series)?;
        Some(Name { series, number: number.parse().ok()? })
    }

    /// The segments in a directory, in order.
    pub(super) fn all(disk: &mut dyn Disk) -> Result<Vec<Name>, DiskError> {
        Ok(disk.list()?.iter().filter_map(|file| Name::parse(file)).collect())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "conflicts-{}-{:010}.qc", self.series.name(), self.number)
    }
}

/// Whether a file of the data directory belongs to the conflict file.
pub(crate) fn is_segment(file: &str) -> bool {
    Name::parse(file).is_some()
}

/// An encoded record.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    /// Identifies the record on every replica and in every replay.
    pub id: u64,
    body: Bytes,
}

impl Stored {
    pub(super) fn new(record: &ConflictRecord) -> Stored {
        // A write loses at most one value of each kind, and a replay may notice that at another
        // time.
        let loss = match &record.loss {
            Loss::LateExpiry(_) => &Loss::LateExpiry(Bytes::new()),
            Loss::NotRestored(_) => &Loss::NotRestored(Bytes::new()),
            &Loss::ExpiredValue { was_renewed, .. } => {
                &Loss::ExpiredValue { item: Bytes::new(), was_renewed }
            }
            writes => writes,
        };
        let identity = encoded(&(&record.key, record.dot, record.time, loss));
        Stored { id: xxhash_rust::xxh3::xxh3_64(&identity), body: encoded(record).into() }
    }

    pub(super) fn decode(&self) -> Option<ConflictRecord> {
        postcard::from_bytes(&self.body).ok()
    }

    pub(super) fn len_bytes(&self) -> usize {
        RECORD_HEADER_BYTES + self.body.len()
    }
}

fn encoded(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("a record can be serialized")
}

fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

fn without_checksum(bytes: &[u8]) -> Option<&[u8]> {
    let (body, checksum) = bytes.split_last_chunk()?;
    (crc32c::crc32c(body) == u32::from_le_bytes(*checksum)).then_some(body)
}

/// The beginning of every segment.
pub(super) fn header() -> Vec<u8> {
    with_checksum([&MAGIC[..], &VERSION.to_le_bytes()].concat())
}

/// Encodes a batch, which must be shorter than 4 GiB.
pub(super) fn batch(records: &[Stored]) -> Vec<u8> {
    let length = |bytes: &[u8]| u32::try_from(bytes.len()).expect("it fits in the file").to_le_bytes();
    let mut payload = Vec::new();
    for Stored { id, body } in records {
        payload.extend(id.to_le_bytes().into_iter().chain(length(body)));
        payload.extend_from_slice(body);
    }
    [with_checksum([length(&payload), crc32c::crc32c(&payload).to_le_bytes()].concat()), payload].concat()
}

/// The records in the payload of a batch.
pub(super) fn split(mut payload: Bytes) -> Option<Vec<Stored>> {
    let mut records = Vec::new();
    while !payload.is_empty() {
        let id = payload.try_get_u64_le().ok()?;
        let len_bytes = payload.try_get_u32_le().ok()? as usize;
        records.push(Stored { id, body: (len_bytes <= payload.len()).then(|| payload.split_to(len_bytes))? });
    }
    Some(records)
}

/// Consecutive batches of a segment.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    pub records: Vec<Stored>,
    /// What could not be read.
    pub errors: Vec<String>,
    /// The offset of the next chunk.
    pub next: Option<u64>,
}

/// Reads about one page of a segment. The first has offset 0.
pub(super) fn read(disk: &mut dyn Disk, name: Name, offset: u64) -> Chunk {
    let mut chunk = Chunk::default();
    let file = name.to_string();
    match read_into(&mut chunk, disk, &file, offset) {
        Ok(next) => chunk.next = next,
        // The writer may have dropped the segment meanwhile.
        Err(_) if disk.len_bytes(&file) == Ok(None) => {}
        Err(error) => chunk.errors.push(format!("cannot read {error}")),
    }
    chunk
}

fn read_into(
    chunk: &mut Chunk,
    disk: &mut dyn Disk,
    file: &str,
    mut offset: u64,
) -> Result<Option<u64>, DiskError> {
    const PAGE_BYTES: u64 = MAX_CONFLICT_PAGE_BYTES as u64;
    let end = disk.len_bytes(file)?.unwrap_or(0);
    let mut bytes = disk.read(file, offset.min(end), PAGE_BYTES.min(end.saturating_sub(offset)))?;
    if offset == 0 {
        // A segment gets no batch until its header is durable.
        if bytes.len() <= FIRST_BATCH_BYTES {
            return Ok(None);
        }
        if let Err(why) = check_header(&bytes.split_to(FIRST_BATCH_BYTES)) {
            chunk.errors.push(format!("{file} {why}"));
            return Ok(None);
        }
        offset = FIRST_BATCH_BYTES as u64;
    }
    let first = offset;
    while let Some(header) = bytes.get(..BATCH_HEADER_BYTES) {
        let Some(mut fields) = without_checksum(header) else {
            let is_torn = header.iter().all(|byte| *byte == 0) && end - offset <= 2 * PAGE_BYTES;
            chunk.errors.extend((!is_torn).then(|| format!("{file} is damaged from byte {offset} on")));
            return Ok(None);
        };
        let len_bytes = u64::from(fields.get_u32_le());
        let checksum = fields.get_u32_le();
        let start = offset + BATCH_HEADER_BYTES as u64;
        let next = offset + BATCH_HEADER_BYTES as u64 + len_bytes;
        if next > end {
            return Ok(None);
        }
        bytes.advance(BATCH_HEADER_BYTES);
        if len_bytes > bytes.len() as u64 {
            if offset > first {
                return Ok(Some(offset));
            }
            bytes = disk.read(file, start, len_bytes)?;
        }
        let payload = bytes.split_to(bytes.len().min(len_bytes as usize));
        match (crc32c::crc32c(&payload) == checksum).then(|| split(payload)) {
            Some(Some(records)) => chunk.records.extend(records),
            None if next == end => {}
            _ => chunk.errors.push(format!("{file} is damaged from byte {offset} to {next}")),
        }
        offset = next;
    }
    Ok((offset > first && offset + BATCH_HEADER_BYTES as u64 <= end).then_some(offset))
}

fn check_header(header: &[u8]) -> Result<(), String> {
    match without_checksum(header).and_then(|body| body.strip_prefix(&MAGIC)).map(|mut it| it.get_u16_le()) {
        Some(VERSION) => Ok(()),
        Some(version) => Err(format!(
            "has format version {version}, but this build supports up to {VERSION}; use a newer Quartet version"
        )),
        None => Err("has a damaged header".to_owned()),
    }
}

/// Reads a whole segment.
pub(super) fn chunks(disk: &mut dyn Disk, name: Name) -> impl Iterator<Item = Chunk> {
    let mut next = Some(0);
    std::iter::from_fn(move || {
        let chunk = read(disk, name, next?);
        next = chunk.next;
        Some(chunk)
    })
}
