//! Cooperation between the frontends of a node's workers, which clients see as one server.
//!
//! The first worker's frontend admits clients and distributes them round-robin. A frontend reaches
//! another's clients through a [`SiblingMessage`]. A command on the whole node is *parked* until
//! the driver has borrowed all workers; later commands of its connection wait.

use super::connection::{Connection, Queue};
use super::{INDEX_BITS, RespFrontend, ScriptCache, index_of};
use bytes::Bytes;
use node::core::Core;
use proto::commands::{
    ClusterCommand, ConnectionCommand, Family, Row, ServerCommand, TrackingCommand, TransactionCommand,
};
use proto::ids::{ConnectionId, CoreId};
use proto::limits::MAX_NODE_REPLY_BYTES;
use proto::reply::Reply;
use proto::time::Now;

/// A worker's core and frontend, borrowed while its thread is paused.
pub struct Sibling<'a> {
    /// Its core.
    pub core: &'a mut Core,
    /// Its frontend.
    pub frontend: &'a mut RespFrontend,
}

/// A message from one worker's frontend to another's.
#[derive(Debug)]
pub struct FrontendMessage(SiblingMessage);

/// Its content.
#[derive(Debug)]
pub(crate) enum SiblingMessage {
    /// Whether this worker has MONITOR clients.
    Monitors(CoreId, bool),
    /// A line for MONITOR clients.
    Line(String),
    /// A script to cache: its SHA-1 and source.
    Script(Bytes, Bytes),
    /// SCRIPT FLUSH.
    ForgetScripts,
    /// An invalidation for `reader`, whose REDIRECT target `to` belongs to the receiver.
    Invalidate { reader: ConnectionId, to: ConnectionId, keys: Reply },
    /// The REDIRECT target has disconnected.
    RedirectBroken { reader: ConnectionId, to: ConnectionId },
    /// A reply to the reader waits until the receiver has written those messages.
    FlushRedirect { reader: ConnectionId, to: ConnectionId },
    /// The invalidations were written.
    RedirectFlushed { reader: ConnectionId },
}

impl FrontendMessage {
    /// Its approximate memory use.
    pub fn weight_bytes(&self) -> usize {
        size_of::<SiblingMessage>()
            + match &self.0 {
                SiblingMessage::Line(line) => line.len(),
                SiblingMessage::Script(_, source) => source.len(),
                SiblingMessage::Invalidate { keys, .. } => keys.weight_bytes(),
                _ => 0,
            }
    }
}

/// Whether a command reads or changes the state of other workers.
pub(super) fn needs_other_workers(row: &Row) -> bool {
    match row.family {
        Family::Server(command) => !matches!(
            command,
            ServerCommand::Command
                | ServerCommand::CommandCount
                | ServerCommand::CommandDocs
                | ServerCommand::CommandGetKeys
                | ServerCommand::CommandGetKeysAndFlags
                | ServerCommand::CommandInfo
                | ServerCommand::CommandList
                | ServerCommand::ConfigGet
                | ServerCommand::Help
                | ServerCommand::QuartetFeed
                | ServerCommand::Role
                | ServerCommand::Time
        ),
        Family::Connection(command) => matches!(
            command,
            ConnectionCommand::ClientKill
                | ConnectionCommand::ClientList
                | ConnectionCommand::ClientPause
                | ConnectionCommand::ClientUnpause
                | ConnectionCommand::ClientUnblock
                | ConnectionCommand::Tracking(TrackingCommand::Tracking)
        ),
        Family::Cluster(command) => command == ClusterCommand::Info,
        _ => false,
    }
}

impl RespFrontend {
    /// The worker that serves a connection.
    pub fn core_of(&self, connection: ConnectionId) -> CoreId {
        self.layout.core_of_number(connection.0 >> INDEX_BITS)
    }

    /// Takes the messages for other frontends since the last call.
    pub fn take_messages(&mut self) -> impl Iterator<Item = (CoreId, FrontendMessage)> + use<> {
        std::mem::take(&mut self.outgoing).into_iter().map(|(to, note)| (to, FrontendMessage(note)))
    }

