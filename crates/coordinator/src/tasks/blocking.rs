//! Blocking commands: BLPOP, BLMOVE, BZPOPMIN, XREAD BLOCK and related commands.
//!
//! The client's node tracks the wait; nothing is logged. Leaders only keep a list of clients to
//! wake (`group::leader::waiting_pops`), and clients register again after a failover. A woken
//! client pops with an ordinary strong write, or reads. If another client was faster, it keeps its
//! position in the queue.
//!
//! A client that blocks on several shards has one pop in flight at a time, because a second popped
//! element would be lost. A shard that loses quorum during a pop therefore stalls the client. XREAD
//! and XREADGROUP instead read all their streams in every attempt (`stream_reads`).
//!
//! Invariant: a client receives at most one element. If its connection closes while a pop is in
//! flight, the element is lost with the reply, as in Redis.

#[cfg(debug_assertions)]
use crate::life_cycle::Wakeup;
use crate::life_cycle::attempt::LegOperation;
use crate::life_cycle::schedule::Schedule;
use crate::life_cycle::table::Requests;
use crate::life_cycle::{Reason, Record, RecordId, Task};
use crate::tasks::stop_waiting;
use crate::{ClientReply, Coordinator, stream_reads};
use bytes::Bytes;
use instruments::{Planted, impossible};
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, GroupId, Incarnation, NodeId, Term};
use proto::ops::{Read, Step, StreamCursor, StreamRead, Write, keys_of_read};
use proto::peer::Message;
use proto::peer::blocking::{WaitingStep, awaited};
use proto::request::command::{Command, Request};
use proto::request::outcome::{Achieved, Outcome};
use proto::time::Mono;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use proto::values::stream_id::StreamId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use worker::network::{Outbox, ResendTimer};
use worker::outcomes::plain;

/// The progress of a blocking command.
#[derive(Debug)]
pub(crate) struct BlockingTask {
    tries: Vec<BlockingOperation>,
    /// The reply on timeout. It carries the certificate of the last attempt.
    nothing: Outcome,
    /// The level and the session token of that attempt.
    achieved: Achieved,
    /// The operations to try next.
    to_try: VecDeque<usize>,
    /// The sub-request in progress.
    trying: Option<(Purpose, RecordId)>,
    since_ms: u64,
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

/// What a sub-request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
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

/// The messages that the leaders still need about the blocked clients.
#[derive(Debug, Default)]
pub(crate) struct Registrations {
    /// Unconfirmed registrations, with the time of the next send.
    unconfirmed: BTreeMap<(GroupId, RecordId), ResendTimer>,
    /// Registrations to cancel, with the leader that holds each.
    over: Vec<(GroupId, NodeId, RecordId)>,
    /// Leaders that wait for a registration without keys: new ones
    /// (`group::leader::registration_round`), and those that still hold registrations from an
    /// earlier incarnation of this node.
    asking: BTreeSet<(GroupId, NodeId)>,
    /// Whether the leader of some group may have changed.
    leaders_moved: bool,
}

impl Registrations {
    /// Records that the leader of some group may have changed.
    pub(crate) fn leaders_moved(&mut self) {
        self.leaders_moved = true;
    }

    /// Cancels the registrations of a request that has ended.
    pub(crate) fn cancel(&mut self, id: RecordId, client: &BlockingTask) {
        for group in client.groups() {
            self.unconfirmed.remove(&(group, id));
        }
        self.over.extend(client.sent.iter().map(|(group, leader)| (*group, *leader, id)));
    }

