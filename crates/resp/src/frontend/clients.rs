//! The life of a connection: how it is opened, follows its user, and is closed.

use super::DRAIN_GRACE;
use crate::access::check_blocked_watch;
use crate::admission::accept::Admitted;
use crate::admission::queues::Lane;
use crate::budgets::Eviction;
use crate::commands::{client_kill, pubsub};
use crate::connection::dispatch::Dispatch;
use crate::connection::timeouts::Timeout;
use crate::connection::transport::Transport;
use crate::connection::{Connection, ConnectionLoad, Peer};
use crate::exchange::{ExchangeRequest, Responder};
use crate::limits::MAX_HTTP_EXCHANGES;
use crate::security::users::log::Context;
use crate::{RespFrontend, Sibling, access, client_id};
use bytes::Bytes;
use core::net::SocketAddr;
use node::Core;
use proto::commands::resolve;
use proto::ids::ConnectionId;
use proto::limits::MAX_SMALL_REPLY_BYTES;
use proto::request::error::{ErrorKind, Failure};
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use std::time::Duration;
use worker::io::Input;

impl RespFrontend {
    /// Opens a connection on this worker. A driver that chooses workers in this way must not also
    /// use [`RespFrontend::admit`], which could assign the same ID.
    pub fn connect(&mut self, peer: Peer, transport: Box<dyn Transport>, now: Mono) -> ConnectionId {
        let admitted = self.acceptor.admit(self.layout.me, peer.remote, self.shared.rejections(), now);
        self.open_connection(admitted, peer, transport, now)
    }

