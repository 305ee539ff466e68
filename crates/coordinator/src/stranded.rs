//! Explains the failures of causal sessions that depend on *stranded* writes: tentative writes that
//! only an absent node has.
//!
//! Such a session stays unusable until that node returns. The error therefore offers a token for
//! the session without its unresolved writes. The client decides whether to give them up.

use crate::Coordinator;
use proto::command::Request;
use proto::error::{ErrorKind, Failure};
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::session::{Session, stranded_message};

/// The members whose unresolved writes are stranded. There are none on the minority side.
#[derive(Debug, Default)]
pub struct StrandedOrigins(Vec<NodeId>);

impl StrandedOrigins {
    pub fn follow(&mut self, nodes: Vec<NodeId>) {
        self.0 = nodes;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Coordinator {
    /// The time of a session without its unresolved writes, if one of them is stranded.
    fn time_if_stranded(&self, session: &Session) -> Option<Timestamp> {
        let mut session = (session.is_causal && !self.stranded.is_empty()).then(|| session.clone())?;
        self.watermarks.fold_session(&mut session);
        session.dots.iter().any(|dot| self.stranded.0.contains(&dot.origin.node)).then_some(session.hlc)
    }

    /// Whether a strong request should not wait for its session. A client that has set a deadline
    /// or a ladder gets the wait that it has asked for.
    pub(super) fn waits_in_vain(&self, request: &Request, session: &Session) -> bool {
        request.deadline_ms.is_none()
            && request.ladder.steps().len() == 1
            && self.time_if_stranded(session).is_some()
    }

    /// Names stranded writes as the cause of a request's failure, if its session has any.
    pub(super) fn explain(&self, failure: &mut Failure, session: &Session) {
        if matches!(failure.kind, ErrorKind::NoQuorum | ErrorKind::Behind)
            && let Some(time) = self.time_if_stranded(session)
        {
            failure.message =
                stranded_message(&self.key.seal(&Session { is_causal: true, ..Session::at(time) }));
        }
    }
}
