//! The result of an import: counts, and a list of the data that could not be imported.

use super::item::Issue;
use crate::limits::MAX_IMPORT_REMARKS;
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::{Progress, and_libraries, keys};

/// The outcome of an import.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// Keys that were written.
    pub(super) imported: u64,
    /// Function libraries that were loaded.
    pub(super) libraries: u64,
    /// Keys whose expiry had passed.
    pub(super) expired: u64,
    /// Existing keys and libraries that were kept.
    pub(super) kept: u64,
    issues: Vec<Issue>,
    /// The number of issues omitted because the list is full.
    more: u64,
    worst_exit: Option<Exit>,
}

impl Report {
    pub(super) fn add(&mut self, issue: Issue) {
        self.worst_exit = self.worst_exit.max(Some(issue.exit));
        if self.issues.len() < MAX_IMPORT_REMARKS {
            self.issues.push(issue);
        } else {
            self.more += 1;
        }
    }

    /// Merges the report of another thread.
    pub(super) fn join(&mut self, other: Report) {
        self.imported += other.imported;
        self.libraries += other.libraries;
        self.expired += other.expired;
        self.kept += other.kept;
        self.more += other.more;
        self.worst_exit = self.worst_exit.max(other.worst_exit);
        for issue in other.issues {
            self.add(issue);
        }
    }

    /// Prints the issues and counts. `end` is the error that aborted the import, if any.
    pub(super) fn print(self, progress: &mut Progress, end: Result<(), Failure>) -> Result<Exit, Failure> {
        for issue in &self.issues {
            progress.eprint(format_args!("quartet: {}", issue.text));
        }
        if self.more > 0 {
            progress.eprint(format_args!("quartet: … and {} more like these", self.more));
        }
        progress.eprint(format_args!("{}", self.counts()));
        end.map(|()| self.worst_exit.unwrap_or(Exit::Done))
    }

    fn counts(&self) -> String {
        let mut counts = format!("{} imported{}", keys(self.imported), and_libraries(self.libraries));
        let left = self.issues.iter().filter(|issue| issue.exit != Exit::Done).count() as u64 + self.more;
        for (count, what) in [
            (self.expired, "expired"),
            (self.kept, "already existed and were kept"),
            (left, "not imported (listed above)"),
        ] {
            if count > 0 {
                counts.push_str(&format!(", {count} {what}"));
            }
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn issues_beyond_the_limit_are_still_counted() {
        let mut report = Report { imported: 1, kept: 2, ..Report::default() };
        for number in 0..MAX_IMPORT_REMARKS as u64 + 5 {
            report.add(Issue::unsupported(number.to_string()));
        }
        let mut other = Report { expired: 3, ..Report::default() };
        other.add(Issue::invalid("line 7: …".to_owned()));
        report.join(other);
        assert_eq!(report.issues.len(), MAX_IMPORT_REMARKS);
        assert_eq!(
            report.counts(),
            "1 key imported, 3 expired, 2 already existed and were kept, 1006 not imported (listed above)"
        );
        assert_eq!(report.worst_exit, Some(Exit::Rejected));
    }
}
