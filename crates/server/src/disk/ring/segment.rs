//! The WAL's last segment, opened for the ring. Opening and closing may block, so the log thread
//! does both.

use crate::os::descriptors;
use rustix::fs::{Advice, fadvise};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

/// The magic numbers of the kernel's SMB clients (`statfs(2)`).
const SMB_FILE_SYSTEMS: [u32; 3] = [0x517b, 0xfe53_4d42, 0xff53_4d42];

/// A file whose writes bypass the page cache, and are durable when they complete.
pub(crate) struct Segment {
    name: String,
    file: File,
}

impl Segment {
    fn open(dir: &Path, name: &str) -> io::Result<Segment> {
        // `rustix` defines its `DSYNC` as `O_SYNC`, which also waits for the timestamps.
        let flags = libc::O_DIRECT | libc::O_DSYNC;
        let file = OpenOptions::new().write(true).custom_flags(flags).open(dir.join(name))?;
        if SMB_FILE_SYSTEMS.contains(&(rustix::fs::fstatfs(&file)?.f_type as u32)) {
            return Err(io::Error::other("locks on SMB are mandatory, and would block the log thread"));
        }
        // The next process waits for this lock (`disk::lock`).
        file.try_lock()?;
        // Cached pages only make direct writes slower.
        let _ = fadvise(&file, 0, None, Advice::DontNeed);
        Ok(Segment { name: name.to_owned(), file })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }
}

impl AsFd for Segment {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

/// Keeps the last segment open. The WAL renames and removes only earlier ones.
#[derive(Default)]
pub(crate) struct SegmentOpener {
    last: Option<Arc<Segment>>,
}

impl SegmentOpener {
    /// Opens this segment, and closes the previous one. `None` while no descriptor is free.
    pub(crate) fn open(&mut self, dir: &Path, name: &str) -> io::Result<Option<Arc<Segment>>> {
        self.last.take_if(|last| last.name != name);
        if self.last.is_none() {
            match Segment::open(dir, name) {
                Err(error) if descriptors::note_shortage(&error) => {}
                opened => self.last = Some(Arc::new(opened?)),
            }
        }
        Ok(self.last.clone())
    }
}
