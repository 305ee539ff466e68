//! Where the time of requests goes: execution, and waiting by cause. All series exist from the
//! start.

use crate::tally::Tally;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::{Registry, Unit};
use proto::request::timing::WaitCause;
use std::sync::atomic::AtomicU64;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CauseLabels {
    cause: &'static str,
}

/// A part of [`Metrics`](crate::metrics::Metrics).
#[derive(Debug, Default)]
pub(crate) struct WaitMetrics {
    execution_s: Counter<f64, AtomicU64>,
    waits_s: Family<CauseLabels, Counter<f64, AtomicU64>>,
}

impl WaitMetrics {
    pub(crate) fn register(&self, r: &mut Registry) {
        let help = "Seconds for which the requests of this node's clients were executed, at any node";
        r.register_with_unit("request_execution", help, Unit::Seconds, self.execution_s.clone());
        let help = "Seconds for which they waited, by the main `cause` of each request's wait (worker, \
                    connection, session, lock, quorum or replica); excludes blocking commands";
        r.register_with_unit("request_wait", help, Unit::Seconds, self.waits_s.clone());
        self.add(&Tally::default());
    }

    pub(crate) fn add(&self, tally: &Tally) {
        self.execution_s.inc_by(tally.execution.as_secs_f64());
        for (cause, waited) in WaitCause::ALL.into_iter().zip(tally.waits) {
            self.waits_s.get_or_create(&CauseLabels { cause: cause.name() }).inc_by(waited.as_secs_f64());
        }
    }
}
