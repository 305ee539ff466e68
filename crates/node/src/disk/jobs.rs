//! Tracks disk jobs and handles their completion.
//!
//! The jobs of all workers go through the first one. A job's ID identifies its worker.

use crate::Core;
use crate::disk::sealing::Batch;
use proto::ids::GroupId;
use storage::disk::{DiskJob, DiskOp, JobId, JobResult, Lane};
use worker::disk_health::fatal_disk_message;
use worker::io::{Input, Output};

/// The purpose of a disk job.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// A WAL batch.
    Batch(Batch),
    /// A new WAL segment.
    LogMaintenance,
    /// A piece of a snapshot that this node makes.
    OwnSnapshot,
    /// A piece of a received snapshot's file.
    ReceivedSnapshot(GroupId),
    /// Pieces of a snapshot that is still arriving.
    PartialSnapshot,
    /// The renaming of a damaged snapshot's file.
    SetAside,
    /// A job that nothing waits for.
    Housekeeping,
}

impl Core {
    pub(crate) fn job(&mut self, lane: Lane, ops: Vec<DiskOp>, purpose: Purpose) {
        self.last_job = self.layout.number_after(self.last_job);
        let id = JobId(self.last_job);
        self.jobs.insert(id, purpose);
        self.emit_conflict_records();
        self.out.push(Output::Disk(DiskJob { id, lane, ops }));
    }

    /// Hands the new conflict records to the driver. They precede every later job (rule 8 of the
    /// contract, `io`).
    #[inline]
    pub(crate) fn emit_conflict_records(&mut self) {
        if !self.conflict_records.is_empty() {
            self.out.push(Output::Conflicts { records: std::mem::take(&mut self.conflict_records) });
        }
    }

    /// Begins a job that nothing waits for, if there are operations.
    pub(crate) fn housekeeping(&mut self, ops: Vec<DiskOp>) {
        if !ops.is_empty() {
            self.job(Lane::Bulk, ops, Purpose::Housekeeping);
        }
    }

    pub(crate) fn disk_done(&mut self, job: JobId, result: JobResult) {
        self.sent_view.outdate();
        let is_batch = matches!(self.jobs.get(&job), Some(Purpose::Batch(_)));
        if let Err(error) = &result
            && error.full
            && !is_batch
            && self.layout.is_first()
        {
            self.with_disk_health(|disk_health, ctx| disk_health.ran_out(ctx, error));
            self.broadcast_view();
        }
        let owner = self.layout.core_of_number(job.0);
        if owner != self.layout.me {
            return self.pass_on(owner, Input::DiskDone { job, result });
        }
        let Some(purpose) = self.jobs.remove(&job) else { return };
        if let Err(error) = result {
            // Other files can be rewritten. Only a failed WAL batch leaves durability in doubt.
            if error.full && !is_batch {
                return self.space_ran_out(&purpose);
            }
            // An operator may have moved the damaged file away already.
            if matches!(purpose, Purpose::SetAside) && !error.sync {
                return;
            }
            // Rule 6 of the contract (`io`): the state on disk after a failed write or fsync is
            // unknown, so the process must stop.
            self.fatal = true;
            self.out.push(Output::Fatal { message: fatal_disk_message(&error) });
            return;
        }
        match purpose {
            Purpose::Batch(batch) => self.batch_durable(batch),
            Purpose::LogMaintenance => {
                self.log.owned_mut().maintenance_done(true);
            }
            Purpose::OwnSnapshot => self.own_piece_written(),
            Purpose::ReceivedSnapshot(group) => self.received_snapshot_piece(group),
            Purpose::PartialSnapshot => self.transfers.partials().job_done(),
            Purpose::SetAside | Purpose::Housekeeping => {}
        }
    }

    /// Abandons a job other than a WAL batch that ran out of space. The work is retried when space
    /// is available.
    fn space_ran_out(&mut self, purpose: &Purpose) {
        let ops = match purpose {
            Purpose::LogMaintenance => {
                self.log.owned_mut().maintenance_done(false);
                self.log.owned_mut().remove_unprepared()
            }
            Purpose::OwnSnapshot => self.snapshots.abandon(),
            Purpose::ReceivedSnapshot(group) => self.transfers.abandon_writing(*group),
            Purpose::PartialSnapshot => self.transfers.partials().job_failed(),
            Purpose::SetAside | Purpose::Housekeeping | Purpose::Batch(_) => Vec::new(),
        };
        self.housekeeping(ops);
    }

    /// Checks disk health. Called once per tick.
    pub(crate) fn check_disk(&mut self) {
        if self.layout.is_first() {
            self.announce_soon |= self.with_disk_health(|disk_health, ctx| disk_health.tick(ctx));
        }
        // As long as another node can lead, it can accept the writes that this one cannot.
        self.coordinator.has_no_room = self.disk_health.is_out() && self.peers.eligible().is_empty();
    }
}
