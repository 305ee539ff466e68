//! The coordinator executes the requests of one worker's clients. It owns those requests, the
//! sessions of their connections, and the transports that carry them to the shards.
//!
//! Start with `life_cycle`, which follows a request from its arrival to its reply. It draws on:
//!
//! * *Paths.* `plan` splits a command by shard. `transactions` sends what spans shards to the
//!   sequencer; `atomic_reads`, `scanning` and `stream_reads` handle the reads that do.
//! * *Order.* `connections` and `placed_reads` order the requests of a connection within a shard,
//!   and `pipelining`, `read_line`, `held_reads` and `setbacks` across shards. `precedence` and
//!   `stepped_down` order them after this node's weak writes.
//! * *Transports.* Strong writes go through a `write_channel`, weak writes through `tentative`, and
//!   reads through `reads` or `bundled_reads`. `replies` handles what comes back, and `deferrals`
//!   holds the requests whose large replies have found no room.
//! * `tasks` has the commands that wait, and `watch` finds the changes for a change stream.
//! * `conditions` has what the core reports about the node and the cluster.
//!
//! The core sets the time before each input. After a batch of inputs it calls
//! [`take_bundles`](Coordinator::take_bundles) once, and then repeats
//! [`send`](Coordinator::send), [`resume`](Coordinator::resume) and
//! [`take_replies`](Coordinator::take_replies) until nothing changes.
//!
//! Invariants: the coordinator accesses no replica, not even a local one, except by messages. A
//! session joins what a request has observed only when the request completes.

mod atomic_reads;
mod bundled_reads;
mod by_group;
mod conditions;
mod connections;
mod deferrals;
mod held_reads;
#[cfg(debug_assertions)]
mod invariants;
mod life_cycle;
pub mod limits;
mod nearest;
mod pipelining;
mod placed_reads;
pub mod plan;
mod precedence;
mod read_line;
mod reads;
mod replies;
mod scanning;
mod setbacks;
mod shortcut;
mod stepped_down;
mod stream_reads;
mod tasks;
mod tentative;
mod transactions;
mod watch;
mod write_channel;

pub use held_reads::{DirectStart, ReadTicket};
pub use reads::ReadReply;
pub use shortcut::Shortcut;
pub use watch::WatchUsage;
pub use write_channel::Rejection;

use crate::atomic_reads::KnownTimes;
use crate::conditions::Conditions;
use crate::connections::Connection;
use crate::deferrals::Deferrals;
use crate::life_cycle::schedule::Clock;
use crate::life_cycle::table::Requests;
use crate::life_cycle::{Reason, Task, Wakeup};
use crate::precedence::Precedence;
use crate::reads::PendingReads;
use crate::stepped_down::SteppedDown;
use crate::tasks::blocking::Registrations;
use crate::tentative::{PendingWeakWrites, TimesToShare};
use crate::transactions::script_paths::ScriptPaths;
use crate::watch::Watches;
use crate::write_channel::WriteChannels;
use instruments::Planted;
use instruments::fast_paths::FastPaths;
use maps::IdMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{ConnectionId, CoordinatorId, GroupId, Incarnation, RequestId};
use proto::log::entry::EntryAction;
use proto::log::upload::Chunking;
use proto::peer::abridged::Omission;
use proto::peer::subscribers::ToSubscribers;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Achieved, Lookups, Outcome};
use proto::request::returned::ReturnReason;
use proto::request::session::TokenKey;
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::collections::VecDeque;
use worker::levels::{HeardTimes, Watermarks};
use worker::network::Outbox;
use worker::outcomes::plain;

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

/// What a coordinator is created with.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// Drives random choices, such as that of RANDOMKEY.
    pub seed: u64,
    /// A seed that all workers of the node share.
    pub node_seed: u64,
    /// Whether the node has other workers.
    pub has_siblings: bool,
    /// The number of shards.
    pub shards: u32,
    /// Which values it uploads.
    pub chunking: Chunking,
    /// The fast paths that it takes.
    pub fast_paths: FastPaths,
    /// A bug that is planted to test a checker.
    pub planted: Planted,
}

