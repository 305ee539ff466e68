//! Group commit: a WAL batch is sealed immediately for a single write, after a short delay under
//! load, and later if nothing waits for it.
//!
//! An fsync costs about the same however much it covers, so a busy node gains if each one serves
//! more writes. The *waiters* of a batch are the logged writes for which a client or a peer
//! waits, and the tentative writes that this node has accepted. The next batch is delayed a little
//! for each waiter that the last one had, and is sealed as soon as it has as many. So concurrent
//! clients come to share fsyncs, and a node with one client never waits.
//!
//! A batch has no waiter if it holds only tentative writes of other origins, or the entries that
//! resolve them. It waits for a short time, or for the first waiter. So a tentative write costs an
//! fsync at its origin, and few elsewhere (`docs/internals/storage.md`, *Group commit*).
//!
//! The entries of the sequencer are *urgent*: it has already gathered many requests into each.
//!
//! `sealing` builds the batch and tracks whether one is in flight.

use proto::time::Mono;
use std::time::Duration;

/// The delay for each waiter of the previous batch beyond the first.
const DELAY_PER_WAITER: Duration = Duration::from_micros(120);
/// The maximum delay of a batch.
const MAX_DELAY: Duration = Duration::from_millis(2);
/// The maximum delay of a batch without waiters. It is short because it delays strong writes whose
/// session has dots.
const IDLE_DELAY: Duration = Duration::from_millis(1);

/// How long the next batch waits, and for how many waiters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Batching {
    until: Mono,
    waiters: usize,
    /// Since when records are queued.
    since: Option<Mono>,
    /// Whether a queued record must not wait for others.
    is_urgent: bool,
}

impl Batching {
    /// The state before the first batch.
    pub(crate) fn new(now: Mono) -> Batching {
        Batching { until: now, waiters: 0, since: None, is_urgent: false }
    }

    /// Notes that records are queued.
    pub(crate) fn queued(&mut self, now: Mono) {
        self.since.get_or_insert(now);
    }

    /// Lets the queued records be sealed without delay.
    pub(crate) fn hurry(&mut self) {
        self.is_urgent = true;
    }

    /// Whether the queued records are urgent. A worker without the WAL passes that on with them.
    pub(crate) fn take_urgency(&mut self) -> bool {
        std::mem::take(&mut self.is_urgent)
    }

    /// Whether a batch with this many waiters may be sealed now.
    pub(crate) fn may_seal(&self, now: Mono, waiters: usize) -> bool {
        self.is_urgent || now >= self.deadline(waiters) || (waiters > 0 && waiters >= self.waiters)
    }

    /// The latest time at which a batch with this many waiters is sealed.
    pub(crate) fn deadline(&self, waiters: usize) -> Mono {
        match self.since {
            Some(since) if waiters == 0 => since + IDLE_DELAY,
            _ => self.until,
        }
    }

    /// A batch with this many waiters was sealed.
    pub(crate) fn sealed(&mut self, now: Mono, waiters: usize) {
        let extra_waiters = u32::try_from(waiters.saturating_sub(1)).unwrap_or(u32::MAX);
        self.until = now + MAX_DELAY.min(DELAY_PER_WAITER.saturating_mul(extra_waiters));
        self.waiters = waiters;
        self.since = None;
        self.is_urgent = false;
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
    fn batch_waits_for_as_many_waiters_as_the_last_or_its_deadline() {
        let mut batching = Batching::new(Mono(0));
        batching.sealed(Mono(0), 11);
        assert!(!batching.may_seal(Mono(1_199_999), 10), "only ten of eleven have arrived");
        assert!(batching.may_seal(Mono(1), 11), "all have arrived");
        assert!(batching.may_seal(batching.deadline(1), 1), "the deadline has passed");
        assert_eq!(batching.deadline(1), Mono(1_200_000));
        batching.sealed(Mono(0), 500);
        assert_eq!(batching.deadline(1), Mono(2_000_000), "no batch waits longer");
    }

    #[test]
    fn only_the_batch_with_an_urgent_record_skips_the_delay() {
        let mut batching = Batching::new(Mono(0));
        batching.sealed(Mono(0), 11);
        batching.hurry();
        assert!(batching.may_seal(Mono(1), 1));
        batching.sealed(Mono(1), 11);
        assert!(!batching.may_seal(Mono(2), 1));
    }

    #[test]
    fn batch_without_waiters_waits_for_one_or_its_deadline() {
        let mut batching = Batching::new(Mono(0));
        batching.queued(Mono(500));
        batching.queued(Mono(900_000));
        assert!(!batching.may_seal(Mono(1_000_000), 0));
        assert!(batching.may_seal(Mono(1_000_000), 1), "a single waiter seals the batch");
        assert_eq!(batching.deadline(0), Mono(1_000_500));
        assert!(batching.may_seal(Mono(1_000_500), 0));
        batching.sealed(Mono(1_000_500), 0);
        batching.queued(Mono(2_100_000));
        assert!(!batching.may_seal(Mono(2_200_000), 0) && batching.may_seal(Mono(2_200_000), 1));
    }
}
