//! Handles the messages of the node's other workers, and runs the `node_wide` commands.

use crate::admission::COMMANDS_PER_TURN;
use crate::commands::{client_kill, connection_commands, server_commands};
use crate::connection::Connection;
use crate::connection::dispatch::Dispatch;
use crate::limits::MAX_ADMIN_MESSAGES;
use crate::node_wide::Parked;
use crate::node_wide::figures::{ListedClient, WorkerFigures};
use crate::node_wide::needs::Need;
use crate::node_wide::relayed::{Caller, Forwarded, Relayer};
use crate::node_wide::rounds::{Detail, Round};
use crate::siblings::{FrontendMessage, Sibling, SiblingMessage};
use crate::state::context::Context;
use crate::{INDEX_BITS, Port, RespFrontend};
use bytes::Bytes;
use node::Core;
use proto::commands::{ConnectionCommand, Family, Row, ServerCommand};
use proto::ids::{ConnectionId, CoreId, RequestId};
use proto::request::outcome::{Achieved, Certificate, Outcome};
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::sync::Arc;

impl RespFrontend {
    /// The worker that serves a connection.
    pub fn core_of(&self, connection: ConnectionId) -> CoreId {
        self.layout.core_of_number(connection.0 >> INDEX_BITS)
    }

    /// Handles a message from another frontend.
    pub fn receive_message(&mut self, note: FrontendMessage, core: &mut Core, now: Now) {
        match note.0 {
            SiblingMessage::Monitors(worker, has_some) => self.monitors.set_worker(worker, has_some),
            SiblingMessage::Line(line) => self.send_to_local_monitors(line, core, now),
            SiblingMessage::Script(name, source) => self.shared.scripts.keep_as(name, source),
            SiblingMessage::ForgetScripts => self.shared.scripts.clear(),
            SiblingMessage::Invalidate { reader, to, keys } => self.invalidate(reader, to, keys, core, now),
            SiblingMessage::RedirectBroken { reader, to } => self.redirect_broken(reader, to, core, now),
            SiblingMessage::FlushRedirect { reader, to } => {
                self.write_now(to, core, now);
                self.outbox.send(self.core_of(reader), SiblingMessage::RedirectFlushed { reader });
            }
            SiblingMessage::RedirectFlushed { reader } => {
                self.shared.client_caches.set_awaits_redirect(reader, false);
                self.write_now(reader, core, now);
            }
            SiblingMessage::FiguresWanted(by, round) => self.figures_wanted(by, round, core, now),
            SiblingMessage::FiguresPosted(by, round) => self.rounds.answered(by, round),
            SiblingMessage::Run(command) => self.run_forwarded(&command, core, &mut [], now),
            SiblingMessage::Admin(request) => self.outbox.queue_admin(*request),
            SiblingMessage::Fault(request) => self.outbox.queue_fault(request),
            SiblingMessage::Reply(caller, reply) => self.reply_to(caller, reply, now.mono),
        }
    }

    /// Parks a connection whose command has been put back.
    pub(super) fn park_client(&mut self, connection: &mut Connection, need: Need) {
        connection.park();
        self.park(Parked::Client(connection.id()), need);
    }

    fn park(&mut self, parked: Parked, need: Need) {
        match need {
            Need::Round(detail) => self.rounds.push(parked, detail),
            _ => self.parking.await_all_workers(parked),
        }
    }

    /// Whether commands wait for all workers, or the node must find the client with the most unread
    /// replies.
    pub fn needs_all_workers(&self) -> bool {
        let buffers = &self.shared.buffers;
        self.parking.needs_all_workers() || buffers.replies.bytes() > buffers.hard_limit_bytes()
    }

    /// Runs the commands that have waited for all workers.
    pub(super) fn run_parked(&mut self, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        self.close_slowest_readers(core, others, now);
        if !self.parking.needs_all_workers() {
            return;
        }
        for other in others.iter_mut() {
            self.shared.collect(&mut other.frontend.shared);
        }
        for parked in self.parking.take_for_all_workers() {
            self.resume(parked, core, others, now);
        }
        for other in others.iter_mut() {
            other.frontend.shared.follow(&self.shared);
        }
    }

    fn resume(&mut self, parked: Parked, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        match parked {
            Parked::Driver => self.outbox.set_figures(self.shared.statistics.end_round()),
            Parked::Relayed(command) => self.run_forwarded(&command, core, others, now),
            Parked::Client(id) => {
                let Some(mut connection) = self.connections.take(id) else { return };
                connection.unpark();
                if let Some(head) = connection.take_head() {
                    self.execute(&mut connection, head, core, others, now);
                }
                connection.close_if_ended();
                self.queues.flush_later(&mut connection);
                self.settle(connection, core, now);
            }
        }
    }

    /// Requests the node's figures for the driver, which has one such request at a time.
    pub fn request_figures(&mut self) {
        self.rounds.push(Parked::Driver, Detail::Figures);
    }

    /// Asks the other workers for their figures, and runs the commands that have them. It does not
    /// wait for a worker that `is_slow`: one that is known to be running a slow command.
    #[inline]
    pub fn serve_statistics(&mut self, core: &mut Core, now: Now, is_slow: impl Fn(CoreId) -> bool) {
        if !self.rounds.is_empty() {
            self.advance_rounds(core, now, &is_slow);
        }
    }

