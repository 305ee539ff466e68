//! The files below a prefix in an S3 bucket. An upload is read back unless the store has confirmed
//! its checksum.

use super::{BackupDir, Entry, Fetched, Store};
use crate::backup::fault::{Fault, Kind};
use crate::backup::s3::{self, Upload};
use console::terminal::exit::Failure;
use server::backup::{MANIFEST, checksum, is_name};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;

/// Upload attempts for a file that fails verification.
const MAX_UPLOAD_ATTEMPTS: usize = 3;

pub(in crate::backup) struct BucketStore {
    s3: s3::Store,
    bucket: String,
    /// The prefix of all keys: empty, or ending in a slash.
    prefix: String,
}

fn classified(failure: Failure) -> Fault {
    Fault::of(if s3::is_outage(&failure) { Kind::Outage } else { Kind::Rejection }, failure)
}

impl BucketStore {
    pub(in crate::backup) fn new(s3: s3::Store, bucket: &str, prefix: &str) -> BucketStore {
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        BucketStore { s3, bucket: bucket.to_owned(), prefix }
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn put_verified(
        &self,
        name: &str,
        upload: impl Fn(&str) -> Result<Upload, Failure>,
        is_stored: impl Fn() -> Result<bool, Fault>,
    ) -> Result<(), Fault> {
        for _ in 0..MAX_UPLOAD_ATTEMPTS {
            if upload(&self.key(name)).map_err(classified)? == Upload::Confirmed || is_stored()? {
                return Ok(());
            }
        }
        // A damaged manifest would make its backup look complete.
        let _best_effort = self.remove(name);
        let why = format!("the object store did not store {} correctly; check the store", self.place(name));
        Err(Fault::new(Kind::Outage, why))
    }
}

impl Store for BucketStore {
    fn place(&self, name: &str) -> String {
        format!("s3://{}/{}", self.bucket, self.key(name)).trim_end_matches('/').to_owned()
    }

    fn entries(&self, dir: &str) -> Result<Vec<Entry>, Fault> {
        let prefix = self.key(dir);
        let entry = |(key, bytes): (String, Option<u64>)| {
            let name = key.strip_prefix(&prefix)?.trim_end_matches('/');
            (!name.is_empty()).then(|| Entry { name: name.to_owned(), bytes })
        };
        let keys = self.s3.list_level(&prefix).map_err(classified)?;
        let mut entries: Vec<Entry> = keys.into_iter().filter_map(entry).collect();
        entries.sort_unstable();
        entries.dedup_by(|next, kept| next.name == kept.name);
        Ok(entries)
    }

    /// It asks for the first key of each. With a delimiter, some stores omit a directory that has
    /// only further directories.
    fn subdirectories(&self, dir: &str) -> Result<Vec<String>, Fault> {
        let prefix = self.key(dir);
        let mut names = Vec::new();
        let mut after = None;
        while let Some(key) = self.s3.next_key(&prefix, after.as_deref()).map_err(classified)? {
            let name = key.strip_prefix(&prefix).and_then(|rest| rest.split_once('/')).map(|(name, _)| name);
            names.extend(name.filter(|name| !name.is_empty()).map(str::to_owned));
            // The zero is the character after the slash.
            after = Some(name.map_or(key.clone(), |name| format!("{prefix}{name}0")));
        }
        Ok(names)
    }

    /// One listing of all keys takes far fewer requests than one for each directory.
    fn grandchildren(&self, dir: &str, visit: &mut dyn FnMut(&str, Entry)) -> Result<(), Fault> {
        let prefix = self.key(dir);
        let listed = self.s3.list(&prefix, |object| {
            if let Some((child, file)) = object.key.strip_prefix(&prefix).and_then(|it| it.split_once('/')) {
                visit(child, Entry { name: file.to_owned(), bytes: object.bytes });
            }
            ControlFlow::Continue(())
        });
        listed.map_err(classified)
    }

    /// One listing finds all their files, and ends before the archive.
    fn backup_dirs(&self) -> Result<Vec<BackupDir>, Fault> {
        let mut dirs = BTreeMap::new();
        let listed = self.s3.list(&self.prefix, |object| {
            let name = object.key.strip_prefix(&self.prefix).unwrap_or_default();
            if let Some((name, file)) = name.split_once('/')
                && is_name(name)
            {
                let empty = BackupDir { name: name.to_owned(), has_manifest: false, written: None };
                let dir = dirs.entry(name.to_owned()).or_insert(empty);
                dir.has_manifest |= file == MANIFEST;
                dir.written = dir.written.max(object.modified);
            }
            // The names of backups begin with a digit, and an archive after them may be very long.
            if name.starts_with(|first| first > '9') {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        listed.map_err(classified)?;
        Ok(dirs.into_values().collect())
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        self.s3.get(&self.key(name)).map_err(classified)
    }

    fn fetch(&self, name: &str, max_bytes: u64) -> Result<Option<Fetched>, Fault> {
        let fetched = Fetched::staged(name)?;
        let file =
            self.s3.download(&self.key(name), max_bytes, || server::private::create_file(&fetched.path));
        Ok(file.map_err(classified)?.map(|_| fetched))
    }

    fn put(&self, name: &str, content: &[u8]) -> Result<(), Fault> {
        self.put_verified(
            name,
            |key| self.s3.put(key, content),
            || Ok(self.read(name)?.as_deref() == Some(content)),
        )
    }

    fn put_file(&self, name: &str, from: &Path) -> Result<(), Fault> {
        let sum = |path: &Path| checksum(path).map_err(|error| Fault::of_file(path, &error));
        let is_stored = || {
            let (sent, bytes) = sum(from)?;
            // One more byte shows a file that is too long.
            match self.fetch(name, bytes + 1)? {
                Some(stored) => Ok(sum(&stored.path)? == (sent, bytes)),
                None => Ok(false),
            }
        };
        self.put_verified(name, |key| self.s3.upload(key, from), is_stored)
    }

    fn copy(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.s3.copy(&self.key(from), &self.key(to)).map_err(classified)
    }

    fn remove(&self, name: &str) -> Result<(), Fault> {
        self.s3.delete(&self.key(name)).map_err(classified)
    }

    fn remove_dir(&self, dir: &str) -> Result<(), Fault> {
        let prefix = self.key(dir);
        let mut keys = Vec::new();
        let listed = self.s3.list(&prefix, |object| {
            if object.key.starts_with(&prefix) {
                keys.push(object.key);
            }
            ControlFlow::Continue(())
        });
        listed.map_err(classified)?;
        for key in keys {
            self.s3.delete(&key).map_err(classified)?;
        }
        Ok(())
    }
}
