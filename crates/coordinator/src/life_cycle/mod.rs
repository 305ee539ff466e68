//! The life cycle of a request.
//!
//! A request has one [`Record`], which stays in one `table` from its arrival to its reply. Queues,
//! channels and timers have only its [`RecordId`]. Its [`State`] is one of three:
//!
//! * *Queued*: it is behind other requests of its connection. `queue` examines the first one, and
//!   gives it a `plan`.
//! * *Parked*: it waits for one [`Reason`], which determines what wakes it and how it times out.
//! * *Sent*: the legs of its `attempt` are in the transports, which resend them by themselves.
//!
//! An attempt ends as done, not applied or unknown. `ending` then decides whether the request gets
//! its reply, is parked, or steps down the ladder of its `schedule`. The reply tells what the
//! request has mostly waited for (`waits`).
//!
//! A blocking command, a WAIT and a read of changes have a [`Task`] instead of an attempt. They
//! access keys through *sub-requests*, which go through the same cycle and reply to their parent.
//!
//! Invariant: every request of an open connection gets exactly one reply.

pub(crate) mod attempt;
pub(crate) mod ending;
pub(crate) mod plan;
mod queue;
mod readiness;
pub(crate) mod returns;
pub(crate) mod schedule;
mod short_path;
pub(crate) mod table;
pub(crate) mod waits;

use crate::ClientReply;
use crate::life_cycle::attempt::{Attempt, LegId, read_timed_out};
use crate::life_cycle::plan::RequestPlan;
use crate::life_cycle::returns::Retry;
use crate::life_cycle::schedule::{Clock, Schedule};
use crate::life_cycle::table::Place;
use crate::life_cycle::waits::Waits;
use crate::tasks::blocking::BlockingTask;
use crate::tasks::wait_command::WaitTask;
use crate::tasks::watching::WatchTask;
use crate::write_channel::channel_full;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::request::command::{Command, InSession, Request};
use proto::request::error::{ErrorKind, Failure};
use proto::request::session::Session;
use std::ops::RangeInclusive;
use worker::outcomes::{behind, no_quorum};

/// Identifies a request within its coordinator. IDs rise in the order of arrival, from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct RecordId(pub(crate) u64);

/// Where a request is in its life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Queued,
    Parked(Reason),
    Sent,
}

impl State {
    /// Whether the request has an attempt, which its connection counts as in flight.
    pub(crate) fn is_in_flight(self) -> bool {
        matches!(self, State::Sent | State::Parked(Reason::SessionRoom))
    }
}

/// What a parked request waits for. The order of the variants defines the ranges below.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// Room in a write channel.
    ChannelRoom(GroupId),
    /// The oldest protocol version of this build, which needs a quorum of the metadata group.
    Protocol,
    /// Replies to earlier requests of its connection.
    Order,
    /// The end of its connection's backoff (`returns`).
    Returned,
    /// The commit of the chunks of its large values (`write_channel::uploads`).
    Upload,
    /// The resolution of the tentative writes on which its session depends.
    Dependencies,
    /// The resolution of tentative writes, because its session could get more dots than fit in a
    /// token.
    FullSession,
    /// The resolution of this node's weak writes of its keys (`precedence`).
    OwnWrites,
    /// The resolution of this node's weak writes of its keys, if this node holds all of them, and
    /// their shards can commit.
    Backlog,
    /// Room in its session for the dots that its completed attempt has observed.
    SessionRoom,
    /// Enough replicas for its WAIT.
    Replicas,
    /// An element for its blocking command.
    Element,
    /// The reply to its sub-request.
    SubRequest,
    /// The changes that it reads (`watch`).
    Changes,
}

impl Reason {
    /// The reasons that depend on the level, so that the next ladder step may not have them.
    pub(crate) const WEAK_WRITES: RangeInclusive<Reason> = Reason::Dependencies..=Reason::Backlog;
    /// The reasons of the requests with a `Task`.
    pub(crate) const TASKS: RangeInclusive<Reason> = Reason::Replicas..=Reason::Changes;

    /// Whether such a request has not started, and is the first of its connection's queue.
    pub(crate) fn is_in_queue(self) -> bool {
        self < Reason::SessionRoom
    }

