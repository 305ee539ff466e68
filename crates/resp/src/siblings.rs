//! Cooperation between the frontends of a node's workers, which clients see as one server.
//!
//! The first worker's frontend admits clients and distributes them round-robin. A frontend reaches
//! another's clients through a [`SiblingMessage`]. `node_wide` has the commands on the whole node.

use super::{AdminRequest, FaultRequest, INDEX_BITS, RespFrontend, ScriptCache, index_of};
use crate::limits::MAX_NODE_REPLY_BYTES;
use crate::node_wide::relayed::{Caller, Forwarded};
use crate::node_wide::rounds::Round;
use bytes::Bytes;
use node::Core;
use proto::ids::{ConnectionId, CoreId, RequestId};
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
    /// This worker asks the receiver to post its figures.
    FiguresWanted(CoreId, Round),
    /// This worker has posted them.
    FiguresPosted(CoreId, Round),
    /// A command that reads the receiver's core.
    Run(Forwarded),
    /// To the first worker: a request that involves other nodes.
    Admin(Box<(ConnectionId, RequestId, AdminRequest)>),
    /// To the first worker: QUARTET FAULT.
    Fault(FaultRequest),
    /// The reply to one of these three.
    Reply(Caller, Reply),
}

impl FrontendMessage {
    /// Its approximate memory use.
    pub fn weight_bytes(&self) -> usize {
        size_of::<SiblingMessage>()
            + match &self.0 {
                SiblingMessage::Line(line) => line.len(),
                SiblingMessage::Script(_, source) => source.len(),
                SiblingMessage::Invalidate { keys, .. } => keys.weight_bytes(),
                SiblingMessage::Run(command) => command.argv.iter().map(Bytes::len).sum(),
                SiblingMessage::Reply(_, reply) => reply.weight_bytes(),
                _ => 0,
            }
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
            SiblingMessage::FiguresWanted(by, round) => self.figures_wanted(by, round, core, now),
            SiblingMessage::FiguresPosted(by, round) => self.rounds.answered(by, round),
            SiblingMessage::Run(command) => self.run_forwarded(&command, core, &mut [], now),
            SiblingMessage::Admin(request) => self.admin_requests.push(*request),
            SiblingMessage::Fault(request) => self.fault_commands.push(request),
            SiblingMessage::Reply(caller, reply) => self.reply_to(caller, reply, now.mono),
        }
    }

    /// Whether commands wait for all workers, or the node must find the client with the most unread
    /// replies.
    pub fn needs_all_workers(&self) -> bool {
        !self.parked.is_empty() || self.shared.buffers.replies.bytes() > MAX_NODE_REPLY_BYTES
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
}