    /// Sends pending registrations and cancellations to the leaders.
    pub(crate) fn send(
        &mut self,
        requests: &mut Requests,
        incarnation: Incarnation,
        now: Mono,
        routing: &Routing,
        outbox: &mut Outbox,
    ) {
        for (group, _) in &self.asking {
            // These may have been lost, or sent to the previous leader.
            let of_group = self.unconfirmed.range_mut((*group, RecordId(0))..=(*group, RecordId(u64::MAX)));
            for (_, timer) in of_group {
                *timer = ResendTimer::default();
            }
        }
        if std::mem::take(&mut self.leaders_moved) {
            for id in [Reason::Element, Reason::SubRequest].map(|it| requests.parked_for(it)).concat() {
                let Some((client, _)) = blocking(requests, id) else { continue };
                client.registered.retain(|group, registered| {
                    let has_moved = routing.group_leader(*group) != Some(*registered);
                    self.unconfirmed.extend(has_moved.then(|| ((*group, id), ResendTimer::default())));
                    !has_moved
                });
            }
        }
        for (&(group, id), timer) in self.unconfirmed.iter_mut().filter(|(_, timer)| timer.is_due(now)) {
            let Some((client, _)) = blocking(requests, id) else { continue };
            let Some((_, leader)) = routing.group_leader(group) else { continue };
            timer.start(now, outbox.round_trips().request_timeout(leader));
            client.sent.insert((group, leader));
            let step = client.wanted(group, id.0, incarnation, routing);
            outbox.send(leader, Message::Waiting { group, step });
        }
        // A wait without keys tells a leader that it has all clients of this coordinator. Like any
        // registration, it also drops those of earlier incarnations.
        while let Some((group, leader)) = self.asking.pop_first() {
            let id = requests.new_id();
            let step = WaitingStep::Wanted { incarnation, wait: id.0, since_ms: 0, keys: Vec::new() };
            outbox.send(leader, Message::Waiting { group, step });
            self.over.push((group, leader, id));
        }
        for (group, leader, RecordId(wait)) in self.over.drain(..) {
            outbox.send(leader, Message::Waiting { group, step: WaitingStep::Over { incarnation, wait } });
        }
    }

    #[cfg(debug_assertions)]
    pub(crate) fn check_invariants(&self, requests: &Requests) {
        for (_, id) in self.unconfirmed.keys() {
            assert!(requests.peek(*id).is_some(), "a registration has outlived its blocked client");
        }
    }
}

/// The progress and the timeout of a request, if it is a blocking command that has started.
fn blocking(requests: &mut Requests, id: RecordId) -> Option<(&mut BlockingTask, &mut Schedule)> {
    let Record { task: Some(Task::Blocking(task)), schedule, .. } = requests.get_mut(id)? else {
        return None;
    };
    Some((task, schedule))
}

impl Coordinator {
    /// Starts a blocking command.
    pub(crate) fn begin_blocking(&mut self, id: RecordId, routing: &Routing) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let Command::Blocking(blocking) = record.take_command() else { return impossible() };
        let connection = self.connections.entry(record.connection).or_default();
        connection.blocked_by = Some(id);
        record.schedule = Schedule::fixed(blocking.timeout_ms.unwrap_or(u64::MAX), self.clock);
        let may_wait = blocking.timeout_ms != Some(0);
        let queues_first = blocking.takes_lock() && may_wait;
        let since_ms = self.wall_ms.saturating_sub(blocking.waited_ms);
        let steps: Vec<Step> = match blocking.tries.first() {
            Some((_, Step::Read(Read::Stream(_)) | Step::Write(Write::Stream(_)))) => {
                blocking.into_one().into_iter().collect()
            }
            _ => blocking.tries.into_iter().map(|(_, step)| step).collect(),
        };
        let groups = |step: &Step| awaited(step).iter().map(|(key, _)| group_of(key, routing)).collect();
        let tries: Vec<BlockingOperation> =
            steps.into_iter().map(|step| BlockingOperation { groups: groups(&step), step }).collect();
        record.task = Some(Task::Blocking(Box::new(BlockingTask {
            to_try: if queues_first { VecDeque::new() } else { (0..tries.len()).collect() },
            tries,
            nothing: plain(Reply::NilArray),
            achieved: Achieved::default(),
            trying: None,
            since_ms,
            may_wait,
            stopped: connection.stopped.take(),
            registered: SmallMap::new(),
            is_queued: false,
            sent: BTreeSet::new(),
        })));
        self.try_next(id, routing);
    }

    /// Tries the next operation, or waits if there is none to try.
    fn try_next(&mut self, id: RecordId, routing: &Routing) {
        let Some((client, schedule)) = blocking(&mut self.requests, id) else { return impossible() };
        if client.trying.is_some() && !self.planted.is(Planted::TwoPopsAtOnce) {
            return;
        }
        if let Some(stopped) = client.stopped.take_if(|_| !client.to_try.is_empty()) {
            let keys = client.to_try.iter().flat_map(|at| awaited(&client.tries[*at].step));
            let command = Command::Watch { keys: keys.map(|(key, _)| key).collect() };
            return self.start_try(id, Purpose::Versions(stopped), command, routing);
        }
        let Some(at) = client.to_try.pop_front() else {
            let unconfirmed = client.groups().filter(|group| !client.registered.contains_key(group));
            self.registrations.unconfirmed.extend(unconfirmed.map(|it| ((it, id), ResendTimer::default())));
            let until = schedule.due(self.clock);
            return self.requests.park(id, Reason::Element, until);
        };
        let BlockingOperation { step, groups } = &client.tries[at];
        let (purpose, command) = if let Some(ends) = ends_wanted(step) {
            (Purpose::Ends(at), command_of(ends))
        } else if groups.len() > 1
            && let Some(check) = stream_reads::group_check(step)
        {
            (Purpose::Groups(at), Command::Across(Box::new(check)))
        } else {
            (Purpose::Operation, command_of(step.clone()))
        };
        self.start_try(id, purpose, command, routing);
    }

