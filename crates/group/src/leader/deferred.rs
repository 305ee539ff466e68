//! The proposals that wait beside a leader's queue during a slow batch: tentative writes of locked
//! keys, and the next batch's sub-batch. They cannot be returned, and must not delay other keys.
//!
//! Invariant: a tentative write that must follow a deferred one is deferred too.

use super::proposal::Proposal;
use maps::SmallMap;
use proto::log::tentative::{Dot, Operation, Origin};

/// They still count toward the limits of the queue.
#[derive(Debug, Default)]
pub(crate) struct Deferred {
    writes: Vec<Proposal>,
    /// The number of each origin's first write among them.
    firsts: SmallMap<Origin, u64>,
    sub_batch: Option<Proposal>,
}

impl Deferred {
    pub(crate) fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.sub_batch.is_none()
    }

    pub(crate) fn add(&mut self, proposal: Proposal) {
        if let Proposal::Tentative(operation) = &proposal {
            self.firsts.entry(operation.dot.origin).or_insert(operation.dot.number);
            self.writes.push(proposal);
        } else {
            debug_assert!(self.sub_batch.is_none() && matches!(proposal, Proposal::SubBatch(_)));
            self.sub_batch = Some(proposal);
        }
    }

    /// Whether a tentative write must follow one of the deferred ones.
    pub(crate) fn precede(&self, operation: &Operation) -> bool {
        let covers = |dot: Dot| self.firsts.get(&dot.origin).is_some_and(|first| *first <= dot.number);
        !self.writes.is_empty() && (covers(operation.dot) || operation.held.iter().any(covers))
    }

    /// Takes the tentative writes, in their order.
    pub(crate) fn take_writes(&mut self) -> Vec<Proposal> {
        self.firsts.clear();
        std::mem::take(&mut self.writes)
    }

    pub(crate) fn take_sub_batch(&mut self) -> Option<Proposal> {
        self.sub_batch.take()
    }

    #[cfg(debug_assertions)]
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Proposal> {
        self.writes.iter().chain(&self.sub_batch)
    }
}
