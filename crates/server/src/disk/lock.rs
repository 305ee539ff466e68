//! The lock that keeps two processes from using one data directory.
//!
//! It is an advisory lock (`flock`) on a file named `lock`. The operating system releases it when
//! the process exits, so a crash needs no cleanup. The file contains the owner's process id, which
//! is only informational.
//!
//! Release 0.4.0 writes through io_uring, and such a write can outlive its process and this lock.
//! It also locks the WAL segment, which the kernel keeps open until the write ends. Taking the
//! directory's lock waits for that, so that nothing reads or moves a segment that is changing.

use crate::disk::sync_dir;
use crate::error::ServerError;
use std::fs::{File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name of the file. `DataDirDisk` leaves it out of its listing.
pub(crate) const LOCK_FILE: &str = "lock";
/// The number and interval of retries while [`lock_owner`] briefly shares the lock.
const TRIES: u32 = 500;
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// Held for as long as the process uses the directory.
#[derive(Debug)]
pub(crate) struct DataDirLock {
    _file: File,
}

impl DataDirLock {
    /// Creates the directory if it is missing, and locks it.
    pub(crate) fn take(dir: &Path) -> Result<DataDirLock, ServerError> {
        create_dir_durably(dir).map_err(|error| {
            ServerError::new(format!(
                "cannot create data directory {}: {error}; choose another with --data",
                dir.display()
            ))
        })?;
        let path = dir.join(LOCK_FILE);
        let mut options = crate::disk::private::file_options();
        // Over NFS a shared lock needs a file that is open for reading, and the other kind one that
        // is open for writing.
        let mut file =
            options.create(true).truncate(false).read(true).write(true).open(&path).map_err(|error| {
                ServerError::new(format!(
                    "cannot open {}: {error}; check that this user owns the data directory",
                    path.display()
                ))
            })?;
        match lock(&file) {
            Ok(()) => {
                // Failing to write the process id, for example on a full disk, is not fatal.
                let _untold = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
                await_segments(dir).map_err(|error| {
                    ServerError::new(format!("cannot lock the WAL in {}: {error}", dir.display()))
                })?;
                Ok(DataDirLock { _file: file })
            }
            Err(TryLockError::WouldBlock) => Err(ServerError::new(format!(
                "cannot open data directory {}: another node is using it{}; stop that node or use another directory",
                dir.display(),
                written_process(dir).map(|process| format!(" (process {process})")).unwrap_or_default()
            ))),
            Err(TryLockError::Error(error)) => {
                Err(ServerError::new(format!("cannot lock {}: {error}", path.display())))
            }
        }
    }
}

/// Takes the exclusive lock. Retries while [`lock_owner`] has a shared lock, but fails immediately
/// if a node has the exclusive one.
fn lock(file: &File) -> Result<(), TryLockError> {
    for _ in 0..TRIES {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {}
            result => return result,
        }
        file.try_lock_shared()?;
        file.unlock().map_err(TryLockError::Error)?;
        std::thread::sleep(RETRY_INTERVAL);
    }
    Err(TryLockError::WouldBlock)
}

/// Waits until no write of an earlier process is in flight.
fn await_segments(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_none_or(|extension| extension != "seg") || !path.is_file() {
            continue;
        }
        // Recovery reports an unreadable segment, and a rebuild must be able to set it aside.
        let Ok(segment) = File::open(&path) else { continue };
        match segment.try_lock_shared() {
            Err(TryLockError::WouldBlock) => {
                tracing::info!("waiting for the previous process's last write to {}", path.display());
                segment.lock_shared()?;
            }
            result => result?,
        }
    }
    Ok(())
}

/// Creates a directory with its parents, and fsyncs the parents. If a power failure lost the
/// directory, the node would start as a new one.
fn create_dir_durably(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing: Vec<PathBuf> =
        dir.ancestors().take_while(|ancestor| !ancestor.exists()).map(Path::to_owned).collect();
    crate::disk::private::ensure_dir(&dir)?;
    missing.iter().filter_map(|made| made.parent()).try_for_each(|parent| match sync_dir(parent) {
        // This user may create directories there, but not list them.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    })
}

/// The process that uses a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockOwner {
    /// The id of the process, if it is in the file.
    pub process: Option<u32>,
}

/// The process that uses a data directory, if there is one.
pub fn lock_owner(dir: &Path) -> Option<LockOwner> {
    let file = File::open(dir.join(LOCK_FILE)).ok()?;
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Some(LockOwner { process: written_process(dir) }),
        // The directory is unlocked (this call's own lock is released on return), or the lock
        // cannot be read.
        _ => None,
    }
}

fn written_process(dir: &Path) -> Option<u32> {
    std::fs::read_to_string(dir.join(LOCK_FILE)).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_dir_belongs_to_one_node_at_a_time() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let first = DataDirLock::take(dir.path()).expect("the directory is unlocked");
        let second = DataDirLock::take(dir.path()).expect_err("the directory is locked");
        let process = format!("(process {})", std::process::id());
        assert!(
            second.to_string().contains("another node is using") && second.to_string().contains(&process)
        );
        assert_eq!(lock_owner(dir.path()), Some(LockOwner { process: Some(std::process::id()) }));
        drop(first);
        assert_eq!(lock_owner(dir.path()), None);
        DataDirLock::take(dir.path()).expect("free again");
    }

    #[test]
    fn a_start_waits_for_a_shared_lock() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        drop(DataDirLock::take(dir.path()).expect("the directory is unlocked"));
        // The same as `lock_owner` does, only slower.
        let looks = File::open(dir.path().join(LOCK_FILE)).expect("it is there");
        looks.try_lock_shared().expect("the directory is unlocked");
        let looking = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(50));
            drop(looks);
        });
        let lock = DataDirLock::take(dir.path()).expect("no node uses the directory");
        looking.join().expect("it ends");
        assert!(lock_owner(dir.path()).is_some());
        drop(lock);
    }

    #[test]
    fn a_start_waits_for_the_last_write_to_a_segment() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("log-0-00000000000000000001.seg");
        let mut segment = File::create(&path).expect("created");
        assert_eq!(storage::log::exists(&mut crate::disk::DataDirDisk::new(dir.path()), 0), Ok(true));
        segment.lock().expect("locked");
        let writer = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(50));
            segment.write_all(b"late").expect("written");
        });
        let _lock = DataDirLock::take(dir.path()).expect("no node uses the directory");
        assert_eq!(std::fs::read(&path).expect("read"), b"late");
        writer.join().expect("it ends");
    }

    #[test]
    fn a_data_dir_is_created_with_its_parents() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let deep = dir.path().join("a/b/c");
        assert_eq!(lock_owner(&deep), None);
        let _lock = DataDirLock::take(&deep).expect("made and locked");
        assert!(deep.is_dir());
    }
}
