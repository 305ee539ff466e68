//! Commands that run apart from their client's connection: those that a node has relayed here, and
//! those that a worker has forwarded to the one that they read.

use super::Parked;
use super::needs::Need;
use crate::commands::{connection_commands, server_commands};
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::connection::{Awaited, Connection};
use crate::limits::MAX_ADMIN_MESSAGES;
use crate::siblings::SiblingMessage;
use crate::state::context::Context;
use crate::{Port, RespFrontend, Sibling};
use bytes::Bytes;
use node::Core;
use proto::commands::{ConnectionCommand, Family, Row, ServerCommand, table};
use proto::ids::{ConnectionId, CoreId, NodeId, RequestId};
use proto::outcome::{Achieved, Certificate, Outcome};
use proto::reply::Reply;
use proto::time::{Mono, Now};

/// The member that has relayed a command, which may be this one, and its number for it.
#[derive(Clone, Copy, Debug)]
pub enum Relayer {
    /// As QUARTET RELAY does.
    Admin(NodeId, u64),
    /// As the playground does, across injected faults.
    Playground(NodeId, u64),
}

/// Where a reply goes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Caller {
    Client(ConnectionId, RequestId),
    Node(Relayer),
}

/// Such a command.
#[derive(Debug)]
pub(crate) struct Forwarded {
    caller: Caller,
    row: &'static Row,
    pub(crate) argv: Vec<Bytes>,
}

impl RespFrontend {
    /// At the first worker, begins a relayed command. Its reply will be among
    /// [`RespFrontend::relayed_replies`].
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
            Some(Need::Worker(worker)) => self.outgoing.push((worker, SiblingMessage::Run(command))),
            Some(need) => self.park(Parked::Relayed(command), need),
        }
        self.step_core_inputs(core, now);
    }

    /// Takes the replies to relayed commands since the last call.
    pub fn relayed_replies(&mut self) -> Vec<(Relayer, Reply)> {
        std::mem::take(&mut self.relayed_replies)
    }

    /// Lets another worker run a client's command. Later commands of its connection wait for it.
    pub(crate) fn forward(
        &mut self,
        to: CoreId,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
    ) -> Dispatch {
        let request = connection.reserve_reply(meta);
        connection.await_reply(request, Awaited::Cluster);
        let (caller, row) = (Caller::Client(connection.id(), request), &table()[meta.row]);
        self.outgoing.push((to, SiblingMessage::Run(Forwarded { caller, row, argv: argv.to_vec() })));
        Dispatch::NoReply
    }

    pub(crate) fn run_forwarded(
        &mut self,
        command: &Forwarded,
        core: &mut Core,
        others: &mut [Sibling<'_>],
        now: Now,
    ) {
        let reply = self.run_detached(command.row, &command.argv, core, others, now);
        self.reply_to(command.caller, reply, now.mono);
    }

    /// Takes a reply to its caller, on whichever worker that is.
    pub(crate) fn reply_to(&mut self, caller: Caller, reply: Reply, now: Mono) {
        let worker = match caller {
            Caller::Client(connection, _) => self.core_of(connection),
            Caller::Node(_) => CoreId::FIRST,
        };
        match caller {
            _ if worker != self.layout.me => {
                self.outgoing.push((worker, SiblingMessage::Reply(caller, reply)))
            }
            Caller::Client(connection, request) => {
                let outcome = Outcome::Done { reply, certificate: Certificate::default() };
                self.complete(connection, request, outcome, Achieved::default(), now);
            }
            Caller::Node(relayer) => {
                self.shared.metrics.relayed_commands.dec();
                self.relayed_replies.push((relayer, reply));
            }
        }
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
                self.client_unblock(argv, core, others, now)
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
        let mut context = Context {
            now,
            port: Port::default(),
            core,
            connections: &self.connections,
            siblings: others,
            shared: &mut self.shared,
        };
        match row.family {
            Family::Connection(ConnectionCommand::ClientList) => {
                connection_commands::client_list(None, argv, &context)
            }
            _ => server_commands::run(row, argv, &mut context),
        }
    }
}
