//! Counts the writes that were lost in the last hour, for `quartet doctor`.
//!
//! A write counts at the time of its resolution, so a node that catches up with old entries reports
//! no recent loss.
//!
//! Invariant: there is at most one count for each minute of the last hour.

use super::segment::Stored;
use std::collections::BTreeMap;

const MINUTE_MS: u64 = 60_000;
const REPORTED_MINUTES: u64 = 60;

/// The number of lost writes by the minute of their resolution.
#[derive(Debug, Default)]
pub(super) struct RecentLosses(BTreeMap<u64, u64>);

impl RecentLosses {
    /// Counts these records of lost writes.
    pub(super) fn add_all(&mut self, records: &[Stored], now_ms: u64) {
        for record in records.iter().filter_map(Stored::decode) {
            self.add(record.at.wall_ms(), now_ms);
        }
    }

    /// A time after `now_ms` counts as now.
    fn add(&mut self, at_ms: u64, now_ms: u64) {
        *self.0.entry(at_ms.min(now_ms) / MINUTE_MS).or_default() += 1;
        self.forget(now_ms);
    }

    /// The number in the last hour.
    pub(super) fn count(&mut self, now_ms: u64) -> u64 {
        self.forget(now_ms);
        self.0.values().sum()
    }

    fn forget(&mut self, now_ms: u64) {
        self.0.retain(|minute, _| (now_ms / MINUTE_MS).abs_diff(*minute) < REPORTED_MINUTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_counts_for_an_hour_after_its_resolution() {
        let mut losses = RecentLosses::default();
        let at = |minute: u64| minute * MINUTE_MS;
        for minute in [10, 50, 50, 9_999] {
            losses.add(at(minute), at(100));
        }
        assert_eq!([100, 109, 110, 159, 160].map(|now| losses.count(at(now))), [3, 3, 1, 1, 0]);
    }
}