    fn start_try(&mut self, id: RecordId, purpose: Purpose, command: Command, routing: &Routing) {
        let Some(parent) = self.requests.peek(id) else { return impossible() };
        let body = Request { command, ..parent.body.clone() };
        let record = Record::new(parent.connection, parent.request, body, self.clock);
        let sub_request = self.start_sub_request(id, record, routing);
        let Some((client, _)) = blocking(&mut self.requests, id) else { return impossible() };
        client.trying = Some((purpose, sub_request));
    }

    /// Handles the reply to the sub-request of a blocking command.
    pub(crate) fn continue_blocking(&mut self, id: RecordId, reply: ClientReply, routing: &Routing) {
        let ClientReply { mut outcome, achieved, .. } = reply;
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let Some(Task::Blocking(client)) = &mut record.task else { return impossible() };
        let (Some((purpose, _)), Outcome::Done { reply, certificate }) = (client.trying.take(), &mut outcome)
        else {
            return self.reply(id, outcome, achieved);
        };
        match purpose {
            Purpose::Ends(at) if let Reply::Array(ends) = reply => {
                begin_at(&mut client.tries[at].step, ends);
                client.to_try.push_front(at);
                return self.try_next(id, routing);
            }
            Purpose::Versions(stopped) => {
                let found = std::mem::replace(reply, Reply::Nil);
                let versions = if let Reply::Array(versions) = found { versions } else { Vec::new() };
                let mut rest = &versions[..];
                let tries = &client.tries;
                client.to_try.retain(|at| {
                    let own = rest.split_off(..awaited(&tries[*at].step).len()).unwrap_or_default();
                    stop_waiting::predates(&tries[*at].step, own, stopped, record.session.hlc)
                });
            }
            Purpose::Groups(at) if !reply.is_error() => {
                // This attempt also sees the entries that woke the client in the meantime.
                client.to_try.clear();
                let command = command_of(client.tries[at].step.clone());
                return self.start_try(id, Purpose::Operation, command, routing);
            }
            Purpose::Groups(_) => stream_reads::as_group_read_error(reply),
            Purpose::Operation | Purpose::Ends(_) => {}
        }
        if matches!(reply, Reply::Nil | Reply::NilArray) {
            if let Outcome::Done { certificate: last, .. } = &mut client.nothing {
                *last = *certificate;
            }
            if !record.schedule.is_late(self.clock) || !client.to_try.is_empty() {
                client.achieved = Achieved { commits: Box::default(), ..achieved };
                // Register again with the leaders that woke the client.
                client.registered.clear();
                return self.try_next(id, routing);
            }
            outcome = client.nothing.clone();
        }
        self.reply(id, outcome, achieved);
    }

    /// Ends the time of a blocking command. If it has a sub-request, that determines the reply.
    pub(crate) fn time_out_blocking(&mut self, id: RecordId) {
        let Some((client, schedule)) = blocking(&mut self.requests, id) else { return impossible() };
        schedule.expire(self.clock);
        if client.trying.is_none() {
            let outcome = client.nothing.clone();
            let achieved = std::mem::take(&mut client.achieved);
            self.reply(id, outcome, achieved);
        }
    }

    /// Fails the waiting clients that have chosen a strong level, so that they can try another
    /// node. No leader will wake them here.
    pub fn fail_blocked(&mut self) {
        for id in self.requests.parked_for(Reason::Element) {
            let Some(record @ Record { body, .. }) = self.requests.peek(id) else { continue };
            if body.level_chosen && body.ladder.steps().iter().all(|step| !step.level.is_weak()) {
                self.reply(id, Outcome::Failed(Reason::Element.failure(record)), Achieved::default());
            }
        }
    }

