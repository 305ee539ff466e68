//! The one list of what a location can restore: its backups and the chains of its archives, each
//! with its cluster and its times. `restore`, `--list`, `--verify` and `export --from` all use it.
//!
//! An option only narrows the list. A command names the times that it needs, so that the chains of
//! other times are not read.

use super::archive::{Catalog, Chain, ClockNote};
use super::fault::Fault;
use super::rejected;
use super::shard_files::ShardFiles;
use super::store::Store;
use super::stored_backup::{StoredBackup, StoredBackups};
use console::terminal::exit::Failure;
use console::terminal::{output, time};
use proto::hlc::Timestamp;
use server::backup::MANIFEST;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

/// The sources that a command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    All,
    Backups,
    /// The backups, and the chains with the latest time of each cluster.
    Latest,
    /// The chains that have this time, or else those around it.
    At(Timestamp),
}

/// Something from which a cluster can be restored.
pub(super) enum Source {
    Backup(StoredBackup),
    Chain(Chain),
}

impl Source {
    /// `None` for a backup whose manifest is damaged.
    pub(super) fn cluster(&self) -> Option<&str> {
        match self {
            Source::Backup(backup) => Some(&backup.manifest.as_ref().ok()?.cluster),
            Source::Chain(chain) => Some(chain.cluster()),
        }
    }

    /// The first and the last time that it can restore.
    pub(super) fn range(&self) -> Option<(Timestamp, Timestamp)> {
        match self {
            Source::Backup(backup) => {
                backup.manifest.as_ref().ok().map(|it| (Timestamp(it.at), Timestamp(it.at)))
            }
            Source::Chain(chain) => chain.range(),
        }
    }

    /// The latest time that it has had. A damaged chain keeps its time, so that a restore fails
    /// instead of choosing older data.
    pub(super) fn latest(&self) -> Option<Timestamp> {
        match self {
            Source::Backup(_) => self.range().map(|(_, at)| at),
            Source::Chain(chain) => chain.latest(),
        }
    }
}

/// The newest data of one cluster.
#[derive(Clone, Copy)]
pub(super) struct Newest<'a> {
    pub(super) cluster: &'a str,
    pub(super) at: Timestamp,
    pub(super) source: &'a Source,
}

/// What a location can restore: its backups and the chains of its archives.
pub(super) struct Sources {
    store: Arc<dyn Store>,
    wanted: Wanted,
    /// The backups, oldest first. Then the chains by cluster, both oldest first.
    list: Vec<Source>,
    /// All clusters that were found, also those that the list leaves out.
    clusters: BTreeSet<String>,
    /// The archives of the clusters in the list.
    catalogs: Vec<Catalog>,
    /// See [`StoredBackups::skipped`].
    skipped: Vec<String>,
}

impl Sources {
    /// Lists the sources of all clusters, or of one.
    pub(super) fn find(
        store: Arc<dyn Store>,
        wanted: Wanted,
        cluster: Option<&str>,
    ) -> Result<Sources, Failure> {
        let (backups, archived) = match wanted {
            Wanted::At(_) => (StoredBackups::default(), Catalog::clusters(&*store)?),
            _ if let Some(named) = StoredBackup::named(&*store)? => {
                (StoredBackups { complete: vec![named], skipped: Vec::new() }, Vec::new())
            }
            Wanted::Backups => (StoredBackups::find(&store)?, Vec::new()),
            Wanted::All | Wanted::Latest => (StoredBackups::find(&store)?, Catalog::clusters(&*store)?),
        };
        let mut list: Vec<Source> = backups.complete.into_iter().map(Source::Backup).collect();
        let mut clusters: BTreeSet<String> =
            list.iter().filter_map(Source::cluster).map(str::to_owned).collect();
        let is_chosen = |found: &str| cluster.is_none_or(|cluster| cluster == found);
        let mut catalogs = Vec::new();
        for found in archived {
            let catalog = Catalog::open(&store, &found)?;
            clusters.extend((!catalog.chains().is_empty()).then(|| found.clone()));
            catalogs.extend(is_chosen(&found).then_some(catalog));
        }
        if let Some(cluster) = cluster.filter(|cluster| !clusters.is_empty() && !clusters.contains(*cluster))
        {
            let others = clusters.into_iter().collect::<Vec<_>>().join(", ");
            let kind = if matches!(wanted, Wanted::At(_)) { "archive" } else { "backup and no archive" };
            return Err(Failure::bad_input(format!(
                "there is no {kind} of cluster {cluster}, only of {others}"
            )));
        }
        catalogs.sort_by(|one, other| one.last_name().cmp(&other.last_name()));
        list.retain(|source| source.cluster().is_none_or(is_chosen));
        list.extend(chains(&catalogs, wanted)?.into_iter().map(Source::Chain));
        Ok(Sources { store, wanted, list, clusters, catalogs, skipped: backups.skipped })
    }

