//! Keeps a shard's bookkeeping within its quota: histories, request IDs and filters.
//!
//! The quota is in the shard's log, so every replica drops the same things at the same entry.
//! `group::quotas` divides a node's budget among the shards. What no longer fits becomes hashes
//! (`origin_filters`), and those are shortened as needed. So bookkeeping never rejects a write, and
//! only promises raise the gc floor.
//!
//! Invariant: after every entry, each part is within its quota, except for the newest reply.

use crate::origin_filters::{OriginFilters, speaks_for};
use crate::{ShardMachine, legacy};
use instruments::Planted;
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log::tentative::{Origin, Watermark};
use proto::peer::quota::{FalseMatchRates, Quota};
use proto::peer::versions::Rules;
use serde::{Deserialize, Serialize};

/// When the filters are full, the expired values keep this fraction of their quota.
const EXPIRED_VALUES_SHARE: u64 = 8;

/// A shard's quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedQuota {
    /// The limits.
    pub quota: Quota,
    /// The commit timestamp of the entry that set them.
    pub since: Timestamp,
}

impl ShardMachine {
    /// The quota, once the log has had one.
    pub fn quota(&self) -> Option<AppliedQuota> {
        self.quota
    }

    /// How much of the quota is in use.
    pub fn bookkeeping(&self) -> Quota {
        let history_bytes = self.arbitration.history_bytes();
        let reply_bytes = self.dedup.ids.table_bytes();
        Quota { history_bytes, reply_bytes, filter_bytes: self.filter_bytes() }
    }

    /// For each kind of filter, the probability that it matches by mistake.
    pub fn false_match_rates(&self) -> FalseMatchRates {
        FalseMatchRates {
            origins: self.filters.false_match_rate_of_origins(),
            hints: self.filters.false_match_rate_of_hints(),
            clients: self.dedup.ids.filter().false_match_rate(),
        }
    }

    /// Whether the hashes were shortened in a filter that can have the request ID of this origin's
    /// write. A hint that no promise covers is looked up among the clients.
    pub fn has_short_ids(&self, origin: Origin) -> bool {
        self.filters.has_short_ids(origin) || origin.is_hints() && self.dedup.ids.filter().is_shortened()
    }

    /// The memory of the filters that promises of listed origins release.
    pub fn origin_filter_bytes(&self) -> u64 {
        self.filters.listed_bytes() + self.arbitration.expired_values.bytes()
    }

    #[inline]
    fn filter_bytes(&self) -> u64 {
        let ids = self.dedup.ids.filter();
        self.filters.bytes()
            + self.arbitration.expired_values.bytes()
            + if ids.is_empty() { 0 } else { ids.bytes() }
    }

    /// Applies a `LogEntry::Quota`.
    pub(super) fn set_quota(&mut self, quota: Quota, seed: u64, at: Timestamp) {
        match self.quota.replace(AppliedQuota { quota, since: at }) {
            None => {
                self.filters = OriginFilters::new(seed);
                legacy::rules::adopt(self, Rules::Quotas);
                self.follow_origins();
            }
            Some(old) if old.quota.filter_bytes < quota.filter_bytes => self.filters.start_over(),
            Some(_) => {}
        }
        self.dedup.ids.set_quota(quota, seed, at);
    }

    /// Keeps the commit times of batches within their limit.
    pub(super) fn fit_commit_times(&mut self) {
        if let Some(AppliedQuota { quota, .. }) = self.quota {
            let promises = self.filters.promises().map(|(_, promise)| promise);
            self.arbitration.fit_commit_times(quota.history_bytes, promises);
        }
    }

    /// Whether the histories use so much of their quota that the gc floor should rise soon.
    pub fn has_many_histories(&self) -> bool {
        self.quota.is_some_and(|it| self.arbitration.history_bytes() > it.quota.history_bytes / 4)
    }

    /// Applies a `LogEntry::HintOrigins`.
    pub(super) fn set_hint_origins(&mut self, nodes: &[NodeId]) {
        if !self.arbitration.has_legacy_order() {
            self.filters.follow_hint_origins(nodes, self.arbitration.horizon());
        }
    }

    /// Call this after the list of origins has changed.
    pub(super) fn follow_origins(&mut self) {
        if !self.arbitration.has_legacy_bookkeeping() {
            self.filters.follow(&self.origins, self.arbitration.horizon());
            self.arbitration.expired_values.release(&self.filters);
        }
    }

