//! Finds the backups in a location, and reads their manifests.

use super::fault::{Fault, Kind};
use super::prefetch::{self, Prefetch};
use super::store::Store;
use server::backup::{MANIFEST, Manifest, is_name};
use std::sync::Arc;

/// A directory that has a manifest.
pub(super) struct StoredBackup {
    /// The directory, which is empty if the location itself is the backup.
    pub(super) dir: String,
    /// An error if it is damaged, or cannot be read.
    pub(super) manifest: Result<Manifest, String>,
}

/// The backups in a location.
#[derive(Default)]
pub(super) struct StoredBackups {
    /// Oldest first.
    pub(super) complete: Vec<StoredBackup>,
    /// The directories without a manifest that are newer than all of those, newest first.
    pub(super) skipped: Vec<String>,
}

impl StoredBackup {
    fn parse(store: &dyn Store, dir: String, bytes: &[u8]) -> StoredBackup {
        let manifest = Manifest::parse(bytes, &store.place(&format!("{dir}{MANIFEST}")));
        StoredBackup { dir, manifest: manifest.map_err(|why| why.to_string()) }
    }

    /// The location itself, if it is a backup. That needs no permission to list a bucket.
    pub(super) fn named(store: &dyn Store) -> Result<Option<StoredBackup>, Fault> {
        Ok(store.read(MANIFEST)?.map(|bytes| StoredBackup::parse(store, String::new(), &bytes)))
    }

    /// One backup that cannot be read must not block the others.
    fn read(store: &dyn Store, dir: String) -> Result<Option<StoredBackup>, Fault> {
        match store.read(&format!("{dir}{MANIFEST}")) {
            Ok(bytes) => Ok(bytes.map(|bytes| StoredBackup::parse(store, dir, &bytes))),
            Err(fault) if fault.kind == Kind::Outage && !store.is_local() => Err(fault),
            Err(fault) => Ok(Some(StoredBackup { dir, manifest: Err(fault.why) })),
        }
    }
}

impl StoredBackups {
    /// Renamed backups are considered only if there are no others.
    pub(super) fn find(store: &Arc<dyn Store>) -> Result<StoredBackups, Fault> {
        let (timed, others): (Vec<String>, _) =
            store.children("")?.into_iter().partition(|name| is_name(name));
        let read = |names: &[String]| -> Result<Vec<StoredBackup>, Fault> {
            let store = store.clone();
            let dirs = names.iter().map(|name| format!("{name}/")).collect();
            let all = Prefetch::new(dirs, prefetch::SMALL_FILES, move |dir| StoredBackup::read(&*store, dir));
            all.filter_map(Result::transpose).collect()
        };
        let mut complete = read(&timed)?;
        let dirs = timed.iter().rev().map(|name| format!("{name}/"));
        let skipped = dirs.take_while(|dir| complete.last().is_none_or(|newest| *dir > newest.dir)).collect();
        if complete.is_empty() && store.is_local() {
            complete = read(&others)?;
            // A directory such as `lost+found` is no backup, and cannot be read.
            complete.retain(|found| matches!(store.read(&format!("{}{MANIFEST}", found.dir)), Ok(Some(_))));
        }
        Ok(StoredBackups { complete, skipped })
    }
}
