//! The lock that keeps two processes out of one data folder.
//!
//! It is an advisory lock of the operating system (`flock`) on a file named `lock`. It ends with
//! the process, however the process ends, so nothing is left to clean up after a crash. The file
//! contains the id of the process that holds the lock, for people only: no decision rests on it.

use crate::disk::sync_folder;
use crate::refusal::Refusal;
use std::fs::{File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The name of the file. `FolderDisk` leaves it out of its listing.
pub(crate) const LOCK_FILE: &str = "lock";
/// How often, and after how long, a start tries again while [`holder`] looks at the lock.
const TRIES: u32 = 500;
const BETWEEN_TRIES: Duration = Duration::from_millis(2);

/// Held for as long as the process uses the folder.
#[derive(Debug)]
pub(crate) struct FolderLock {
    _file: File,
}

impl FolderLock {
    /// Makes the folder if it is missing, and locks it.
    pub(crate) fn take(folder: &Path) -> Result<FolderLock, Refusal> {
        make_folder(folder).map_err(|error| {
            Refusal::new(format!(
                "cannot make the data folder {}: {error}; choose another with --data",
                folder.display()
            ))
        })?;
        let path = folder.join(LOCK_FILE);
        let mut options = crate::private::file_options();
        // Over NFS a shared lock needs a file that is open for reading, and the other kind one that
        // is open for writing.
        let mut file =
            options.create(true).truncate(false).read(true).write(true).open(&path).map_err(|error| {
                Refusal::new(format!(
                    "cannot open {}: {error}; does this user own the data folder?",
                    path.display()
                ))
            })?;
        match lock(&file) {
            Ok(()) => {
                // A disk without room for this number is no reason to refuse the start.
                let _untold = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
                Ok(FolderLock { _file: file })
            }
            Err(TryLockError::WouldBlock) => Err(Refusal::new(format!(
                "another node is using the data folder {}{}; stop it first, or choose another folder with --data",
                folder.display(),
                written_process(folder).map(|process| format!(" (process {process})")).unwrap_or_default()
            ))),
            Err(TryLockError::Error(error)) => {
                Err(Refusal::new(format!("cannot lock {}: {error}", path.display())))
            }
        }
    }
}

/// Locks the file for this process alone. [`holder`] shares the lock for a moment: then this waits
/// and tries again. A node never shares it, and is not waited for.
fn lock(file: &File) -> Result<(), TryLockError> {
    for _ in 0..TRIES {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => {}
            result => return result,
        }
        file.try_lock_shared()?;
        file.unlock().map_err(TryLockError::Error)?;
        std::thread::sleep(BETWEEN_TRIES);
    }
    Err(TryLockError::WouldBlock)
}

/// Makes a folder with all its parents, and syncs the parents. If a power cut lost the folder, the
/// node would start as a new one.
fn make_folder(folder: &Path) -> io::Result<()> {
    let folder = std::path::absolute(folder)?;
    let missing: Vec<PathBuf> =
        folder.ancestors().take_while(|ancestor| !ancestor.exists()).map(Path::to_owned).collect();
    crate::private::ensure_dir(&folder)?;
    missing.iter().filter_map(|made| made.parent()).try_for_each(|parent| match sync_folder(parent) {
        // This user may make folders there, but not list them.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    })
}

/// The process that uses a data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The id of the process, if it is in the file.
    pub process: Option<u32>,
}

/// The process that uses a data folder, if there is one.
pub fn holder(folder: &Path) -> Option<Holder> {
    let file = File::open(folder.join(LOCK_FILE)).ok()?;
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Some(Holder { process: written_process(folder) }),
        // The folder is free, and this call's own lock ends with it. Or the lock cannot be read.
        _ => None,
    }
}

fn written_process(folder: &Path) -> Option<u32> {
    std::fs::read_to_string(folder.join(LOCK_FILE)).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_belongs_to_one_node_at_a_time() {
        let folder = tempfile::tempdir().expect("a folder");
        let first = FolderLock::take(folder.path()).expect("the folder is free");
        let second = FolderLock::take(folder.path()).expect_err("the folder is taken");
        let process = format!("(process {})", std::process::id());
        assert!(
            second.to_string().contains("another node is using") && second.to_string().contains(&process)
        );
        assert_eq!(holder(folder.path()), Some(Holder { process: Some(std::process::id()) }));
        drop(first);
        assert_eq!(holder(folder.path()), None);
        FolderLock::take(folder.path()).expect("free again");
    }

    #[test]
    fn a_start_waits_while_somebody_only_looks_at_the_lock() {
        let folder = tempfile::tempdir().expect("a folder");
        drop(FolderLock::take(folder.path()).expect("the folder is free"));
        // The same as `holder` does, only slower.
        let looks = File::open(folder.path().join(LOCK_FILE)).expect("it is there");
        looks.try_lock_shared().expect("nobody has it");
        let looking = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(50));
            drop(looks);
        });
        let lock = FolderLock::take(folder.path()).expect("no node uses the folder");
        looking.join().expect("it ends");
        assert!(holder(folder.path()).is_some());
        drop(lock);
    }

    #[test]
    fn a_folder_is_made_with_all_that_leads_to_it() {
        let folder = tempfile::tempdir().expect("a folder");
        let deep = folder.path().join("a/b/c");
        assert_eq!(holder(&deep), None);
        let _lock = FolderLock::take(&deep).expect("made and locked");
        assert!(deep.is_dir());
    }
}
