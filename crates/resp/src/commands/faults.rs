//! QUARTET FAULT. The reply keeps its position in the pipeline until the nodes have responded.

use crate::RespFrontend;
use crate::connection::Connection;
use crate::connection::dispatch::CommandMeta;
use crate::siblings::SiblingMessage;
use bytes::Bytes;
use proto::ids::{ConnectionId, CoreId, RequestId};
use proto::reply::Reply;

/// The arguments of a `QUARTET FAULT` that the host has validated.
pub type FaultRequest = (ConnectionId, RequestId, Vec<Bytes>);

impl RespFrontend {
    /// Queues the command, or returns an error if it is invalid.
    pub(crate) fn fault(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
    ) -> Option<Reply> {
        if let Err(error) = self.shared.host.check_fault(&argv[2..]) {
            return Some(error);
        }
        let request = (connection.id(), connection.reserve_reply(meta), argv[2..].to_vec());
        match self.layout.is_first() {
            true => self.fault_commands.push(request),
            false => self.outgoing.push((CoreId::FIRST, SiblingMessage::Fault(request))),
        }
        None
    }

    /// At the first worker, the fault commands of all workers since the last call.
    pub fn fault_commands(&mut self) -> Vec<FaultRequest> {
        std::mem::take(&mut self.fault_commands)
    }
}
