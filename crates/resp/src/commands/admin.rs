//! QUARTET RELAY, DOCTOR and FAULT. The reply keeps its position in the pipeline until the other
//! nodes have responded to the driver.

use crate::connection::Connection;
use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::limits::MAX_RELAYED_COMMAND_BYTES;
use crate::siblings::Outbox;
use crate::{Gathered, Host};
use bytes::Bytes;
use proto::ids::{ConnectionId, NodeId, RequestId};
use proto::values::reply::Reply;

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

/// Queues QUARTET RELAY or QUARTET DOCTOR from an authenticated client.
pub(crate) fn submit(
    connection: &mut Connection,
    argv: &[Bytes],
    meta: CommandMeta,
    outbox: &mut Outbox,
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
    outbox.queue_admin((connection.id(), connection.reserve_reply(meta), request));
    Dispatch::NoReply
}

/// The arguments of a `QUARTET FAULT` that the host has validated.
pub type FaultRequest = (ConnectionId, RequestId, Vec<Bytes>);

/// Queues QUARTET FAULT, unless it is invalid.
pub(crate) fn submit_fault(
    connection: &mut Connection,
    argv: &[Bytes],
    meta: CommandMeta,
    host: &dyn Host,
    outbox: &mut Outbox,
) -> Dispatch {
    if let Err(error) = host.check_fault(&argv[2..]) {
        return Dispatch::Reply(error);
    }
    outbox.queue_fault((connection.id(), connection.reserve_reply(meta), argv[2..].to_vec()));
    Dispatch::NoReply
}
