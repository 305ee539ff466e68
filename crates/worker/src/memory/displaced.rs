//! The unresolved writes that no longer count toward the memory limit.
//!
//! Each side of a partition accepts writes up to the limit. A returning node then receives the
//! other side's data before its own backlog is resolved, and so can exceed the limit by that
//! backlog. Rejecting its clients would not shorten that. So data that arrives *displaces* as much
//! of the backlog from the count, and resolved writes are deducted from the displaced ones first.
//!
//! Invariant: no more is displaced than is unresolved.

/// The memory of one worker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) committed_bytes: u64,
    pub(crate) unresolved_bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Displaced {
    /// The displaced and the committed bytes at the last count.
    bytes: u64,
    committed_bytes: u64,
    /// The bytes of the writes that were resolved since.
    resolved_bytes: u64,
}

impl Displaced {
    pub(crate) fn bytes(&self, usage: Usage) -> u64 {
        let bytes =
            (self.bytes + usage.committed_bytes).saturating_sub(self.committed_bytes + self.resolved_bytes);
        bytes.min(usage.unresolved_bytes)
    }

    pub(crate) fn note_resolved(&mut self, bytes: u64) {
        self.resolved_bytes += bytes;
    }

    /// Called once per tick. The data of an isolated node grows only while it replays its log,
    /// which must not make room.
    pub(crate) fn count(&mut self, usage: Usage, is_connected: bool) {
        let bytes = self.bytes(usage).min(if is_connected { u64::MAX } else { self.bytes });
        *self = Displaced { bytes, committed_bytes: usage.committed_bytes, resolved_bytes: 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(committed_bytes: u64, unresolved_bytes: u64) -> Usage {
        Usage { committed_bytes, unresolved_bytes }
    }

    #[test]
    fn only_the_data_of_others_displaces_a_backlog_and_only_until_that_is_resolved() {
        let mut displaced = Displaced::default();
        displaced.count(usage(10, 80), false);
        assert_eq!(displaced.bytes(usage(10, 80)), 0);
        displaced.count(usage(70, 80), true);
        assert_eq!(displaced.bytes(usage(70, 90)), 60);
        displaced.note_resolved(80);
        assert_eq!(displaced.bytes(usage(80, 90)), 0);
    }
}
