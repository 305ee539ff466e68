//! The files of a location, which is a `directory` or a prefix in a `bucket`.
//!
//! Files are named by their path below the location. The name of a directory is empty, or ends in a
//! slash.
//!
//! Invariant: a file appears only when it is complete and durable, and is never changed. Only the
//! hidden directory of a running backup may have incomplete files.

mod bucket;
mod directory;
#[cfg(test)]
pub(super) mod memory;

pub(super) use bucket::BucketStore;

use super::fault::Fault;
use super::location::Location;
use super::s3;
use console::terminal::exit::Failure;
use server::backup::{MANIFEST, is_name};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

/// A file or directory in a listing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    /// It has no slash.
    pub(super) name: String,
    /// The size of a file, if the listing has it.
    pub(super) bytes: Option<u64>,
}

/// A directory at the top of a location that is named like a backup.
pub(super) struct BackupDir {
    pub(super) name: String,
    pub(super) has_manifest: bool,
    /// The time of its newest file, if the listing has it.
    pub(super) written: Option<jiff::Timestamp>,
}

/// The files of a location, named by their path below it.
pub(super) trait Store: Send + Sync {
    /// The path or URL of a file or directory, for messages.
    fn place(&self, name: &str) -> String;

    /// The location, if it is a directory on this machine.
    fn local_path(&self) -> Option<&Path> {
        None
    }

    /// Whether its directories can be renamed.
    fn is_local(&self) -> bool {
        self.local_path().is_some()
    }

    /// The files and directories in a directory, sorted by name.
    fn entries(&self, dir: &str) -> Result<Vec<Entry>, Fault>;

    /// Only their names.
    fn children(&self, dir: &str) -> Result<Vec<String>, Fault> {
        Ok(self.entries(dir)?.into_iter().map(|entry| entry.name).collect())
    }

    /// The names of the directories in a directory that are not empty. There should be few.
    fn subdirectories(&self, dir: &str) -> Result<Vec<String>, Fault> {
        let mut names = Vec::new();
        for name in self.children(dir)? {
            if !self.children(&format!("{dir}{name}/"))?.is_empty() {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Visits each file in each subdirectory of a directory, with the name of the subdirectory.
    fn grandchildren(&self, dir: &str, visit: &mut dyn FnMut(&str, Entry)) -> Result<(), Fault> {
        for child in self.children(dir)? {
            for file in self.entries(&format!("{dir}{child}/"))? {
                visit(&child, file);
            }
        }
        Ok(())
    }

    /// The directories of backups, oldest first. One that cannot be read has no manifest.
    fn backup_dirs(&self) -> Result<Vec<BackupDir>, Fault> {
        let mut dirs = Vec::new();
        for name in self.children("")?.into_iter().filter(|name| is_name(name)) {
            let has_manifest = matches!(self.fetch(&format!("{name}/{MANIFEST}"), 0), Ok(Some(_)));
            dirs.push(BackupDir { name, has_manifest, written: None });
        }
        Ok(dirs)
    }

    /// The content of a file; `None` if it is missing.
    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Fault>;

    /// Makes a file available on this machine, or at least its first `max_bytes`.
    fn fetch(&self, name: &str, max_bytes: u64) -> Result<Option<Fetched>, Fault>;

    /// Stores a file.
    fn put(&self, name: &str, content: &[u8]) -> Result<(), Fault>;

    /// Stores a copy of a local file.
    fn put_file(&self, name: &str, from: &Path) -> Result<(), Fault>;

    /// Gives the content of a stored file a second name, in the directory of a running backup. The
    /// caller verifies the result.
    fn copy(&self, from: &str, to: &str) -> Result<(), Fault>;

    /// Removes a file, if it exists.
    fn remove(&self, name: &str) -> Result<(), Fault>;

    /// Removes a directory with all that it contains, if it exists.
    fn remove_dir(&self, dir: &str) -> Result<(), Fault>;
}

/// A local file that has the name of the stored one.
pub(super) struct Fetched {
    pub(super) path: PathBuf,
    /// The directory of a copy, which is removed with this value.
    _staging: Option<TempDir>,
}

impl Fetched {
    /// The place for a copy of a file, in a temporary directory of its own.
    fn staged(name: &str) -> Result<Fetched, Fault> {
        let staging = super::staging()?;
        let path = staging.path().join(name.rsplit('/').next().unwrap_or(name));
        Ok(Fetched { path, _staging: Some(staging) })
    }
}

/// The store of a location, which need not exist.
pub(super) fn open(location: &Path) -> Result<Arc<dyn Store>, Failure> {
    Ok(match Location::parse(location)? {
        Location::Local(path) => Arc::new(directory::DirectoryStore::new(path)),
        Location::Bucket { bucket, prefix } => {
            Arc::new(BucketStore::new(s3::Store::from_environment(bucket)?, bucket, prefix))
        }
    })
}
