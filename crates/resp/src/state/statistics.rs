//! One worker's counters and records of commands, and its access to those of the node.
//!
//! Counters only grow: CONFIG RESETSTAT sets a [`Baseline`], which INFO subtracts. Records by
//! command and latency spikes stay here until [`Statistics::publish`] moves them to the node's
//! totals, so that a command takes no lock.

use super::command_stats::CommandStats;
use super::latency::Latency;
use super::rates::Rates;
use super::settings::Settings;
use super::slow_log::{LoggedCommand, SlowLog, Spent};
use crate::connection::Connection;
use crate::node_wide::figures::{Board, NodeFigures, Totals};
use node::InfoStats;
use proto::request::level::Level;
use proto::request::script_calls::Ending;
use proto::time::Mono;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

/// The counters of INFO, since the start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub commands_processed: u64,
    pub connections_received: u64,
    pub connections_refused: u64,
    pub slow_readers: u64,
    pub input_bytes: u64,
    pub output_bytes: u64,
    pub error_replies: u64,
    /// Replies served from the state, by the level achieved.
    pub answers_by_level: [u64; Level::ALL.len()],
}

impl Counts {
    /// Combines each counter with its counterpart in `other`.
    pub(crate) fn with(self, other: Counts, both: fn(u64, u64) -> u64) -> Counts {
        Counts {
            commands_processed: both(self.commands_processed, other.commands_processed),
            connections_received: both(self.connections_received, other.connections_received),
            connections_refused: both(self.connections_refused, other.connections_refused),
            slow_readers: both(self.slow_readers, other.slow_readers),
            input_bytes: both(self.input_bytes, other.input_bytes),
            output_bytes: both(self.output_bytes, other.output_bytes),
            error_replies: both(self.error_replies, other.error_replies),
            answers_by_level: std::array::from_fn(|at| {
                both(self.answers_by_level[at], other.answers_by_level[at])
            }),
        }
    }
}

/// The node's counters at the last CONFIG RESETSTAT.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Baseline {
    pub frontends: Counts,
    pub cores: InfoStats,
}

/// The state behind INFO, SLOWLOG and LATENCY.
#[derive(Debug)]
pub(crate) struct Statistics {
    counts: Counts,
    rates: Rates,
    baseline: Baseline,
    slow_log: SlowLog,
    /// The spikes that are not yet in the node's totals.
    latency: Latency,
    /// The statistics by command and by error that are not yet in the node's totals.
    commands: CommandStats,
    board: Arc<Board>,
    /// The sums of all workers, while a command runs that has waited for them.
    round: Option<Arc<NodeFigures>>,
}

/// Counting and recording.
impl Statistics {
    pub(crate) fn new(slow_log: SlowLog, board: Arc<Board>) -> Statistics {
        Statistics {
            counts: Counts::default(),
            rates: Rates::default(),
            baseline: Baseline::default(),
            slow_log,
            latency: Latency::default(),
            commands: CommandStats::default(),
            board,
            round: None,
        }
    }

    pub(crate) fn count_accepted_client(&mut self) {
        self.counts.connections_received += 1;
    }

    pub(crate) fn count_rejected_client(&mut self) {
        self.counts.connections_refused += 1;
    }

    pub(crate) fn count_slow_reader(&mut self) {
        self.counts.slow_readers += 1;
    }

    #[inline]
    pub(crate) fn count_input(&mut self, bytes: usize) {
        self.counts.input_bytes += bytes as u64;
    }

    #[inline]
    pub(crate) fn count_output(&mut self, bytes: usize) {
        self.counts.output_bytes += bytes as u64;
    }

    /// Counts a client's command when it begins.
    #[inline]
    pub(crate) fn count_command(&mut self) {
        self.counts.commands_processed += 1;
    }

    /// Counts replies that were served from the state at this level.
    #[inline]
    pub(crate) fn count_answers(&mut self, level: Level, times: u64) {
        self.counts.answers_by_level[level as usize] += times;
    }

    /// Counts calls of the command with this row number, whose time is unknown.
    #[inline]
    pub(crate) fn count_calls(&mut self, row: usize, ending: Ending, times: u64) {
        self.commands.count(row, ending, times);
    }

