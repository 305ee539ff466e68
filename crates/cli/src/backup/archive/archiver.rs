//! The archiver: writes chains of a base and its objects, step by step.
//!
//! It keeps no state between runs, and begins a new chain at each start. So two archivers never
//! write to the same chain.
//!
//! Invariants:
//! * A chain's objects have every entry from its start on. If entries are lost, all chains end.
//! * The time that it reports to the nodes is one that a restore would find in the location, as of
//!   a recent inspection.

use super::clock_notes::ClockWatch;
use super::cluster::{Cluster, Polled};
use super::host::Host;
use super::inspector::Inspector;
use super::lead_notes::LeadNote;
use super::leftovers::Leftovers;
use super::names;
use super::open_chains::{Change, OpenChains};
use super::retention::Retention;
use super::setbacks::{Setbacks, Work};
use super::uploader::{Attempt, MAX_WAITING_BYTES, Uploader};
use crate::backup::fault::{Fault, Kind};
use crate::backup::store::Store;
use console::terminal::time;
use proto::hlc::Timestamp;
use proto::time::ClockLead;
use server::backup::archive::ObjectBuilder;
use std::sync::Arc;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause while the cluster is busy, or the archiver is stopping.
const SHORT_INTERVAL: Duration = Duration::from_millis(25);
/// An object is written after this time or at this size, and without writes after `IDLE_INTERVAL`.
const OBJECT_INTERVAL: Duration = Duration::from_secs(5);
const OBJECT_BYTES: usize = 16 * 1024 * 1024;
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// Idle shards are asked for their time this long before an object is written.
const TIME_LEAD: Duration = Duration::from_secs(1);
/// The archiver warns if an object is this late.
const STALL_TIME: Duration = Duration::from_secs(15);
/// How long a stopping archiver reads the last entries, and how long it takes in all.
const LAST_READ_TIMEOUT: Duration = Duration::from_secs(10);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Writes a cluster's chains, each of a base and its objects, to a store, step by step.
pub(super) struct Archiver<C> {
    host: Arc<dyn Host>,
    store: Arc<dyn Store>,
    cluster: C,
    chains: OpenChains,
    object: ObjectBuilder,
    /// When the last object was queued, and its restorable time.
    last_object: (Duration, Timestamp),
    uploader: Uploader,
    inspector: Inspector,
    leftovers: Leftovers,
    retention: Option<Retention>,
    setbacks: Setbacks,
    clock_watch: ClockWatch,
    /// The lead that the archive has a note of.
    lead: ClockLead,
    /// The cluster time that was last compared with the clock.
    compared: Timestamp,
    /// The restorable time that the nodes are told.
    reported: Timestamp,
    /// Whether a chain of this run has been restorable.
    has_archived: bool,
}

impl<C: Cluster> Archiver<C> {
    pub(super) fn new(
        host: Arc<dyn Host>,
        store: Arc<dyn Store>,
        cluster: C,
        keep_for: Option<Duration>,
    ) -> Result<Archiver<C>, Fault> {
        Ok(Archiver {
            chains: OpenChains::default(),
            object: ObjectBuilder::default(),
            last_object: (host.now(), Timestamp::ZERO),
            uploader: Uploader::new(store.clone())?,
            inspector: Inspector::new(store.clone(), cluster.id()),
            leftovers: Leftovers::new(store.clone()),
            retention: keep_for.map(|span| Retention::new(store.clone(), cluster.id(), span, host.now())),
            setbacks: Setbacks::default(),
            clock_watch: ClockWatch::default(),
            lead: ClockLead::default(),
            compared: cluster.times().now,
            reported: Timestamp::ZERO,
            has_archived: false,
            host,
            store,
            cluster,
        })
    }

    /// Whether a chain of this run has been restorable.
    pub(super) fn has_archived(&self) -> bool {
        self.has_archived
    }

    /// Does what is due, and returns the pause before the next step.
    ///
    /// # Errors
    /// The archiver cannot continue, and must be closed.
    pub(super) fn step(&mut self) -> Result<Duration, Fault> {
        self.collect_results()?;
        let pause = if self.chains.has_open() { self.read()? } else { self.begin_first_chain()? };
        self.compare_clocks();
        if let Some(retention) = &mut self.retention {
            retention.step(&self.host, || self.chains.dirs());
        }
        self.start_tasks();
        Ok(pause)
    }

