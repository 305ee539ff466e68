//! Completes the reads of a connection that has a `read_line`: it delivers their replies in order,
//! and queues the stale ones again. The reads that the core serves directly take part too.

use crate::life_cycle::{Record, RecordId, State, Wakeup};
use crate::read_line::{HeldRead, ReadResult, Validity};
use crate::{ClientReply, Coordinator};
use instruments::Planted;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::limits::MAX_SMALL_REPLY_BYTES;
use proto::request::command::{InSession, Request};
use proto::request::level::Level;
use proto::request::outcome::{Lookups, Outcome};
use worker::siblings::DirectReadResult;

/// How the core may serve a read without the coordinator.
#[derive(Clone, Copy, Debug)]
pub struct DirectStart {
    /// The time of the connection's session.
    pub session: Timestamp,
    /// Whether the read needs a [`ReadTicket`], because its reply may have to wait for others.
    pub needs_ticket: bool,
}

/// The place of a direct read in its connection's line.
#[derive(Clone, Copy, Debug)]
pub struct ReadTicket {
    id: RecordId,
    connection: ConnectionId,
    request: RequestId,
    group: GroupId,
    /// A time that its shard had reached before it began.
    known: Timestamp,
}

impl Coordinator {
    /// How a read of this group can start without waiting, if it can. The result of one that
    /// `goes_to_sibling` comes later, so it always needs a ticket.
    #[inline]
    pub fn direct_start(
        &self,
        of: ConnectionId,
        group: GroupId,
        level: Level,
        is_by_slot: bool,
        goes_to_sibling: bool,
    ) -> Option<DirectStart> {
        if self.conditions.awaits_protocol() {
            return None;
        }
        let Some(connection) = self.connections.get(&of) else {
            return Some(DirectStart { session: Timestamp::ZERO, needs_ticket: goes_to_sibling });
        };
        if !connection.is_free_at(group) {
            return None;
        }
        let is_exempt =
            is_by_slot || level == Level::Eventual || self.planted.is(Planted::DirectReadPassesRead);
        let needs_ticket = goes_to_sibling
            || connection.line.has_own_reads()
            || connection.has_direct_requests() && !is_exempt;
        let may_start = !needs_ticket || connection.is_quiet() || connection.line.admits(Some(level));
        may_start.then_some(DirectStart { session: connection.session.hlc, needs_ticket })
    }

    /// Puts a direct read into its connection's line.
    pub fn begin_direct_read(
        &mut self,
        of: ConnectionId,
        request: RequestId,
        group: GroupId,
        level: Level,
        goes_to_sibling: bool,
    ) -> ReadTicket {
        let id = self.requests.new_id();
        let connection = self.connections.entry(of).or_default();
        connection.line.begin(Some(level), connection.is_quiet());
        connection.line.join(id, goes_to_sibling.then_some(group));
        ReadTicket { id, connection: of, request, group, known: self.known_times.of(group) }
    }

    /// Completes such a read. Without a result, it takes the general path in its turn. The
    /// `session` of a linearizable result must be only what the read has shown.
    pub fn end_direct_read(&mut self, ticket: ReadTicket, body: Request, found: Option<DirectReadResult>) {
        let ReadTicket { id, connection: of, request, group, known } = ticket;
        let Some(connection) = self.connections.get_mut(&of).filter(|it| it.line.has(id)) else { return };
        connection.line.end(id);
        let Some(found) = found else {
            connection.line.hold(id, HeldRead { request, body, result: None, counted_bytes: 0 });
            return self.release_reads(of);
        };
        connection.session.see(found.session);
        let validity = match found.level {
            Level::Sequential | Level::Causal => Validity { from: found.session, until: found.safe },
            Level::Linearizable | Level::Eventual => Validity::ALWAYS,
        };
        if found.level == Level::Linearizable {
            self.known_times.note(group, found.certificate.as_of);
            if found.session > known && !self.planted.is(Planted::NewsIgnored) {
                connection.line.note_news(id);
            }
        }
        let lookups = found.lookups;
        let (outcome, achieved) = found.into_answer(None);
        let reply = ClientReply { connection: of, request, outcome, achieved };
        self.finish_in_line(id, body, ReadResult { reply, validity, lookups });
    }

