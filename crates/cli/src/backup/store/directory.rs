//! The files below a local directory. Each is written under another name, and renamed once it is
//! durable.

use super::{Entry, Fetched, Store};
use crate::backup::fault::Fault;
use server::private;
use std::fs::{DirEntry, File, Metadata};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) struct DirectoryStore {
    root: PathBuf,
}

/// Turns the errors of a missing file into `None`.
fn found<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>, Fault> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(Fault::of_file(path, &error)),
    }
}

impl DirectoryStore {
    pub(super) fn new(root: &Path) -> DirectoryStore {
        DirectoryStore { root: root.to_owned() }
    }

    /// A failure leaves nothing behind, because the disk may be full.
    fn write(&self, name: &str, content: impl Read) -> Result<(), Fault> {
        let path = self.root.join(name);
        let unfinished = path.with_extension("unfinished");
        write_durably(content, &unfinished, &path).map_err(|error| {
            let _may_not_exist = remove_with_directory(&unfinished);
            Fault::of_file(&path, &error)
        })
    }
}

fn write_durably(mut content: impl Read, unfinished: &Path, to: &Path) -> io::Result<()> {
    let dir = to.parent().unwrap_or(to);
    if !dir.is_dir() {
        private::ensure_dir(dir)?;
        // The chain, the cluster and the archive may all be new.
        let mut parents = dir.ancestors().skip(1).take(3).filter(|it| it.is_dir());
        parents.try_for_each(|it| File::open(it)?.sync_all())?;
    }
    let mut file = private::create_file(unfinished)?;
    io::copy(&mut content, &mut file)?;
    file.sync_all()?;
    std::fs::rename(unfinished, to)?;
    File::open(dir)?.sync_all()
}

/// A link would share the mode of a file that others may read, so such a file is copied, unless the
/// file system ignores modes.
fn link_or_copy(old: &Path, new: &Path) -> io::Result<()> {
    let is_private = |path: &Path| std::fs::metadata(path).map(|found| found.mode() & 0o077 == 0);
    if (is_private(old)? || !is_private(new.parent().unwrap_or(new))?) && std::fs::hard_link(old, new).is_ok()
    {
        return Ok(());
    }
    let mut copy = private::create_file(new)?;
    io::copy(&mut File::open(old)?, &mut copy)?;
    copy.sync_all()
}

/// Removes a file, and its directory if that is empty then.
fn remove_with_directory(path: &Path) -> io::Result<()> {
    let removed = std::fs::remove_file(path);
    let _may_have_other_files = path.parent().map(std::fs::remove_dir);
    removed
}

impl Store for DirectoryStore {
    fn place(&self, name: &str) -> String {
        let name = name.trim_end_matches('/');
        if name.is_empty() { self.root.clone() } else { self.root.join(name) }.display().to_string()
    }

    fn local_path(&self) -> Option<&Path> {
        Some(&self.root)
    }

    fn entries(&self, dir: &str) -> Result<Vec<Entry>, Fault> {
        let path = self.root.join(dir);
        let entries = std::fs::read_dir(&path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = found(&path, entries)?.unwrap_or_default();
        let entry = |it: &DirEntry| {
            let bytes = it.path().metadata().ok().filter(Metadata::is_file).map(|file| file.len());
            Some(Entry { name: it.file_name().into_string().ok()?, bytes })
        };
        let mut entries: Vec<Entry> = entries.iter().filter_map(entry).collect();
        entries.sort_unstable();
        Ok(entries)
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        let path = self.root.join(name);
        found(&path, std::fs::read(&path))
    }

    fn fetch(&self, name: &str, _: u64) -> Result<Option<Fetched>, Fault> {
        let path = self.root.join(name);
        Ok(found(&path, path.metadata())?.map(|_| Fetched { path, _staging: None }))
    }

    fn put(&self, name: &str, content: &[u8]) -> Result<(), Fault> {
        self.write(name, content)
    }

    fn put_file(&self, name: &str, from: &Path) -> Result<(), Fault> {
        self.write(name, File::open(from).map_err(|error| Fault::of_file(from, &error))?)
    }

    fn copy(&self, from: &str, to: &str) -> Result<(), Fault> {
        let path = self.root.join(to);
        link_or_copy(&self.root.join(from), &path).map_err(|error| {
            let _may_not_exist = std::fs::remove_file(&path);
            Fault::of_file(&path, &error)
        })
    }

    fn remove(&self, name: &str) -> Result<(), Fault> {
        let path = self.root.join(name);
        found(&path, remove_with_directory(&path)).map(drop)
    }

    fn remove_dir(&self, dir: &str) -> Result<(), Fault> {
        // With the slash, a symbolic link would be followed.
        let path = self.root.join(dir.trim_end_matches('/'));
        found(&path, std::fs::remove_dir_all(&path)).map(drop)
    }
}
