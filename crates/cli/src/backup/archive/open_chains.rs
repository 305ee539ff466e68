//! The chains that this archiver has begun, until nothing is left to do for them.
//!
//! Invariants:
//! * At most two chains get objects: a planned chain gets the same ones as the chain before it,
//!   until it is restorable.
//! * A chain counts as restorable only after an inspection has found it so. It is inspected
//!   again after its last object.

use super::cluster::{BaseTarget, CopyBase};
use super::host::{Host, Task};
use super::inspector::{Claim, Inspection, Verdict};
use super::names::ObjectName;
use super::uploader::{Upload, Uploader};
use crate::backup::fault::Fault;
use crate::backup::store::Store;
use proto::hlc::Timestamp;
use server::backup::Manifest;
use server::backup::archive::Object;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A new chain begins after this time, or when the entries outgrow both the base and these bytes.
const CHAIN_INTERVAL: Duration = Duration::from_secs(24 * 3600);
const MIN_CHAIN_BYTES: u64 = 256 * 1024 * 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// It gets the next object.
    Open,
    /// It waits for its last objects to be stored.
    Ended,
    /// Some of its files are lost. The others stay, because they may restore earlier times.
    Damaged,
    /// It was never restorable, or its base is gone. It is removed.
    Useless,
}

struct OpenChain {
    dir: String,
    stage: Stage,
    begun: Duration,
    copy: Task<Manifest>,
    is_cancelled: Arc<AtomicBool>,
    base: Option<Arc<Manifest>>,
    /// The size of each of its objects.
    object_bytes: Vec<u64>,
    entry_bytes: u64,
    /// The restorable times of its last object that was queued, and of the last that was stored.
    queued: Option<Timestamp>,
    stored: Option<Timestamp>,
    /// The time up to which the last inspection has found it restorable.
    confirmed: Option<Timestamp>,
}

impl OpenChain {
    /// Whether an object with this restorable time has passed the base.
    fn is_passed_by(&self, object: Option<Timestamp>) -> bool {
        self.base.as_ref().zip(object).is_some_and(|(base, end)| base.at <= end.0)
    }

    /// The time up to which it should be restorable.
    fn end(&self) -> Option<Timestamp> {
        if matches!(self.stage, Stage::Open | Stage::Ended) && self.is_passed_by(self.stored) {
            self.stored
        } else {
            None
        }
    }

    fn restorable(&self) -> Option<Timestamp> {
        if self.confirmed.is_some() { self.end() } else { None }
    }

    /// Whether it has just become restorable, or has just stored its last object.
    fn awaits_inspection(&self) -> bool {
        let is_complete = self.stage == Stage::Ended && self.stored == self.queued;
        self.end().is_some() && (self.confirmed.is_none() || is_complete && self.confirmed != self.stored)
    }

    fn close(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
        self.stage = if self.is_passed_by(self.queued) { Stage::Ended } else { Stage::Useless };
    }
}

/// What an inspection has changed for a chain.
pub(super) enum Change {
    /// It can restore the times from this one on.
    Confirmed(Timestamp),
    /// Files are missing or have a wrong size in this directory.
    Lost(String),
}

/// The chains that this archiver has begun, and for which work is left.
#[derive(Default)]
pub(super) struct OpenChains {
    /// Oldest first.
    list: Vec<OpenChain>,
    /// The latest restorable time of the chains that are not in the list.
    earlier: Timestamp,
}

impl OpenChains {
    fn open(&self) -> impl Iterator<Item = &OpenChain> {
        self.list.iter().filter(|chain| chain.stage == Stage::Open)
    }

