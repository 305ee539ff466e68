//! When a replica forgets the changes that its history has dropped.
//!
//! A large commit or a burst can exceed the history before any watcher has read it. So each replica
//! keeps dropped changes for a few seconds. This is not replicated state, and does not count toward
//! the memory limit, so that it evicts nothing.

use super::ChangeHistory;
use crate::limits::WATCH_BACKLOG_MS;
use proto::hlc::Timestamp;
use proto::limits::MAX_WATCH_BACKLOG_BYTES;
use proto::time::Mono;
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(WATCH_BACKLOG_MS);

#[derive(Debug)]
pub(super) struct WatchBacklogLimits {
    /// The size of the backlog without its largest commit.
    max_bytes: u64,
    /// At this moment, the backlog up to this commit time is forgotten.
    release: Option<(Mono, Timestamp)>,
}

impl Default for WatchBacklogLimits {
    fn default() -> WatchBacklogLimits {
        WatchBacklogLimits { max_bytes: MAX_WATCH_BACKLOG_BYTES, release: None }
    }
}

impl ChangeHistory {
    /// The size of the backlog.
    pub fn backlog_bytes(&self) -> u64 {
        self.changes.backlog_bytes().0
    }

    /// Sets the backlog's size, and forgets the changes that have been in it for one or two
    /// periods.
    pub fn limit_backlog(&mut self, max_bytes: u64, now: Mono) {
        self.backlog.max_bytes = max_bytes;
        let released = self.backlog.release.take_if(|(due, _)| now >= *due);
        self.trim_backlog(released.map(|(_, up_to)| up_to));
        if self.backlog.release.is_none() {
            self.backlog.release = self.changes.backlog_times().map(|(_, last)| (now + PERIOD, last));
        }
    }

    /// Keeps the backlog for another period, because a watcher is in the middle of reading it.
    pub fn extend_backlog(&mut self, now: Mono) {
        if let Some((due, _)) = &mut self.backlog.release {
            *due = now + PERIOD;
        }
    }

    /// Forgets the oldest commits while the backlog is too large, and those up to a time.
    pub(super) fn trim_backlog(&mut self, up_to: Option<Timestamp>) {
        while let Some((at, _)) = self.changes.backlog_times()
            && (self.is_legacy()
                || Some(at) <= up_to
                || self.changes.backlog_bytes().1 > self.backlog.max_bytes)
        {
            for entry in self.changes.take(at, at, |entry| entry.account.is_none()) {
                self.scopes.update_containing(&entry.change.key, |recording| recording.lose_change(at));
            }
            self.lost_up_to = self.lost_up_to.max(at);
        }
    }
}