    /// Begins a chain when there is none, unless it must wait.
    fn begin_first_chain(&mut self) -> Result<Duration, Fault> {
        let is_backlogged = self.uploader.waiting_bytes() > MAX_WAITING_BYTES / 2;
        let may_begin = !is_backlogged && self.setbacks.allows_chain(self.host.now());
        let called =
            if may_begin { self.cluster.start(self.reported) } else { self.cluster.pause(self.reported) };
        self.note_reading(called.as_ref().err())?;
        if called.is_ok() && may_begin {
            self.object = ObjectBuilder::default();
            self.begin_chain();
        } else if called.is_ok() {
            self.warn_stalled(if is_backlogged { "entries wait for the store" } else { "it has no base" });
        }
        Ok(POLL_INTERVAL)
    }

    fn begin_chain(&mut self) {
        let dir = names::chain(self.cluster.id(), self.cluster.times().now, self.host.random());
        self.last_object.0 = self.host.now();
        self.chains.begin(&*self.host, self.store.clone(), dir, self.cluster.base());
    }

    /// Reads the next entries, and queues an object or begins a further chain if that is due.
    fn read(&mut self) -> Result<Duration, Fault> {
        let interval = if self.chains.awaits_object() {
            TIME_LEAD
        } else if self.cluster.times().written_at > self.last_object.1 {
            OBJECT_INTERVAL
        } else {
            IDLE_INTERVAL
        };
        let age = self.host.now() - self.last_object.0;
        let polled = self.cluster.poll(&mut self.object, self.reported, age + TIME_LEAD >= interval);
        let has_advanced = self.chains.is_advanced_by(self.cluster.times().restorable);
        match &polled {
            Polled::Gap(shard) => {
                self.queue_object()?;
                self.end_chains(&format!("no replica has the next entry of shard {shard}"));
                return Ok(POLL_INTERVAL);
            }
            Polled::Stalled(fault) => self.note_reading(Some(fault))?,
            _ => {
                self.note_reading(None)?;
                if !has_advanced && age > interval + STALL_TIME {
                    self.warn_stalled("some shard applies no entries; check `quartet doctor`");
                }
            }
        }
        let now = self.host.now();
        let wants_successor =
            has_advanced && self.chains.wants_successor(now) && self.setbacks.allows_chain(now);
        if age >= interval && has_advanced || self.object.bytes() >= OBJECT_BYTES || wants_successor {
            self.queue_object()?;
        }
        if wants_successor && self.chains.has_open() {
            self.begin_chain();
        }
        Ok(match polled {
            Polled::Behind => Duration::ZERO,
            Polled::Busy => SHORT_INTERVAL,
            _ => POLL_INTERVAL,
        })
    }

    fn note_reading(&mut self, fault: Option<&Fault>) -> Result<(), Fault> {
        let Some(fault) = fault else {
            self.setbacks.succeeded(Work::Reading);
            return Ok(());
        };
        self.setbacks.failed(Work::Reading, fault, self.host.now())?;
        self.warn_stalled(&fault.why);
        Ok(())
    }

    fn warn_stalled(&mut self, why: &str) {
        self.setbacks.warn(&*self.host, format!("the archive does not advance: {why}"));
    }

    /// Queues what was read as the next object of each open chain.
    fn queue_object(&mut self) -> Result<(), Fault> {
        let builder = std::mem::take(&mut self.object);
        let entry_bytes = builder.bytes() as u64;
        let object = builder.finish(self.cluster.id().to_owned(), self.cluster.times().restorable);
        let content = match self.uploader.spool(&object.encode()) {
            Ok(content) => content,
            Err(fault) => {
                self.end_chains(&fault.why);
                return if fault.kind == Kind::Outage { Ok(()) } else { Err(fault) };
            }
        };
        for (dir, file) in self.chains.add(&object, content.bytes(), entry_bytes) {
            self.uploader.push(dir, file, object.restorable, &content);
        }
        self.last_object = (self.host.now(), object.restorable);
        if self.uploader.waiting_bytes() > MAX_WAITING_BYTES {
            self.end_chains(&format!("{} MiB of entries wait for the store", MAX_WAITING_BYTES >> 20));
        }
        Ok(())
    }

