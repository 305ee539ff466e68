//! The chains in an archive: which times they cover, and how to restore, verify and remove them.
//!
//! Invariant: a restore has exactly the requested time, or fails and names what is missing.

use super::names::{self, ObjectName};
use super::store::{Store, staging};
use crate::backup::rejected;
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::Progress;
use console::terminal::time;
use proto::hlc::Timestamp;
use server::ServerError;
use server::backup::archive::{BASE_MANIFEST, ChainReplay, Object};
use server::backup::{Files, Manifest, Options, Restored, ShardFile};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// A chain without a base is abandoned once its last object is this old.
const ABANDONED_AFTER_MS: u64 = 24 * 3600 * 1000;

/// A base and the objects after it.
pub(super) struct Chain {
    pub(super) cluster: String,
    /// `CLUSTER/NAME`.
    pub(super) dir: String,
    /// `None` if it was never completed; an error if it is damaged or lost.
    pub(super) base: Option<Result<Manifest, String>>,
    pub(super) objects: BTreeSet<ObjectName>,
    files: Vec<String>,
}

impl Chain {
    fn read(store: &Store, cluster: String, dir: String, files: Vec<String>) -> Result<Chain, Failure> {
        let objects: BTreeSet<ObjectName> = files.iter().filter_map(|file| ObjectName::parse(file)).collect();
        let missing = |file: &str| {
            format!("{} is missing, so its chain cannot be restored", store.place(&format!("{dir}/{file}")))
        };
        let name = format!("{dir}/{BASE_MANIFEST}");
        let checked = |bytes: Vec<u8>| {
            let manifest =
                Manifest::parse_base(&bytes, &store.place(&name)).map_err(|why| why.to_string())?;
            let lost = manifest.shards.iter().map(ShardFile::name).find(|file| !files.contains(file));
            lost.map_or(Ok(manifest), |file| Err(missing(&file)))
        };
        // A base that is completed after the listing has files that the listing lacks.
        let stored = if files.iter().any(|file| file == BASE_MANIFEST) { store.read(&name)? } else { None };
        let base = stored
            .map(checked)
            .or_else(|| objects.iter().any(|it| it.has_base).then(|| Err(missing(BASE_MANIFEST))));
        Ok(Chain { cluster, dir, base, objects, files })
    }

    /// The time of its base.
    pub(super) fn start(&self) -> Option<Timestamp> {
        Some(Timestamp(self.base.as_ref()?.as_ref().ok()?.at))
    }

    /// The restorable time of its last object.
    pub(super) fn end(&self) -> Timestamp {
        self.objects.last().map_or(Timestamp::ZERO, |last| last.restorable)
    }

    /// The first object that is missing, and the restorable time of the one before it.
    pub(super) fn gap(&self) -> Option<(u64, Timestamp)> {
        let times = [Timestamp::ZERO].into_iter().chain(self.objects.iter().map(|name| name.restorable));
        let mut all = (1..).zip(times).zip(&self.objects);
        all.find(|((number, _), name)| name.number != *number).map(|(gap, _)| gap)
    }

    /// The times that it can restore.
    pub(super) fn range(&self) -> Option<(Timestamp, Timestamp)> {
        Some((self.start()?, self.gap().map_or(self.end(), |(_, before)| before)))
            .filter(|(start, end)| start <= end)
    }

    fn covers(&self, at: Timestamp) -> bool {
        self.start().is_some_and(|start| start <= at && at <= self.end())
    }
}

/// The chains of an archive, by cluster and then oldest first.
pub(in crate::backup) struct Catalog {
    pub(super) store: Store,
    pub(super) chains: Vec<Chain>,
}

impl Catalog {
    /// Lists the archive at a location, which may have none. It leaves out all but one `cluster`.
    pub(in crate::backup) fn open(location: &Path, cluster: Option<&str>) -> Result<Catalog, Failure> {
        let store = Store::open(location)?;
        let mut files: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
        let mut others = BTreeSet::new();
        for path in store.list()? {
            let [owner, name, file] = path.split('/').collect::<Vec<_>>()[..] else { continue };
            if cluster.is_some_and(|cluster| cluster != owner) {
                others.insert(owner.to_owned());
            } else if names::is_chain(name) {
                files.entry((owner.to_owned(), format!("{owner}/{name}"))).or_default().push(file.to_owned());
            }
        }
        if let Some(cluster) = cluster.filter(|_| files.is_empty() && !others.is_empty()) {
            let others = others.into_iter().collect::<Vec<_>>().join(", ");
            return Err(Failure::bad_input(format!(
                "there is no archive of cluster {cluster}, only of {others}"
            )));
        }
        let chains =
            files.into_iter().map(|((cluster, dir), files)| Chain::read(&store, cluster, dir, files));
        Ok(Catalog { chains: chains.collect::<Result<_, _>>()?, store })
    }

