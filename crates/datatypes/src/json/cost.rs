//! The cost of the operations on documents, which grows with the size of each document.

use crate::collection::bytes_of;
use crate::growth::Addition;
use crate::limits::MAX_JSON_SCANNED_BYTES;
use crate::work::Task;
use bytes::Bytes;
use proto::json::{Path, Segment};
use proto::limits::MAX_VALUE_BYTES;
use proto::ops::{JsonChange, JsonProperty, JsonRead, JsonWrite};
use std::slice::from_ref;
use storage::state::ShardState;

/// The nanoseconds that scanning a byte takes.
const SCANNED_BYTE: u64 = 2;
/// The most work of one command.
const MAX_WORK: u64 = MAX_JSON_SCANNED_BYTES as u64 * SCANNED_BYTE;
/// A recursive segment scans each byte once for each level above it. This is a typical depth.
const TYPICAL_DEPTH: u64 = 8;
/// The longest text of a number.
const NUMBER_BYTES: usize = 24;
/// The bytes that count as one element of a collection.
const ELEMENT_BYTES: u64 = 64;

/// The work of scanning documents of this size several times.
pub(crate) fn work(bytes: u64, passes: u64) -> u64 {
    bytes.saturating_mul(passes).saturating_mul(SCANNED_BYTE).min(MAX_WORK)
}

/// About how often evaluating a path scans its document.
fn passes(path: &Path) -> u64 {
    let factor = |segment: &Segment| {
        segment.selectors.len() as u64 * if segment.is_recursive { TYPICAL_DEPTH } else { 1 }
    };
    path.segments.iter().map(factor).fold(1, u64::saturating_mul)
}

fn scans(read: &JsonRead) -> (&[Bytes], u64) {
    match read {
        JsonRead::Get { key, paths, .. } => {
            (from_ref(key), paths.iter().map(passes).fold(0, u64::saturating_add))
        }
        JsonRead::MGet { keys, path } => (keys, passes(path)),
        JsonRead::Inspect { key, path, property: JsonProperty::Resp } => {
            (from_ref(key), passes(path).saturating_mul(TYPICAL_DEPTH))
        }
        JsonRead::Inspect { key, path, .. } => (from_ref(key), passes(path)),
    }
}

pub(crate) fn effort(state: &ShardState, read: &JsonRead) -> usize {
    (1 + read_task(read).work(state) / SCANNED_BYTE / ELEMENT_BYTES) as usize
}

pub(crate) fn read_task(read: &JsonRead) -> Task<'_> {
    let (keys, passes) = scans(read);
    Task::ScansDocuments(keys, passes)
}

pub(crate) fn write_task(write: &JsonWrite) -> Task<'_> {
    match write {
        JsonWrite::Edit { edit, .. }
            if edit.path.is_root() && matches!(edit.change, JsonChange::Set(..) | JsonChange::Delete) =>
        {
            Task::Bounded
        }
        // One more pass builds the new text.
        JsonWrite::Edit { key, edit } => {
            Task::ScansDocuments(from_ref(key), passes(&edit.path).saturating_add(1))
        }
        JsonWrite::MSet { keys, values } => {
            Task::ScansDocuments(keys, values.iter().map(|(path, _)| passes(path)).max().unwrap_or(0))
        }
        JsonWrite::Put { .. } => Task::Bounded,
    }
}

pub(crate) fn addition(write: &JsonWrite) -> Addition<'_> {
    match write {
        JsonWrite::Edit { edit, .. } if edit.change.values().is_empty() => Addition::Nothing,
        JsonWrite::Edit { .. } | JsonWrite::MSet { .. } | JsonWrite::Put { .. } => Addition::AtPaths(write),
    }
}

/// The most bytes that a write adds beyond its arguments, because a path has several matches.
pub(crate) fn repeated_bytes(state: &ShardState, write: &JsonWrite) -> u64 {
    let repeated = |key: &Bytes, path: &Path, values: &[Bytes]| {
        if path.is_singular() {
            return 0;
        }
        // A match takes at least two bytes, and may get a name from the path.
        let each = values.iter().map(|value| value.len() + NUMBER_BYTES).sum::<usize>() + path.weight_bytes();
        (bytes_of(state, key) / 2).saturating_mul(each as u64).min(MAX_VALUE_BYTES as u64)
    };
    match write {
        JsonWrite::Edit { key, edit } => repeated(key, &edit.path, edit.change.values()),
        JsonWrite::MSet { keys, values } => {
            keys.iter().zip(values).map(|(key, (path, value))| repeated(key, path, from_ref(value))).sum()
        }
        JsonWrite::Put { .. } => 0,
    }
}
