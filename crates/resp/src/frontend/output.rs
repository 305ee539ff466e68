//! Writes to clients: replies, Pub/Sub messages, `MONITOR` lines and invalidations.
//!
//! The invalidations for a client's own write follow its reply directly, in the same buffer, as in
//! Redis. With REDIRECT they are written to the target first, and the reply waits for that.

use crate::bursts::Series;
use crate::commands::pubsub::subscription_of;
use crate::commands::tracking::MAX_KEYS_SETTING;
use crate::commands::{node_scope, tracking};
use crate::connection::dispatch::CommandMeta;
use crate::connection::pipeline::{Answered, Popped};
use crate::connection::{Connection, Queue};
use crate::limits::{MAX_SUBSCRIBER_UNREAD_BYTES, MAX_TRACKED_KEYS};
use crate::siblings::SiblingMessage;
use crate::state::client_cache::{Invalidation, Readiness};
use crate::state::slow_log::LoggedCommand;
use crate::{INDEX_BITS, RespFrontend, access, index_of, row_number};
use bytes::Bytes;
use node::Core;
use observe::metrics::OutcomeClass;
use proto::commands::{Family, inner_command, resolve, table};
use proto::ids::{ConnectionId, RequestId};
use proto::request::error::ErrorKind;
use proto::request::outcome::{Achieved, Outcome};
use proto::request::script_calls::{Ending, ScriptCalls};
use proto::request::timing::{Execution, WaitCause};
use proto::resp::Version;
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use worker::io::Input;
use worker::siblings::DirectReadResult;

/// The channel on which RESP2 clients receive redirected invalidations.
const CHANNEL: &str = "__redis__:invalidate";

/// A read in a burst.
#[derive(Clone, Copy, Debug)]
pub(super) struct BurstRead {
    pub meta: CommandMeta,
    /// Whether it has asked for an encoded listing.
    pub is_encoded: bool,
}

impl RespFrontend {
    /// Stores the core's reply to a request. The next [`RespFrontend::flush`] writes it.
    pub(super) fn complete(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        mut outcome: Outcome,
        achieved: Achieved,
        now: Mono,
    ) {
        let scripted =
            if let Outcome::Done { reply, .. } = &mut outcome { ScriptCalls::detach(reply) } else { None };
        if achieved.is_batched && matches!(outcome, Outcome::Done { .. }) {
            self.admission.record_batched();
        }
        if !self.audits.is_empty() {
            self.audits.completed(connection, request, &outcome);
        }
        let Some(found) = self.connections.get_mut(connection) else { return };
        if let Outcome::Done { reply: Reply::Error(error), .. } = &outcome {
            access::log_script_error(&self.shared.security, &*self.shared.host, found, error, now);
        }
        self.shared.trace.record_outcome(connection.0 >> INDEX_BITS, &outcome);
        if !self.shared.client_caches.is_empty() {
            self.shared.client_caches.completed(connection, request, &outcome, &achieved);
        }
        if scripted.is_some()
            && let Some(calls) = found.pipeline_mut().inner_calls(request)
        {
            calls.scripted = scripted;
        }
        let aborted = found.aborted_exec(request, &outcome);
        let outcome = found.arrived(request, outcome, &mut self.shared.scripts);
        found.complete(request, outcome, achieved, now);
        self.queues.flush_later(found);
        if let Some(exec) = aborted
            && let Some(mut found) = self.connections.take(connection)
        {
            self.rollbacks.abort(&mut found, request, *exec, &mut self.shared.tracking(&mut self.queues));
            self.connections.put_back(found);
        }
    }

    /// Writes every reply that is ready, with one call for each connection.
    pub fn flush(&mut self, core: &mut Core, now: Now) {
        if !self.rollbacks.is_empty() {
            self.finish_rollbacks(core, now);
        }
        self.follow_migration(core, now);
        if self.parking.lagging.next_deadline().is_some() {
            self.resume_bursts(core, now);
        }
        self.flush_invalidations(core, now);
        self.delayed_messages.release(&mut self.connections, &mut self.queues, now.mono);
        self.corks.release(&mut self.connections, &mut self.queues, now.mono);
        let count = self.queues.unflushed().len();
        for position in 0..count {
            let Some(mut connection) = self.connections.take_at(self.queues.unflushed()[position]) else {
                continue;
            };
            connection.leave(Queue::Flush);
            self.write(&mut connection, now);
            self.settle(connection, core, now);
        }
        self.queues.flushed(count);
        self.send_to_monitors(core, now);
        self.count_broadcasts();
        if self.shared.buffers.is_beyond_hard_limit() {
            self.close_slowest_readers(core, &mut [], now);
            self.close_silent_readers(core, now);
        }
        if self.shared.buffers.claims.next_deadline().is_some() {
            self.resume_large_requests(now);
        }
        self.shared.buffers.requests.synchronize();
        self.shared.buffers.replies.synchronize();
        let bytes = self.shared.buffers.reply_room(self.layout.count());
        if bytes != core.reply_room() {
            core.step(now, Input::ReplyRoom { bytes });
        }
    }

