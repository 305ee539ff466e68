//! Sends the requests of these clients, and matches their replies. Each pipeline has a connection
//! of its own.

use super::shared::SharedRequest;
use super::{OfflineClients, Purpose};
use crate::clients::call::Call;
use crate::clients::sockets::{Owner, Response, SocketId};
use crate::runner::verdict::Failure;
use crate::world::World;
use proto::ids::NodeId;
use proto::log::tentative::Dot;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::values::stored_errors::REQUEST_ID_REUSED;

const DEADLINE_MS: u64 = 500;

/// A successful reply with its metadata.
pub(super) struct Served {
    pub(super) reply: Reply,
    pub(super) by: NodeId,
    pub(super) as_of_ms: u64,
    pub(super) dot: Option<Dot>,
    pub(super) token: Option<String>,
}

/// How a request has ended.
pub(super) enum Ended {
    Served(Served),
    /// It had no effect.
    Rejected,
    /// It may have an effect, now or later.
    Unknown,
}

impl Ended {
    /// `None` for a reply that no valid request can get.
    fn of(Response { outcome, achieved, .. }: &Response) -> Option<Ended> {
        match outcome {
            Outcome::Done { reply, .. } if reply.is_error() => None,
            Outcome::Done { reply, certificate } => Some(Ended::Served(Served {
                reply: reply.clone(),
                by: certificate.served_by,
                as_of_ms: certificate.as_of.wall_ms(),
                dot: achieved.dot,
                token: achieved.token.clone(),
            })),
            Outcome::Failed(failure) => match failure.kind {
                ErrorKind::Invalid | ErrorKind::Level => None,
                ErrorKind::Unknown | ErrorKind::Closed => Some(Ended::Unknown),
                _ => Some(Ended::Rejected),
            },
        }
    }
}

/// A pipeline in flight.
pub(super) struct Pending {
    pub(super) node: usize,
    /// In the order in which they were sent.
    pub(super) requests: Vec<(Purpose, Option<Ended>)>,
    /// The lowest reading of its node's wall clock since it was sent.
    pub(super) earliest_ms: u64,
}

impl World {
    /// Sends a pipeline to a node that serves.
    pub(super) fn send_offline(
        &mut self,
        all: &mut OfflineClients,
        node: usize,
        calls: Vec<(Call, Purpose)>,
    ) {
        let socket = self.connect(node, Owner::Offline(node)).expect("the caller has checked");
        let mut requests = Vec::new();
        for (mut call, purpose) in calls {
            requests.push((purpose, None));
            call.wants_meta = call.weakest() == Level::Causal;
            self.send_call(socket, &call.within_ms(DEADLINE_MS));
        }
        all.pending.insert(socket, Pending { node, requests, earliest_ms: u64::MAX });
    }

    /// Ends a pipeline that has all its replies, or has lost its connection.
    pub(crate) fn end_offline_pipeline(&mut self, socket: SocketId) {
        self.close(socket);
        let Some(mut all) = self.offline.take() else { return };
        let pending = all.pending.remove(&socket).expect("each connection has a pipeline");
        all.ended(pending, self);
        self.offline = Some(all);
    }

    /// Takes the next reply of a pipeline.
    pub(crate) fn offline_client_receives(&mut self, response: &Response) -> Result<(), Failure> {
        let Response { socket, outcome, .. } = response;
        let Some(pending) = self.offline.as_mut().and_then(|all| all.pending.get_mut(socket)) else {
            return Ok(());
        };
        let invalid =
            || Failure::safety("replies are valid", format!("connection {} got {outcome:?}", socket.0));
        let mut waiting = pending.requests.iter_mut().filter(|(_, ended)| ended.is_none());
        let (purpose, ended) = waiting.next().expect("each call has one response");
        let is_reused = matches!(purpose, Purpose::Shared(SharedRequest::Careless))
            && matches!(outcome, Outcome::Failed(failure) if failure.message.ends_with(REQUEST_ID_REUSED));
        *ended = Some(if is_reused { Ended::Rejected } else { Ended::of(response).ok_or_else(invalid)? });
        if waiting.next().is_none() {
            self.end_offline_pipeline(*socket);
        }
        Ok(())
    }
}
