//! The data directory. This file implements `storage::disk::Disk` on the file system.
//!
//! * `create` writes real zeros. A file made by `ftruncate` alone has holes, and the first fsync
//!   after a write into a hole must also update the block map. That is slow, and needs free space
//!   that may be gone by then.
//! * `sync` is `fdatasync`. On macOS the standard library uses `F_FULLFSYNC`, because `fsync` there
//!   stops at the drive's cache.
//! * `rename` also fsyncs the directory. Otherwise a power failure may undo the rename although the
//!   file is durable.
//!
//! Files stay open between calls, so a WAL batch costs one system call: on Linux a write can block
//! until it is durable. Each disk thread has its own view of the directory, and one may rename or
//! replace a file that the other has open. So a shared counter tracks name changes, and each view
//! reopens its files after one.
//!
//! Writes and fsyncs are never retried: an interrupted write is an error, and the caller stops the
//! node after a failed fsync. Disk threads do retry when the process is out of file descriptors,
//! because that is not a disk fault and nothing was written. The core then sees a stalled disk and
//! transfers leadership.

pub(crate) mod exemption;
pub(crate) mod lock;
pub mod private;
pub mod rebuild;
pub(crate) mod restore_target;
pub(crate) mod threads;
pub(crate) mod volume;

use crate::disk::lock::LOCK_FILE;
use crate::os::descriptors;
use bytes::Bytes;
use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use storage::disk::{Disk, DiskError};

const ZEROS: &[u8] = &[0; 256 * 1024];
/// A WAL fsync waits for all data queued on the device, so zeros are fsynced in small parts.
const UNSYNCED_ZEROS_BYTES: u64 = 1024 * 1024;
/// The limit for each view.
pub(crate) const MAX_OPEN_FILES: usize = 64;
/// The retry interval when descriptors run out, and the number of retries between log lines.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const RETRIES_PER_LOG_LINE: u32 = 100;

/// How often this process has created, renamed or removed a file, through any view. A process has
/// one data directory, and its file names rarely change.
static NAME_CHANGES: AtomicU64 = AtomicU64::new(0);

/// A view of a data directory.
#[derive(Debug)]
pub struct DataDirDisk {
    dir: PathBuf,
    /// By name.
    open: HashMap<String, Opened>,
    /// `NAME_CHANGES` when the open files were opened.
    opened_at: u64,
    is_blocking: bool,
    is_writable: bool,
}

#[derive(Debug)]
struct Opened {
    file: File,
    /// Whether it may have writes that are not durable yet.
    is_dirty: bool,
}

impl DataDirDisk {
    /// A view of the directory, which must exist. Several views may coexist if they do not work on
    /// the same file at the same time.
    pub fn new(dir: &Path) -> DataDirDisk {
        DataDirDisk {
            dir: dir.to_owned(),
            open: HashMap::new(),
            opened_at: 0,
            is_blocking: false,
            is_writable: true,
        }
    }

    /// A view that opens files only for reading, so it works on a volume that is mounted read-only.
    pub(crate) fn read_only(dir: &Path) -> DataDirDisk {
        DataDirDisk { is_writable: false, ..DataDirDisk::new(dir) }
    }

    /// A view for a thread that may block. It waits while no file descriptor is free.
    pub(crate) fn blocking(dir: &Path) -> DataDirDisk {
        DataDirDisk { is_blocking: true, ..DataDirDisk::new(dir) }
    }

    fn path(&self, file: &str) -> PathBuf {
        // Names come from our own code. A separator in one is a bug, and must not reach outside of
        // the directory.
        assert!(
            !file.is_empty() && !file.contains('/') && file != ".." && file != ".",
            "not a plain file name: {file:?}"
        );
        self.dir.join(file)
    }

    fn opened(&mut self, file: &str) -> io::Result<&mut Opened> {
        let changes = NAME_CHANGES.load(Ordering::Acquire);
        if self.opened_at != changes {
            self.open.clear();
            self.opened_at = changes;
        }
        if !self.open.contains_key(file) {
            let path = self.path(file);
            let opened =
                self.open_with(|| OpenOptions::new().read(true).write(self.is_writable).open(&path))?;
            self.keep(file, opened);
        }
        Ok(self.open.get_mut(file).expect("just opened"))
    }

    /// Runs `open`. A blocking view retries while no descriptor is free.
    fn open_with<T>(&self, mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut tries = 0_u32;
        loop {
            match open() {
                Err(error) if self.is_blocking && descriptors::note_shortage(&error) => {
                    if tries.is_multiple_of(RETRIES_PER_LOG_LINE) {
                        tracing::warn!(
                            "disk I/O is blocked because no file descriptor is free ({error}); raise the limit (`ulimit -n`, LimitNOFILE=, fs.file-max), or close connections"
                        );
                    }
                    tries = tries.saturating_add(1);
                    std::thread::sleep(RETRY_INTERVAL);
                }
                result => return result,
            }
        }
    }

