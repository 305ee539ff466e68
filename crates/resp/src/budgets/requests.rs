//! The memory for requests. A request *reserves* its next part before that is read, and otherwise
//! waits in its socket.
//!
//! Reservations are granted in order, but one that fits passes one that does not. Incomplete
//! requests could fill the budget and then wait for each other, so one at a time may *overdraw* it.
//! That one is outside the budget, and never waits.
//!
//! A client that was seen to be slow goes last, and gets only half of the budget. That half is also
//! for *huge* requests, which have announced more. If the queue stands still all the same, the slow
//! clients with the most memory are *evicted*.
//!
//! Invariant: `granted_bytes` is the sum of all reservations except the overdrawn one.

use crate::limits::{
    MAX_REQUEST_BUDGET_BYTES, MAX_STALLED_SWEEPS, MIN_CLIENT_RATE_BYTES, MIN_REQUEST_BUDGET_BYTES,
};
use crate::lock::{Mutex, locked};
use observe::metrics::Metrics;
use proto::limits::MAX_SMALL_BYTES;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::{Poll, Waker};

/// A value up to this size is reserved at once, and a longer one in steps that double.
const FIRST_STEP_BYTES: usize = 1024 * 1024;

/// How much more to reserve for a request that holds so much, and has announced `missing_bytes`.
pub fn next_step_bytes(held_bytes: usize, missing_bytes: usize) -> usize {
    missing_bytes.min(held_bytes.max(FIRST_STEP_BYTES))
}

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
    limit_bytes: usize,
    entries: BTreeMap<u64, Entry>,
    /// The tickets that want more than they have, in their order, and by how much they lack.
    queue: BTreeSet<(Rank, u64)>,
    by_need: BTreeSet<(bool, usize, u64)>,
    tickets: u64,
    grants: u64,
    granted_bytes: usize,
    overdrawn_by: Option<u64>,
    /// What all reservations have received since the last sweep.
    received_bytes: usize,
    metrics: Arc<Metrics>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Growing,
    New,
    Slow,
}

#[derive(Debug, Default)]
struct Entry {
    granted_bytes: usize,
    /// How much more it wants. It is in the queue unless this is 0.
    need_bytes: usize,
    waker: Option<Waker>,
    /// Whether only its client can make it go on.
    awaits_client: bool,
    received_bytes: usize,
    /// Whether it has neither joined nor left the queue since the last sweep.
    is_settled: bool,
    is_slow: bool,
    is_huge: bool,
    stalled_sweeps: u32,
    is_evicted: bool,
}

impl Entry {
    fn gets_half(&self) -> bool {
        self.is_slow || self.is_huge
    }

    fn rank(&self) -> Rank {
        match self.granted_bytes {
            _ if self.is_slow => Rank::Slow,
            0 => Rank::New,
            _ => Rank::Growing,
        }
    }
}

impl Ledger {
    fn entry(&mut self, ticket: u64) -> &mut Entry {
        self.entries.get_mut(&ticket).expect("a reservation has an entry until it is dropped")
    }

    fn fits(&self, entry: &Entry, bytes: usize) -> bool {
        self.granted_bytes + bytes <= if entry.gets_half() { self.limit_bytes / 2 } else { self.limit_bytes }
    }

    /// Sets what a ticket outside the queue has.
    fn set_granted(&mut self, ticket: u64, bytes: usize) {
        let before_bytes = std::mem::replace(&mut self.entry(ticket).granted_bytes, bytes);
        if self.overdrawn_by != Some(ticket) {
            self.granted_bytes = self.granted_bytes + bytes - before_bytes;
        }
    }

    /// Takes a ticket out of the queue, and returns its need.
    fn dequeue(&mut self, ticket: u64) -> usize {
        let entry = self.entry(ticket);
        let need_bytes = std::mem::take(&mut entry.need_bytes);
        let rank = entry.rank();
        let gets_half = entry.gets_half();
        self.queue.remove(&(rank, ticket));
        self.by_need.remove(&(gets_half, need_bytes, ticket));
        need_bytes
    }

    fn grant(&mut self) {
        while let Some(&(_, first)) = self.queue.first()
            && let Some(&(_, _, smallest)) = self.by_need.first()
        {
            let fits = |ticket| self.fits(&self.entries[&ticket], self.entries[&ticket].need_bytes);
            let ticket = if fits(first) {
                first
            } else if self.overdrawn_by.is_none() {
                self.granted_bytes -= self.entries[&first].granted_bytes;
                self.overdrawn_by = Some(first);
                first
            } else if fits(smallest) {
                smallest
            } else {
                break;
            };
            let bytes = self.dequeue(ticket) + self.entry(ticket).granted_bytes;
            self.set_granted(ticket, bytes);
            self.grants += 1;
            let entry = self.entry(ticket);
            entry.is_settled = false;
            if let Some(waker) = entry.waker.take() {
                waker.wake();
            }
        }
        self.metrics.large_requests_waiting.set(self.queue.len() as i64);
    }

