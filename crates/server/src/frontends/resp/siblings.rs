//! Cooperation between the frontends of a node's workers, which clients see as one server.
//!
//! The first worker's frontend accepts clients and distributes them round-robin. A frontend reaches
//! another's clients through a [`Note`]. A command on the whole node is *parked* until the driver
//! has borrowed all workers (`crate::cores`); later commands of its connection wait.

use super::connection::Connection;
use super::admission::accept::Newcomer;
use super::{KnownScripts, PLACE_BITS, RespFront, place_of};
use bytes::Bytes;
use mio::Registry;
use node::core::Core;
use proto::commands::{Family, Row};
use proto::ids::{ConnectionId, CoreId};
use proto::limits::MAX_NODE_REPLY_BYTES;
use proto::reply::Reply;
use proto::time::Now;

/// Another worker's core and frontend, borrowed while its thread is paused.
pub(crate) struct Sibling<'a> {
    pub core: &'a mut Core,
    pub front: &'a mut RespFront,
}

/// A message from one worker's frontend to another's.
#[derive(Debug)]
pub(crate) enum Note {
    /// A new client for the receiver.
    Newcomer(Newcomer),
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

impl Note {
    /// Its approximate memory use.
    pub(crate) fn weight_bytes(&self) -> usize {
        size_of::<Note>()
            + match self {
                Note::Line(line) => line.len(),
                Note::Script(_, source) => source.len(),
                Note::Invalidate { keys, .. } => keys.weight_bytes(),
                _ => 0,
            }
    }
}

/// Whether a command reads or changes the state of other workers.
pub(super) fn is_about_all_cores(row: &Row) -> bool {
    match row.family {
        Family::Server => {
            !row.name.starts_with("command") && !matches!(row.name, "time" | "role" | "config|get")
        }
        Family::Connection => {
            matches!(row.name, "client|list" | "client|kill" | "client|unblock" | "client|tracking")
        }
        Family::Cluster => row.name == "cluster|info",
        _ => false,
    }
}

impl RespFront {
    /// The worker that serves a connection.
    pub(crate) fn core_of(&self, connection: ConnectionId) -> CoreId {
        self.layout.core_of_number(connection.0 >> PLACE_BITS)
    }

    /// Takes the messages for other frontends since the last call.
    pub(crate) fn notes(&mut self) -> Vec<(CoreId, Note)> {
        std::mem::take(&mut self.notes)
    }

    pub(super) fn note_to_all(&mut self, note: impl Fn() -> Note) {
        self.notes.extend(self.layout.siblings().map(|core| (core, note())));
    }

    /// Handles a message from another frontend.
    pub(crate) fn take_note(&mut self, note: Note, registry: &Registry, core: &mut Core, now: Now) {
        match note {
            Note::Newcomer(newcomer) => self.welcome(newcomer, registry, now.mono),
            Note::Monitors(at, true) => drop(self.monitoring_cores.insert(at)),
            Note::Monitors(at, false) => drop(self.monitoring_cores.remove(&at)),
            Note::Line(line) => self.show_here(line, core, now),
            Note::Script(name, source) => self.shared.scripts.keep_as(name, source),
            Note::ForgetScripts => self.shared.scripts = KnownScripts::default(),
            Note::Invalidate { reader, to, keys } => self.invalidate(reader, to, keys, core, now),
            Note::RedirectBroken { reader, to } => self.redirect_broken(reader, to, core, now),
            Note::FlushRedirect { reader, to } => self.flush_redirect(reader, to, core, now),
            Note::RedirectFlushed { reader } => self.redirect_flushed(reader, core, now),
        }
    }

    /// Whether this command must wait for the other workers.
    pub(super) fn must_park(&self, connection: &Connection, row: &Row) -> bool {
        let transaction = &connection.session.transaction;
        !self.layout.is_alone()
            && connection.session.is_authenticated
            && match transaction.is_open() {
                true => row.name == "exec" && transaction.has_own(is_about_all_cores),
                false => is_about_all_cores(row),
            }
    }

    /// Whether commands wait for all workers, or the node must find the client with the most unread
    /// replies.
    pub(crate) fn wants_all_cores(&self) -> bool {
        !self.parked.is_empty()
            || !self.admin_requests.is_empty()
            || self.shared.buffers.replies.bytes() > MAX_NODE_REPLY_BYTES
    }

    /// Closes the clients with the most unread replies until the node is within its budget.
    pub(super) fn close_fattest(&mut self, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        let mut all: Vec<_> = others
            .iter_mut()
            .map(|other| (&mut *other.front, &mut *other.core))
            .chain([(self, core)])
            .collect();
        while all.iter().map(|(front, _)| front.shared.buffers.replies.own_bytes).sum::<usize>()
            > MAX_NODE_REPLY_BYTES
        {
            let clients = all.iter().enumerate().flat_map(|(of, (front, _))| {
                front.connections.iter().flatten().map(move |client| (client.reply_bytes(), of, client.id))
            });
            let Some((_, of, id)) = clients.max() else { return };
            let (front, core) = &mut all[of];
            front.end(
                place_of(id),
                core,
                now,
                "it does not read its replies, and the node's reply buffers are full",
            );
            front.count_broadcasts();
        }
    }

    /// Runs the parked commands.
    pub(crate) fn run_parked(&mut self, core: &mut Core, others: &mut [Sibling<'_>], now: Now) {
        self.close_fattest(core, others, now);
        if self.parked.is_empty() {
            return;
        }
        others.iter_mut().for_each(|other| self.shared.collect(&mut other.front.shared));
        for ticket @ (at, _) in std::mem::take(&mut self.parked) {
            let Some(mut connection) = self.take(ticket) else { continue };
            connection.is_parked = false;
            if let Some(head) = connection.head.take() {
                self.execute(&mut connection, head, core, others, now);
            }
            connection.is_closing |= connection.has_ended && !connection.has_unbegun();
            if !std::mem::replace(&mut connection.is_dirty, true) {
                self.dirty.push(at);
            }
            self.settle(at, connection, Ok(()), core, now);
        }
        others.iter_mut().for_each(|other| other.front.shared.follow(&self.shared));
    }
}