    /// Applies a `LogEntry::Promises`.
    pub(super) fn record_promises(
        &mut self,
        promises: &[(Origin, Timestamp)],
        hints: Timestamp,
        watermarks: &[Watermark],
    ) {
        self.filters.advance(promises, hints, self.state.last());
        self.arbitration.expired_values.release(&self.filters);
        self.arbitration.raise_floor(self.floor_with(&[]), watermarks);
    }

    /// The lowest promise, if these were recorded too.
    pub fn floor_with(&self, promises: &[(Origin, Timestamp)]) -> Timestamp {
        let is_replaced = |origin: Origin| {
            self.arbitration.planted.is(Planted::FloorOfReplicas)
                && self.origins.iter().any(|other| other.node == origin.node && other > origin)
        };
        let newest = |(origin, recorded): (Origin, Timestamp)| {
            promises
                .iter()
                .filter(|(of, _)| speaks_for(*of, origin))
                .map(|(_, at)| *at)
                .fold(recorded, Timestamp::max)
        };
        self.filters
            .promises()
            .filter(|(origin, _)| !is_replaced(*origin))
            .map(newest)
            .min()
            .unwrap_or_default()
    }

    /// Moves the request IDs that have left the dedup table into the origins' filters, and the
    /// times of dropped replies into the summary.
    #[inline]
    pub(super) fn keep_departed_ids(&mut self) {
        while let Some((id, at)) = self.dedup.ids.take_unreplied() {
            self.filters.note_attempt(&id, at, self.state.last());
        }
        while let Some((id, at)) = self.dedup.ids.take_departed() {
            if !self.arbitration.planted.is(Planted::IdForgotten) {
                self.filters.forget_id(&id, at, self.state.last());
            }
        }
    }

    /// Runs after every entry.
    #[inline]
    pub(super) fn enforce_quota(&mut self) {
        let Some(AppliedQuota { quota, .. }) = self.quota else { return self.arbitration.bound_histories() };
        self.keep_departed_ids();
        if self.arbitration.history_bytes() > quota.history_bytes || self.filter_bytes() > quota.filter_bytes
        {
            self.shrink_to(quota);
        }
    }

    fn shrink_to(&mut self, quota: Quota) {
        if self.arbitration.planted.is(Planted::QuotaNotEnforced) {
            return;
        }
        self.fit_commit_times();
        while self.arbitration.history_bytes() > quota.history_bytes {
            self.arbitration.compact_oldest(&mut self.state, &mut self.filters);
        }
        while self.filter_bytes() > quota.filter_bytes {
            let values = &mut self.arbitration.expired_values;
            if values.bytes() > quota.filter_bytes / EXPIRED_VALUES_SHARE {
                self.tally.conflict_records.extend(values.drop_oldest(&self.filters, self.state.last()));
                continue;
            }
            if self.filters.undate(quota.filter_bytes) {
                continue;
            }
            match (self.filters.shrinkable_bytes(), self.dedup.ids.shrinkable_bytes()) {
                (0, 0) => break,
                (of_origins, of_clients) if of_origins >= of_clients => self.filters.shrink(),
                _ => self.dedup.ids.shrink_filter(),
            }
        }
    }
}

#[cfg(debug_assertions)]
impl ShardMachine {
    pub(super) fn check_bookkeeping(&self) {
        assert_eq!(
            self.quota.is_none(),
            self.arbitration.has_legacy_bookkeeping(),
            "the rules do not fit the quota"
        );
        assert_eq!(self.rules(), self.arbitration.rules(), "the tables follow different rules");
        let Some(AppliedQuota { quota, .. }) = self.quota else {
            return assert!(
                self.arbitration.weight() <= crate::limits::MAX_KEY_HISTORIES,
                "there are too many histories"
            );
        };
        self.filters.check_invariants(&self.origins);
        assert!(self.arbitration.history_bytes() <= quota.history_bytes, "the histories exceed their quota");
        let is_minimal = self.filters.shrinkable_bytes() + self.dedup.ids.shrinkable_bytes() == 0;
        assert!(self.filter_bytes() <= quota.filter_bytes || is_minimal, "the filters exceed their quota");
    }
}
