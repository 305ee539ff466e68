//! Records the requests that the HTTP API passes to the core itself, such as those of `/kvs`.
//!
//! Each appears as the equivalent Redis command in MONITOR, the slow logs and the statistics.

use crate::commands::monitor::{self, Monitors, Origin};
use crate::state::slow_log::{LoggedCommand, Spent};
use crate::state::statistics::Statistics;
use crate::{Host, row_number};
use bytes::Bytes;
use core::net::SocketAddr;
use observe::tally::Tally;
use proto::commands::resolve;
use proto::request::error::ErrorKind;
use proto::request::outcome::{Achieved, Outcome};
use proto::request::script_calls::{Ending, abridged};
use proto::values::database::Database;
use std::time::Duration;

/// A request of a client without a Redis connection.
#[derive(Clone, Debug)]
pub struct ForeignCommand {
    /// The client's address.
    pub remote: SocketAddr,
    /// The database of its keys.
    pub database: Database,
    /// The Redis command that is closest to it.
    pub words: Vec<Bytes>,
}

impl ForeignCommand {
    pub(crate) fn show(&self, host: &dyn Host, monitors: &mut Monitors) {
        if monitors.is_active() {
            let words = abridged(&self.words);
            monitors.show_inner(vec![monitor::line(host, Origin::Client(self.remote), self.database, words)]);
        }
    }

    /// Records that it has ended after this time.
    pub(crate) fn record(
        &self,
        outcome: &Outcome,
        achieved: &Achieved,
        total: Duration,
        wall_ms: u64,
        statistics: &mut Statistics,
        tally: &mut Tally,
    ) {
        let Ok(row) = resolve(&self.words) else { return };
        let ending = match outcome {
            Outcome::Done { reply, .. } => Ending::of(reply),
            Outcome::Failed(failure) if failure.kind == ErrorKind::OutOfMemory => Ending::Rejected,
            Outcome::Failed(_) => Ending::Failed,
        };
        let spent = Spent::of(total, outcome.execution().duration(), achieved.waited_for);
        let command = LoggedCommand { row, words: &self.words, remote: self.remote, name: &Bytes::new() };
        statistics.count_timed_call(row_number(row), ending, spent.execution);
        statistics.record_if_slow(command, spent, wall_ms);
        tally.spent(spent.execution, spent.waited, spent.cause);
    }
}
