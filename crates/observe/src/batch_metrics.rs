//! The metrics about cross-shard requests.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use proto::request::returned::ReturnReason;
use std::sync::atomic::AtomicU64;
use worker::status::BatchStats;

/// A metric's name and help, and how to read it.
type Reading<T> = (&'static str, &'static str, fn(&BatchStats) -> T);

const COUNTERS: [Reading<u64>; 6] = [
    ("sequencer_batches", "Batches of cross-shard requests that this node has committed", |stats| {
        stats.batches
    }),
    ("sequencer_requests", "Requests in those batches", |stats| stats.requests),
    ("sequencer_runs", "Times that this node ran the scripts of a batch", |stats| stats.runs),
    ("sequencer_aborts", "Batches that this node has aborted", |stats| stats.aborts),
    ("sequencer_copied_bytes", "Values that this node has copied from others for scripts", |stats| {
        stats.copied_bytes
    }),
    (
        "sequencer_shipped_bytes",
        "Commands that it has sent to large values instead, and their replies",
        |stats| stats.shipped_bytes,
    ),
];

const TIMES: [Reading<f64>; 3] = [
    ("sequencer_batch_seconds", "Time that this node's batches took until their commit", |stats| {
        stats.batch_time.as_secs_f64()
    }),
    ("sequencer_queue_seconds", "Time that their requests waited for a batch", |stats| {
        stats.queue_time.as_secs_f64()
    }),
    (
        "lock_wait_seconds",
        "Time for which a key that a batch had locked stopped the writes of a shard here",
        |stats| stats.lock_wait.as_secs_f64(),
    ),
];

const GAUGES: [Reading<u64>; 4] = [
    ("held_requests", "Returned requests of this node's clients that wait to be sent again", |stats| {
        stats.held
    }),
    (
        "sequencer_charged_keys",
        "Large keys of other nodes for which this node counts the cost of shipped calls",
        |stats| stats.charged_keys,
    ),
    ("sequencer_queued_requests", "Cross-shard requests that wait for a batch on this node", |stats| {
        stats.queued
    }),
    ("sequencer_unavailable_shards", "Shards that this node leaves out of its batches", |stats| {
        stats.unavailable_shards
    }),
];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabels {
    reason: &'static str,
}

/// A part of [`NodeMetrics`](crate::node_metrics::NodeMetrics).
#[derive(Debug, Default)]
pub(crate) struct BatchMetrics {
    counters: [Counter; COUNTERS.len()],
    times: [Counter<f64, AtomicU64>; TIMES.len()],
    gauges: [Gauge; GAUGES.len()],
    returns: Family<ReasonLabels, Counter>,
}

impl BatchMetrics {
    pub(crate) fn register(&self, r: &mut Registry) {
        for ((name, help, _), counter) in COUNTERS.iter().zip(&self.counters) {
            r.register(*name, *help, counter.clone());
        }
        for ((name, help, _), time) in TIMES.iter().zip(&self.times) {
            r.register(*name, *help, time.clone());
        }
        for ((name, help, _), gauge) in GAUGES.iter().zip(&self.gauges) {
            r.register(*name, *help, gauge.clone());
        }
        let help = "Requests of this node's clients that a leader returned for a retry, by `reason`: \
                    needs_sequencer, locked, unavailable, busy, or follows for those behind them";
        r.register("returned_requests", help, self.returns.clone());
        self.update(&BatchStats::default());
    }

    pub(crate) fn update(&self, stats: &BatchStats) {
        for ((_, _, read), counter) in COUNTERS.iter().zip(&self.counters) {
            counter.inc_by(read(stats).saturating_sub(counter.get()));
        }
        for ((_, _, read), counter) in TIMES.iter().zip(&self.times) {
            counter.inc_by((read(stats) - counter.get()).max(0.0));
        }
        for ((_, _, read), gauge) in GAUGES.iter().zip(&self.gauges) {
            gauge.set(i64::try_from(read(stats)).unwrap_or(i64::MAX));
        }
        for ((_, reason), count) in ReturnReason::ALL.into_iter().zip(stats.returns) {
            let counter = self.returns.get_or_create(&ReasonLabels { reason });
            counter.inc_by(count.saturating_sub(counter.get()));
        }
    }
}
