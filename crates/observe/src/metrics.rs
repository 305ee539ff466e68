//! Every number that a node counts, in the text format of Prometheus.
//!
//! Counting must cost next to nothing on the request path. So each front keeps a [`Tally`], which
//! is added when somebody asks for the metrics. Numbers that can be read off the node's status
//! (terms, lags, memory) are set then, too.

use crate::tally::{Latencies, Tally, bounds_s};
use node::event::Event;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use proto::level::Level;
use std::time::Duration;

/// How a request ended, as far as metrics distinguish it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutcomeClass {
    /// A reply that is no error.
    Ok,
    /// An error of the command's own, or a request that made no sense.
    Error,
    /// Nothing was applied: no quorum, no memory or disk space left, or too much in flight.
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

/// All metrics of a node. Shared between the loop, the disk threads and the HTTP front.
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
    refused_peer_messages: Counter,
    relayed_frames: Counter,
    state_differences: Counter,
    quarantines: Counter,
    relayed_bytes: Counter,
    term: Family<GroupLabels, Gauge>,
    lag_entries: Family<GroupLabels, Gauge>,
    finding: Family<FindingLabels, Gauge>,
    /// Open client connections of all fronts.
    pub connected_clients: Gauge,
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
    /// Client connections refused since the start.
    pub connections_refused: Counter,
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
            refused_peer_messages: Counter::default(),
            relayed_frames: Counter::default(),
            state_differences: Counter::default(),
            quarantines: Counter::default(),
            relayed_bytes: Counter::default(),
            term: Family::default(),
            lag_entries: Family::default(),
            finding: Family::default(),
            connected_clients: Gauge::default(),
            state_bytes: Gauge::default(),
            snapshot_bytes_in: Counter::default(),
            undecided: Gauge::default(),
            hints: Gauge::default(),
            connections_accepted: Counter::default(),
            connections_refused: Counter::default(),
        };
        metrics.register();
        metrics
    }

    fn register(&mut self) {
        let r = &mut self.registry;
        r.register("requests", "Requests by front, command and outcome", self.requests.clone());
        let answers = self.answers.clone();
        r.register("answers", "Answers from the state, by front and by the level that was met", answers);
        let latency = self.latency_seconds.clone();
        r.register_with_unit(
            "request_duration",
            "Time from a request's arrival to its answer",
            Unit::Seconds,
            latency,
        );
        let syncs = self.log_sync_seconds.clone();
        r.register_with_unit("log_sync_duration", "Log batches written and synced", Unit::Seconds, syncs);
        r.register_with_unit("log_written", "Bytes written to the log", Unit::Bytes, self.log_bytes.clone());
        r.register("elections_won", "Times a replica of this node became leader", self.elections_won.clone());
        r.register(
            "leaderships_lost",
            "Times a replica of this node ceased to lead",
            self.leaderships_lost.clone(),
        );
        r.register(
            "leadership_transfers",
            "Leaderships that this node began to hand over",
            self.transfers.clone(),
        );
        r.register("snapshots_written", "Snapshots written to disk", self.snapshots_written.clone());
        r.register(
            "snapshots_installed",
            "Snapshots received and installed",
            self.snapshots_installed.clone(),
        );
        r.register_with_unit(
            "client",
            "Bytes exchanged with clients",
            Unit::Bytes,
            self.client_bytes.clone(),
        );
        r.register_with_unit("peer", "Bytes exchanged with peers", Unit::Bytes, self.peer_bytes.clone());
        r.register("peer_heard", "Whether this node hears a peer (1) or not (0)", self.peer_heard.clone());
        r.register(
            "clock_wrong",
            "Whether a majority's clocks contradict the wall clock of a node, this one or a peer (1), or do no longer (0)",
            self.clock_wrong.clone(),
        );
        let refused = self.refused_peer_messages.clone();
        r.register("peer_messages_refused", "Peer messages that made no sense", refused);
        r.register(
            "state_differences",
            "Times that a replica here was not equal to another one",
            self.state_differences.clone(),
        );
        r.register(
            "quarantines",
            "Replicas here that were forgotten and rebuilt because a majority contradicted them",
            self.quarantines.clone(),
        );
        r.register("relayed_frames", "Frames of other nodes passed on", self.relayed_frames.clone());
        r.register_with_unit(
            "relayed",
            "Bytes of other nodes' frames passed on",
            Unit::Bytes,
            self.relayed_bytes.clone(),
        );
        r.register("term", "Consensus term of each group as this node knows it", self.term.clone());
        r.register(
            "lag_entries",
            "Decided log entries that this node has not applied",
            self.lag_entries.clone(),
        );
        r.register(
            "finding",
            "Whether this node sees a problem of this kind (1) or not (0)",
            self.finding.clone(),
        );
        r.register("connected_clients", "Open client connections", self.connected_clients.clone());
        let received = self.snapshot_bytes_in.clone();
        r.register_with_unit(
            "snapshots_received",
            "Bytes of snapshots that other nodes have sent",
            Unit::Bytes,
            received,
        );
        r.register_with_unit("state", "Bytes of the data in memory", Unit::Bytes, self.state_bytes.clone());
        r.register(
            "tentative_undecided",
            "Tentative writes held here and not known to be decided",
            self.undecided.clone(),
        );
        r.register("hints", "Those of shards of which this node has no replica", self.hints.clone());
        r.register("connections_accepted", "Client connections accepted", self.connections_accepted.clone());
        r.register("connections_refused", "Client connections refused", self.connections_refused.clone());
    }

    /// Adds what a front has counted.
    pub fn add(&self, front: &'static str, tally: &Tally) {
        for (command, counted) in &tally.commands {
            for (outcome, count) in ["ok", "error", "refused", "unknown"].into_iter().zip(counted.by_outcome)
            {
                self.requests.get_or_create(&RequestLabels { front, command, outcome }).inc_by(count);
            }
            self.latency_seconds.get_or_create(&CommandLabels { front, command }).add(counted);
        }
        for level in Level::ALL.into_iter().filter(|level| tally.answers[*level as usize] > 0) {
            self.answers
                .get_or_create(&LevelLabels { front, level: level.name() })
                .inc_by(tally.answers[level as usize]);
        }
        self.client_bytes_in.inc_by(tally.input_bytes);
        self.client_bytes_out.inc_by(tally.output_bytes);
    }

    /// A log batch of this many bytes was written and synced in this time.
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
            Event::Quarantined { .. } => drop(self.quarantines.inc()),
            Event::Relayed { bytes } => {
                self.relayed_frames.inc();
                self.relayed_bytes.inc_by(*bytes);
            }
            Event::PeerRefused { .. } => drop(self.refused_peer_messages.inc()),
            Event::ClockJudged { node, is_wrong, .. } => {
                self.clock_wrong.get_or_create(&NodeLabels { node: node.0 }).set(i64::from(*is_wrong));
            }
            Event::SnapshotWritten { .. } => drop(self.snapshots_written.inc()),
            Event::SnapshotInstalled { .. } => drop(self.snapshots_installed.inc()),
            Event::ReplicaReborn { .. } => drop(self.snapshots_installed.inc()),
            Event::SnapshotOffered { .. }
            | Event::RebuildBegun { .. }
            | Event::RebuildWanted { .. }
            | Event::GroupPoisoned { .. }
            | Event::ReplicaWanted { .. }
            | Event::ReplicaGone { .. }
            | Event::MovePlanned { .. }
            | Event::GroupRefounded { .. }
            | Event::MemoryLimit { .. }
            | Event::Rerouted { .. }
            | Event::ClocksDisputed { .. }
            | Event::TimeStepped { .. }
            | Event::DiskSpace { .. }
            | Event::SpaceRanOut { .. }
            | Event::DiskStalled { .. }
            | Event::LogSynced { .. } => {}
        }
    }

    /// Sets the numbers of one group from the node's status.
    pub fn group(&self, group: u32, term: u64, lag_entries: u64) {
        let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
        self.term.get_or_create(&GroupLabels { group }).set(number(term));
        self.lag_entries.get_or_create(&GroupLabels { group }).set(number(lag_entries));
    }

    /// All metrics, as Prometheus reads them (OpenMetrics text).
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
    fn what_is_counted_is_shown() {
        let metrics = Metrics::new();
        let (mut resp, mut http) = (Tally::default(), Tally::default());
        resp.count("set", OutcomeClass::Ok, Duration::from_micros(70));
        resp.count("set", OutcomeClass::Unknown, Duration::from_secs(2));
        http.answered(Level::Sequential);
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
