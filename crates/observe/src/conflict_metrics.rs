//! The metrics of the conflict file.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The kinds of records, in the order of the counters. File names contain them too.
pub const KINDS: [&str; 2] = ["lost", "routine"];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct KindLabels {
    kind: &'static str,
}

/// A part of [`Metrics`](crate::metrics::Metrics).
#[derive(Debug, Default)]
pub struct ConflictMetrics {
    /// Records that were appended.
    pub written: [Counter; 2],
    /// Records that were removed, or never written.
    pub dropped: [Counter; 2],
    /// The Unix time at which a record that is not routine was last dropped, or 0.
    pub last_drop_s: Gauge,
    /// The records that are not routine, of writes that were resolved in the last hour.
    pub recent_losses: Gauge,
    /// The size of the file.
    pub file_bytes: Gauge,
    /// The memory of the records that wait.
    pub queued_bytes: Gauge,
    /// 1 while the file cannot be written.
    pub failing: Gauge,
}

impl ConflictMetrics {
    pub(crate) fn register(&mut self, r: &mut Registry) {
        let mut by_kind = |name: &str, help: &str| {
            let family = Family::<KindLabels, Counter>::default();
            r.register(name, help, family.clone());
            KINDS.map(|kind| family.get_or_create(&KindLabels { kind }).clone())
        };
        let help = "Records appended to this node's conflict file, by `kind`: routine (expired writes, duplicates and superseded expiries) or lost";
        self.written = by_kind("conflict_records_written", help);
        let help = "Conflict records that this node dropped for lack of room, by `kind`";
        self.dropped = by_kind("conflict_records_dropped", help);
        let help = "Unix time at which this process last dropped a conflict record of the kind lost; 0 if it never did";
        r.register("conflict_last_drop_timestamp_seconds", help, self.last_drop_s.clone());
        let help = "Acknowledged writes that this node has recorded as lost in the last hour. Each replica records the same write";
        r.register("conflict_recent_losses", help, self.recent_losses.clone());
        r.register("conflict_file_bytes", "Size of this node's conflict file", self.file_bytes.clone());
        let help = "Memory of the records that wait to be written to the conflict file";
        r.register("conflict_queue_bytes", help, self.queued_bytes.clone());
        let help = "1 while records wait because the conflict file cannot be written, else 0";
        r.register("conflict_file_failing", help, self.failing.clone());
    }
}
