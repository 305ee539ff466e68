//! Commands that wait for an element: BLPOP, BLMOVE, BZPOPMIN, XREAD BLOCK and their kin.
//!
//! The node of the client remembers that it waits. Nothing of it is in the log. Leaders only know
//! whom to wake (`group::waiting_pops`), and a new leader is told anew. Whoever is woken pops by an
//! ordinary strong write, or reads. If another was faster, the client goes on waiting at its old
//! place.
//!
//! A client that waits in several shards pops at one at a time, until that has answered. A second
//! element would be nobody's. So a shard that has lost its majority at that moment holds the client
//! up. XREAD and XREADGROUP read all their streams in every try instead (`stream_reads`).
//!
//! Invariant: a client gets one element or none. If its connection ends while a pop is under way,
//! the element is lost with the answer, as in Redis.

use crate::coordinator::waiting::RequestPart;
use crate::coordinator::{Answer, Coordinator, plain, stop_waiting, stream_reads};
use crate::planted::Planted;
use crate::resources::outbox::Outbox;
use crate::state_machine::{arbitration, query};
use bytes::Bytes;
use directory::routing::Routing;
use proto::blocking::{Blocking, WaitingStep, awaited};
use proto::command::{Command, Request};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId, RequestId, Term};
use proto::limits::DEFAULT_DEADLINE_MS;
use proto::ops::{Place, Read, Step, StreamRead, Write};
use proto::outcome::Outcome;
use proto::peer::Message;
use proto::reply::Reply;
use proto::session::Session;
use proto::slots::slot_of;
use proto::stream_id::StreamId;
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// A leader that has not noted a client in so long is told again.
const TOLD_AGAIN: Duration = Duration::from_millis(300);

/// A client that waits.
#[derive(Debug)]
struct Blocked {
    connection: ConnectionId,
    request: RequestId,
    /// The request without its command.
    body: Request,
    /// The session in which it began.
    session: Session,
    tries: Vec<Try>,
    /// The answer when there is no element in time. Its certificate is that of the last try.
    nothing: Outcome,
    /// The operations to try next.
    to_try: VecDeque<usize>,
    trying: Option<Trying>,
    since_ms: u64,
    until: Option<Mono>,
    /// Whether it may wait, and `Input::StopWaiting` has not come.
    may_wait: bool,
    /// When that input came, until the versions of the keys were compared with it.
    stopped: Option<Timestamp>,
    /// The leaders that have noted it, by group.
    told: BTreeMap<GroupId, (Term, NodeId)>,
    /// Everybody who was ever told.
    sent: BTreeSet<(GroupId, NodeId)>,
}

/// One operation of a client that waits.
#[derive(Debug)]
struct Try {
    step: Step,
    /// The shards in which it waits.
    groups: BTreeSet<GroupId>,
}

/// What is under way for a client that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trying {
    /// One of its operations.
    Operation,
    /// The question where the streams of this operation end, for `$`.
    Ends(usize),
    /// The check that all streams of this operation have its consumer group.
    Groups(usize),
    /// The versions of the keys of all operations in `to_try`, for a client that stopped waiting at
    /// this time (`stop_waiting`).
    Versions(Timestamp),
}

/// All clients of this node that wait.
#[derive(Debug, Default)]
pub(crate) struct BlockedClients {
    clients: BTreeMap<u64, Blocked>,
    by_connection: BTreeMap<ConnectionId, u64>,
    deadlines: BTreeSet<(Mono, u64)>,
    /// What leaders have still to note, and when they are told again.
    untold: BTreeMap<(GroupId, u64), Mono>,
    /// Pops that were tried, with their answers.
    tried: Vec<Answer>,
    /// Who need not be woken any more, and by whom.
    over: Vec<(GroupId, NodeId, u64)>,
    /// Connections whose next command has stopped waiting before it began, and when.
    stopped: BTreeMap<ConnectionId, Timestamp>,
    /// Leaders that still have clients of an earlier start of this node.
    outdated: BTreeSet<(GroupId, NodeId)>,
    /// A group may have another leader.
    leaders_moved: bool,
    next: u64,
}

