//! Bursts of sequential reads that wait in their input buffers until replicas have caught up with
//! their sessions (`node::Lag`).
//!
//! Invariant: a burst waits for at most `MAX_WAIT`. Its reads then take the usual path, which
//! repeats their requests and has their deadlines. So do those of a burst that finds no room here.

use crate::limits::MAX_LAGGING_BURSTS;
use node::{Core, Lag};
use proto::ids::ConnectionId;
use proto::time::Mono;
use std::time::Duration;

const MAX_WAIT: Duration = Duration::from_millis(100);
/// After a wait in vain, no burst waits for this long. Each would delay the commands behind it.
const SUSPENSION: Duration = Duration::from_secs(5);

/// A burst that waits.
#[derive(Debug)]
pub(crate) struct LaggingBurst {
    pub connection: ConnectionId,
    pub since: Mono,
    lag: Lag,
}

/// Those of one worker, oldest first.
#[derive(Debug, Default)]
pub(crate) struct LaggingBursts {
    bursts: Vec<LaggingBurst>,
    suspended_until: Mono,
}

impl LaggingBursts {
    /// Whether another burst may wait.
    pub(crate) fn has_room(&self, now: Mono) -> bool {
        self.bursts.len() < MAX_LAGGING_BURSTS && now >= self.suspended_until
    }

    pub(crate) fn add(&mut self, connection: ConnectionId, lag: Lag, now: Mono) {
        debug_assert!(self.has_room(now));
        self.bursts.push(LaggingBurst { connection, since: now, lag });
    }

    /// When the oldest gives up.
    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.bursts.first().map(|burst| burst.since + MAX_WAIT)
    }

    /// Takes the bursts that wait no longer.
    pub(crate) fn take_ended(&mut self, core: &Core, now: Mono) -> Vec<LaggingBurst> {
        let has_ended = |burst: &mut LaggingBurst| {
            if core.has_overcome(&mut burst.lag) {
                return true;
            }
            if now >= burst.since + MAX_WAIT {
                self.suspended_until = now + SUSPENSION;
            }
            now < self.suspended_until
        };
        self.bursts.extract_if(.., has_ended).collect()
    }
}
