//! Limits the tentative writes that a leader has in flight after the log has rejected one.
//!
//! The log then also rejects all later writes of that origin, and the leader must propose them
//! again. So it waits until those are applied, and continues with a few. Each write that is
//! resolved allows one more. A rejection therefore wastes no more entries than were resolved since
//! the previous one.

/// The writes in flight right after a rejection, and the number from which there is no limit.
const SMALLEST: usize = 8;
const LARGEST: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct TentativeWindow {
    /// The writes that are queued or proposed, and not yet applied.
    in_flight: usize,
    limit: Option<usize>,
}

impl TentativeWindow {
    pub(super) fn is_limited(&self) -> bool {
        self.limit.is_some()
    }

    pub(super) fn has_room(&self) -> bool {
        self.limit.is_none_or(|limit| self.in_flight < limit)
    }

    pub(super) fn queued(&mut self) {
        self.in_flight += 1;
    }

    /// Records that a write was applied or discarded, and whether it is resolved.
    pub(super) fn ended(&mut self, is_resolved: bool) {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.limit =
            self.limit.map(|limit| limit + usize::from(is_resolved)).filter(|limit| *limit < LARGEST);
    }

    pub(super) fn rejected(&mut self) {
        self.limit = Some(SMALLEST);
    }
}
