//! Holds objects in `TMPDIR` until they are stored. Its files have no names, so nothing that cleans
//! that directory can remove them, and none outlasts the process.

use crate::backup::fault::Fault;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// Further objects go into a new file. A file is freed with its last object.
const FILE_BYTES: u64 = 64 * 1024 * 1024;

/// The file that gets the next object.
pub(super) struct Spool {
    file: Arc<File>,
    end: u64,
}

/// An object in the spool.
#[derive(Clone)]
pub(super) struct Spooled {
    file: Arc<File>,
    offset: u64,
    bytes: usize,
}

impl Spool {
    pub(super) fn new() -> Result<Spool, Fault> {
        let file = tempfile::tempfile().map_err(|error| Fault::of_temporary_file(&error))?;
        Ok(Spool { file: Arc::new(file), end: 0 })
    }

    pub(super) fn add(&mut self, content: &[u8]) -> Result<Spooled, Fault> {
        let failed = |error: io::Error| Fault::of_temporary_file(&error);
        if Arc::strong_count(&self.file) == 1 {
            self.file.set_len(0).map_err(failed)?;
            self.end = 0;
        } else if self.end >= FILE_BYTES {
            *self = Spool::new()?;
        }
        let offset = self.end;
        self.file.write_all_at(content, offset).map_err(failed)?;
        self.end += content.len() as u64;
        Ok(Spooled { file: self.file.clone(), offset, bytes: content.len() })
    }
}

impl Spooled {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes as u64
    }

    pub(super) fn read(&self) -> Result<Vec<u8>, Fault> {
        let mut content = vec![0; self.bytes];
        self.file
            .read_exact_at(&mut content, self.offset)
            .map_err(|error| Fault::of_temporary_file(&error))?;
        Ok(content)
    }
}
