//! The coordinator's side of two-phase commit for one cross-shard transaction.
//!
//! 1. All participants prepare their parts.
//! 2. The last shard commits: its log entry decides the transaction and applies its own part.
//! 3. The participants receive the outcome, apply their parts and reply.
//!
//! Two transactions can deadlock, each holding a shard that the other needs. If not all
//! participants have prepared after a short time, the coordinator aborts the attempt and prepares
//! the shards one at a time, in shard order, which cannot deadlock. For a while, its later
//! transactions use that order from the start. An attempt that a participant aborted for taking too
//! long is retried within the deadline. If that attempt was in order, the
//! next one asks all shards at once, which takes one round instead of one per shard.
//!
//! Later requests of the connection wait until the transaction completes. If this node fails, the
//! participants query the deciding shard (`group::two_phase`).

use crate::coordinator::Coordinator;
use crate::coordinator::in_flight::PartOperation;
use crate::coordinator::write_channel::{PartId, WriteChannel, no_quorum};
use crate::marks::{Mark, reached};
use crate::planted::Planted;
use crate::resources::disk_health::no_room;
use crate::resources::outbox::Outbox;
use metadata::routing::Routing;
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId};
use proto::log_entry::EntryAction;
use proto::outcome::Outcome;
use proto::peer::Message;
use proto::reply::Reply;
use proto::stored_errors::TRANSACTION_TOO_LATE;
use proto::tentative::Dots;
use proto::time::Mono;
use proto::two_phase::{TransactionId, TwoPhaseStep};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// So long may all shards take that are asked at once.
const AT_ONCE: Duration = Duration::from_millis(100);
/// For so long after that no transaction asks them at once: each circle stops its shards for
/// `AT_ONCE`.
const IN_ORDER: Duration = Duration::from_secs(10);
/// The most attempts of one request. Each has a transaction number of its own.
const ATTEMPTS: u64 = 64;
/// The clocks of the shards may be so far ahead of this node's.
const CLOCKS_APART_MS: u64 = 60_000;

/// How far a transaction has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Its participants prepare.
    Prepares,
    /// The last shard has the commit.
    Commits,
    /// It is committed, and the participants carry it out.
    Finishes,
}

/// A transaction over several shards.
#[derive(Debug)]
struct Transacting {
    connection: ConnectionId,
    id: TransactionId,
    /// One for each shard, in their order. The last one commits.
    actions: Vec<EntryAction>,
    stage: Stage,
    /// Whether one shard is asked after the other.
    is_in_order: bool,
    /// The number of attempts before this one.
    attempt: u64,
    /// How many shards were asked, from the first on.
    asked: usize,
    outcomes: Vec<Option<Outcome>>,
}

impl Transacting {
    /// Any retryable failure is worth a second attempt. Only an abort for slowness is worth more.
    fn may_repeat_after(&self, failure: &Failure) -> bool {
        let most = if failure.message == TRANSACTION_TOO_LATE { ATTEMPTS } else { 2 };
        failure.kind == ErrorKind::Retry && self.attempt + 1 < most
    }
}

/// All transactions over several shards of this node's clients.
#[derive(Debug, Default)]
pub(crate) struct TwoPhaseCommits {
    /// By the number of the request in flight.
    in_progress: BTreeMap<u64, Transacting>,
    connections: BTreeSet<ConnectionId>,
    /// What the leaders of shards have to be told.
    steps: Vec<(GroupId, TwoPhaseStep)>,
    in_order_until: Mono,
}

impl TwoPhaseCommits {
    /// Whether a transaction is in progress on this connection.
    pub(in crate::coordinator) fn have(&self, connection: ConnectionId) -> bool {
        self.connections.contains(&connection)
    }

    fn remove(&mut self, flight_id: u64) -> Option<Transacting> {
        let transacting = self.in_progress.remove(&flight_id)?;
        self.connections.remove(&transacting.connection);
        Some(transacting)
    }
}

