//! Finds the core's outcome behind each reply of a connection.
//!
//! The checkers of the history need the version and the dots of every reply. `WITH … META` would
//! return them, but would keep all requests off the paths of plain commands. So the world copies
//! each outcome that a core passes to its frontend, and sends it along with the bytes.
//!
//! Invariant: an outcome that a client gets has the reply that the client has decoded. A data
//! command that succeeds without such an outcome is an error.

use super::call::Call;
use super::listings;
use super::replies::{elements, is_status};
use proto::commands::{Family, Row};
use proto::ids::RequestId;
use proto::request::outcome::{Achieved, Outcome};
use proto::resp::{Container, Version, decode_reply_exact, encode_to_bytes};
use proto::values::reply::Reply;
use std::collections::BTreeMap;

/// Where the successful reply to a call comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplySource {
    Frontend,
    /// The frontend only encodes the core's reply.
    Core,
    /// The same, but a replica may have encoded it already.
    Listing(Container),
    /// The frontend may change the core's reply.
    Translation,
    /// It depends on the commands that earlier calls have queued.
    Exec,
}

impl ReplySource {
    pub(super) fn of(call: &Call) -> ReplySource {
        if let Some(container) = listings::container_of(call) {
            return ReplySource::Listing(container);
        }
        let sources = call.rows().map(|row| match ReplySource::of_row(row) {
            ReplySource::Core if call.is_transaction() && row.is_connection_scoped() => {
                ReplySource::Translation
            }
            source => source,
        });
        sources
            .reduce(|a, b| if a == b { a } else { ReplySource::Translation })
            .unwrap_or(ReplySource::Frontend)
    }

    fn of_row(row: &Row) -> ReplySource {
        match row.family {
            _ if row.name == "exec" => ReplySource::Exec,
            _ if row.calls_stored_script() => ReplySource::Core,
            Family::Data(_) if matches!(row.name, "watch" | "waitaof") || row.lists_keys() => {
                ReplySource::Translation
            }
            Family::Payload(_) => ReplySource::Translation,
            Family::Data(_) | Family::Wrapper => ReplySource::Core,
            _ => ReplySource::Frontend,
        }
    }
}

/// Where a reply stands among those of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    request: RequestId,
    /// A read in a burst has no ID of its own, and precedes the request that gets the next one.
    is_submitted: bool,
}

impl Position {
    pub(crate) fn of(request: RequestId) -> Position {
        Position { request, is_submitted: true }
    }

    pub(crate) fn before(request: RequestId) -> Position {
        Position { request, is_submitted: false }
    }
}

/// The outcomes of one connection whose replies have not arrived.
#[derive(Default)]
pub(super) struct Outcomes {
    /// Those with the same position are in their order of arrival.
    unclaimed: BTreeMap<(Position, u64), (Outcome, Achieved)>,
    arrived: u64,
    /// Whether the open transaction has a command for the core.
    has_queued_data: bool,
}

impl Outcomes {
    pub(super) fn extend(&mut self, outcomes: Vec<(Position, (Outcome, Achieved))>) {
        for (position, outcome) in outcomes {
            self.arrived += 1;
            self.unclaimed.insert((position, self.arrived), outcome);
        }
    }

    /// Drops the outcomes of the requests that the frontend has made for itself. No call may wait.
    pub(super) fn clear(&mut self) {
        self.unclaimed.clear();
    }

