//! Blocking commands: BLPOP, BLMOVE, BZPOPMIN, XREAD BLOCK and related commands.
//!
//! The client's node tracks the wait; nothing is logged. Leaders only keep a list of clients to
//! wake (`group::waiting_pops`), and clients register again after a failover. A woken client pops
//! with an ordinary strong write, or reads. If another client was faster, it keeps its position in
//! the queue.
//!
//! A client that blocks on several shards has one pop in flight at a time, because a second popped
//! element would be lost. A shard that loses quorum during a pop therefore stalls the client. XREAD
//! and XREADGROUP instead read all their streams in every attempt (`stream_reads`).
//!
//! Invariant: a client receives at most one element. If its connection closes while a pop is in
//! flight, the element is lost with the reply, as in Redis.

use crate::connections::QueuedRequest;
use crate::waiting::RequestPart;
use crate::{ClientReply, Coordinator, stop_waiting, stream_reads};
use bytes::Bytes;
use instruments::{Planted, impossible};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::blocking::{Blocking, WaitingStep, awaited};
use proto::command::{Command, Request};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId, RequestId, Term};
use proto::ops::{Read, Step, StreamCursor, StreamRead, Write, keys_of_read};
use proto::outcome::{Achieved, Outcome};
use proto::peer::Message;
use proto::reply::Reply;
use proto::session::Session;
use proto::slots::slot_of;
use proto::stream_id::StreamId;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use worker::deadline::Deadline;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::outbox::Outbox;
use worker::outcomes::{no_quorum, plain};
use worker::resend_timer::ResendTimer;

/// A blocked client.
#[derive(Debug)]
struct BlockedClient {
    connection: ConnectionId,
    request: RequestId,
    /// The request without its command.
    body: Request,
    /// The session at the start of the request.
    session: Session,
    tries: Vec<BlockingOperation>,
    /// The reply on timeout. It carries the certificate of the last attempt.
    nothing: Outcome,
    /// The level and the session token of that attempt.
    achieved: Achieved,
    /// The operations to try next.
    to_try: VecDeque<usize>,
    trying: Option<Attempt>,
    since_ms: u64,
    until: Option<Mono>,
    /// Whether the client may block: its timeout is not zero and `Input::StopWaiting` has not
    /// arrived.
    may_wait: bool,
    /// The time of `Input::StopWaiting`, until the key versions have been compared with it.
    stopped: Option<Timestamp>,
    /// The leaders that have confirmed the registration, by group.
    registered: SmallMap<GroupId, (Term, NodeId)>,
    /// Whether the leaders of all its groups have had it in their queues. It then has its position,
    /// and keeps it when it registers again.
    is_queued: bool,
    /// Every leader that was sent a registration.
    sent: BTreeSet<(GroupId, NodeId)>,
}

/// One operation of a blocked client.
#[derive(Debug)]
struct BlockingOperation {
    step: Step,
    /// The shards on which it blocks.
    groups: BTreeSet<GroupId>,
}

/// The request in flight for a blocked client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Attempt {
    /// One of its operations.
    Operation,
    /// A read of the last IDs of this operation's streams, to resolve `$`.
    Ends(usize),
    /// The check that all streams of this operation have its consumer group.
    Groups(usize),
    /// A read of the key versions of all operations in `to_try`, for a client that stopped waiting
    /// at this time (`stop_waiting`).
    Versions(Timestamp),
}

/// All blocked clients of this node.
#[derive(Debug, Default)]
pub struct BlockedClients {
    clients: BTreeMap<u64, BlockedClient>,
    by_connection: BTreeMap<ConnectionId, u64>,
    deadlines: BTreeSet<(Mono, u64)>,
    /// Unconfirmed registrations, with the time of the next send.
    unconfirmed: BTreeMap<(GroupId, u64), ResendTimer>,
    /// Replies to completed attempts.
    tried: Vec<ClientReply>,
    /// Registrations to cancel, with the leader that holds each.
    over: Vec<(GroupId, NodeId, u64)>,
    /// Connections whose next command was unblocked before it started, with the time.
    stopped: BTreeMap<ConnectionId, Timestamp>,
    /// Leaders that wait for a registration without keys: new ones (`group::registration_round`),
    /// and those that still hold registrations from an earlier incarnation of this node.
    asking: BTreeSet<(GroupId, NodeId)>,
    /// Whether the leader of some group may have changed.
    leaders_moved: bool,
    next: u64,
}

