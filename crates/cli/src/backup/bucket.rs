//! Stores backups in an S3 bucket, with the same files and names as in a directory.
//!
//! A backup is complete once its manifest, which is written last, exists. Files are staged one at a
//! time in a temporary directory. An object is read back and verified unless the store has
//! confirmed its checksum.
//!
//! A bucket has no locks, so an incomplete backup counts as running for a day after its last write.

use super::repository::{Repository, Reuse, name_of};
use super::s3::{Object, Store, Upload};
use super::{failed, staging};
use console::terminal::exit::{Exit, Failure};
use proto::hlc::Timestamp;
use server::backup::{self, MANIFEST, Manifest, ShardFile};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::PathBuf;
use tempfile::TempDir;

/// An incomplete backup is abandoned after this many milliseconds without a write.
const ABANDONED_AFTER_MS: u64 = 24 * 3600 * 1000;
/// Upload attempts for an object that fails verification.
const MAX_UPLOAD_ATTEMPTS: usize = 3;

/// A prefix in a bucket, below which each backup has a directory.
pub(super) struct Bucket {
    store: Store,
    bucket: String,
    /// The prefix of all keys: empty, or ending in a slash.
    prefix: String,
    staging: TempDir,
    /// The name of the backup in progress.
    name: String,
    /// Cleared once a copy has used up its retries, so that the other shards do not wait too.
    copies: bool,
}

/// The files of a backup, by their names.
type Contents = BTreeMap<String, Object>;

impl Bucket {
    pub(super) fn new(store: Store, bucket: &str, prefix: &str) -> Result<Bucket, Failure> {
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        Ok(Bucket {
            store,
            bucket: bucket.to_owned(),
            prefix,
            staging: staging()?,
            name: String::new(),
            copies: true,
        })
    }

