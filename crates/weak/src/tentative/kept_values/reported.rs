//! Decides whether the log has restored a renewed value after the local replica has gone.
//!
//! The origin has no committed value to compare with, so it asks the leader for a summary.
//!
//! Invariant: the origin drops a renewal that may have been resolved too late only after a report
//! with the summary of its key. A restart therefore asks again.

use super::{Keeper, Kept, KeptValues, has_found};
use crate::limits::MAX_SUMMARY_QUERY_BYTES;
use bytes::Bytes;
use proto::log::lifetime::{ValueSummary, ValuesReport};
use proto::ops::single_key;
use std::collections::BTreeSet;
use storage::state::Item;

impl KeptValues {
    /// Records the values that a report shows as lost. Returns whether it had news of any value.
    pub(in crate::tentative) fn check_report(
        &mut self,
        keeper: &mut Keeper<'_>,
        report: &ValuesReport,
    ) -> bool {
        let mark = report.resolved.of(keeper.own);
        let mut has_news = false;
        for (key, summary) in &report.values {
            if let Some(kept) = self.by_key.get_mut(key).filter(|kept| kept.needs_check(mark)) {
                kept.check(keeper, report, key, *summary);
                kept.checked_up_to = mark;
                has_news = true;
            }
        }
        has_news
    }

    /// The next keys whose summaries are needed before the writes of a report can be dropped. The
    /// search starts at the last query and wraps around, so a series of queries takes linear time.
    pub(in crate::tentative) fn unchecked_keys(
        &mut self,
        keeper: &Keeper<'_>,
        report: &ValuesReport,
    ) -> Vec<Bytes> {
        let mark = report.resolved.of(keeper.own);
        let start = self.query_start.min(mark);
        let holdings = keeper.holdings;
        let own = keeper.own;
        let resolved = holdings.numbered(own, start..=mark).chain(holdings.numbered(own, ..start));
        let mut keys = BTreeSet::new();
        let mut bytes = 0;
        for renewal in resolved.filter(|it| it.is_renewal()) {
            let expiry_ms = renewal.found().and_then(|found| found.expires_at_ms);
            let may_be_late = expiry_ms.is_some_and(|ms| ms <= report.at.wall_ms());
            if let Some((key, kept)) =
                single_key(&renewal.write).and_then(|key| self.by_key.get_key_value(key))
                && (may_be_late || kept.may_be_lost)
                && kept.needs_check(renewal.dot.number)
                && keys.insert(key)
            {
                if keys.len() == 1 {
                    self.query_start = renewal.dot.number;
                }
                bytes += ValueSummary::weight_bytes(key);
                if bytes >= MAX_SUMMARY_QUERY_BYTES {
                    break;
                }
            }
        }
        keys.into_iter().cloned().collect()
    }
}

impl Kept {
    /// Whether it may need a record once this origin's writes up to this number are resolved. A
    /// value that began with a tentative write does not, because the replicas record its writes.
    fn needs_check(&self, number: u64) -> bool {
        self.checked_up_to < number && !self.is_recorded && self.only.is_none()
    }

    fn check(
        &mut self,
        keeper: &mut Keeper<'_>,
        ValuesReport { resolved, at, .. }: &ValuesReport,
        key: &Bytes,
        summary: Option<ValueSummary>,
    ) {
        let renewal = keeper.lost_renewal_of(key, summary.map(|it| it.born_ms), resolved.of(keeper.own));
        let Some(renewal) = renewal.cloned() else { return };
        let mut kept = Kept { value: self.value.clone(), ..*self };
        let ended = kept.add(key, None, keeper.holdings, resolved);
        let may_return = summary.is_none() && keeper.can_restore(key, &kept, resolved);
        let is_lost = |item: &&Item| {
            summary.is_none_or(|ValueSummary { born_ms, elements }| {
                born_ms != item.past.born_ms() || elements < item.value.elements() as u64
            })
        };
        let ended = ended.iter().filter(|item| has_found(&renewal, item)).filter(is_lost);
        let lost = kept.value.item().filter(|item| !may_return && is_lost(item));
        let newest = lost.and_then(|_| kept.newest_item(key, None, keeper.holdings));
        for item in ended.chain(&newest) {
            keeper.record(*at, key, item, &renewal);
            self.is_recorded = true;
        }
    }
}