impl BlockedClients {
    /// The earliest timeout of a blocked client.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.deadlines.first().map(|(until, _)| *until)
    }

    /// The number of blocked clients, without those that a later client could still overtake.
    pub fn count(&self) -> usize {
        self.clients.values().filter(|client| client.is_queued).count()
    }

    /// Records that the leader of some group may have changed.
    pub(crate) fn leaders_moved(&mut self) {
        self.leaders_moved = !self.clients.is_empty();
    }

    /// Whether this connection is blocked. Its later requests do not start.
    pub(super) fn has(&self, connection: ConnectionId) -> bool {
        self.by_connection.contains_key(&connection)
    }

    /// The ID of the client that is blocked by this request.
    pub(super) fn of(&self, connection: ConnectionId, request: RequestId) -> Option<u64> {
        let id = *self.by_connection.get(&connection)?;
        self.clients.get(&id).filter(|client| client.request == request).map(|_| id)
    }

    /// Forbids further blocking on this connection. Returns the request if it could block until
    /// now.
    pub(super) fn stop(&mut self, connection: ConnectionId, at: Timestamp) -> Option<RequestId> {
        let client = self.clients.get_mut(self.by_connection.get(&connection)?)?;
        std::mem::take(&mut client.may_wait).then(|| {
            client.stopped = Some(at);
            client.request
        })
    }

    /// Like `stop`, for a command that has not started.
    pub(super) fn stop_next(&mut self, connection: ConnectionId, at: Timestamp) {
        self.stopped.insert(connection, at);
    }

    /// Whether an operation of this connection's client is in flight.
    pub(super) fn is_trying(&self, connection: ConnectionId) -> bool {
        let client = self.by_connection.get(&connection).and_then(|id| self.clients.get(id));
        client.is_some_and(|client| client.trying == Some(Attempt::Operation))
    }

    fn end(&mut self, id: u64) -> Option<BlockedClient> {
        let client = self.clients.remove(&id)?;
        self.by_connection.remove(&client.connection);
        if let Some(until) = client.until {
            self.deadlines.remove(&(until, id));
        }
        for group in client.groups() {
            self.unconfirmed.remove(&(group, id));
        }
        self.over.extend(client.sent.iter().map(|(group, leader)| (*group, *leader, id)));
        Some(client)
    }
}

impl Coordinator {
    /// Starts a blocking command. All earlier requests of the connection have completed.
    pub(super) fn begin_blocking(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        (body, blocking): (Request, Blocking),
        session: Session,
        now: Mono,
        routing: &Routing,
    ) {
        let blocked = &mut self.blocked;
        let id = blocked.next;
        blocked.next += 1;
        let until = blocking.timeout_ms.map(|ms| now + Duration::from_millis(ms));
        let queues_first = blocking.takes_lock() && until != Some(now);
        blocked.deadlines.extend(until.map(|until| (until, id)));
        blocked.by_connection.insert(connection, id);
        let nothing = plain(Reply::NilArray);
        let since_ms = self.now.wall_ms.saturating_sub(blocking.waited_ms);
        let steps: Vec<Step> = match blocking.tries.first() {
            Some((_, Step::Read(Read::Stream(_)) | Step::Write(Write::Stream(_)))) => {
                blocking.into_one().into_iter().collect()
            }
            _ => blocking.tries.into_iter().map(|(_, step)| step).collect(),
        };
        let groups = |step: &Step| awaited(step).iter().map(|(key, _)| group_of(key, routing)).collect();
        let tries: Vec<BlockingOperation> =
            steps.into_iter().map(|step| BlockingOperation { groups: groups(&step), step }).collect();
        let client = BlockedClient {
            connection,
            request,
            body,
            session,
            to_try: (0..tries.len()).filter(|_| !queues_first).collect(),
            tries,
            nothing,
            achieved: Achieved::default(),
            trying: None,
            since_ms,
            until,
            may_wait: until != Some(now),
            stopped: blocked.stopped.remove(&connection),
            registered: SmallMap::new(),
            is_queued: false,
            sent: BTreeSet::new(),
        };
        blocked.clients.insert(id, client);
        self.try_next(id, now, routing);
    }

