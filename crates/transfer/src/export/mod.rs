//! `export`: writes keys and function libraries as JSON lines that `import` reads.
//!
//! The caller either adds the keys of a snapshot, or lets `scan` find them with ordinary commands,
//! which `reader` does key by key. `output` turns their parts into lines.
//!
//! Invariants: the first line is written before anything can fail, and the last one only if nothing
//! has. Each key is whole, and its value and expiry are from one moment.

mod output;
mod reader;
mod scan;

use crate::import::item::ImportItem;
use crate::import::values;
use crate::parts::marker::{FORMAT, Marker};
use console::connect::access::Access;
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::{self, Progress};
use output::Output;
use proto::values::database::Database;
use quartet_client::Bytes;
use std::fmt;
use storage::state::ItemRef;

/// Receives whole lines.
pub type Destination<'a> = dyn FnMut(&[u8]) -> Result<(), Failure> + 'a;

/// An export in progress.
pub struct LineExport<'a> {
    output: Output<'a>,
    progress: Progress,
    keys: u64,
    libraries: u64,
}

impl<'a> LineExport<'a> {
    /// Writes the first line.
    pub fn begin(to: &'a mut Destination<'_>) -> Result<LineExport<'a>, Failure> {
        let mut output = Output::new(to);
        output.add_marker(Marker::Begin { format: FORMAT })?;
        Ok(LineExport { output, progress: Progress::new(true), keys: 0, libraries: 0 })
    }

    /// Adds the source code of a function library.
    pub fn add_library(&mut self, source: &[u8]) -> Result<(), Failure> {
        self.libraries += 1;
        self.output.add_library(&Bytes::copy_from_slice(source))
    }

    /// Adds a key of a snapshot.
    pub fn add_key(&mut self, database: Database, key: &[u8], item: ItemRef<'_>) -> Result<(), Failure> {
        values::emit(database.number().into(), key, item, &mut |found| match found {
            ImportItem::Part(part) => self.output.add_part(part),
            ImportItem::Library(_) | ImportItem::Issue(_) => unreachable!("a stored value has only parts"),
        })?;
        self.output.end_key()?;
        self.count_key();
        Ok(())
    }

    /// Adds the keys with these prefixes, of the database `only` or of all, as far as the user may
    /// read them.
    pub fn scan(
        &mut self,
        access: &Access,
        prefixes: &[Vec<u8>],
        only: Option<u8>,
        has_libraries: bool,
    ) -> Result<(), Failure> {
        scan::run(self, access, prefixes, only, has_libraries)
    }

    /// Prints a message for the user.
    pub fn note(&mut self, message: fmt::Arguments<'_>) {
        self.progress.eprint(format_args!("quartet: {message}"));
    }

    /// Names the databases that were left out, if any.
    pub fn note_denied(&mut self, databases: &[Database]) {
        if !databases.is_empty() {
            let numbers: Vec<String> = databases.iter().map(|it| it.number().to_string()).collect();
            self.note(format_args!("this user may not read databases {}", numbers.join(", ")));
        }
    }

    /// Writes the last line, and prints the counts with what the export can promise about time.
    pub fn end(mut self, promise: &str) -> Result<Exit, Failure> {
        self.output.add_marker(Marker::End { keys: self.keys })?;
        let libraries = progress::and_libraries(self.libraries);
        self.progress.eprint(format_args!("{} exported{libraries}, {promise}", progress::keys(self.keys)));
        Ok(Exit::Done)
    }

    fn count_key(&mut self) {
        self.keys += 1;
        self.progress.show(format_args!("{} exported", progress::keys(self.keys)));
    }
}
