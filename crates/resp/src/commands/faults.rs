//! QUARTET FAULT. The reply keeps its position in the pipeline until the nodes have responded.

use crate::RespFrontend;
use crate::connection::Connection;
use crate::connection::dispatch::CommandMeta;
use bytes::Bytes;
use proto::ids::{ConnectionId, RequestId};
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
        let request = connection.reserve_reply(meta);
        self.fault_commands.push((connection.id(), request, argv[2..].to_vec()));
        None
    }

    /// Fault commands since the last call.
    pub fn fault_commands(&mut self) -> Vec<FaultRequest> {
        std::mem::take(&mut self.fault_commands)
    }
}