    fn write(&mut self, connection: &mut Connection, now: Now) {
        self.buffer_untracked_replies(connection, now);
        self.shared.statistics.count_errors_of(connection);
        let Some(transport) = self.connections.transport(connection.id()) else { return };
        if self.corks.holds(connection, now.mono)
            || self.shared.client_caches.awaits_redirect(connection.id())
        {
            return;
        }
        let n = connection.write(transport, now.mono);
        if connection.has_output() {
            self.shared.buffers.budgets.replies.note_drained(n);
        }
        self.shared.statistics.count_output(n);
        self.tallies.of(connection).output_bytes += n as u64;
        if !self.rdb_transfers.is_empty() {
            self.rdb_transfers.send_next_part(connection, &mut self.queues, now.mono);
        }
    }

    pub(super) fn write_now(&mut self, id: ConnectionId, core: &mut Core, now: Now) {
        if let Some(mut connection) = self.connections.take(id) {
            self.write(&mut connection, now);
            self.settle(connection, core, now);
        }
    }

    /// Buffers the replies that are ready, up to the first that affects the client's cache.
    fn buffer_untracked_replies(&mut self, connection: &mut Connection, now: Now) {
        while let Some((request, _)) = connection.pipeline().first()
            && !self.shared.client_caches.tracks(connection.id(), request)
            && self.buffer_reply(connection, now)
        {}
    }

    /// Moves the next reply into the connection's buffer. Returns false if it is not ready.
    fn buffer_reply(&mut self, connection: &mut Connection, now: Now) -> bool {
        match connection.buffer_reply() {
            Some(Popped::Answered(answered)) => self.record(connection, answered, now),
            Some(Popped::Local) => {}
            None => return false,
        }
        true
    }

    /// Buffers the reply to a read in a burst, and adds the read to a series.
    #[inline]
    pub(super) fn reply_in_burst(
        &mut self,
        connection: &mut Connection,
        words: Vec<Bytes>,
        BurstRead { meta, is_encoded }: BurstRead,
        DirectReadResult { reply, level, .. }: DirectReadResult,
        series: &mut Series,
        now: Now,
    ) {
        let class = if reply.is_error() { OutcomeClass::Error } else { OutcomeClass::Ok };
        let reply_bytes = connection.reply_in_burst(reply, is_encoded, meta.arrived, now.mono);
        let may_share =
            class == OutcomeClass::Ok && Series::may_share(&self.shared, reply_bytes, meta.arrived, now.mono);
        if may_share && series.extend(level) {
            return connection.drop_arguments(words);
        }
        let (begun, waited_for) = match &connection.pipeline().lagged {
            lagged if meta.arrived < lagged.end => (meta.arrived.max(lagged.start), WaitCause::Session),
            _ => (now.mono, WaitCause::Worker),
        };
        let first = Answered {
            row: meta.row,
            count: 1,
            words,
            database: connection.session().database,
            bytes: meta.bytes + reply_bytes,
            started: meta.arrived,
            begun,
            completed: now.mono,
            execution: Execution::default(),
            waited_for,
            class,
            level: Some(level),
            served_by: self.me,
            failure: None,
            inner: None,
        };
        if let Some(earlier) = series.restart(first) {
            self.record(connection, earlier, now);
        }
        if !may_share {
            self.end_series(connection, series, now);
        }
    }

    /// Records the reads of a burst that are not in the statistics yet.
    #[inline]
    pub(super) fn end_series(&mut self, connection: &mut Connection, series: &mut Series, now: Now) {
        if let Some(answered) = series.end() {
            let completed = Now { mono: answered.completed, ..now };
            self.record(connection, answered, completed);
        }
    }