    /// Lists the backup directories whose names begin with `start`, oldest first, with their files.
    fn dirs(&self, start: &str) -> Result<BTreeMap<String, Contents>, Failure> {
        let mut dirs: BTreeMap<String, Contents> = BTreeMap::new();
        self.store.list(&format!("{}{start}", self.prefix), |object| {
            let name = object.key.strip_prefix(&self.prefix).unwrap_or_default();
            if let Some((dir, file)) = name.split_once('/').filter(|(dir, _)| backup::is_name(dir)) {
                dirs.entry(dir.to_owned()).or_default().insert(file.to_owned(), object.clone());
            }
            // The names of backups begin with a digit, and an archive after them may be very long.
            if name.starts_with(|first| first > '9') {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        Ok(dirs)
    }

    fn contents(&self, dir: &str) -> Result<Contents, Failure> {
        Ok(self.dirs(&format!("{dir}/"))?.remove(dir).unwrap_or_default())
    }

    fn key(&self, dir: &str, file: &str) -> String {
        format!("{}{dir}/{file}", self.prefix)
    }

    /// Downloads and verifies a file of the new backup. Returns the error, if any.
    fn read_back(&self, file: &ShardFile) -> Result<Option<String>, Failure> {
        let dir = staging()?;
        let key = self.key(&self.name, &file.name());
        let path = dir.path().join(file.name());
        if self
            .store
            .download(&key, file.bytes.saturating_add(1), || server::private::create_file(&path))?
            .is_none()
        {
            return Ok(Some("it is missing".to_owned()));
        }
        Ok(file.check(dir.path()).err())
    }
}

fn not_stored(name: &str, why: &str) -> Failure {
    Failure::new(
        Exit::Rejected,
        format!(
            "the object store did not store {name} correctly: {why}; no backup was made, check the store"
        ),
    )
}

impl Repository for Bucket {
    fn names(&mut self) -> Result<Vec<String>, Failure> {
        let complete = self.dirs("")?.into_iter().filter(|(_, contents)| contents.contains_key(MANIFEST));
        Ok(complete.map(|(name, _)| name).collect())
    }

    fn manifest(&mut self, name: &str) -> Result<Option<Manifest>, Failure> {
        let bytes = self.store.get(&self.key(name, MANIFEST))?;
        Ok(bytes.and_then(|bytes| Manifest::parse(&bytes, MANIFEST).ok()))
    }

    fn remove_abandoned(&mut self, now: Timestamp) -> Result<(), Failure> {
        let cutoff_ms = now.wall_ms().saturating_sub(ABANDONED_AFTER_MS);
        let cutoff_name = name_of(Timestamp::from_wall_ms(cutoff_ms));
        for (dir, contents) in self.dirs("")? {
            let is_old = |object: &Object| match object.modified {
                Some(at) => i128::from(at.as_millisecond()) < i128::from(cutoff_ms),
                // Backup names sort by time.
                None => dir < cutoff_name,
            };
            if !contents.contains_key(MANIFEST) && contents.values().all(is_old) {
                contents.values().try_for_each(|object| self.store.delete(&object.key))?;
            }
        }
        Ok(())
    }

    fn begin(&mut self, name: &str) -> Result<PathBuf, Failure> {
        name.clone_into(&mut self.name);
        Ok(self.staging.path().to_owned())
    }

    fn reuse(&mut self, from: &str, file: &ShardFile) -> Reuse {
        if !self.copies {
            return Reuse::Unavailable;
        }
        let key = self.key(&self.name, &file.name());
        if let Err(failure) = self.store.copy(&self.key(from, &file.name()), &key) {
            self.copies = failure.exit != Exit::Unreachable;
            return Reuse::Unavailable;
        }
        let reuse = match self.read_back(file) {
            Ok(None) => return Reuse::Done,
            Ok(Some(why)) => Reuse::Damaged(why),
            Err(_) => Reuse::Unavailable,
        };
        // If the copy stays, it is overwritten, or the manifest does not name it.
        let _best_effort = self.store.delete(&key);
        reuse
    }

    fn take(&mut self, file: &ShardFile) -> Result<(), Failure> {
        let key = self.key(&self.name, &file.name());
        let path = self.staging.path().join(file.name());
        let mut why = String::new();
        for _ in 0..MAX_UPLOAD_ATTEMPTS {
            let damage = match self.store.upload(&key, &path)? {
                Upload::Confirmed => None,
                Upload::Unconfirmed => self.read_back(file)?,
            };
            match damage {
                None => return std::fs::remove_file(&path).map_err(|error| failed(&path, &error)),
                Some(damage) => why = damage,
            }
        }
        Err(not_stored(&file.name(), &why))
    }

    fn complete(&mut self, manifest: &Manifest) -> Result<String, Failure> {
        // Earlier versions remove every incomplete backup that they find.
        let there = self.contents(&self.name)?;
        let is_there =
            |file: &ShardFile| there.get(&file.name()).is_some_and(|object| object.bytes == Some(file.bytes));
        if let Some(lost) = manifest.shards.iter().find(|file| !is_there(file)) {
            return Err(not_stored(&lost.name(), "it was removed or changed while the backup was running"));
        }
        let key = self.key(&self.name, MANIFEST);
        let text = manifest.text().into_bytes();
        for _ in 0..MAX_UPLOAD_ATTEMPTS {
            if self.store.put(&key, &text)? == Upload::Confirmed
                || self.store.get(&key)?.as_ref() == Some(&text)
            {
                return Ok(format!("s3://{}/{}{}", self.bucket, self.prefix, self.name));
            }
        }
        let _best_effort = self.store.delete(&key);
        Err(not_stored(MANIFEST, "it differs from what was sent"))
    }

    fn remove(&mut self, name: &str) -> Result<(), Failure> {
        self.store.delete(&self.key(name, MANIFEST))?;
        self.contents(name)?.values().try_for_each(|object| self.store.delete(&object.key))
    }
}
