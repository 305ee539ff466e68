//! Finds chains in the archive of one cluster.
//!
//! A busy cluster has many thousands of chains. Their names have the times at which they began, so
//! only those that a time concerns are opened.
//!
//! A name tells nothing about the end of a chain, and chains overlap while two archivers run. So an
//! answer that must be complete comes from the names of all files.

use super::chain::{Chain, ChainFiles};
use super::clock_notes::{ClockNote, is_in_future};
use super::lead_notes::LeadNote;
use super::names;
use crate::backup::fault::Fault;
use crate::backup::prefetch::{self, Prefetch};
use crate::backup::store::Store;
use proto::hlc::Timestamp;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many chains that began before a time are searched first, and how many after it. The base of
/// an idle cluster can be older than its chain's name.
const NEAR: (usize, usize) = (4, 2);
/// How many chains a search opens on each side of a time, to describe the archive there.
const AROUND: usize = 16;

/// The names in a cluster's archive.
pub(in crate::backup) struct Catalog {
    store: Arc<dyn Store>,
    cluster: String,
    /// The directories, oldest first.
    chains: Vec<String>,
    clock_notes: Vec<ClockNote>,
    lead_notes: Vec<LeadNote>,
}

impl Catalog {
    /// The clusters that have an archive in a location.
    pub(in crate::backup) fn clusters(store: &dyn Store) -> Result<Vec<String>, Fault> {
        store.subdirectories(names::ARCHIVES)
    }

    pub(in crate::backup) fn open(store: &Arc<dyn Store>, cluster: &str) -> Result<Catalog, Fault> {
        let dir = names::archive(cluster);
        let children = store.children(&dir)?;
        let chains = children.iter().filter(|name| names::is_chain(name)).map(|name| format!("{dir}{name}/"));
        let mut clock_notes: Vec<ClockNote> =
            children.iter().filter_map(|name| ClockNote::parse(name)).collect();
        clock_notes.sort_unstable();
        let mut lead_notes: Vec<LeadNote> =
            children.iter().filter_map(|name| LeadNote::parse(name)).collect();
        lead_notes.sort_unstable();
        Ok(Catalog {
            store: store.clone(),
            cluster: cluster.to_owned(),
            chains: chains.collect(),
            clock_notes,
            lead_notes,
        })
    }

    pub(in crate::backup) fn cluster(&self) -> &str {
        &self.cluster
    }

    /// The directories of the chains, oldest first.
    pub(in crate::backup) fn chains(&self) -> &[String] {
        &self.chains
    }

    /// The name of the newest chain, which begins with its time.
    pub(in crate::backup) fn last_name(&self) -> Option<&str> {
        self.chains.last()?.rsplit('/').nth(1)
    }

    /// Those that began by this time.
    pub(super) fn begun_by(&self, at: Timestamp) -> &[String] {
        let last = names::chain(&self.cluster, at, u32::MAX);
        &self.chains[..self.chains.partition_point(|dir| *dir <= last)]
    }

    pub(in crate::backup) fn clock_notes(&self) -> &[ClockNote] {
        &self.clock_notes
    }

    /// The cluster's time when the clocks showed `at`, if it was ahead. Both the nodes and the
    /// archiver's own clock must have shown that.
    pub(in crate::backup) fn cluster_time(&self, at: Timestamp) -> Option<Timestamp> {
        ClockNote::near(&self.clock_notes, at)?;
        LeadNote::cluster_time(&self.lead_notes, at)
    }

    /// What a correct clock showed at this cluster time, as far as the notes tell. `now` is the
    /// time of this machine.
    ///
    /// A note may also mean that the archiver's clock was behind. So it counts only if the
    /// cluster's time is in the future, or if the cluster already had a chain at the corrected
    /// time.
    pub(in crate::backup) fn clock_time(&self, at: Timestamp, now: Timestamp) -> Timestamp {
        let Some(note) = ClockNote::last_by(&self.clock_notes, at) else { return at };
        let corrected = Timestamp::from_wall_ms(at.wall_ms().saturating_sub(note.ahead_ms()));
        let is_plausible = !note.has_expired(at) && !self.begun_by(corrected).is_empty();
        if is_plausible || is_in_future(at, now) { corrected } else { at }
    }

