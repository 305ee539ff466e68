//! The directory of a running backup in a local location.
//!
//! A backup is written under a hidden name, and renamed once all its files are durable, so an
//! interrupted backup never appears complete. A running backup holds a lock on a file in its
//! directory, which keeps other commands from removing it.

use super::failed;
use console::terminal::exit::Failure;
use server::{backup, private};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name prefix of an incomplete backup. Earlier versions use it as the whole name.
const UNFINISHED: &str = ".unfinished";
const LOCK: &str = "lock";
/// An incomplete backup without a lock file is abandoned after this long without a write.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// Dropping it removes its files, unless it has been published.
pub(super) struct HiddenDir {
    location: PathBuf,
    /// The name of the backup.
    name: String,
    path: PathBuf,
    lock: Option<File>,
}

impl HiddenDir {
    /// The hidden name of a backup.
    pub(super) fn name_for(backup: &str) -> String {
        format!("{UNFINISHED}-{backup}")
    }

    /// Creates and locks the directory for the backup of this name.
    pub(super) fn create(location: &Path, name: &str) -> Result<HiddenDir, Failure> {
        let path = location.join(HiddenDir::name_for(name));
        private::create_dir(&path).map_err(|error| failed(&path, &error))?;
        let mut dir = HiddenDir { location: location.to_owned(), name: name.to_owned(), path, lock: None };
        dir.lock = lock(&dir.path).map_err(|error| failed(&dir.path, &error))?;
        Ok(dir)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Durably gives the directory the name of its backup.
    pub(super) fn publish(mut self) -> Result<(), Failure> {
        let published = self.location.join(&self.name);
        self.rename(&published).map_err(|error| failed(&published, &error))
    }

    fn rename(&mut self, to: &Path) -> io::Result<()> {
        if let Some(_released_afterwards) = self.lock.take() {
            std::fs::remove_file(self.path.join(LOCK))?;
        }
        File::open(&self.path)?.sync_all()?;
        std::fs::rename(&self.path, to)?;
        File::open(&self.location)?.sync_all()
    }
}

impl Drop for HiddenDir {
    fn drop(&mut self) {
        self.lock = None;
        // After `publish`, nothing has the hidden name.
        let _a_later_backup_tries_again = std::fs::remove_dir_all(&self.path);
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

/// Removes the hidden directories of a location whose backups no longer run.
pub(super) fn remove_abandoned(location: &Path) -> Result<(), Failure> {
    let entries = std::fs::read_dir(location).map_err(|error| failed(location, &error))?;
    let is_unfinished = |name: &str| {
        let rest = name.strip_prefix(UNFINISHED);
        rest.is_some_and(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(backup::is_name))
    };
    for entry in entries.flatten().filter(|entry| entry.file_name().to_str().is_some_and(is_unfinished)) {
        let path = entry.path();
        let removed =
            is_abandoned(&path).and_then(|is| if is { std::fs::remove_dir_all(&path) } else { Ok(()) });
        // Another command may have removed the same files.
        if let Err(error) = removed
            && error.kind() != ErrorKind::NotFound
        {
            return Err(failed(&path, &error));
        }
    }
    Ok(())
}
