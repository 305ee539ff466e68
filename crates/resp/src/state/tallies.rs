//! The counts of one worker that are not yet in the node's metrics, by protocol.

use crate::connection::Connection;
use observe::metrics::Metrics;
use observe::tally::Tally;
use std::fmt::Debug;

#[derive(Debug, Default)]
pub(crate) struct Tallies {
    resp: Tally,
    http: Tally,
}

impl Tallies {
    pub(crate) fn of(&mut self, connection: &Connection) -> &mut Tally {
        if connection.is_exchange() { &mut self.http } else { &mut self.resp }
    }

    pub(crate) fn http(&mut self) -> &mut Tally {
        &mut self.http
    }

    /// Moves the counts to the metrics.
    pub(crate) fn add_to(&mut self, metrics: &Metrics) {
        metrics.add("resp", &std::mem::take(&mut self.resp));
        metrics.add("http", &std::mem::take(&mut self.http));
    }
}
