//! Checks pipeline order. On one slot, no strong operation is ordered before one that its
//! connection sent earlier (`docs/internals/reads.md`, *The order of a connection*). A read shows
//! the effects of earlier writes and none of later ones.
//!
//! Two pipelined operations are concurrent, so they can be linearizable and still be in the wrong
//! order. This checks each reply of the main workload; `connection_order` covers several slots.

use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::{RequestId, Slot};
use proto::ops::{keys_of_read, keys_of_write};
use proto::request::command::Command;
use proto::request::level::{Ladder, Level};
use proto::request::outcome::Certificate;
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

/// The slot and place of a command, if it must be ordered after its connection's earlier commands.
/// A retried write is excluded, because it may have been applied for another connection.
pub(crate) fn place_of(
    command: &Command,
    ladder: &Ladder,
    is_first: bool,
    certificate: &Certificate,
    may_be_leased: bool,
    is_batched: bool,
) -> Option<(Slot, Place)> {
    let (slot, access, changed, keys) = match (command, ladder.steps()) {
        (Command::Read { slot, read }, [step]) if step.level == Level::Linearizable => {
            (slot, Access::Read, certificate.version, keys_of_read(read))
        }
        (Command::Write { slot, write }, [step]) if !step.level.is_weak() && is_first => {
            (slot, Access::Write, certificate.as_of, keys_of_write(write))
        }
        _ => return None,
    };
    let keys = keys.into_iter().flatten().cloned().collect();
    Some((*slot, Place { access, as_of: certificate.as_of, changed, keys, may_be_leased, is_batched }))
}

/// The place of an operation in its shard's log.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) access: Access,
    /// The time of the state that it read or made.
    pub(crate) as_of: Timestamp,
    /// The time of the newest change of its keys that it made or showed.
    pub(crate) changed: Timestamp,
    pub(crate) keys: Vec<Bytes>,
    /// Whether a holder may have served it, whose state is the newest only for these keys.
    pub(crate) may_be_leased: bool,
    /// Whether it was in a batch, whose operations all have one time.
    pub(crate) is_batched: bool,
}

impl Place {
    fn may_follow(&self, earlier: &Place) -> bool {
        match self.access {
            Access::Write if self.is_batched && earlier.is_batched => earlier.as_of <= self.as_of,
            Access::Write => earlier.as_of < self.as_of,
            Access::Read if self.may_be_leased => {
                earlier.changed <= self.as_of || !self.keys.iter().any(|key| earlier.keys.contains(key))
            }
            Access::Read => earlier.as_of <= self.as_of,
        }
    }
}

/// The places of one connection's newest operations.
#[derive(Debug, Default)]
pub(crate) struct ReadOrder {
    places: BTreeMap<Slot, BTreeMap<RequestId, Place>>,
}

impl ReadOrder {
    /// Records a linearizable read or a strong write.
    pub(crate) fn record(&mut self, request: RequestId, slot: Slot, place: Place) -> Result<(), String> {
        let places = self.places.entry(slot).or_default();
        let earlier = places.range(..request).find(|(_, earlier)| !place.may_follow(earlier));
        let later = places.range(request..).find(|(_, later)| !later.may_follow(&place));
        if let Some((other, other_place)) = earlier.or(later) {
            return Err(format!(
                "pipelined operations out of order: request {request} has {place:?}, request {other} has {other_place:?}"
            ));
        }
        places.insert(request, place);
        if places.len() > MAX_KEPT {
            places.pop_first();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(as_of: u64, access: Access) -> Place {
        let as_of = Timestamp(as_of);
        Place {
            access,
            as_of,
            changed: as_of,
            keys: vec![Bytes::from("k")],
            may_be_leased: false,
            is_batched: false,
        }
    }

    #[test]
    fn a_holder_may_lag_only_in_other_keys() {
        let mut line = ReadOrder::default();
        let mut record = |request, place| line.record(RequestId(request), Slot(1), place);
        let leased = |as_of| Place { may_be_leased: true, ..at(as_of, Access::Read) };
        assert!(record(1, at(5, Access::Write)).is_ok());
        assert!(record(2, Place { keys: vec![Bytes::from("other")], ..at(9, Access::Write) }).is_ok());
        assert!(record(3, leased(4)).is_err() && record(3, at(5, Access::Read)).is_err());
        assert!(record(3, leased(5)).is_ok());
    }

    #[test]
    fn reordered_reads_are_found_whichever_reply_arrives_first() {
        let mut line = ReadOrder::default();
        let mut read =
            |slot, request, as_of| line.record(RequestId(request), Slot(slot), at(as_of, Access::Read));
        assert!(read(1, 1, 5).is_ok() && read(1, 3, 5).is_ok() && read(1, 4, 9).is_ok());
        assert!(read(1, 2, 6).is_err(), "more than a later one showed");
        assert!(read(1, 5, 8).is_err(), "less than an earlier one showed");
        assert!(read(2, 5, 4).is_ok(), "another slot");
    }

    #[test]
    fn a_read_that_shows_a_later_write_of_its_connection_or_misses_an_earlier_one_is_found() {
        let mut line = ReadOrder::default();
        let mut record = |request, as_of, access| line.record(RequestId(request), Slot(1), at(as_of, access));
        assert!(record(1, 5, Access::Write).is_ok() && record(4, 9, Access::Write).is_ok());
        assert!(record(2, 4, Access::Read).is_err(), "it misses the first write");
        assert!(record(2, 9, Access::Read).is_err(), "it shows the second");
        assert!(record(2, 5, Access::Read).is_ok() && record(3, 8, Access::Read).is_ok());
        assert!(record(5, 9, Access::Read).is_ok() && record(6, 9, Access::Write).is_err());
    }
}
