//! The first worker's record of how far its siblings' own tentative writes are (`shared_origin`).
//!
//! Invariant: a sibling that may number a write counts as active here. It becomes idle only by its
//! own report.

use instruments::Planted;
use maps::SmallMap;
use proto::ids::CoreId;
use worker::network::Outbox;
use worker::siblings::{Layout, OriginMessage, OriginReport, Progress, WorkerMessage};

#[derive(Debug, Default)]
struct Sibling {
    report: OriginReport,
    /// Whether it was found in a slow command since its last message.
    is_busy: bool,
    /// The number in the last `Numbered` for it.
    passed_on: u64,
}

impl Sibling {
    fn awaited(&self) -> Option<Progress> {
        if self.is_busy { None } else { self.report.progress }
    }
}

/// The last report of each sibling.
#[derive(Debug, Default)]
pub(super) struct SiblingReports(SmallMap<CoreId, Sibling>);

impl SiblingReports {
    /// All siblings begin as active, because they may have recovered writes.
    pub(super) fn new(layout: Layout) -> SiblingReports {
        let mut reports = SiblingReports::default();
        for sibling in layout.siblings() {
            reports.activate(sibling, Progress::default());
        }
        reports
    }

    /// Stores a sibling's report.
    pub(super) fn insert(&mut self, from: CoreId, report: OriginReport) {
        let sibling = self.0.entry(from).or_default();
        sibling.report = report;
        sibling.is_busy = false;
    }

    /// Counts an idle sibling as active from this point on.
    pub(super) fn activate(&mut self, id: CoreId, progress: Progress) {
        let sibling = self.0.entry(id).or_default();
        sibling.report.progress = Some(progress);
        sibling.is_busy = false;
    }

    /// Leaves a sibling out of the releases until its next message.
    pub(super) fn mark_busy(&mut self, id: CoreId, planted: Planted) {
        if let Some(sibling) = self.0.get_mut(&id) {
            sibling.is_busy = true;
            if planted.is(Planted::WatermarkPassesBusyWorker) {
                sibling.report.progress = None;
            }
        }
    }

    /// Sends the highest fsynced number to the awaited siblings that may not know it.
    pub(super) fn pass_on(&mut self, number: u64, outbox: &mut Outbox) {
        for (id, sibling) in &mut self.0 {
            if sibling.awaited().is_some_and(|progress| progress.synced.max(sibling.passed_on) < number) {
                sibling.passed_on = number;
                outbox.post(*id, WorkerMessage::Origin(OriginMessage::Numbered(number)));
            }
        }
    }

    /// The reports of all siblings.
    pub(super) fn values(&self) -> impl Iterator<Item = &OriginReport> {
        self.0.values().map(|sibling| &sibling.report)
    }

    /// The progress of the siblings for which a watermark waits.
    pub(super) fn active(&self) -> impl Iterator<Item = Progress> {
        self.values().filter_map(|report| report.progress)
    }

    /// The progress of those for which a release waits too.
    pub(super) fn awaited(&self) -> impl Iterator<Item = Progress> {
        self.0.values().filter_map(Sibling::awaited)
    }
}