    fn advance_rounds(&mut self, core: &mut Core, now: Now, is_slow: &dyn Fn(CoreId) -> bool) {
        for (to, round) in self.rounds.ask() {
            self.outbox.send(to, SiblingMessage::FiguresWanted(self.layout.me, round));
        }
        let (due, is_stale) = self.rounds.take_due(COMMANDS_PER_TURN, is_slow);
        if due.is_empty() {
            return;
        }
        self.post_figures(core, now);
        let figures = Arc::new(self.shared.node_figures());
        self.shared.metrics.statistics_rounds.inc();
        self.shared.metrics.stale_statistics_rounds.inc_by(is_stale.into());
        for parked in due {
            self.shared.statistics.begin_round(figures.clone());
            self.resume(parked, core, &mut [], now);
        }
        self.shared.statistics.end_round();
        self.step_core_inputs(core, now);
    }

    /// Replies to another worker's request for figures.
    fn figures_wanted(&mut self, by: CoreId, round: Round, core: &Core, now: Now) {
        self.post_figures(core, now);
        if round.detail == Detail::Clients {
            let clients = ListedClient::all(self.connections.iter(), now.mono);
            self.shared.statistics.board().post_clients(self.layout.me, clients.collect());
        }
        self.outbox.send(by, SiblingMessage::FiguresPosted(self.layout.me, round));
    }

    pub(crate) fn post_figures(&mut self, core: &Core, now: Now) {
        self.add_to_totals();
        self.shared.statistics.board().post(WorkerFigures::take(core, &self.connections, &self.shared, now));
    }

    /// Adds this frontend's tallies to the metrics, and its records to those of the node.
    pub(super) fn add_to_totals(&mut self) {
        self.tallies.add_to(&self.shared.metrics);
        self.shared.statistics.publish();
    }

    /// At the first worker, begins a relayed command. Its reply will be among
    /// [`crate::Outbox::relayed_replies`].
    pub fn begin_relayed(
        &mut self,
        from: Relayer,
        row: &'static Row,
        argv: &[Bytes],
        core: &mut Core,
        now: Now,
    ) {
        let command = Forwarded { caller: Caller::Node(from), row, argv: argv.to_vec() };
        let waiting = self.shared.metrics.relayed_commands.inc();
        match Need::of(row, argv, core) {
            None => self.run_forwarded(&command, core, &mut [], now),
            _ if waiting >= MAX_ADMIN_MESSAGES as i64 => {
                let why =
                    format!("TRYAGAIN {waiting} relayed commands are already waiting on node {}", self.me);
                self.reply_to(command.caller, Reply::error(why), now.mono);
            }
            Some(Need::Worker(worker)) => self.outbox.send(worker, SiblingMessage::Run(command)),
            Some(need) => self.park(Parked::Relayed(command), need),
        }
        self.step_core_inputs(core, now);
    }

    fn run_forwarded(&mut self, command: &Forwarded, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        let reply = self.run_detached(command.row, &command.argv, core, others, now);
        self.reply_to(command.caller, reply, now.mono);
    }

    /// Runs a command as if a local client had sent it.
    fn run_detached(
        &mut self,
        row: &Row,
        argv: &[Bytes],
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Reply {
        let dispatch = match row.family {
            Family::Connection(ConnectionCommand::ClientKill) => {
                self.client_kill(None, argv, core, others, now)
            }
            Family::Connection(ConnectionCommand::ClientUnblock) => {
                client_kill::unblock(argv, &self.connections, core, others, now)
            }
            Family::Server(ServerCommand::HotKeys) => {
                // The sender has stopped tracking, which this node may have missed.
                if ["start", "reset"].iter().any(|name| argv[1].eq_ignore_ascii_case(name.as_bytes())) {
                    self.hot_keys(&["hotkeys", "stop"].map(Bytes::from), others, now);
                }
                Dispatch::Reply(self.hot_keys(argv, others, now))
            }
            _ => Dispatch::NoReply,
        };
        if let Dispatch::Reply(reply) = dispatch {
            return reply;
        }
        let context =
            Context { now, port: Port::default(), core, connections: &self.connections, siblings: others };
        match row.family {
            Family::Connection(ConnectionCommand::ClientList) => {
                connection_commands::client_list(None, argv, &context, self.shared.statistics.board())
            }
            _ => server_commands::run(row, argv, &context, &mut self.shared),
        }
    }

    /// Stores the reply to an administrative request or a fault command.
    pub fn complete_admin(&mut self, connection: ConnectionId, request: RequestId, reply: Reply, now: Mono) {
        self.reply_to(Caller::Client(connection, request), reply, now);
    }

    /// Takes a reply to its caller, on whichever worker that is.
    pub(super) fn reply_to(&mut self, caller: Caller, reply: Reply, now: Mono) {
        let worker = match caller {
            Caller::Client(connection, _) => self.core_of(connection),
            Caller::Node(_) => CoreId::FIRST,
        };
        match caller {
            _ if worker != self.layout.me => self.outbox.send(worker, SiblingMessage::Reply(caller, reply)),
            Caller::Client(connection, request) => {
                let outcome = Outcome::Done { reply, certificate: Certificate::default() };
                self.complete(connection, request, outcome, Achieved::default(), now);
            }
            Caller::Node(relayer) => {
                self.shared.metrics.relayed_commands.dec();
                self.outbox.reply_to_relayer(relayer, reply);
            }
        }
    }
}