    /// Tries the next operation, or waits if there is none to try.
    fn try_next(&mut self, id: u64, now: Mono, routing: &Routing) {
        let Some(client) = self.blocked.clients.get_mut(&id) else { return impossible() };
        if client.trying.is_some() && !self.planted.is(Planted::TwoPopsAtOnce) {
            return;
        }
        if let Some(stopped) = client.stopped.take_if(|_| !client.to_try.is_empty()) {
            let keys = client.to_try.iter().flat_map(|at| awaited(&client.tries[*at].step));
            let command = Command::Watch { keys: keys.map(|(key, _)| key).collect() };
            return self.start_try(id, Attempt::Versions(stopped), command, now, routing);
        }
        let Some(at) = client.to_try.pop_front() else {
            let unconfirmed = client
                .groups()
                .filter(|group| !client.registered.contains_key(group))
                .map(|group| ((group, id), ResendTimer::default()));
            self.blocked.unconfirmed.extend(unconfirmed.collect::<Vec<_>>());
            return;
        };
        let BlockingOperation { step, groups } = &client.tries[at];
        let (trying, command) = if let Some(ends) = ends_wanted(step) {
            (Attempt::Ends(at), command_of(ends))
        } else if groups.len() > 1
            && let Some(check) = stream_reads::group_check(step)
        {
            (Attempt::Groups(at), Command::Across(Box::new(check)))
        } else {
            (Attempt::Operation, command_of(step.clone()))
        };
        self.start_try(id, trying, command, now, routing);
    }