    pub(super) fn send_to_siblings(&mut self, note: impl Fn() -> SiblingMessage) {
        self.outgoing.extend(self.layout.siblings().map(|core| (core, note())));
    }

    /// Handles a message from another frontend.
    pub fn receive_message(&mut self, note: FrontendMessage, core: &mut Core, now: Now) {
        match note.0 {
            SiblingMessage::Monitors(at, true) => drop(self.monitoring_cores.insert(at)),
            SiblingMessage::Monitors(at, false) => drop(self.monitoring_cores.remove(&at)),
            SiblingMessage::Line(line) => self.send_to_local_monitors(line, core, now),
            SiblingMessage::Script(name, source) => self.shared.scripts.keep_as(name, source),
            SiblingMessage::ForgetScripts => self.shared.scripts = ScriptCache::new(&*self.shared.host),
            SiblingMessage::Invalidate { reader, to, keys } => self.invalidate(reader, to, keys, core, now),
            SiblingMessage::RedirectBroken { reader, to } => self.redirect_broken(reader, to, core, now),
            SiblingMessage::FlushRedirect { reader, to } => self.flush_redirect(reader, to, core, now),
            SiblingMessage::RedirectFlushed { reader } => self.redirect_flushed(reader, core, now),
        }
    }

    /// Whether this command must wait for the other workers.
    pub(super) fn must_park(&self, connection: &Connection, row: &Row) -> bool {
        let transaction = &connection.session().transaction;
        !self.layout.is_alone()
            && connection.session().account.is_some()
            && match transaction.is_open() {
                true => {
                    matches!(row.family, Family::Transaction(TransactionCommand::Exec))
                        && transaction.has_own(needs_other_workers)
                }
                false => needs_other_workers(row),
            }
    }

    /// Whether commands wait for all workers, or the node must find the client with the most unread
    /// replies.
    pub fn needs_all_workers(&self) -> bool {
        !self.parked.is_empty()
            || !self.admin_requests.is_empty()
            || self.shared.buffers.replies.bytes() > MAX_NODE_REPLY_BYTES
    }

    /// Closes the clients with the most unread replies until the node is within its budget.
    pub(super) fn close_slowest_readers(&mut self, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        let mut all: Vec<_> = others
            .iter_mut()
            .map(|other| (&mut *other.frontend, &mut *other.core))
            .chain([(self, core)])
            .collect();
        while all.iter().map(|(frontend, _)| frontend.shared.buffers.replies.own_bytes).sum::<usize>()
            > MAX_NODE_REPLY_BYTES
        {
            let clients = all.iter().enumerate().flat_map(|(of, (frontend, _))| {
                frontend
                    .connections
                    .iter()
                    .flatten()
                    .map(move |client| (client.reply_bytes(), of, client.id()))
            });
            let Some((_, of, id)) = clients.max() else { return };
            let (frontend, core) = &mut all[of];
            frontend.disconnect(
                index_of(id),
                core,
                now,
                "it does not read its replies, and the node's reply buffers are full",
            );
            frontend.count_broadcasts();
        }
    }

    /// Runs the parked commands.
    pub(crate) fn run_parked(&mut self, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        self.close_slowest_readers(core, others, now);
        if self.parked.is_empty() {
            return;
        }
        others.iter_mut().for_each(|other| self.shared.collect(&mut other.frontend.shared));
        for ticket @ (at, _) in std::mem::take(&mut self.parked) {
            let Some(mut connection) = self.take(ticket) else { continue };
            connection.unpark();
            if let Some(head) = connection.take_head() {
                self.execute(&mut connection, head, core, others, now);
            }
            connection.close_if_ended();
            if connection.enter(Queue::Flush) {
                self.dirty.push(at);
            }
            self.settle(at, connection, Ok(()), core, now);
        }
        others.iter_mut().for_each(|other| other.frontend.shared.follow(&self.shared));
    }
}
