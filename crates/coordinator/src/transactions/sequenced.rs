//! Requests in flight at the sequencer (`sequencer`).
//!
//! They travel in a write channel of their own, so plain writes to the home shard do not wait
//! behind them. The channel resends them after a failover, and the home shard's dedup table makes
//! each take effect once.

use super::cross_shard;
use crate::Coordinator;
use crate::in_flight::{Part, PartOperation};
use crate::plan::{Gather, Operation};
use crate::write_channel::{PartId, WriteChannel};
use instruments::{Planted, impossible};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, Incarnation};
use proto::log_entry::EntryAction;
use proto::ops::Step;
use proto::outcome::{Lookups, Outcome};
use proto::returned::Series;
use proto::sequencer::{CrossShardRequest, HOME, SEQUENCER_CHANNEL, SequencerReply};
use proto::time::Mono;
use worker::disk_health::no_room;

impl Coordinator {
    /// Handles the sequencer's replies to a batch.
    pub fn handle_sequencer_replies(
        &mut self,
        incarnation: Incarnation,
        replies: Vec<SequencerReply>,
        now: Mono,
    ) {
        for SequencerReply { number, outcome, dots, written, keys } in replies {
            if incarnation != self.incarnation {
                continue;
            }
            if matches!(outcome, Outcome::Done { .. }) {
                self.hot_keys.sequencer_replied(now);
            }
            self.written_by_reply = Some((written, keys));
            self.handle_write_reply(
                SEQUENCER_CHANNEL,
                incarnation,
                number,
                outcome,
                (&dots, Lookups::default()),
                now,
            );
            self.written_by_reply = None;
        }
    }

    /// Records the shards that a request has written at the sequencer. A reply from the dedup table
    /// does not name them, so any shard may be among them.
    pub(crate) fn note_written(&mut self, flight: u64, committed: Timestamp) {
        let Some(flight) = self.in_flight.get_mut(&flight) else { return impossible() };
        let any_shard = || ((1..=self.shards).map(GroupId).collect(), Vec::new());
        let (mut written, keys) = self.written_by_reply.take().unwrap_or_else(any_shard);
        if !self.planted.is(Planted::RepliesNotHeard) {
            written.iter().for_each(|group| self.heard.share(*group, committed));
        }
        if let Some(connection) = self.connections.get_mut(&flight.connection).filter(|_| !written.is_empty())
        {
            written.iter().chain([&HOME]).for_each(|group| connection.written.committed(*group, committed));
        }
        if self.reports_commits {
            flight.observed.commits = written.drain(..).map(|group| (group, committed)).collect();
            flight.observed.batched_keys = keys;
        }
    }

    /// Makes this request for the sequencer the only part of a request in flight, and sends it.
    pub(crate) fn redirect_to_sequencer(&mut self, id: u64, (gather, mut operations): cross_shard::Plan) {
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        let Some((group, Operation::Together(action))) = operations.pop() else { return impossible() };
        flight.parts = vec![Part { group, what: PartOperation::Write(0), outcome: None, early: None }];
        (flight.gather, flight.missing) = (gather, 1);
        self.send_to_sequencer(PartId { flight: id, part: 0 }, action);
    }

    fn send_to_sequencer(&mut self, waiter: PartId, mut action: EntryAction) {
        let Some(flight) = self.in_flight.get_mut(&waiter.flight) else { return impossible() };
        action.ask_for_keys(self.reports_commits);
        self.unsent.insert(SEQUENCER_CHANNEL);
        let channel =
            self.channels.get_or_insert_with(SEQUENCER_CHANNEL, || WriteChannel::new(SEQUENCER_CHANNEL));
        let added = match self.has_no_room {
            true => Err(no_room()),
            false => channel.add(waiter, action, None, flight.session.hlc, flight.deadline),
        };
        match added {
            Ok(number) => {
                flight.parts[waiter.part].what = PartOperation::Write(number);
                // No later request can overtake it, so it is a series of its own.
                channel.join_series(&mut Series::default());
            }
            Err(failure) => self.part_done(waiter, Outcome::Failed(failure)),
        }
    }

    /// Splits a command that was meant for the sequencer by shard again, for a weak ladder step.
    /// Returns the writes of its new parts.
    pub(crate) fn split_for_weak_step(&mut self, id: u64, request: CrossShardRequest) -> Vec<EntryAction> {
        let (Some(flight), CrossShardRequest::Steps { steps, .. }) = (self.in_flight.get_mut(&id), request)
        else {
            return Vec::new();
        };
        if let Gather::Steps(replies) = &mut flight.gather {
            flight.gather = replies.take_only();
        }
        let (mut parts, mut writes) = (Vec::new(), Vec::new());
        for (group, step) in steps {
            if let Step::Write(write) = step {
                parts.push(Part { group, what: PartOperation::Write(0), outcome: None, early: None });
                writes.push(EntryAction::Apply(write));
            }
        }
        (flight.missing, flight.parts) = (parts.len(), parts);
        writes
    }
}