    fn sync_itself(&self) -> io::Result<()> {
        self.open_with(|| File::open(&self.dir))?.sync_all()
    }

    fn keep(&mut self, name: &str, file: File) {
        if self.open.len() >= descriptors::share_of_reserve(MAX_OPEN_FILES) {
            self.open.clear();
        }
        // It may have unsynced writes from an earlier handle.
        self.open.insert(name.to_owned(), Opened { file, is_dirty: true });
    }
}

/// Invalidates the open files of all views.
fn name_changed() {
    NAME_CHANGES.fetch_add(1, Ordering::Release);
}

/// Writes all of it, and returns when it is durable. `Unsupported` where the system has no such
/// call; then nothing was written.
#[cfg(target_os = "linux")]
fn write_through(file: &File, mut offset: u64, mut data: &[u8]) -> io::Result<()> {
    use rustix::io::{Errno, ReadWriteFlags, pwritev2};
    while !data.is_empty() {
        match pwritev2(file, &[io::IoSlice::new(data)], offset, ReadWriteFlags::DSYNC) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => {
                data = &data[written..];
                offset += written as u64;
            }
            // A network or FUSE file system can be interrupted. The same bytes are written again.
            Err(Errno::INTR) => {}
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => return Err(ErrorKind::Unsupported.into()),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn write_through(_: &File, _: u64, _: &[u8]) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// The bytes available to this process on the directory's file system; `None` if unknown.
pub(crate) fn free_bytes(dir: &Path) -> Option<u64> {
    let found = rustix::fs::statvfs(dir).ok()?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

fn failed(place: String, sync: bool, error: &io::Error) -> DiskError {
    let full =
        matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge);
    DiskError { place, message: error.to_string(), full, sync }
}

/// Fsyncs a directory, so that its entries survive a power failure.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

impl Disk for DataDirDisk {
    fn list(&mut self) -> Result<Vec<String>, DiskError> {
        let place = || self.dir.display().to_string();
        let mut names = Vec::new();
        let entries = self.open_with(|| std::fs::read_dir(&self.dir));
        for entry in entries.map_err(|error| failed(place(), false, &error))? {
            let entry = entry.map_err(|error| failed(place(), false, &error))?;
            let is_file = entry.file_type().map_err(|error| failed(place(), false, &error))?.is_file();
            // Quartet's file names are always UTF-8.
            if let (true, Ok(name)) = (is_file, entry.file_name().into_string())
                && name != LOCK_FILE
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn len_bytes(&mut self, file: &str) -> Result<Option<u64>, DiskError> {
        match std::fs::metadata(self.path(file)) {
            Ok(metadata) => Ok(Some(metadata.len())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(file.to_owned(), false, &error)),
        }
    }

    fn read(&mut self, file: &str, offset: u64, len_bytes: u64) -> Result<Bytes, DiskError> {
        let place = || format!("{file} at {offset}");
        let opened = self.opened(file).map_err(|error| failed(place(), false, &error))?;
        let opened = &opened.file;
        let there = opened.metadata().map_err(|error| failed(place(), false, &error))?.len();
        let wanted = len_bytes.min(there.saturating_sub(offset));
        let mut buffer = vec![0; usize::try_from(wanted).expect("a file fits the address space")];
        let mut done = 0;
        while done < buffer.len() {
            match opened.read_at(&mut buffer[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(failed(place(), false, &error)),
            }
        }
        buffer.truncate(done);
        Ok(Bytes::from(buffer))
    }

    fn create(&mut self, file: &str, len_bytes: u64) -> Result<(), DiskError> {
        let path = self.path(file);
        let make = || -> io::Result<File> {
            let mut options = private::file_options();
            options.read(true).write(true).create(true).truncate(true);
            let mut made = self.open_with(|| options.open(&path))?;
            let mut left = len_bytes;
            while left > 0 {
                let piece = left.min(ZEROS.len() as u64);
                made.write_all(&ZEROS[..piece as usize])?;
                left -= piece;
                if left > 0 && (len_bytes - left).is_multiple_of(UNSYNCED_ZEROS_BYTES) {
                    made.sync_data()?;
                }
            }
            Ok(made)
        };
        let made = make().map_err(|error| failed(file.to_owned(), false, &error))?;
        drop(made);
        name_changed();
        Ok(())
    }

    fn write(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        let opened = self.opened(file).map_err(|error| failed(file.to_owned(), false, &error))?;
        opened.is_dirty = true;
        let written = opened.file.write_all_at(data, offset);
        written.map_err(|error| failed(format!("{file} at {offset}"), false, &error))
    }

    fn write_durably(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        let opened = self.opened(file).map_err(|error| failed(file.to_owned(), false, &error))?;
        // The call makes nothing durable but its own bytes.
        if !opened.is_dirty {
            match write_through(&opened.file, offset, data) {
                Err(error) if error.kind() == ErrorKind::Unsupported => {}
                written => {
                    return written.map_err(|error| failed(format!("{file} at {offset}"), true, &error));
                }
            }
        }
        self.write(file, offset, data)?;
        self.sync(file)
    }

    fn sync(&mut self, file: &str) -> Result<(), DiskError> {
        let opened = self.opened(file).map_err(|error| failed(file.to_owned(), true, &error))?;
        opened.file.sync_data().map_err(|error| failed(file.to_owned(), true, &error))?;
        opened.is_dirty = false;
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        std::fs::rename(self.path(from), self.path(to))
            .map_err(|error| failed(format!("{from} to {to}"), false, &error))?;
        name_changed();
        self.sync_dir()
    }

    fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        match std::fs::remove_file(self.path(file)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(failed(file.to_owned(), false, &error)),
            _ => {
                name_changed();
                Ok(())
            }
        }
    }

    fn sync_dir(&mut self) -> Result<(), DiskError> {
        self.sync_itself().map_err(|error| failed(self.dir.display().to_string(), true, &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_read_back_and_reads_stop_at_the_end() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut disk = DataDirDisk::new(dir.path());
        disk.create("a", 10).expect("created");
        assert_eq!(disk.len_bytes("a"), Ok(Some(10)));
        disk.write("a", 8, b"xyz").expect("written");
        disk.sync("a").expect("synced");
        assert_eq!(disk.read("a", 0, 100).expect("read"), Bytes::from_static(b"\0\0\0\0\0\0\0\0xyz"));
        assert_eq!(disk.read("a", 50, 10).expect("read"), Bytes::new());
        disk.rename("a", "b").expect("renamed");
        assert_eq!(disk.list().expect("listed"), ["b"]);
        disk.create("b", 0).expect("replaced");
        assert_eq!(disk.len_bytes("b"), Ok(Some(0)));
        disk.remove("b").expect("removed");
        disk.remove("b").expect("a missing file is no error");
        disk.sync_dir().expect("synced");
        assert_eq!(disk.len_bytes("b"), Ok(None));
        assert!(disk.read("b", 0, 1).is_err());
    }

    #[test]
    fn a_file_that_another_view_has_replaced_is_not_written_under_its_old_name() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut one = DataDirDisk::new(dir.path());
        let mut other = DataDirDisk::new(dir.path());
        one.create("a", 0).expect("created");
        other.rename("a", "b").expect("renamed");
        assert!(one.write("a", 0, b"x").is_err(), "there is no such file now");
        other.create("a", 0).expect("created");
        one.write("a", 0, b"new").expect("written");
        assert_eq!(other.read("a", 0, 9).expect("read"), Bytes::from_static(b"new"));
        assert_eq!(other.len_bytes("b"), Ok(Some(0)));
    }

    #[test]
    fn a_durable_write_also_syncs_earlier_writes() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut disk = DataDirDisk::new(dir.path());
        disk.create("a", 8).expect("created");
        disk.write_durably("a", 0, b"ab").expect("written");
        assert!(!disk.open["a"].is_dirty);
        disk.write_durably("a", 2, b"cd").expect("written");
        disk.write("a", 4, b"e").expect("written");
        assert!(disk.open["a"].is_dirty);
        disk.write_durably("a", 5, b"f").expect("written");
        assert!(!disk.open["a"].is_dirty);
        assert_eq!(disk.read("a", 0, 9).expect("read"), Bytes::from_static(b"abcdef\0\0"));
    }

    #[test]
    fn the_data_dir_passes_the_disk_conformance_check() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        storage::disk_conformance::check(&mut DataDirDisk::new(dir.path()));
    }

    #[test]
    fn free_space_is_known_for_an_existing_dir() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        assert!(free_bytes(dir.path()).is_some());
        assert_eq!(free_bytes(&dir.path().join("nothing")), None);
    }

    #[test]
    fn without_a_descriptor_a_disk_thread_waits_and_startup_fails() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for code in [23, 24] {
            let mut tries = 0;
            let opened = DataDirDisk::blocking(dir.path()).open_with(|| {
                tries += 1;
                if tries < 3 { Err(io::Error::from_raw_os_error(code)) } else { Ok(tries) }
            });
            assert_eq!(opened.expect("a descriptor becomes free"), 3);
            let rejected = DataDirDisk::new(dir.path())
                .open_with(|| -> io::Result<()> { Err(io::Error::from_raw_os_error(code)) });
            assert!(rejected.is_err());
        }
        let broken = DataDirDisk::blocking(dir.path())
            .open_with(|| -> io::Result<()> { Err(io::Error::from_raw_os_error(5)) });
        assert!(broken.is_err(), "other errors are not retried");
    }

    #[test]
    fn a_full_disk_is_distinguished_from_a_broken_one() {
        let full = failed("f".into(), false, &io::Error::from_raw_os_error(28));
        assert!(full.full && !full.sync);
        let broken = failed("f".into(), true, &io::Error::from_raw_os_error(5));
        assert!(!broken.full && broken.sync);
    }
}
