//! The coordinator executes the requests of this node's clients.
//!
//! `plan` splits a command by shard, and `parts` sends each one to a node that can serve
//! it: strong writes through `write_channel`, weak writes through `tentative`, reads through
//! `reads`. Linearizable reads go to the leader. Other reads go to any replica, preferably the
//! local one. `replies` collects the results.
//!
//! `blocking` implements blocking commands, and `wait_command` implements WAIT. `transactions`
//! sends transactions, scripts and writes that span shards to the sequencer, and `atomic_reads`
//! handles the reads that do. `watching` runs reads of change streams.
//!
//! `connections`, `pipelining` and `script_order` order the requests of a connection, and `waiting`
//! holds a request with its `request_plan` until its `readiness` lets it start. `precedence` orders
//! it after this node's weak writes.
//!
//! `in_flight` tracks a running request's ladder and its session at the start, `step_down` acts
//! when a step times out or is `out_of_reach`, and `stepped_down` keeps the resulting writes
//! visible. `cut_sessions` keeps sessions within the node's cut. The most common requests take a
//! `short_path` past these. `returns` queues a request again that a leader has returned, and
//! `stalled` has the connections whose write channel is full.
//!
//! Invariants: every request gets exactly one reply, at the latest by its deadline. The deadline
//! counts from the request's arrival or from the last reply to an earlier request of its
//! connection; a default one omits excused time. A session joins what an operation observed only
//! when the operation completes.

mod atomic_reads;
mod blocking;
mod busy;
mod connections;
mod cut_sessions;
mod in_flight;
#[cfg(debug_assertions)]
mod invariants;
pub mod limits;
mod nearest;
mod open_returns;
mod out_of_reach;
mod parts;
mod pipelining;
mod placed_reads;
pub mod plan;
pub mod precedence;
mod readiness;
pub mod reads;
mod replies;
mod request_plan;
mod returns;
mod scanning;
mod script_order;
mod short_path;
mod stalled;
mod step_down;
mod stepped_down;
pub mod stop_waiting;
mod stranded;
mod stream_reads;
mod tentative;
mod transactions;
mod wait_command;
mod waiting;
mod watch;
mod watching;
pub mod write_channel;

use crate::atomic_reads::{AtomicRead, KnownTimes};
use crate::blocking::BlockedClients;
use crate::connections::{Connection, OrderingClass, QueuedRequest};
use crate::cut_sessions::KnownCut;
use crate::in_flight::{Body, Observed, Part, PartOperation, RequestInFlight};
use crate::plan::{Gather, Operation};
use crate::precedence::Precedence;
use crate::reads::PendingReads;
use crate::request_plan::RequestPlan;
use crate::returns::Returns;
use crate::short_path::ShortRequest;
use crate::stalled::Stalled;
use crate::stepped_down::SteppedDown;
use crate::stranded::StrandedOrigins;
use crate::tentative::PendingWeakWrites;
use crate::transactions::homes::Homes;
use crate::transactions::hot_keys::HotKeys;
use crate::transactions::read_lists;
use crate::wait_command::Waits;
use crate::waiting::RequestPart;
use crate::watching::Watching;
use crate::write_channel::{PartId, WriteChannel};
use bytes::Bytes;
use instruments::Planted;
use instruments::fast_paths::{FastPath, FastPaths};
use maps::{GroupMap, GroupSet, IdMap};
use metadata::routing::Routing;
use proto::abridged::Omission;
use proto::blocking::Blocking;
use proto::command::{Command, InSession, Request};
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoordinatorId, GroupId, Incarnation, RequestId};
use proto::limits::MAX_DEADLINE_MS;
use proto::log_entry::EntryAction;
use proto::outcome::{Achieved, Lookups, Outcome, WrittenKey};
use proto::reply::Reply;
use proto::session::{Session, TokenKey};
use proto::subscribers::ToSubscribers;
use proto::time::{Mono, Now};
use proto::versions::Versions;
use std::collections::BTreeSet;
use std::time::Duration;
use worker::deadline::Excused;
use worker::heard::HeardTimes;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::outbox::Outbox;
use worker::outcomes::plain;
use worker::watermarks::Watermarks;

/// A request leaves the short path after this long, far before its deadline.
const SHORT_PATH_NS: u64 = 100_000_000;