    pub(super) fn chain(&self, dir: &str) -> Result<Chain, Fault> {
        Chain::open(&*self.store, &self.cluster, ChainFiles::list(&*self.store, dir)?)
    }

    /// All chains.
    pub(in crate::backup) fn all(&self) -> Result<Vec<Chain>, Fault> {
        self.open_all(self.all_files()?)
    }

    /// The chains that end last, and among them the one with the latest time.
    pub(in crate::backup) fn latest(&self) -> Result<Vec<Chain>, Fault> {
        let mut rest = self.all_files()?;
        rest.retain(ChainFiles::has_had_base);
        rest.sort_by_key(ChainFiles::end);
        let mut chains = Vec::new();
        while !rest.is_empty() && chains.iter().all(|chain: &Chain| chain.range().is_none()) {
            chains.extend(self.open_all(rest.split_off(rest.len().saturating_sub(AROUND)))?);
        }
        chains.sort_by(|one, other| one.files().dir().cmp(other.files().dir()));
        Ok(chains)
    }

    /// The chains that are most likely to have this time.
    pub(in crate::backup) fn near(&self, at: Timestamp) -> Result<Vec<Chain>, Fault> {
        let begun = self.begun_by(at).len();
        let dirs = self.chains[begun.saturating_sub(NEAR.0)..self.chains.len().min(begun + NEAR.1)].to_vec();
        let store = self.store.clone();
        let listed =
            Prefetch::new(dirs, prefetch::SMALL_FILES, move |dir: String| ChainFiles::list(&*store, &dir));
        let mut files = listed.collect::<Result<Vec<_>, _>>()?;
        files.retain(|files| files.end() >= at);
        self.open_all(files)
    }

    /// The last chains that end before this time, and the first ones that do not. If any chain has
    /// the time, one of these does.
    pub(in crate::backup) fn around(&self, at: Timestamp) -> Result<Vec<Chain>, Fault> {
        let with_base = self.all_files()?.into_iter().filter(ChainFiles::has_had_base);
        let (mut before, after): (Vec<_>, Vec<_>) = with_base.partition(|files| files.end() < at);
        let before = before.split_off(before.len().saturating_sub(AROUND));
        self.open_all(before.into_iter().chain(after.into_iter().take(AROUND)).collect())
    }

    /// The last time of the newest chain that can be restored, unless many later ones cannot.
    /// `damaged` has the chains that are known to end early, with their last times.
    pub(super) fn recent_time(
        &self,
        damaged: &BTreeMap<String, Timestamp>,
    ) -> Result<Option<Timestamp>, Fault> {
        for dir in self.chains.iter().rev().take(AROUND) {
            let Some((start, end)) = self.chain(dir)?.range() else { continue };
            let end = damaged.get(dir).map_or(end, |last| end.min(*last));
            if start <= end {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn all_files(&self) -> Result<Vec<ChainFiles>, Fault> {
        let dir = names::archive(&self.cluster);
        let mut chains: BTreeMap<String, ChainFiles> = BTreeMap::new();
        self.store.grandchildren(&dir, &mut |name, file| {
            if names::is_chain(name) {
                let empty = || ChainFiles::empty(format!("{dir}{name}/"));
                chains.entry(name.to_owned()).or_insert_with(empty).add(file);
            }
        })?;
        Ok(chains.into_values().collect())
    }

    fn open_all(&self, files: Vec<ChainFiles>) -> Result<Vec<Chain>, Fault> {
        let store = self.store.clone();
        let cluster = self.cluster.clone();
        Prefetch::new(files, prefetch::SMALL_FILES, move |files| Chain::open(&*store, &cluster, files))
            .collect()
    }
}
