//! The disk jobs in flight. `core::disk` handles their completion.
//!
//! The jobs of all workers go through the first one. A job's ID identifies its worker.
//!
//! Invariant: conflict records precede every later job (rule 8 of the contract, `worker::io`).

use crate::disk::sealing::Batch;
use proto::ids::GroupId;
use proto::request::conflict_record::ConflictRecord;
use std::collections::BTreeMap;
use storage::disk::JobId;
use worker::io::Output;
use worker::siblings::Layout;

/// The purpose of a disk job.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// A WAL batch.
    Batch(Batch),
    /// A new WAL segment.
    LogMaintenance,
    /// A piece of a snapshot that this node makes.
    OwnSnapshot,
    /// A step of completing or loading a received snapshot's file.
    ReceivedSnapshot(GroupId),
    /// A step of loading a received snapshot in place of the old data.
    Reload(GroupId),
    /// Pieces of a snapshot that is still arriving.
    PartialSnapshot,
    /// The renaming of a damaged snapshot's file.
    SetAside,
    /// A job that nothing waits for.
    Housekeeping,
}

/// One worker's jobs.
pub(crate) struct DiskJobs {
    layout: Layout,
    in_flight: BTreeMap<JobId, Purpose>,
    last: u64,
    conflict_records: Vec<ConflictRecord>,
}

impl DiskJobs {
    pub(crate) fn new(layout: Layout) -> DiskJobs {
        DiskJobs { layout, in_flight: BTreeMap::new(), last: 0, conflict_records: Vec::new() }
    }

    /// Returns the ID of a new job, which must be the next output.
    pub(crate) fn begin(&mut self, purpose: Purpose, out: &mut Vec<Output>) -> JobId {
        self.last = self.layout.number_after(self.last);
        self.in_flight.insert(JobId(self.last), purpose);
        self.emit_conflict_records(out);
        JobId(self.last)
    }

    /// Ends a job. `None` if it is another worker's.
    pub(crate) fn end(&mut self, id: JobId) -> Option<Purpose> {
        self.in_flight.remove(&id)
    }

    pub(crate) fn in_flight(&self) -> &BTreeMap<JobId, Purpose> {
        &self.in_flight
    }

    /// Records for the conflict file that are not yet in an output.
    pub(crate) fn conflict_records(&mut self) -> &mut Vec<ConflictRecord> {
        &mut self.conflict_records
    }

    /// Hands those records to the driver.
    #[inline]
    pub(crate) fn emit_conflict_records(&mut self, out: &mut Vec<Output>) {
        if !self.conflict_records.is_empty() {
            out.push(Output::Conflicts { records: std::mem::take(&mut self.conflict_records) });
        }
    }
}
