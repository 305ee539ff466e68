//! Converts a backup to an RDB file, for `export --rdb` and `SYNC`.
//!
//! Invariant: a file gets its end and checksum only if it is complete.

use super::Files;
use super::exported_keys::{Entry, Selection};
use super::source::{Source, SourceError};
use proto::hlc::Timestamp;
use proto::values::database::Database;
use rdb::file::{FileWriter, Server};
use rdb::output::ValueType;
use rdb::{BackLength, Dialect};
use shard::dump;
use std::io::{BufWriter, Write};
use std::path::Path;

const BUFFER_BYTES: usize = 256 * 1024;

/// Why a file is incomplete.
#[derive(Debug)]
pub enum ExportError {
    /// This key has a field with an expiry, which the file's version lacks.
    FieldExpiry(Vec<u8>),
    /// This stream has an element of this length, which servers encode differently, and the
    /// server's form is unknown.
    AmbiguousLength(Vec<u8>, usize),
    /// This database has keys, which a Redis Cluster cannot load.
    Numbered(u8),
    /// A node, a file of the backup or the output has failed.
    Io(SourceError),
}

fn failed(why: impl ToString) -> ExportError {
    ExportError::Io(SourceError::Rejected(why.to_string()))
}

/// The content of a file so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Exported {
    /// The time of the backup.
    pub at: Timestamp,
    /// The number of keys.
    pub keys: u64,
    /// The number of function libraries.
    pub libraries: u64,
    /// The weak writes that the backup lacks, because they were unresolved.
    pub unresolved: u64,
}

/// A conversion in progress.
#[derive(Debug)]
pub struct RdbExport<W: Write> {
    file: FileWriter<BufWriter<W>>,
    server: Server,
    selection: Selection,
    done: Exported,
}

impl<W: Write> RdbExport<W> {
    /// Begins a file.
    pub fn new(to: W, server: Server, selection: Selection) -> RdbExport<W> {
        let file = FileWriter::new(BufWriter::with_capacity(BUFFER_BYTES, to), server.version);
        RdbExport { file, server, selection, done: Exported::default() }
    }

    /// Converts the snapshot of a running cluster, through temporary files in `scratch`.
    ///
    /// # Errors
    /// The file is incomplete.
    pub fn of_cluster(
        mut self,
        source: &mut Source,
        scratch: &Path,
        mut progress: impl FnMut(Exported),
    ) -> Result<Exported, ExportError> {
        let manifest = source.manifest();
        self.done.at = Timestamp(manifest.at);
        self.done.unresolved = manifest.undecided;
        self.selection.clone().visit_cluster(source, scratch, ExportError::Io, &mut |entry| {
            progress(self.done);
            self.add(entry)
        })?;
        self.end()
    }

    /// Converts a stored backup.
    ///
    /// # Errors
    /// The file is incomplete.
    pub fn of_backup(
        mut self,
        from: &mut dyn Files,
        mut progress: impl FnMut(Exported),
    ) -> Result<Exported, ExportError> {
        let manifest = super::versions::supported_manifest(from).map_err(failed)?;
        self.done.at = Timestamp(manifest.at);
        self.done.unresolved = manifest.undecided;
        let selection = self.selection.clone();
        for shard in &manifest.shards {
            if selection.needs_shard(shard.first_slot..=shard.last_slot) {
                let dir = from.dir_with(shard).map_err(failed)?;
                let file = shard.compare_checksum(&dir).and_then(|()| shard.open(&dir));
                let file = file.map_err(|why| failed(format!("{}: {why}", from.place(shard))))?;
                selection
                    .visit_shard(shard, &file, &manifest, ExportError::Io, &mut |entry| self.add(entry))?;
                progress(self.done);
            }
        }
        self.end()
    }

    fn end(self) -> Result<Exported, ExportError> {
        self.file.end().map(|()| self.done).map_err(|error| cannot_write(&error))
    }

    fn add(&mut self, entry: Entry<'_>) -> Result<(), ExportError> {
        let (database, key, item) = match entry {
            Entry::Key(database, key, item) => (database, key, item),
            Entry::Library(source) => {
                self.file.library(source);
                self.done.libraries += 1;
                return Ok(());
            }
        };
        if self.selection.slots.is_some() && database != Database::MAIN {
            return Err(ExportError::Numbered(database.number()));
        }
        let value = item.value.open();
        let dialect = self.server.version.field_expiries();
        let kind = dump::type_of(&value, dialect.unwrap_or(Dialect::Redis));
        if kind == ValueType::RedisExpiringHash && dialect.is_none() {
            return Err(ExportError::FieldExpiry(key.to_vec()));
        }
        if self.server.back_length.is_none()
            && let Some(bytes) = dump::ambiguous_length(&value)
        {
            return Err(ExportError::AmbiguousLength(key.to_vec(), bytes));
        }
        self.file.key(database.number(), key, item.expires_at_ms(), kind);
        dump::encode(&value, kind, self.server.back_length.unwrap_or(BackLength::Long), &mut self.file);
        self.done.keys += 1;
        self.file.error().map_or(Ok(()), |error| Err(cannot_write(error)))
    }
}

fn cannot_write(error: &std::io::Error) -> ExportError {
    failed(format!("cannot write the RDB file: {error}"))
}