    fn end_chains(&mut self, why: &str) {
        if self.chains.has_open() {
            let from = time::utc(self.last_object.1);
            self.host.print(&format!(
                "warning: {why}; the times from {from} until the next base cannot be restored"
            ));
            self.chains.close();
            self.setbacks.chain_failed(self.host.now());
        }
    }

    fn compare_clocks(&mut self) {
        let cluster_time = self.cluster.times().now;
        if std::mem::replace(&mut self.compared, cluster_time) == cluster_time {
            return;
        }
        let clock_ms = self.host.clock_ms();
        let now = self.host.now();
        if let Some(retention) = &mut self.retention {
            retention.observe(cluster_time, clock_ms, now);
        }
        if self.uploader.waiting_bytes() > MAX_WAITING_BYTES {
            return;
        }
        let lead = self.cluster.times().lead;
        if let Some(note) = LeadNote::of_change(std::mem::replace(&mut self.lead, lead), lead, cluster_time) {
            self.store_note(note.file());
        }
        if let Some(note) = self.clock_watch.compare(cluster_time, clock_ms, now) {
            self.host.print(&format!(
                "warning: the cluster's time is {} s ahead of this machine's clock; check the clocks",
                note.ahead_ms() / 1_000
            ));
            self.store_note(note.file());
        }
    }

    fn store_note(&mut self, file: String) {
        // The next object finds out if the spool has failed.
        if let Ok(content) = self.uploader.spool(&[]) {
            self.uploader.push(names::archive(self.cluster.id()), file, Timestamp::ZERO, &content);
        }
    }

    /// Takes the results of the work in the background, and updates the restorable time.
    fn collect_results(&mut self) -> Result<(), Fault> {
        self.collect_uploads()?;
        self.collect_base()?;
        self.collect_inspection()?;
        for dir in self.chains.sweep(&mut self.uploader) {
            self.leftovers.add(dir);
        }
        let restorable = self.chains.restorable();
        if restorable > self.reported && !self.inspector.is_recent(self.host.now()) {
            return Ok(());
        }
        if std::mem::replace(&mut self.reported, restorable) < restorable && self.chains.is_healthy() {
            self.setbacks.advanced(&*self.host);
        }
        Ok(())
    }

    fn collect_uploads(&mut self) -> Result<(), Fault> {
        let now = self.host.now();
        let Some(Attempt { stored, fault }) = self.uploader.result(now) else {
            if self.uploader.is_late(now) {
                self.warn_stalled("the store is slow or does not respond; entries wait in TMPDIR");
            }
            return Ok(());
        };
        for upload in &stored {
            self.chains.note_stored(upload);
        }
        if !stored.is_empty() && self.setbacks.succeeded(Work::Storing) && fault.is_none() {
            self.host.print("the store accepts entries again");
        }
        if let Some(fault) = fault.map(|fault| fault.during("cannot store entries")) {
            self.setbacks.failed(Work::Storing, &fault, now)?;
            self.setbacks
                .warn(&*self.host, format!("{}; they wait in TMPDIR", fault.why.trim_end_matches('.')));
        }
        Ok(())
    }

    fn collect_base(&mut self) -> Result<(), Fault> {
        match self.chains.base_result() {
            Some(Ok(())) => drop(self.setbacks.succeeded(Work::Copying)),
            Some(Err(fault)) => {
                let fault = fault.during("cannot copy a base");
                self.setbacks.failed(Work::Copying, &fault, self.host.now())?;
                let pause_s = self.setbacks.chain_failed(self.host.now()).as_secs();
                self.host.print(&format!("warning: {}; trying again in {pause_s} s", fault.why));
            }
            None => {}
        }
        Ok(())
    }

