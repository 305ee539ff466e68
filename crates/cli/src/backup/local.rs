//! Stores backups in a local directory.
//!
//! A backup is written under a hidden name, and renamed once all its files are durable, so an
//! interrupted backup never appears complete. A running backup holds a lock on a file in its
//! directory, which keeps other commands from removing it.

use super::failed;
use super::repository::{Repository, Reuse};
use console::terminal::exit::Failure;
use proto::hlc::Timestamp;
use server::backup::{self, Files, MANIFEST, Manifest, ShardFile};
use server::private;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name prefix of an incomplete backup. Earlier versions use it as the whole name.
const UNFINISHED: &str = ".unfinished";
const LOCK: &str = "lock";
/// An incomplete backup without a lock file is abandoned after this long without a write.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

pub(super) struct LocalRepository {
    path: PathBuf,
    /// The name of the backup in progress.
    name: String,
    /// Whether its unfinished directory exists.
    is_running: bool,
    lock: Option<File>,
}

impl LocalRepository {
    /// Creates the directory if it is missing.
    pub(super) fn open(path: &Path) -> Result<LocalRepository, Failure> {
        if path.metadata().is_ok_and(|found| !found.is_dir()) {
            return Err(super::rejected(format!("{} is not a directory", path.display())));
        }
        private::ensure_dir(path).map_err(|error| failed(path, &error))?;
        Ok(LocalRepository { path: path.to_owned(), name: String::new(), is_running: false, lock: None })
    }

    fn unfinished(&self) -> PathBuf {
        self.path.join(format!("{UNFINISHED}-{}", self.name))
    }

    /// Links or copies a file into the new backup. A link would share the mode of a file that
    /// others may read, so such a file is copied, unless the file system ignores modes.
    fn link_or_copy(&self, old: &Path, new: &Path) -> io::Result<()> {
        let is_private = |path: &Path| std::fs::metadata(path).map(|found| found.mode() & 0o077 == 0);
        if (is_private(old)? || !is_private(&self.unfinished())?) && std::fs::hard_link(old, new).is_ok() {
            return Ok(());
        }
        let mut copy = private::create_file(new)?;
        io::copy(&mut File::open(old)?, &mut copy)?;
        copy.sync_all()
    }
}

/// Takes the lock of a new backup. The file is renamed into place only after it is locked, so no
/// other process sees it unlocked. Returns `None` if the file system has no locks.
fn lock(unfinished: &Path) -> io::Result<Option<File>> {
    let temporary = unfinished.join("lock.tmp");
    let file = private::create_file(&temporary)?;
    if file.try_lock().is_err() {
        drop(file);
        return std::fs::remove_file(&temporary).map(|()| None);
    }
    std::fs::rename(&temporary, unfinished.join(LOCK))?;
    Ok(Some(file))
}

fn is_abandoned(unfinished: &Path) -> io::Result<bool> {
    match File::options().write(true).open(unfinished.join(LOCK)) {
        // A backup that completes removes the file before it releases the lock.
        Ok(file) => return Ok(file.try_lock().is_ok() && unfinished.join(LOCK).exists()),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let mut written = std::fs::metadata(unfinished)?.modified()?;
    for entry in std::fs::read_dir(unfinished)? {
        written = written.max(entry?.metadata()?.modified()?);
    }
    Ok(written.elapsed().is_ok_and(|age| age > ABANDONED_AFTER))
}

/// Another command may have removed the same files.
fn unless_gone(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

impl Repository for LocalRepository {
    fn names(&mut self) -> Result<Vec<String>, Failure> {
        let all = backup::all(&self.path);
        Ok(all.iter().filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn manifest(&mut self, name: &str) -> Result<Option<Manifest>, Failure> {
        Ok(self.path.join(name).manifest().ok())
    }

    fn remove_abandoned(&mut self, _: Timestamp) -> Result<(), Failure> {
        let entries = std::fs::read_dir(&self.path).map_err(|error| failed(&self.path, &error))?;
        let is_unfinished = |name: &str| {
            let rest = name.strip_prefix(UNFINISHED);
            rest.is_some_and(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(backup::is_name))
        };
        for entry in entries.flatten().filter(|entry| entry.file_name().to_str().is_some_and(is_unfinished)) {
            let path = entry.path();
            let removed =
                is_abandoned(&path).and_then(|is| if is { std::fs::remove_dir_all(&path) } else { Ok(()) });
            unless_gone(removed).map_err(|error| failed(&path, &error))?;
        }
        Ok(())
    }

    fn begin(&mut self, name: &str) -> Result<PathBuf, Failure> {
        name.clone_into(&mut self.name);
        let unfinished = self.unfinished();
        private::create_dir(&unfinished).map_err(|error| failed(&unfinished, &error))?;
        self.is_running = true;
        self.lock = lock(&unfinished).map_err(|error| failed(&unfinished, &error))?;
        Ok(unfinished)
    }

    fn reuse(&mut self, from: &str, file: &ShardFile) -> Reuse {
        let old = self.path.join(from).join(file.name());
        let new = self.unfinished().join(file.name());
        let reuse = match self.link_or_copy(&old, &new) {
            Ok(()) => file.check(&self.unfinished()).map_or_else(Reuse::Damaged, |()| Reuse::Done),
            Err(_) => Reuse::Unavailable,
        };
        if reuse != Reuse::Done {
            let _may_not_exist = std::fs::remove_file(&new);
        }
        reuse
    }

    fn take(&mut self, _: &ShardFile) -> Result<(), Failure> {
        Ok(())
    }

    fn complete(&mut self, manifest: &Manifest) -> Result<String, Failure> {
        let unfinished = self.unfinished();
        let path = self.path.join(&self.name);
        let mut written = || -> io::Result<()> {
            let mut file = private::create_file(&unfinished.join(MANIFEST))?;
            file.write_all(manifest.text().as_bytes())?;
            file.sync_all()?;
            drop(file);
            if let Some(_released_afterwards) = self.lock.take() {
                std::fs::remove_file(unfinished.join(LOCK))?;
            }
            File::open(&unfinished)?.sync_all()?;
            std::fs::rename(&unfinished, &path)?;
            File::open(&self.path)?.sync_all()
        };
        written().map_err(|error| failed(&path, &error))?;
        self.is_running = false;
        Ok(path.display().to_string())
    }

    fn remove(&mut self, name: &str) -> Result<(), Failure> {
        let path = self.path.join(name);
        unless_gone(std::fs::remove_file(path.join(MANIFEST)))
            .and_then(|()| unless_gone(std::fs::remove_dir_all(&path)))
            .map_err(|error| failed(&path, &error))
    }
}

impl Drop for LocalRepository {
    fn drop(&mut self) {
        if self.is_running {
            self.lock = None;
            let _a_later_backup_tries_again = std::fs::remove_dir_all(self.unfinished());
        }
    }
}