    fn sweep(&mut self) {
        let is_flowing = std::mem::take(&mut self.received_bytes) >= MIN_CLIENT_RATE_BYTES;
        // What the clients lack that have waited for the whole interval, and are not slow.
        let mut needed_bytes = 0;
        let mut needs_overdraft = false;
        for entry in self.entries.values_mut() {
            let received_bytes = std::mem::take(&mut entry.received_bytes);
            if !std::mem::replace(&mut entry.is_settled, true) {
                continue;
            }
            if entry.need_bytes == 0 {
                entry.is_slow = entry.awaits_client && received_bytes < MIN_CLIENT_RATE_BYTES / 2;
                let has_stalled = entry.is_slow && received_bytes < MAX_SMALL_BYTES;
                entry.stalled_sweeps = if has_stalled { entry.stalled_sweeps + 1 } else { 0 };
            } else if !entry.is_slow {
                needed_bytes += entry.need_bytes;
                needs_overdraft |=
                    entry.is_huge || entry.granted_bytes + entry.need_bytes > self.limit_bytes / 2;
            }
        }
        if self.queue.is_empty() {
            return;
        }
        let mut slow: Vec<_> =
            self.entries.iter_mut().filter(|(_, entry)| entry.is_slow && entry.granted_bytes > 0).collect();
        slow.sort_by_key(|(_, entry)| (!entry.is_evicted, std::cmp::Reverse(entry.granted_bytes)));
        for (ticket, entry) in slow {
            let is_overdrawn = self.overdrawn_by == Some(*ticket);
            entry.is_evicted |= entry.stalled_sweeps >= MAX_STALLED_SWEEPS
                || is_overdrawn && needs_overdraft
                || !is_flowing && needed_bytes > 0;
            if entry.is_evicted {
                needed_bytes = needed_bytes.saturating_sub(entry.granted_bytes);
                if let Some(waker) = entry.waker.take() {
                    waker.wake();
                }
            }
        }
    }
}

impl RequestBudget {
    pub(super) fn new(metrics: Arc<Metrics>) -> RequestBudget {
        RequestBudget(Arc::new(Mutex::new(Ledger {
            limit_bytes: MIN_REQUEST_BUDGET_BYTES,
            entries: BTreeMap::new(),
            queue: BTreeSet::new(),
            by_need: BTreeSet::new(),
            tickets: 0,
            grants: 0,
            granted_bytes: 0,
            overdrawn_by: None,
            received_bytes: 0,
            metrics,
        })))
    }

    pub(super) fn resize(&self, bytes: usize) {
        let mut ledger = locked(&self.0);
        ledger.limit_bytes = bytes.clamp(MIN_REQUEST_BUDGET_BYTES, MAX_REQUEST_BUDGET_BYTES);
        ledger.grant();
    }

    /// A reservation of no bytes, which has its place in the order from now on.
    pub fn open(&self) -> Reservation {
        let mut ledger = locked(&self.0);
        ledger.tickets += 1;
        let ticket = ledger.tickets;
        ledger.entries.insert(ticket, Entry::default());
        Reservation { budget: self.clone(), ticket }
    }

    /// Finds the slow clients, and evicts those that hold up others. One thread calls it once a
    /// second.
    pub(crate) fn sweep(&self) {
        locked(&self.0).sweep();
    }

    /// A number that changes whenever a reservation leaves the queue with its bytes.
    pub(super) fn grants(&self) -> u64 {
        locked(&self.0).grants
    }

    /// The bytes of all reservations.
    pub(crate) fn reserved_bytes(&self) -> usize {
        locked(&self.0).entries.values().map(|entry| entry.granted_bytes).sum()
    }
}

impl Reservation {
    /// Records how many bytes its request will need in all. It must not be waiting.
    pub fn announce(&mut self, bytes: usize) {
        let mut ledger = locked(&self.budget.0);
        ledger.entry(self.ticket).is_huge = bytes > ledger.limit_bytes / 2;
    }

    /// Gets so many bytes in all, if that needs no wait and passes no other. Returns whether it
    /// has.
    pub(super) fn try_grow_to(&mut self, bytes: usize) -> bool {
        let mut ledger = locked(&self.budget.0);
        let entry = &ledger.entries[&self.ticket];
        let may_grow = ledger.queue.is_empty()
            && ledger.overdrawn_by != Some(self.ticket)
            && ledger.fits(entry, bytes - entry.granted_bytes);
        if may_grow {
            ledger.set_granted(self.ticket, bytes);
        }
        may_grow
    }