impl Coordinator {
    /// Begins a transaction: `actions` has one for each part of the request.
    pub(in crate::coordinator) fn begin_two_phase(
        &mut self,
        flight_id: u64,
        actions: Vec<EntryAction>,
        now: Mono,
    ) {
        let Some(flight) = self.in_flight.get_mut(&flight_id) else { return };
        self.deadlines.remove(&(flight.until, flight_id));
        flight.until = flight.deadline.min(now + AT_ONCE);
        self.deadlines.insert((flight.until, flight_id));
        let transacting = Transacting {
            connection: flight.connection,
            id: TransactionId::default(),
            outcomes: vec![None; actions.len()],
            actions,
            stage: Stage::Prepares,
            is_in_order: now < self.two_phase.in_order_until,
            attempt: 0,
            asked: 0,
        };
        self.two_phase.connections.insert(flight.connection);
        self.two_phase.in_progress.insert(flight_id, transacting);
        self.attempt(flight_id, now);
    }

    /// Asks the participants to prepare: all of them, or the first.
    fn attempt(&mut self, flight_id: u64, now: Mono) {
        let Some(flight) = self.in_flight.get(&flight_id) else { return };
        let Some(transacting) = self.two_phase.in_progress.get_mut(&flight_id) else { return };
        let left_ms = (flight.deadline - now).as_millis() as u64;
        let id = TransactionId {
            coordinator: self.me,
            incarnation: self.incarnation,
            number: ATTEMPTS * flight_id + transacting.attempt,
            decider: flight.parts.last().map_or(GroupId::METADATA, |part| part.group),
            latest: Timestamp::from_wall_ms(self.wall_ms + left_ms + CLOCKS_APART_MS),
        };
        transacting.id = id;
        transacting.outcomes.fill(None);
        transacting.asked = 0;
        for action in &mut transacting.actions {
            match action {
                EntryAction::Prepare(part) => part.id = id,
                EntryAction::Commit(part) => part.id = id,
                _ => {}
            }
        }
        let first = if transacting.is_in_order { 1 } else { transacting.actions.len() - 1 };
        (0..first).for_each(|_| self.ask_next(flight_id));
    }

    /// Gives the current attempt up, and asks one shard after the other.
    fn attempt_in_order(&mut self, flight_id: u64, now: Mono) {
        reached(Mark::TransactionInOrder);
        self.forget_parts(flight_id);
        self.tell_participants(flight_id, None);
        if let Some(transacting) = self.two_phase.in_progress.get_mut(&flight_id) {
            (transacting.stage, transacting.is_in_order) = (Stage::Prepares, true);
            transacting.attempt += 1;
            // A single participant is in order anyway.
            if transacting.actions.len() > 2 {
                self.two_phase.in_order_until = now + IN_ORDER;
            }
        }
        self.attempt(flight_id, now);
    }

    /// Abandons the current attempt, and asks all shards at once. If this attempt deadlocks, the
    /// participants abort it, and the next one is in order again.
    fn attempt_at_once(&mut self, flight_id: u64, now: Mono) {
        self.forget_parts(flight_id);
        self.tell_participants(flight_id, None);
        if let Some(transacting) = self.two_phase.in_progress.get_mut(&flight_id) {
            (transacting.stage, transacting.is_in_order) = (Stage::Prepares, false);
            transacting.attempt += 1;
        }
        self.attempt(flight_id, now);
    }

