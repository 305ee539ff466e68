//! The memory for requests with large values. A request reserves its size before it is read, so a
//! request that has begun can always finish. The others wait in their sockets.
//!
//! Reservations are granted in order. One that must grow, for a further value of its command or
//! transaction, goes before the new ones. Several could then wait for each other, so one at a time
//! may overdraw the budget.
//!
//! Invariant: without that one, the granted bytes are at most `MAX_LARGE_REQUEST_BYTES`.

use crate::limits::MAX_LARGE_REQUEST_BYTES;
use crate::lock::{Mutex, locked};
use observe::metrics::Metrics;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Poll, Waker};

/// The budget of one node. A clone refers to the same.
#[derive(Clone, Debug)]
pub struct RequestBudget(Arc<Mutex<Ledger>>);

/// A part of the budget, or a place in its queue. Dropping it gives up either.
#[derive(Debug)]
pub struct Reservation {
    budget: RequestBudget,
    ticket: u64,
}

#[derive(Debug)]
struct Ledger {
    entries: BTreeMap<u64, Entry>,
    /// The tickets that want more than they have, in the order in which they get it.
    queue: BTreeSet<(Rank, u64)>,
    tickets: u64,
    grants: u64,
    granted_bytes: usize,
    overdrawn_by: Option<u64>,
    metrics: Arc<Metrics>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// It never waits, because all others may be waiting for it.
    Overdrawn,
    Growing,
    New,
}

#[derive(Debug, Default)]
struct Entry {
    granted_bytes: usize,
    wanted_bytes: usize,
    /// Its rank while it is in the queue.
    rank: Option<Rank>,
    waker: Option<Waker>,
}

impl Ledger {
    fn want(&mut self, ticket: u64, bytes: usize) {
        let entry = self.entries.entry(ticket).or_default();
        if bytes <= entry.wanted_bytes {
            return;
        }
        entry.wanted_bytes = bytes;
        let rank = match entry.granted_bytes {
            0 => Rank::New,
            _ if self.overdrawn_by == Some(ticket) => Rank::Overdrawn,
            _ => Rank::Growing,
        };
        self.queue.insert((*entry.rank.get_or_insert(rank), ticket));
        self.grant();
    }

    fn release(&mut self, ticket: u64) {
        let Some(entry) = self.entries.remove(&ticket) else { return };
        if let Some(rank) = entry.rank {
            self.queue.remove(&(rank, ticket));
        }
        self.granted_bytes -= entry.granted_bytes;
        self.overdrawn_by.take_if(|owner| *owner == ticket);
        self.grant();
    }

    fn grant(&mut self) {
        while let Some(&(rank, ticket)) = self.queue.first()
            && let Some(entry) = self.entries.get_mut(&ticket)
        {
            let bytes = self.granted_bytes + entry.wanted_bytes - entry.granted_bytes;
            if bytes > MAX_LARGE_REQUEST_BYTES {
                let may_overdraw = rank != Rank::New || self.granted_bytes == 0;
                if !may_overdraw || *self.overdrawn_by.get_or_insert(ticket) != ticket {
                    break;
                }
            }
            self.queue.pop_first();
            self.granted_bytes = bytes;
            self.grants += 1;
            entry.granted_bytes = entry.wanted_bytes;
            entry.rank = None;
            if let Some(waker) = entry.waker.take() {
                waker.wake();
            }
        }
        self.metrics.large_requests_waiting.set(self.queue.len() as i64);
    }
}

impl RequestBudget {
    pub(super) fn new(metrics: Arc<Metrics>) -> RequestBudget {
        RequestBudget(Arc::new(Mutex::new(Ledger {
            entries: BTreeMap::new(),
            queue: BTreeSet::new(),
            tickets: 0,
            grants: 0,
            granted_bytes: 0,
            overdrawn_by: None,
            metrics,
        })))
    }

    /// Joins the queue for so many bytes. More than the whole budget is granted once that is free.
    pub fn reserve(&self, bytes: usize) -> Reservation {
        let mut ledger = locked(&self.0);
        ledger.tickets += 1;
        let ticket = ledger.tickets;
        ledger.want(ticket, bytes);
        Reservation { budget: self.clone(), ticket }
    }

    /// Whether any reservation waits.
    pub fn has_waiters(&self) -> bool {
        !locked(&self.0).queue.is_empty()
    }

    /// A number that changes whenever a reservation is granted.
    pub(super) fn grants(&self) -> u64 {
        locked(&self.0).grants
    }

    pub(super) fn granted_bytes(&self) -> usize {
        locked(&self.0).granted_bytes
    }
}

impl Reservation {
    /// Whether it has all the bytes that it wants.
    pub(super) fn is_granted(&self) -> bool {
        locked(&self.budget.0).entries.get(&self.ticket).is_none_or(|entry| entry.rank.is_none())
    }

    /// Ready if it has all the bytes that it wants. Otherwise the task is woken once it has.
    pub fn poll(&self, waker: &Waker) -> Poll<()> {
        let mut ledger = locked(&self.budget.0);
        match ledger.entries.get_mut(&self.ticket).filter(|entry| entry.rank.is_some()) {
            Some(entry) => {
                entry.waker = Some(waker.clone());
                Poll::Pending
            }
            None => Poll::Ready(()),
        }
    }

    /// Asks for so many bytes in all. It keeps those that it has.
    pub(super) fn grow_to(&mut self, bytes: usize) {
        locked(&self.budget.0).want(self.ticket, bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        locked(&self.budget.0).release(self.ticket);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HALF: usize = MAX_LARGE_REQUEST_BYTES / 2;

    #[test]
    fn reservations_are_granted_in_order_even_if_a_later_one_would_fit() {
        let metrics = Arc::new(Metrics::new());
        let budget = RequestBudget::new(metrics.clone());
        let [first, second, third, small] = [HALF, HALF - 1, HALF, 1].map(|bytes| budget.reserve(bytes));
        assert_eq!(
            [&first, &second, &third, &small].map(Reservation::is_granted),
            [true, true, false, false]
        );
        assert_eq!(metrics.large_requests_waiting.get(), 2);
        drop(third);
        assert!(small.is_granted() && !budget.has_waiters());
        drop((first, second, small));
        assert_eq!((budget.granted_bytes(), metrics.large_requests_waiting.get()), (0, 0));
    }

    #[test]
    fn reservations_grow_before_new_requests_and_overdraw_one_at_a_time() {
        let budget = RequestBudget::new(Arc::default());
        let [mut first, mut second, new] = [HALF; 3].map(|bytes| budget.reserve(bytes));
        second.grow_to(HALF + 1);
        first.grow_to(HALF + 1);
        second.grow_to(HALF + 2);
        assert_eq!([&first, &second, &new].map(Reservation::is_granted), [false, true, false]);
        drop(second);
        assert_eq!([&first, &new].map(Reservation::is_granted), [true, false]);
    }

    #[test]
    fn a_request_above_the_budget_runs_alone() {
        let budget = RequestBudget::new(Arc::default());
        let [before, huge, after] = [1, 3 * HALF, 1].map(|bytes| budget.reserve(bytes));
        assert!(!huge.is_granted());
        drop(before);
        assert!(huge.is_granted() && !after.is_granted());
        drop(huge);
        assert!(after.is_granted());
    }
}
