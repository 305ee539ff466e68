//! Turns the replies and rejections of the shards into the outcomes of legs, and records what
//! those legs have observed.
//!
//! Replies to the linearizable reads of one connection and shard are accepted in request order.
//! They can arrive out of order when a read is lost and resent, or waits longer at the leader.

use crate::connections::{OrderingClass, ReadQueueUpdate, ReplyOrder};
use crate::deferrals::Deferred;
use crate::life_cycle::Wakeup;
use crate::life_cycle::attempt::{Attempt, LegId, LegOperation, as_of};
use crate::precedence::PROBE;
use crate::reads::ReadReply;
use crate::tentative::{WeakWrite, overtaken};
use crate::write_channel::uploads::UPLOAD;
use crate::write_channel::{Rejection, script_withdrawn};
use crate::{Coordinator, placed_reads};
use instruments::marks::{Mark, reached};
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId};
use proto::log::tentative::{Dot, Dots, NOTHING_LOGGED};
use proto::ops::{Read, keys_of_read};
use proto::peer::sequencer::{HOME, SEQUENCER_CHANNEL, SequencerReply};
use proto::peer::{Awaited, RejectReason, RejectedRequest};
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::{Ladder, Level};
use proto::request::outcome;
use proto::request::outcome::{Certificate, Lookups, Outcome, WrittenKey};
use proto::request::returned::ReturnReason;
use proto::request::session::Session;
use std::collections::BTreeSet;

/// The shards and keys that the sequencer's reply names as written.
type Written = (Vec<GroupId>, Vec<WrittenKey>);

impl Coordinator {
    /// Handles a leader's reply to a strong write, or to a read placed between two writes. `dots`
    /// are the possibly unresolved dots of the state that it observed.
    pub fn handle_write_reply(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        number: u64,
        mut outcome: Outcome,
        observed: (&Dots, Lookups),
    ) {
        if incarnation != self.incarnation {
            return;
        }
        let Some(channel) = self.channels.get(group) else { return };
        let (dots, lookups) = observed;
        let merged = channel.merged_into(number);
        if !merged.is_empty() {
            match &mut outcome {
                Outcome::Done { certificate, .. } => {
                    certificate.version = certificate.as_of;
                    certificate.execution.us /= (merged.end - merged.start) as u32 + 1;
                }
                // The cause concerns only some of the keys, so each write tries by itself at once.
                Outcome::Failed(Failure { kind: ErrorKind::Returned(record), .. }) => {
                    record.reason = ReturnReason::Follows;
                }
                Outcome::Failed(_) => {}
            }
            for earlier in merged {
                self.write_replied(group, earlier, outcome.clone(), dots, lookups, None);
            }
        }
        self.write_replied(group, number, outcome, dots, lookups, None);
    }

    /// Handles the sequencer's replies to a batch.
    pub fn handle_sequencer_replies(&mut self, incarnation: Incarnation, replies: Vec<SequencerReply>) {
        if incarnation != self.incarnation {
            return;
        }
        for SequencerReply { number, outcome, dots, written, keys } in replies {
            if matches!(outcome, Outcome::Done { .. }) {
                self.script_paths.sequencer_replied(self.clock.now);
            }
            let lookups = Lookups::default();
            self.write_replied(SEQUENCER_CHANNEL, number, outcome, &dots, lookups, Some((written, keys)));
        }
    }

