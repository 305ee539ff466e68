//! The returns of one write channel that the leaders must still remember, to keep their series
//! closed.
//!
//! Invariant: a return is acknowledged only when all entries that were pending at its arrival have
//! replies.

/// The older and the newer returns. Only the newer are added to, so the older ones end.
#[derive(Debug, Default)]
pub(super) struct OpenReturns([Option<Span>; 2]);

#[derive(Clone, Copy, Debug)]
struct Span {
    /// The lowest number of a return.
    first: u64,
    /// The last number that can belong to their series.
    last_follower: u64,
}

impl OpenReturns {
    pub(super) fn is_empty(&self) -> bool {
        self.0[0].is_none()
    }

    /// Records a return that has arrived while the channel's numbers reach up to `last_number`.
    pub(super) fn add(&mut self, number: u64, last_number: u64) {
        let span = &mut self.0[usize::from(self.0[0].is_some())];
        let first = span.map_or(number, |known| known.first.min(number));
        *span = Some(Span { first, last_follower: last_number });
    }

    /// Lowers an acknowledgement so that it covers no open return.
    #[inline]
    pub(super) fn limit(&mut self, acknowledged: u64, first_pending: Option<u64>) -> u64 {
        while let Some(older) = self.0[0] {
            if first_pending.is_some_and(|first| first <= older.last_follower) {
                return self.0.iter().flatten().map(|span| span.first - 1).fold(acknowledged, u64::min);
            }
            self.0 = [self.0[1], None];
        }
        acknowledged
    }
}