/// A coordinator's counters.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stats {
    /// The keys that its clients have looked up.
    pub lookups: Lookups,
    /// How often a request has moved to the next step of its ladder.
    pub step_downs: u64,
    /// How many requests were returned, in the order of `ReturnReason::ALL`.
    pub returns: [u64; ReturnReason::ALL.len()],
    /// The number of keys whose weak writes a strong request would follow.
    pub ordered_keys: u64,
    /// How often a request has gone ahead of such a write.
    pub passed_weak_writes: u64,
    /// The requests of one shard that have joined a batch to keep the order of their pipeline.
    pub batched_for_order: u64,
}

/// All requests of one worker's clients.
#[derive(Debug)]
pub struct Coordinator {
    me: CoordinatorId,
    incarnation: Incarnation,
    key: TokenKey,
    seed: u64,
    shards: u32,
    fast_paths: FastPaths,
    planted: Planted,
    clock: Clock,
    wall_ms: u64,
    conditions: Conditions,

    requests: Requests,
    /// Boxed, because the map moves its values on insertion and removal.
    connections: IdMap<ConnectionId, Box<Connection>>,
    wakeups: VecDeque<Wakeup>,

    channels: WriteChannels,
    reads: PendingReads,
    tentative: PendingWeakWrites,
    registrations: Registrations,
    watches: Watches,
    deferrals: Deferrals,

    watermarks: Watermarks,
    heard: HeardTimes,
    precedence: Precedence,
    stepped_down: SteppedDown,
    known_times: KnownTimes,
    script_paths: ScriptPaths,

    replies: Vec<ClientReply>,
    /// Pub/Sub requests from clients, for the subscribers of all nodes.
    orders: Vec<(ConnectionId, RequestId, ToSubscribers)>,
    stats: Stats,
}

impl Coordinator {
    /// Creates the coordinator `me` for this incarnation of its node. `key` signs session tokens.
    pub fn new(me: CoordinatorId, incarnation: Incarnation, key: TokenKey, options: Options) -> Coordinator {
        Coordinator {
            me,
            incarnation,
            key,
            seed: options.seed,
            shards: options.shards,
            fast_paths: options.fast_paths,
            planted: options.planted,
            clock: Clock::default(),
            wall_ms: 0,
            conditions: Conditions::default(),
            requests: Requests::default(),
            connections: IdMap::default(),
            wakeups: VecDeque::new(),
            channels: WriteChannels::new(options.chunking),
            reads: PendingReads::default(),
            tentative: PendingWeakWrites::default(),
            registrations: Registrations::default(),
            watches: Watches::default(),
            deferrals: Deferrals::default(),

            watermarks: Watermarks::default(),
            heard: HeardTimes::default(),
            precedence: Precedence::new(Some(me.node()), options.node_seed, options.has_siblings),
            stepped_down: SteppedDown::default(),
            known_times: KnownTimes::default(),
            script_paths: ScriptPaths::default(),
            replies: Vec::new(),
            orders: Vec::new(),
            stats: Stats::default(),
        }
    }

    /// Sets the time of the following calls.
    #[inline]
    pub fn set_now(&mut self, now: Now) {
        self.clock.now = now.mono;
        self.wall_ms = now.wall_ms;
        self.requests.set_now(now.mono);
    }

    /// When [`timers`](Self::timers) is due, apart from the call at each tick.
    pub fn next_deadline(&self) -> Option<Mono> {
        self.requests.next_timer()
    }

    /// Sends everything that is unsent or due for retransmission. `newest_stamp` is the newest time
    /// that this node has seen of any log or tentative write.
    pub fn send(&mut self, newest_stamp: Timestamp, routing: &Routing, outbox: &mut Outbox) {
        let now = self.clock.now;
        if !self.deferrals.is_empty() {
            self.release_deferred(outbox.room().free_bytes());
        }
        self.channels.send(self.incarnation, now, routing, outbox);
        self.confirm_resent(outbox);
        self.precedence.queue_probes(&mut self.reads, now);
        self.reads.send(self.incarnation, now, routing, outbox);
        let times = TimesToShare { heard: &self.heard, clock: newest_stamp };
        self.tentative.send(self.incarnation, &mut self.precedence, times, now, routing, outbox);
        self.registrations.send(&mut self.requests, self.incarnation, now, routing, outbox);
    }