    fn start_try(&mut self, id: u64, trying: Attempt, command: Command, now: Mono, routing: &Routing) {
        let Some(client) = self.blocked.clients.get_mut(&id) else { return impossible() };
        client.trying = Some(trying);
        let body = Request { command, ..client.body.clone() };
        let (connection, request) = (client.connection, client.request);
        let until = now + Duration::from_millis(body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS));
        let until = Deadline::of_request(body.deadline_ms.is_none(), until, self.excused);
        let session = client.session.clone();
        self.start_part(
            RequestPart { connection, request, body, session, until, wait: Default::default() },
            now,
            routing,
        );
    }

    /// Starts an attempt again that was returned. That of a client which has stopped waiting since
    /// could take a later element, so it finds nothing.
    pub(super) fn repeat_attempt(
        &mut self,
        connection: ConnectionId,
        queued: QueuedRequest,
        now: Mono,
        routing: &Routing,
    ) {
        let until = queued.deadline(Default::default());
        let QueuedRequest { request, body, .. } = queued;
        let client = self.blocked.of(connection, request).and_then(|id| self.blocked.clients.get(&id));
        let Some(client) = client else { return impossible() };
        let session = client.session.clone();
        let outcome = match client.stopped {
            Some(_) => plain(Reply::NilArray),
            None if now >= until.due(self.excused) => Outcome::Failed(no_quorum()),
            None => {
                return self.start_part(
                    RequestPart { connection, request, body, session, until, wait: Default::default() },
                    now,
                    routing,
                );
            }
        };
        self.answered(ClientReply::at_once(connection, request, outcome));
    }

    /// Queues a reply for the client, unless it belongs to a blocking attempt that may be retried.
    pub(super) fn answered(&mut self, answer: ClientReply) {
        match self.blocked.of(answer.connection, answer.request) {
            Some(_) => self.blocked.tried.push(answer),
            None if self.watching.awaits(&answer) => self.watching.names_checked(answer),
            None => self.answers.push(answer),
        }
    }

    /// Processes the completed attempts of blocked clients. Returns whether there were any.
    pub fn resume_blocked(&mut self, now: Mono, routing: &Routing) -> bool {
        let tried = std::mem::take(&mut self.blocked.tried);
        let any = !tried.is_empty();
        for mut answer in tried {
            let Some(id) = self.blocked.of(answer.connection, answer.request) else { continue };
            let Some(client) = self.blocked.clients.get_mut(&id) else { continue };
            match (client.trying.take(), &mut answer.outcome) {
                (Some(Attempt::Ends(at)), Outcome::Done { reply: Reply::Array(ends), .. }) => {
                    begin_at(&mut client.tries[at].step, ends);
                    client.to_try.push_front(at);
                    self.try_next(id, now, routing);
                    continue;
                }
                (Some(Attempt::Versions(stopped)), Outcome::Done { reply, .. }) => {
                    let found = std::mem::replace(reply, Reply::Nil);
                    let versions = if let Reply::Array(versions) = found { versions } else { Vec::new() };
                    let (mut rest, tries) = (&versions[..], &client.tries);
                    client.to_try.retain(|at| {
                        let own = rest.split_off(..awaited(&tries[*at].step).len()).unwrap_or_default();
                        stop_waiting::predates(&tries[*at].step, own, stopped, client.session.hlc)
                    });
                }
                (Some(Attempt::Groups(at)), Outcome::Done { reply, .. }) if !reply.is_error() => {
                    // This attempt also sees the entries that woke the client in the meantime.
                    client.to_try.clear();
                    let command = command_of(client.tries[at].step.clone());
                    self.start_try(id, Attempt::Operation, command, now, routing);
                    continue;
                }
                (Some(Attempt::Groups(_)), Outcome::Done { reply, .. }) => {
                    stream_reads::as_group_read_error(reply)
                }
                _ => {}
            }
            let found_nothing =
                matches!(&answer.outcome, Outcome::Done { reply: Reply::Nil | Reply::NilArray, .. });
            let is_late = client.until.is_some_and(|until| now >= until);
            if found_nothing
                && let (Outcome::Done { certificate, .. }, Outcome::Done { certificate: last, .. }) =
                    (&answer.outcome, &mut client.nothing)
            {
                *last = *certificate;
                client.achieved = Achieved { commits: Vec::new(), ..answer.achieved.clone() };
            }
            if found_nothing && (!is_late || !client.to_try.is_empty()) {
                // Register again with the leaders that woke the client.
                client.registered.clear();
                self.try_next(id, now, routing);
                continue;
            }
            if found_nothing {
                answer.outcome = client.nothing.clone();
            }
            self.blocked.end(id);
            self.answers.push(answer);
        }
        any
    }

    /// Times out the blocked clients whose deadline has passed.
    pub(super) fn time_out_blocked(&mut self, now: Mono) {
        while let Some((until, id)) =
            self.blocked.deadlines.first().copied().filter(|(until, _)| now >= *until)
        {
            self.blocked.deadlines.remove(&(until, id));
            // If an attempt is in flight, its result determines the reply.
            if self.blocked.clients.get(&id).is_some_and(|client| client.trying.is_none())
                && let Some(client) = self.blocked.end(id)
            {
                let BlockedClient { connection, request, nothing: outcome, achieved, .. } = client;
                self.answers.push(ClientReply { connection, request, outcome, achieved });
            }
        }
    }

    /// Fails the waiting clients that have chosen a strong level, so that they can try another
    /// node. No leader will wake them here.
    pub fn fail_blocked(&mut self) {
        let is_hopeless = |client: &BlockedClient| {
            let is_strong = client.body.ladder.steps().iter().all(|step| !step.level.is_weak());
            client.trying.is_none() && client.body.level_chosen && is_strong
        };
        let hopeless = self.blocked.clients.iter().filter(|(_, client)| is_hopeless(client));
        for id in hopeless.map(|(id, _)| *id).collect::<Vec<_>>() {
            let Some(BlockedClient { connection, request, .. }) = self.blocked.end(id) else { continue };
            self.answers.push(ClientReply::at_once(connection, request, Outcome::Failed(no_quorum())));
        }
    }

    /// Implements CLIENT UNBLOCK.
    pub fn unblock(&mut self, connection: ConnectionId, with_error: bool, now: Mono) {
        let error = || Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
        self.unblock_watch(connection, if with_error { error() } else { Reply::NilArray });
        let Some(id) = self.blocked.by_connection.get(&connection).copied() else { return };
        let Some(client) = self.blocked.clients.get_mut(&id) else { return impossible() };
        if with_error {
            client.nothing = plain(error());
        }
        client.to_try.clear();
        self.expire_blocked(connection, now);
    }

    /// Expires a client's timeout now. It still gets its first attempt at each key.
    pub(super) fn expire_blocked(&mut self, connection: ConnectionId, now: Mono) {
        let Some(id) = self.blocked.by_connection.get(&connection).copied() else { return };
        let Some(client) = self.blocked.clients.get_mut(&id) else { return impossible() };
        if !client.sent.is_empty() {
            client.to_try.clear();
        }
        if let Some(until) = client.until.replace(now) {
            self.blocked.deadlines.remove(&(until, id));
        }
        self.blocked.deadlines.insert((now, id));
        self.time_out_blocked(now);
    }

    /// Removes the blocked client of a closed connection.
    pub(super) fn close_blocked(&mut self, connection: ConnectionId) {
        self.blocked.stopped.remove(&connection);
        if let Some(id) = self.blocked.by_connection.get(&connection).copied() {
            self.blocked.end(id);
        }
    }

    /// Handles a leader's confirmation of a registration, or its wake-up.
    pub fn waiting_step(
        &mut self,
        from: NodeId,
        group: GroupId,
        step: &WaitingStep,
        now: Mono,
        routing: &Routing,
    ) {
        match *step {
            WaitingStep::Noted { incarnation, wait } if incarnation == self.incarnation => {
                let registered = routing.group_leader(group).filter(|(_, leader)| *leader == from);
                if let (Some(client), Some(registered)) = (self.blocked.clients.get_mut(&wait), registered) {
                    client.registered.insert(group, registered);
                    let is_complete = client.groups().all(|group| client.registered.contains_key(&group));
                    client.is_queued |= is_complete;
                    self.blocked.unconfirmed.remove(&(group, wait));
                }
            }
            WaitingStep::Ready { incarnation, wait } if incarnation == self.incarnation => {
                let Some(client) = self.blocked.clients.get_mut(&wait) else {
                    return self.blocked.over.push((group, from, wait));
                };
                if client.until.is_some_and(|until| now >= until) {
                    return; // the client may be gone, and must not start another pop
                }
                let there = (0..client.tries.len()).filter(|at| client.tries[*at].groups.contains(&group));
                let new: Vec<usize> = there.filter(|at| !client.to_try.contains(at)).collect();
                client.to_try.extend(new);
                self.try_next(wait, now, routing);
            }
            WaitingStep::Ready { .. } => drop(self.blocked.asking.insert((group, from))),
            _ => {}
        }
    }

    /// Sends pending registrations and cancellations to the leaders.
    pub(super) fn send_registrations(&mut self, now: Mono, routing: &Routing, outbox: &mut Outbox) {
        let (incarnation, blocked) = (self.incarnation, &mut self.blocked);
        for (group, _) in &blocked.asking {
            // These may have been lost, or sent to the previous leader.
            let of_group = blocked.unconfirmed.range_mut((*group, 0)..=(*group, u64::MAX));
            of_group.for_each(|(_, timer)| *timer = ResendTimer::default());
        }
        if std::mem::take(&mut blocked.leaders_moved) {
            for (id, client) in &mut blocked.clients {
                client.registered.retain(|group, registered| {
                    let has_moved = routing.group_leader(*group) != Some(*registered);
                    if has_moved {
                        blocked.unconfirmed.insert((*group, *id), ResendTimer::default());
                    }
                    !has_moved
                });
            }
        }
        for ((group, wait), timer) in blocked.unconfirmed.iter_mut().filter(|(_, timer)| timer.is_due(now)) {
            let Some(client) = blocked.clients.get_mut(wait) else { continue };
            let Some((_, leader)) = routing.group_leader(*group) else { continue };
            timer.start(now, outbox.round_trips().request_timeout(leader));
            client.sent.insert((*group, leader));
            let step = client.wanted(*group, *wait, incarnation, routing);
            outbox.send(leader, Message::Waiting { group: *group, step });
        }
        // A wait without keys tells a leader that it has all clients of this coordinator. Like any
        // registration, it also drops those of earlier incarnations.
        while let Some((group, leader)) = blocked.asking.pop_first() {
            let wait = blocked.next;
            blocked.next += 1;
            let step = WaitingStep::Wanted { incarnation, wait, since_ms: 0, keys: Vec::new() };
            outbox.send(leader, Message::Waiting { group, step });
            blocked.over.push((group, leader, wait));
        }
        for (group, leader, wait) in blocked.over.drain(..) {
            let step = WaitingStep::Over { incarnation, wait };
            outbox.send(leader, Message::Waiting { group, step });
        }
    }
}