    pub(super) fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    pub(super) fn all(&self) -> &[Source] {
        &self.list
    }

    pub(super) fn clusters(&self) -> impl Iterator<Item = &str> {
        self.clusters.iter().map(String::as_str)
    }

    pub(super) fn backups(&self) -> impl DoubleEndedIterator<Item = &StoredBackup> {
        self.list
            .iter()
            .filter_map(|source| if let Source::Backup(backup) = source { Some(backup) } else { None })
    }

    pub(super) fn chains(&self) -> impl DoubleEndedIterator<Item = &Chain> {
        self.list
            .iter()
            .filter_map(|source| if let Source::Chain(chain) = source { Some(chain) } else { None })
    }

    fn catalog(&self, cluster: &str) -> Option<&Catalog> {
        self.catalogs.iter().find(|catalog| catalog.cluster() == cluster)
    }

    /// When a cluster's time was ahead of the clock, oldest first.
    pub(super) fn clock_notes(&self, cluster: &str) -> &[ClockNote] {
        self.catalog(cluster).map_or(&[], Catalog::clock_notes)
    }

    /// The source of each cluster that has its latest `time`, where a backup is preferred to a
    /// chain. The newest is first, by the clocks: the time of a cluster may have been ahead.
    pub(super) fn newest_of_each(
        &self,
        time: fn(&Source) -> Option<Timestamp>,
        now: Timestamp,
    ) -> Vec<Newest<'_>> {
        let mut by_cluster: BTreeMap<&str, Newest<'_>> = BTreeMap::new();
        for source in &self.list {
            if let Some((cluster, at)) = source.cluster().zip(time(source))
                && by_cluster.get(cluster).is_none_or(|known| known.at < at)
            {
                by_cluster.insert(cluster, Newest { cluster, at, source });
            }
        }
        let mut all: Vec<Newest<'_>> = by_cluster.into_values().collect();
        all.sort_by_cached_key(|it| {
            Reverse(self.catalog(it.cluster).map_or(it.at, |catalog| catalog.clock_time(it.at, now)))
        });
        all
    }

    /// The backup with the last name. Warns about later ones that are incomplete.
    pub(super) fn newest_backup(&self) -> Result<&StoredBackup, Failure> {
        let newest = self.backups().next_back().ok_or_else(|| self.nothing_found())?;
        for dir in &self.skipped {
            output::eprint(format_args!(
                "warning: skipped {}, which has no readable {MANIFEST} (it is incomplete, or still being written); using {} instead",
                self.store.place(dir),
                self.store.place(&newest.dir)
            ));
        }
        Ok(newest)
    }

    /// The error for a location without a source.
    pub(super) fn nothing_found(&self) -> Failure {
        let place = self.store.place("");
        let is_local = self.store.is_local();
        let what = match self.wanted {
            _ if is_local && Path::new(&place).try_exists().is_ok_and(|exists| !exists) => "does not exist",
            Wanted::Backups => "has no backup",
            _ => "has no backup and no archive that can be restored",
        };
        let nodes = if is_local && self.wanted == Wanted::Latest {
            ", or the data directory of each stopped node"
        } else {
            ""
        };
        Failure::bad_input(format!(
            "{place} {what}; specify a location that `quartet backup` has written to{nodes}"
        ))
    }

    pub(super) fn files_of(&self, backup: &StoredBackup) -> Result<ShardFiles, Failure> {
        Ok(ShardFiles::new(&self.store, &backup.dir, backup.manifest.as_ref().map_err(rejected)?))
    }

    /// The restorable times of each cluster's archive, with the ranges of overlapping chains
    /// joined. The oldest is first.
    pub(super) fn ranges(&self) -> Vec<(&str, Timestamp, Timestamp)> {
        let mut all: Vec<_> =
            self.chains().filter_map(|it| it.range().map(|(from, to)| (it.cluster(), from, to))).collect();
        all.sort_unstable();
        all.dedup_by(|next, kept| {
            let overlaps = next.0 == kept.0 && next.1 <= kept.2;
            kept.2 = if overlaps { kept.2.max(next.2) } else { kept.2 };
            overlaps
        });
        all.sort_by_key(|(_, from, _)| *from);
        all
    }

    /// What is missing or damaged in the chains.
    pub(super) fn problems(&self) -> Vec<String> {
        self.chains().filter_map(|chain| chain.problem(&*self.store)).collect()
    }

    /// The error for a time that no chain can restore.
    pub(super) fn lacks(&self, at: Timestamp) -> Failure {
        if self.chains().next().is_none() {
            return Failure::bad_input(format!(
                "{} has no archive that can be restored; `quartet backup --follow` writes one, and a backup is restored without --time",
                self.store.place("")
            ));
        }
        let range = |(_, from, to): (&str, Timestamp, Timestamp)| {
            format!("{} to {}", time::exact(from), time::exact(to))
        };
        let ranges: Vec<String> = self.ranges().into_iter().map(range).collect();
        let problems: String = self.problems().iter().map(|problem| format!("; {problem}")).collect();
        let ranges = if ranges.is_empty() { "no time".to_owned() } else { ranges.join(", and ") };
        rejected(format!(
            "cannot restore {}: around that time, the archive has {ranges}{problems}; `quartet backup --list` shows all times",
            time::exact(at)
        ))
    }
}