    /// The latest time for which a chain has had a base and an object, even if it is damaged now.
    pub(in crate::backup) fn latest(&self) -> Option<Timestamp> {
        let counts = |chain: &&Chain| matches!(chain.base, Some(Err(_))) || chain.covers(chain.end());
        self.chains.iter().filter(counts).map(Chain::end).max()
    }

    /// The restorable times of each cluster, with the ranges of overlapping chains joined.
    pub(super) fn ranges(&self) -> Vec<(&str, Timestamp, Timestamp)> {
        let mut all: Vec<_> = self
            .chains
            .iter()
            .filter_map(|it| it.range().map(|(from, to)| (&it.cluster[..], from, to)))
            .collect();
        all.sort_unstable();
        all.dedup_by(|next, kept| {
            let overlaps = next.0 == kept.0 && next.1 <= kept.2;
            kept.2 = if overlaps { kept.2.max(next.2) } else { kept.2 };
            overlaps
        });
        all
    }

    /// What is missing or damaged in the chains.
    pub(super) fn problems(&self) -> Vec<String> {
        let of_chain = |chain: &Chain| match (&chain.base, chain.gap()) {
            (Some(Err(why)), _) => Some(why.clone()),
            (Some(Ok(_)), Some((number, before))) => Some(format!(
                "{} lacks object {number}, so it cannot restore the times from {} to {}",
                self.store.place(&chain.dir),
                time::exact(before.next().max(chain.start()?)),
                time::exact(chain.end())
            )),
            _ => None,
        };
        self.chains.iter().filter_map(of_chain).collect()
    }

    /// Restores the state as of a time, or the latest one.
    pub(in crate::backup) fn restore(
        &self,
        at: Option<Timestamp>,
        data: &Path,
        options: Options,
        progress: &mut Progress,
    ) -> Result<Restored, Failure> {
        let Some(at) = at.or(self.latest()).filter(|_| !self.chains.is_empty()) else {
            return Err(Failure::bad_input(format!(
                "{} has no archive that can be restored; `quartet backup --follow` writes one, and a backup is restored without --time",
                self.store.place("")
            )));
        };
        let is_whole = |chain: &&Chain| chain.range().is_some_and(|(from, to)| from <= at && at <= to);
        let chains: Vec<&Chain> = self.chains.iter().rev().filter(is_whole).collect();
        if let Some(other) = chains.iter().find(|chain| chain.cluster != chains[0].cluster) {
            let clusters = format!("{} and {}", other.cluster, chains[0].cluster);
            return Err(Failure::bad_input(format!(
                "the archives of {clusters} both have that time; choose one with --cluster"
            )));
        }
        if let Some(chosen) = chains.first()
            && let Some(other) = self.chains.iter().find(|other| other.cluster != chosen.cluster)
        {
            progress.eprint(format_args!(
                "note: using the archive of cluster {}; --cluster {} chooses another",
                chosen.cluster, other.cluster
            ));
        }
        let mut first_failure = None;
        for chain in chains {
            let restored = self.replay(chain, at, progress).and_then(|(replay, mut base)| {
                if let Some((from, to)) = replay.unobserved_change() {
                    progress.eprint(format_args!(
                        "warning: users or settings changed between {} and {}, while the archiver was held up; the new cluster has the earlier ones",
                        time::utc(from),
                        time::utc(to)
                    ));
                }
                let each = |shard| progress.show(format_args!("restoring shard {shard}"));
                replay.restore(&mut base, data, options, each).map_err(rejected)
            });
            match restored {
                Ok(restored) => return Ok(restored),
                Err(failure) => drop(first_failure.get_or_insert(failure)),
            }
        }
        Err(first_failure.unwrap_or_else(|| self.outside(at)))
    }

    fn outside(&self, at: Timestamp) -> Failure {
        let range = |(_, from, to): (&str, Timestamp, Timestamp)| {
            format!("{} to {}", time::exact(from), time::exact(to))
        };
        let ranges: Vec<String> = self.ranges().into_iter().map(range).collect();
        let problems: String = self.problems().iter().map(|problem| format!("; {problem}")).collect();
        let ranges = if ranges.is_empty() { "no time".to_owned() } else { ranges.join(", and ") };
        rejected(format!("cannot restore {}: the archive has {ranges}{problems}", time::exact(at)))
    }

    /// Reads an object of a chain.
    pub(super) fn object(&self, chain: &Chain, name: ObjectName) -> Result<(Object, String), Failure> {
        let path = format!("{}/{}", chain.dir, name.file());
        let object = match self.store.read(&path)? {
            Some(bytes) => Object::decode(&bytes),
            None => Err("it is missing"),
        };
        let object = object
            .and_then(|it| if it.restorable == name.restorable { Ok(it) } else { Err("it was renamed") });
        let before =
            chain.objects.range(..name).next_back().map_or(Timestamp::ZERO, |before| before.restorable);
        let place = self.store.place(&path);
        match object {
            Ok(object) => Ok((object, place)),
            Err(why) => {
                Err(rejected(format!("{place}: {why}; its chain has no time after {}", time::exact(before))))
            }
        }
    }

