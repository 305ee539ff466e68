//! The health checks behind `quartet doctor`, `QUARTET DOCTOR` and `GET /admin/doctor`.
//!
//! The checks are a pure function of a [`Survey`], which holds the statuses of the members. A node
//! fills it over its peer links (`crate::admin`). The command line fills it itself if that node
//! does not reach all others, so both give the same findings.
//!
//! * `status`: the fields of a status that the checks read. `survey`: the statuses of all members.
//! * `nodes`, `groups`, `capacity`, `request_ids`, `weak_writes`, `stable_reads`, `local_reads`,
//!   `security`, `slowness`, `connections`, `incidents`, `delays`, `versions`, `pipelines`,
//!   `precautions`: the checks.
//! * `finding`: their results.
//!
//! Invariant: there are no findings only if every member was inspected, and every group keeps its
//! quorum when any one node or zone fails.

mod archive;
mod capacity;
mod connections;
mod delays;
mod finding;
mod group_id;
mod groups;
mod incidents;
mod local_reads;
mod migration;
mod nodes;
mod pipelines;
mod precautions;
mod regions;
mod request_ids;
mod security;
mod slowness;
mod stable_reads;
mod survey;
mod versions;
mod weak_writes;

pub(crate) use capacity::size;
pub use finding::{Finding, Report, Severity};
pub use resp::support::Voters;
pub use survey::{CATCH_UP, Survey};

use finding::Kind;
use observe::metrics::Metrics;
use proto::status::Status;

impl Survey {
    /// Runs all checks. The most severe findings come first.
    pub fn report(&self) -> Report {
        let mut findings = Vec::new();
        groups::check(self, &mut findings);
        nodes::check(self, &mut findings);
        findings.extend(regions::missing(self));
        security::check(self, &mut findings);
        capacity::check(self, &mut findings);
        request_ids::check(self, &mut findings);
        weak_writes::check(self, &mut findings);
        findings.extend(archive::check(self));
        let graded = slowness::check(self).chain(connections::check(self));
        let (minor, major): (Vec<_>, Vec<_>) = graded.partition(|finding| finding.severity == Severity::Info);
        // A cause comes before its effects of the same severity, such as a replica that lags.
        findings.splice(..0, major);
        findings.sort_by_key(|finding| finding.severity);
        let notes = weak_writes::lost_writes(self)
            .into_iter()
            .chain(minor)
            .chain(incidents::notes(self))
            .chain(delays::notes(self))
            .chain(stable_reads::check(self))
            .chain(local_reads::check(self))
            .chain(pipelines::check(self))
            .chain(regions::spread_leaders(self))
            .chain(capacity::unused_workers(self))
            .chain(capacity::unlimited_memory(self))
            .chain(migration::check(self))
            .chain(archive::awaited(self))
            .chain(versions::hold(self))
            .chain(precautions::notes(self))
            .collect();
        Report { node: self.first().node, findings, notes }
    }
}

impl Report {
    /// Whether every member that is up was inspected.
    pub fn is_complete(&self) -> bool {
        !self.has(Kind::NodeNotInspected)
    }

    fn has(&self, kind: Kind) -> bool {
        self.findings.iter().chain(&self.notes).any(|finding| finding.kind == kind.name())
    }
}

/// Sets `quartet_finding` from this node's own status. A scrape contacts no other node, so the
/// kinds that compare nodes have no series.
pub(crate) fn update_metrics(status: Status, metrics: &Metrics) {
    let report = Survey::of(status).report();
    for kind in Kind::ALL.iter().filter(|kind| kind.has_metric()) {
        metrics.finding(kind.name(), report.has(*kind));
    }
}

#[cfg(test)]
pub(crate) mod tests;
