//! `--keep-for`: removes the chains that no time from the cutoff on needs.
//!
//! A pass runs at the start and every hour, whether or not anything can be stored. It opens only
//! the chains that began before the cutoff, and a few that may have been abandoned.
//!
//! Invariants:
//! * The last state before the cutoff stays, however old it is.
//! * The chains of other clusters stay.
//! * A few chains that cannot be removed do not keep the others.

use super::catalog::Catalog;
use super::chain::ChainFiles;
use super::host::{Host, Task};
use super::names;
use crate::backup::fault::{Fault, Kind};
use crate::backup::store::Store;
use console::terminal::time;
use proto::hlc::Timestamp;
use std::sync::Arc;
use std::time::Duration;

/// With less, an archiver could remove the chain of another one that is only late.
pub(super) const MIN_KEEP_FOR: Duration = Duration::from_secs(3600);
const INTERVAL: Duration = Duration::from_secs(3600);
const RETRY_INTERVAL: Duration = Duration::from_secs(300);
/// A chain without a base is abandoned once its last object is this old. An archiver that is still
/// copying the base stores an object every minute.
const ABANDONED_AFTER: Duration = MIN_KEEP_FOR;
/// How many of the chains after the cutoff a pass checks for that.
const RECENT_CHAINS: usize = 16;
/// A pass ends when it has failed for this many chains, because the cause is then probably general.
const MAX_FAILURES: usize = 16;

/// The time from which the cutoff is counted. A clock that jumps forward must not make history look
/// old, so this is the lowest reading of a period, advanced by the monotonic clock. When a jump has
/// lasted for a whole period, all before it is older than the cutoff anyway.
#[derive(Debug)]
struct CautiousTime {
    period: Duration,
    /// The lowest difference to the monotonic clock in the previous period and in the current one.
    offsets_ms: [Option<i128>; 2],
    period_began: Duration,
}

impl CautiousTime {
    fn observe(&mut self, time_ms: u64, now: Duration) {
        if now.saturating_sub(self.period_began) >= self.period {
            self.offsets_ms = [self.offsets_ms[1], None];
            self.period_began = now;
        }
        let offset_ms = i128::from(time_ms) - now.as_millis() as i128;
        self.offsets_ms[1] = Some(self.offsets_ms[1].map_or(offset_ms, |lowest| lowest.min(offset_ms)));
    }

    /// The time that is `age` before now.
    fn before(&self, age: Duration, now: Duration) -> Option<Timestamp> {
        let ms = self.offsets_ms.iter().flatten().min()? + now.as_millis() as i128 - age.as_millis() as i128;
        Some(Timestamp::from_wall_ms(u64::try_from(ms).unwrap_or(0)))
    }
}

/// Runs the passes, one at a time.
pub(super) struct Retention {
    store: Arc<dyn Store>,
    cluster: String,
    keep_for: Duration,
    time: CautiousTime,
    task: Task<Outcome>,
    next_pass: Duration,
    /// The other clusters, as of the last warning.
    others: Vec<String>,
}

impl Retention {
    pub(super) fn new(store: Arc<dyn Store>, cluster: &str, keep_for: Duration, now: Duration) -> Retention {
        Retention {
            store,
            cluster: cluster.to_owned(),
            keep_for,
            time: CautiousTime { period: keep_for, offsets_ms: [None; 2], period_began: now },
            task: Task::idle(),
            next_pass: now,
            others: Vec::new(),
        }
    }

    /// Takes a time that a node has just reported. Either it or the clock may be ahead.
    pub(super) fn observe(&mut self, cluster: Timestamp, clock_ms: u64, now: Duration) {
        self.time.observe(cluster.wall_ms().min(clock_ms), now);
    }

    /// `own` returns the chains to which this archiver writes.
    pub(super) fn step(&mut self, host: &Arc<dyn Host>, own: impl FnOnce() -> Vec<String>) {
        let now = host.now();
        let faults = match self.task.result() {
            Some(Ok(Outcome { others, faults })) => {
                self.warn_about(&**host, others);
                faults
            }
            Some(Err(fault)) => vec![fault],
            None => Vec::new(),
        };
        if let [first, further @ ..] = &faults[..] {
            let further =
                if further.is_empty() { String::new() } else { format!(" (and {} more)", further.len()) };
            host.print(&format!("warning: --keep-for cannot remove old files: {}{further}", first.why));
            self.next_pass = now + RETRY_INTERVAL;
        }
        if !self.task.is_running()
            && now >= self.next_pass
            && let Some((cutoff, abandoned)) =
                self.time.before(self.keep_for, now).zip(self.time.before(ABANDONED_AFTER, now))
        {
            self.next_pass = now + INTERVAL;
            let pass = Pass {
                store: self.store.clone(),
                host: host.clone(),
                cluster: self.cluster.clone(),
                cutoff,
                abandoned,
                own: own(),
            };
            self.task = Task::start(&**host, move || pass.run());
        }
    }