    /// Asks for so many bytes in all, which is more than it has. Returns false if it must wait.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let ticket = self.ticket;
        let mut ledger = locked(&self.budget.0);
        if ledger.overdrawn_by == Some(ticket) {
            ledger.set_granted(ticket, bytes);
            return true;
        }
        let entry = ledger.entry(ticket);
        entry.need_bytes = bytes - entry.granted_bytes;
        let Entry { need_bytes, is_settled, .. } = *entry;
        let rank = entry.rank();
        let gets_half = entry.gets_half();
        ledger.queue.insert((rank, ticket));
        ledger.by_need.insert((gets_half, need_bytes, ticket));
        ledger.grant();
        let entry = ledger.entry(ticket);
        entry.is_settled = is_settled && entry.need_bytes == 0;
        entry.need_bytes == 0
    }

    /// Returns all but so many bytes. It must not be waiting.
    pub(super) fn shrink_to(&mut self, bytes: usize) {
        let mut ledger = locked(&self.budget.0);
        ledger.set_granted(self.ticket, bytes);
        ledger.grant();
    }

    /// Whether it has all the bytes that it wants.
    pub(super) fn is_granted(&self) -> bool {
        locked(&self.budget.0).entry(self.ticket).need_bytes == 0
    }

    /// Ready if it has all the bytes that it wants, or is evicted. Otherwise the task is woken
    /// then.
    pub fn poll(&self, waker: &Waker) -> Poll<()> {
        let mut ledger = locked(&self.budget.0);
        let entry = ledger.entry(self.ticket);
        if entry.need_bytes == 0 || entry.is_evicted {
            return Poll::Ready(());
        }
        entry.waker = Some(waker.clone());
        Poll::Pending
    }

    /// Records new input, and whether only the client can make the request go on.
    pub fn report(&mut self, received_bytes: usize, awaits_client: bool) {
        let mut ledger = locked(&self.budget.0);
        ledger.received_bytes += received_bytes;
        let entry = ledger.entry(self.ticket);
        entry.received_bytes += received_bytes;
        entry.awaits_client = awaits_client;
    }

    /// Whether its owner must drop its request, because others need the memory.
    pub fn is_evicted(&self) -> bool {
        locked(&self.budget.0).entry(self.ticket).is_evicted
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut ledger = locked(&self.budget.0);
        ledger.dequeue(self.ticket);
        ledger.set_granted(self.ticket, 0);
        ledger.entries.remove(&self.ticket);
        ledger.overdrawn_by.take_if(|owner| *owner == self.ticket);
        ledger.grant();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUARTER: usize = MIN_REQUEST_BUDGET_BYTES / 4;

    fn reserve(budget: &RequestBudget, bytes: usize) -> Reservation {
        let mut reservation = budget.open();
        reservation.grow_to(bytes);
        reservation.report(0, true);
        reservation
    }

    #[test]
    fn one_request_overdraws_and_one_that_fits_passes_those_that_wait() {
        let metrics = Arc::new(Metrics::new());
        let budget = RequestBudget::new(metrics.clone());
        let all = [3, 9, 2, 1].map(|quarters| reserve(&budget, quarters * QUARTER));
        assert_eq!(all.each_ref().map(Reservation::is_granted), [true, true, false, true]);
        assert_eq!(metrics.large_requests_waiting.get(), 1);
        let [first, mut huge, waiting, small] = all;
        assert!(huge.grow_to(10 * QUARTER));
        drop(huge);
        assert!(waiting.is_granted());
        drop((first, waiting, small));
        assert_eq!((budget.reserved_bytes(), metrics.large_requests_waiting.get()), (0, 0));
    }

    #[test]
    fn slow_clients_leave_half_of_the_budget_and_do_not_evict_each_other() {
        let budget = RequestBudget::new(Arc::default());
        let mut slow = [(); 3].map(|()| reserve(&budget, QUARTER / 2));
        let sweep = |slow: &mut [Reservation]| {
            for reservation in slow {
                reservation.report(MAX_SMALL_BYTES, true);
            }
            budget.sweep();
        };
        sweep(&mut slow);
        sweep(&mut slow);
        assert_eq!(slow.each_mut().map(|it| it.grow_to(2 * QUARTER)), [true, false, false]);
        assert!(reserve(&budget, 2 * QUARTER).is_granted());
        for _ in 0..2 * MAX_STALLED_SWEEPS {
            sweep(&mut slow);
        }
        assert!(!slow.iter().any(Reservation::is_evicted));
    }

    #[test]
    fn a_queue_that_stands_still_evicts_only_as_many_slow_clients_as_it_needs() {
        let budget = RequestBudget::new(Arc::default());
        let mut holders = [2, 1, 1, 1].map(|quarters| reserve(&budget, quarters * QUARTER));
        let _waiting = reserve(&budget, QUARTER);
        budget.sweep();
        holders[1].report(MIN_CLIENT_RATE_BYTES, true);
        budget.sweep();
        assert!(!holders.iter().any(Reservation::is_evicted), "the queue advances");
        budget.sweep();
        assert_eq!(holders.each_ref().map(Reservation::is_evicted), [true, false, false, false]);
    }
}
