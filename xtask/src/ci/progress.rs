//! Records the steps that have passed, so that `--resume` can continue an interrupted run.
//!
//! A record holds a hash of the source files. It no longer counts once one of them changes.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::files::Files;

/// A directory with one file for each step that has passed.
pub(super) struct Progress {
    directory: PathBuf,
    source_hash: String,
}

impl Progress {
    pub(super) fn new(directory: PathBuf, root: &Path, files: &Files) -> Progress {
        let mut hasher = DefaultHasher::new();
        files.hash(&mut hasher);
        // `Files` has no content for binary files, such as fixtures and fuzz corpora.
        for (path, _) in files.iter().filter(|(_, text)| text.is_empty()) {
            std::fs::read(root.join(path)).ok().hash(&mut hasher);
        }
        Progress { directory, source_hash: format!("{:016x}", hasher.finish()) }
    }

    /// Whether the step passed the last time it ran, on the same source.
    pub(super) fn has_passed(&self, step: &str) -> bool {
        std::fs::read_to_string(self.directory.join(step)).is_ok_and(|hash| hash == self.source_hash)
    }

    pub(super) fn record(&self, step: &str, has_passed: bool) -> Result<()> {
        let path = self.directory.join(step);
        std::fs::create_dir_all(&self.directory)
            .and_then(|()| std::fs::write(&path, if has_passed { &self.source_hash } else { "" }))
            .with_context(|| format!("cannot write {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files;

    #[test]
    fn a_pass_counts_until_the_step_fails_or_the_source_changes() {
        let directory = tempfile::tempdir().unwrap();
        let progress = |text| {
            Progress::new(directory.path().join("soak"), directory.path(), &files::of(&[("a.rs", text)]))
        };
        assert!(!progress("one").has_passed("clients"));
        progress("one").record("clients", true).unwrap();
        assert!(progress("one").has_passed("clients"));
        assert!(!progress("one").has_passed("packages"));
        assert!(!progress("two").has_passed("clients"));
        progress("one").record("clients", false).unwrap();
        assert!(!progress("one").has_passed("clients"));
    }

    #[test]
    fn a_changed_binary_file_is_a_change_of_the_source() {
        let directory = tempfile::tempdir().unwrap();
        let progress = |bytes: &[u8]| {
            std::fs::write(directory.path().join("fixture"), bytes).unwrap();
            Progress::new(directory.path().join("soak"), directory.path(), &files::of(&[("fixture", "")]))
        };
        progress(b"\xff\x01").record("clients", true).unwrap();
        assert!(progress(b"\xff\x01").has_passed("clients"));
        assert!(!progress(b"\xff\x02").has_passed("clients"));
    }
}
