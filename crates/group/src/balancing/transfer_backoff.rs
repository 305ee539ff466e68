//! Slows down leader balancing for a group whose leadership transfers keep failing.
//!
//! A replica with a very slow disk can lose every election that a transfer starts, and the group
//! accepts no writes during each of them.

use proto::time::Mono;
use std::time::Duration;

/// Transfers are repeated without a delay for this long.
const GRACE: Duration = Duration::from_secs(5);
const MAX_DELAY: Duration = Duration::from_secs(300);
/// A transfer has succeeded if its target leads this long after it.
const SUCCESS_AFTER: Duration = Duration::from_secs(3);

/// A series of transfers of one group, none of which has succeeded yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TransferBackoff {
    first: Mono,
    last: Mono,
}

impl TransferBackoff {
    pub(crate) fn new(now: Mono) -> TransferBackoff {
        TransferBackoff { first: now, last: now }
    }

    /// Records another transfer if one is due. The delay is half the duration of the series.
    pub(crate) fn admit(&mut self, now: Mono) -> bool {
        let failing = self.last - self.first;
        let is_due = failing < GRACE || now - self.last >= (failing / 2).min(MAX_DELAY);
        if is_due {
            self.last = now;
        }
        is_due
    }

    /// Whether the series has ended, given that the target leads now.
    pub(crate) fn has_succeeded(&self, now: Mono) -> bool {
        now - self.last >= SUCCESS_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_grows_up_to_its_limit() {
        let mut backoff = TransferBackoff::new(Mono(0));
        let admitted: Vec<u64> =
            (0..1_800).filter(|second| backoff.admit(Mono(0) + Duration::from_secs(*second))).collect();
        assert_eq!(admitted[..10], [0, 1, 2, 3, 4, 5, 8, 12, 18, 27]);
        assert_eq!(admitted.windows(2).map(|pair| pair[1] - pair[0]).max(), Some(MAX_DELAY.as_secs()));
    }
}
