//! Reads the conflict file in pages, while the writer may append and drop records.
//!
//! A listing returns every record that is in the file throughout: first the lost writes and values,
//! then the routine records, each in the order in which they were written.

use super::segment::{self, Name, Series};
use proto::request::conflict_record::ConflictRecord;
use std::fmt;
use std::str::FromStr;
use storage::disk::{Disk, DiskError};

/// A position in the file. The default is its beginning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    segment: Name,
    offset: u64,
}

impl Cursor {
    pub(crate) fn series(self) -> Series {
        self.segment.series
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.segment.series.name(), self.segment.number, self.offset)
    }
}

impl FromStr for Cursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Cursor, ()> {
        let [series, number, offset] = text.split('-').collect::<Vec<_>>()[..] else { return Err(()) };
        let offset = offset.parse::<u32>().map_err(drop)?.into();
        Ok(Cursor { segment: Name::of_parts(series, number).ok_or(())?, offset })
    }
}

/// One page.
#[derive(Debug, Default)]
pub(crate) struct Page {
    /// Each with its ID.
    pub records: Vec<(u64, ConflictRecord)>,
    /// What could not be read.
    pub errors: Vec<String>,
    /// Whether the oldest segment of records that are not routine is gone.
    pub lacks_oldest: bool,
    pub next: Option<Cursor>,
}

/// Reads the page at a cursor, or the first one that remains after it.
pub(crate) fn page(disk: &mut dyn Disk, cursor: Cursor) -> Result<Page, DiskError> {
    let all = Name::all(disk)?;
    let lacks_oldest = all.first().is_some_and(|first| first.series == Series::Lost && first.number > 1);
    let mut rest = all.into_iter().filter(|name| *name >= cursor.segment);
    let Some(segment) = rest.next() else { return Ok(Page { lacks_oldest, ..Page::default() }) };
    let chunk = segment::read(disk, segment, if segment == cursor.segment { cursor.offset } else { 0 });
    let records: Vec<_> =
        chunk.records.iter().filter_map(|stored| Some((stored.id, stored.decode()?))).collect();
    let mut errors = chunk.errors;
    if records.len() < chunk.records.len() {
        errors.push(format!(
            "{segment} has records that this build cannot decode; use a newer Quartet version"
        ));
    }
    let within = chunk.next.map(|offset| Cursor { segment, offset });
    let next = within.or(rest.next().map(|segment| Cursor { segment, offset: 0 }));
    Ok(Page { records, errors, lacks_oldest, next })
}
