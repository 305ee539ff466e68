//! Linearizable reads between two writes of one connection and shard.
//!
//! A leader answers a linearizable read without the log, once the writes before it are applied. The
//! next write may come before that. If it waited for the answer, each change from reading to
//! writing would cost a round of consensus. If it did not wait, the answer could come from a state
//! that has the write already. A read that was lost with its leader could then never be answered
//! correctly.
//!
//! So if a read still waits for earlier writes when the next one comes, the coordinator takes it
//! back. The read gets a number of its own in the stream, between the two writes. It becomes a log
//! entry that changes nothing and is answered when it is applied (`docs/internals/decisions/0043`).
//!
//! Invariants: a read is either in the stream or in line (`connections`). Everything behind it in
//! the stream came after it.

use crate::coordinator::Coordinator;
use crate::coordinator::in_flight::What;
use crate::coordinator::plan::{Gather, Operation};
use crate::coordinator::streams::{PartId, Stream};
use crate::marks::{Mark, reached};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId};
use proto::log_entry::Deed;
use proto::outcome::Outcome;

impl Coordinator {
    /// A strong write comes next. The reads before it that wait for a write themselves get a place
    /// between the two.
    pub(crate) fn place_reads(&mut self, id: ConnectionId, next: &[(GroupId, Operation)]) {
        for (group, _) in next {
            let Some(connection) = self.connections.get(&id) else { return };
            let reads = connection.reads_between_writes(*group);
            if reads.iter().all(|read| self.may_be_placed(*read)) {
                reads.into_iter().for_each(|read| self.place(id, *group, read));
            }
        }
    }

    /// Whether this number of a stream belongs to a read without an answer.
    pub(crate) fn reads_at(&self, group: GroupId, number: u64) -> bool {
        self.streams.get(&group).is_some_and(|stream| stream.is_read(number))
    }

    /// Whether a read may stand in the log. The log does not wait for the dots of a session, so a
    /// read with dots waits at the leader, and the next write waits for its answer.
    fn may_be_placed(&mut self, read: PartId) -> bool {
        let Some(flight) = self.in_flight.get_mut(&read.flight) else { return false };
        self.watermarks.fold_session(&mut flight.session);
        // A SCAN asks one shard after the other, and has not asked all of them yet.
        flight.session.dots.is_empty() && !matches!(flight.gather, Gather::Scan { .. })
    }

    fn place(&mut self, id: ConnectionId, group: GroupId, waiter: PartId) {
        let Some(flight) = self.in_flight.get_mut(&waiter.flight) else { return };
        let part = &mut flight.parts[waiter.part];
        let What::Read { read, id: asked, .. } = &part.what else { return };
        self.reads.forget(*asked);
        self.unsent.insert(group);
        let stream = self.streams.get_or_insert_with(group, || Stream::new(group));
        let added = stream.add(waiter, Deed::reading(read), None, Timestamp::ZERO, flight.until);
        match added {
            Ok(number) => {
                reached(Mark::ReadPlacedBetweenWrites);
                (part.what, part.early) = (What::Placed(number), None);
                if let Some(connection) = self.connections.get_mut(&id) {
                    connection.is_placed(group, waiter, number);
                }
            }
            Err(failure) => self.part_done(waiter, Outcome::Failed(failure)),
        }
    }
}

/// The log has passed the read's place, and no node that has the answer has sent it.
pub(crate) fn lost() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "the shard's leader was lost with the answer to this read, which stood between two writes of its connection, and the state there has been written over; it changed nothing: read again",
    )
}