    fn record(&mut self, connection: &mut Connection, answered: Answered, now: Now) {
        let Answered { row, count, ref words, started, begun, class, level, failure, .. } = answered;
        let is_wrapper = matches!(table()[row].family, Family::Wrapper);
        let inner = is_wrapper.then(|| resolve(inner_command(words)?).ok()).flatten();
        let counted = inner.map_or(row, row_number);
        let took = now.mono - started;
        let spent = answered.spent();
        let ending = match (class, failure) {
            (OutcomeClass::Ok, _) => Ending::Succeeded,
            (_, Some((_, ErrorKind::OutOfMemory))) => Ending::Rejected,
            _ => Ending::Failed,
        };
        // These are the node's own reads of stored scripts.
        if !matches!(table()[row].name, "function" | "script") {
            self.shared.statistics.count_timed_calls(counted, ending, spent.execution, count);
        }
        self.shared.statistics.record_if_slow(
            LoggedCommand::of(connection, &table()[row], words),
            spent,
            now.wall_ms,
        );
        self.shared.hot_keys.record(&answered, spent.execution, now.mono);
        let tally = self.tallies.of(connection);
        tally.spent(spent.execution, spent.waited * count, spent.cause);
        tally.count_several(table()[counted].name, class, took, count.into());
        if let Some((level, kind)) = failure {
            tally.failed(level, kind);
        }
        if let Some(level) = level {
            if !words.is_empty() {
                tally.served(level, took, count.into());
            }
            if is_wrapper || table()[row].takes_level() {
                tally.answered(level, count.into());
                self.shared.statistics.count_answers(level, count.into());
            }
            // Excludes queueing time, which reflects the offered load and not the command's cost.
            self.admission.record(row, level, answered.served_by, now.mono - begun);
        }
        if let Some((calls, reply)) = answered.inner {
            calls.record(
                connection,
                &reply,
                &*self.shared.host,
                &mut self.shared.statistics,
                &mut self.monitors,
            );
        }
    }

    /// Sends a published message, except to clients that have unsubscribed since the core routed
    /// it. They would take it for the reply to their next command.
    pub(super) fn push_to_subscribers(
        &mut self,
        mut to: Vec<ConnectionId>,
        message: &Reply,
        is_local: bool,
        core: &mut Core,
        now: Now,
    ) {
        if let Some(subscription) = subscription_of(message) {
            let is_of_other_node = !is_local && node_scope::is_notification(message);
            to.retain(|id| {
                let connection = self
                    .connections
                    .at(index_of(*id))
                    .filter(|it| !(is_of_other_node && node_scope::applies(it, core)));
                connection
                    .is_some_and(|connection| connection.session().subscriptions.contains(&subscription))
            });
        }
        self.push(&to, message, core, now);
    }

    /// Sends a message to clients, and disconnects those that read too slowly.
    fn push(&mut self, to: &[ConnectionId], message: &Reply, core: &mut Core, now: Now) {
        let mut broadcast = self.broadcasts.begin(message, to.len());
        for id in to {
            let Some(connection) = self.connections.get_mut(*id) else { continue };
            // The message may have been routed before a RESET.
            let has_left = connection.is_between_sessions() || connection.session().account.is_none();
            if has_left || connection.restrictions().is_some_and(|rights| !rights.may_receive(message)) {
                continue;
            }
            connection.deliver(message, broadcast.as_mut(), now.mono);
            let (load, before) = connection.recount();
            if connection.is_blocked() {
                self.delayed_messages.add(*id, now.mono);
            }
            self.queues.flush_later(connection);
            let unread_bytes = connection.ordinary_reply_bytes();
            self.account(load, before);
            if unread_bytes > MAX_SUBSCRIBER_UNREAD_BYTES {
                let why = format!(
                    "it reads Pub/Sub messages too slowly (more than {MAX_SUBSCRIBER_UNREAD_BYTES} bytes unread)"
                );
                self.disconnect(*id, core, now, &why);
                self.shared.count_slow_reader();
            } else if self.shared.buffers.are_replies_crowded()
                && let Some(mut connection) = self.connections.take(*id)
            {
                // One turn can deliver any number of messages, so memory must be freed before it
                // ends.
                self.write(&mut connection, now);
                self.settle(connection, core, now);
            }
        }
        drop(broadcast);
        self.count_broadcasts();
        if self.shared.buffers.replies.own_bytes > self.shared.buffers.hard_limit_bytes() {
            self.close_slowest_readers(core, &mut [], now);
        }
    }

    /// Brings the shared messages up to date in the node's reply account.
    pub(super) fn count_broadcasts(&mut self) {
        let (bytes, before_bytes) = self.broadcasts.recount();
        self.shared.buffers.replies.count(bytes, before_bytes);
    }

    /// Sends the lines that are due to all MONITOR clients.
    pub(super) fn send_to_monitors(&mut self, core: &mut Core, now: Now) {
        for line in self.monitors.take_lines(&mut self.outbox) {
            self.send_to_local_monitors(line, core, now);
        }
    }

    /// Sends a line to the MONITOR clients of this worker.
    pub(super) fn send_to_local_monitors(&mut self, line: String, core: &mut Core, now: Now) {
        self.push(&self.monitors.clients(&self.connections), &Reply::Status(line), core, now);
    }