    fn write_replied(
        &mut self,
        group: GroupId,
        number: u64,
        mut outcome: Outcome,
        dots: &Dots,
        lookups: Lookups,
        written: Option<Written>,
    ) {
        if matches!(&outcome, Outcome::Failed(failure) if self.handle_return(group, number, failure.kind)) {
            return;
        }
        let Some(channel) = self.channels.get_mut(group) else { return };
        if matches!(outcome, Outcome::Failed(Failure { kind: ErrorKind::Unknown, .. }))
            && channel.expects_reply(number, self.clock.now)
        {
            return;
        }
        if matches!(outcome, Outcome::Failed(_)) && channel.is_withdrawn(number) {
            outcome = Outcome::Failed(script_withdrawn());
        }
        let Some(waiter) = channel.answered(number, self.clock.now) else { return };
        if waiter == UPLOAD {
            return self.chunk_replied(group, number, outcome);
        }
        if !self.deferrals.is_empty() {
            self.deferrals.remove(Deferred { record: waiter.record, read: None });
        }
        if outcome.weight_bytes() > self.channels.uploads.whole_bytes() {
            self.channels.open(group).acknowledge(self.clock.now);
        }
        let Some(mut outcome) = self.finish_short_write(waiter.record, outcome, dots) else { return };
        let Some(record) = self.requests.get_mut(waiter.record) else { return impossible() };
        let is_read = record.attempt.legs[waiter.leg].is_read();
        let observed = &mut record.attempt.observed;
        observed.session.dots.join(dots);
        observed.session.see(as_of(&outcome).unwrap_or_default());
        observed.lookups.join(lookups);
        let connection = if is_read { None } else { self.connections.get_mut(&record.connection) };
        match as_of(&outcome) {
            Some(at) if group == SEQUENCER_CHANNEL => {
                // A reply from the dedup table does not name the shards, so it may be any of them.
                let any_shard = || ((1..=self.shards).map(GroupId).collect(), Vec::new());
                let (groups, keys) = written.unwrap_or_else(any_shard);
                if !self.planted.is(Planted::RepliesNotHeard) {
                    for group in &groups {
                        self.heard.share(*group, at);
                    }
                }
                if let Some(connection) = connection
                    && !groups.is_empty()
                {
                    for group in groups.iter().chain([&HOME]) {
                        connection.written.committed(*group, at);
                    }
                }
                if self.conditions.reports_commits() {
                    observed.commits = groups.into_iter().map(|group| (group, at)).collect();
                    observed.batched_keys = keys;
                }
                self.send_version_read(waiter.record);
            }
            Some(at) => {
                self.known_times.note(group, at);
                if let Some(connection) = connection {
                    connection.written.committed(group, at);
                }
            }
            None if is_read => outcome = Outcome::Failed(placed_reads::lost()),
            None => {}
        }
        self.leg_done(waiter, outcome);
    }

    /// Handles the reply to an entry of an upload. The requests behind its own count their time
    /// from this moment too.
    fn chunk_replied(&mut self, group: GroupId, number: u64, outcome: Outcome) {
        let id = self.channels.uploads.replied(group, number, outcome, self.clock.now);
        let Some(record) = id.and_then(|id| self.requests.get_mut(id)) else { return };
        record.schedule.allow_for_transfer(self.clock);
        if let Some(connection) = self.connections.get_mut(&record.connection) {
            connection.served = self.clock;
            self.wakeups.push_back(Wakeup::Queue(record.connection));
        }
    }

    pub(crate) fn waiter_of(&self, request: Awaited) -> Option<LegId> {
        match request {
            Awaited::Read(id) => self.reads.leg_of(id),
            Awaited::Write(group, number) => self.channels.get(group)?.waiter_of(number),
            Awaited::Tentative(id) => self.tentative.waiter_of(id),
            Awaited::Vote(..) => None,
        }
    }

    /// Whether a request still waits for this reply.
    pub fn awaits(&self, request: Awaited) -> bool {
        self.waiter_of(request).is_some()
    }

    /// Handles a node's offer of a large reply. Returns whether a request still waits for it.
    pub fn accept_offer(&mut self, request: Awaited) -> bool {
        if let Awaited::Read(id) = request {
            self.unbundle(id);
        }
        self.wait_for_replies(&[request]);
        self.awaits(request)
    }

    /// The shard of a read that waits for its reply.
    pub fn group_of_read(&self, id: u64) -> Option<GroupId> {
        self.reads.group_of(id)
    }

