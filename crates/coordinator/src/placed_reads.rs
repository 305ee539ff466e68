//! Linearizable reads that are pipelined between two writes to the same shard.
//!
//! A leader serves a linearizable read without the log, once the preceding writes are applied. The
//! connection's next write can arrive before that. Making it wait would cost a consensus round for
//! each switch from reading to writing. Sending it could expose it to the read, and a read that is
//! lost in a failover could then never be served correctly.
//!
//! So if a read is still waiting for earlier writes when the next write arrives, the coordinator
//! withdraws the read and gives it a sequence number in the write channel, between the two writes.
//! It becomes a log entry that changes nothing and is served when it is applied
//! (`docs/internals/reads.md`, *Reads between writes*).
//!
//! Invariants: a read is either in the write channel or in the read queue (`connections`).
//! Everything behind it in the channel arrived after it.

use crate::Coordinator;
use crate::life_cycle::attempt::{LegId, LegOperation};
use crate::plan::Gather;
use instruments::impossible;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId};
use proto::log::entry::EntryAction;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::Outcome;

impl Coordinator {
    /// Before a strong write, moves the reads that wait for an earlier write into the write
    /// channel.
    pub(crate) fn place_reads(&mut self, id: ConnectionId, group: GroupId) {
        let Some(connection) = self.connections.get(&id) else { return impossible() };
        let reads = connection.reads_between_writes(group);
        let fit = self.channels.get(group).is_some_and(|channel| channel.has_room_for(reads.len()));
        if fit && reads.iter().all(|read| self.may_be_placed(*read)) {
            for read in reads {
                self.place(id, group, read);
            }
        }
    }

    /// Whether this sequence number of a write channel belongs to a pending read.
    pub fn reads_at(&self, group: GroupId, number: u64) -> bool {
        self.channels.get(group).is_some_and(|channel| channel.is_read(number))
    }

    /// Whether a read may go through the log. The log does not wait for a session's dots, so a read
    /// with dots waits at the leader, and the next write waits for its reply.
    fn may_be_placed(&mut self, read: LegId) -> bool {
        let Some(record) = self.requests.get_mut(read.record) else { return impossible() };
        self.watermarks.fold_session(&mut record.session);
        debug_assert!(
            record.attempt.legs.len() == 1 && record.attempt.later.is_empty(),
            "a read of several shards follows a write"
        );
        record.session.dots.is_empty()
            && !record.may_add_dependencies(&record.session)
            && !matches!(record.plan.gather, Gather::Scan { .. })
    }

    fn place(&mut self, id: ConnectionId, group: GroupId, waiter: LegId) {
        let Some(record) = self.requests.get_mut(waiter.record) else { return impossible() };
        let leg = &mut record.attempt.legs[waiter.leg];
        let LegOperation::Read { read, id: asked, .. } = &leg.what else { return impossible() };
        self.reads.forget(*asked);
        let channel = self.channels.open(group);
        let until = record.schedule.step_deadline();
        let added = channel.add(waiter, EntryAction::from_read(read), None, Timestamp::ZERO, until);
        match added {
            Ok(number) => {
                reached(Mark::ReadPlacedBetweenWrites);
                leg.what = LegOperation::Placed(number);
                leg.early = None;
                if let Some(connection) = self.connections.get_mut(&id) {
                    channel.join_series(connection.is_placed(group, waiter, number));
                }
            }
            Err(failure) => self.leg_done(waiter, Outcome::Failed(failure)),
        }
    }
}

/// The error when the log has passed the read's position and its reply was lost.
pub(crate) fn lost() -> Failure {
    Failure::new(
        ErrorKind::Retry,
        "the reply to this read was lost in a failover, and later pipelined writes may have changed the data; the read had no effect: retry it",
    )
}
