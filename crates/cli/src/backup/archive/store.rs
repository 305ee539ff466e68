//! The files of an archive, in the directory `archive` of a local directory or a bucket.
//!
//! Invariant: a file appears only when it is complete and durable, and is never changed.

use crate::backup::location::Location;
use crate::backup::s3::{self, Upload};
use crate::backup::{failed, rejected};
use console::terminal::exit::Failure;
use server::backup::checksum;
use server::private;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

const DIRECTORY: &str = "archive";
/// Upload attempts for a file that fails verification.
const MAX_UPLOAD_ATTEMPTS: usize = 3;

/// Files are named by their path below the archive's directory.
pub(super) enum Store {
    Local(PathBuf),
    Bucket { store: Box<s3::Store>, url: String, prefix: String },
}

impl Store {
    pub(super) fn open(location: &Path) -> Result<Store, Failure> {
        Ok(match Location::parse(location)? {
            Location::Local(path) => Store::Local(path.join(DIRECTORY)),
            Location::Bucket { bucket, prefix } => {
                let prefix = if prefix.is_empty() {
                    format!("{DIRECTORY}/")
                } else {
                    format!("{prefix}/{DIRECTORY}/")
                };
                let store = Box::new(s3::Store::from_environment(bucket)?);
                Store::Bucket { store, url: format!("s3://{bucket}/{prefix}"), prefix }
            }
        })
    }

    /// The path or URL of a file, for messages.
    pub(super) fn place(&self, name: &str) -> String {
        match self {
            Store::Local(root) => root.join(name).display().to_string(),
            Store::Bucket { url, .. } => format!("{url}{name}"),
        }
    }

    /// The names of the files in the chains.
    pub(super) fn list(&self) -> Result<Vec<String>, Failure> {
        match self {
            Store::Local(root) => walk(root, 2).map_err(|error| failed(root, &error)),
            Store::Bucket { store, prefix, .. } => {
                let name = |object: s3::Object| Some(object.key.strip_prefix(prefix)?.to_owned());
                Ok(store.list(prefix)?.into_iter().filter_map(name).collect())
            }
        }
    }

    /// The content of a file; `None` if it is missing.
    pub(super) fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Failure> {
        let staging = staging()?;
        let Some(path) = self.fetch(name, staging.path())? else { return Ok(None) };
        std::fs::read(&path).map(Some).map_err(|error| failed(&path, &error))
    }

    /// A local path that has a file under its own name: in `staging`, unless the store is local.
    pub(super) fn fetch(&self, name: &str, staging: &Path) -> Result<Option<PathBuf>, Failure> {
        match self {
            Store::Local(root) => Ok(Some(root.join(name)).filter(|path| path.is_file())),
            Store::Bucket { store, prefix, .. } => {
                let path = staging.join(name.rsplit('/').next().unwrap_or(name));
                Ok(store.download(&format!("{prefix}{name}"), &path, u64::MAX)?.then_some(path))
            }
        }
    }

    /// Stores a copy of a local file.
    pub(super) fn put(&self, name: &str, from: &Path) -> Result<(), Failure> {
        let (store, prefix) = match self {
            Store::Local(root) => {
                return copy(from, &root.join(name)).map_err(|error| failed(&root.join(name), &error));
            }
            Store::Bucket { store, prefix, .. } => (store, prefix),
        };
        let sum = |path: &Path| checksum(path).map_err(|error| failed(path, &error));
        for _ in 0..MAX_UPLOAD_ATTEMPTS {
            if store.upload(&format!("{prefix}{name}"), from)? == Upload::Confirmed {
                return Ok(());
            }
            let staging = staging()?;
            if self.fetch(name, staging.path())?.map(|stored| sum(&stored)).transpose()? == Some(sum(from)?) {
                return Ok(());
            }
        }
        Err(rejected(format!(
            "the object store did not store {} correctly; check the store",
            self.place(name)
        )))
    }

    /// Removes a file, if it exists.
    pub(super) fn remove(&self, name: &str) -> Result<(), Failure> {
        match self {
            Store::Local(root) => {
                let path = root.join(name);
                match std::fs::remove_file(&path) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed(&path, &error)),
                    _ => drop(path.parent().map(std::fs::remove_dir)),
                }
                Ok(())
            }
            Store::Bucket { store, prefix, .. } => store.delete(&format!("{prefix}{name}")),
        }
    }
}

pub(super) use crate::backup::bucket::staging;

/// The paths of the files that are `depth` directories below this one.
fn walk(dir: &Path, depth: usize) -> io::Result<Vec<String>> {
    let entries = match std::fs::read_dir(dir) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let Ok(name) = entry?.file_name().into_string() else { continue };
        match depth.checked_sub(1) {
            Some(below) => {
                names.extend(walk(&dir.join(&name), below)?.iter().map(|rest| format!("{name}/{rest}")))
            }
            None => names.push(name),
        }
    }
    Ok(names)
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let dir = to.parent().unwrap_or(to);
    let unfinished = to.with_extension("unfinished");
    if !dir.is_dir() {
        private::ensure_dir(dir)?;
        // The chain, the cluster and the archive may all be new.
        dir.ancestors()
            .skip(1)
            .take(3)
            .filter(|it| it.is_dir())
            .try_for_each(|it| File::open(it)?.sync_all())?;
    }
    let mut file = private::create_file(&unfinished)?;
    io::copy(&mut File::open(from)?, &mut file)?;
    file.sync_all()?;
    std::fs::rename(&unfinished, to)?;
    File::open(dir)?.sync_all()
}
