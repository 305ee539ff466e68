//! Applies a client's strong write once, and stores its reply for retries.

use super::{Applied, ShardMachine};
use crate::dedup::ChannelOrder;
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::log_entry::{ChannelPosition, ClientRequestId, EntryAction};
use proto::outcome::{Certificate, Outcome};
use proto::reply::Reply;
use proto::script_calls::ScriptCalls;
use proto::stored_errors;
use proto::tentative::Dots;
use proto::two_phase::Prepare;

/// The outcome of a write that the entry at this time has applied.
#[inline]
pub(crate) fn done(reply: Reply, version: Timestamp, at: Timestamp) -> Outcome {
    Outcome::Done { reply, certificate: Certificate { version, as_of: at, served_by: NodeId::default() } }
}

impl ShardMachine {
    pub(super) fn write(
        &mut self,
        at: Timestamp,
        position: ChannelPosition,
        client: Option<&ClientRequestId>,
        action: &EntryAction,
    ) -> Applied {
        let place = self.dedup.place(&position);
        match place {
            ChannelOrder::Next => {}
            ChannelOrder::Repeat(kept) => {
                reached(Mark::EntryRepeated);
                let outcome = kept.unwrap_or_else(|| Outcome::Failed(Failure::unknown()));
                let dots = self.dots_of_stored(&outcome);
                return Applied::Write { position, outcome, dots, fresh: false };
            }
            ChannelOrder::Gap(mark) => {
                reached(Mark::EntryAfterGap);
                return Applied::Gap { position, mark };
            }
            ChannelOrder::Stale => {
                reached(Mark::EntryOfEarlierStart);
                return Applied::Quietly;
            }
        }
        if let EntryAction::Read(read) = action {
            self.dedup.read(&position);
            return Applied::Read { position, read: read.clone() };
        }
        let client = client.filter(|_| !matches!(action, EntryAction::Return(_)));
        let repeated = client.and_then(|client| self.dedup.ids.repeated(client));
        if let (Some(client), Some(_)) = (client, &repeated) {
            self.dedup.ids.note_retry(client, at);
        }
        // A duplicate forward rarely reaches the log, because leaders reject it.
        let repeated = repeated.filter(|_| !self.arbitration.planted.is(Planted::RepeatAppliedAgain));
        let changes = matches!(
            action,
            EntryAction::Apply(_)
                | EntryAction::Together(_)
                | EntryAction::Prepare(_)
                | EntryAction::Commit(_)
        );
        let fresh = repeated.is_none() && changes;
        let mut dots = Dots::NONE;
        let outcome = match (repeated, action) {
            (Some(outcome), _) => {
                reached(Mark::ClientNumberKnown);
                dots = self.dots_of_stored(&outcome);
                outcome
            }
            // No leader puts a script or a request for the sequencer into the log.
            (
                None,
                EntryAction::Nothing
                | EntryAction::Read(_)
                | EntryAction::Run(_)
                | EntryAction::Sequence { .. },
            ) => Outcome::Failed(Failure::unknown()),
            (None, EntryAction::RejectLocked) => {
                Outcome::Failed(Failure::new(ErrorKind::NoQuorum, stored_errors::KEY_LOCKED))
            }
            (None, EntryAction::Return(record)) => Outcome::returned(*record),
            (None, EntryAction::RejectOutOfMemory) => Outcome::Failed(Failure::out_of_memory()),
            (None, EntryAction::RejectDiskFull) => Outcome::Failed(Failure::disk_full()),
            (None, EntryAction::Apply(write)) => {
                let applied = self.apply_write(at, write, &mut dots);
                done(applied.reply, applied.version, at)
            }
            (None, EntryAction::Together(transaction)) => self.apply_together(at, transaction, &mut dots),
            (None, EntryAction::Prepare(part)) => self.prepare(at, Prepare::clone(part), &mut dots),
            (None, EntryAction::Commit(part)) => self.commit(at, part, &mut dots),
        };
        // A failed prepare or commit has changed nothing.
        let fresh = fresh && !matches!(outcome, Outcome::Failed(_));
        if let (true, Some(client)) = (fresh, client) {
            // A retry calls nothing.
            let mut stored = outcome.clone();
            if let Outcome::Done { reply, .. } = &mut stored {
                ScriptCalls::detach(reply);
            }
            self.dedup.ids.remember(client, stored, at);
        }
        self.dedup.applied(&position, outcome.clone());
        match action {
            // Their replies need not have the time of their entries.
            EntryAction::Prepare(_) | EntryAction::Commit(_) => self.independent_replies = Default::default(),
            _ => self.independent_replies.record(at, dots.is_empty()),
        }
        Applied::Write { position, outcome, dots, fresh }
    }

    /// The dots that a stored reply to a write of this shard can have had.
    pub fn dots_of_stored(&self, outcome: &Outcome) -> Dots {
        match outcome {
            Outcome::Done { certificate, .. } if self.independent_replies.contains(certificate.as_of) => {
                Dots::NONE
            }
            _ => self.arbitration.all_dots(),
        }
    }
}
