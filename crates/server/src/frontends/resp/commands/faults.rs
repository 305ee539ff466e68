//! QUARTET FAULT. The reply keeps its position in the pipeline until the nodes have responded.

use crate::faults::{FaultCommand, FaultError, FaultErrorKind, FaultView, Report};
use crate::frontends::resp::RespFrontend;
use crate::frontends::resp::connection::Connection;
use crate::frontends::resp::connection::dispatch::CommandMeta;
use bytes::Bytes;
use proto::ids::{ConnectionId, RequestId};
use proto::outcome::{Achieved, Certificate, Outcome};
use proto::reply::Reply;
use proto::time::Mono;
use std::sync::Arc;

/// A command for `crate::faults::PendingFaults`.
pub(crate) type FaultRequest = (ConnectionId, RequestId, FaultCommand);

impl RespFrontend {
    /// Queues the command, or returns an error if it is invalid.
    pub(crate) fn fault(
        &mut self,
        connection: &mut Connection,
        argv: &[Bytes],
        meta: CommandMeta,
    ) -> Option<Reply> {
        let command = match FaultCommand::from_words(&argv[2..]) {
            Ok(command) => command,
            Err(error) => return Some(error_reply(&error)),
        };
        let request = connection.reserve_reply(meta);
        self.fault_commands.push((connection.id(), request, command));
        None
    }

    /// Fault commands since the last call.
    pub(crate) fn fault_commands(&mut self) -> Vec<FaultRequest> {
        std::mem::take(&mut self.fault_commands)
    }

    /// Stores the result of a fault command.
    pub(crate) fn complete_fault(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        result: Result<Report, FaultError>,
        now: Mono,
    ) {
        let reply = match result {
            Ok(report) => Reply::bulk(serde_json::to_vec(&report).expect("texts and numbers are valid JSON")),
            Err(error) => error_reply(&error),
        };
        let outcome = Outcome::Done { reply, certificate: Certificate::default() };
        self.complete(connection, request, outcome, Achieved::default(), now);
    }

    /// Sets the faults that the status shows from now on.
    pub(crate) fn show_faults(&mut self, view: Arc<FaultView>) {
        self.shared.faults = view;
    }
}

fn error_reply(error: &FaultError) -> Reply {
    let word = match error.kind {
        FaultErrorKind::Invalid | FaultErrorKind::NotAllowed | FaultErrorKind::Partly => "ERR",
        FaultErrorKind::NotReady => "TRYAGAIN",
        // As with writes, it may have taken effect or may still do so.
        FaultErrorKind::NoReply => "UNKNOWN",
    };
    Reply::error(format!("{word} {}", error.message))
}
