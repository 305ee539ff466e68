//! The items that an import source emits: parts of keys, function libraries, and issues about data
//! that cannot be imported.
//!
//! Each source passes items to a callback as it reads them, so they do not accumulate in memory.

use crate::terminal::exit::{Exit, Failure};
use crate::transfer::{Part, quoted};
use proto::limits::MAX_VALUE_BYTES;
use quartet_client::Bytes;

/// One item from a source.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ImportItem {
    Part(Part),
    /// The source code of a function library.
    Library(Bytes),
    Issue(Issue),
}

/// Receives items. An error stops the source.
pub(crate) type Sink<'a> = dyn FnMut(ImportItem) -> Result<(), Failure> + 'a;

/// A problem to report at the end of the import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Issue {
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

    pub(crate) fn issue(self, exit: Exit, why: &str) -> Issue {
        let line = self.line.map(|line| format!("line {line}: ")).unwrap_or_default();
        let database =
            if self.database > 0 { format!(" in database {}", self.database) } else { String::new() };
        Issue { exit, text: format!("{line}{}{database}: {why}", quoted(self.key)) }
    }

    /// The key, or some of it, was not imported.
    pub(crate) fn skipped(self, why: &str) -> ImportItem {
        ImportItem::Issue(self.issue(Exit::Rejected, why))
    }

    /// Elements of the collection do not fit.
    pub(crate) fn too_long(self, elements: u64) -> Issue {
        let why = format!("skipped {elements} elements longer than {MAX_VALUE_BYTES} bytes");
        self.issue(Exit::Rejected, &why)
    }

    /// The key has a type that Quartet does not have.
    pub(crate) fn unsupported_type(self, kind: &str) -> ImportItem {
        self.skipped(&format!("skipped: Quartet does not support type {kind}"))
    }

    /// The stream has records of idempotent producers.
    pub(crate) fn has_producers(self) -> ImportItem {
        self.skipped("imported without its records of XADD IDMP, which Quartet does not support")
    }
}

impl Issue {
    /// Something that the user should know, and that does not change the exit code.
    pub(crate) fn notice(text: String) -> Issue {
        Issue { exit: Exit::Done, text }
    }

    /// Input that the user has to correct.
    pub(crate) fn invalid(text: String) -> Issue {
        Issue { exit: Exit::BadInput, text }
    }

    /// Data that Quartet does not support or could not read.
    pub(crate) fn unsupported(text: String) -> Issue {
        Issue { exit: Exit::Rejected, text }
    }
}
