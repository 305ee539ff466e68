//! Merges the small SETs that wait in a channel together. They travel as one MSET under the last
//! one's number, so they share a forward, a log entry, a record in the dedup table and a reply.
//!
//! Each keeps its own entry in the channel, and can expire by itself. A resend leaves it out.
//!
//! Invariants: merged writes have different keys, so every version of a key has one value. They
//! belong to one series, and were sent to the same nodes. No write joins one that was ever sent.

use super::{Pending, WriteChannel};
use crate::limits::{MAX_MERGED_SET_BYTES, MAX_MERGED_SETS};
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::log::entry::EntryAction;
use proto::ops::{StringWrite, Write};
use proto::request::returned::Series;
use proto::time::Mono;
use std::ops::Range;
use worker::time::Excused;

/// The newest entries of a channel, while further SETs may join them.
#[derive(Debug, Default)]
pub(super) struct OpenMerge {
    /// The number that may join.
    next: u64,
    /// The slots of their keys.
    slots: Vec<Slot>,
}

impl OpenMerge {
    pub(super) fn close(&mut self) {
        self.slots.clear();
    }
}

impl Pending {
    #[inline]
    fn as_set(&self) -> Option<(&Bytes, &Bytes)> {
        match &self.action {
            EntryAction::Apply(write) => write.as_plain_set(),
            _ => None,
        }
    }
}

impl WriteChannel {
    /// Like `join_series`, but also merges the newest entry with those before it, if it can. The
    /// entry must have no request ID, and `slot` is that of its key.
    #[inline]
    pub(crate) fn merge_newest(&mut self, slot: Slot, series: &mut Series) {
        let newest = self.pending.len() - 1;
        let open = &mut self.open_merge;
        let is_small = |(key, value): &(&Bytes, &Bytes)| key.len() + value.len() <= MAX_MERGED_SET_BYTES;
        if let Some((key, _)) = self.pending[newest].as_set().filter(is_small) {
            let has_key = |at: usize| self.pending[at].as_set().is_some_and(|(other, _)| other == key);
            let number = self.pending[newest].number;
            let joins = open.next == number
                && (1..MAX_MERGED_SETS).contains(&open.slots.len())
                && (*series == Series::NONE || *series == self.pending[newest - 1].series)
                // Otherwise new connections could keep a closed series in use.
                && self.open_returns.is_empty()
                && !open.slots.iter().zip(newest - open.slots.len()..).any(|(it, at)| *it == slot && has_key(at));
            if joins {
                let previous = &mut self.pending[newest - 1];
                previous.is_merged_into_next = true;
                *series = previous.series;
            } else {
                open.close();
            }
            open.slots.push(slot);
            open.next = number + 1;
        }
        self.join_series(series);
    }

    /// The index of the first entry that is sent with the one at this index.
    #[inline]
    pub(super) fn first_sent_with(&self, mut at: usize) -> usize {
        while at > 0 && self.pending[at - 1].is_merged_into_next {
            at -= 1;
        }
        at
    }

    /// The earlier numbers whose writes were sent under this one.
    #[inline]
    pub(crate) fn merged_into(&self, number: u64) -> Range<u64> {
        self.at(number).map_or(number, |at| self.pending[self.first_sent_with(at)].number)..number
    }

    /// The action, session time and deadline with which the entries at these indexes are sent.
    pub(super) fn merged(&self, entries: Range<usize>, excused: Excused) -> (EntryAction, Timestamp, Mono) {
        reached(Mark::SetsMerged);
        let mut pairs = Vec::with_capacity(entries.len());
        let mut session = Timestamp::ZERO;
        let mut deadline = Mono(0);
        for pending in self.pending.range(entries) {
            if let Some((key, value)) = pending.as_set() {
                pairs.push((key.clone(), value.clone()));
                session = session.max(pending.session);
                deadline = deadline.max(self.deadline_of(pending.deadline).due(excused));
            }
        }
        let action = if pairs.is_empty() {
            EntryAction::Nothing
        } else {
            EntryAction::Apply(Write::String(StringWrite::MSet { pairs }))
        };
        (action, session, deadline)
    }

    /// Removes an entry that no node has.
    pub(super) fn remove_unsent(&mut self, at: usize) {
        self.open_merge.close();
        if self.pending.remove(at).is_some_and(|removed| !removed.is_merged_into_next) && at > 0 {
            self.pending[at - 1].is_merged_into_next = false;
        }
    }

    #[cfg(debug_assertions)]
    pub(super) fn check_merges(&self) {
        assert_eq!(self.first_sent_with(self.sent), self.sent, "only some merged writes are sent");
        for (at, pending) in self.pending.iter().enumerate().filter(|(_, it)| it.is_merged_into_next) {
            let next = self.pending.get(at + 1).expect("a merged write has no number to be sent under");
            assert_eq!((pending.series, &pending.sent_to), (next.series, &next.sent_to));
        }
    }
}
