//! Limits the pullers and probes of several shards that a worker starts at once.
//!
//! Thousands of clients may begin their watches in the same moment, such as after a failover.
//! Without a limit, their pulls would queue at the leaders for so long that the shards would look
//! silent.

use crate::limits::{MAX_STARTING_WATCH_PULLS, MAX_WATCH_START_MS};
use proto::ids::ConnectionId;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A start stops counting after this long, so that a failed shard does not hold up the queue.
const START_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Pacing {
    /// The pullers and probes that lack the first reply of a shard: when they began, and their
    /// shards.
    starting: BTreeMap<u64, (Mono, usize)>,
    pulls: usize,
    /// The watchers that wait for room, by the time at which they began.
    waiting: BTreeSet<(Mono, ConnectionId)>,
}

impl Pacing {
    /// Whether a puller or probe of this many shards may start.
    pub(super) fn allows(&self, shards: usize) -> bool {
        shards == 1 || self.pulls < MAX_STARTING_WATCH_PULLS
    }

    pub(super) fn begin(&mut self, number: u64, shards: usize, now: Mono) {
        if shards > 1 {
            self.starting.insert(number, (now, shards));
            self.pulls += shards;
        }
    }

    pub(super) fn end(&mut self, number: u64) {
        self.pulls -= self.starting.remove(&number).map_or(0, |(_, shards)| shards);
    }

    pub(super) fn wait(&mut self, watcher: (Mono, ConnectionId)) {
        self.waiting.insert(watcher);
    }

    pub(super) fn cancel(&mut self, watcher: (Mono, ConnectionId)) {
        self.waiting.remove(&watcher);
    }

    /// The number of watchers that wait.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Takes the watcher whose turn it is, if there is room.
    pub(super) fn next(&mut self) -> Option<ConnectionId> {
        (self.pulls < MAX_STARTING_WATCH_PULLS).then(|| self.waiting.pop_first()).flatten().map(|it| it.1)
    }

    /// Returns the watchers that have waited for too long.
    pub(super) fn check(&mut self, now: Mono) -> Vec<ConnectionId> {
        while let Some((&number, _)) =
            self.starting.first_key_value().filter(|(_, it)| now - it.0 >= START_TIMEOUT)
        {
            self.end(number);
        }
        let limit = Duration::from_millis(MAX_WATCH_START_MS);
        self.waiting.iter().take_while(|(began, _)| now - *began >= limit).map(|it| it.1).collect()
    }
}

#[cfg(debug_assertions)]
impl Pacing {
    pub(super) fn has(&self, watcher: (Mono, ConnectionId)) -> bool {
        self.waiting.contains(&watcher)
    }
}