impl BlockedClients {
    /// When the first of them has waited for long enough.
    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.deadlines.first().map(|(until, _)| *until)
    }

    /// How many clients wait.
    pub(crate) fn count(&self) -> usize {
        self.clients.len()
    }

    /// A group may have another leader.
    pub(crate) fn leaders_moved(&mut self) {
        self.leaders_moved = !self.clients.is_empty();
    }

    /// Whether a client waits on this connection. Nothing behind it begins.
    pub(super) fn has(&self, connection: ConnectionId) -> bool {
        self.by_connection.contains_key(&connection)
    }

    /// The client that waits by this request.
    pub(super) fn of(&self, connection: ConnectionId, request: RequestId) -> Option<u64> {
        let id = *self.by_connection.get(&connection)?;
        self.clients.get(&id).filter(|client| client.request == request).map(|_| id)
    }

    /// The client of this connection must not wait. Returns its request if that is news.
    pub(super) fn stop(&mut self, connection: ConnectionId, at: Timestamp) -> Option<RequestId> {
        let client = self.clients.get_mut(self.by_connection.get(&connection)?)?;
        std::mem::take(&mut client.may_wait).then(|| {
            client.stopped = Some(at);
            client.request
        })
    }

    /// The same for a command that has not begun.
    pub(super) fn stop_next(&mut self, connection: ConnectionId, at: Timestamp) {
        self.stopped.insert(connection, at);
    }

    /// Whether an operation of this connection's client is in flight.
    pub(super) fn is_trying(&self, connection: ConnectionId) -> bool {
        let client = self.by_connection.get(&connection).and_then(|id| self.clients.get(id));
        client.is_some_and(|client| client.trying == Some(Trying::Operation))
    }

    fn end(&mut self, id: u64) -> Option<Blocked> {
        let client = self.clients.remove(&id)?;
        self.by_connection.remove(&client.connection);
        if let Some(until) = client.until {
            self.deadlines.remove(&(until, id));
        }
        for group in client.groups() {
            self.untold.remove(&(group, id));
        }
        self.over.extend(client.sent.iter().map(|(group, leader)| (*group, *leader, id)));
        Some(client)
    }
}

