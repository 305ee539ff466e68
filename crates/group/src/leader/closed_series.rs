//! The series of which a leader or the sequencer has returned a request. It returns their later
//! requests too, so that none overtakes the first.
//!
//! Invariant: it has every series with a return in the dedup table, or on its way there. A
//! coordinator acknowledges a return only when the whole series has replies, so no failover or
//! delayed duplicate reopens it.

use proto::ids::{CoordinatorId, Incarnation};
use proto::log::entry::ChannelPosition;
use proto::request::returned::Series;
use shard::DedupTable;
use std::collections::BTreeMap;
use std::time::Duration;

/// Each series with the number of its newest return. There are at most about twice as many as the
/// dedup table has returns.
#[derive(Debug, Default)]
pub struct ClosedSeries {
    newest: BTreeMap<(CoordinatorId, Incarnation, Series), u64>,
    /// The size after the last pruning.
    kept: usize,
}

impl ClosedSeries {
    /// Those of a state that has all entries of earlier leaders.
    pub fn of(dedup: &DedupTable) -> ClosedSeries {
        let entry =
            |(coordinator, incarnation, number, record): (_, _, _, proto::request::returned::Return)| {
                ((coordinator, incarnation, record.series), number)
            };
        ClosedSeries { newest: dedup.returns().map(entry).collect(), kept: 0 }
    }

    /// Records that the request at this position is returned.
    pub fn close(&mut self, position: &ChannelPosition, series: Series) {
        let newest = self.newest.entry((position.coordinator, position.incarnation, series)).or_default();
        *newest = position.number.max(*newest);
    }

    /// Whether the request at this position follows a returned one.
    #[inline]
    pub fn contains(&self, position: &ChannelPosition, series: Series) -> bool {
        !self.newest.is_empty()
            && series != Series::beginning_at(position.number)
            && self.newest.contains_key(&(position.coordinator, position.incarnation, series))
    }

    /// Forgets the acknowledged returns, whenever the table has doubled.
    #[inline]
    pub fn prune(&mut self, dedup: &DedupTable) {
        if self.newest.len() > 2 * self.kept {
            self.newest.retain(|&(coordinator, incarnation, _), number| {
                !dedup.has_forgotten(coordinator, incarnation, *number)
            });
            self.kept = self.newest.len();
        }
    }
}

/// How long a script or a request for the sequencer may wait in a queue before it is returned. One
/// that waits behind its own series loses nothing by returning early, because its deadline restarts
/// with its connection's last success.
pub fn longest_wait(position: &ChannelPosition, series: Series, timeout: Duration) -> Duration {
    let is_first = series == Series::NONE || series == Series::beginning_at(position.number);
    timeout * if is_first { 3 } else { 1 } / 4
}
