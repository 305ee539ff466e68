//! Acts when the current ladder step of a request times out: the request moves to the next step, or
//! fails.

use crate::Coordinator;
use crate::in_flight::{Observed, Part, PartOperation, RequestInFlight};
use crate::write_channel::PartId;
use instruments::impossible;
use instruments::marks::{Mark, reached};
use metadata::routing::Routing;
use proto::error::Failure;
use proto::level::Level;
use proto::log_entry::EntryAction;
use proto::outcome::Outcome;
use proto::time::Mono;
use std::time::Duration;
use worker::deadline::Deadline;
use worker::outcomes::{behind, no_quorum};

impl Coordinator {
    /// Handles the timeout of a request's ladder step: the request steps down or fails.
    pub(super) fn overdue(&mut self, id: u64, now: Mono) {
        let Some(flight) = self.in_flight.get(&id) else { return impossible() };
        let due = self.due(flight, flight.until);
        if now < due {
            self.in_flight[&id].timer = due;
            self.deadlines.insert((due, id));
            return;
        }
        if flight.missing == 0 {
            return self.fail_oversized_session(id);
        }
        if now < flight.deadline.due(self.excused) && flight.ladder_position.has_next() {
            return self.step_down(id, now);
        }
        let level = flight.ladder_position.level();
        let unanswered = flight.parts.iter().enumerate().filter(|(_, part)| part.outcome.is_none());
        let mut failed = Vec::with_capacity(flight.missing);
        for (at, part) in unanswered {
            let failure = match part.what {
                PartOperation::Read { id, .. } => {
                    self.reads.forget(id);
                    if level < Level::Linearizable { behind() } else { no_quorum() }
                }
                PartOperation::Write(number) => self
                    .channels
                    .get_mut(&part.group)
                    .and_then(|channel| channel.expire(number))
                    .unwrap_or_else(Failure::unknown),
                PartOperation::Placed(number) => {
                    self.channels.get_mut(&part.group).and_then(|channel| channel.expire(number));
                    no_quorum()
                }
                PartOperation::Tentative(id) => self.tentative.expire(id),
            };
            failed.push((at, failure));
        }
        for (part, failure) in failed {
            self.part_done(PartId { flight: id, part }, Outcome::Failed(failure));
        }
    }

    /// Ends every strong write that is in flight or queued, as at its deadline.
    #[cold]
    pub fn fail_strong_writes(&mut self, now: Mono, routing: &Routing) {
        let mut waiting = Vec::new();
        for (id, connection) in &mut self.connections {
            for queued in connection.queued_mut() {
                if queued.body.may_write_strongly() {
                    queued.timeout = Duration::ZERO;
                    waiting.push(*id);
                }
            }
        }
        self.promote_begun_by(now);
        let is_strong = |part: &Part| part.outcome.is_none() && matches!(part.what, PartOperation::Write(_));
        let writes = self.in_flight.iter().filter(|(_, flight)| flight.parts.iter().any(is_strong));
        for id in writes.map(|(id, _)| *id).collect::<Vec<_>>() {
            let Some(flight) = self.in_flight.get_mut(&id) else { continue };
            self.deadlines.remove(&(flight.timer, id));
            flight.deadline = Deadline::fixed(now);
            flight.until = flight.deadline;
            self.overdue(id, now);
            self.accept_ready_reads();
        }
        waiting.dedup();
        waiting.into_iter().for_each(|id| self.advance(id, now, routing));
    }

    /// Whether no node may have a part of a request's writes.
    pub(super) fn can_withdraw(&self, flight: &RequestInFlight) -> bool {
        flight.parts.iter().all(|part| match part.what {
            PartOperation::Read { .. } => true,
            PartOperation::Write(number) => {
                part.outcome.is_none()
                    && self.channels.get(&part.group).is_some_and(|channel| channel.can_withdraw(number))
            }
            PartOperation::Tentative(id) => part.outcome.is_none() && self.tentative.can_withdraw(id),
            // Later writes may already be applied.
            PartOperation::Placed(_) => false,
        })
    }

    /// Moves a request to its next ladder step and resends all parts, because a reply has a single
    /// level. If any node may have a part of a write, the request stays at its step until that
    /// node rejects it, or until the deadline.
    pub(super) fn step_down(&mut self, id: u64, now: Mono) {
        let is_free = self.in_flight.get(&id).is_some_and(|flight| self.can_withdraw(flight));
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        if !is_free || !flight.ladder_position.has_next() {
            reached(Mark::LadderIsHeld);
            self.deadlines.insert((flight.wait_until(flight.deadline, self.excused), id));
            self.held_ladders.extend(flight.ladder_position.has_next().then_some(id));
            return;
        }
        let (channels, mut writes) = (&mut self.channels, Vec::new());
        for part in &flight.parts {
            match part.what {
                PartOperation::Read { id, .. } => drop(self.reads.forget(id)),
                PartOperation::Write(number) => {
                    writes.extend(channels.get_mut(&part.group).and_then(|channel| channel.withdraw(number)));
                }
                PartOperation::Tentative(id) => writes.extend(self.tentative.withdraw(id)),
                PartOperation::Placed(_) => {}
            }
        }
        self.begin_next_step(id, writes, now);
    }

    /// Steps down the requests whose writes were rejected after the end of their step. Called once
    /// per tick.
    pub fn resume_held_ladders(&mut self, now: Mono) {
        self.held_ladders.retain(|id| {
            self.in_flight.get(id).is_some_and(|flight| now < flight.deadline.due(self.excused))
        });
        let is_free = |id: &u64| self.can_withdraw(&self.in_flight[id]);
        for id in self.held_ladders.iter().copied().filter(is_free).collect::<Vec<_>>() {
            let Some(flight) = self.in_flight.get(&id) else { continue };
            self.deadlines.remove(&(flight.timer, id));
            self.step_down(id, now);
        }
    }

    /// Sends a request at its next ladder step. No node has any of its `writes`.
    pub(super) fn begin_next_step(&mut self, id: u64, writes: Vec<EntryAction>, now: Mono) {
        let Some(flight) = self.in_flight.get_mut(&id) else { return impossible() };
        let Some(until) = flight.ladder_position.next(now, self.excused) else { return impossible() };
        reached(Mark::LadderStepsDown);
        self.held_ladders.remove(&id);
        self.step_downs += 1;
        flight.missing = flight.parts.len();
        flight.observed = Observed::default();
        self.deadlines.insert((flight.wait_until(until, self.excused), id));
        flight.atomic_read.iter_mut().for_each(|read| read.restart());
        if writes.is_empty() { self.begin_reads(id, 0..usize::MAX) } else { self.begin_writes(id, writes) }
    }
}