    /// The error for a new client if there is no room even to close it gracefully. The driver holds
    /// `negotiating` connections that it has not passed on yet.
    pub fn reject_at_once(
        &mut self,
        remote: SocketAddr,
        negotiating: usize,
        now: Mono,
    ) -> Option<&'static str> {
        self.acceptor.reject_at_once(remote, negotiating, self.shared.rejections(), now)
    }

    /// Assigns a client to a worker, round-robin. Only the first worker does this.
    pub fn admit(&mut self, remote: SocketAddr, now: Mono) -> Admitted {
        self.acceptor.admit(self.acceptor.next_worker(), remote, self.shared.rejections(), now)
    }

    /// Forgets a client whose connection cannot be opened.
    pub fn abandon(&mut self, _client: Admitted) {
        self.acceptor.release();
    }

    /// The setting `tcp-keepalive`.
    pub fn keepalive(&self) -> Duration {
        self.shared.settings.seconds("tcp-keepalive")
    }

    /// The index that the next connection gets, for [`RespFrontend::ready_at`].
    pub fn next_index(&self) -> usize {
        self.connections.next_index()
    }

    /// Serves a client that was assigned to this worker, or only sends it its rejection.
    pub fn open_connection(
        &mut self,
        client: Admitted,
        peer: Peer,
        transport: Box<dyn Transport>,
        now: Mono,
    ) -> ConnectionId {
        let Admitted { worker, rejection, number } = client;
        debug_assert_eq!(worker, self.layout.me);
        self.shared.metrics.connected_clients.inc();
        self.shared.metrics.client_addresses.opened(peer.remote.ip());
        self.shared.metrics.security.plaintext_clients.inc_by(transport.is_plaintext().into());
        let id = self.connections.add(number, Some(transport));
        let peer = Peer { id: client_id(self.me, number), ..peer };
        let mut connection = Connection::new(id, peer, self.reply_budget().clone(), now);
        if let Some(rejection) = rejection {
            connection.reply(Reply::error(rejection), now);
            connection.close();
            self.queues.flush_later(&mut connection);
        } else {
            let security = &self.shared.security;
            let by_certificate = security
                .log_in_by_certificate(connection.peer().certificate.names(), connection.peer().remote);
            connection.begin_session(by_certificate, security);
            self.shared.statistics.count_accepted_client();
            self.shared.metrics.connections_accepted.inc();
            self.queues.push(Lane::Ready, &mut connection);
        }
        self.connections.put_back(Box::new(connection));
        id
    }

    /// Begins an exchange. Its commands start in the next turn.
    pub fn begin_exchange(
        &mut self,
        request: ExchangeRequest,
        responder: Box<dyn Responder>,
        core: &mut Core,
        now: Now,
    ) {
        if self.shared.metrics.http_exchanges.get() >= MAX_HTTP_EXCHANGES as i64 {
            let why = format!(
                "{MAX_HTTP_EXCHANGES} requests with commands are in progress; nothing was applied: retry later"
            );
            return responder.send(Err(Failure::new(ErrorKind::Retry, why)));
        }
        self.shared.metrics.http_exchanges.inc();
        let id = self.connections.add(self.acceptor.number_exchange(), None);
        let budget = self.reply_budget().clone();
        let mut connection = request.open(id, self.shared.startup.port(), responder, budget, core, now);
        if connection.awaited_request().is_none() {
            self.queues.push(Lane::Idle, &mut connection);
        }
        self.connections.put_back(connection);
    }

    /// Applies changed users to all connections. None may be taken out of the table.
    #[inline]
    pub(super) fn follow_users(&mut self, core: &mut Core, now: Now) {
        let generation = self.shared.security.users.generation();
        if std::mem::replace(&mut self.users_generation, generation) == generation {
            return;
        }
        for at in self.connections.indexes() {
            if let Some(mut connection) = self.connections.take_at(at) {
                self.reauthorize(&mut connection, core, now);
                self.settle(connection, core, now);
            }
        }
    }

    /// Gives a connection the current rules of its user. Closes it if the user was deleted or may
    /// no longer receive the messages that it has asked for, or if its certificate is revoked.
    pub(super) fn reauthorize(&mut self, connection: &mut Connection, core: &mut Core, now: Now) {
        let table = self.shared.security.users.table();
        connection.session_mut().users_generation = table.generation;
        if connection.peer().certificate.is_revoked() {
            connection.session_mut().account = None;
            return self.end_session(connection, core, now);
        }
        let Some(before) = &connection.session().account else {
            if let Some(default) = self.shared.security.anonymous(connection.peer()) {
                connection.log_in(default);
            }
            return;
        };
        let has_other_rights =
            table.successor(before).is_some_and(|after| after.user.rights != before.user.rights);
        connection.session_mut().account = table
            .successor(before)
            .filter(|account| access::may_keep_messages(&self.shared.client_caches, connection, account));
        if connection.session().account.is_none() {
            self.end_session(connection, core, now);
        } else if let Some(argv) = connection.blocking_command()
            && let Ok(row) = resolve(argv)
            && let Err(error) = access::check(
                &self.shared.security,
                connection,
                row,
                argv,
                connection.session().database,
                Context::TopLevel,
                now,
            )
            .and_then(|()| check_blocked_watch(argv, has_other_rights))
        {
            connection.deny_blocked(error);
            core.step(now, Input::Unblock { connection: connection.id(), with_error: false });
        }
    }

    /// The commands in flight still get their replies, but none blocks any longer.
    fn end_session(&mut self, connection: &mut Connection, core: &mut Core, now: Now) {
        connection.close();
        connection.session_mut().is_monitor = false;
        self.shared.tracking(&mut self.queues).stop(connection.id());
        pubsub::unsubscribe_all(connection, core, now);
        if connection.is_blocked() {
            connection.deny_blocked(Reply::error("NOPERM this user was deleted or revoked"));
            core.step(now, Input::StopWaiting { connection: connection.id() });
        }
    }

    /// When a migration begins, disconnects the blocked clients, which would pop what it copies.
    #[inline]
    pub(super) fn follow_migration(&mut self, core: &mut Core, now: Now) {
        if std::mem::replace(&mut self.migration, core.migration()) != core.migration()
            && self.migration.is_migrating()
        {
            self.disconnect_all(&Connection::is_blocked, core, now, "it was blocked when a migration began");
        }
    }

    /// Runs once a second, for timeouts and other work that no event triggers.
    pub(super) fn sweep(&mut self, core: &mut Core, now: Now) {
        if cfg!(debug_assertions) {
            self.connections.check_invariants();
        }
        self.monitors.forget_departed(&self.connections, &mut self.outbox);
        self.rdb_transfers.announce(&mut self.connections, &mut self.queues, now.mono);
        self.shared.hot_keys.poll(&*self.shared.host, now.mono);
        // This finds the paused clients that have disconnected.
        self.retry_paused(core, now);
        self.shared.statistics.sample_rates(now.mono);
        if !self.layout.is_alone() {
            self.post_figures(core, now);
        }
        if self.layout.is_first()
            && self.shared.statistics.board().totals().activity.is_due(self.shared.host.wall_ms())
        {
            self.add_to_totals();
            self.shared
                .statistics
                .board()
                .totals()
                .activity
                .sample(&self.shared.metrics.levels, self.shared.host.wall_ms());
        }
        self.sweep_budgets(core);
        let idle_timeout = self.shared.settings.seconds("timeout");
        for at in self.connections.indexes() {
            let Some(mut connection) = self.connections.take_at(at) else { continue };
            let buffers = &mut self.shared.buffers;
            if buffers.claims.is_evicted(connection.id()) && connection.evict_input(now.mono) {
                buffers.claims.remove(connection.id());
                self.queues.flush_later(&mut connection);
            }
            let is_crowded = buffers.are_replies_crowded();
            let eviction = if is_crowded { buffers.budgets.replies.eviction() } else { Eviction::Unneeded };
            let timeout = connection.sweep(idle_timeout, eviction, now.mono);
            if let Some(Timeout::Slow(why)) = &timeout {
                tracing::warn!("closed the connection of client {}: {why}", connection.label());
                if connection.reply_bytes() > 0 {
                    self.shared.count_slow_reader();
                }
            }
            match timeout {
                Some(_) => self.remove(*connection, core, now),
                None => self.settle(connection, core, now),
            }
        }
    }

    /// Reports whether requests wait for the replies of other clients. The first worker then
    /// decides for the whole node whom the budgets evict.
    fn sweep_budgets(&mut self, core: &Core) {
        let buffers = &self.shared.buffers;
        let has_backlog = |id: &ConnectionId| self.connections.get(*id).is_some_and(Connection::has_backlog);
        if buffers.free_reply_bytes() == 0 && !core.connections_without_room().iter().all(has_backlog) {
            buffers.budgets.replies.note_wanted();
            // Replies behind a deferred one can fill the budget, and no client can read those.
            let is_held = |it: &Connection| it.reply_bytes() > MAX_SMALL_REPLY_BYTES;
            if self.connections.iter().any(is_held) {
                buffers.ask_for_overdraft(self.layout.count());
            }
        }
        if buffers.are_replies_crowded() && self.connections.iter().any(Connection::has_backlog) {
            buffers.budgets.replies.note_backlog();
        }
        if self.layout.is_first() {
            buffers.budgets.follow_limit(core.memory_limit_bytes());
            buffers.budgets.requests.sweep();
            buffers.budgets.replies.sweep();
        }
    }

    /// Stops taking commands. For a short grace period, new commands get an error that tells the
    /// client to retry on another node. After that, each connection closes once the replies to its
    /// commands in flight are written.
    pub fn drain(&mut self, core: &mut Core, now: Now) {
        self.shared.pause = Default::default();
        let until = *self.drains_until.get_or_insert(now.mono + DRAIN_GRACE);
        if now.mono < until {
            return;
        }
        for at in self.connections.indexes() {
            if let Some(mut connection) = self.connections.take_at(at) {
                connection.close();
                self.settle(connection, core, now);
            }
        }
    }

    /// Whether every client has received its replies.
    pub fn is_empty(&self) -> bool {
        self.connections
            .iter()
            .all(|connection| connection.lingering_since().is_some() && !connection.is_readable())
    }

    /// CLIENT KILL, on all workers.
    pub(super) fn client_kill(
        &mut self,
        caller: Option<&Connection>,
        argv: &[Bytes],
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) -> Dispatch {
        client_kill::kill(caller, argv, &self.shared.security.users.table(), now, |is_match| {
            let all =
                others.iter_mut().map(|other| (&mut *other.frontend, &mut *other.core)).chain([(self, core)]);
            let why = "another client sent CLIENT KILL";
            all.map(|(frontend, core)| frontend.disconnect_all(is_match, core, now, why)).sum()
        })
    }

    /// Closes the connections that match, and returns their number.
    fn disconnect_all(
        &mut self,
        is_match: &dyn Fn(&Connection) -> bool,
        core: &mut Core,
        now: Now,
        why: &str,
    ) -> usize {
        let matching: Vec<_> =
            self.connections.iter().filter(|it| is_match(it)).map(Connection::id).collect();
        for id in &matching {
            self.disconnect(*id, core, now, why);
        }
        matching.len()
    }

    /// Closes the clients with the most unread replies until the node is within its hard limit.
    pub(super) fn close_slowest_readers(&mut self, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        let limit_bytes = self.shared.buffers.hard_limit_bytes();
        let mut all: Vec<_> = others
            .iter_mut()
            .map(|other| (&mut *other.frontend, &mut *other.core))
            .chain([(self, core)])
            .collect();
        while all.iter().map(|(frontend, _)| frontend.shared.buffers.replies.own_bytes).sum::<usize>()
            > limit_bytes
        {
            let clients = all.iter().enumerate().flat_map(|(of, (frontend, _))| {
                frontend
                    .connections
                    .iter()
                    .map(move |client| (client.ordinary_reply_bytes(), of, client.id()))
            });
            let Some((_, of, id)) = clients.max() else { return };
            let (frontend, core) = &mut all[of];
            frontend.disconnect(
                id,
                core,
                now,
                "it does not read its replies, and the node's reply buffers are full",
            );
            frontend.shared.count_slow_reader();
            frontend.count_broadcasts();
        }
    }

    /// Closes the clients that have stopped reading until the node's large values are within its
    /// hard limit too. Another node admits writes with such replies by its own room.
    #[cold]
    pub(super) fn close_silent_readers(&mut self, core: &mut Core, now: Now) {
        self.shared.buffers.budgets.replies.note_wanted();
        let silent = self.connections.iter().filter(|it| it.has_stopped_reading(now.mono));
        for id in silent.map(Connection::id).collect::<Vec<_>>() {
            if !self.shared.buffers.is_beyond_hard_limit() {
                return;
            }
            self.disconnect(
                id,
                core,
                now,
                "it does not read its replies, and the node's reply buffers are full",
            );
            self.shared.count_slow_reader();
        }
    }

    pub(super) fn disconnect(&mut self, id: ConnectionId, core: &mut Core, now: Now, why: &str) {
        if let Some(connection) = self.connections.take(id) {
            tracing::warn!("closed the connection of client {}: {why}", connection.label());
            self.remove(*connection, core, now);
        }
    }

    /// Releases everything that a connection has held.
    #[cold]
    pub(super) fn remove(&mut self, mut connection: Connection, core: &mut Core, now: Now) {
        self.account(ConnectionLoad::default(), connection.accounted());
        self.shared.buffers.claims.remove(connection.id());
        if let Some(transport) = self.connections.remove(connection.id()) {
            self.acceptor.release();
            self.shared.metrics.connected_clients.dec();
            self.shared.metrics.client_addresses.closed(connection.peer().remote.ip());
            self.shared.metrics.security.plaintext_clients.dec_by(transport.is_plaintext().into());
        } else {
            self.shared.metrics.http_exchanges.dec();
        }
        self.shared.statistics.count_errors_of(&mut connection);
        self.rdb_transfers.remove(connection.id());
        self.audits.closed(connection.id());
        self.shared.tracking(&mut self.queues).stop(connection.id());
        core.step(now, Input::ConnectionClosed { connection: connection.id() });
        connection.end_exchange();
    }
}
