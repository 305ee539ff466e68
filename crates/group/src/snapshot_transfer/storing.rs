//! The follower's disk jobs: writes the slots that arrive, completes the snapshot file, and loads
//! it if there is room beside the old state.

use super::{CompleteSnapshot, Incoming, SnapshotTransfers};
use bytes::Bytes;
use proto::ids::GroupId;
use storage::disk::DiskOp;
use storage::snapshot::{Completion, Received, SnapshotLoader};
use worker::network::Outbox;

/// The work on a snapshot that has arrived.
pub(super) enum Storing {
    Completing(Box<Completion>),
    Loading(Box<SnapshotLoader>),
}

/// What follows a disk job of a received snapshot.
pub enum Stored {
    /// Another job.
    Job(Vec<DiskOp>),
    /// The file is durable.
    Complete(Box<CompleteSnapshot>),
    /// The file is durable, but reads back damaged.
    Damaged(Box<CompleteSnapshot>),
    /// The transfer is given up, because its partial file is damaged. These operations remove it.
    Abandoned(Vec<DiskOp>),
}

impl SnapshotTransfers {
    /// The next job for the pieces that have arrived, unless one is in flight.
    pub fn next_partial_job(&mut self, outbox: &mut Outbox) -> Option<Vec<DiskOp>> {
        let (group, ops) = self.partials.next_job()?;
        if let Some(incoming) = self.incoming.get_mut(&group) {
            incoming.acknowledge(group, self.partials.unwritten_bytes(group), outbox);
        }
        Some(ops)
    }

    /// That job has succeeded.
    pub fn partial_written(&mut self) {
        self.partials.end_job();
    }

    /// That job has run out of space. Gives up its transfer, and returns the operations that remove
    /// the file.
    pub fn abandon_partial(&mut self) -> Vec<DiskOp> {
        let Some(group) = self.partials.end_job() else { return Vec::new() };
        self.abandon_incoming(group);
        self.partials.remove(group)
    }

    /// Whether a received snapshot of this group is being written.
    pub fn writes(&self, group: GroupId) -> bool {
        self.incoming.get(&group).is_some_and(|incoming| incoming.storing.is_some())
    }

    /// Begins to complete the file of each snapshot that has arrived, and returns their groups. A
    /// group whose own snapshot is being written (`occupied`) waits, because both could write one
    /// file.
    pub fn begin_writing(&mut self, occupied: Option<GroupId>) -> Vec<GroupId> {
        let mut begun = Vec::new();
        for (&group, incoming) in &mut self.incoming {
            if incoming.has_arrived()
                && occupied != Some(group)
                && let Some(partial) = self.partials.take_written(group)
            {
                let received = Received {
                    point: incoming.point.clone(),
                    digests: incoming.digests.clone(),
                    own: std::mem::take(&mut incoming.own),
                    tables: incoming.tables.clone().unwrap_or_default(),
                };
                let completion = Completion::new(group, &partial, received);
                incoming.storing = Some(Storing::Completing(Box::new(completion)));
                begun.push(group);
            }
        }
        begun
    }

    /// Continues with a received snapshot, given what its last job has read.
    pub fn store(&mut self, group: GroupId, read: &[Bytes]) -> Option<Stored> {
        let incoming = self.incoming.get_mut(&group)?;
        let stored = match incoming.storing.as_mut()? {
            Storing::Completing(completion) => match completion.next(read) {
                Ok(Some(ops)) => Stored::Job(ops),
                Ok(None) => {
                    incoming.storing = completion.loader().map(Box::new).map(Storing::Loading);
                    if incoming.storing.is_some() && incoming.fits_beside {
                        return self.store(group, &[]);
                    }
                    Stored::Complete(self.complete(group)?)
                }
                Err(_) => Stored::Abandoned(self.abandon_writing(group)),
            },
            Storing::Loading(loader) => match loader.next(read) {
                Ok(Some(ops)) => Stored::Job(ops),
                Ok(None) => Stored::Complete(self.complete(group)?),
                Err(_) => Stored::Damaged(self.complete(group)?),
            },
        };
        Some(stored)
    }

    fn complete(&mut self, group: GroupId) -> Option<Box<CompleteSnapshot>> {
        let Incoming { from, transfer, term, point, storing, tables, fetched, digests, .. } =
            self.incoming.remove(&group)?;
        let loader = if let Some(Storing::Loading(loader)) = storing { Some(loader) } else { None };
        let tables = tables.unwrap_or_default();
        let reused = digests.len() - fetched;
        Some(Box::new(CompleteSnapshot { from, transfer, term, point, loader, tables, fetched, reused }))
    }

    /// Gives up a transfer whose file cannot be completed. Returns the operations that remove it.
    pub fn abandon_writing(&mut self, group: GroupId) -> Vec<DiskOp> {
        let storing = self.incoming.get_mut(&group).and_then(|incoming| incoming.storing.take());
        self.abandon_incoming(group);
        if let Some(Storing::Completing(mut completion)) = storing {
            completion.abandon()
        } else {
            Vec::new()
        }
    }
}
