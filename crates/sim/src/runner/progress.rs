//! The progress file of a batch that can be resumed (`--progress`).
//!
//! Its first line names the options of the runs. Each further line has a seed and its result, and
//! is appended when that run ends, so the batch may be killed at any time. A resumed batch skips
//! the seeds that have passed, and repeats those that have failed.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::Path;

/// An open progress file.
pub struct Progress {
    file: File,
    /// The seeds that had passed when it was opened.
    pub passed: BTreeSet<u64>,
}

impl Progress {
    /// Opens or creates the file of a batch with these options.
    ///
    /// # Errors
    /// The file cannot be used, or belongs to a batch with other options.
    pub fn open(path: &Path, options: &str) -> io::Result<Progress> {
        let mut file = OpenOptions::new().read(true).append(true).create(true).open(path)?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        let header = format!("sim{options}");
        match text.lines().next() {
            None => writeln!(file, "{header}")?,
            Some(first) if first != header => {
                return Err(io::Error::other("it was not written by a batch with these options"));
            }
            // The last line was cut off.
            Some(_) if !text.ends_with('\n') => writeln!(file)?,
            Some(_) => {}
        }
        let passed = text.lines().filter_map(|line| line.strip_suffix(" passed")?.parse().ok()).collect();
        Ok(Progress { file, passed })
    }

    /// Records the result of a seed.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn record(&mut self, seed: u64, has_passed: bool) -> io::Result<()> {
        self.file.write_all(format!("{seed} {}\n", if has_passed { "passed" } else { "failed" }).as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_passed_seeds_of_the_same_options_are_skipped() {
        let path = std::env::temp_dir().join(format!("quartet-sim-progress-{}", std::process::id()));
        let mut progress = Progress::open(&path, " --aim weak").unwrap();
        progress.record(7, true).unwrap();
        progress.record(8, false).unwrap();
        progress.file.write_all(b"1").unwrap();
        Progress::open(&path, " --aim weak").unwrap().record(9, true).unwrap();
        assert_eq!(Progress::open(&path, " --aim weak").unwrap().passed, BTreeSet::from([7, 9]));
        assert!(Progress::open(&path, "").is_err());
        std::fs::remove_file(path).unwrap();
    }
}
