//! The metrics of a node, in the OpenMetrics text format.
//!
//! Counting must be nearly free on the request path, so each frontend keeps a [`Tally`] that is
//! merged at each scrape. Values from the node's status (terms, lag, memory) are also set then.
//!
//! `docs/reference/metrics.md` is generated from the registrations here.

use crate::conflict_metrics::ConflictMetrics;
use crate::level_metrics::LevelMetrics;
use crate::node_metrics::NodeMetrics;
use crate::security_metrics::SecurityMetrics;
use crate::tally::{Latencies, Tally, bounds_s};
use crate::wait_metrics::WaitMetrics;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use proto::request::level::Level;
use std::time::Duration;
use worker::event::Event;

/// The `outcome` label of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeClass {
    /// A successful reply.
    Ok,
    /// A command error or an invalid request.
    Error,
    /// Nothing was applied: quorum loss, overload, or out of memory or disk space.
    Refused,
    /// It may have been applied.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    front: &'static str,
    command: &'static str,
    outcome: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LevelLabels {
    front: &'static str,
    level: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CommandLabels {
    front: &'static str,
    command: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct DirectionLabels {
    direction: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeLabels {
    node: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct GroupLabels {
    group: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FindingLabels {
    kind: &'static str,
}

/// All metrics of a node. Shared by the workers, the disk threads and the HTTP frontend.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    requests: Family<RequestLabels, Counter>,
    answers: Family<LevelLabels, Counter>,
    latency_seconds: Family<CommandLabels, Latencies>,
    log_sync_seconds: Histogram,
    log_bytes: Counter,
    elections_won: Counter,
    leaderships_lost: Counter,
    transfers: Counter,
    snapshots_written: Counter,
    snapshots_installed: Counter,
    client_bytes: Family<DirectionLabels, Counter>,
    peer_bytes: Family<DirectionLabels, Counter>,
    peer_heard: Family<NodeLabels, Gauge>,
    clock_wrong: Family<NodeLabels, Gauge>,
    node_slow: Family<NodeLabels, Gauge>,
    node_stuck: Family<NodeLabels, Gauge>,
    refused_peer_messages: Counter,
    relayed_frames: Counter,
    /// Comparisons in which a local replica differed from another.
    pub state_differences: Counter,
    quarantines: Counter,
    damaged_snapshots: Counter,
    relayed_bytes: Counter,
    term: Family<GroupLabels, Gauge>,
    lag_entries: Family<GroupLabels, Gauge>,
    finding: Family<FindingLabels, Gauge>,
    /// Open client connections of all frontends.
    pub connected_clients: Gauge,
    /// Requests to `/redis` in progress.
    pub http_exchanges: Gauge,
    /// Times that the figures of all workers were combined, for any number of requests.
    pub statistics_rounds: Counter,
    /// Rounds of statistics that used the earlier figures of a worker with a slow command.
    pub stale_statistics_rounds: Counter,
    /// Times that all workers were paused, such as for CLIENT KILL or CONFIG SET.
    pub worker_pauses: Counter,
    /// Iterations of the event loops of all workers.
    pub worker_turns: Counter,
    /// Commands relayed to this node that wait for its workers.
    pub relayed_commands: Gauge,
    /// Runs of sequential reads that wait in their input buffers.
    pub lagging_runs: Gauge,
    /// Requests with large values that wait for memory.
    pub large_requests_waiting: Gauge,
    /// RDB files that are being written or sent.
    pub rdb_transfers: Gauge,
    /// Bytes that the state holds in memory.
    pub state_bytes: Gauge,
    /// Bytes of snapshots that other nodes have sent.
    pub snapshot_bytes_in: Counter,
    /// Tentative writes that this node holds and that may still be unresolved.
    pub undecided: Gauge,
    /// Hints among them.
    pub hints: Gauge,
    /// Client bytes received.
    pub client_bytes_in: Counter,
    /// Client bytes sent.
    pub client_bytes_out: Counter,
    /// Peer bytes received.
    pub peer_bytes_in: Counter,
    /// Peer bytes sent.
    pub peer_bytes_out: Counter,
    /// Client connections accepted since the start.
    pub connections_accepted: Counter,
    /// Client connections rejected since the start.
    pub connections_refused: Counter,
    /// Client connections that were closed because they did not read their replies or messages.
    pub slow_reader_disconnections: Counter,
    /// The open client connections by their address. It is not exported.
    pub client_addresses: crate::client_addresses::ClientAddresses,
    /// TLS, logins and the audit log.
    pub security: SecurityMetrics,
    /// Durations and failures by consistency level.
    pub levels: LevelMetrics,
    waits: WaitMetrics,
    /// The node's status and resources.
    pub node: NodeMetrics,
    /// The conflict file.
    pub conflicts: ConflictMetrics,
}

impl Default for Metrics {
    fn default() -> Metrics {
        Metrics::new()
    }
}

impl Metrics {
    /// All at zero.
    pub fn new() -> Metrics {
        let direction = |bytes: &Family<DirectionLabels, Counter>, direction| {
            bytes.get_or_create(&DirectionLabels { direction }).clone()
        };
        let client_bytes = Family::default();
        let peer_bytes = Family::default();
        let mut metrics = Metrics {
            registry: Registry::with_prefix("quartet"),
            requests: Family::default(),
            answers: Family::default(),
            latency_seconds: Family::default(),
            log_sync_seconds: Histogram::new(bounds_s()),
            log_bytes: Counter::default(),
            elections_won: Counter::default(),
            leaderships_lost: Counter::default(),
            transfers: Counter::default(),
            snapshots_written: Counter::default(),
            snapshots_installed: Counter::default(),
            client_bytes_in: direction(&client_bytes, "in"),
            client_bytes_out: direction(&client_bytes, "out"),
            peer_bytes_in: direction(&peer_bytes, "in"),
            peer_bytes_out: direction(&peer_bytes, "out"),
            client_bytes,
            peer_bytes,
            peer_heard: Family::default(),
            clock_wrong: Family::default(),
            node_slow: Family::default(),
            node_stuck: Family::default(),
            refused_peer_messages: Counter::default(),
            relayed_frames: Counter::default(),
            state_differences: Counter::default(),
            quarantines: Counter::default(),
            damaged_snapshots: Counter::default(),
            relayed_bytes: Counter::default(),
            term: Family::default(),
            lag_entries: Family::default(),
            finding: Family::default(),
            connected_clients: Gauge::default(),
            http_exchanges: Gauge::default(),
            statistics_rounds: Counter::default(),
            stale_statistics_rounds: Counter::default(),
            worker_pauses: Counter::default(),
            worker_turns: Counter::default(),
            relayed_commands: Gauge::default(),
            lagging_runs: Gauge::default(),
            large_requests_waiting: Gauge::default(),
            rdb_transfers: Gauge::default(),
            state_bytes: Gauge::default(),
            snapshot_bytes_in: Counter::default(),
            undecided: Gauge::default(),
            hints: Gauge::default(),
            connections_accepted: Counter::default(),
            connections_refused: Counter::default(),
            slow_reader_disconnections: Counter::default(),
            client_addresses: Default::default(),
            security: SecurityMetrics::default(),
            levels: LevelMetrics::default(),
            waits: WaitMetrics::default(),
            node: NodeMetrics::default(),
            conflicts: ConflictMetrics::default(),
        };
        metrics.register();
        metrics
    }

    fn register(&mut self) {
        let r = &mut self.registry;
        let help = "Requests on data, by frontend (`front`: resp or http), command and outcome \
                    (ok; error: invalid request or command error; refused: rejected and not applied; \
                    unknown: may have been applied)";
        r.register("requests", help, self.requests.clone());
        let help = "Requests served from the state, by frontend and by the consistency level achieved";
        r.register("answers", help, self.answers.clone());
        let help = "Seconds from the arrival of a request to its reply, by frontend and command";
        r.register_with_unit("request_duration", help, Unit::Seconds, self.latency_seconds.clone());
        let help = "Seconds to write and fsync one batch of the write-ahead log";
        r.register_with_unit("log_sync_duration", help, Unit::Seconds, self.log_sync_seconds.clone());
        let help = "Bytes written to the write-ahead log";
        r.register_with_unit("log_written", help, Unit::Bytes, self.log_bytes.clone());
        let help = "Elections won by replicas on this node";
        r.register("elections_won", help, self.elections_won.clone());
        let help = "Times that a replica on this node stopped being leader";
        r.register("leaderships_lost", help, self.leaderships_lost.clone());
        let help = "Leadership transfers started by this node";
        r.register("leadership_transfers", help, self.transfers.clone());
        r.register("snapshots_written", "Snapshots written to disk", self.snapshots_written.clone());
        let help = "Snapshots received from other nodes and installed, including rebuilt replicas";
        r.register("snapshots_installed", help, self.snapshots_installed.clone());
        let help = "Bytes received from (`direction`: in) and sent to (out) Redis clients";
        r.register_with_unit("client", help, Unit::Bytes, self.client_bytes.clone());
        let help = "Bytes received from (`direction`: in) and sent to (out) other nodes";
        r.register_with_unit("peer", help, Unit::Bytes, self.peer_bytes.clone());
        let help = "1 if the peer with the ID in `node` is reachable from this node, else 0";
        r.register("peer_heard", help, self.peer_heard.clone());
        let help = "1 while the wall clock of the node with the ID in `node` differs from the majority's, \
                    0 after it is corrected";
        r.register("clock_wrong", help, self.clock_wrong.clone());
        let help = "1 while leaders avoid the node with the ID in `node` because it is slow, 0 afterwards";
        r.register("node_slow", help, self.node_slow.clone());
        let help = "1 while a node cannot apply entries although a majority can";
        r.register("node_stuck", help, self.node_stuck.clone());
        let help = "Messages from other nodes that this node rejected as invalid";
        r.register("peer_messages_refused", help, self.refused_peer_messages.clone());
        let help = "Times that the state of a replica on this node differed from another replica's \
                    at the same log index";
        r.register("state_differences", help, self.state_differences.clone());
        let help = "Replicas on this node that were discarded and rebuilt because their state differed \
                    from the majority's";
        r.register("quarantines", help, self.quarantines.clone());
        let help = "Replicas on this node whose snapshot was damaged or missing at startup";
        r.register("damaged_snapshots", help, self.damaged_snapshots.clone());
        let help = "Frames relayed between other nodes whose direct link is down";
        r.register("relayed_frames", help, self.relayed_frames.clone());
        let help = "Bytes relayed between other nodes whose direct link is down";
        r.register_with_unit("relayed", help, Unit::Bytes, self.relayed_bytes.clone());
        let help = "Raft term of this node's replica, by group (0: the metadata group; n + 1: shard n)";
        r.register("term", help, self.term.clone());
        let help = "Committed log entries that this node's replica has not applied, by group \
                    (0: the metadata group; n + 1: shard n)";
        r.register("lag_entries", help, self.lag_entries.clone());
        let help = "1 if this node's health checks find the problem in `kind`, else 0";
        r.register("finding", help, self.finding.clone());
        let help = "Open Redis and HTTP client connections";
        r.register("connected_clients", help, self.connected_clients.clone());
        r.register("http_command_requests", "Requests to /redis in progress", self.http_exchanges.clone());
        let help = "Times that the figures of all workers were combined, for any number of requests";
        r.register("statistics_rounds", help, self.statistics_rounds.clone());
        let help = "Rounds of statistics that used the earlier figures of a worker with a slow command";
        r.register("stale_statistics_rounds", help, self.stale_statistics_rounds.clone());
        let help = "Times that all workers were paused, such as for CLIENT KILL or CONFIG SET";
        r.register("worker_pauses", help, self.worker_pauses.clone());
        r.register("worker_turns", "Iterations of the event loops of all workers", self.worker_turns.clone());
        let help = "Commands relayed to this node that wait for its workers";
        r.register("relayed_commands", help, self.relayed_commands.clone());
        let help = "Pipelines of sequential reads that wait for replicas to reach their sessions";
        r.register("lagging_runs", help, self.lagging_runs.clone());
        let help = "Redis and HTTP requests that wait for memory before they are read";
        r.register("large_requests_waiting", help, self.large_requests_waiting.clone());
        r.register(
            "rdb_transfers",
            "RDB files that are being written or sent for SYNC",
            self.rdb_transfers.clone(),
        );
        let help = "Bytes of snapshots received from other nodes";
        r.register_with_unit("snapshots_received", help, Unit::Bytes, self.snapshot_bytes_in.clone());
        let help = "Bytes of memory used by the data and bookkeeping of this node's replicas, and by its unresolved writes";
        r.register_with_unit("state", help, Unit::Bytes, self.state_bytes.clone());
        let help = "Tentative (causal or eventual) writes on this node that are not known to be resolved";
        r.register("tentative_undecided", help, self.undecided.clone());
        let help = "Tentative writes that this node holds for shards of which it has no replica";
        r.register("hints", help, self.hints.clone());
        let help = "Redis and HTTP client connections accepted";
        r.register("connections_accepted", help, self.connections_accepted.clone());
        let help = "Redis and HTTP client connections rejected at the connection limit";
        r.register("connections_refused", help, self.connections_refused.clone());
        let help = "Clients that were disconnected because they did not read their replies or messages";
        r.register("slow_reader_disconnections", help, self.slow_reader_disconnections.clone());
        self.security.register(r);
        self.levels.register(r);
        self.waits.register(r);
        self.node.register(r);
        self.conflicts.register(r);
    }

    /// Merges a frontend's tally. `front` is its label.
    pub fn add(&self, front: &'static str, tally: &Tally) {
        for (command, counted) in &tally.commands {
            for (outcome, count) in ["ok", "error", "refused", "unknown"].into_iter().zip(counted.by_outcome)
            {
                self.requests.get_or_create(&RequestLabels { front, command, outcome }).inc_by(count);
            }
            self.latency_seconds.get_or_create(&CommandLabels { front, command }).add(&counted.durations);
        }
        self.levels.add(tally);
        self.waits.add(tally);
        for level in Level::ALL {
            self.answers
                .get_or_create(&LevelLabels { front, level: level.name() })
                .inc_by(tally.answers[level as usize]);
        }
        self.client_bytes_in.inc_by(tally.input_bytes);
        self.client_bytes_out.inc_by(tally.output_bytes);
    }

    /// Records a WAL batch of `bytes` bytes that was written and fsynced in `took`.
    pub fn log_synced(&self, took: Duration, bytes: usize) {
        self.log_sync_seconds.observe(took.as_secs_f64());
        self.log_bytes.inc_by(bytes as u64);
    }

    /// Sets whether the health checks report a problem of this kind.
    pub fn finding(&self, kind: &'static str, is_found: bool) {
        self.finding.get_or_create(&FindingLabels { kind }).set(i64::from(is_found));
    }

    /// Counts an event of the node.
    pub fn observe(&self, event: &Event) {
        let heard = |node: u64, heard: i64| self.peer_heard.get_or_create(&NodeLabels { node }).set(heard);
        match event {
            Event::LeaderElected { .. } => drop(self.elections_won.inc()),
            Event::LeaderLost { .. } => drop(self.leaderships_lost.inc()),
            Event::TransferBegun { .. } => drop(self.transfers.inc()),
            Event::PeerHeard { node } => drop(heard(node.0, 1)),
            Event::PeerSilent { node } => drop(heard(node.0, 0)),
            Event::StateDiffers { .. } => drop(self.state_differences.inc()),
            Event::SnapshotDamaged { .. } => drop(self.damaged_snapshots.inc()),
            Event::Quarantined { .. } => drop(self.quarantines.inc()),
            Event::Relayed { bytes } => {
                self.relayed_frames.inc();
                self.relayed_bytes.inc_by(*bytes);
            }
            Event::PeerRejected { .. } => drop(self.refused_peer_messages.inc()),
            Event::ClockChecked { node, is_wrong, .. } => {
                self.clock_wrong.get_or_create(&NodeLabels { node: node.0 }).set(i64::from(*is_wrong));
            }
            Event::NodeStuck { node, is_stuck, .. } => {
                self.node_stuck.get_or_create(&NodeLabels { node: node.0 }).set(i64::from(*is_stuck));
            }
            Event::SlowNode { node, cause, .. } => {
                self.node_slow.get_or_create(&NodeLabels { node: node.0 }).set(i64::from(cause.is_some()));
            }
            Event::SnapshotWritten { .. } => drop(self.snapshots_written.inc()),
            Event::SnapshotInstalled { .. } => drop(self.snapshots_installed.inc()),
            Event::ReplicaRebuilt { .. } => drop(self.snapshots_installed.inc()),
            Event::SnapshotOffered { .. }
            | Event::RebuildBegun { .. }
            | Event::RebuildWanted { .. }
            | Event::GroupPoisoned { .. }
            | Event::ReplicaWanted { .. }
            | Event::ReplicaGone { .. }
            | Event::MovePlanned { .. }
            | Event::GroupForceRecovered { .. }
            | Event::MemoryLimit { .. }
            | Event::SlowBatch { .. }
            | Event::SlowCommand { .. }
            | Event::Rerouted { .. }
            | Event::ClocksDisputed { .. }
            | Event::TimeStepped { .. }
            | Event::DiskSpace { .. }
            | Event::SpaceRanOut { .. }
            | Event::DiskStalled { .. }
            | Event::LogSynced { .. }
            | Event::ReloadBegun { .. } => {}
        }
    }

    /// Sets the numbers of one group from the node's status.
    pub fn group(&self, group: u32, term: u64, lag_entries: u64) {
        let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.term.get_or_create(&GroupLabels { group }).set(number(term));
        self.lag_entries.get_or_create(&GroupLabels { group }).set(number(lag_entries));
    }

    /// Encodes all metrics as OpenMetrics text.
    pub fn text(&self) -> String {
        let mut out = String::new();
        encode(&mut out, &self.registry).expect("writing to a string cannot fail");
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_values_appear_in_the_scrape() {
        let metrics = Metrics::new();
        let mut resp = Tally::default();
        let mut http = Tally::default();
        resp.count("set", OutcomeClass::Ok, Duration::from_micros(70));
        resp.count("set", OutcomeClass::Unknown, Duration::from_secs(2));
        http.answered(Level::Sequential, 1);
        metrics.add("resp", &resp);
        metrics.add("http", &http);
        metrics.log_synced(Duration::from_millis(1), 4096);
        metrics.group(3, 7, 2);
        let text = metrics.text();
        for line in [
            "quartet_requests_total{front=\"resp\",command=\"set\",outcome=\"ok\"} 1",
            "quartet_requests_total{front=\"resp\",command=\"set\",outcome=\"unknown\"} 1",
            "quartet_answers_total{front=\"http\",level=\"sequential\"} 1",
            "quartet_request_duration_seconds_count{front=\"resp\",command=\"set\"} 2",
            "quartet_log_sync_duration_seconds_count 1",
            "quartet_log_written_bytes_total 4096",
            "quartet_term{group=\"3\"} 7",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }
}
