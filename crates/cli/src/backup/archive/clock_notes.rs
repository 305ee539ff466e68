//! Records when a cluster's time was ahead of the archiver's clock, so that a restore can warn,
//! and can tell which of two clusters has the newer data.
//!
//! Cluster time never goes back. After clocks were set back, it runs slower until they have caught
//! up. A time that an operator reads from a clock means an earlier state meanwhile, unless
//! `lead_notes` can convert it.
//!
//! A note is an empty file beside the chains, so a listing of their names includes it, and readers
//! of earlier releases ignore it.

use proto::hlc::Timestamp;
use std::time::Duration;

/// A smaller difference is not noted.
const MAX_AHEAD_MS: u64 = 5_000;
/// The difference is noted again after this time, or after a tenth of the difference if that is
/// longer.
const INTERVAL_MS: u64 = 600_000;
/// The clocks were probably wrong for some time before a note, which then also covers this much.
const LEAD_MS: u64 = 60_000;
/// The clock of the machine that restores may be behind by this much.
const MAX_BEHIND_MS: u64 = 60_000;

/// Whether a cluster time is so far ahead of this machine's time that one of them is wrong.
pub(in crate::backup) fn is_in_future(at: Timestamp, now: Timestamp) -> bool {
    at.wall_ms() > now.wall_ms() + MAX_BEHIND_MS
}

/// The two times at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::backup) struct ClockNote {
    pub(super) cluster_ms: u64,
    clock_ms: u64,
}

impl ClockNote {
    pub(super) fn parse(file: &str) -> Option<ClockNote> {
        let (cluster_ms, clock_ms) = file.strip_prefix("clock-")?.split_once('-')?;
        let note = ClockNote { cluster_ms: cluster_ms.parse().ok()?, clock_ms: clock_ms.parse().ok()? };
        (note.file() == file && Timestamp::from_wall_ms(note.cluster_ms).wall_ms() == note.cluster_ms)
            .then_some(note)
    }

    pub(super) fn file(self) -> String {
        format!("clock-{}-{}", self.cluster_ms, self.clock_ms)
    }

    pub(in crate::backup) fn ahead_ms(self) -> u64 {
        self.cluster_ms.saturating_sub(self.clock_ms)
    }

    /// How long the archiver waits before it notes the difference again.
    fn interval_ms(self) -> u64 {
        INTERVAL_MS.max(self.ahead_ms() / 10)
    }

    /// The last note up to this cluster time. The notes are oldest first.
    pub(super) fn last_by(notes: &[ClockNote], at: Timestamp) -> Option<ClockNote> {
        notes.iter().rfind(|note| note.cluster_ms <= at.wall_ms() + LEAD_MS).copied()
    }

    /// Whether a running archiver would have written another note by this cluster time, if the
    /// difference had lasted.
    pub(super) fn has_expired(self, at: Timestamp) -> bool {
        at.wall_ms() > self.cluster_ms + self.interval_ms() + LEAD_MS
    }

    /// The note that may apply when the clock showed `at`. The notes are oldest first.
    pub(in crate::backup) fn near(notes: &[ClockNote], at: Timestamp) -> Option<ClockNote> {
        let covers = |note: &&ClockNote| {
            let last_ms = note.cluster_ms.max(note.clock_ms.saturating_add(INTERVAL_MS));
            (note.clock_ms.saturating_sub(LEAD_MS)..=last_ms).contains(&at.wall_ms())
        };
        notes.iter().rfind(covers).copied()
    }

    /// What the archiver's clock showed.
    pub(in crate::backup) fn clock(self) -> Timestamp {
        Timestamp::from_wall_ms(self.clock_ms)
    }
}

/// Decides when a note is due.
#[derive(Debug, Default)]
pub(super) struct ClockWatch {
    /// The last note and its monotonic time, while the cluster's time is ahead.
    last: Option<(ClockNote, Duration)>,
}

impl ClockWatch {
    /// Compares a time that a node has just reported with the clock.
    pub(super) fn compare(&mut self, cluster: Timestamp, clock_ms: u64, now: Duration) -> Option<ClockNote> {
        let note = ClockNote { cluster_ms: cluster.wall_ms(), clock_ms };
        let is_due = self.last.is_none_or(|(last, noted)| {
            now >= noted + Duration::from_millis(last.interval_ms())
                || note.ahead_ms() > last.ahead_ms() + MAX_AHEAD_MS
        });
        if !is_due {
            return None;
        }
        self.last = (note.ahead_ms() > MAX_AHEAD_MS).then_some((note, now));
        self.last.map(|(note, _)| note)
    }
}
