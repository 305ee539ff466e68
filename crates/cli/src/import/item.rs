//! What a source of keys passes on: parts of keys, function libraries, and remarks on what cannot
//! be imported.
//!
//! Every source calls a function with them as it goes on, so nothing piles up.

use crate::terminal::exit::{Exit, Failure};
use crate::transfer::{Part, quoted};
use client::Bytes;
use proto::limits::MAX_VALUE_BYTES;

/// One thing that a source has found.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Found {
    Part(Part),
    /// The source code of a function library.
    Library(Bytes),
    Left(Remark),
}

/// Takes what was found. Its error ends the reading.
pub(crate) type Take<'a> = dyn FnMut(Found) -> Result<(), Failure> + 'a;

/// Something that could not be taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Remark {
    pub(crate) exit: Exit,
    /// What it is, why it was left, and what to do.
    pub(crate) text: String,
}

/// A key that a remark is about.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject<'a> {
    /// The line that it stands in, if it came from one.
    pub(crate) line: Option<u64>,
    pub(crate) database: u64,
    pub(crate) key: &'a [u8],
}

impl<'a> Subject<'a> {
    pub(crate) fn new(database: u64, key: &'a [u8]) -> Subject<'a> {
        Subject { line: None, database, key }
    }

    pub(crate) fn remark(self, exit: Exit, why: &str) -> Remark {
        let line = self.line.map(|line| format!("line {line}: ")).unwrap_or_default();
        let database =
            if self.database > 0 { format!(" in database {}", self.database) } else { String::new() };
        Remark { exit, text: format!("{line}{}{database}: {why}", quoted(self.key)) }
    }

    /// The key, or some of it, was not imported.
    pub(crate) fn left(self, why: &str) -> Found {
        Found::Left(self.remark(Exit::Refused, why))
    }

    /// Elements of the collection do not fit.
    pub(crate) fn too_long(self, elements: u64) -> Remark {
        let why = format!("{elements} of its elements left out: longer than {MAX_VALUE_BYTES} bytes each");
        self.remark(Exit::Refused, &why)
    }

    /// The key has a type that Quartet does not have.
    pub(crate) fn foreign(self, kind: &str) -> Found {
        self.left(&format!("left out: Quartet has no type {kind}"))
    }

    /// The stream has records of idempotent producers.
    pub(crate) fn has_producers(self) -> Found {
        self.left("imported without its records of XADD IDMP, which Quartet does not support")
    }
}

impl Remark {
    /// Something that the user should know, and that does not change the exit code.
    pub(crate) fn notice(text: String) -> Remark {
        Remark { exit: Exit::Done, text }
    }

    /// About input that somebody has to correct.
    pub(crate) fn mistake(text: String) -> Remark {
        Remark { exit: Exit::BadInput, text }
    }

    /// About data for which Quartet has no place.
    pub(crate) fn misfit(text: String) -> Remark {
        Remark { exit: Exit::Refused, text }
    }
}