    fn open_mut(&mut self) -> impl Iterator<Item = &mut OpenChain> {
        self.list.iter_mut().filter(|chain| chain.stage == Stage::Open)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(super) fn has_open(&self) -> bool {
        self.open().next().is_some()
    }

    /// Whether a chain gets objects and is restorable.
    pub(super) fn is_healthy(&self) -> bool {
        self.open().any(|chain| chain.confirmed.is_some())
    }

    /// The directories of all chains.
    pub(super) fn dirs(&self) -> Vec<String> {
        self.list.iter().map(|chain| chain.dir.clone()).collect()
    }

    /// The latest time that the location can restore.
    pub(super) fn restorable(&self) -> Timestamp {
        self.list.iter().filter_map(OpenChain::restorable).fold(self.earlier, Timestamp::max)
    }

    /// Whether the one open chain is due for a successor.
    pub(super) fn wants_successor(&self, now: Duration) -> bool {
        let is_long = |chain: &OpenChain| {
            let base_bytes: u64 =
                chain.base.iter().flat_map(|base| &base.shards).map(|file| file.bytes).sum();
            chain.entry_bytes > base_bytes.max(MIN_CHAIN_BYTES) || now > chain.begun + CHAIN_INTERVAL
        };
        self.open().count() == 1 && self.open().all(|chain| chain.confirmed.is_some() && is_long(chain))
    }

    /// Whether a chain lacks only an object that passes its base.
    pub(super) fn awaits_object(&self) -> bool {
        self.open().any(|chain| chain.base.is_some() && !chain.is_passed_by(chain.queued))
    }

    /// Whether an object with this restorable time would advance some chain.
    pub(super) fn is_advanced_by(&self, restorable: Timestamp) -> bool {
        self.open().any(|chain| restorable > chain.queued.unwrap_or_default())
    }

    /// Begins a chain, and the copy of its base.
    pub(super) fn begin(&mut self, host: &dyn Host, store: Arc<dyn Store>, dir: String, copy: CopyBase) {
        let is_cancelled = Arc::new(AtomicBool::new(false));
        let target = BaseTarget { store, dir: dir.clone(), is_cancelled: is_cancelled.clone() };
        self.list.push(OpenChain {
            dir,
            stage: Stage::Open,
            begun: host.now(),
            copy: Task::start(host, move || copy(&target)),
            is_cancelled,
            base: None,
            object_bytes: Vec::new(),
            entry_bytes: 0,
            queued: None,
            stored: None,
            confirmed: None,
        });
    }

    /// Adds an object of this size to each open chain, and returns its directories and names.
    pub(super) fn add(&mut self, object: &Object, bytes: u64, entry_bytes: u64) -> Vec<(String, String)> {
        let name_in = |chain: &mut OpenChain| {
            chain.object_bytes.push(bytes);
            chain.entry_bytes += entry_bytes;
            chain.queued = Some(object.restorable);
            let name = ObjectName {
                number: chain.object_bytes.len() as u64,
                has_base: chain.base.is_some(),
                restorable: object.restorable,
                has_flush: !object.flushes.is_empty(),
            };
            (chain.dir.clone(), name.file())
        };
        self.open_mut().map(name_in).collect()
    }

    /// Ends the open chains.
    pub(super) fn close(&mut self) {
        for chain in self.open_mut() {
            chain.close();
        }
    }

    pub(super) fn note_stored(&mut self, upload: &Upload) {
        if let Some(chain) = self.list.iter_mut().find(|chain| chain.dir == upload.dir) {
            chain.stored = Some(upload.restorable);
        }
    }

    /// The result of an open chain's base, once there is one. A failure ends that chain.
    pub(super) fn base_result(&mut self) -> Option<Result<(), Fault>> {
        self.list.iter_mut().find_map(|chain| {
            let result = chain.copy.result()?;
            if chain.stage != Stage::Open {
                return None;
            }
            Some(result.map(|base| chain.base = Some(Arc::new(base))).inspect_err(|_| chain.close()))
        })
    }

    pub(super) fn awaits_inspection(&self) -> bool {
        self.list.iter().any(OpenChain::awaits_inspection)
    }

    /// What an inspection should find.
    pub(super) fn claims(&self) -> Vec<Claim> {
        let claim = |it: &OpenChain| {
            Some(Claim {
                dir: it.dir.clone(),
                base: it.base.clone()?,
                end: it.end()?,
                object_bytes: it.object_bytes.clone(),
            })
        };
        self.list.iter().filter_map(claim).collect()
    }

    pub(super) fn apply(&mut self, Inspection { verdicts, remaining }: Inspection) -> Vec<Change> {
        let mut changes = Vec::new();
        for (dir, verdict) in verdicts {
            let Some(at) = self.list.iter().position(|chain| chain.dir == dir) else { continue };
            let chain = &mut self.list[at];
            let Verdict::Intact(end) = verdict else {
                let may_restore = matches!(verdict, Verdict::Damaged(_)) && chain.confirmed.is_some();
                chain.stage = if may_restore { Stage::Damaged } else { Stage::Useless };
                self.earlier = Timestamp::ZERO;
                changes.push(Change::Lost(dir));
                continue;
            };
            if chain.confirmed.replace(end).is_none() {
                changes.extend(chain.base.as_ref().map(|base| Change::Confirmed(Timestamp(base.at))));
                for older in self.list[..at].iter_mut().filter(|older| older.stage == Stage::Open) {
                    older.close();
                }
            }
        }
        self.earlier = remaining.unwrap_or(self.earlier);
        changes
    }

    /// Forgets the chains for which nothing is left to do. Returns the directories to remove.
    pub(super) fn sweep(&mut self, uploader: &mut Uploader) -> Vec<String> {
        let is_done = |chain: &mut OpenChain| {
            if matches!(chain.stage, Stage::Damaged | Stage::Useless) {
                uploader.discard(&chain.dir);
            }
            chain.stage != Stage::Open
                && !chain.copy.is_running()
                && !chain.awaits_inspection()
                && !uploader.has_files_of(&chain.dir)
        };
        let done: Vec<OpenChain> = self.list.extract_if(.., is_done).collect();
        self.earlier = done.iter().filter_map(OpenChain::restorable).fold(self.earlier, Timestamp::max);
        done.into_iter().filter(|chain| chain.stage == Stage::Useless).map(|chain| chain.dir).collect()
    }

    /// Stops waiting for cancelled copies, each of which stores at most one more file.
    pub(super) fn abandon_copies(&mut self) {
        let closed = self.list.iter_mut().filter(|chain| chain.stage != Stage::Open);
        for chain in closed {
            chain.copy = Task::idle();
        }
    }
}