    /// Counts one call, with its execution time.
    #[inline]
    pub(crate) fn count_timed_call(&mut self, row: usize, ending: Ending, took: Duration) {
        self.count_timed_calls(row, ending, took, 1);
    }

    /// Counts several calls, with the sum of their execution times.
    #[inline]
    pub(crate) fn count_timed_calls(&mut self, row: usize, ending: Ending, took: Duration, times: u32) {
        self.commands.count_timed(row, ending, took, times);
    }

    /// Counts an error within a transaction or a script.
    pub(crate) fn count_error(&mut self, text: &str, times: u64) {
        self.commands.errors.count(text, times);
        self.counts.error_replies += times;
    }

    /// Counts the error replies of a connection since the last call.
    #[inline]
    pub(crate) fn count_errors_of(&mut self, connection: &mut Connection) {
        self.counts.error_replies += connection.report_errors(&mut self.commands.errors);
    }

    /// Records a command in the slow logs and as a latency spike, if it exceeds their thresholds.
    #[inline]
    pub(crate) fn record_if_slow(&mut self, command: LoggedCommand<'_>, spent: Spent, wall_ms: u64) {
        self.slow_log.record(command, spent, wall_ms);
        self.record_latency(spent.execution, wall_ms);
    }

    /// Records a command as a latency spike, if it exceeds the threshold.
    #[inline]
    pub(crate) fn record_latency(&mut self, took: Duration, wall_ms: u64) {
        self.latency.record(took, wall_ms);
    }

    /// Updates the rates. It is called about once a second.
    pub(crate) fn sample_rates(&mut self, now: Mono) {
        let Counts { commands_processed, input_bytes, output_bytes, .. } = self.counts;
        self.rates.sample(now, [commands_processed, input_bytes, output_bytes]);
    }

    /// Adopts the thresholds and lengths in the settings.
    pub(crate) fn configure(&mut self, settings: &Settings) {
        self.slow_log.follow(settings);
        self.latency.follow(settings);
    }
}

/// Reading, and the exchange with other workers.
impl Statistics {
    /// This worker's counters.
    pub(crate) fn counts(&self) -> Counts {
        self.counts
    }

    /// This worker's commands, input bytes and output bytes per second.
    pub(crate) fn rates(&self) -> [f64; 3] {
        self.rates.per_second
    }

    pub(crate) fn baseline(&self) -> &Baseline {
        &self.baseline
    }

    /// The slow logs, which all workers share.
    #[inline]
    pub(crate) fn slow_log(&self) -> &SlowLog {
        &self.slow_log
    }

    /// The figures of all workers.
    pub(crate) fn board(&self) -> &Board {
        &self.board
    }

    /// Moves this worker's records to the node's totals.
    pub(crate) fn publish(&mut self) {
        drop(self.totals());
    }

    /// The node's records, including all of this worker.
    pub(crate) fn totals(&mut self) -> MutexGuard<'_, Totals> {
        let mut totals = self.board.totals();
        totals.latency.collect(&mut self.latency);
        totals.command_stats.collect(&mut self.commands);
        totals
    }

    /// CONFIG RESETSTAT, given the node's current figures.
    pub(crate) fn reset(&mut self, figures: &NodeFigures) {
        self.baseline = Baseline { frontends: figures.clients.counts, cores: figures.stats };
        self.totals().command_stats = CommandStats::default();
    }

    /// Adopts a reset on another worker.
    pub(crate) fn follow(&mut self, other: &Statistics) {
        self.baseline = other.baseline;
    }

    /// Combines the figures that the workers have posted last.
    pub(crate) fn combine(&self, wall_ms: u64) -> NodeFigures {
        self.board.combine(self.slow_log.worst(wall_ms))
    }

    /// Provides the figures of a round to the command that runs next.
    pub(crate) fn begin_round(&mut self, figures: Arc<NodeFigures>) {
        self.round = Some(figures);
    }

    /// Those figures, if the current command has waited for a round.
    #[inline]
    pub(crate) fn round(&self) -> Option<&Arc<NodeFigures>> {
        self.round.as_ref()
    }

    /// Returns those figures, and withholds them from later commands.
    pub(crate) fn end_round(&mut self) -> Option<Arc<NodeFigures>> {
        self.round.take()
    }
}