/// A reply to a client's request.
#[derive(Debug)]
pub struct ClientReply {
    /// Its connection.
    pub connection: ConnectionId,
    /// Its request.
    pub request: RequestId,
    /// The result.
    pub outcome: Outcome,
    /// The level and state that it achieved, and its token.
    pub achieved: Achieved,
}

impl ClientReply {
    /// A reply that needed no shard.
    pub(crate) fn at_once(connection: ConnectionId, request: RequestId, outcome: Outcome) -> ClientReply {
        ClientReply { connection, request, outcome, achieved: Achieved::default() }
    }
}

/// All requests of this node's clients.
#[derive(Debug)]
pub struct Coordinator {
    pub me: CoordinatorId,
    pub(crate) incarnation: Incarnation,
    pub(crate) connections: IdMap<ConnectionId, Box<Connection>>,
    /// Boxed, because the map moves its values on insertion and removal.
    pub(crate) in_flight: IdMap<u64, Box<RequestInFlight>>,
    /// The requests on the short path. They are numbered like those of `in_flight`.
    short: IdMap<u64, ShortRequest>,
    /// The number of the next request in flight, or of the next WAIT.
    pub(crate) next_flight: u64,
    pub(crate) deadlines: BTreeSet<(Mono, u64)>,
    /// The connections that have queued a request, until a tick finds their queues empty. Ticks
    /// visit only these, so that idle connections cost nothing.
    queuing: IdMap<ConnectionId, ()>,
    /// Connections whose first queued request waits for its session, each with the end of its
    /// current ladder step.
    pub(crate) wakes: BTreeSet<(Mono, ConnectionId)>,
    pub(crate) channels: GroupMap<WriteChannel>,
    /// The groups whose write channels may have unsent entries.
    pub(crate) unsent: GroupSet,
    /// Whether to also check write channels without new entries, whose leader may have changed or
    /// timed out.
    check_all_channels: bool,
    pub(crate) reads: PendingReads,
    pub tentative: PendingWeakWrites,
    pub watermarks: Watermarks,
    pub heard: HeardTimes,
    pub precedence: Precedence,
    /// Whether the cluster uses `Versions::MIXED_LEVELS`.
    mixes_levels: bool,
    /// The newest time that this node has seen of any log or tentative write.
    pub newest_stamp: Timestamp,
    cut: KnownCut,
    pub stranded: StrandedOrigins,
    pub stepped_down: SteppedDown,
    pub waits: Waits,
    /// Clients in blocking commands.
    pub blocked: BlockedClients,
    pub watching: Watching,
    pub(crate) homes: Homes,
    pub(crate) hot_keys: HotKeys,
    pub(crate) known_times: KnownTimes,
    pub returns: Returns,
    /// Whether the home shard was available at the last tick.
    is_sequencer_available: bool,
    stalled: Stalled,
    /// The shards that the sequencer's current reply names as written.
    pub(crate) written_by_reply: Option<(Vec<GroupId>, Vec<WrittenKey>)>,
    /// The number of shards.
    pub shards: u32,
    /// Whether all requests wait, because the cluster's protocol version is too old for them.
    awaits_protocol: bool,
    /// Parts of requests that wait for their sessions.
    parts_waiting: Vec<RequestPart>,
    /// Pub/Sub requests from clients, for the subscribers of all nodes.
    orders: Vec<(ConnectionId, RequestId, ToSubscribers)>,
    /// The clocks at the current input. The wall clock orders blocked clients.
    pub now: Now,
    /// The worker's count of excused time.
    pub(crate) excused: Excused,
    /// Whether the disks are full: the local log accepts no entries, and no other node can accept a
    /// write.
    pub has_no_room: bool,
    /// Whether replies carry `Achieved::commits`.
    pub reports_commits: bool,
    /// Completed requests whose observed dots do not fit in their session yet.
    pub(crate) too_wide: BTreeSet<u64>,
    /// Requests whose ladder step ended while a node had their write. Some may have finished since
    /// the last tick.
    held_ladders: BTreeSet<u64>,
    pub(crate) key: TokenKey,
    pub(crate) seed: u64,
    pub(crate) answers: Vec<ClientReply>,
    /// The keys that this node's clients have looked up.
    pub lookups: Lookups,
    /// How often a request moved to the next step of its ladder.
    pub step_downs: u64,
    /// Reads whose buffered replies are accepted next.
    pub(crate) ready_reads: Vec<PartId>,
    pub fast_paths: FastPaths,
    /// A bug that is planted to test a checker.
    pub planted: Planted,
}

