//! The items that an import source emits: parts of keys, function libraries, and issues about data
//! that cannot be imported.
//!
//! Each source passes items to a callback as it reads them, so they do not accumulate in memory.

use crate::parts::{Kind, Part, quoted};
use console::terminal::exit::{Exit, Failure};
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
    /// The key or module that it is about.
    pub(crate) name: Option<Bytes>,
    /// The database of that key, if the parts of it that were emitted must not be written.
    pub(crate) incomplete_in: Option<u64>,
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
        Issue {
            exit,
            text: format!("{line}{}{database}: {why}", quoted(self.key)),
            name: Some(Bytes::copy_from_slice(self.key)),
            incomplete_in: None,
        }
    }

    /// The key cannot be completed, so its parts so far are void.
    pub(crate) fn incomplete(self, exit: Exit, why: &str) -> ImportItem {
        ImportItem::Issue(Issue { incomplete_in: Some(self.database), ..self.issue(exit, why) })
    }

    /// The key, or some of it, was not imported.
    pub(crate) fn skipped(self, why: &str) -> ImportItem {
        ImportItem::Issue(self.issue(Exit::Rejected, why))
    }

    /// Elements of the collection do not fit.
    pub(crate) fn too_long(self, kind: Kind, elements: u64) -> Issue {
        let why = format!("skipped {elements} {}", kind.oversized_elements());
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
    /// The database and the name of the key whose parts it makes void.
    pub(crate) fn incomplete_key(&self) -> Option<(u64, &Bytes)> {
        self.incomplete_in.zip(self.name.as_ref())
    }

    /// Its text for a command that leaves nothing out, and therefore stops.
    pub(crate) fn obstacle(&self) -> String {
        let name_ends = self
            .name
            .as_ref()
            .map(|name| quoted(name))
            .filter(|name| self.text.starts_with(name))
            .map_or(0, |name| name.len());
        let (name, cause) = self.text.split_at(name_ends);
        let cause = cause.split("; ").next().unwrap_or_default().replacen("skipped: ", "", 1);
        name.to_owned()
            + &cause.replacen("skipped ", "cannot copy ", 1).replacen("imported without ", "cannot copy ", 1)
    }

    /// Something that the user should know, and that does not change the exit code.
    pub(crate) fn notice(text: String) -> Issue {
        Issue { exit: Exit::Done, text, name: None, incomplete_in: None }
    }

    /// Input that the user has to correct.
    pub(crate) fn invalid(text: String) -> Issue {
        Issue { exit: Exit::BadInput, text, name: None, incomplete_in: None }
    }

    /// Data that Quartet does not support or could not read.
    pub(crate) fn unsupported(text: String) -> Issue {
        Issue { exit: Exit::Rejected, text, name: None, incomplete_in: None }
    }
}
