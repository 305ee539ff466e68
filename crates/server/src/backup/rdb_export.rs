//! Converts a backup to an RDB file, for `export --rdb` and `SYNC`.
//!
//! Invariants: one slot is in memory at a time, and from a running cluster, one shard is on disk. A
//! file gets its end and checksum only if it is complete.

use super::source::{Place, Source, SourceError};
use super::{Files, ReadOnly, ShardFile, described};
use proto::database::{Database, LIBRARIES, plain};
use proto::hlc::Timestamp;
use proto::ids::LogIndex;
use proto::slots::slot_of;
use rdb::file::{FileWriter, Server};
use rdb::output::ValueType;
use rdb::{BackLength, Dialect};
use shard::dump;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::ops::RangeInclusive;
use std::path::Path;
use storage::snapshot;
use storage::state::{Collection, Hash, ItemRef};

const BUFFER_BYTES: usize = 256 * 1024;

/// What a file contains.
#[derive(Clone, Debug)]
pub struct Selection {
    /// Only the keys with one of these prefixes.
    pub prefixes: Vec<Vec<u8>>,
    /// Only this database.
    pub database: Option<u8>,
    /// Only these slots, for a primary of a Redis Cluster.
    pub slots: Option<RangeInclusive<u16>>,
    /// Whether it has the function libraries.
    pub has_libraries: bool,
}

impl Default for Selection {
    fn default() -> Selection {
        Selection { prefixes: vec![Vec::new()], database: None, slots: None, has_libraries: true }
    }
}

impl Selection {
    fn needs_shard(&self, slots: RangeInclusive<u16>) -> bool {
        let overlaps =
            |only: &RangeInclusive<u16>| only.start() <= slots.end() && slots.start() <= only.end();
        Database::numbered().filter_map(Database::slot).any(|slot| slots.contains(&slot.0))
            || !self.prefixes.is_empty() && self.slots.as_ref().is_none_or(overlaps)
    }
}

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
        for shard in source.shards() {
            if self.selection.needs_shard(shard.first_slot..=shard.last_slot) {
                let fetched = source.fetch(shard.shard, Place::Unnamed(scratch), |_| progress(self.done));
                let (shard, file) = fetched.map_err(ExportError::Io)?;
                self.add_shard(&shard, &file)?;
            }
        }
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
        for shard in &manifest.shards {
            if self.selection.needs_shard(shard.first_slot..=shard.last_slot) {
                let dir = from.dir_with(shard).map_err(failed)?;
                let file = shard.compare_checksum(&dir).and_then(|()| shard.open(&dir));
                self.add_shard(shard, &file.map_err(|why| failed(format!("{}: {why}", from.place(shard))))?)?;
                progress(self.done);
            }
        }
        self.end()
    }

    fn end(self) -> Result<Exported, ExportError> {
        self.file.end().map(|()| self.done).map_err(|error| cannot_write(&error))
    }

    fn add_shard(&mut self, shard: &ShardFile, file: &File) -> Result<(), ExportError> {
        let mut added = Ok(());
        snapshot::visit_slots(&mut ReadOnly(file), shard.group(), LogIndex(shard.index), &mut |slot| {
            if added.is_ok() {
                added = slot.iter().try_for_each(|(key, item)| self.add_key(key, item));
            }
        })
        .map_err(|error| failed(format!("shard {}: {}", shard.shard, described(error))))?;
        added
    }

    fn add_key(&mut self, stored: &[u8], item: ItemRef<'_>) -> Result<(), ExportError> {
        let Selection { prefixes, database: only, slots, has_libraries } = &self.selection;
        let database = Database::of(stored);
        let key = plain(stored);
        let value = item.value.open();
        if database == Database::SCRIPTS {
            for library in Hash::of(&value)
                .filter(|_| *has_libraries && key == LIBRARIES)
                .into_iter()
                .flat_map(Hash::iter)
            {
                self.file.library(library.value.as_slice());
                self.done.libraries += 1;
            }
            return Ok(());
        }
        let is_selected = only.is_none_or(|only| only == database.number())
            && prefixes.iter().any(|prefix| key.starts_with(prefix))
            && item.expires_at_ms().is_none_or(|at_ms| at_ms > self.done.at.wall_ms());
        match slots {
            _ if !is_selected => return Ok(()),
            Some(_) if database != Database::MAIN => return Err(ExportError::Numbered(database.number())),
            Some(slots) if !slots.contains(&slot_of(key).0) => return Ok(()),
            _ => {}
        }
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
