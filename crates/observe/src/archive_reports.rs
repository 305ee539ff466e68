//! What archivers have reported to this process about their archives.
//!
//! Several archivers may run at once, and the one with the latest restorable time counts. Its time
//! may also fall, when it finds that files were removed.
//!
//! All times are seconds of cluster time.

/// An archiver that has not called for this long no longer counts once another one calls.
const SILENT_AFTER_S: u64 = 30;

/// One call of an archiver.
#[derive(Clone, Copy, Debug)]
pub struct ArchiveReport {
    /// The archiver's random number.
    pub archiver: u64,
    /// The latest time that its archive can restore; 0 if there is none.
    pub restorable_s: u64,
    /// When it has called.
    pub at_s: u64,
    /// Whether the cluster did not count on a running archiver before this call.
    pub is_unexpected: bool,
}

/// What archivers have reported to this process. The latest restorable time counts.
#[derive(Clone, Copy, Debug, Default)]
pub struct ArchiveReports {
    first_call_s: Option<u64>,
    best: Option<ArchiveReport>,
}

impl ArchiveReports {
    /// Records a call.
    pub fn add(&mut self, report: ArchiveReport) {
        if report.is_unexpected {
            *self = ArchiveReports::default();
        }
        self.first_call_s.get_or_insert(report.at_s);
        let is_replaced = |best: ArchiveReport| {
            best.archiver == report.archiver
                || best.restorable_s <= report.restorable_s
                || best.at_s.abs_diff(report.at_s) > SILENT_AFTER_S
        };
        if self.best.is_none_or(is_replaced) {
            self.best = Some(report);
        }
    }

    /// When an archiver first called.
    pub fn first_call_s(&self) -> Option<u64> {
        self.first_call_s
    }

    /// The latest restorable time.
    pub fn restorable_s(&self) -> Option<u64> {
        self.best.map(|best| best.restorable_s).filter(|at_s| *at_s > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_best_archiver_counts_until_it_reports_less_or_falls_silent() {
        let mut reports = ArchiveReports::default();
        let mut after = |archiver, restorable_s, at_s| {
            reports.add(ArchiveReport { archiver, restorable_s, at_s, is_unexpected: false });
            reports.restorable_s()
        };
        assert_eq!(after(1, 100, 105), Some(100));
        assert_eq!(after(2, 0, 106), Some(100));
        assert_eq!(after(1, 0, 107), None);
        assert_eq!(after(1, 108, 110), Some(108));
        assert_eq!(after(2, 50, 111 + SILENT_AFTER_S), Some(50));
        assert_eq!(reports.first_call_s(), Some(105));
    }
}
