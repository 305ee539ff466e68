//! Runs a connection's read of change streams; `crate::watch` finds the changes.
//!
//! The coordinator first checks that no stored key has the name of a stream. If one does, it runs
//! the original command instead. Later requests of the connection wait for the reply, and the
//! session joins the time of the changes.

use crate::Coordinator;
use crate::life_cycle::schedule::{Clock, Schedule};
use crate::life_cycle::{Reason, Record, RecordId, State, Task, Wakeup};
use crate::tasks::stop_waiting::clear_timeout;
use crate::watch::watcher::{Terms, Watcher};
use crate::watch::{Finished, WatchContext, WatchUsage};
use bytes::Bytes;
use instruments::impossible;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::limits::MAX_WATCH_SILENCE_MS;
use proto::request::command::{Command, InSession, Request};
use proto::request::level::{Ladder, Level};
use proto::request::outcome::{Achieved, Outcome};
use proto::request::session::NEW_SESSION;
use proto::time::Mono;
use proto::values::reply::Reply;
use proto::watch::{PullId, Pulled, WatchRequest};
use std::time::Duration;
use worker::network::Outbox;
use worker::outcomes::plain;

/// The shard of a stream's name may be one that the watch does not need, so it may lack a quorum.
const NAME_CHECK_LADDER: &[u8] = b"linearizable;500ms, eventual";

/// The progress of a read of changes.
#[derive(Debug)]
pub(crate) struct WatchTask {
    /// The command, until its names are checked.
    unchecked: Option<Box<WatchRequest>>,
    blocks: bool,
    /// The reply of a client that was unblocked during the check.
    unblocked: Option<Reply>,
}

impl Coordinator {
    /// Starts a `Command::Changes`.
    pub(crate) fn begin_watch(&mut self, id: RecordId, routing: &Routing) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let Command::Changes(watch) = record.take_command() else { return impossible() };
        let names = watch.stored.as_ref().map(|(names, _)| names.clone());
        let task = WatchTask { blocks: watch.blocks(), unchecked: Some(watch), unblocked: None };
        record.task = Some(Task::Watch(Box::new(task)));
        self.connections.entry(record.connection).or_default().blocked_by = Some(id);
        let Some(keys) = names else { return self.names_checked(id, plain(Reply::NilArray)) };
        let body = Request {
            ladder: Ladder::parse(NAME_CHECK_LADDER).expect("the ladder is valid"),
            session: InSession::Token(Bytes::from(NEW_SESSION)),
            touches: false,
            ..Request::new(Command::Watch { keys })
        };
        let mut check = Record::new(record.connection, record.request, body, self.clock);
        check.schedule = Schedule::new(MAX_WATCH_SILENCE_MS, true, self.clock);
        self.start_sub_request(id, check, routing);
    }

    /// Goes on with the outcome of the check.
    pub(crate) fn names_checked(&mut self, id: RecordId, outcome: Outcome) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let Some(Task::Watch(client)) = &mut record.task else { return impossible() };
        let Some(watch) = client.unchecked.take() else { return impossible() };
        let WatchRequest { streams, query, timeout_ms, rights, stored } = *watch;
        let now = self.clock.now;
        let blocks = client.blocks;
        let outcome = match (outcome, stored, streams) {
            _ if let Some(reply) = client.unblocked.take() => plain(reply),
            (failed @ Outcome::Failed(_), ..) => failed,
            (Outcome::Done { reply, .. }, Some((_, command)), _) if has_version(&reply) => {
                record.body.command = command;
                if !blocks {
                    clear_timeout(&mut record.body);
                }
                record.task = None;
                record.schedule = Schedule::of(&record.body, self.clock);
                let connection = self.connections.entry(record.connection).or_default();
                connection.blocked_by = None;
                connection.queue.push_front(id);
                self.wakeups.push_back(Wakeup::Queue(record.connection));
                return self.requests.set_state(id, State::Queued);
            }
            (.., Err(error)) => plain(error),
            (.., Ok(streams)) => {
                let session = record.session.hlc;
                let until = if blocks { timeout_ms.map(|ms| end_of_wait(now, ms)) } else { None };
                let clock = Timestamp::from_wall_ms(self.wall_ms + 1).max(session);
                let terms = Terms { query, rights, session, clock, blocks, began: now, until, end: None };
                self.watches.begin(record.connection, Watcher::new(streams, terms));
                return self.requests.set_state(id, State::Parked(Reason::Changes));
            }
        };
        self.finish_watch(id, outcome, Timestamp::ZERO);
    }

    /// Handles a leader's reply to a pull.
    pub fn pulled(&mut self, group: GroupId, id: PullId, pulled: Pulled) {
        if id.incarnation == self.incarnation {
            self.watches.receive(group, id.number, pulled);
        }
    }

    /// Whether there is any watcher, puller or probe.
    #[inline]
    pub fn has_watches(&self) -> bool {
        !self.watches.is_empty()
    }

    /// What the watches currently use.
    pub fn watch_usage(&self) -> WatchUsage {
        self.watches.usage()
    }

    /// Makes all possible progress. Returns whether a request has ended.
    pub fn advance_watches(&mut self, routing: &Routing, outbox: &mut Outbox) -> bool {
        let Coordinator { clock: Clock { now, .. }, wall_ms, incarnation, planted, .. } = *self;
        let mut ctx = WatchContext { now, wall_ms, incarnation, routing, outbox, planted };
        let finished = self.watches.advance(&mut ctx);
        let has_ended = !finished.is_empty();
        for Finished { connection, outcome, seen } in finished {
            if let Some(id) = self.connections.get(&connection).and_then(|it| it.blocked_by) {
                self.finish_watch(id, outcome, seen);
            }
        }
        has_ended
    }

    fn finish_watch(&mut self, id: RecordId, mut outcome: Outcome, seen: Timestamp) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        if let Outcome::Done { certificate, .. } = &mut outcome {
            certificate.served_by = self.me.node();
        }
        record.session.see(seen);
        if record.shares_session() {
            self.connections.entry(record.connection).or_default().session.see(seen);
        }
        let token = record.body.wants_token.then(|| self.key.seal(&record.session));
        self.reply(id, outcome, Achieved { level: Level::Sequential, token, ..Achieved::default() });
    }

    /// Ends a request with this reply, if it is a blocking read of changes.
    pub(super) fn unblock_watch(&mut self, id: RecordId, reply: Reply) {
        let Some(Record { task: Some(Task::Watch(client)), .. }) = self.requests.get_mut(id) else { return };
        match client.unchecked {
            _ if !client.blocks => {}
            Some(_) => client.unblocked = Some(reply),
            None => self.finish_watch(id, plain(reply), Timestamp::ZERO),
        }
    }
}

/// Long waits end at multiples of 100 ms, so that they share their last question to the leaders.
fn end_of_wait(now: Mono, timeout_ms: u64) -> Mono {
    let end = now + Duration::from_millis(timeout_ms);
    let step_ns = if timeout_ms >= 1_000 { 100_000_000 } else { 1 };
    end + Duration::from_nanos((step_ns - (end - Mono::default()).as_nanos() % step_ns) as u64)
}

/// Whether a key exists, by the reply of `Command::Watch`.
fn has_version(reply: &Reply) -> bool {
    let exists = |key: &Reply| matches!(key, Reply::Array(pair) if pair.first() != Some(&Reply::Nil));
    matches!(reply, Reply::Array(keys) if keys.iter().any(exists))
}
