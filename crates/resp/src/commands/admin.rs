//! QUARTET RELAY and QUARTET DOCTOR. The reply keeps its position in the pipeline until the other
//! nodes have responded to the driver.

use crate::connection::Connection;
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::limits::MAX_RELAYED_COMMAND_BYTES;
use crate::node_wide::relayed::Caller;
use crate::siblings::SiblingMessage;
use crate::{Gathered, RespFrontend};
use bytes::Bytes;
use proto::ids::{ConnectionId, CoreId, NodeId, RequestId};
use proto::reply::Reply;
use proto::time::Mono;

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
        self.queue_admin((connection.id(), connection.reserve_reply(meta), request));
        Dispatch::NoReply
    }

    /// Passes a request to the first worker, whose driver has the links.
    pub(crate) fn queue_admin(&mut self, request: (ConnectionId, RequestId, AdminRequest)) {
        match self.layout.is_first() {
            true => self.admin_requests.push(request),
            false => self.outgoing.push((CoreId::FIRST, SiblingMessage::Admin(Box::new(request)))),
        }
    }

    /// At the first worker, takes all workers' new requests that involve other nodes.
    pub fn admin_requests(&mut self) -> Vec<(ConnectionId, RequestId, AdminRequest)> {
        std::mem::take(&mut self.admin_requests)
    }

    /// Stores the reply to one of them, or to a fault command.
    pub fn complete_admin(&mut self, connection: ConnectionId, request: RequestId, reply: Reply, now: Mono) {
        self.reply_to(Caller::Client(connection, request), reply, now);
    }
}