impl Coordinator {
    /// Creates the coordinator `me` for this incarnation of its node. `key` signs session tokens,
    /// and `seed` drives random choices such as RANDOMKEY.
    pub fn new(me: CoordinatorId, incarnation: Incarnation, seed: u64, key: TokenKey) -> Coordinator {
        Coordinator {
            me,
            incarnation,
            connections: IdMap::default(),
            in_flight: IdMap::default(),
            short: IdMap::default(),
            next_flight: 1,
            deadlines: BTreeSet::new(),
            queuing: IdMap::default(),
            wakes: BTreeSet::new(),
            channels: GroupMap::default(),
            unsent: GroupSet::default(),
            check_all_channels: false,
            reads: PendingReads::default(),
            tentative: PendingWeakWrites::default(),
            watermarks: Watermarks::default(),
            heard: HeardTimes::default(),
            precedence: Precedence::default(),
            mixes_levels: false,
            newest_stamp: Timestamp::ZERO,
            cut: KnownCut::default(),
            stranded: StrandedOrigins::default(),
            stepped_down: SteppedDown::default(),
            waits: Waits::default(),
            blocked: BlockedClients::default(),
            watching: Watching::default(),
            homes: Homes::default(),
            hot_keys: HotKeys::default(),
            known_times: KnownTimes::default(),
            returns: Returns::default(),
            is_sequencer_available: true,
            stalled: Stalled::default(),
            written_by_reply: None,
            shards: 0,
            awaits_protocol: false,
            parts_waiting: Vec::new(),
            orders: Vec::new(),
            now: Now { mono: Mono(0), wall_ms: 0 },
            excused: Excused::default(),
            has_no_room: false,
            reports_commits: false,
            too_wide: BTreeSet::new(),
            held_ladders: BTreeSet::new(),
            key,
            seed,
            answers: Vec::new(),
            lookups: Lookups::default(),
            step_downs: 0,
            ready_reads: Vec::new(),
            fast_paths: FastPaths::default(),
            planted: Planted::Nothing,
        }
    }

    /// Records the protocol version that the cluster uses.
    pub fn follow_protocol(&mut self, version: u8) {
        (self.key, self.mixes_levels) = (self.key.for_protocol(version), version >= Versions::MIXED_LEVELS);
    }

    /// The number of requests in flight or queued.
    pub fn in_progress(&self) -> usize {
        self.in_flight.len()
            + self.short.len()
            + self
                .connections
                .values()
                .map(|connection| connection.waiting.len() + connection.held().count())
                .sum::<usize>()
    }

    /// The pending write whose value a group's leader has left out of an append.
    pub fn omitted_write(&self, group: GroupId, omission: &Omission) -> Option<&EntryAction> {
        let is_own = (omission.coordinator, omission.incarnation) == (self.me, self.incarnation);
        self.channels.get(&group).filter(|_| is_own)?.action(omission.number)
    }