    /// Hands the next shard its part.
    fn ask_next(&mut self, flight_id: u64) {
        let Some(transacting) = self.two_phase.in_progress.get_mut(&flight_id) else { return };
        let Some(flight) = self.in_flight.get_mut(&flight_id) else { return };
        let at = transacting.asked;
        transacting.asked += 1;
        if self.has_no_room {
            return self.give_up_two_phase(flight_id, Outcome::Failed(no_room()));
        }
        let part = &mut flight.parts[at];
        self.unsent.insert(part.group);
        let channel = self.channels.get_or_insert_with(part.group, || WriteChannel::new(part.group));
        let waiter = PartId { flight: flight_id, part: at };
        // The commit must be later than all that was prepared.
        let prepared = if self.planted.is(Planted::TimestampOfFirstPart) {
            Timestamp::ZERO
        } else {
            flight.observed.session.hlc
        };
        let session = flight.session.hlc.max(prepared);
        match channel.add(waiter, transacting.actions[at].clone(), None, session, flight.deadline) {
            Ok(number) => part.what = PartOperation::Write(number),
            Err(failure) => self.give_up_two_phase(flight_id, Outcome::Failed(failure)),
        }
    }

    /// A shard has answered. Returns whether this was the part of such a transaction.
    pub(in crate::coordinator) fn two_phase_answered(
        &mut self,
        part: PartId,
        outcome: &Outcome,
        now: Mono,
    ) -> bool {
        let Some(transacting) = self.two_phase.in_progress.get_mut(&part.flight) else { return false };
        let is_last = part.part + 1 == transacting.actions.len();
        match (transacting.stage, outcome) {
            (Stage::Prepares, Outcome::Done { reply, .. })
                if matches!(reply, Reply::Int(_)) || self.planted.is(Planted::CommittedWithoutAll) =>
            {
                transacting.outcomes[part.part] = Some(outcome.clone());
                let (count, asked) = (transacting.actions.len(), transacting.asked);
                let prepared = transacting.outcomes.iter().flatten().count();
                if prepared + 1 == count {
                    transacting.stage = Stage::Commits;
                    transacting.outcomes.fill(None);
                }
                if prepared == asked {
                    self.ask_next(part.flight);
                }
            }
            (Stage::Commits, Outcome::Done { reply: Reply::Array(_), certificate }) if is_last => {
                let committed = Some(certificate.as_of);
                transacting.stage = Stage::Finishes;
                transacting.outcomes[part.part] = Some(outcome.clone());
                self.tell_participants(part.flight, committed);
            }
            // The outcome is unknown here. The participants get it from the deciding shard.
            (Stage::Commits, Outcome::Failed(failure)) if failure.kind == ErrorKind::Unknown => {
                self.end_two_phase(part.flight, outcome);
            }
            // It met another one, or a shard was without a leader for too long. Nothing was
            // applied.
            (Stage::Prepares | Stage::Commits, Outcome::Failed(failure))
                if transacting.may_repeat_after(failure) =>
            {
                if transacting.is_in_order && failure.message == TRANSACTION_TOO_LATE {
                    self.attempt_at_once(part.flight, now);
                } else {
                    self.attempt_in_order(part.flight, now);
                }
            }
            (Stage::Prepares | Stage::Commits, _) => self.give_up_two_phase(part.flight, outcome.clone()),
            (Stage::Finishes, _) => {}
        }
        true
    }

    /// A participant has carried out its part, and here are the answers. `None` if it had done so
    /// before: then they are lost.
    pub fn participant_answered(
        &mut self,
        id: &TransactionId,
        participant: GroupId,
        outcome: Option<Outcome>,
        dots: &Dots,
    ) {
        let flight_id = id.number / ATTEMPTS;
        let transacting = self.two_phase.in_progress.get_mut(&flight_id);
        let Some(transacting) = transacting.filter(|transacting| transacting.id == *id) else { return };
        let Some(flight) = self.in_flight.get_mut(&flight_id) else { return };
        let Some(at) = flight.parts.iter().position(|part| part.group == participant) else { return };
        if transacting.stage != Stage::Finishes || transacting.outcomes[at].is_some() {
            return;
        }
        flight.observed.session.dots.join(dots);
        if let Some(Outcome::Done { certificate, .. }) = &outcome {
            flight.observed.session.see(certificate.as_of);
            if let Some(connection) = self.connections.get_mut(&flight.connection) {
                connection.written.committed(participant, certificate.as_of);
            }
        }
        transacting.outcomes[at] = Some(outcome.unwrap_or_else(|| Outcome::Failed(Failure::unknown())));
        if transacting.outcomes.iter().all(Option::is_some) {
            let Some(transacting) = self.two_phase.remove(flight_id) else { return };
            for (part, outcome) in transacting.outcomes.into_iter().flatten().enumerate() {
                self.part_done(PartId { flight: flight_id, part }, outcome);
            }
        }
    }

