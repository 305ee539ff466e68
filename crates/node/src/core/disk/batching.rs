//! When to seal the next log batch: at once for a lone write, after a short wait for company under
//! load, and later if nothing waits for it.
//!
//! A sync costs about the same however much it makes durable. So a busy node gains if each sync
//! serves more writes. The *waiters* of a batch are the groups with entries for which a client or a
//! peer waits, and the tentative writes that this node has taken. The next batch waits a little for
//! each waiter that the last one had. It stops waiting as soon as it has as many. So clients that
//! wait for each other's syncs fall into step, and a node with one client never waits.
//!
//! A batch may have no waiter: it has only tentative writes of other origins, or the entries that
//! resolve them. It waits for a short time, or for the first waiter. So a tentative write costs a
//! sync at its origin, and few elsewhere (`docs/internals/decisions/0033`).
//!
//! Not here: the content of a batch, and whether one is in flight (`sealing`).

use proto::time::Mono;
use std::time::Duration;

/// For each waiter beyond the first that the last batch had, the next one waits so long.
const PAUSE_PER_WAITER: Duration = Duration::from_micros(120);
/// No batch waits for longer.
const LONGEST_PAUSE: Duration = Duration::from_millis(2);
/// A batch without waiters waits so long at most. It is short because it delays strong writes whose
/// session has dots.
const UNHURRIED_PAUSE: Duration = Duration::from_millis(1);

/// How long the next batch waits, and for how much company.
#[derive(Clone, Copy, Debug)]
pub(in crate::core) struct Batching {
    until: Mono,
    waiters: usize,
    /// Since when records are queued.
    since: Option<Mono>,
}

impl Batching {
    /// No batch is sealed yet.
    pub(in crate::core) fn new(now: Mono) -> Batching {
        Batching { until: now, waiters: 0, since: None }
    }

    /// Records are queued.
    pub(in crate::core) fn queued(&mut self, now: Mono) {
        self.since.get_or_insert(now);
    }

    /// Whether a batch with so many waiters may be sealed now.
    pub(in crate::core) fn may_seal(&self, now: Mono, waiters: usize) -> bool {
        now >= self.deadline(waiters) || (waiters > 0 && waiters >= self.waiters)
    }

    /// How long a batch with so many waiters waits at most.
    pub(in crate::core) fn deadline(&self, waiters: usize) -> Mono {
        match self.since {
            Some(since) if waiters == 0 => since + UNHURRIED_PAUSE,
            _ => self.until,
        }
    }

    /// A batch with so many waiters was sealed.
    pub(in crate::core) fn sealed(&mut self, now: Mono, waiters: usize) {
        let company = u32::try_from(waiters.saturating_sub(1)).unwrap_or(u32::MAX);
        self.until = now + LONGEST_PAUSE.min(PAUSE_PER_WAITER.saturating_mul(company));
        (self.waiters, self.since) = (waiters, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lone_write_never_waits() {
        let mut batching = Batching::new(Mono(0));
        for at in 0..3 {
            assert!(batching.may_seal(Mono(at), 1));
            batching.sealed(Mono(at), 1);
        }
    }

    #[test]
    fn after_a_large_batch_the_next_waits_for_as_much_company_or_for_its_time() {
        let mut batching = Batching::new(Mono(0));
        batching.sealed(Mono(0), 11);
        assert!(!batching.may_seal(Mono(1_199_999), 10), "ten of eleven are there");
        assert!(batching.may_seal(Mono(1), 11), "all are there");
        assert!(batching.may_seal(batching.deadline(1), 1), "its time is over");
        assert_eq!(batching.deadline(1), Mono(1_200_000));
        batching.sealed(Mono(0), 500);
        assert_eq!(batching.deadline(1), Mono(2_000_000), "no batch waits longer");
    }

    #[test]
    fn what_nobody_waits_for_waits_for_somebody_or_for_its_time() {
        let mut batching = Batching::new(Mono(0));
        batching.queued(Mono(500));
        batching.queued(Mono(900_000));
        assert!(!batching.may_seal(Mono(1_000_000), 0));
        assert!(batching.may_seal(Mono(1_000_000), 1), "a lone write takes it along");
        assert_eq!(batching.deadline(0), Mono(1_000_500));
        assert!(batching.may_seal(Mono(1_000_500), 0));
        batching.sealed(Mono(1_000_500), 0);
        batching.queued(Mono(2_100_000));
        assert!(!batching.may_seal(Mono(2_200_000), 0) && batching.may_seal(Mono(2_200_000), 1));
    }
}
