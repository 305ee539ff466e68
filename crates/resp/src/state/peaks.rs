//! The worst entry that a slow log has had in the last minutes, even if it has since dropped it.
//!
//! The status shows it to `quartet doctor`. It has no arguments, because users who may not read the
//! slow log may read the status.

use proto::commands::Row;
use proto::request::timing::WaitCause;
use proto::status::Delay;
use std::collections::VecDeque;
use std::time::Duration;

/// For how long a peak is reported. At most one is kept for each second.
const WINDOW_S: u64 = 15 * 60;

#[derive(Clone, Copy, Debug)]
pub(super) struct Peak {
    pub at_s: u64,
    pub took: Duration,
    pub row: &'static Row,
    pub cause: Option<WaitCause>,
}

/// The entries that no later one exceeds, oldest first. So the first within the window is the
/// worst.
#[derive(Debug, Default)]
pub(super) struct Peaks(VecDeque<Peak>);

impl Peaks {
    pub(super) fn add(&mut self, peak: Peak) {
        while self.0.pop_back_if(|last| last.took <= peak.took).is_some() {}
        while self.0.pop_front_if(|first| first.at_s + WINDOW_S <= peak.at_s).is_some() {}
        if self.0.back().is_none_or(|last| last.at_s < peak.at_s) {
            self.0.push_back(peak);
        }
    }

    pub(super) fn highest(&self, now_s: u64) -> Option<Delay> {
        self.0.iter().find(|peak| peak.at_s + WINDOW_S > now_s).map(|peak| Delay {
            command: peak.row.name.to_owned(),
            duration_us: peak.took.as_micros() as u64,
            age_s: now_s.saturating_sub(peak.at_s),
            cause: peak.cause.map(|cause| cause.name().to_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_highest_peak_follows_one_that_is_too_old() {
        let mut peaks = Peaks::default();
        let row = proto::commands::lookup(b"get").unwrap();
        let mut add = |at_s, us| peaks.add(Peak { at_s, took: Duration::from_micros(us), row, cause: None });
        for (at_s, us) in [(0, 5), (1, 9), (1, 8), (2, 3), (600, 7), (601, 1)] {
            add(at_s, us);
        }
        let highest = [601, 901, 1_500, 1_501].map(|now_s| peaks.highest(now_s).map(|it| it.duration_us));
        assert_eq!(highest, [Some(9), Some(7), Some(1), None]);
    }

    #[test]
    fn falling_peaks_do_not_accumulate() {
        let mut peaks = Peaks::default();
        let row = proto::commands::lookup(b"get").unwrap();
        for step in 0..100_000 {
            peaks.add(Peak {
                at_s: step / 10,
                took: Duration::from_micros(1_000_000 - step),
                row,
                cause: None,
            });
        }
        assert_eq!(peaks.0.len() as u64, WINDOW_S);
    }
}
