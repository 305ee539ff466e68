//! The conflict file: this node's complete records of acknowledged writes that did not take effect.
//!
//! The core produces the records (`worker::io::Output::Conflicts`). Nothing in the node reads them
//! back, so no failure of this file stops it. `docs/internals/formats/conflicts.md` has the format.
//!
//! * `queue`: the records on their way from the event loop, and the threads that wait for them.
//! * `writer`: the thread that empties the queue.
//! * `file`: the segments and their size limit. `segment`: the encoding of one.
//! * `listing`: reads the file in pages. `commands`: a record as Redis commands.
//! * `status`, `recent_losses`: the figures for `QUARTET STATUS`.

pub(crate) mod commands;
mod file;
pub(crate) mod listing;
mod queue;
mod recent_losses;
mod segment;
mod status;
pub(crate) mod writer;

pub(crate) use queue::ConflictQueue;
pub(crate) use segment::{Series, is_segment};
pub(crate) use status::file_status;

/// Reads bytes as a segment and as the payload of a batch; for the fuzz targets.
pub(crate) fn read_all(disk: &mut dyn storage::disk::Disk, bytes: &[u8]) {
    let name = segment::Name { series: Series::Lost, number: 1 }.to_string();
    disk.write(&name, 0, bytes).expect("in-memory I/O cannot fail");
    let mut cursor = Some(listing::Cursor::default());
    while let Some(at) = cursor {
        cursor = listing::page(disk, at).expect("in-memory I/O cannot fail").next;
    }
    let payload = bytes.get(segment::FIRST_BATCH_BYTES + segment::BATCH_HEADER_BYTES..).unwrap_or_default();
    for stored in segment::split(bytes::Bytes::copy_from_slice(payload)).unwrap_or_default() {
        drop(stored.decode().map(|record| commands::of(&record)));
    }
}

#[cfg(test)]
pub(crate) mod tests;
