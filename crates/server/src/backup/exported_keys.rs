//! Reads the chosen keys and function libraries of a backup, for the exports.
//!
//! Invariants: about one key is in memory at a time, and from a running cluster, one shard is on
//! disk. A key that had expired at the time of the backup is left out. All times are Unix times.

use super::source::{Place, Source, SourceError};
use super::{Manifest, ReadOnly, ShardFile, described};
use proto::hlc::Timestamp;
use proto::ids::LogIndex;
use proto::values::database::{Database, LIBRARIES, plain};
use proto::values::slots::{slot_of, slot_of_prefix};
use std::fs::File;
use std::ops::RangeInclusive;
use std::path::Path;
use storage::snapshot;
use storage::state::{Collection, Hash, ItemRef};

/// What an export contains.
#[derive(Clone, Debug)]
pub struct Selection {
    /// Only the keys with one of these prefixes.
    pub prefixes: Vec<Vec<u8>>,
    /// Only this database.
    pub database: Option<u8>,
    /// Only these slots of database 0, for a primary of a Redis Cluster.
    pub slots: Option<RangeInclusive<u16>>,
    /// Whether it has the function libraries.
    pub has_libraries: bool,
}

impl Default for Selection {
    fn default() -> Selection {
        Selection { prefixes: vec![Vec::new()], database: None, slots: None, has_libraries: true }
    }
}

/// Something that a selection has found.
pub enum Entry<'a> {
    /// The source code of a function library.
    Library(&'a [u8]),
    /// A key: its database, its name, and its value with the expiry.
    Key(Database, &'a [u8], ItemRef<'a>),
}

impl Selection {
    /// Visits the snapshot of a running cluster, through temporary files in `scratch`.
    ///
    /// # Errors
    /// That of `visit`, or the conversion of a failure to read a shard.
    pub fn visit_cluster<E>(
        &self,
        source: &mut Source,
        scratch: &Path,
        convert: fn(SourceError) -> E,
        visit: &mut dyn FnMut(Entry<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let manifest = source.manifest();
        for shard in source.shards() {
            if self.needs_shard(shard.first_slot..=shard.last_slot) {
                let (shard, file) =
                    source.fetch(shard.shard, Place::Unnamed(scratch), |_| ()).map_err(convert)?;
                self.visit_shard(&shard, &file, &manifest, convert, visit)?;
            }
        }
        Ok(())
    }

    /// Whether the shard with these slots can have anything that is selected.
    pub(super) fn needs_shard(&self, slots: RangeInclusive<u16>) -> bool {
        let is_inside = |database: Database| database.slot().is_some_and(|slot| slots.contains(&slot.0));
        let is_selected = |database: Database| {
            if database == Database::SCRIPTS {
                self.has_libraries
            } else {
                !self.prefixes.is_empty() && self.database.is_none_or(|only| only == database.number())
            }
        };
        let overlaps =
            |only: &RangeInclusive<u16>| only.start() <= slots.end() && slots.start() <= only.end();
        let may_match = |prefix: &Vec<u8>| slot_of_prefix(prefix).is_none_or(|slot| slots.contains(&slot.0));
        Database::numbered().any(|database| is_selected(database) && is_inside(database))
            || is_selected(Database::MAIN)
                && self.slots.as_ref().is_none_or(overlaps)
                && self.prefixes.iter().any(may_match)
    }

    /// Visits the file of a shard in the backup with this manifest.
    pub(super) fn visit_shard<E>(
        &self,
        shard: &ShardFile,
        file: &File,
        manifest: &Manifest,
        convert: fn(SourceError) -> E,
        visit: &mut dyn FnMut(Entry<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut visited = Ok(());
        snapshot::visit_slots(&mut ReadOnly(file), shard.group(), LogIndex(shard.index), &mut |slot| {
            if visited.is_ok() {
                visited = slot.iter().try_for_each(|(key, item)| self.visit_key(key, item, manifest, visit));
            }
        })
        .map_err(|error| {
            convert(SourceError::Rejected(format!("shard {}: {}", shard.shard, described(error))))
        })?;
        visited
    }

    fn visit_key<E>(
        &self,
        stored: &[u8],
        item: ItemRef<'_>,
        manifest: &Manifest,
        visit: &mut dyn FnMut(Entry<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let database = Database::of(stored);
        let key = plain(stored);
        if database == Database::SCRIPTS {
            if self.has_libraries && key == LIBRARIES {
                for library in Hash::of(&item.value.open()).into_iter().flat_map(Hash::iter) {
                    visit(Entry::Library(library.value.as_slice()))?;
                }
            }
            return Ok(());
        }
        let is_in_slots = |slots: &RangeInclusive<u16>| slots.contains(&slot_of(key).0);
        let is_selected = self.database.is_none_or(|only| only == database.number())
            && self.prefixes.iter().any(|prefix| key.starts_with(prefix))
            && (database != Database::MAIN || self.slots.as_ref().is_none_or(is_in_slots))
            && item.expires_at_ms().is_none_or(|at_ms| at_ms > Timestamp(manifest.at).wall_ms());
        if !is_selected {
            return Ok(());
        }
        let lead = manifest.lead();
        if lead.ends_at_ms().is_none() {
            return visit(Entry::Key(database, key, item));
        }
        let converted = item.to_item().with_times(|ms| lead.unix_ms(ms));
        visit(Entry::Key(database, key, converted.view()))
    }
}