    /// Whether no request is in flight. Queued requests wait behind another request of their
    /// connection, or until their session has no dots.
    pub fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.short.is_empty()
    }

    /// The earliest deadline or end of a ladder step.
    pub fn next_deadline(&self) -> Option<Mono> {
        let deadline = self.deadlines.first().map(|(deadline, _)| *deadline);
        let wake = self.wakes.first().map(|(wake, _)| *wake);
        let others =
            [self.waits.next_deadline(), self.blocked.next_deadline(), self.precedence.next_deadline()];
        deadline.into_iter().chain(wake).chain(others.into_iter().flatten()).min()
    }

    /// Accepts a client's request.
    pub fn request(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        body: Request,
        now: Mono,
        routing: &Routing,
    ) {
        if self.fast_paths.has(FastPath::ShortPath)
            && self.start_short((connection, request), &body, now, routing)
        {
            return;
        }
        let wanted_ms = match body.command {
            // The timeout of a WAIT starts when all earlier requests have completed.
            Command::Wait { .. } | Command::Blocking(_) | Command::Changes(_) => MAX_DEADLINE_MS,
            _ => body.deadline_ms.unwrap_or(DEFAULT_DEADLINE_MS).min(MAX_DEADLINE_MS),
        };
        let timeout = Duration::from_millis(wanted_ms);
        let waiting =
            QueuedRequest { request, body, arrived: now, excused: self.excused, timeout, retry: None };
        self.connections.entry(connection).or_default().waiting.push_back(waiting);
        self.queuing.insert(connection, ());
        self.advance(connection, now, routing);
    }

    /// Cleans up after a closed connection.
    pub fn close(&mut self, connection: ConnectionId) {
        self.close_blocked(connection);
        self.watching.close(connection);
        self.returns.close(connection);
        let Some(gone) = self.connections.swap_remove(&connection) else { return };
        if let Some(wake) = gone.wake {
            self.wakes.remove(&(wake, connection));
        }
        if let Some(wait) = gone.wait {
            self.end_wait(wait);
        }
        // The read queue is gone, so release its buffered replies and let their requests finish.
        self.ready_reads.extend(gone.early());
    }

    pub(crate) fn reply_immediately(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        outcome: Outcome,
    ) {
        self.answers.push(ClientReply::at_once(connection, request, outcome));
    }

    /// Takes the Pub/Sub requests received since the last call.
    pub fn take_orders(&mut self) -> Vec<(ConnectionId, RequestId, ToSubscribers)> {
        std::mem::take(&mut self.orders)
    }

    /// Completes a Pub/Sub request that has reached the subscribers of all nodes.
    pub fn told(&mut self, (connection, request): (ConnectionId, RequestId), reply: Reply) {
        self.reply_immediately(connection, request, plain(reply));
    }

    /// Gives the next request other random choices.
    fn next_seed(&mut self) {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    }

    /// Starts a request at its current ladder step. Its session must be ready.
    pub(crate) fn start(
        &mut self,
        id: ConnectionId,
        QueuedRequest { request, body, retry, .. }: QueuedRequest,
        mut planned: RequestPlan,
        session: Session,
        now: Mono,
        routing: &Routing,
    ) {
        self.next_seed();
        let connection = self.connections.entry(id).or_default();
        let lists_reads = read_lists::ask(&body, &mut planned.operations);
        match &body.command {
            Command::SessionToken => {
                let token = self.key.seal(&session);
                return self.reply_immediately(id, request, plain(Reply::bulk(Bytes::from(token))));
            }
            Command::SessionResume { .. } => {
                connection.written.resumed(&session);
                connection.session = session;
                return self.reply_immediately(id, request, plain(Reply::OK));
            }
            Command::ToSubscribers(order) => {
                self.orders.push((id, request, order.clone()));
                return;
            }
            Command::Blocking(blocking) => {
                let blocking = Blocking::clone(blocking);
                return self.begin_blocking(id, request, (body, blocking), session, now, routing);
            }
            Command::Changes(_) => return self.begin_watch((id, request), body, session, now, routing),
            Command::Wait { nodes, timeout_ms } => {
                let until = now + Duration::from_millis(*timeout_ms);
                return self.begin_wait(id, request, *nodes, until, routing);
            }
            _ => {}
        }
        let RequestPlan {
            gather,
            operations,
            ordering,
            ladder_position,
            until,
            scripts,
            script_order,
            is_passenger,
            ..
        } = planned;
        let deadline = ladder_position.deadline();
        let until = until.unwrap_or(deadline);
        let timer = until.due(self.excused);
        let flight = self.next_flight;
        self.next_flight += 1;
        let mut parts = Vec::with_capacity(operations.len());
        let mut writes = Vec::new();
        let is_record =
            matches!(ordering, OrderingClass::Strong | OrderingClass::Either | OrderingClass::Weak(_))
                && !pipelining::announces(&operations);
        for (group, operation) in operations {
            let what = match operation {
                Operation::Write(write) => {
                    writes.push(EntryAction::Apply(write));
                    PartOperation::Write(0)
                }
                Operation::Together(action) => {
                    writes.push(action);
                    PartOperation::Write(0)
                }
                Operation::Read(read) => {
                    PartOperation::Read { read, after_write: connection.write_before(group), id: 0 }
                }
            };
            connection.begin(group, ordering);
            connection.scripts.overtake(group, flight);
            if scripts.is_some() && ordering == OrderingClass::Strong {
                connection.scripts.begin(group, script_order);
            }
            if is_record {
                connection.note_record(group);
            }
            if ordering == OrderingClass::Read {
                connection.enqueue_read(group, PartId { flight, part: parts.len() });
            }
            parts.push(Part { group, what, outcome: None, early: None });
        }
        let later = if matches!(gather, Gather::Scan { .. }) { parts.split_off(1) } else { Vec::new() };
        let missing = parts.len();
        // That happens to a request that was returned.
        let has_step_ended = now >= timer && now < deadline.due(self.excused) && ladder_position.has_next();
        let atomic_read = AtomicRead::of(&body.command, &parts, &self.known_times);
        let has_dots = !session.dots.is_empty();
        self.deadlines.insert((timer, flight));
        self.in_flight.insert(
            flight,
            Box::new(RequestInFlight {
                connection: id,
                request,
                gather,
                parts,
                later,
                missing,
                deadline,
                until,
                timer,
                ladder_position,
                ordering,
                session,
                wait_limit: Default::default(),
                has_own_session: body.session != InSession::Connection,
                max_staleness_ms: body.max_staleness_ms,
                acks: body.acks.unwrap_or(1),
                client: body.client.clone(),
                scripts,
                atomic_read,
                wants_token: body.wants_token,
                returns_old_value: writes
                    .iter()
                    .any(|action| matches!(action, EntryAction::Apply(write) if write.returns_old_value())),
                observed: Observed::default(),
                body: Body::Whole(body),
                retry,
                is_passenger,
                lists_reads,
            }),
        );
        if missing == 0 {
            return self.finish(flight);
        }
        if writes.is_empty() {
            if has_dots {
                self.limit_wait_of(flight, now);
            }
            self.begin_reads(flight, 0..missing)
        } else if has_step_ended {
            self.deadlines.remove(&(timer, flight));
            self.begin_next_step(flight, writes, now)
        } else {
            self.begin_writes(flight, writes)
        }
    }

    /// Records that the leader of some group has changed.
    pub fn leader_changed(&mut self) {
        self.check_all_channels = true;
        if !self.planted.is(Planted::WaitersLostOnFailover) {
            self.blocked.leaders_moved();
        }
    }

    /// Sends everything that is unsent or due for retransmission.
    pub fn send(&mut self, now: Mono, routing: &Routing, outbox: &mut Outbox) {
        let all = std::mem::take(&mut self.check_all_channels);
        if all {
            self.unsent.extend(self.channels.keys().copied());
        }
        for group in std::mem::take(&mut self.unsent) {
            let Some(channel) = self.channels.get_mut(&group) else { continue };
            if channel.has_unsent() || (all && !channel.is_empty()) {
                let leader = routing.group_leader(channel.destination()).map(|(_, leader)| leader);
                channel.send(leader, self.incarnation, now, outbox);
                self.unsent.extend(channel.has_unsent().then_some(group));
            }
        }
        self.confirm_resent(outbox);
        self.end_due_waits(now);
        self.queue_probes(now);
        self.reads.send(self.incarnation, now, routing, outbox);
        let heard = self.mixes_levels.then_some((&self.heard, self.newest_stamp));
        self.tentative.send(self.incarnation, (&mut self.precedence, heard), now, routing, outbox);
        self.send_registrations(now, routing, outbox);
    }

    /// Checks for reads to resend and for requests whose ladder step has timed out.
    pub fn timers(&mut self, now: Mono, routing: &Routing) {
        self.check_all_channels = true;
        self.promote_begun_by(Mono(now.0.saturating_sub(SHORT_PATH_NS)));
        self.reads.mark_for_resend();
        while let Some((deadline, flight)) = self.deadlines.first().copied() {
            if now < deadline {
                break;
            }
            self.deadlines.pop_first();
            self.overdue(flight, now);
            // Reads behind it may have the same deadline and a buffered reply.
            self.accept_ready_reads();
        }
        self.check_held();
        self.time_out_waits(now);
        self.time_out_blocked(now);
        self.check_queued(now, routing);
    }
}

/// The error for an invalid request.
pub(crate) fn invalid(message: impl Into<String>) -> Failure {
    Failure::new(ErrorKind::Invalid, message)
}