    /// Buffers the replies that affect client-side caches, and sends all invalidations that are
    /// due.
    fn flush_invalidations(&mut self, core: &mut Core, now: Now) {
        if self.shared.client_caches.is_empty() {
            return;
        }
        self.shared.client_caches.follow_losses(core, now.mono);
        let dirty = self.queues.unflushed().iter().filter_map(|at| Some(self.connections.at(*at)?.id()));
        for id in self.shared.client_caches.with_replies(dirty) {
            self.buffer_tracked_replies(id, core, now);
        }
        let wanted =
            usize::try_from(self.shared.settings.number(MAX_KEYS_SETTING)).ok().filter(|most| *most > 0);
        self.shared.client_caches.shrink(wanted.map_or(MAX_TRACKED_KEYS, |most| most.min(MAX_TRACKED_KEYS)));
        for (id, invalidation) in self.shared.client_caches.take_due(core) {
            let redirect = self.shared.client_caches.mode(id).and_then(|mode| mode.redirect);
            self.invalidate(id, redirect.unwrap_or(id), keys_of(invalidation), core, now);
        }
    }

    /// Buffers all replies that are ready, each followed by its invalidations.
    fn buffer_tracked_replies(&mut self, id: ConnectionId, core: &mut Core, now: Now) {
        let Some(mut connection) = self.connections.take(id) else { return };
        let redirect =
            self.shared.client_caches.mode(id).and_then(|mode| mode.redirect).filter(|to| *to != id);
        let mut redirected = Vec::new();
        self.buffer_untracked_replies(&mut connection, now);
        while let Some((request, version)) = connection.pipeline().first() {
            match self.shared.client_caches.readiness(id, request, core, now.mono) {
                Readiness::Ready => {}
                Readiness::Waits => break,
                Readiness::Needs(commits) => {
                    for (group, up_to) in commits {
                        core.step(now, Input::AwaitChanges { group, up_to });
                    }
                    break;
                }
            }
            if !self.buffer_reply(&mut connection, now) {
                break;
            }
            for keys in self.shared.client_caches.replied(id, request, core).into_iter().map(keys_of) {
                match (redirect, version) {
                    (Some(_), _) => redirected.push(keys),
                    (None, Version::Resp3) => {
                        connection.deliver_now(&Reply::Push(vec![Reply::bulk("invalidate"), keys]), version);
                    }
                    (None, Version::Resp2) => {}
                }
            }
            self.queues.flush_later(&mut connection);
            self.buffer_untracked_replies(&mut connection, now);
        }
        self.connections.put_back(connection);
        let Some(to) = redirect else { return };
        if redirected.is_empty() {
            return;
        }
        for keys in redirected {
            self.invalidate(id, to, keys, core, now);
        }
        if self.core_of(to) == self.layout.me {
            self.write_now(to, core, now);
        } else {
            self.shared.client_caches.set_awaits_redirect(id, true);
            self.outbox.send(self.core_of(to), SiblingMessage::FlushRedirect { reader: id, to });
        }
    }

    /// Notifies a tracking client that its REDIRECT target has disconnected.
    pub(super) fn redirect_broken(
        &mut self,
        reader: ConnectionId,
        to: ConnectionId,
        core: &mut Core,
        now: Now,
    ) {
        if self.core_of(reader) != self.layout.me {
            return self.outbox.send(self.core_of(reader), SiblingMessage::RedirectBroken { reader, to });
        }
        self.shared.client_caches.set_broken(reader);
        let to = Reply::Int(tracking::client_id_of(self.me, to));
        if self.connections.get(reader).is_some_and(|reader| reader.session().version == Version::Resp3) {
            self.push(&[reader], &Reply::Push(vec![Reply::bulk("tracking-redir-broken"), to]), core, now);
        }
    }

    /// Sends one invalidation for `reader` to the connection `to`.
    pub(super) fn invalidate(
        &mut self,
        reader: ConnectionId,
        to: ConnectionId,
        keys: Reply,
        core: &mut Core,
        now: Now,
    ) {
        if self.core_of(to) != self.layout.me {
            return self.outbox.send(self.core_of(to), SiblingMessage::Invalidate { reader, to, keys });
        }
        let is_open = |target: &&Connection| target.lingering_since().is_none() && !target.is_closing();
        let Some(target) = self.connections.get(to).filter(is_open) else {
            return self.redirect_broken(reader, to, core, now);
        };
        let has_subscribed = !target.session().subscriptions.is_empty();
        let message = match target.session().version {
            Version::Resp3 => vec![Reply::bulk("invalidate"), keys],
            // A RESP2 client that has not subscribed could not distinguish the message from a
            // reply.
            _ if has_subscribed => vec![Reply::bulk("message"), Reply::bulk(CHANNEL), keys],
            _ => return,
        };
        self.push(&[to], &Reply::Push(message), core, now);
    }
}

/// The keys of an invalidation message.
fn keys_of(invalidation: Invalidation) -> Reply {
    match invalidation {
        Invalidation::Keys(keys) => Reply::Array(keys.into_iter().map(Reply::Bulk).collect()),
        Invalidation::Everything => Reply::NilArray,
    }
}