    /// The time of a request is over. Returns whether it was such a transaction.
    pub(in crate::coordinator) fn two_phase_overdue(&mut self, flight_id: u64, now: Mono) -> bool {
        let Some(transacting) = self.two_phase.in_progress.get_mut(&flight_id) else { return false };
        let Some(flight) = self.in_flight.get_mut(&flight_id) else { return false };
        if now < flight.deadline {
            flight.until = flight.deadline;
            self.deadlines.insert((flight.until, flight_id));
            if transacting.stage == Stage::Prepares && !transacting.is_in_order {
                self.attempt_in_order(flight_id, now);
            }
            return true;
        }
        let stage = transacting.stage;
        let last = self.forget_parts(flight_id);
        match stage {
            Stage::Prepares => self.give_up_two_phase(flight_id, Outcome::Failed(no_quorum())),
            Stage::Commits if last.as_ref().is_some_and(|failure| failure.kind != ErrorKind::Unknown) => {
                self.give_up_two_phase(flight_id, Outcome::Failed(no_quorum()));
            }
            Stage::Commits if self.planted.is(Planted::UnknownReportedAsAbort) => {
                self.end_two_phase(flight_id, &Outcome::Failed(no_quorum()))
            }
            Stage::Commits | Stage::Finishes => {
                self.end_two_phase(flight_id, &Outcome::Failed(Failure::unknown()));
            }
        }
        true
    }

    /// Abandons the requests to the shards. Returns the resulting failure of the part that was sent
    /// last.
    fn forget_parts(&mut self, flight_id: u64) -> Option<Failure> {
        let flight = self.in_flight.get(&flight_id)?;
        let asked = self.two_phase.in_progress.get(&flight_id)?.asked;
        let mut last = None;
        for part in &flight.parts[..asked] {
            if let PartOperation::Write(number) = part.what {
                last = self.channels.get_mut(&part.group).and_then(|channel| channel.expire(number));
            }
        }
        last
    }

    /// The transaction will not be committed.
    fn give_up_two_phase(&mut self, flight_id: u64, outcome: Outcome) {
        self.forget_parts(flight_id);
        self.tell_participants(flight_id, None);
        self.end_two_phase(flight_id, &outcome);
    }

    /// All parts of the request end like this.
    fn end_two_phase(&mut self, flight_id: u64, outcome: &Outcome) {
        let Some(transacting) = self.two_phase.remove(flight_id) else { return };
        for part in 0..transacting.actions.len() {
            self.part_done(PartId { flight: flight_id, part }, outcome.clone());
        }
    }

    /// Tells those that were asked to prepare how it has ended.
    fn tell_participants(&mut self, flight_id: u64, committed: Option<Timestamp>) {
        let Some(transacting) = self.two_phase.in_progress.get(&flight_id) else { return };
        let Some(flight) = self.in_flight.get(&flight_id) else { return };
        let count = transacting.asked.min(transacting.actions.len() - 1);
        let step = TwoPhaseStep::Decided { id: transacting.id, committed };
        self.two_phase.steps.extend(flight.parts[..count].iter().map(|part| (part.group, step.clone())));
    }

    /// Sends the steps. If one is lost, the participant asks.
    pub(in crate::coordinator) fn send_two_phase(&mut self, routing: &Routing, outbox: &mut Outbox) {
        for (group, step) in self.two_phase.steps.drain(..) {
            if let Some((_, leader)) = routing.group_leader(group) {
                outbox.send(leader, Message::TwoPhase { group, step });
            }
        }
    }
}