    fn warn_about(&mut self, host: &dyn Host, others: Vec<String>) {
        for other in others.iter().filter(|other| !self.others.contains(other)) {
            let place = self.store.place(&names::archive(other));
            host.print(&format!(
                "warning: --keep-for does not touch the archive of another cluster; remove {place} manually when you no longer need it"
            ));
        }
        self.others = others;
    }
}

/// One pass over a cluster's archive.
pub(super) struct Pass {
    pub(super) store: Arc<dyn Store>,
    pub(super) host: Arc<dyn Host>,
    pub(super) cluster: String,
    pub(super) cutoff: Timestamp,
    /// A chain without a base is removed if it has nothing from this time on.
    pub(super) abandoned: Timestamp,
    /// The directories that stay in any case.
    pub(super) own: Vec<String>,
}

/// What a pass has left.
pub(super) struct Outcome {
    /// The other clusters that have an archive in the location.
    others: Vec<String>,
    /// Why some files could not be removed.
    pub(super) faults: Vec<Fault>,
}

impl Pass {
    pub(super) fn run(&self) -> Result<Outcome, Fault> {
        let catalog = Catalog::open(&self.store, &self.cluster)?;
        let (older, kept_end) = self.before_last_state(&catalog)?;
        let is_closed = |dir: &&String| !self.own.contains(dir);
        let old = older.iter().filter(is_closed).map(|dir| self.remove_if_superseded(dir, kept_end));
        let later = catalog.begun_by(self.abandoned).get(older.len()..).unwrap_or_default();
        let later = later.iter().rev().take(RECENT_CHAINS).filter(is_closed);
        let later = later.map(|dir| self.remove_if_abandoned(&ChainFiles::list(&*self.store, dir)?));
        let notes = catalog.clock_notes().iter().filter(|note| note.cluster_ms < self.cutoff.wall_ms());
        let notes =
            notes.map(|note| self.store.remove(&format!("{}{}", names::archive(&self.cluster), note.file())));
        let mut faults = Vec::new();
        for fault in old.chain(later).chain(notes).filter_map(Result::err).take(MAX_FAILURES) {
            // Each request to an unreachable bucket takes minutes.
            if fault.kind == Kind::Outage && !self.store.is_local() {
                return Err(fault);
            }
            faults.push(fault);
        }
        let mut others = Catalog::clusters(&*self.store)?;
        others.retain(|other| *other != self.cluster);
        Ok(Outcome { others, faults })
    }

    /// Removes a chain that began before the last state, which ends at `kept_end`.
    fn remove_if_superseded(&self, dir: &str, kept_end: Option<Timestamp>) -> Result<(), Fault> {
        let files = ChainFiles::list(&*self.store, dir)?;
        // A chain of another archiver may have begun earlier, and still end later.
        if files.has_had_base() && files.end() < self.cutoff && Some(files.end()) <= kept_end {
            self.remove(&files, &format!("which is not needed from {} on", time::utc(self.cutoff)))
        } else {
            self.remove_if_abandoned(&files)
        }
    }

    /// Finds the newest chain that can restore a time up to the cutoff. Returns the chains that
    /// began before it, and its end. Without one, all chains count as earlier, and no time is kept.
    fn before_last_state<'a>(
        &self,
        catalog: &'a Catalog,
    ) -> Result<(&'a [String], Option<Timestamp>), Fault> {
        let begun = catalog.begun_by(self.cutoff);
        for (at, dir) in begun.iter().enumerate().rev() {
            let chain = catalog.chain(dir)?;
            // A listing does not show an object that has lost only a part. That matters only if
            // earlier chains are to be removed.
            if let Some((_, end)) = chain.range().filter(|(start, _)| *start <= self.cutoff)
                && (at == 0 || chain.has_intact_start(&*self.store)?)
            {
                return Ok((&begun[..at], Some(end)));
            }
        }
        Ok((begun, None))
    }

    fn remove_if_abandoned(&self, files: &ChainFiles) -> Result<(), Fault> {
        let is_abandoned = !files.has_had_base() && files.end() < self.abandoned;
        if is_abandoned { self.remove(files, "whose base was never completed") } else { Ok(()) }
    }

    fn remove(&self, files: &ChainFiles, why: &str) -> Result<(), Fault> {
        files.remove(&*self.store)?;
        self.host.print(&format!("removed {}, {why}", self.store.place(files.dir())));
        Ok(())
    }
}