    fn collect_inspection(&mut self) -> Result<(), Fault> {
        let inspection = match self.inspector.result() {
            None => return Ok(()),
            Some(Ok(inspection)) => inspection,
            Some(Err(fault)) => {
                let fault = fault.during("cannot list the archive");
                self.setbacks.failed(Work::Inspecting, &fault, self.host.now())?;
                self.setbacks.warn(&*self.host, fault.why);
                return Ok(());
            }
        };
        self.setbacks.succeeded(Work::Inspecting);
        for change in self.chains.apply(inspection) {
            self.host.print(&match change {
                Change::Confirmed(start) => {
                    self.has_archived = true;
                    format!("the base is complete; any time from {} on can be restored", time::exact(start))
                }
                Change::Lost(dir) => {
                    self.setbacks.chain_failed(self.host.now());
                    let place = self.store.place(&dir);
                    format!("warning: files of {place} have disappeared or changed their size, so its latest times cannot be restored; a new base is needed")
                }
            });
        }
        Ok(())
    }

    fn start_tasks(&mut self) {
        self.uploader.start_if_due(&*self.host);
        self.inspector.start_if_due(&*self.host, self.chains.awaits_inspection(), || self.chains.claims());
        self.leftovers.step(&*self.host);
    }

    /// Stores the entries up to now, and returns the time up to which the archive can be restored.
    ///
    /// # Errors
    /// Some entries are not archived.
    pub(super) fn stop(mut self) -> Result<Timestamp, Fault> {
        let began = self.host.now();
        let earlier = self.reported;
        let wanted = self.read_last_entries(began + LAST_READ_TIMEOUT);
        let promised = earlier.max(self.reported);
        self.finish(began + STOP_TIMEOUT)?;
        // The last inspection has found a loss, and the nodes would keep the time that is gone.
        if self.reported < promised && self.cluster.pause(self.reported).is_ok() {
            self.cluster.leave();
        }
        let why = match self.reported {
            _ if !self.has_archived => {
                "stopped before a base was complete, so this run has archived nothing".to_owned()
            }
            Timestamp::ZERO => "stopped, and the archive has no time that can be restored".to_owned(),
            at if wanted?.is_none_or(|wanted| at < wanted) => {
                format!("stopped, and any writes after {} are not archived", time::utc(at))
            }
            _ if self.chains.awaits_inspection() => {
                "stopped, but the archive could not be listed; check it with `quartet backup --list`"
                    .to_owned()
            }
            at => return Ok(at),
        };
        Err(Fault::new(Kind::Final, why))
    }

    /// Stores what was read before an error, as far as the store allows it.
    pub(super) fn close(mut self) {
        let _the_first_error_counts = self.finish(self.host.now() + STOP_TIMEOUT);
    }

    /// Reads up to the cluster's current time, and returns that. Only the shards' safe times prove
    /// that no entry is missing.
    fn read_last_entries(&mut self, end: Duration) -> Result<Option<Timestamp>, Fault> {
        let mut wanted = None;
        while self.chains.has_open()
            && wanted.is_none_or(|wanted| self.cluster.times().restorable < wanted)
            && self.host.now() < end
        {
            let polled = self.cluster.poll(&mut self.object, self.reported, true);
            if matches!(polled, Polled::Behind | Polled::Busy | Polled::CaughtUp) {
                wanted.get_or_insert(self.cluster.times().now);
            }
            if self.object.bytes() >= OBJECT_BYTES {
                self.queue_object()?;
            } else if polled != Polled::Behind {
                self.host.sleep(SHORT_INTERVAL);
            }
            self.collect_results()?;
            self.start_tasks();
        }
        Ok(wanted)
    }

    /// Ends the chains, and waits until they are stored and inspected, or removed.
    fn finish(&mut self, end: Duration) -> Result<(), Fault> {
        self.collect_base()?;
        if self.chains.has_open() {
            self.queue_object()?;
        }
        self.chains.close();
        self.chains.abandon_copies();
        self.cluster.leave();
        loop {
            self.collect_results()?;
            self.start_tasks();
            let is_stored = self.chains.is_empty() && self.uploader.waiting_bytes() == 0;
            if is_stored && !self.leftovers.is_busy() || self.host.now() >= end {
                return Ok(());
            }
            self.host.sleep(SHORT_INTERVAL);
        }
    }
}
