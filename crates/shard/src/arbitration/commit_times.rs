//! The commit times of the batches whose sub-batches a shard has applied.
//!
//! A client gets its reply at the batch's commit. The shard applies its sub-batch at a later entry,
//! the *outcome*, whose time the versions and histories have. The keys are locked in between, so a
//! weak write that follows the commit follows all their writes up to the outcome.
//!
//! A row is dropped once the gc floor has passed it. While an origin is silent, the rows just after
//! its promise matter, because it has heard of no later batch. So a full table drops those between
//! them and the newest. A sub-batch without a row counts at its outcome.

use super::pairs;
use imbl::OrdMap;
use proto::hlc::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Bound;

/// A shard keeps at most this many rows, in at most half of its quota for histories.
const MAX_COMMIT_TIMES: usize = 8_192;
const ROW_BYTES: usize = 48;

/// How many commit times a shard keeps with this quota for histories.
pub fn commit_time_room(quota_bytes: u64) -> u64 {
    (quota_bytes / 2 / ROW_BYTES as u64).min(MAX_COMMIT_TIMES as u64)
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct CommitTimes {
    #[serde(with = "pairs")]
    by_outcome: OrdMap<Timestamp, Timestamp>,
}

impl CommitTimes {
    pub(super) fn insert(&mut self, outcome: Timestamp, committed: Timestamp) {
        self.by_outcome.insert(outcome, committed);
    }

    /// The commit time of the sub-batch that the entry at this time has applied.
    pub(super) fn get(&self, outcome: Timestamp) -> Option<Timestamp> {
        self.by_outcome.get(&outcome).copied()
    }

    /// The earliest commit time among the sub-batches that were applied in this millisecond.
    pub(super) fn earliest_applied_in(&self, wall_ms: u64) -> Option<Timestamp> {
        let outcomes = Timestamp::from_wall_ms(wall_ms)..Timestamp::from_wall_ms(wall_ms + 1);
        self.by_outcome.range(outcomes).map(|(_, committed)| *committed).min()
    }

    pub(super) fn bytes(&self) -> usize {
        ROW_BYTES * self.by_outcome.len()
    }

    fn after(&self, time: Timestamp) -> impl Iterator<Item = (Timestamp, Timestamp)> {
        self.by_outcome
            .range((Bound::Excluded(time), Bound::Unbounded))
            .map(|(at, committed)| (*at, *committed))
    }

    pub(super) fn drop_up_to(&mut self, gc_floor: Timestamp) {
        if self.by_outcome.get_min().is_some_and(|(outcome, _)| *outcome <= gc_floor) {
            self.by_outcome = self.after(gc_floor).collect();
        }
    }

    /// If it is over its limit, keeps only the newest rows and the first ones after each promise.
    pub(super) fn fit(&mut self, quota_bytes: u64, promises: impl Iterator<Item = Timestamp>) {
        let most = commit_time_room(quota_bytes) as usize;
        if self.by_outcome.len() <= most {
            return;
        }
        let newest = self.by_outcome.iter().rev().take(most / 4);
        let mut kept: OrdMap<Timestamp, Timestamp> =
            newest.map(|(at, committed)| (*at, *committed)).collect();
        let is_earlier = |promise: &Timestamp| kept.get_min().is_none_or(|(outcome, _)| promise < outcome);
        let promises: BTreeSet<Timestamp> = promises.filter(is_earlier).collect();
        for promise in &promises {
            kept.extend(self.after(*promise).take(most / 2 / promises.len()));
        }
        self.by_outcome = kept;
    }
}
