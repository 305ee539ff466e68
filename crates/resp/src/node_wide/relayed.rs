//! Commands that run apart from their client's connection: those that a node has relayed here, and
//! those that a worker has forwarded to the one that they read.

use crate::connection::dispatch::{CommandMeta, Dispatch};
use crate::connection::{Awaited, Connection};
use crate::siblings::{Outbox, SiblingMessage};
use bytes::Bytes;
use proto::commands::{Row, table};
use proto::ids::{ConnectionId, CoreId, NodeId, RequestId};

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

impl Caller {
    /// Reserves the position of a command's reply. Later commands of its connection wait for it.
    pub(crate) fn waiting(connection: &mut Connection, meta: CommandMeta) -> Caller {
        let reserved = connection.reserve_reply(meta);
        connection.await_reply(reserved, Awaited::Cluster);
        Caller::Client(connection.id(), reserved)
    }
}

/// Such a command.
#[derive(Debug)]
pub(crate) struct Forwarded {
    pub(crate) caller: Caller,
    pub(crate) row: &'static Row,
    pub(crate) argv: Vec<Bytes>,
}

/// Lets another worker run a client's command. Later commands of its connection wait for it.
pub(crate) fn forward(
    to: CoreId,
    connection: &mut Connection,
    argv: &[Bytes],
    meta: CommandMeta,
    outbox: &mut Outbox,
) -> Dispatch {
    let caller = Caller::waiting(connection, meta);
    let row = &table()[meta.row];
    outbox.send(to, SiblingMessage::Run(Forwarded { caller, row, argv: argv.to_vec() }));
    Dispatch::NoReply
}