    /// Takes the outcome of the next reply. It has none if the frontend has replied by itself.
    pub(super) fn take(
        &mut self,
        source: ReplySource,
        reply: &Reply,
    ) -> Result<Option<(Outcome, Achieved)>, String> {
        if is_status(reply, "QUEUED") {
            self.has_queued_data |= source != ReplySource::Frontend;
            return Ok(None);
        }
        let has_queued_data = std::mem::take(&mut self.has_queued_data);
        // The frontend inserts the errors of invalid commands into the reply of `EXEC`.
        let has_errors = || elements(reply).into_iter().any(Reply::is_error);
        let found = match source {
            ReplySource::Frontend => return Ok(None),
            _ if reply.is_error() => return Ok(self.take_equal(reply)),
            ReplySource::Exec if !has_queued_data => return Ok(self.take_equal(reply)),
            ReplySource::Core => {
                self.take_equal(reply).or_else(|| has_errors().then(|| self.take_translated(reply))?)
            }
            ReplySource::Listing(container) => self.take_equal(reply).map(|mut found| {
                if let Outcome::Done { reply: encoded @ Reply::Bulk(_), .. } = &mut found.0 {
                    *encoded = listings::restored(container, reply);
                }
                found
            }),
            ReplySource::Translation | ReplySource::Exec => self.take_translated(reply),
        };
        if found.is_none() && !has_errors() {
            return Err(format!("the core has no outcome for {reply:?}, only {:?}", self.unclaimed));
        }
        Ok(found)
    }

    /// Earlier outcomes belong to requests that the frontend has made for itself.
    fn take_equal(&mut self, reply: &Reply) -> Option<(Outcome, Achieved)> {
        let (&request, _) = self
            .unclaimed
            .iter()
            .find(|(_, (outcome, _))| is_sent_as(outcome, reply) || is_listing_of(outcome, reply))?;
        std::iter::from_fn(|| self.unclaimed.pop_first())
            .find(|(at, _)| *at == request)
            .map(|(_, found)| found)
    }

    fn take_translated(&mut self, reply: &Reply) -> Option<(Outcome, Achieved)> {
        match self.unclaimed.pop_first()?.1 {
            found if is_sent_as(&found.0, reply) => Some(found),
            (Outcome::Done { certificate, .. }, achieved) => {
                Some((Outcome::Done { reply: reply.clone(), certificate }, achieved))
            }
            (Outcome::Failed(_), _) => None,
        }
    }
}

/// Whether the outcome is this listing, as the replica has encoded it.
fn is_listing_of(outcome: &Outcome, received: &Reply) -> bool {
    matches!(received, Reply::Array(_) | Reply::Set(_) | Reply::Map(_))
        && matches!(outcome, Outcome::Done { reply: Reply::Bulk(bytes), .. }
            if decode_reply_exact(bytes).is_ok_and(|listing| listing == *received))
}

fn is_sent_as(outcome: &Outcome, received: &Reply) -> bool {
    match outcome {
        Outcome::Failed(failure) => {
            [true, false].into_iter().any(|it| resp::support::error_reply(failure, it) == *received)
        }
        Outcome::Done { reply, .. } => {
            let decoded = |version| decode_reply_exact(&encode_to_bytes(reply, version)).ok();
            reply == received
                || [Version::Resp2, Version::Resp3].into_iter().filter_map(decoded).any(|it| it == *received)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::request::outcome::Certificate;

    /// For each line that gets `OK`, the position of its outcome among the core's replies.
    fn positions(lines: &[&str], replies: &[Reply]) -> Result<Vec<Option<u64>>, String> {
        let mut outcomes = Outcomes::default();
        for (at, reply) in (0..).zip(replies.iter().cloned()) {
            let certificate = Certificate { version: Timestamp(at), ..Certificate::default() };
            outcomes.extend(vec![(
                Position::of(RequestId(at)),
                (Outcome::Done { reply, certificate }, Achieved::default()),
            )]);
        }
        let position = |line| match outcomes.take(ReplySource::of(&Call::new(line)), &Reply::OK)? {
            Some((Outcome::Done { certificate, .. }, _)) => Ok(Some(certificate.version.0)),
            _ => Ok(None),
        };
        lines.iter().map(position).collect()
    }

    #[test]
    fn equal_replies_get_their_own_outcomes() {
        let found = positions(&["SELECT 1", "WATCH k", "SET k v"], &[Reply::Array(Vec::new()), Reply::OK]);
        assert_eq!(found, Ok(vec![None, Some(0), Some(1)]));
    }

    #[test]
    fn a_success_that_the_core_has_not_reported_is_an_error() {
        assert!(positions(&["SET k v NX"], &[Reply::Nil]).is_err());
        assert!(positions(&["WATCH k"], &[]).is_err());
    }
}
