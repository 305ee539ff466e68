//! Stores the files of one running backup, and then its manifest.
//!
//! In a local directory, the files are written in place, below a hidden name. For a bucket, they
//! are staged one at a time in a temporary directory, and uploaded under the final name.
//!
//! Invariant: a backup gets its manifest only when all its files are stored and verified.

use super::fault::{Fault, Kind};
use super::hidden_dir::HiddenDir;
use super::store::{Entry, Store};
use super::{failed, rejected, staging};
use console::terminal::exit::Failure;
use server::backup::{MANIFEST, Manifest, ShardFile};
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;

pub(super) struct NewBackup {
    store: Arc<dyn Store>,
    name: String,
    /// Its directory in the store while it runs.
    dir: String,
    workspace: Workspace,
    /// Cleared once a copy has used up its retries, so that the other shards do not wait too.
    copies: bool,
}

/// The directory on this machine in which new files are written.
enum Workspace {
    InPlace(HiddenDir),
    Staged(TempDir),
}

/// The result of [`NewBackup::reuse`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reuse {
    Done,
    /// The file could not be linked, copied or read.
    Unavailable,
    /// The file is damaged, for this reason.
    Damaged(String),
}

impl NewBackup {
    pub(super) fn begin(store: Arc<dyn Store>, name: &str) -> Result<NewBackup, Failure> {
        let (dir, workspace) = match store.local_path() {
            Some(path) => {
                let hidden = HiddenDir::name_for(name);
                (format!("{hidden}/"), Workspace::InPlace(HiddenDir::create(path, name)?))
            }
            None => (format!("{name}/"), Workspace::Staged(staging()?)),
        };
        Ok(NewBackup { store, name: name.to_owned(), dir, workspace, copies: true })
    }

    /// The directory in which to write each file, before [`NewBackup::take`].
    pub(super) fn workspace(&self) -> &Path {
        match &self.workspace {
            Workspace::InPlace(dir) => dir.path(),
            Workspace::Staged(dir) => dir.path(),
        }
    }

    fn stored_name(&self, file: &ShardFile) -> String {
        format!("{}{}", self.dir, file.name())
    }

    /// Reuses a file of an earlier backup, and verifies the result.
    pub(super) fn reuse(&mut self, from: &str, file: &ShardFile) -> Reuse {
        if !self.copies {
            return Reuse::Unavailable;
        }
        let name = self.stored_name(file);
        if let Err(fault) = self.store.copy(&format!("{from}/{}", file.name()), &name) {
            self.copies = self.store.is_local() || fault.kind != Kind::Outage;
            return Reuse::Unavailable;
        }
        // One more byte shows a file that is too long.
        let reuse = match self.store.fetch(&name, file.bytes.saturating_add(1)) {
            Ok(Some(copy)) => match file.check(&copy.path.with_file_name("")) {
                Ok(()) => return Reuse::Done,
                Err(why) => Reuse::Damaged(why),
            },
            Ok(None) => Reuse::Damaged("it is missing".to_owned()),
            Err(_) => Reuse::Unavailable,
        };
        // If the copy stays, it is overwritten, or the manifest does not name it.
        let _best_effort = self.discard(file);
        reuse
    }

    fn discard(&self, file: &ShardFile) -> Result<(), Fault> {
        match &self.workspace {
            // The store would also remove the directory if it has no lock file and becomes empty.
            Workspace::InPlace(dir) => {
                let path = dir.path().join(file.name());
                std::fs::remove_file(&path).map_err(|error| Fault::of_file(&path, &error))
            }
            Workspace::Staged(_) => self.store.remove(&self.stored_name(file)),
        }
    }

    /// Stores a file that is complete and durable in the workspace.
    pub(super) fn take(&self, file: &ShardFile) -> Result<(), Failure> {
        if let Workspace::Staged(dir) = &self.workspace {
            let path = dir.path().join(file.name());
            self.store.put_file(&self.stored_name(file), &path)?;
            std::fs::remove_file(&path).map_err(|error| failed(&path, &error))?;
        }
        Ok(())
    }

    /// Commits the backup. Returns its location.
    pub(super) fn complete(self, manifest: &Manifest) -> Result<String, Failure> {
        // Earlier versions remove every incomplete backup that they find in a bucket.
        let stored = self.store.entries(&self.dir)?;
        for file in &manifest.shards {
            if stored.binary_search(&Entry { name: file.name(), bytes: Some(file.bytes) }).is_err() {
                let place = self.store.place(&self.stored_name(file));
                return Err(rejected(format!(
                    "{place} was removed or changed while the backup was running; no backup was made, check the location"
                )));
            }
        }
        self.store.put(&format!("{}{MANIFEST}", self.dir), manifest.text().as_bytes())?;
        if let Workspace::InPlace(dir) = self.workspace {
            dir.publish()?;
        }
        Ok(self.store.place(&self.name))
    }
}