    /// Implements CLIENT UNBLOCK.
    pub fn unblock(&mut self, connection: ConnectionId, with_error: bool) {
        let Some(id) = self.connections.get(&connection).and_then(|it| it.blocked_by) else { return };
        let error = with_error.then(|| Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK"));
        let Some((client, _)) = blocking(&mut self.requests, id) else {
            return self.unblock_watch(id, error.unwrap_or(Reply::NilArray));
        };
        if let Some(error) = error {
            client.nothing = plain(error);
        }
        client.to_try.clear();
        self.time_out_blocking(id);
    }

    /// Ends the wait of a blocking command whose client has disconnected `at` this time. It still
    /// gets its first attempt at each key.
    pub(super) fn stop_blocking(&mut self, id: RecordId, at: Timestamp) {
        let Some((client, _)) = blocking(&mut self.requests, id).filter(|(it, _)| it.may_wait) else {
            return;
        };
        client.may_wait = false;
        client.stopped = Some(at);
        if !client.sent.is_empty() {
            client.to_try.clear();
        }
        if let Some((Purpose::Operation, pop)) = client.trying {
            for leg in self.requests.peek(pop).into_iter().flat_map(|record| &record.attempt.legs) {
                if let (LegOperation::Write(number), Some(channel)) =
                    (&leg.what, self.channels.get_mut(leg.group))
                {
                    channel.abandon(*number);
                }
            }
        }
        self.time_out_blocking(id);
    }

    /// Whether that has happened since its sub-request began.
    pub(crate) fn has_stopped_waiting(&self, id: RecordId) -> bool {
        let task = self.requests.peek(id).and_then(|record| record.task.as_ref());
        matches!(task, Some(Task::Blocking(client)) if client.stopped.is_some())
    }

    /// The number of clients that wait, without those that a later client could still overtake.
    pub fn waiting_clients(&self) -> usize {
        let counts = |(_, record): &(RecordId, &Record)| match &record.task {
            Some(Task::Blocking(client)) => client.is_queued,
            other => matches!(other, Some(Task::Wait(_))),
        };
        self.requests.parked(Reason::TASKS).filter(counts).count() + self.watches.blocked()
    }

    /// Handles a leader's confirmation of a registration, or its wake-up.
    pub fn waiting_step(&mut self, from: NodeId, group: GroupId, step: &WaitingStep, routing: &Routing) {
        match *step {
            WaitingStep::Noted { incarnation, wait } if incarnation == self.incarnation => {
                if let Some(registered) = routing.group_leader(group).filter(|(_, leader)| *leader == from)
                    && let Some((client, _)) = blocking(&mut self.requests, RecordId(wait))
                {
                    client.registered.insert(group, registered);
                    let is_complete = client.groups().all(|group| client.registered.contains_key(&group));
                    client.is_queued |= is_complete;
                    self.registrations.unconfirmed.remove(&(group, RecordId(wait)));
                }
            }
            WaitingStep::Ready { incarnation, wait } if incarnation == self.incarnation => {
                let Some((client, schedule)) = blocking(&mut self.requests, RecordId(wait)) else {
                    return self.registrations.over.push((group, from, RecordId(wait)));
                };
                if schedule.is_late(self.clock) {
                    return; // the client may be gone, and must not start another pop
                }
                let there = (0..client.tries.len()).filter(|at| client.tries[*at].groups.contains(&group));
                let new: Vec<usize> = there.filter(|at| !client.to_try.contains(at)).collect();
                client.to_try.extend(new);
                self.try_next(RecordId(wait), routing);
            }
            WaitingStep::Ready { .. } => drop(self.registrations.asking.insert((group, from))),
            _ => {}
        }
    }

    /// A blocked client has a sub-request, or the leaders of all its shards will wake it.
    #[cfg(debug_assertions)]
    pub(crate) fn check_blocking(&self, id: RecordId, reason: Reason, client: &BlockingTask) {
        assert_eq!(
            client.trying.is_some(),
            reason == Reason::SubRequest,
            "a blocked client has a wrong reason"
        );
        if let Some((_, sub_request)) = client.trying {
            let has_reply = || self.wakeups.iter().any(|it| matches!(it, Wakeup::Parent(of, _) if *of == id));
            return assert!(
                self.requests.peek(sub_request).is_some() || has_reply(),
                "a sub-request was lost"
            );
        }
        assert!(client.to_try.is_empty(), "a woken client does not try its keys");
        for group in client.groups().filter(|group| !client.registered.contains_key(group)) {
            let is_sent = self.registrations.unconfirmed.contains_key(&(group, id));
            assert!(is_sent, "the leader of group {group} will not wake a blocked client");
        }
    }
}

impl BlockingTask {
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
        Step::Publish(_) | Step::RequestId(_) => Vec::new(),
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