    /// Gives the requests whose large replies are on their way more time, along with the other
    /// requests of their connections.
    pub fn wait_for_replies(&mut self, requests: &[Awaited]) {
        let mut connections = BTreeSet::new();
        for request in requests {
            let Some(record) = self.waiter_of(*request).and_then(|leg| self.requests.get_mut(leg.record))
            else {
                continue;
            };
            record.schedule.allow_for_transfer(self.clock);
            connections.insert(record.connection);
            let now = self.clock.now;
            match *request {
                Awaited::Read(id) => self.reads.postpone(id, record.schedule.step_deadline(), now),
                Awaited::Write(group, number) => self.channels.open(group).expect_reply(number, now),
                Awaited::Tentative(_) | Awaited::Vote(..) => {}
            }
            if let Some(deferred) = self.as_deferred(*request) {
                self.deferrals.note_progress(deferred, now);
            }
        }
        self.allow_for_transfers(&connections);
    }

    /// Counts the default deadlines of these connections' requests from now.
    pub(crate) fn allow_for_transfers(&mut self, connections: &BTreeSet<ConnectionId>) {
        if connections.is_empty() {
            return;
        }
        let clock = self.clock;
        let others = self
            .requests
            .expanded_mut()
            .filter(|it| it.task.is_none() && connections.contains(&it.connection));
        for record in others {
            record.schedule.allow_for_transfer(clock);
        }
    }

    /// Handles a reply to a read, from a leader or another replica.
    pub fn handle_read_reply(&mut self, incarnation: Incarnation, id: u64, answered: ReadReply) {
        if incarnation != self.incarnation {
            return;
        }
        let leg = self.reads.forget(id).or_else(|| {
            self.unbundle(id);
            self.reads.forget(id)
        });
        let Some(leg) = leg else { return };
        if !self.deferrals.is_empty() {
            self.deferrals.remove(Deferred { record: leg.record, read: Some(id) });
        }
        if leg == PROBE {
            self.end_probe(id, Some(&answered.outcome));
        } else if let Some(answered) = self.finish_short_read(leg, answered)
            && !self.handle_wait_reply(leg, &answered.outcome)
        {
            self.read_arrived(leg, answered);
        }
    }

    /// Accepts the reply to a read if it is in order. Otherwise buffers it or resends the read.
    fn read_arrived(&mut self, id: LegId, answered: ReadReply) {
        let Some(record) = self.requests.get_mut(id.record) else { return impossible() };
        let Attempt { legs, observed, atomic_read, .. } = &mut record.attempt;
        let leg = &mut legs[id.leg];
        // Only linearizable reads are ordered. A failure exposes no state, so it never waits.
        let is_ordered =
            record.plan.ordering == OrderingClass::Read && !self.planted.is(Planted::ReadsOutOfOrder);
        if let Some(as_of) = as_of(&answered.outcome) {
            let connection = if is_ordered { self.connections.get_mut(&record.connection) } else { None };
            match connection.map_or(ReplyOrder::Now, |it| it.reply_order(leg.group, id, as_of)) {
                ReplyOrder::Now => self.known_times.note(leg.group, as_of),
                ReplyOrder::Early => {
                    reached(Mark::ReadAnsweredEarly);
                    leg.early = Some(Box::new(answered));
                    return;
                }
                ReplyOrder::Old => {
                    reached(Mark::ReadOlderThanTheOneBefore);
                    return self.resend_read(id);
                }
            }
        }
        if is_ordered
            && let Some(connection) = self.connections.get_mut(&record.connection)
            && !self.planted.is(Planted::NewsIgnored)
        {
            connection.note_version(leg.group, id.record, answered.observed.hlc);
        }
        if let Some(read) = atomic_read {
            read.shown(id.leg, answered.observed.hlc);
        }
        leg.lookups = answered.lookups;
        observed.session.join(&answered.observed);
        observed.age_ms = observed.age_ms.max(answered.age_ms);
        if answered.state == outcome::State::Tentative {
            observed.state = outcome::State::Tentative;
        }
        self.leg_done(id, answered.outcome);
    }

