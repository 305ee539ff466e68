//! The backups in a location: which are complete, which is the base of the next one, and which ones
//! are removed.
//!
//! Each backup has its own directory, named after its time, and is complete once that has a
//! manifest. Several commands may use one location concurrently. A bucket has no locks, so an
//! incomplete backup there counts as running for a day after its last write.

use super::fault::Fault;
use super::hidden_dir;
use super::new_backup::NewBackup;
use super::store::Store;
use console::terminal::exit::Failure;
use console::terminal::time;
use proto::hlc::Timestamp;
use server::backup::{MANIFEST, Manifest};
use server::private;
use std::sync::Arc;

/// An incomplete backup in a bucket is abandoned after this many milliseconds without a write.
const ABANDONED_AFTER_MS: u64 = 24 * 3600 * 1000;

pub(super) struct Repository {
    store: Arc<dyn Store>,
}

/// The name of the backup as of this time, such as `2026-12-20T02-23-55.911Z`.
pub(super) fn name_of(at: Timestamp) -> String {
    time::file_name(at)
}

impl Repository {
    /// Creates a local directory if it is missing.
    pub(super) fn open(store: Arc<dyn Store>) -> Result<Repository, Failure> {
        if let Some(path) = store.local_path() {
            if path.metadata().is_ok_and(|found| !found.is_dir()) {
                return Err(super::rejected(format!("{} is not a directory", path.display())));
            }
            private::ensure_dir(path).map_err(|error| super::failed(path, &error))?;
        }
        Ok(Repository { store })
    }

    /// The names of the complete backups, oldest first.
    pub(super) fn names(&self) -> Result<Vec<String>, Fault> {
        let dirs = self.store.backup_dirs()?;
        Ok(dirs.into_iter().filter(|dir| dir.has_manifest).map(|dir| dir.name).collect())
    }

    /// The manifest of a backup; `None` if it is missing or damaged. A local file that cannot be
    /// read counts as damaged.
    fn manifest(&self, name: &str) -> Result<Option<Manifest>, Fault> {
        match self.store.read(&format!("{name}/{MANIFEST}")) {
            Ok(bytes) => Ok(bytes.and_then(|bytes| Manifest::parse(&bytes, MANIFEST).ok())),
            Err(_) if self.store.is_local() => Ok(None),
            Err(fault) => Err(fault),
        }
    }

    /// The newest of these backups that belongs to the cluster.
    pub(super) fn newest_of(&self, names: Vec<String>, cluster: &str) -> Option<(String, Manifest)> {
        names.into_iter().rev().find_map(|name| {
            // An unreadable backup must not block the next one.
            let manifest = self.manifest(&name).ok()??;
            (manifest.cluster == cluster).then_some((name, manifest))
        })
    }

    pub(super) fn begin(&self, name: &str) -> Result<NewBackup, Failure> {
        NewBackup::begin(self.store.clone(), name)
    }

    /// Removes the files of interrupted backups, but not those of running ones.
    pub(super) fn remove_abandoned(&self, now: Timestamp) -> Result<(), Failure> {
        if let Some(path) = self.store.local_path() {
            return hidden_dir::remove_abandoned(path);
        }
        let cutoff_ms = now.wall_ms().saturating_sub(ABANDONED_AFTER_MS);
        let cutoff_name = name_of(Timestamp::from_wall_ms(cutoff_ms));
        for dir in self.store.backup_dirs()? {
            let is_old = match dir.written {
                Some(at) => i128::from(at.as_millisecond()) < i128::from(cutoff_ms),
                // Backup names sort by time.
                None => dir.name < cutoff_name,
            };
            if is_old && !dir.has_manifest {
                self.store.remove_dir(&format!("{}/", dir.name))?;
            }
        }
        Ok(())
    }

    /// Removes the cluster's backups except for the newest `keep`. The backup `own`, which was just
    /// made, and all later ones stay in any case. Returns how many backups were left alone because
    /// they belong to another cluster or cannot be read.
    pub(super) fn prune(&self, own: &str, cluster: &str, keep: usize) -> Result<usize, Failure> {
        let mut ours = Vec::new();
        let mut others = 0;
        for name in self.names()? {
            match self.manifest(&name)? {
                Some(manifest) if manifest.cluster == cluster => ours.push(name),
                _ => others += 1,
            }
        }
        ours.truncate(ours.len().saturating_sub(keep));
        for name in ours.iter().filter(|name| name.as_str() < own) {
            // The manifest goes first, because a backup that lacks files must not look complete.
            self.store.remove(&format!("{name}/{MANIFEST}"))?;
            self.store.remove_dir(&format!("{name}/"))?;
        }
        Ok(others)
    }
}
