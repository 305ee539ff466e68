//! Finds the `dev` process that is running in a directory.
//!
//! A `dev` holds a lock on `DIR/dev.lock` until it exits, and the file contains its process ID. So
//! another process is never mistaken for it.

use super::cluster::DevError;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

const NAME: &str = "dev.lock";
/// How long to wait for the lock. A check holds it briefly, and a `dev` whose nodes have exited
/// slightly longer.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The lock on a directory, held until this value is dropped or the process exits.
#[derive(Debug)]
pub(super) struct DirLock {
    _lock: File,
}

/// Locks the directory.
///
/// # Errors
/// Another `dev` is running in the directory, or it is not writable.
pub(super) fn take(dir: &Path) -> Result<DirLock, DevError> {
    let cannot = |error| {
        DevError(format!("cannot write {}: {error}; choose another directory with --data", dir.display()))
    };
    std::fs::create_dir_all(dir).map_err(cannot)?;
    let mut options = OpenOptions::new();
    let mut lock = options.create(true).truncate(false).write(true).open(dir.join(NAME)).map_err(cannot)?;
    let end = Instant::now() + LOCK_TIMEOUT;
    loop {
        match lock.try_lock() {
            Ok(()) => break,
            Err(TryLockError::WouldBlock) if Instant::now() < end => std::thread::sleep(POLL_INTERVAL),
            Err(TryLockError::WouldBlock) => {
                return Err(DevError(format!(
                    "the cluster in {} is already running; stop it with `quartet dev --stop`, or choose another directory with --data",
                    dir.display()
                )));
            }
            Err(TryLockError::Error(error)) => return Err(cannot(error)),
        }
    }
    lock.set_len(0).and_then(|()| write!(lock, "{}", std::process::id())).map_err(cannot)?;
    Ok(DirLock { _lock: lock })
}

/// Returns the ID of the `dev` process that is running in this directory, if any.
///
/// # Errors
/// The directory exists but cannot be read.
pub(super) fn running(dir: &Path) -> Result<Option<i32>, DevError> {
    let path = dir.join(NAME);
    let cannot = |error| DevError(format!("cannot read {}: {error}", path.display()));
    let lock = match File::open(&path) {
        Ok(lock) => lock,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(cannot(error)),
    };
    match lock.try_lock_shared() {
        Ok(()) => Ok(None),
        Err(TryLockError::WouldBlock) => {
            let text = std::fs::read_to_string(&path).map_err(cannot)?;
            let pid = text
                .trim()
                .parse()
                .map_err(|_| DevError("the cluster is still starting; try again".to_owned()));
            pid.map(Some)
        }
        Err(TryLockError::Error(error)) => Err(cannot(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_is_exclusive_until_released() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new");
        assert_eq!(running(&path).unwrap(), None);
        let lock = take(&path).unwrap();
        assert_eq!(running(&path).unwrap(), Some(std::process::id() as i32));
        assert!(take(&path).unwrap_err().to_string().contains("--stop"));
        drop(lock);
        assert_eq!(running(&path).unwrap(), None);
        take(&path).unwrap();
    }
}
