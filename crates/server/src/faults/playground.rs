//! Runs a command on a chosen member, even behind an injected cut, for the dashboard's playground.
//!
//! Requests and replies travel on the connections for fault requests, which are never cut. Both
//! nodes need `--allow-faults`. The node that the client is connected to has checked its
//! permissions.
//!
//! [`Playground`] does no I/O. `driver::faults` connects it to the links and to the core.

use crate::frontends::http::Completion;
use crate::limits::{MAX_FAULT_COMMANDS, MAX_FAULT_MESSAGE_BYTES};
use bytes::Bytes;
use proto::ids::NodeId;
use proto::peer::admin::AdminMessage;
use proto::request::outcome::{Outcome, State};
use proto::time::Mono;
use proto::values::reply::Reply;
use resp::support::{error_reply, json_of};
use std::collections::BTreeMap;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::oneshot::{Receiver, Sender};

/// The member that sent a command, and its number for it.
pub(crate) type Origin = (NodeId, u64);

/// The commands in flight from and on this node.
#[derive(Debug)]
pub(crate) struct Playground {
    next_number: u64,
    asked: BTreeMap<Origin, Sender<Reply>>,
    received: Vec<(Origin, Vec<Bytes>)>,
    running: Vec<(Origin, Mono, Receiver<Completion>)>,
    outgoing: Vec<(NodeId, AdminMessage)>,
}

impl Playground {
    /// `first_number` must be random, so that a reply for an earlier process matches no request.
    pub(crate) fn new(first_number: u64) -> Playground {
        let (asked, received, running, outgoing) = Default::default();
        Playground { next_number: first_number, asked, received, running, outgoing }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.received.is_empty() && self.running.is_empty() && self.outgoing.is_empty()
    }

    /// Sends a command to a member. The client has its own timeout.
    pub(crate) fn ask(&mut self, to: NodeId, words: Vec<Bytes>, client: Sender<Reply>) {
        self.asked.retain(|_, client| !client.is_closed());
        if self.asked.len() >= MAX_FAULT_COMMANDS {
            return drop(client.send(busy()));
        }
        let number = self.next_number;
        self.next_number = number.wrapping_add(1);
        self.asked.insert((to, number), client);
        self.outgoing.push((to, AdminMessage::Request { number, client: String::new(), words }));
    }

    /// Handles a message from a member, or from this node itself.
    pub(crate) fn receive(&mut self, from: NodeId, message: AdminMessage) {
        match message {
            AdminMessage::Request { number, .. }
                if self.received.len() + self.running.len() >= MAX_FAULT_COMMANDS =>
            {
                self.reply((from, number), busy());
            }
            AdminMessage::Request { number, words, .. } => self.received.push(((from, number), words)),
            AdminMessage::Reply { number, reply } => {
                // If the receiver is gone, the client has disconnected.
                drop(self.asked.remove(&(from, number)).map(|client| client.send(reply)));
            }
            AdminMessage::Script(_) | AdminMessage::ForgetScripts => {}
        }
    }

    /// Fails the commands for a member that refuses connections. Returns whether there were any.
    pub(crate) fn is_down(&mut self, node: NodeId) -> bool {
        let failed: Vec<_> = self.asked.extract_if(.., |(to, _), _| *to == node).collect();
        let has_failed = !failed.is_empty();
        for (_, client) in failed {
            drop(client.send(Reply::error(format!("UNREACHABLE node {node} is down"))));
        }
        has_failed
    }

    /// The commands to run here. Each needs [`Playground::reply`] or [`Playground::started`].
    pub(crate) fn take_received(&mut self) -> Vec<(Origin, Vec<Bytes>)> {
        std::mem::take(&mut self.received)
    }

    /// Records that the core is running a command.
    pub(crate) fn started(&mut self, origin: Origin, completion: Receiver<Completion>, now: Mono) {
        self.running.push((origin, now, completion));
    }

    pub(crate) fn reply(&mut self, (to, number): Origin, reply: Reply) {
        let fits = reply.weight_bytes() < MAX_FAULT_MESSAGE_BYTES - 1024;
        let reply = if fits { reply } else { Reply::error("ERR the reply is too long for the playground") };
        self.outgoing.push((to, AdminMessage::Reply { number, reply }));
    }

    /// The messages to send, including the replies of the commands that have completed.
    pub(crate) fn take_outgoing(&mut self, now: Mono) -> Vec<(NodeId, AdminMessage)> {
        for (origin, started, mut completion) in std::mem::take(&mut self.running) {
            match completion.try_recv() {
                Ok(completion) => {
                    self.reply(origin, describe(completion, (now - started).as_micros() as u64))
                }
                Err(TryRecvError::Empty) => self.running.push((origin, started, completion)),
                Err(TryRecvError::Closed) => {}
            }
        }
        std::mem::take(&mut self.outgoing)
    }
}

fn busy() -> Reply {
    Reply::error(format!("TRYAGAIN {MAX_FAULT_COMMANDS} playground commands are already in progress"))
}

/// The result of a data command as JSON.
fn describe((outcome, achieved): Completion, duration_us: u64) -> Reply {
    let (reply, level) = match outcome {
        Outcome::Done { reply, .. } => (reply, Some(achieved.level.name())),
        Outcome::Failed(failure) => (error_reply(&failure, true), None),
    };
    let json = serde_json::json!({
        "reply": (!reply.is_error()).then(|| json_of(&reply)),
        "error": reply.is_error().then(|| json_of(&reply)),
        "level": level,
        "tentative": level.is_some() && achieved.state == State::Tentative,
        "session": achieved.token,
        "duration_us": duration_us,
    });
    Reply::bulk(json.to_string())
}
