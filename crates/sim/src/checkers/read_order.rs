//! Checks pipeline order. On one slot, no strong operation is ordered before one that its
//! connection sent earlier (`docs/internals/protocol.md`, *Sessions*, rule 7). A read shows the
//! effects of earlier writes and none of later ones.
//!
//! Two pipelined operations are concurrent, so they can be linearizable and still be in the wrong
//! order. No other checker detects that.

use proto::command::Command;
use proto::hlc::Timestamp;
use proto::ids::{RequestId, Slot};
use proto::level::{Ladder, Level};
use std::collections::BTreeMap;

/// The number of replies kept per slot: more than a client ever has in flight.
const MAX_KEPT: usize = 64;

/// How an operation accessed the state at its position in the shard's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// It read that state.
    Read,
    /// It made the state there.
    Write,
}

/// The slot and access of a command, if it must be ordered after its connection's earlier commands.
/// A retried write is excluded, because it may have been applied for another connection.
pub(crate) fn access(command: &Command, ladder: &Ladder, is_first: bool) -> Option<(Slot, Access)> {
    match (command, ladder.steps()) {
        (Command::Read { slot, .. }, [step]) if step.level == Level::Linearizable => {
            Some((*slot, Access::Read))
        }
        (Command::Write { slot, .. }, [step]) if !step.level.is_weak() && is_first => {
            Some((*slot, Access::Write))
        }
        _ => None,
    }
}

/// The places of one connection's newest operations.
#[derive(Debug, Default)]
pub(crate) struct ReadOrder {
    places: BTreeMap<Slot, BTreeMap<RequestId, (Timestamp, Access)>>,
}

impl ReadOrder {
    /// Records a linearizable read that was served from the shard's log at `as_of`, or a strong
    /// write that was committed then.
    pub(crate) fn record(
        &mut self,
        request: RequestId,
        slot: Slot,
        as_of: Timestamp,
        access: Access,
    ) -> Result<(), String> {
        let places = self.places.entry(slot).or_default();
        // Reads may show the same state. A write makes a newer one than all before it.
        let is_in_order = |earlier: Timestamp, later: Timestamp, later_access: Access| {
            earlier < later || earlier == later && later_access == Access::Read
        };
        let earlier = places.range(..request).next_back();
        let later = places.range(request..).next();
        let wrong = earlier
            .filter(|(_, (earlier, _))| !is_in_order(*earlier, as_of, access))
            .or(later.filter(|(_, (later, later_access))| !is_in_order(as_of, *later, *later_access)));
        if let Some((other, (other_as_of, other_access))) = wrong {
            return Err(format!(
                "pipelined operations out of order: request {request} ({access:?}) is ordered at {as_of:?}, request {other} ({other_access:?}) at {other_as_of:?}"
            ));
        }
        places.insert(request, (as_of, access));
        if places.len() > MAX_KEPT {
            places.pop_first();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reordered_reads_are_found_whichever_reply_arrives_first() {
        let mut line = ReadOrder::default();
        let mut read = |slot, request, as_of| {
            line.record(RequestId(request), Slot(slot), Timestamp(as_of), Access::Read)
        };
        assert!(read(1, 1, 5).is_ok() && read(1, 3, 5).is_ok() && read(1, 4, 9).is_ok());
        assert!(read(1, 2, 6).is_err(), "more than a later one showed");
        assert!(read(1, 5, 8).is_err(), "less than an earlier one showed");
        assert!(read(2, 5, 4).is_ok(), "another slot");
    }

    #[test]
    fn a_read_that_shows_a_later_write_of_its_connection_or_misses_an_earlier_one_is_found() {
        let mut line = ReadOrder::default();
        let mut record =
            |request, as_of, access| line.record(RequestId(request), Slot(1), Timestamp(as_of), access);
        assert!(record(1, 5, Access::Write).is_ok() && record(4, 9, Access::Write).is_ok());
        assert!(record(2, 4, Access::Read).is_err(), "it misses the first write");
        assert!(record(2, 9, Access::Read).is_err(), "it shows the second");
        assert!(record(2, 5, Access::Read).is_ok() && record(3, 8, Access::Read).is_ok());
        assert!(record(5, 9, Access::Read).is_ok() && record(6, 9, Access::Write).is_err());
    }
}
