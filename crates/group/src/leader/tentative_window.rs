//! Limits the tentative writes that a leader has in flight after the log has rejected one for lack
//! of a copy.
//!
//! The log then also rejects all later writes of that origin, and the leader must propose them
//! again. So it waits until those are applied, and continues with a few. Each write that is
//! resolved allows one more. A rejection therefore wastes no more entries than were resolved since
//! the previous one.

/// The writes in flight right after a rejection, and the number from which there is no limit.
const SMALLEST: usize = 8;
const LARGEST: usize = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct TentativeWindow {
    /// The writes that are queued or proposed, and not yet applied.
    in_flight: usize,
    limit: Option<usize>,
    /// Whether an applied write has made room for one that the limit may have held back.
    has_opened: bool,
}

impl TentativeWindow {
    /// Whether the window has opened since the last call.
    pub(crate) fn take_opened(&mut self) -> bool {
        std::mem::take(&mut self.has_opened)
    }

    pub(crate) fn has_room(&self) -> bool {
        self.limit.is_none_or(|limit| self.in_flight < limit)
    }

    pub(crate) fn queued(&mut self) {
        self.in_flight += 1;
    }

    /// Records that a write has left the queue without an entry. This does not open the window: if
    /// the write were proposed again at once, it would be discarded again, without end.
    pub(crate) fn discarded(&mut self) {
        self.in_flight = self.in_flight.saturating_sub(1);
    }

    /// Records that a write was applied, and whether it is resolved.
    pub(crate) fn applied(&mut self, is_resolved: bool) {
        self.in_flight = self.in_flight.saturating_sub(1);
        self.has_opened |= self.limit.is_some();
        self.limit =
            self.limit.map(|limit| limit + usize::from(is_resolved)).filter(|limit| *limit < LARGEST);
    }

    pub(crate) fn rejected(&mut self) {
        self.limit = Some(SMALLEST);
        self.has_opened = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_applied_write_opens_a_limited_window() {
        let mut window = TentativeWindow::default();
        window.rejected();
        assert!(window.take_opened());
        for _ in 0..SMALLEST {
            window.queued();
        }
        assert!(!window.has_room());
        window.discarded();
        assert!(window.has_room() && !window.take_opened());
        window.applied(true);
        assert!(window.take_opened() && !window.take_opened());
    }
}
