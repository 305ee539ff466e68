//! The result of an import: counts, and a list of the data that could not be imported.

use super::item::Remark;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::progress::{Progress, and_libraries, keys};
use proto::limits::MAX_IMPORT_REMARKS;

/// The outcome of an import.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// Keys that were written.
    pub(super) taken: u64,
    /// Function libraries that were loaded.
    pub(super) libraries: u64,
    /// Keys whose expiry had passed.
    pub(super) expired: u64,
    /// Existing keys and libraries that were kept.
    pub(super) kept: u64,
    remarks: Vec<Remark>,
    /// The number of issues omitted because the list is full.
    more: u64,
    gravest: Option<Exit>,
}

impl Report {
    pub(super) fn add(&mut self, remark: Remark) {
        self.gravest = self.gravest.max(Some(remark.exit));
        match self.remarks.len() < MAX_IMPORT_REMARKS {
            true => self.remarks.push(remark),
            false => self.more += 1,
        }
    }

    /// Merges the report of another thread.
    pub(super) fn join(&mut self, other: Report) {
        self.taken += other.taken;
        self.libraries += other.libraries;
        self.expired += other.expired;
        self.kept += other.kept;
        self.more += other.more;
        self.gravest = self.gravest.max(other.gravest);
        other.remarks.into_iter().for_each(|remark| self.add(remark));
    }

    /// Prints the issues and counts. `end` is the error that aborted the import, if any.
    pub(super) fn tell(self, progress: &mut Progress, end: Result<(), Failure>) -> Result<Exit, Failure> {
        for remark in &self.remarks {
            progress.say(format_args!("quartet: {}", remark.text));
        }
        if self.more > 0 {
            progress.say(format_args!("quartet: … and {} more like these", self.more));
        }
        progress.say(format_args!("{}", self.counts()));
        end.map(|()| self.gravest.unwrap_or(Exit::Done))
    }

    fn counts(&self) -> String {
        let mut counts = format!("{} imported{}", keys(self.taken), and_libraries(self.libraries));
        let left = self.remarks.iter().filter(|remark| remark.exit != Exit::Done).count() as u64 + self.more;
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
        let mut report = Report { taken: 1, kept: 2, ..Report::default() };
        for number in 0..MAX_IMPORT_REMARKS as u64 + 5 {
            report.add(Remark { exit: Exit::Refused, text: number.to_string() });
        }
        let mut other = Report { expired: 3, ..Report::default() };
        other.add(Remark::mistake("line 7: …".to_owned()));
        report.join(other);
        assert_eq!(report.remarks.len(), MAX_IMPORT_REMARKS);
        assert_eq!(
            report.counts(),
            "1 key imported, 3 expired, 2 already existed and were kept, 1006 not imported (listed above)"
        );
        assert_eq!(report.gravest, Some(Exit::Refused));
    }
}
