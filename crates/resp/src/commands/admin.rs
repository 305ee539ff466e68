//! QUARTET RELAY and QUARTET DOCTOR. The reply keeps its position in the pipeline until the other
//! nodes have responded to the driver. Also runs the commands that other nodes relay here.

use super::{connection_commands, server_commands};
use crate::connection::Connection;
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::state::context::Context;
use crate::{Gathered, Port, RespFrontend, Sibling};
use bytes::Bytes;
use node::core::Core;
use proto::commands::{ConnectionCommand, Family, Row, ServerCommand};
use proto::ids::{ConnectionId, NodeId, RequestId};
use proto::limits::MAX_RELAYED_COMMAND_BYTES;
use proto::outcome::{Achieved, Certificate, Outcome};
use proto::reply::Reply;
use proto::time::{Mono, Now};

/// A request of an authenticated client that the driver must take to other nodes.
#[derive(Debug)]
pub enum AdminRequest {
    /// Run a command on a member.
    Relay {
        /// The member.
        to: NodeId,
        /// The client's address.
        client: String,
        /// The command.
        words: Vec<Bytes>,
    },
    /// Run a command on all other members, and add their replies.
    Everywhere {
        /// The command.
        words: Vec<Bytes>,
        /// The replies so far.
        gathered: Gathered,
    },
    /// Check the health of the cluster.
    Doctor,
}

/// Rejects a command that is too long to be relayed.
pub fn check_relayed_size(words: &[Bytes]) -> Result<(), Reply> {
    if words.iter().map(|word| word.len() + 1).sum::<usize>() > MAX_RELAYED_COMMAND_BYTES {
        return Err(Reply::error(format!(
            "ERR cannot relay the command: it exceeds {MAX_RELAYED_COMMAND_BYTES} bytes"
        )));
    }
    Ok(())
}

impl RespFrontend {
    /// Queues QUARTET RELAY or QUARTET DOCTOR from an authenticated client.
    pub(crate) fn submit_admin(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
    ) -> Dispatch {
        let request = match argv {
            [_, _, node, words @ ..] => {
                let Some(node) = std::str::from_utf8(node).ok().and_then(|node| node.parse().ok()) else {
                    return Dispatch::Reply(Reply::error(
                        "ERR invalid node ID; use a number from QUARTET STATUS",
                    ));
                };
                AdminRequest::Relay {
                    to: NodeId(node),
                    client: connection.peer().remote.to_string(),
                    words: words.to_vec(),
                }
            }
            _ => AdminRequest::Doctor,
        };
        self.admin_requests.push((connection.id(), connection.reserve_reply(meta), request));
        Dispatch::NoReply
    }

    /// Takes the requests that involve other nodes, since the last call.
    pub fn admin_requests(&mut self) -> Vec<(ConnectionId, RequestId, AdminRequest)> {
        std::mem::take(&mut self.admin_requests)
    }

    /// Stores the reply to one of them, or to a fault command.
    pub fn complete_admin(&mut self, connection: ConnectionId, request: RequestId, reply: Reply, now: Mono) {
        let outcome = Outcome::Done { reply, certificate: Certificate::default() };
        self.complete(connection, request, outcome, Achieved::default(), now);
    }

    /// Runs a relayed command as if a local client had sent it.
    pub(crate) fn run_relayed(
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
        others.iter_mut().for_each(|other| self.shared.collect(&mut other.frontend.shared));
        let mut context = Context {
            now,
            port: Port::default(),
            core,
            connections: &self.connections,
            siblings: others,
            shared: &mut self.shared,
        };
        let reply = match row.family {
            Family::Connection(ConnectionCommand::ClientList) => {
                connection_commands::client_list(None, argv, &context)
            }
            _ => server_commands::run(row, argv, &mut context),
        };
        others.iter_mut().for_each(|other| other.frontend.shared.follow(&self.shared));
        reply
    }
}
