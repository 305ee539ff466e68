//! The directory that `restore` fills: whether it is empty, who owns its files, and what happens if
//! the restore does not finish.
//!
//! The files are written in place, so the directory may be a mount point or a symbolic link, its
//! parent need not be writable, and it keeps its owner and mode.
//!
//! Invariant: the marker file is durable before anything else is written, and the identity is
//! written last. A directory with the marker and without an identity is an interrupted restore. No
//! node starts on it, and the next restore clears it.

use crate::disk::lock::{DataDirLock, LOCK_FILE};
use crate::disk::private;
use crate::disk::sync_dir;
use crate::error::ServerError;
use crate::startup::bootstrap::ID_FILE;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use storage::data_dir::DATA_DIR_FILE;
use storage::identity::IDENTITY_FILE;

/// Exists while a restore is in progress.
const MARKER_FILE: &str = "restoring";

/// A locked directory that is being filled. Unless [`Target::finish`] succeeds, dropping it removes
/// what the restore has written.
pub(crate) struct Target {
    path: PathBuf,
    is_new: bool,
    is_finished: bool,
    _lock: DataDirLock,
}

impl Target {
    /// Creates or locks the directory, and clears what an interrupted restore has left there.
    pub(crate) fn begin(path: &Path) -> Result<Target, ServerError> {
        check_empty(path)?;
        let is_new = !path.exists();
        let lock = DataDirLock::take(path)?;
        // A node or another restore may have used the directory until now.
        check_empty(path)?;
        let target = Target { path: path.to_owned(), is_new, is_finished: false, _lock: lock };
        let prepared = || {
            target.remove_data()?;
            private::create_file(&path.join(MARKER_FILE))?.sync_all()?;
            target.give_to_owner()?;
            sync_dir(path)
        };
        prepared().map_err(|error| failed(path, &error))?;
        Ok(target)
    }

    /// Completes the restore. All files are written and synced.
    pub(crate) fn finish(mut self) -> Result<(), ServerError> {
        let finished = || {
            self.give_to_owner()?;
            std::fs::remove_file(self.path.join(MARKER_FILE))?;
            sync_dir(&self.path)
        };
        finished().map_err(|error| failed(&self.path, &error))?;
        self.is_finished = true;
        Ok(())
    }

    /// If root restores into another user's directory, the files must belong to that user.
    fn give_to_owner(&self) -> io::Result<()> {
        let dir = std::fs::metadata(&self.path)?;
        if !rustix::process::geteuid().is_root() || dir.uid() == 0 {
            return Ok(());
        }
        for file in self.files(|name| is_data(name) || is_control(name))? {
            if std::fs::symlink_metadata(&file)?.uid() != dir.uid() {
                lchown(&file, Some(dir.uid()), Some(dir.gid()))?;
            }
        }
        Ok(())
    }

    /// Removes the identity first, so that what remains at any time is an interrupted restore.
    fn remove_data(&self) -> io::Result<()> {
        self.files(|name| name == IDENTITY_FILE)?.iter().try_for_each(std::fs::remove_file)?;
        self.files(is_data)?.iter().try_for_each(std::fs::remove_file)
    }

    fn files(&self, is_wanted: impl Fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
        let entries = std::fs::read_dir(&self.path)?.collect::<io::Result<Vec<_>>>()?;
        let wanted = entries.iter().filter(|entry| entry.file_name().to_str().is_some_and(&is_wanted));
        Ok(wanted.map(std::fs::DirEntry::path).collect())
    }

    fn undo(&self) -> io::Result<()> {
        self.remove_data()?;
        sync_dir(&self.path)?;
        self.files(is_control)?.iter().try_for_each(std::fs::remove_file)?;
        if self.is_new { std::fs::remove_dir(&self.path) } else { Ok(()) }
    }
}

impl Drop for Target {
    fn drop(&mut self) {
        if !self.is_finished {
            // If this fails, the marker stays, and the next restore clears the rest.
            let _best_effort = self.undo();
        }
    }
}

