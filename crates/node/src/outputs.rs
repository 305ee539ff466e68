//! What leaves a worker: messages, disk jobs, events, and the other outputs for its driver.
//!
//! A function that needs only one of these takes only that one, such as `&mut Outbox`.

use crate::client_times::ClientTimes;
use crate::disk::jobs::{DiskJobs, Purpose};
use proto::ids::NodeId;
use storage::disk::{DiskJob, DiskOp, Lane};
use worker::event::Event;
use worker::io::Output;
use worker::network::Outbox;

/// What leaves a worker: messages, disk jobs, events, and the other outputs for its driver.
pub(crate) struct Outputs {
    /// Messages to other nodes, to siblings, and to this worker itself.
    pub(crate) outbox: Outbox,
    /// The disk jobs in flight.
    pub(crate) jobs: DiskJobs,
    /// Events, which the flush appends to `out`.
    pub(crate) events: Vec<Event>,
    /// What the flush returns to the driver, in order.
    pub(crate) out: Vec<Output>,
    /// What the replies in `out` still need before clients see them.
    pub(crate) client_times: ClientTimes,
}

impl Outputs {
    /// Reports an invalid message of a peer.
    pub(crate) fn reject(&mut self, node: NodeId, why: String) {
        self.events.push(Event::PeerRejected { node, why });
    }

    /// Begins a disk job.
    pub(crate) fn job(&mut self, lane: Lane, ops: Vec<DiskOp>, purpose: Purpose) {
        let id = self.jobs.begin(purpose, &mut self.out);
        self.out.push(Output::Disk(DiskJob { id, lane, ops }));
    }

    /// Begins a job that nothing waits for, if there are operations.
    pub(crate) fn housekeeping(&mut self, ops: Vec<DiskOp>) {
        if !ops.is_empty() {
            self.job(Lane::Bulk, ops, Purpose::Housekeeping);
        }
    }
}
