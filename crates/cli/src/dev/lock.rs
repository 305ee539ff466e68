//! Finds the `dev` that runs in a folder.
//!
//! A `dev` holds a lock on `DIR/dev.lock` until it ends, in whatever way, and the file has its
//! process id. So no other process is ever taken for it.

use super::cluster::DevError;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

const NAME: &str = "dev.lock";
/// The time that another process may have the lock. A check holds it for a moment, and a `dev`
/// whose nodes have ended a little longer.
const MOMENT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);

/// A folder that belongs to this process until it ends.
#[derive(Debug)]
pub(super) struct Presence {
    _lock: File,
}

/// Takes the folder.
///
/// # Errors
/// Another `dev` runs in the folder, or it cannot be written.
pub(super) fn take(folder: &Path) -> Result<Presence, DevError> {
    let cannot = |error| {
        DevError(format!("cannot write {}: {error}; choose another folder with --data", folder.display()))
    };
    std::fs::create_dir_all(folder).map_err(cannot)?;
    let mut options = OpenOptions::new();
    let mut lock =
        options.create(true).truncate(false).write(true).open(folder.join(NAME)).map_err(cannot)?;
    let end = Instant::now() + MOMENT;
    loop {
        match lock.try_lock() {
            Ok(()) => break,
            Err(TryLockError::WouldBlock) if Instant::now() < end => std::thread::sleep(PAUSE),
            Err(TryLockError::WouldBlock) => {
                return Err(DevError(format!(
                    "the cluster in {} runs already; `quartet dev --stop` ends it, and --data names another folder",
                    folder.display()
                )));
            }
            Err(TryLockError::Error(error)) => return Err(cannot(error)),
        }
    }
    lock.set_len(0).and_then(|()| write!(lock, "{}", std::process::id())).map_err(cannot)?;
    Ok(Presence { _lock: lock })
}

/// The process that runs in this folder, if one does.
///
/// # Errors
/// The folder exists and cannot be read.
pub(super) fn running(folder: &Path) -> Result<Option<i32>, DevError> {
    let path = folder.join(NAME);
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
                .map_err(|_| DevError("the cluster is just starting; try again".to_owned()));
            pid.map(Some)
        }
        Err(TryLockError::Error(error)) => Err(cannot(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_taken_once_and_free_when_its_process_ends() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new");
        assert_eq!(running(&path).unwrap(), None);
        let presence = take(&path).unwrap();
        assert_eq!(running(&path).unwrap(), Some(std::process::id() as i32));
        assert!(take(&path).unwrap_err().to_string().contains("--stop"));
        drop(presence);
        assert_eq!(running(&path).unwrap(), None);
        take(&path).unwrap();
    }
}
