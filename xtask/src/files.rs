//! The files of the repository: those that git tracks, and new ones that it does not ignore.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

/// File contents by relative path, with `/` as the separator. A file that is not UTF-8 is empty.
pub(crate) type Files = BTreeMap<String, String>;

pub(crate) fn load(root: &Path) -> Result<Files> {
    let listed = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(root)
        .output()
        .context("cannot run git, which lists the files of the repository")?;
    if !listed.status.success() {
        bail!(
            "this command needs a git clone; `git ls-files` failed: {}",
            String::from_utf8_lossy(&listed.stderr).trim_end()
        );
    }
    let mut files = Files::new();
    for path in String::from_utf8_lossy(&listed.stdout).split('\0').filter(|path| !path.is_empty()) {
        // A file that is deleted but not yet committed is still listed.
        if let Ok(bytes) = std::fs::read(root.join(path)) {
            files.insert(path.to_owned(), String::from_utf8(bytes).unwrap_or_default());
        }
    }
    Ok(files)
}

/// A few files, for tests.
#[cfg(test)]
pub(crate) fn of(files: &[(&str, &str)]) -> Files {
    files.iter().map(|&(path, text)| (path.to_owned(), text.to_owned())).collect()
}