    /// Records a read that the core served directly without a ticket, and that has advanced its
    /// session to `time`. Returns the token if the client requested one.
    pub fn record_direct_read(
        &mut self,
        id: ConnectionId,
        time: Timestamp,
        lookups: Lookups,
        wants_token: bool,
    ) -> Option<String> {
        self.stats.lookups.join(lookups);
        if time > Timestamp::ZERO {
            self.connections.entry(id).or_default().session.see(time);
        }
        wants_token.then(|| self.token_of(id))
    }

    fn token_of(&self, id: ConnectionId) -> String {
        let mut session = self.connections.get(&id).map(|known| known.session.clone()).unwrap_or_default();
        self.watermarks.fold_session_until(&mut session, self.fold_limit());
        self.key.seal(&session)
    }

    /// Takes the result of a read that has left flight while its connection has a line.
    pub(crate) fn finish_in_line(&mut self, id: RecordId, body: Request, mut result: ReadResult) {
        let ClientReply { connection: of, request, .. } = result.reply;
        let Some(connection) = self.connections.get_mut(&of) else { return };
        if self.planted.is(Planted::HeldReadNeverTooOld) {
            result.validity.until = Validity::ALWAYS.until;
        }
        // A failure shows no state.
        if !connection.line.has(id) || matches!(result.reply.outcome, Outcome::Failed(_)) {
            connection.line.pass(id, result.validity);
            self.stats.lookups.join(result.lookups);
            self.replies.push(result.reply);
            return self.release_reads(of);
        }
        // The limit on the commands in flight bounds the small replies.
        let bytes = result.reply.outcome.weight_bytes();
        let is_small = bytes <= MAX_SMALL_REPLY_BYTES;
        let is_counted = !is_small && self.deferrals.enter_line(bytes);
        let is_kept = is_small || is_counted || connection.line.is_next(id, result.validity);
        let counted_bytes = if is_counted { bytes } else { 0 };
        connection
            .line
            .hold(id, HeldRead { request, body, result: is_kept.then_some(result), counted_bytes });
        self.release_reads(of);
    }

    /// Delivers the held replies whose turn has come, and queues the stale reads again.
    fn release_reads(&mut self, of: ConnectionId) {
        while let Some((held, time)) = self.connections.get_mut(&of).and_then(|it| it.line.accept()) {
            self.deferrals.leave_line(held.counted_bytes);
            let Some(ReadResult { mut reply, lookups, .. }) = held.result else { continue };
            if held.body.session == InSession::Connection {
                // It follows the reads that have completed since it was sent.
                if let Outcome::Done { certificate, .. } = &mut reply.outcome
                    && reply.achieved.level == Level::Sequential
                {
                    certificate.as_of = certificate.as_of.max(time);
                }
                reply.achieved.token = held.body.wants_token.then(|| self.token_of(of));
            }
            self.stats.lookups.join(lookups);
            self.replies.push(reply);
        }
        let Some(connection) = self.connections.get_mut(&of) else { return };
        let stale = connection.line.take_stale();
        if !stale.is_empty()
            && let Some(&first) = connection.queue.front()
            && let Some(record) = self.requests.get_mut(first)
        {
            record.schedule.rewind(false);
            self.requests.set_state(first, State::Queued);
        }
        for (id, held) in stale.into_iter().rev() {
            reached(Mark::HeldReadRepeated);
            self.deferrals.leave_line(held.counted_bytes);
            self.requests.insert(id, Record::new(of, held.request, held.body, self.clock));
            connection.queue.push_front(id);
        }
        if !connection.queue.is_empty() {
            self.wakeups.push_back(Wakeup::Queue(of));
        }
    }
}
