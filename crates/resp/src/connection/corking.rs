//! Corking: batches the replies to commands that arrived together, if that adds little delay.
//!
//! Several shards complete the commands of a pipeline at different times. Writing each reply
//! separately costs a system call and a packet on both sides, and makes a client that sends one
//! command per reply send small packets too. Its writes then share fewer log entries.
//!
//! Invariant: a reply waits only for a command that arrived with its own, and for at most
//! `MAX_WAVE_CORK_DELAY`. Once a script, a blocking command or a read of a value is pending, it
//! waits for at most `MAX_CORK_DELAY` more. A client that does not pipeline never waits here.
//!
//! `pipeline` keeps the replies in order.

use super::Connection;
use super::table::{Connections, Timers};
use crate::admission::queues::Queues;
use crate::limits::MAX_CORKED_BYTES;
use proto::time::Mono;
use std::time::Duration;

/// About the time of a durable write on a busy node.
const MAX_CORK_DELAY: Duration = Duration::from_millis(2);
/// About the time of a wave of pipelined writes on a saturated node.
const MAX_WAVE_CORK_DELAY: Duration = Duration::from_millis(20);

/// The corked connections, each with its deadline.
#[derive(Debug, Default)]
pub(crate) struct Corks(Timers);

impl Corks {
    /// Whether this connection's buffered replies should wait for more.
    pub(crate) fn holds(&mut self, connection: &mut Connection, now: Mono) -> bool {
        let delay =
            if connection.pipeline.has_only_small_replies() { MAX_WAVE_CORK_DELAY } else { MAX_CORK_DELAY };
        let before = connection.corked_until;
        let until = before.map_or(now + delay, |until| until.min(now + delay));
        let holds = (connection.pipeline.is_mid_batch()
            || connection.pipeline.is_empty() && connection.has_commands())
            && (1..MAX_CORKED_BYTES).contains(&connection.out.len_bytes())
            && now < until;
        connection.corked_until = holds.then_some(until);
        if connection.corked_until != before {
            if let Some(before) = before {
                self.0.cancel(connection.id, before);
            }
            if holds {
                self.0.set(connection.id, until);
            }
        }
        holds
    }

    pub(crate) fn next_deadline(&self) -> Option<Mono> {
        self.0.earliest()
    }

    /// Lets the next flush write the replies that have waited long enough.
    #[inline]
    pub(crate) fn release(&mut self, connections: &mut Connections, queues: &mut Queues, now: Mono) {
        while let Some(id) = self.0.pop_due(now) {
            if let Some(connection) = connections.get_mut(id) {
                queues.flush_later(connection);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::pipeline::Pending;
    use super::*;
    use crate::Peer;
    use proto::ids::{ConnectionId, RequestId};
    use proto::request::outcome::{Achieved, Certificate, Outcome};
    use proto::resp::Version;
    use proto::values::reply::Reply;

    /// A connection whose commands arrived at these times.
    fn connection_with(arrivals: &[Mono]) -> Connection {
        let mut connection = Connection::new(
            ConnectionId(0),
            Peer::new(([127, 0, 0, 1], 1).into(), Default::default()),
            Default::default(),
            Mono(0),
        );
        for arrived in arrivals {
            connection.pipeline.push(Pending::new(Version::Resp2, Default::default(), 0, 0, *arrived));
        }
        connection
    }

    fn complete(connection: &mut Connection, request: u64, reply: Reply) {
        let outcome = Outcome::Done { reply, certificate: Certificate::default() };
        assert!(connection.pipeline.complete(RequestId(request), outcome, Achieved::default(), Mono(0)));
        assert!(connection.pipeline.pop(&mut connection.out).is_some());
    }

    #[test]
    fn replies_wait_for_the_last_command_that_came_with_them_and_for_no_later_one() {
        let mut corks = Corks::default();
        let mut connection = connection_with(&[Mono(1), Mono(1), Mono(2)]);
        complete(&mut connection, 1, Reply::OK);
        assert!(corks.holds(&mut connection, Mono(5)));
        complete(&mut connection, 2, Reply::OK);
        assert!(!corks.holds(&mut connection, Mono(6)));
        assert_eq!(corks.next_deadline(), None);
    }

    #[test]
    fn the_wait_counts_from_the_first_reply() {
        let mut corks = Corks::default();
        let mut connection = connection_with(&[Mono(1); 3]);
        complete(&mut connection, 1, Reply::OK);
        assert!(corks.holds(&mut connection, Mono(5)));
        complete(&mut connection, 2, Reply::OK);
        assert!(corks.holds(&mut connection, Mono(4) + MAX_CORK_DELAY));
        assert!(!corks.holds(&mut connection, Mono(5) + MAX_CORK_DELAY));
    }

    #[test]
    fn replies_wait_longer_only_while_all_pending_replies_are_small() {
        let mut corks = Corks::default();
        let mut connection = connection_with(&[Mono(1)]);
        complete(&mut connection, 1, Reply::OK);
        for (is_small, delay) in [(true, MAX_WAVE_CORK_DELAY), (false, MAX_CORK_DELAY)] {
            let mut pending = Pending::new(Version::Resp2, Default::default(), 0, 0, Mono(1));
            pending.has_small_reply = is_small;
            connection.pipeline.push(pending);
            assert!(corks.holds(&mut connection, Mono(5)));
            assert_eq!(corks.next_deadline(), Some(Mono(5) + delay));
        }
        assert!(!corks.holds(&mut connection, Mono(5) + MAX_CORK_DELAY));
        assert_eq!(corks.next_deadline(), None);
    }

    #[test]
    fn many_bytes_do_not_wait() {
        let mut connection = connection_with(&[Mono(1); 2]);
        complete(&mut connection, 1, Reply::Bulk(vec![0; MAX_CORKED_BYTES].into()));
        assert!(!Corks::default().holds(&mut connection, Mono(5)));
    }
}
