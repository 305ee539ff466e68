//! Checks that each export in a file of lines has the last line that its first line announces.
//!
//! A file may have several exports, and lines outside of any: those of earlier releases, of a
//! filter, or of another program. A filter may also remove keys between the two lines, so a wrong
//! count is only a warning.

use super::item::Issue;
use crate::parts::marker::{FORMAT, Marker};
use console::terminal::exit::Failure;
use console::terminal::progress;

/// The export whose lines are being read.
#[derive(Default)]
pub(super) struct Completeness {
    /// The number of its first line, until its last one is found.
    open_since: Option<u64>,
    /// The keys since the previous marker.
    keys: u64,
}

impl Completeness {
    pub(super) fn count_key(&mut self) {
        self.keys += 1;
    }

    /// Takes the marker in this line. An error means that the following lines cannot be read.
    pub(super) fn add(&mut self, marker: Marker, line: u64) -> Result<Option<Issue>, Failure> {
        let found = std::mem::take(&mut self.keys);
        match marker {
            Marker::Begin { format } if format > FORMAT => Err(Failure::bad_input(format!(
                "line {line}: the export has format {format}, and this version reads up to format {FORMAT}; use the version that wrote it"
            ))),
            Marker::Begin { .. } => Ok(self.open_since.replace(line).map(truncated)),
            Marker::End { keys } => {
                self.open_since = None;
                Ok((keys != found).then(|| {
                    Issue::notice(format!(
                        "warning: line {line}: the export had {}, but {found} precede this line; unless you have filtered it, export again",
                        progress::keys(keys)
                    ))
                }))
            }
        }
    }

    /// The issue at the end of the input, if any.
    pub(super) fn end(self) -> Option<Issue> {
        self.open_since.map(truncated)
    }
}

fn truncated(first_line: u64) -> Issue {
    Issue::invalid(format!(
        "the export that begins in line {first_line} is incomplete: its last line, of type \"end\", is missing; export again, or delete line {first_line} to import what it has"
    ))
}