impl Coordinator {
    /// Begins to wait: everything before it is answered.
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
        blocked.deadlines.extend(until.map(|until| (until, id)));
        blocked.by_connection.insert(connection, id);
        let nothing = plain(blocking.nothing());
        let steps: Vec<Step> = match blocking.tries.first() {
            Some((_, Step::Read(Read::Stream(_)) | Step::Write(Write::Stream(_)))) => {
                blocking.into_one().into_iter().collect()
            }
            _ => blocking.tries.into_iter().map(|(_, step)| step).collect(),
        };
        let groups = |step: &Step| awaited(step).iter().map(|(key, _)| group_of(key, routing)).collect();
        let tries: Vec<Try> = steps.into_iter().map(|step| Try { groups: groups(&step), step }).collect();
        let client = Blocked {
            connection,
            request,
            body,
            session,
            to_try: (0..tries.len()).collect(),
            tries,
            nothing,
            trying: None,
            since_ms: self.wall_ms,
            until,
            may_wait: until != Some(now),
            stopped: blocked.stopped.remove(&connection),
            told: BTreeMap::new(),
            sent: BTreeSet::new(),
        };
        blocked.clients.insert(id, client);
        self.try_next(id, now, routing);
    }

    /// Tries the next operation, or waits if there is none to try.
    fn try_next(&mut self, id: u64, now: Mono, routing: &Routing) {
        let Some(client) = self.blocked.clients.get_mut(&id) else { return };
        if client.trying.is_some() && !self.planted.is(Planted::TwoPopsAtOnce) {
            return;
        }
        if let Some(stopped) = client.stopped.take_if(|_| !client.to_try.is_empty()) {
            let keys = client.to_try.iter().flat_map(|at| awaited(&client.tries[*at].step));
            let command = Command::Watch { keys: keys.map(|(key, _)| key).collect() };
            return self.start_try(id, Trying::Versions(stopped), command, now, routing);
        }
        let Some(at) = client.to_try.pop_front() else {
            let untold = client
                .groups()
                .filter(|group| !client.told.contains_key(group))
                .map(|group| ((group, id), now));
            self.blocked.untold.extend(untold.collect::<Vec<_>>());
            return;
        };
        let Try { step, groups } = &client.tries[at];
        let (trying, command) = if let Some(ends) = ends_wanted(step) {
            (Trying::Ends(at), command_of(ends))
        } else if groups.len() > 1
            && let Some(check) = stream_reads::group_check(step)
        {
            (Trying::Groups(at), Command::Across(Box::new(check)))
        } else {
            (Trying::Operation, command_of(step.clone()))
        };
        self.start_try(id, trying, command, now, routing);
    }

    fn start_try(&mut self, id: u64, trying: Trying, command: Command, now: Mono, routing: &Routing) {
        let Some(client) = self.blocked.clients.get_mut(&id) else { return };
        client.trying = Some(trying);
        let body = Request { command, ..client.body.clone() };
        let (connection, request) = (client.connection, client.request);
        let until = now + Duration::from_millis(body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS));
        let session = client.session.clone();
        self.start_part(RequestPart { connection, request, body, session, until }, now, routing);
    }

    /// Takes an answer for a client, or keeps it if it is that of a pop which may be tried again.
    pub(super) fn answered(&mut self, answer: Answer) {
        let Some(answer) = self.crossing_answered(answer) else { return };
        match self.blocked.of(answer.connection, answer.request) {
            Some(_) => self.blocked.tried.push(answer),
            None => self.answers.push(answer),
        }
    }

    /// Goes on with the clients whose pops were answered. Returns whether there were any.
    pub fn go_on_waiting(&mut self, now: Mono, routing: &Routing) -> bool {
        let tried = std::mem::take(&mut self.blocked.tried);
        let any = !tried.is_empty();
        for mut answer in tried {
            let Some(id) = self.blocked.of(answer.connection, answer.request) else { continue };
            let Some(client) = self.blocked.clients.get_mut(&id) else { continue };
            match (client.trying.take(), &mut answer.outcome) {
                (Some(Trying::Ends(at)), Outcome::Done { reply: Reply::Array(ends), .. }) => {
                    begin_at(&mut client.tries[at].step, ends);
                    client.to_try.push_front(at);
                    self.try_next(id, now, routing);
                    continue;
                }
                (Some(Trying::Versions(stopped)), Outcome::Done { reply, .. }) => {
                    let found = std::mem::replace(reply, Reply::Nil);
                    let versions = if let Reply::Array(versions) = found { versions } else { Vec::new() };
                    let (mut rest, tries) = (&versions[..], &client.tries);
                    client.to_try.retain(|at| {
                        let own = rest.split_off(..awaited(&tries[*at].step).len()).unwrap_or_default();
                        stop_waiting::predates(&tries[*at].step, own, stopped, client.session.hlc)
                    });
                }
                (Some(Trying::Groups(at)), Outcome::Done { reply, .. }) if !reply.is_error() => {
                    // This try also sees the entries for which the client was woken meanwhile.
                    client.to_try.clear();
                    let command = command_of(client.tries[at].step.clone());
                    self.start_try(id, Trying::Operation, command, now, routing);
                    continue;
                }
                (Some(Trying::Groups(_)), Outcome::Done { reply, .. }) => {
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
            }
            if found_nothing && (!is_late || !client.to_try.is_empty()) {
                // Leaders that woke the client must look for it again.
                client.told.clear();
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

    /// Those who have waited for long enough get nothing.
    pub(super) fn look_at_blocked(&mut self, now: Mono) {
        while let Some((until, id)) =
            self.blocked.deadlines.first().copied().filter(|(until, _)| now >= *until)
        {
            self.blocked.deadlines.remove(&(until, id));
            // What is under way decides.
            if self.blocked.clients.get(&id).is_some_and(|client| client.trying.is_none())
                && let Some(client) = self.blocked.end(id)
            {
                self.answers.push(Answer::at_once(client.connection, client.request, client.nothing));
            }
        }
    }

    /// Somebody has ended the wait of a client.
    pub fn unblock(&mut self, connection: ConnectionId, with_error: bool, now: Mono) {
        let Some(id) = self.blocked.by_connection.get(&connection).copied() else { return };
        let Some(client) = self.blocked.clients.get_mut(&id) else { return };
        if with_error {
            client.nothing = plain(Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
        }
        client.to_try.clear();
        self.expire_blocked(connection, now);
    }

    /// Ends the timeout of a client now. Its first attempt at each key still happens.
    pub(super) fn expire_blocked(&mut self, connection: ConnectionId, now: Mono) {
        let Some(id) = self.blocked.by_connection.get(&connection).copied() else { return };
        let Some(client) = self.blocked.clients.get_mut(&id) else { return };
        if !client.sent.is_empty() {
            client.to_try.clear();
        }
        if let Some(until) = client.until.replace(now) {
            self.blocked.deadlines.remove(&(until, id));
        }
        self.blocked.deadlines.insert((now, id));
        self.look_at_blocked(now);
    }

    /// The client has closed its connection.
    pub(super) fn close_blocked(&mut self, connection: ConnectionId) {
        self.blocked.stopped.remove(&connection);
        if let Some(id) = self.blocked.by_connection.get(&connection).copied() {
            self.blocked.end(id);
        }
    }

    /// A leader has noted that a client waits, or wakes it.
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
                let told = routing.group_leader(group).filter(|(_, leader)| *leader == from);
                if let (Some(client), Some(told)) = (self.blocked.clients.get_mut(&wait), told) {
                    client.told.insert(group, told);
                    self.blocked.untold.remove(&(group, wait));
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
            WaitingStep::Ready { .. } => drop(self.blocked.outdated.insert((group, from))),
            _ => {}
        }
    }

    /// Tells leaders who waits, and who does not any more.
    pub(super) fn tell_leaders(&mut self, now: Mono, routing: &Routing, outbox: &mut Outbox) {
        let (incarnation, blocked) = (self.incarnation, &mut self.blocked);
        // A leader drops all clients of earlier starts when one of this start registers. So a wait
        // without keys begins and ends at once.
        while let Some((group, leader)) = blocked.outdated.pop_first() {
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
        if std::mem::take(&mut blocked.leaders_moved) {
            for (id, client) in &mut blocked.clients {
                let moved =
                    client.told.extract_if(.., |group, told| routing.group_leader(*group) != Some(*told));
                blocked.untold.extend(moved.map(|(group, _)| ((group, *id), now)));
            }
        }
        for ((group, wait), at) in blocked.untold.iter_mut().filter(|(_, at)| **at <= now) {
            *at = now + TOLD_AGAIN;
            let Some(client) = blocked.clients.get_mut(wait) else { continue };
            let Some((_, leader)) = routing.group_leader(*group) else { continue };
            client.sent.insert((*group, leader));
            let step = client.wanted(*group, *wait, incarnation, routing);
            outbox.send(leader, Message::Waiting { group: *group, step });
        }
    }
}

impl Blocked {
    /// The shards in which it waits. One may come more than once.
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

/// The command that carries out an operation, in whatever slots its keys are.
fn command_of(step: Step) -> Command {
    let keys = match &step {
        Step::Read(read) => query::keys_of(read).unwrap_or_default(),
        Step::Write(write) => arbitration::keys_of(write),
        Step::Publish(_) => Vec::new(),
    };
    Command::of_keys(keys.into_iter().cloned().collect(), step)
}

/// A read that waits from the end of its streams on must know where they end now.
fn ends_wanted(step: &Step) -> Option<Step> {
    match step {
        Step::Read(Read::Stream(StreamRead::Read { keys, after, .. })) if after.contains(&Place::End) => {
            Some(Step::Read(Read::Stream(StreamRead::LastIds { keys: keys.clone() })))
        }
        _ => None,
    }
}

fn begin_at(step: &mut Step, ends: &[Reply]) {
    let Step::Read(Read::Stream(StreamRead::Read { after, .. })) = step else { return };
    for (place, end) in after.iter_mut().zip(ends).filter(|(place, _)| **place == Place::End) {
        let id = if let Reply::Bulk(text) = end { StreamId::parse(text, 0) } else { None };
        *place = Place::After(id.unwrap_or_default());
    }
}
