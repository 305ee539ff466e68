//! The file of the audit log, and its rotation by size.
//!
//! A full `FILE` becomes `FILE.previous`. Before the earlier file of that name is deleted, its
//! records other than logins and denials are appended to `FILE.admin`. So clients that need no
//! permissions can neither fill the disk nor displace what administrators have done.

use crate::disk::private;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, ErrorKind, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

pub(super) struct AuditFile {
    path: PathBuf,
    file: File,
    /// 0 if it is never rotated.
    max_bytes: u64,
    /// A failed write may have left a part of a line in this file.
    may_end_within_line: bool,
}

fn append_to(path: &Path) -> io::Result<File> {
    private::file_options().append(true).create(true).open(path)
}

fn open(path: &Path) -> io::Result<File> {
    if path == Path::new("-") {
        Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
    } else {
        append_to(path)
    }
}

impl AuditFile {
    pub(super) fn open(path: &Path, max_bytes: u64) -> io::Result<AuditFile> {
        let file = open(path)?;
        // A link may lead to a device, or to a file that another program owns.
        let is_own = path != Path::new("-") && path.symlink_metadata()?.is_file();
        let max_bytes = if is_own { max_bytes } else { 0 };
        Ok(AuditFile { path: path.to_owned(), file, max_bytes, may_end_within_line: false })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Opens the path again, after the file was renamed.
    pub(super) fn reopen(&mut self) -> io::Result<()> {
        self.file = open(&self.path)?;
        self.may_end_within_line &= self.file.metadata().is_ok_and(|metadata| metadata.len() > 0);
        Ok(())
    }

    /// Appends a line, which must not contain a line break.
    pub(super) fn append(&mut self, line: &str) -> io::Result<()> {
        let text = [if self.may_end_within_line { "\n" } else { "" }, line, "\n"].concat();
        let result = self.file.write_all(text.as_bytes());
        self.may_end_within_line = result.is_err();
        result
    }

    /// Starts a new file if this one is full.
    pub(super) fn rotate(&mut self) -> io::Result<()> {
        if self.max_bytes == 0 || self.file.metadata()?.len() < self.max_bytes {
            return Ok(());
        }
        let previous = self.path.with_added_extension("previous");
        match File::open(&previous) {
            Ok(file) => self.keep_administration(file).and_then(|()| std::fs::remove_file(&previous))?,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        match std::fs::rename(&self.path, previous) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => self.reopen(),
        }
    }

    fn keep_administration(&self, from: File) -> io::Result<()> {
        let mut kept = BufWriter::new(append_to(&self.path.with_added_extension("admin"))?);
        for line in BufReader::new(from).split(b'\n') {
            let line = line?;
            let record = serde_json::from_slice::<serde_json::Value>(&line).unwrap_or_default();
            if !matches!(record["event"].as_str(), None | Some("login" | "denial")) {
                kept.write_all(&[&line[..], b"\n"].concat())?;
            }
        }
        kept.into_inner()?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_bounds_the_denials_and_keeps_the_other_records() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = AuditFile::open(&dir.path().join("audit.log"), 1_000).unwrap();
        file.append(r#"{"event":"users"}"#).unwrap();
        for _ in 0..1_000 {
            file.append(r#"{"event":"denial"}"#).and_then(|()| file.rotate()).unwrap();
        }
        let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap();
        assert!(read("audit.log").len() + read("audit.log.previous").len() < 2_100);
        assert_eq!(read("audit.log.admin"), "{\"event\":\"users\"}\n");
    }
}