/// Whether a restore writes a file of this name for the node.
fn is_data(name: &str) -> bool {
    let stem = name.strip_suffix(".tmp").unwrap_or(name);
    [IDENTITY_FILE, DATA_DIR_FILE, ID_FILE].contains(&stem)
        || name.starts_with("snapshot-")
        || name.starts_with("log-")
}

fn is_control(name: &str) -> bool {
    name == MARKER_FILE || name == LOCK_FILE
}

fn is_interrupted(path: &Path) -> bool {
    path.join(MARKER_FILE).exists() && !path.join(IDENTITY_FILE).exists()
}

/// Rejects a start on a directory that a restore has not finished. Without this check the node
/// would bootstrap an empty cluster there.
pub(crate) fn check_finished(path: &Path) -> Result<(), ServerError> {
    if is_interrupted(path) {
        return Err(ServerError::new(format!(
            "a restore into {} was interrupted, so its data is incomplete; run `quartet restore` again",
            path.display()
        )));
    }
    Ok(())
}

/// Accepts a missing directory, and one that contains only what file systems and `useradd` put
/// there (`lost+found`, hidden files), or what an interrupted restore has left.
fn check_empty(path: &Path) -> Result<(), ServerError> {
    let shown = path.display();
    let entries = match std::fs::read_dir(path) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound && path.is_symlink() => {
            return Err(ServerError::new(format!(
                "{shown} is a symbolic link to a directory that does not exist; create or mount that directory first"
            )));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(path, &error)),
    };
    let is_interrupted = is_interrupted(path);
    for entry in entries {
        let entry = entry.map_err(|error| failed(path, &error))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_leftover = entry.file_type().is_ok_and(|kind| kind.is_file())
            && (name == LOCK_FILE || is_interrupted && (name == MARKER_FILE || is_data(&name)));
        if !is_leftover && name != "lost+found" && !name.starts_with('.') {
            return Err(ServerError::new(format!(
                "{shown} is not empty: it contains `{name}`; restore into an empty or new directory"
            )));
        }
    }
    Ok(())
}

fn failed(path: &Path, error: &io::Error) -> ServerError {
    ServerError::new(format!("cannot restore into {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(path: &Path) -> Vec<String> {
        let entries = std::fs::read_dir(path).unwrap();
        let mut names: Vec<_> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    fn dir_with(files: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for file in files {
            std::fs::write(dir.path().join(file), "x").unwrap();
        }
        dir
    }

    #[test]
    fn an_interrupted_restore_blocks_a_start_and_is_cleared_by_the_next() {
        let dir = dir_with(&[MARKER_FILE, ID_FILE, "snapshot-1-2.qs", "identity.tmp", ".profile"]);
        let path = dir.path();
        assert!(check_finished(path).unwrap_err().to_string().contains("interrupted"));
        let target = Target::begin(path).unwrap();
        assert_eq!(names(path), [".profile", LOCK_FILE, MARKER_FILE]);
        assert!(Target::begin(path).is_err(), "the directory is locked");
        assert!(check_finished(path).is_err());
        target.finish().unwrap();
        assert_eq!(check_finished(path), Ok(()));
    }

    #[test]
    fn other_data_is_never_removed() {
        for files in [&["log-0-1.seg"][..], &[IDENTITY_FILE, MARKER_FILE], &["notes", MARKER_FILE]] {
            let dir = dir_with(files);
            let error = Target::begin(dir.path()).err().unwrap();
            assert!(error.to_string().contains("is not empty"), "{error}");
            assert_eq!(names(dir.path()), files);
        }
    }

    #[test]
    fn a_failed_restore_leaves_the_directory_as_it_was() {
        let dir = dir_with(&[".profile"]);
        for path in [dir.path().to_owned(), dir.path().join("new")] {
            let target = Target::begin(&path).unwrap();
            std::fs::write(path.join("snapshot-1-2.tmp"), "x").unwrap();
            drop(target);
            assert_eq!(names(dir.path()), [".profile"]);
        }
    }
}