impl BlockedClient {
    /// The shards on which the client blocks. May contain duplicates.
    fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.tries.iter().flat_map(|one| &one.groups).copied()
    }

    fn wanted(&self, group: GroupId, wait: u64, incarnation: Incarnation, routing: &Routing) -> WaitingStep {
        let tries = self.tries.iter().filter(|one| one.groups.contains(&group));
        let keys =
            tries.flat_map(|one| awaited(&one.step)).filter(|(key, _)| group_of(key, routing) == group);
        WaitingStep::Wanted { incarnation, wait, since_ms: self.since_ms, keys: keys.collect() }
    }
}

fn group_of(key: &Bytes, routing: &Routing) -> GroupId {
    routing.shard_of(slot_of(key)).group()
}

/// The command that executes an operation, whichever slots its keys are in.
fn command_of(step: Step) -> Command {
    let keys = match &step {
        Step::Read(read) => keys_of_read(read).unwrap_or_default(),
        Step::Write(write) => write.scope().keys(),
        Step::Publish(_) => Vec::new(),
    };
    Command::of_keys(keys.into_iter().cloned().collect(), step)
}

/// The read of the streams' last IDs that an XREAD with `$` needs first.
fn ends_wanted(step: &Step) -> Option<Step> {
    match step {
        Step::Read(Read::Stream(StreamRead::Read { keys, after, .. }))
            if after.contains(&StreamCursor::End) =>
        {
            Some(Step::Read(Read::Stream(StreamRead::LastIds { keys: keys.clone() })))
        }
        _ => None,
    }
}

