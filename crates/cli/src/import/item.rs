//! The items that an import source emits: parts of keys, function libraries, and issues about data
//! that cannot be imported.
//!
//! Each source passes items to a callback as it reads them, so they do not accumulate in memory.

use crate::terminal::exit::{Exit, Failure};
use crate::transfer::{Part, quoted};
use client::Bytes;
use proto::limits::MAX_VALUE_BYTES;

/// One item from a source.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Found {
    Part(Part),
    /// The source code of a function library.
    Library(Bytes),
    Left(Remark),
}

/// Receives items. An error stops the source.
pub(crate) type Take<'a> = dyn FnMut(Found) -> Result<(), Failure> + 'a;

/// A problem to report at the end of the import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Remark {
    pub(crate) exit: Exit,
    /// The affected data, the reason, and the next step.
    pub(crate) text: String,
}

/// The key that an issue is about.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject<'a> {
    /// Its line number, if the input has lines.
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
        let why = format!("skipped {elements} elements longer than {MAX_VALUE_BYTES} bytes");
        self.remark(Exit::Refused, &why)
    }

    /// The key has a type that Quartet does not have.
    pub(crate) fn foreign(self, kind: &str) -> Found {
        self.left(&format!("skipped: Quartet does not support type {kind}"))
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

    /// Input that the user has to correct.
    pub(crate) fn mistake(text: String) -> Remark {
        Remark { exit: Exit::BadInput, text }
    }

    /// Data that Quartet does not support or could not read.
    pub(crate) fn misfit(text: String) -> Remark {
        Remark { exit: Exit::Refused, text }
    }
}