    /// Removes a completed or abandoned read from its queue. This can release the buffered reply of
    /// the next read, and make other buffered replies stale.
    pub(crate) fn advance_read_queue(
        &mut self,
        connection: ConnectionId,
        group: GroupId,
        id: LegId,
        as_of: Option<Timestamp>,
    ) {
        let Some(connection) = self.connections.get_mut(&connection) else { return };
        let update = connection.dequeue_read(group, id, as_of);
        self.update_read_queue(update);
    }

    pub(super) fn update_read_queue(&mut self, ReadQueueUpdate { next, again }: ReadQueueUpdate) {
        if let Some(next) = next {
            self.wakeups.push_back(Wakeup::Read(next));
        }
        for old in again {
            reached(Mark::ReadOlderThanTheOneBefore);
            self.resend_read(old);
        }
    }

    /// Accepts a buffered reply that is now in order, unless its read has ended or was repeated.
    pub(crate) fn accept_buffered_reply(&mut self, id: LegId) {
        let leg = self.requests.get_mut(id.record).and_then(|record| record.attempt.legs.get_mut(id.leg));
        if let Some(answered) = leg.and_then(|leg| leg.early.take()) {
            self.read_arrived(id, *answered);
        }
    }

    /// Whether a read at the first step of this ladder may have to follow this node's weak writes.
    #[inline]
    pub fn may_delay(&self, group: GroupId, read: &Read, ladder: &Ladder) -> bool {
        ladder.steps().len() > 1 && self.stepped_down.has(group)
            || ladder.strongest() == Level::Linearizable
                && self.precedence.may_delay(group, || keys_of_read(read))
    }

    /// The time of a connection's session.
    pub fn session_time(&self, id: ConnectionId) -> Timestamp {
        self.connections.get(&id).map_or(Timestamp::ZERO, |known| known.session.hlc)
    }

    /// Records an accepted weak write if its ladder began at a strong level. Returns it in that
    /// case, for the other workers.
    pub fn note_step_down(
        &mut self,
        incarnation: Incarnation,
        id: u64,
        dot: Option<Dot>,
    ) -> Option<(GroupId, Dot)> {
        let dot = dot.filter(|dot| dot.number != NOTHING_LOGGED && !dot.origin.is_hints())?;
        if incarnation != self.incarnation {
            return None;
        }
        let leg = self.tentative.waiter_of(id)?;
        let record = self.requests.peek(leg.record).filter(|it| it.plan.ordering == OrderingClass::Either)?;
        let group = record.attempt.legs[leg.leg].group;
        self.note_stepped_down(group, dot);
        Some((group, dot))
    }

    /// Records such a write of any worker, unless it is known to be resolved.
    pub fn note_stepped_down(&mut self, group: GroupId, dot: Dot) {
        if !self.watermarks.cover(&[dot].into_iter().collect()) {
            self.stepped_down.note(group, dot);
        }
    }

    /// Lets the next causal write of a connection depend on this one, which the local replica has
    /// numbered. `session` is the writer's session after it.
    pub fn causal_write_numbered(&mut self, id: u64, session: &Session) {
        let Some(leg) = self.tentative.waiter_of(id) else { return };
        let Some(record) = self.requests.peek(leg.record) else { return };
        if record.plan.ordering == OrderingClass::CAUSAL
            && let Some(connection) = self.connections.get_mut(&record.connection)
        {
            connection.note_numbered(record.attempt.legs[leg.leg].group, id, session);
            self.wakeups.push_back(Wakeup::Queue(record.connection));
        }
    }