    /// The error for a request that has waited for this in vain.
    pub(crate) fn failure(self, record: &Record) -> Failure {
        match self {
            Reason::ChannelRoom(_) => channel_full(),
            Reason::Protocol => Failure::new(
                ErrorKind::NoQuorum,
                "this node has not reached a quorum since the cluster was created or upgraded; nothing was applied: start a majority of the nodes, then retry",
            ),
            Reason::Dependencies => Failure::new(
                ErrorKind::NoQuorum,
                "this session depends on tentative writes that were not resolved before the deadline, its own or those that it has read; nothing was applied: retry when their nodes are reachable and have caught up, or write in a new session",
            ),
            Reason::Upload => Failure::new(
                ErrorKind::NoQuorum,
                "the large value did not reach a quorum of its shard before the deadline; nothing was applied: retry, with a longer deadline or none if the links are slow",
            ),
            Reason::FullSession => behind(),
            Reason::SessionRoom if record.plan.is_read => read_timed_out(record.schedule.level()),
            // The write was applied, but success must not be reported without the matching session.
            Reason::SessionRoom => Failure::unknown(),
            Reason::Order | Reason::Returned | Reason::OwnWrites => no_quorum(),
            Reason::Backlog => Failure::new(
                ErrorKind::Retry,
                "this node has not yet delivered its earlier causal or eventual writes of these keys; nothing was applied: retry in a moment",
            ),
            // A task has a reply for its timeout, so this is only for one that is cut off.
            Reason::Replicas | Reason::Element | Reason::SubRequest | Reason::Changes => no_quorum(),
        }
    }
}

/// The progress of a command that the coordinator runs itself.
#[derive(Debug)]
pub(crate) enum Task {
    Blocking(Box<BlockingTask>),
    Wait(Box<WaitTask>),
    Watch(Box<WatchTask>),
}

/// Everything about one request.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) connection: ConnectionId,
    pub(crate) request: RequestId,
    /// The request that gets the reply, if this is a sub-request.
    pub(crate) parent: Option<RecordId>,
    pub(crate) body: Request,
    pub(crate) schedule: Schedule,
    pub(crate) retry: Retry,
    pub(crate) waits: Waits,
    /// Means nothing while it is queued or returned.
    pub(crate) plan: RequestPlan,
    /// The session in which it has started.
    pub(crate) session: Session,
    /// Empty unless it is in flight.
    pub(crate) attempt: Attempt,
    pub(crate) task: Option<Task>,
    place: Place,
}

impl Record {
    /// A queued request that arrives at this time.
    pub(crate) fn new(
        connection: ConnectionId,
        request: RequestId,
        body: Request,
        clock: Clock,
    ) -> Box<Record> {
        Box::new(Record {
            connection,
            request,
            parent: None,
            schedule: Schedule::of(&body, clock),
            body,
            retry: Retry::default(),
            waits: Waits::new(clock),
            plan: RequestPlan::default(),
            session: Session::default(),
            attempt: Attempt::default(),
            task: None,
            place: Place::QUEUED,
        })
    }

    /// Takes the command for a task. The options stay, for its sub-requests.
    pub(crate) fn take_command(&mut self) -> Command {
        std::mem::replace(&mut self.body.command, Command::SessionToken)
    }

    /// Whether it runs in the session of its connection, and not in that of a token.
    pub(crate) fn shares_session(&self) -> bool {
        self.body.session == InSession::Connection
    }

    /// Whether it is a read whose result can add weak writes to a causal session. The connection's
    /// later requests must wait for those, so they cannot share a batch or the log with it.
    pub(crate) fn may_add_dependencies(&self, session: &Session) -> bool {
        self.plan.is_read && session.is_causal && self.shares_session()
    }
}

/// Work that an event has made possible. It waits until the event's handler has returned.
#[derive(Debug)]
pub(crate) enum Wakeup {
    /// The first queued request of this connection may be able to start.
    Queue(ConnectionId),
    /// The buffered reply to this read is now in order.
    Read(LegId),
    /// The sub-request of this request has ended.
    Parent(RecordId, Box<ClientReply>),
}
