//! Runs of sequential reads that wait in their input buffers until replicas have caught up with
//! their sessions (`node::Lag`).
//!
//! Invariant: a run waits for at most `MAX_WAIT`. Its reads then take the usual path, which repeats
//! their requests and has their deadlines. So do those of a run that finds no room here.

use crate::limits::MAX_LAGGING_RUNS;
use node::{Core, Lag};
use proto::ids::ConnectionId;
use proto::time::Mono;
use std::time::Duration;

const MAX_WAIT: Duration = Duration::from_millis(100);
/// After a wait in vain, no run waits for this long. Each would delay the commands behind it.
const SUSPENSION: Duration = Duration::from_secs(5);

/// A run that waits.
#[derive(Debug)]
pub(crate) struct LaggingRun {
    pub connection: ConnectionId,
    pub since: Mono,
    lag: Lag,
}

/// Those of one worker, oldest first.
#[derive(Debug, Default)]
pub(crate) struct LaggingRuns {
    runs: Vec<LaggingRun>,
    suspended_until: Mono,
}

impl LaggingRuns {
    /// Whether another run may wait.
    pub(crate) fn has_room(&self, now: Mono) -> bool {
        self.runs.len() < MAX_LAGGING_RUNS && now >= self.suspended_until
    }

    pub(crate) fn add(&mut self, connection: ConnectionId, lag: Lag, now: Mono) {
        debug_assert!(self.has_room(now));
        self.runs.push(LaggingRun { connection, since: now, lag });
    }

    /// When the oldest gives up.
    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.runs.first().map(|run| run.since + MAX_WAIT)
    }

    /// Takes the runs that wait no longer.
    pub(crate) fn take_ended(&mut self, core: &Core, now: Mono) -> Vec<LaggingRun> {
        let has_ended = |run: &mut LaggingRun| {
            if core.has_overcome(&mut run.lag) {
                return true;
            }
            if now >= run.since + MAX_WAIT {
                self.suspended_until = now + SUSPENSION;
            }
            now < self.suspended_until
        };
        self.runs.extract_if(.., has_ended).collect()
    }
}
