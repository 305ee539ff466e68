//! The metrics about read leases.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use proto::status::{ForwardedReads, HolderStatus, LocalReadsStatus};
use std::sync::atomic::AtomicU64;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CauseLabels {
    cause: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PeerLabels {
    peer: u64,
}

/// A part of [`NodeMetrics`](crate::node_metrics::NodeMetrics).
#[derive(Debug, Default)]
pub(crate) struct LocalReadMetrics {
    leases: Gauge,
    served: Counter,
    declined: Family<CauseLabels, Counter>,
    waited_s: Family<PeerLabels, Counter<f64, AtomicU64>>,
}

impl LocalReadMetrics {
    pub(crate) fn register(&self, r: &mut Registry) {
        r.register("read_leases", "Shards for which this node holds a read lease", self.leases.clone());
        let help = "Linearizable reads that this node has served under a read lease";
        r.register("local_reads", help, self.served.clone());
        let help = "Linearizable reads that this node, as a follower, has sent to the leader, \
                    by `cause`: no_lease, write, expiry or other";
        r.register("local_reads_declined", help, self.declined.clone());
        let help = "Time for which this node's commits have waited for the read leases of the node \
                    `peer`, summed over the shards";
        r.register("read_lease_wait_seconds", help, self.waited_s.clone());
        self.update(&LocalReadsStatus::default());
    }

    pub(crate) fn update(&self, status: &LocalReadsStatus) {
        let raise = |counter: &Counter, total: u64| counter.inc_by(total.saturating_sub(counter.get()));
        self.leases.set(i64::try_from(status.leases).unwrap_or(i64::MAX));
        raise(&self.served, status.served);
        let ForwardedReads { no_lease, write, expiry, other } = status.forwarded;
        for (cause, total) in [("no_lease", no_lease), ("write", write), ("expiry", expiry), ("other", other)]
        {
            raise(&self.declined.get_or_create(&CauseLabels { cause }), total);
        }
        self.waited_s.clear();
        for holder in &status.holders {
            self.update_holder(holder);
        }
    }

    pub(crate) fn update_holder(&self, holder: &HolderStatus) {
        let counter = self.waited_s.get_or_create(&PeerLabels { peer: holder.node });
        counter.inc_by((holder.waited_us as f64 / 1e6 - counter.get()).max(0.0));
    }
}
