//! Runs a connection's read of change streams; `crate::watch` finds the changes.
//!
//! The coordinator first checks that no stored key has the name of a stream. If one does, it runs
//! the original command instead. Later requests of the connection wait for the reply, and the
//! session joins the time of the changes.

use crate::connections::QueuedRequest;
use crate::waiting::RequestPart;
use crate::watch::watcher::{Terms, Watcher};
use crate::watch::{Finished, WatchContext, WatchUsage, Watches};
use crate::{ClientReply, Coordinator};
use bytes::Bytes;
use instruments::impossible;
use metadata::routing::Routing;
use proto::command::{Command, InSession, Request};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::level::{Ladder, Level};
use proto::limits::MAX_WATCH_SILENCE_MS;
use proto::outcome::{Achieved, Outcome};
use proto::reply::Reply;
use proto::session::{NEW_SESSION, Session};
use proto::time::Mono;
use proto::watch::{PullId, Pulled, WatchRequest};
use std::collections::BTreeMap;
use std::time::Duration;
use worker::deadline::Deadline;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::outbox::Outbox;
use worker::outcomes::plain;

/// The shard of a stream's name may be one that the watch does not need, so it may lack a quorum.
const NAME_CHECK_LADDER: &[u8] = b"linearizable;500ms, eventual";

/// A request in progress.
#[derive(Debug)]
struct WatchingClient {
    request: RequestId,
    /// The request without its command.
    body: Request,
    session: Session,
    /// The command, until its names are checked.
    unchecked: Option<Box<WatchRequest>>,
    blocks: bool,
    /// The reply of a client that was unblocked during the check.
    unblocked: Option<Reply>,
}

/// The clients of this worker that read change streams.
#[derive(Debug, Default)]
pub struct Watching {
    clients: BTreeMap<ConnectionId, WatchingClient>,
    /// The replies to checks of names.
    checked: Vec<ClientReply>,
    watches: Watches,
    /// Whether there is any client, feed or probe.
    pub is_active: bool,
}

impl Watching {
    /// The number of clients that wait for a change.
    pub fn count(&self) -> usize {
        self.watches.blocked()
    }

    pub fn usage(&self) -> WatchUsage {
        self.watches.usage()
    }

    #[inline]
    pub(super) fn has(&self, connection: ConnectionId) -> bool {
        self.is_active && self.clients.contains_key(&connection)
    }

    /// Takes the reply to the check of a client's names.
    pub(super) fn names_checked(&mut self, answer: ClientReply) {
        self.checked.push(answer);
    }

    /// Whether a reply is that to the check of a client's names.
    #[inline]
    pub(super) fn awaits(&self, answer: &ClientReply) -> bool {
        self.is_active
            && self.clients.get(&answer.connection).is_some_and(|client| client.request == answer.request)
    }

    pub(super) fn close(&mut self, connection: ConnectionId) {
        self.clients.remove(&connection);
        self.watches.cancel(connection);
    }
}

impl Coordinator {
    /// Starts a `Command::Changes`. All earlier requests of the connection have completed.
    pub(super) fn begin_watch(
        &mut self,
        (connection, request): (ConnectionId, RequestId),
        mut body: Request,
        session: Session,
        now: Mono,
        routing: &Routing,
    ) {
        let Command::Changes(watch) = std::mem::replace(&mut body.command, Command::SessionToken) else {
            return impossible();
        };
        let names = watch.stored.as_ref().map(|(names, _)| names.clone());
        let blocks = watch.blocks();
        let client =
            WatchingClient { request, body, session, unchecked: Some(watch), blocks, unblocked: None };
        self.watching.clients.insert(connection, client);
        self.watching.is_active = true;
        let Some(keys) = names else {
            return self.watching.names_checked(ClientReply::at_once(
                connection,
                request,
                plain(Reply::NilArray),
            ));
        };
        let body = Request {
            ladder: Ladder::parse(NAME_CHECK_LADDER).expect("the ladder is valid"),
            session: InSession::Token(Bytes::from(NEW_SESSION)),
            touches: false,
            ..Request::new(Command::Watch { keys })
        };
        let until = now + Duration::from_millis(MAX_WATCH_SILENCE_MS);
        let until = Deadline::of_request(body.deadline_ms.is_none(), until, self.excused);
        self.start_part(
            RequestPart {
                connection,
                request,
                body,
                session: Session::default(),
                until,
                wait: Default::default(),
            },
            now,
            routing,
        );
    }

    /// Handles a leader's reply to a pull.
    pub fn pulled(&mut self, group: GroupId, id: PullId, pulled: Pulled) {
        if id.incarnation == self.incarnation {
            self.watching.watches.receive(group, id.number, pulled);
        }
    }

