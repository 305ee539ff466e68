//! The cost of the operations on documents, which grows with the size of each document.

use super::estimate::{self, Shape, Subject, Use};
use super::look;
use crate::growth::Addition;
use crate::limits::MAX_JSON_SCANNED_BYTES;
use crate::work::Task;
use bytes::Bytes;
use proto::limits::MAX_VALUE_BYTES;
use proto::ops::{JsonChange, JsonEdit, JsonProperty, JsonRead, JsonWrite};
use proto::values::json::{Path, Segment};
use std::collections::BTreeMap;
use std::slice::from_ref;
use storage::state::{DocumentRef, ShardState};

/// The most work of one command. Its budget ends it by then, even if it only compares numbers.
const MAX_WORK: u64 = MAX_JSON_SCANNED_BYTES as u64 * 6;
/// The longest text of a number.
const NUMBER_BYTES: usize = 24;
/// The work that counts as one element of a collection.
const ELEMENT_WORK: u64 = 128;

/// An operation that scans documents.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scans<'a> {
    Read(&'a JsonRead),
    Edit(&'a Bytes, &'a JsonEdit),
    SetAll(&'a [Bytes], &'a [(Path, Bytes)]),
}

fn text_of<'a>(state: &'a ShardState, key: &[u8]) -> &'a [u8] {
    look(state, key).ok().flatten().map_or(&[], DocumentRef::text)
}

impl Scans<'_> {
    /// Its work on the stored documents.
    pub(crate) fn work(self, state: &ShardState) -> u64 {
        self.work_on(|key| Subject::Text(text_of(state, key)))
    }

    /// Its work on the most expensive documents.
    pub(crate) fn potential(self) -> u64 {
        self.work_on(|_| Subject::Shape(Shape::WORST))
    }

    fn work_on<'s>(self, subject: impl Fn(&Bytes) -> Subject<'s>) -> u64 {
        let of_path =
            |key: &Bytes, path: &Path, usage| estimate::of_path(subject(key), &path.segments(), usage);
        match self {
            Scans::Read(JsonRead::Get { key, paths, .. }) => {
                limited_sum(paths.iter().map(|path| of_path(key, path, Use::default())))
            }
            Scans::Read(JsonRead::MGet { keys, path }) => {
                let segments = path.segments();
                limited_sum(keys.iter().map(|key| estimate::of_path(subject(key), &segments, Use::default())))
            }
            Scans::Read(JsonRead::Inspect { key, path, property }) => {
                limited_sum([of_path(key, path, use_by_read(property))])
            }
            Scans::Edit(key, edit) => {
                let added_bytes: usize = edit.change.values().iter().map(Bytes::len).sum();
                let new_text = estimate::of_scan(subject(key).bytes() as usize + added_bytes);
                limited_sum([of_path(key, &edit.path, use_by_edit(&edit.change)), new_text])
            }
            Scans::SetAll(keys, values) => {
                // Each value is set in the result of the ones before.
                let mut added = BTreeMap::<&Bytes, u64>::new();
                limited_sum(keys.iter().zip(values).map(|(key, (path, value))| {
                    let added = added.entry(key).or_default();
                    let subject = match subject(key) {
                        stored if *added == 0 => stored,
                        stored => Subject::Shape(Shape::typical(stored.bytes()).with_added(*added)),
                    };
                    *added += value.len() as u64;
                    let of_path = if path.is_root() {
                        0
                    } else {
                        estimate::of_path(subject, &path.segments(), Use::default())
                    };
                    of_path.saturating_add(estimate::of_scan(value.len()))
                }))
            }
        }
    }
}

/// Estimates take time too, so this stops at `MAX_WORK`.
fn limited_sum(parts: impl IntoIterator<Item = u64>) -> u64 {
    let add = |sum: u64, part: u64| Some(sum.saturating_add(part)).filter(|sum| *sum < MAX_WORK);
    parts.into_iter().try_fold(0, add).unwrap_or(MAX_WORK)
}

fn use_by_read(property: &JsonProperty) -> Use {
    match property {
        JsonProperty::Resp => Use { visits_values: true, is_recursive: true, argument_bytes: 0 },
        JsonProperty::Position { value, .. } => {
            let is_container = matches!(value[..], [b'[' | b'{', ..]);
            let argument_bytes = if is_container { value.len() as u64 } else { 0 };
            Use { visits_values: true, is_recursive: is_container, argument_bytes }
        }
        JsonProperty::Type { .. }
        | JsonProperty::StringLength
        | JsonProperty::ArrayLength
        | JsonProperty::ObjectLength
        | JsonProperty::Names
        | JsonProperty::Memory => Use::default(),
    }
}

fn use_by_edit(change: &JsonChange) -> Use {
    let patch_bytes = if let JsonChange::Merge(patch) = change { patch.len() as u64 } else { 0 };
    Use { argument_bytes: patch_bytes, ..Use::default() }
}

/// It must be cheap, so it does not look into the documents.
pub(crate) fn effort(state: &ShardState, read: &JsonRead) -> usize {
    let typical = |key: &Bytes| Subject::Shape(Shape::typical(text_of(state, key).len() as u64));
    (1 + Scans::Read(read).work_on(typical) / ELEMENT_WORK) as usize
}

pub(crate) fn read_task(read: &JsonRead) -> Task<'_> {
    Task::ScansDocuments(Scans::Read(read))
}

pub(crate) fn write_task(write: &JsonWrite) -> Task<'_> {
    match write {
        JsonWrite::Edit { edit, .. }
            if edit.path.is_root() && matches!(edit.change, JsonChange::Set(..) | JsonChange::Delete) =>
        {
            Task::Bounded
        }
        JsonWrite::Edit { key, edit } => Task::ScansDocuments(Scans::Edit(key, edit)),
        JsonWrite::MSet { keys, values } => Task::ScansDocuments(Scans::SetAll(keys, values)),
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
    let repeated = |key: &Bytes, path: &Path, value_bytes: usize| {
        if path.is_singular() {
            return 0;
        }
        // A match may also get the last name of the path, with its quotes, a colon and a comma.
        let segments = path.segments();
        let each = value_bytes + segments.last().and_then(Segment::name).map_or(0, |name| name.len() + 4);
        let matches = estimate::most_matches(text_of(state, key), &segments);
        matches.saturating_mul(each as u64).min(MAX_VALUE_BYTES as u64)
    };
    let all = |values: &[Bytes]| values.iter().map(|value| value.len() + 1).sum();
    match write {
        JsonWrite::Edit { key, edit } => {
            let is_number = matches!(edit.change, JsonChange::Increment(_) | JsonChange::Multiply(_));
            repeated(key, &edit.path, if is_number { NUMBER_BYTES } else { all(edit.change.values()) })
        }
        JsonWrite::MSet { keys, values } => keys
            .iter()
            .zip(values)
            .map(|(key, (path, value))| repeated(key, path, all(from_ref(value))))
            .sum(),
        JsonWrite::Put { .. } => 0,
    }
}