    /// Reads the objects that a chain needs for a time.
    pub(super) fn replay<'a>(
        &'a self,
        chain: &'a Chain,
        at: Timestamp,
        progress: &mut Progress,
    ) -> Result<(ChainReplay, Base<'a>), Failure> {
        let Some(Ok(manifest)) = &chain.base else { return Err(self.outside(at)) };
        let mut replay = ChainReplay::new(manifest.clone(), at).map_err(rejected)?;
        let needed = chain.objects.iter().take_while(|name| name.restorable < at).count() + 1;
        for name in chain.objects.iter().take(needed) {
            progress.show(format_args!("reading object {} of {needed}", name.number));
            let (object, place) = self.object(chain, *name)?;
            replay.add(object, &place).map_err(rejected)?;
        }
        Ok((replay, Base { store: &self.store, dir: &chain.dir, manifest, staging: None }))
    }

    /// Removes the chains that no time from `cutoff` on needs, and those that were abandoned. A
    /// chain stays until a later one has a base.
    pub(super) fn remove_before(&self, cutoff: Timestamp, now: Timestamp) -> Result<(), Failure> {
        let abandoned = Timestamp::from_wall_ms(now.wall_ms().saturating_sub(ABANDONED_AFTER_MS));
        for (at, chain) in self.chains.iter().enumerate() {
            let is_old = match &chain.base {
                Some(_) => chain.start().unwrap_or_default().max(chain.end()) < cutoff,
                // Another archiver may still be copying its base.
                None => chain.end() < abandoned && chain.dir < names::chain(&chain.cluster, abandoned, 0),
            };
            if is_old && self.chains[at + 1..].iter().any(|later| later.range().is_some()) {
                // In this order, a chain never offers a time that it cannot restore.
                let objects = chain.objects.iter().rev().map(|name| name.file());
                let rest = chain.files.iter().filter(|file| ObjectName::parse(file).is_none()).cloned();
                let mut files = objects.chain([BASE_MANIFEST.to_owned()]).chain(rest);
                files.try_for_each(|file| self.store.remove(&format!("{}/{file}", chain.dir)))?;
            }
        }
        Ok(())
    }
}

/// The files of a chain's base.
pub(super) struct Base<'a> {
    store: &'a Store,
    dir: &'a str,
    manifest: &'a Manifest,
    /// Holds the most recently requested file.
    staging: Option<TempDir>,
}

impl Files for Base<'_> {
    fn manifest(&mut self) -> Result<Manifest, ServerError> {
        Ok(self.manifest.clone())
    }

    fn dir_with(&mut self, file: &ShardFile) -> Result<PathBuf, ServerError> {
        self.staging = None;
        let name = format!("{}/{}", self.dir, file.name());
        let fetched = staging().and_then(|new| self.store.fetch(&name, self.staging.insert(new).path()));
        let fetched =
            fetched.and_then(|path| path.ok_or_else(|| Failure::new(Exit::Rejected, "it is missing")));
        match fetched {
            Ok(path) => Ok(path.with_file_name("")),
            Err(failure) => Err(ServerError::new(format!(
                "{}: {}",
                self.place(file),
                failure.message.unwrap_or_default()
            ))),
        }
    }

    fn place(&self, file: &ShardFile) -> String {
        self.store.place(&format!("{}/{}", self.dir, file.name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_is_removed_only_when_it_is_old_and_a_later_one_can_be_restored() {
        let stored =
            Catalog::open(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/archive-1"), None)
                .unwrap();
        let chain = &stored.chains[0];
        let location = tempfile::tempdir().unwrap();
        let end = chain.end();
        let store = Store::open(location.path()).unwrap();
        // The second has a snapshot of a base that is being copied.
        for number in 0..3 {
            for file in chain.files.iter().filter(|file| number != 1 || file.starts_with("snapshot-1")) {
                let name = format!("{}/{file}", names::chain(&chain.cluster, end, number));
                store.put(&name, Path::new(&stored.store.place(&format!("{}/{file}", chain.dir)))).unwrap();
            }
        }
        let left_after = |cutoff, now_ms| {
            let catalog = || Catalog::open(location.path(), None).unwrap();
            catalog().remove_before(cutoff, Timestamp::from_wall_ms(end.wall_ms() + now_ms)).unwrap();
            catalog().chains.iter().map(|chain| chain.dir.chars().last().unwrap()).collect::<String>()
        };
        assert_eq!(left_after(end, 1), "012");
        assert_eq!(left_after(end.next(), 1), "12");
        assert_eq!(left_after(end.next(), 2 * ABANDONED_AFTER_MS), "2");
    }
}
