//! What became of the keys of an import: counts, and a list of what could not be taken and why.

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
    /// Keys and libraries that were there and were left alone.
    pub(super) kept: u64,
    remarks: Vec<Remark>,
    /// Those that are not in the list, because it is full.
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

    /// Adds what another part of the program counted.
    pub(super) fn join(&mut self, other: Report) {
        self.taken += other.taken;
        self.libraries += other.libraries;
        self.expired += other.expired;
        self.kept += other.kept;
        self.more += other.more;
        self.gravest = self.gravest.max(other.gravest);
        other.remarks.into_iter().for_each(|remark| self.add(remark));
    }

    /// Prints list and counts. `end` is what ended the import before its time, if anything did.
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
            (self.expired, "had expired"),
            (self.kept, "there already and left alone"),
            (left, "not taken, as listed above"),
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
    fn the_list_ends_somewhere_and_the_count_goes_on() {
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
            "1 key imported, 3 had expired, 2 there already and left alone, 1006 not taken, as listed above"
        );
        assert_eq!(report.gravest, Some(Exit::Refused));
    }
}