    /// Lets the requests go on that the latest events have woken. Returns whether there were any.
    pub fn resume(&mut self, routing: &Routing) -> bool {
        self.handle_wakeups(routing) | self.fill_channels(routing) | self.follow_precedence(routing)
    }

    fn handle_wakeups(&mut self, routing: &Routing) -> bool {
        let any = !self.wakeups.is_empty();
        while let Some(wakeup) = self.wakeups.pop_front() {
            match wakeup {
                Wakeup::Queue(connection) => self.advance(connection, routing),
                Wakeup::Read(leg) => self.accept_buffered_reply(leg),
                Wakeup::Parent(id, reply) => match self.requests.peek(id).and_then(|it| it.task.as_ref()) {
                    Some(Task::Blocking(_)) => self.continue_blocking(id, *reply, routing),
                    Some(Task::Watch(_)) => self.names_checked(id, reply.outcome),
                    Some(Task::Wait(_)) | None => {}
                },
            }
        }
        any
    }

    /// Returns the completed replies, and starts the requests that were queued behind them.
    pub fn take_replies(&mut self, routing: &Routing) -> std::vec::Drain<'_, ClientReply> {
        // A request that starts here can complete immediately and extend the list.
        let mut next = 0;
        while let Some(reply) = self.replies.get(next) {
            next += 1;
            if let (Outcome::Done { .. }, Some(connection)) =
                (&reply.outcome, self.connections.get_mut(&reply.connection))
            {
                connection.served = self.clock;
                if let Some(backoff) = &mut connection.backoff {
                    backoff.note_success();
                }
            }
            self.advance(reply.connection, routing);
        }
        self.replies.drain(..)
    }

    /// Hands over the Pub/Sub requests whose turn has come.
    #[inline]
    pub fn take_orders(&mut self) -> Vec<(ConnectionId, RequestId, ToSubscribers)> {
        std::mem::take(&mut self.orders)
    }

    /// Completes a Pub/Sub request that has reached the subscribers of all nodes.
    pub fn told(&mut self, connection: ConnectionId, request: RequestId, reply: Reply) {
        self.replies.push(ClientReply {
            connection,
            request,
            outcome: plain(reply),
            achieved: Achieved::default(),
        });
    }

    /// Drops the requests of a closed connection, except for those in flight.
    pub fn close(&mut self, connection: ConnectionId) {
        let Some(gone) = self.connections.swap_remove(&connection) else { return };
        for id in gone.queue.iter().chain(&gone.blocked_by).chain(&gone.wait) {
            self.end(*id);
        }
        self.deferrals.leave_line(gone.line.counted_bytes());
        // The read queue is gone, so release its buffered replies and let their requests finish.
        self.wakeups.extend(gone.early().map(Wakeup::Read));
    }

    /// Whether no request is in flight.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.requests.is_idle()
    }

    /// The number of requests, without the commands that wait for as long as their clients ask.
    pub fn in_progress(&self) -> usize {
        self.requests.len() - self.requests.parked(Reason::TASKS).count()
    }

    /// Its counters.
    pub fn stats(&self) -> Stats {
        let ordered_keys = self.precedence.ordered_keys() as u64;
        Stats { ordered_keys, passed_weak_writes: self.precedence.passed(), ..self.stats }
    }

    /// The newest watermark of each origin.
    #[inline]
    pub fn watermarks(&self) -> &Watermarks {
        &self.watermarks
    }

    /// The commits that this node's next weak writes follow.
    #[inline]
    pub fn heard_mut(&mut self) -> &mut HeardTimes {
        &mut self.heard
    }

    /// The pending write whose value a group's leader has left out of an append.
    pub fn omitted_write(&self, group: GroupId, omission: &Omission) -> Option<&EntryAction> {
        let is_own = (omission.coordinator, omission.incarnation) == (self.me, self.incarnation);
        if !is_own {
            return None;
        }
        self.channels.get(group)?.action(omission.number)
    }
}

/// The error for an invalid request.
fn invalid(message: impl Into<String>) -> Failure {
    Failure::new(ErrorKind::Invalid, message)
}