fn begin_at(step: &mut Step, ends: &[Reply]) {
    let Step::Read(Read::Stream(StreamRead::Read { after, .. })) = step else { return };
    for (place, end) in after.iter_mut().zip(ends).filter(|(place, _)| **place == StreamCursor::End) {
        let id = if let Reply::Bulk(text) = end { StreamId::parse(text, 0) } else { None };
        *place = StreamCursor::After(id.unwrap_or_default());
    }
}

#[cfg(debug_assertions)]
impl Coordinator {
    /// Each blocked client has an attempt in flight, or the leaders of all its shards will wake it.
    pub(super) fn check_blocked(&self) {
        let blocked = &self.blocked;
        assert_eq!(blocked.by_connection.len(), blocked.clients.len(), "a connection stays blocked");
        let mut deadlines = 0;
        for (id, client) in &blocked.clients {
            let BlockedClient { connection, request, .. } = *client;
            assert!(blocked.by_connection.get(&connection) == Some(id), "a blocked client has no connection");
            let has_deadline = client.until.is_some_and(|until| blocked.deadlines.contains(&(until, *id)));
            deadlines += usize::from(has_deadline);
            if client.trying.is_some() {
                let has_reply = blocked.tried.iter().any(|reply| reply.connection == connection);
                assert!(has_reply || self.has_sub_request(connection, request), "an attempt was lost");
                continue;
            }
            assert!(has_deadline || client.until.is_none(), "a blocked client has lost its timeout");
            assert!(client.to_try.is_empty(), "a woken client does not try its keys");
            for group in client.groups() {
                assert!(
                    client.registered.contains_key(&group) || blocked.unconfirmed.contains_key(&(group, *id)),
                    "the leader of group {group} will not wake a blocked client"
                );
            }
        }
        assert_eq!(blocked.deadlines.len(), deadlines, "a timeout has outlived its blocked client");
        for (_, id) in blocked.unconfirmed.keys() {
            assert!(blocked.clients.contains_key(id), "a registration has outlived its blocked client");
        }
    }
}