    /// Makes all possible progress. Returns whether a request has started or ended.
    pub fn advance_watches(&mut self, now: Mono, routing: &Routing, outbox: &mut Outbox) -> bool {
        let checked = std::mem::take(&mut self.watching.checked);
        let has_started = !checked.is_empty();
        checked.into_iter().for_each(|answer| self.start_checked(answer, now, routing));
        let mut ctx = WatchContext {
            now,
            wall_ms: self.now.wall_ms,
            incarnation: self.incarnation,
            routing,
            outbox,
            planted: self.planted,
        };
        let finished = self.watching.watches.advance(&mut ctx);
        let has_ended = !finished.is_empty();
        finished.into_iter().for_each(|finished| self.finish_watch(finished));
        self.watching.is_active = !self.watching.clients.is_empty() || !self.watching.watches.is_empty();
        has_started || has_ended
    }

    fn start_checked(
        &mut self,
        ClientReply { connection, outcome, .. }: ClientReply,
        now: Mono,
        routing: &Routing,
    ) {
        let Some(client) = self.watching.clients.get_mut(&connection) else { return };
        let Some(watch) = client.unchecked.take() else { return };
        let WatchRequest { streams, query, timeout_ms, rights, stored } = *watch;
        let outcome = match (outcome, stored, streams) {
            _ if let Some(reply) = client.unblocked.take() => plain(reply),
            (failed @ Outcome::Failed(_), ..) => failed,
            (Outcome::Done { reply, .. }, Some((_, command)), _) if has_version(&reply) => {
                return self.run_on_stored_keys(connection, command, now, routing);
            }
            (.., Err(error)) => plain(error),
            (.., Ok(streams)) => {
                let (session, blocks) = (client.session.hlc, client.blocks);
                let until = timeout_ms.filter(|_| blocks).map(|ms| end_of_wait(now, ms));
                let clock = Timestamp::from_wall_ms(self.now.wall_ms + 1).max(session);
                let terms = Terms { query, rights, session, clock, blocks, began: now, until, end: None };
                return self.watching.watches.begin(connection, Watcher::new(streams, terms));
            }
        };
        self.finish_watch(Finished { connection, outcome, seen: Timestamp::ZERO });
    }

    fn run_on_stored_keys(
        &mut self,
        connection: ConnectionId,
        mut command: Command,
        now: Mono,
        routing: &Routing,
    ) {
        let Some(WatchingClient { request, body, blocks, .. }) = self.watching.clients.remove(&connection)
        else {
            return impossible();
        };
        command.revise(routing.protocol());
        let timeout = Duration::from_millis(body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS));
        let mut body = Request { command, ..body };
        if !blocks {
            super::stop_waiting::clear_timeout(&mut body);
        }
        let queued =
            QueuedRequest { request, body, arrived: now, excused: self.excused, timeout, retry: None };
        self.connections.entry(connection).or_default().waiting.push_front(queued);
        self.queuing.insert(connection, ());
        self.advance(connection, now, routing);
    }

    fn finish_watch(&mut self, Finished { connection, mut outcome, seen }: Finished) {
        let Some(WatchingClient { request, body, mut session, .. }) =
            self.watching.clients.remove(&connection)
        else {
            return;
        };
        if let Outcome::Done { certificate, .. } = &mut outcome {
            certificate.served_by = self.me.node();
        }
        session.see(seen);
        if body.session == InSession::Connection {
            self.connections.entry(connection).or_default().session.see(seen);
        }
        let token = body.wants_token.then(|| self.key.seal(&session));
        let achieved = Achieved { level: Level::Sequential, token, ..Achieved::default() };
        self.answers.push(ClientReply { connection, request, outcome, achieved });
    }

    /// Ends a connection's blocking read of changes with this reply.
    pub(super) fn unblock_watch(&mut self, connection: ConnectionId, reply: Reply) {
        match self.watching.clients.get_mut(&connection).filter(|client| client.blocks) {
            Some(client) if client.unchecked.is_some() => client.unblocked = Some(reply),
            Some(_) => {
                self.watching.watches.cancel(connection);
                self.finish_watch(Finished { connection, outcome: plain(reply), seen: Timestamp::ZERO });
            }
            None => {}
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

#[cfg(debug_assertions)]
impl Watching {
    pub(super) fn check_invariants(&self) {
        let is_idle = self.clients.is_empty() && self.watches.is_empty();
        assert!(self.is_active || is_idle, "no flush will advance the watches");
        let started = self.clients.values().filter(|client| client.unchecked.is_none()).count();
        assert_eq!(self.watches.check_invariants(), started, "the watchers are not those of the clients");
    }
}
