//! The boundary between the times of clients and those of the cluster (`group::unix_time`).
//!
//! A command is converted when it arrives, and its reply at the end of the flush that produces it.
//! The fingerprint of a request ID is older than the conversion, so it does not depend on it.
//!
//! Invariant: the table has at most one row for each request that is in progress.

use group::unix_time::{Conversion, ReplyTimes};
use proto::ids::{ConnectionId, RequestId};
use proto::request::command::Command;
use proto::request::outcome::Outcome;
use std::collections::BTreeMap;
use worker::facts::Facts;
use worker::io::Output;

/// The requests whose replies have times.
#[derive(Debug, Default)]
pub(crate) struct ClientTimes(BTreeMap<(ConnectionId, RequestId), ReplyTimes>);

fn conversion(facts: &Facts) -> Conversion {
    Conversion::new(facts.clock_lead(), facts.now.wall_ms)
}

impl ClientTimes {
    /// Whether a read must become a request, because it or its reply needs a conversion.
    #[inline]
    pub(crate) fn converts(facts: &Facts, read: &Command) -> bool {
        if facts.clock_lead().ends_at_ms().is_none() {
            return false;
        }
        let mut converted = read.clone();
        conversion(facts).command(&mut converted).is_some() || converted != *read
    }

    /// Converts a command that has just arrived.
    #[inline]
    pub(crate) fn accept(
        &mut self,
        facts: &Facts,
        connection: ConnectionId,
        request: RequestId,
        command: &mut Command,
    ) {
        // A watch can wait from before a lead until after its start.
        if (facts.clock_lead().ends_at_ms().is_some() || matches!(command, Command::Changes(_)))
            && let Some(times) = conversion(facts).command(command)
        {
            self.0.insert((connection, request), times);
        }
    }

    /// Converts the replies among the outputs of a flush.
    #[inline]
    pub(crate) fn finish(&mut self, facts: &Facts, outputs: &mut [Output]) {
        if self.0.is_empty() {
            return;
        }
        let conversion = conversion(facts);
        for output in outputs {
            if let Output::Answer { connection, request, outcome, .. } = output
                && let Some(times) = self.0.remove(&(*connection, *request))
                && let Outcome::Done { reply, .. } = outcome
                && (conversion.is_needed() || times != ReplyTimes::Changes)
            {
                conversion.reply(&times, reply);
            }
        }
    }

    /// Forgets the requests of a connection that has closed.
    pub(crate) fn close(&mut self, connection: ConnectionId) {
        let requests = (connection, RequestId(0))..=(connection, RequestId(u64::MAX));
        self.0.extract_if(requests, |_, _| true).count();
    }
}
