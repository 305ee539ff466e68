//! Cooperation between the frontends of a node's workers, which clients see as one server.
//!
//! The first worker's frontend admits clients and distributes them round-robin. A frontend reaches
//! another's clients through a [`SiblingMessage`]. `node_wide` has the commands on the whole node.

use crate::node_wide::figures::NodeFigures;
use crate::node_wide::relayed::{Caller, Forwarded, Relayer};
use crate::node_wide::rounds::Round;
use crate::{AdminRequest, FaultRequest, RespFrontend};
use bytes::Bytes;
use node::Core;
use proto::ids::{ConnectionId, CoreId, RequestId};
use proto::values::reply::Reply;
use std::sync::Arc;
use worker::siblings::Layout;

/// A worker's core and frontend, borrowed while its thread is paused.
pub struct Sibling<'a> {
    /// Its core.
    pub core: &'a mut Core,
    /// Its frontend.
    pub frontend: &'a mut RespFrontend,
}

/// A message from one worker's frontend to another's.
#[derive(Debug)]
pub struct FrontendMessage(pub(crate) SiblingMessage);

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

/// What a frontend has for the other workers and for the driver, until the driver takes it.
#[derive(Debug)]
pub struct Outbox {
    layout: Layout,
    messages: Vec<(CoreId, SiblingMessage)>,
    admin_requests: Vec<(ConnectionId, RequestId, AdminRequest)>,
    fault_commands: Vec<FaultRequest>,
    relayed_replies: Vec<(Relayer, Reply)>,
    figures: Option<Arc<NodeFigures>>,
}

impl Outbox {
    pub(crate) fn new(layout: Layout) -> Outbox {
        let (messages, admin_requests, fault_commands, relayed_replies) = Default::default();
        Outbox { layout, messages, admin_requests, fault_commands, relayed_replies, figures: None }
    }

    pub(crate) fn send(&mut self, to: CoreId, message: SiblingMessage) {
        self.messages.push((to, message));
    }

    /// Sends a message to every other worker. `message` gets the sender.
    pub(crate) fn send_to_all(&mut self, message: impl Fn(CoreId) -> SiblingMessage) {
        self.messages.extend(self.layout.siblings().map(|to| (to, message(self.layout.me))));
    }

    /// Passes a request to the first worker, whose driver has the links.
    pub(crate) fn queue_admin(&mut self, request: (ConnectionId, RequestId, AdminRequest)) {
        if self.layout.is_first() {
            self.admin_requests.push(request);
        } else {
            self.send(CoreId::FIRST, SiblingMessage::Admin(Box::new(request)));
        }
    }

    /// Passes a request of QUARTET FAULT to the first worker, whose driver has the links.
    pub(crate) fn queue_fault(&mut self, request: FaultRequest) {
        if self.layout.is_first() {
            self.fault_commands.push(request);
        } else {
            self.send(CoreId::FIRST, SiblingMessage::Fault(request));
        }
    }

    pub(crate) fn reply_to_relayer(&mut self, relayer: Relayer, reply: Reply) {
        self.relayed_replies.push((relayer, reply));
    }

    pub(crate) fn set_figures(&mut self, figures: Option<Arc<NodeFigures>>) {
        self.figures = figures;
    }

    /// Whether the driver needs another turn to take something.
    pub(crate) fn has_work(&self) -> bool {
        !self.messages.is_empty() || !self.relayed_replies.is_empty() || !self.admin_requests.is_empty()
    }

    /// Takes the messages for other frontends since the last call.
    pub fn take_messages(&mut self) -> impl Iterator<Item = (CoreId, FrontendMessage)> + use<> {
        std::mem::take(&mut self.messages).into_iter().map(|(to, note)| (to, FrontendMessage(note)))
    }

    /// At the first worker, takes all workers' new requests that involve other nodes.
    pub fn admin_requests(&mut self) -> Vec<(ConnectionId, RequestId, AdminRequest)> {
        std::mem::take(&mut self.admin_requests)
    }

    /// At the first worker, the fault commands of all workers since the last call.
    pub fn fault_commands(&mut self) -> Vec<FaultRequest> {
        std::mem::take(&mut self.fault_commands)
    }

    /// Takes the replies to relayed commands since the last call.
    pub fn relayed_replies(&mut self) -> Vec<(Relayer, Reply)> {
        std::mem::take(&mut self.relayed_replies)
    }

    /// Takes the figures that the driver has requested, once they have arrived.
    pub fn take_figures(&mut self) -> Option<Arc<NodeFigures>> {
        self.figures.take()
    }
}
