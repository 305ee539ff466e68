//! What the archiver needs of its cluster: entries, and bases.

use crate::backup::fault::{Fault, Kind};
use crate::backup::store::Store;
use proto::hlc::Timestamp;
use proto::ids::ShardId;
use server::backup::Manifest;
use server::backup::archive::{BASE_MANIFEST, ObjectBuilder};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The result of one poll.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Polled {
    /// A replica has further entries.
    Behind,
    /// There were so many entries that the nodes' buffers could fill during a usual pause.
    Busy,
    CaughtUp,
    /// No replica has the next entry of this shard.
    Gap(ShardId),
    /// Why some shard cannot be read at the moment.
    Stalled(Fault),
}

/// How far the archiver has read.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Times {
    /// The latest cluster time that a node has reported.
    pub(super) now: Timestamp,
    /// The lowest safe time of a shard.
    pub(super) restorable: Timestamp,
    /// No entry that was read is a client's write after this time.
    pub(super) written_at: Timestamp,
    /// How far the cluster's time is ahead of the nodes' clocks.
    pub(super) lead: proto::time::ClockLead,
}

/// Copies a base. It runs in the background.
pub(super) type CopyBase = Box<dyn FnOnce(&BaseTarget) -> Result<Manifest, Fault> + Send>;

/// Each call also tells the nodes the restorable time that is `reported`.
pub(super) trait Cluster {
    fn id(&self) -> &str;

    fn times(&self) -> Times;

    /// Forgets its positions, and only reports.
    fn pause(&mut self, reported: Timestamp) -> Result<(), Fault>;

    /// Starts to read at the current end of each shard's log.
    fn start(&mut self, reported: Timestamp) -> Result<(), Fault>;

    /// Adds the next entries and changes of the metadata to an object. `wants_time`: idle shards
    /// must advance their safe times.
    fn poll(&mut self, object: &mut ObjectBuilder, reported: Timestamp, wants_time: bool) -> Polled;

    /// A base that the entries from the current positions on continue.
    fn base(&self) -> CopyBase;

    /// Lets the nodes drop the entries that they keep.
    fn leave(&mut self);
}

/// Where a base goes.
pub(super) struct BaseTarget {
    pub(super) store: Arc<dyn Store>,
    /// The directory of its chain.
    pub(super) dir: String,
    pub(super) is_cancelled: Arc<AtomicBool>,
}

impl BaseTarget {
    /// Stores the file of a shard.
    pub(super) fn put_file(&self, file: &str, from: &Path) -> Result<(), Fault> {
        self.store.put_file(&self.name(file)?, from)
    }

    /// Stores the manifest, after all other files.
    pub(super) fn complete(&self, manifest: Manifest) -> Result<Manifest, Fault> {
        manifest.check().map_err(|why| Fault::new(Kind::Rejection, why.to_string()))?;
        self.store.put(&self.name(BASE_MANIFEST)?, manifest.text().as_bytes()).map(|()| manifest)
    }

    fn name(&self, file: &str) -> Result<String, Fault> {
        if self.is_cancelled.load(Ordering::Relaxed) {
            Err(Fault::new(Kind::Outage, "its chain has ended"))
        } else {
            Ok(format!("{}{file}", self.dir))
        }
    }
}