/// The cluster's time when the clocks showed `at`, if an archive knows that it was ahead. The
/// archives of several clusters may cover that moment, and then only `cluster` can choose.
pub(super) fn cluster_time(
    store: &Arc<dyn Store>,
    cluster: Option<&str>,
    at: Timestamp,
) -> Result<Option<Timestamp>, Fault> {
    let mut converted = Vec::new();
    let mut others = Vec::new();
    for found in Catalog::clusters(&**store)? {
        if cluster.is_none_or(|cluster| cluster == found) {
            let catalog = Catalog::open(store, &found)?;
            match catalog.cluster_time(at) {
                Some(time) => converted.push(time),
                None => others.push(catalog),
            }
        }
    }
    let [only] = converted[..] else { return Ok(None) };
    let has_rival = chains(&others, Wanted::At(at))?.iter().any(|chain| chain.restores(at));
    Ok((!has_rival).then_some(only))
}

fn chains(catalogs: &[Catalog], wanted: Wanted) -> Result<Vec<Chain>, Fault> {
    let of_each = |read: &dyn Fn(&Catalog) -> Result<Vec<Chain>, Fault>| {
        Ok(catalogs.iter().map(read).collect::<Result<Vec<_>, Fault>>()?.into_iter().flatten().collect())
    };
    match wanted {
        Wanted::All | Wanted::Backups => of_each(&Catalog::all),
        Wanted::Latest => of_each(&Catalog::latest),
        Wanted::At(at) => {
            let near: Vec<Chain> = of_each(&|catalog| catalog.near(at))?;
            if near.iter().any(|chain| chain.restores(at)) { Ok(near) } else { of_each(&|it| it.around(at)) }
        }
    }
}
