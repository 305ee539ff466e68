//! Creates files and directories that only their owner can read, whatever the umask allows.
//!
//! Data directories and backups contain every key in plain form. Whatever exists already keeps its
//! mode.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

/// Options that give a new file mode 0600.
pub fn file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Like [`File::create`], with mode 0600.
///
/// # Errors
/// Those of the file system.
pub fn create_file(path: &Path) -> io::Result<File> {
    file_options().write(true).create(true).truncate(true).open(path)
}

/// Like [`std::fs::create_dir`], with mode 0700.
///
/// # Errors
/// Those of the file system.
pub fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// Creates a directory with mode 0700 unless it exists. Missing parents get the default mode, as
/// with `mkdir -p -m`, because they may be shared.
///
/// # Errors
/// Those of the file system.
pub fn ensure_dir(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    DirBuilder::new().mode(0o700).recursive(true).create(path)
}
