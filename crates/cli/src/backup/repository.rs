//! The storage interface for backups, and the rules that directories and buckets share: which
//! backup is the base of the next one, and which ones `--keep` removes.

use super::bucket::Bucket;
use super::local::LocalRepository;
use super::location::Location;
use super::s3::Store;
use console::terminal::exit::Failure;
use console::terminal::time;
use proto::hlc::Timestamp;
use server::backup::{Manifest, ShardFile};
use std::path::{Path, PathBuf};

/// A store of backups. Each backup has its own directory, named after its time. Several commands
/// may use one repository concurrently.
pub(super) trait Repository {
    /// The names of the complete backups, oldest first.
    fn names(&mut self) -> Result<Vec<String>, Failure>;

    /// The manifest of a backup; `None` if it is missing or damaged.
    fn manifest(&mut self, name: &str) -> Result<Option<Manifest>, Failure>;

    /// Removes the files of interrupted backups, but not those of running ones.
    fn remove_abandoned(&mut self, now: Timestamp) -> Result<(), Failure>;

    /// Begins a backup, and returns the directory in which to write its files.
    fn begin(&mut self, name: &str) -> Result<PathBuf, Failure>;

    /// Reuses a file of an earlier backup, and verifies the result.
    fn reuse(&mut self, from: &str, file: &ShardFile) -> Reuse;

    /// Stores a completed file.
    fn take(&mut self, file: &ShardFile) -> Result<(), Failure>;

    /// Commits the backup once all its files are stored. Returns its location.
    fn complete(&mut self, manifest: &Manifest) -> Result<String, Failure>;

    /// Removes a backup, its manifest first: a backup that lacks files must not look complete.
    fn remove(&mut self, name: &str) -> Result<(), Failure>;
}

/// The result of [`Repository::reuse`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reuse {
    Done,
    /// The file could not be linked, copied or read.
    Unavailable,
    /// The file is damaged, for this reason.
    Damaged(String),
}

/// Opens a repository for a new backup.
pub(super) fn open(location: &Path) -> Result<Box<dyn Repository>, Failure> {
    Ok(match Location::parse(location)? {
        Location::Bucket { bucket, prefix } => {
            Box::new(Bucket::new(Store::from_environment(bucket)?, bucket, prefix)?)
        }
        Location::Local(path) => Box::new(LocalRepository::open(path)?),
    })
}

/// The name of the backup as of this time, such as `2026-12-20T02-23-55.911Z`.
pub(super) fn name_of(at: Timestamp) -> String {
    time::file_name(at)
}

/// The newest of these backups that belongs to the cluster.
pub(super) fn newest_of(
    repository: &mut dyn Repository,
    names: Vec<String>,
    cluster: &str,
) -> Option<(String, Manifest)> {
    names.into_iter().rev().find_map(|name| {
        // An unreadable backup must not block the next one.
        let manifest = repository.manifest(&name).ok()??;
        (manifest.cluster == cluster).then_some((name, manifest))
    })
}

/// Removes the cluster's backups except for the newest `keep`. The backup `own`, which was just
/// made, and all later ones stay in any case. Returns how many backups were left alone because they
/// belong to another cluster or cannot be read.
pub(super) fn prune(
    repository: &mut dyn Repository,
    own: &str,
    cluster: &str,
    keep: usize,
) -> Result<usize, Failure> {
    let mut ours = Vec::new();
    let mut others = 0;
    for name in repository.names()? {
        match repository.manifest(&name)? {
            Some(manifest) if manifest.cluster == cluster => ours.push(name),
            _ => others += 1,
        }
    }
    ours.truncate(ours.len().saturating_sub(keep));
    ours.iter().filter(|name| name.as_str() < own).try_for_each(|name| repository.remove(name))?;
    Ok(others)
}