    /// Handles a replica's reply to a weak write. `session` is the writer's session after the
    /// write, and is empty for an eventual write. BEHIND means that the replica did not accept the
    /// write.
    pub fn handle_tentative_reply(
        &mut self,
        from: NodeId,
        incarnation: Incarnation,
        id: u64,
        outcome: Outcome,
        session: &Session,
        dot: Option<Dot>,
    ) {
        if incarnation != self.incarnation {
            return;
        }
        if matches!(&outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::Behind) {
            // The request may have another ladder step.
            if let Some((leg, group, again)) = self.tentative.found_behind(from, id) {
                self.record_retry(leg, group, id, again);
            }
            return;
        }
        let Some(asked @ WeakWrite { leg, .. }) = self.tentative.answered(id) else { return };
        if !self.deferrals.is_empty() {
            self.deferrals.remove(Deferred { record: leg.record, read: None });
        }
        let is_tentative = dot.is_some();
        let dot = dot.filter(|dot| dot.number != NOTHING_LOGGED);
        if let Some(dot) = dot {
            self.weak_write_accepted(&asked, dot);
        }
        let Some(outcome) = self.finish_short_eventual(leg.record, outcome, dot) else { return };
        let Some(record) = self.requests.get_mut(leg.record) else { return impossible() };
        let observed = &mut record.attempt.observed;
        observed.session.join(session);
        observed.dot = dot.or(observed.dot);
        if is_tentative {
            observed.state = outcome::State::Tentative;
        }
        if let (Some(own), Some(connection)) = (dot, self.connections.get_mut(&record.connection)) {
            connection.written.tentative(asked.group, own);
        }
        self.leg_done(leg, outcome);
    }

    /// Handles a node's rejection of a forwarded write or read.
    pub fn not_taken(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        what: RejectedRequest,
        rejection: &Rejection<'_>,
        routing: &Routing,
    ) {
        let Rejection { from, now, why, outbox } = *rejection;
        if incarnation != self.incarnation {
            return;
        }
        let is_behind = matches!(why, RejectReason::Behind);
        match what {
            RejectedRequest::Read(id) => {
                self.unbundle(id);
                if is_behind
                    && let Some(leg) = self.reads.refused(from, id, routing, outbox)
                    && self.requests.peek(leg.record).is_some_and(|it| self.is_causal(it.connection))
                {
                    return self.give_up(leg);
                }
                self.reads.rejected(from, id, now);
            }
            RejectedRequest::Tentative(id) => {
                if is_behind && let Some(leg) = self.tentative.refused(from, id, routing, outbox) {
                    self.give_up(leg);
                } else if let Some((leg, group, again)) = self.tentative.rejected(from, id, now) {
                    self.record_retry(leg, group, id, again);
                }
            }
            RejectedRequest::Write(number) if self.channels.get(group).is_some() => {
                let channel = self.channels.open(group);
                channel.rejected(number, rejection);
                if let Some(leg) = channel.waiter_of(number) {
                    self.write_rejected(leg.record);
                }
            }
            RejectedRequest::Write(_) => {}
        }
    }

    /// Records the new number of a rejected weak write. Fails the write if other writes of its
    /// connection were already sent, because a retry would reorder them.
    pub(crate) fn record_retry(&mut self, leg: LegId, group: GroupId, number: u64, again: u64) {
        let Some(record) = self.requests.get_mut(leg.record) else { return impossible() };
        record.attempt.legs[leg.leg].what = LegOperation::Tentative(again);
        let connection = self.connections.get_mut(&record.connection);
        if connection.is_some_and(|connection| connection.is_overtaken(group, number, again)) {
            self.tentative.answered(again);
            return self.leg_done(leg, Outcome::Failed(overtaken()));
        }
        self.write_rejected(leg.record);
    }

    /// Lets this node's later weak writes follow the state behind a reply. They follow that of the
    /// local replica anyway.
    #[inline]
    pub(super) fn hear(&mut self, group: GroupId, certificate: &Certificate) {
        if certificate.served_by != self.me.node() && !self.planted.is(Planted::RepliesNotHeard) {
            self.heard.share(group, certificate.as_of);
        }
    }
}
