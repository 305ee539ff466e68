//! One stored chain: which times it covers, and how to replay and remove it.
//!
//! The names and sizes of its files tell where it ends and whether it has gaps. Only its start
//! needs a download. The manifest has the sizes of the shards, but only the archiver knows those of
//! the objects. Other readers recognize an empty object, and find any other damage when they read
//! it.

use super::names::ObjectName;
use crate::backup::fault::Fault;
use crate::backup::prefetch::{self, Prefetch};
use crate::backup::rejected;
use crate::backup::shard_files::ShardFiles;
use crate::backup::store::{Entry, Store};
use console::terminal::exit::Failure;
use console::terminal::progress::Progress;
use console::terminal::time;
use proto::hlc::Timestamp;
use server::backup::Manifest;
use server::backup::archive::{BASE_MANIFEST, ChainReplay, Object};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most objects that are read to check the start of a chain.
const START_OBJECTS: usize = 16;

/// The files in the directory of a chain.
pub(in crate::backup) struct ChainFiles {
    dir: String,
    objects: BTreeSet<ObjectName>,
    /// The sizes of the objects, by number.
    object_bytes: BTreeMap<u64, u64>,
    /// Those of its base, and any that are unknown, with their sizes.
    others: BTreeMap<String, Option<u64>>,
}

impl ChainFiles {
    pub(super) fn empty(dir: String) -> ChainFiles {
        ChainFiles { dir, objects: BTreeSet::new(), object_bytes: BTreeMap::new(), others: BTreeMap::new() }
    }

    pub(super) fn list(store: &dyn Store, dir: &str) -> Result<ChainFiles, Fault> {
        let mut files = ChainFiles::empty(dir.to_owned());
        for file in store.entries(dir)? {
            files.add(file);
        }
        Ok(files)
    }

    pub(super) fn add(&mut self, Entry { name, bytes }: Entry) {
        if let Some(object) = ObjectName::parse(&name) {
            self.objects.insert(object);
            self.object_bytes.extend(bytes.map(|bytes| (object.number, bytes)));
        } else {
            self.others.insert(name, bytes);
        }
    }

    pub(in crate::backup) fn dir(&self) -> &str {
        &self.dir
    }

    /// The restorable time of its last object.
    pub(super) fn end(&self) -> Timestamp {
        self.objects.last().map_or(Timestamp::ZERO, |last| last.restorable)
    }

    /// Whether its base was ever complete.
    pub(in crate::backup) fn has_had_base(&self) -> bool {
        self.others.contains_key(BASE_MANIFEST) || self.objects.iter().any(|object| object.has_base)
    }

    /// Whether it has no file but objects, which are useless by themselves.
    pub(super) fn has_only_objects(&self) -> bool {
        self.others.is_empty()
    }

    /// How many objects a time needs.
    fn needed_for(&self, at: Timestamp) -> usize {
        self.objects.iter().take_while(|name| name.restorable < at).count() + 1
    }

    /// The first object that is missing, is empty or has another size than was `written`, and the
    /// restorable time of the one before it.
    fn gap(&self, written: &[u64]) -> Option<(u64, Timestamp)> {
        let has_wrong_size = |number: u64| {
            let written = written.get(number as usize - 1);
            let found = self.object_bytes.get(&number);
            found.is_some_and(|found| *found == 0 || written.is_some_and(|written| written != found))
        };
        let times = [Timestamp::ZERO].into_iter().chain(self.objects.iter().map(|name| name.restorable));
        let mut all = (1..).zip(times).zip(&self.objects);
        all.find(|((number, _), name)| name.number != *number || has_wrong_size(*number)).map(|(gap, _)| gap)
    }

    /// What is wrong with a file of the base that should have this size.
    fn flaw(&self, file: &str, bytes: u64) -> Option<String> {
        let Some(found) = self.others.get(file) else { return Some("is missing".to_owned()) };
        found.filter(|found| *found != bytes).map(|found| format!("has {found} bytes instead of {bytes}"))
    }

    /// The file of a shard that is missing or has a wrong size, and which of the two.
    fn lost_file(&self, base: &Manifest) -> Option<(String, String)> {
        base.shards.iter().find_map(|file| Some((file.name(), self.flaw(&file.name(), file.bytes)?)))
    }

    /// The times that it can restore, if this is its base. `written` has the sizes of its first
    /// objects, as far as they are known.
    fn range(&self, base: &Manifest, written: &[u64]) -> Option<(Timestamp, Timestamp)> {
        let end = self.gap(written).map_or(self.end(), |(_, before)| before);
        Some((Timestamp(base.at), end)).filter(|(start, end)| start <= end && self.lost_file(base).is_none())
    }

    /// The last time that it can restore, if this process has stored this base, and objects of
    /// these sizes.
    pub(super) fn end_as_written(&self, base: &Manifest, written: &[u64]) -> Option<Timestamp> {
        let (_, end) = self.range(base, written)?;
        self.flaw(BASE_MANIFEST, base.text().len() as u64).is_none().then_some(end)
    }

    /// Removes the files in an order in which the chain never offers a time that it cannot restore.
    pub(super) fn remove(&self, store: &dyn Store) -> Result<(), Fault> {
        let objects = self.objects.iter().rev().map(|name| name.file());
        let (manifest, rest): (Vec<_>, Vec<_>) =
            self.others.keys().cloned().partition(|file| file == BASE_MANIFEST);
        // Removing any file also removes a local directory that is empty.
        let last = store.is_local().then(|| BASE_MANIFEST.to_owned());
        let mut files = objects.chain(manifest).chain(rest).chain(last);
        files.try_for_each(|file| store.remove(&format!("{}{file}", self.dir)))
    }
}

/// A base and the objects after it.
pub(in crate::backup) struct Chain {
    cluster: String,
    files: ChainFiles,
    /// `None` if it was never completed; an error if it is damaged or lost.
    base: Option<Result<Manifest, String>>,
}

impl Chain {
    /// Reads the manifest of the base.
    pub(super) fn open(store: &dyn Store, cluster: &str, files: ChainFiles) -> Result<Chain, Fault> {
        let lost = |file: &str, why: &str| {
            let place = store.place(&format!("{}{file}", files.dir));
            format!("{place} {why}, so its chain cannot be restored")
        };
        let name = format!("{}{BASE_MANIFEST}", files.dir);
        let checked = |bytes: Vec<u8>| {
            let manifest =
                Manifest::parse_base(&bytes, &store.place(&name)).map_err(|why| why.to_string())?;
            files.lost_file(&manifest).map_or(Ok(manifest), |(file, why)| Err(lost(&file, &why)))
        };
        // A base that is completed after the listing has files that the listing lacks.
        let stored = if files.others.contains_key(BASE_MANIFEST) { store.read(&name)? } else { None };
        let is_lost = || files.objects.iter().any(|object| object.has_base);
        let base = stored.map(checked).or_else(|| is_lost().then(|| Err(lost(BASE_MANIFEST, "is missing"))));
        Ok(Chain { cluster: cluster.to_owned(), files, base })
    }

    pub(in crate::backup) fn cluster(&self) -> &str {
        &self.cluster
    }

    pub(in crate::backup) fn files(&self) -> &ChainFiles {
        &self.files
    }

    /// The manifest of its base, if that is complete and intact.
    pub(in crate::backup) fn base(&self) -> Option<&Manifest> {
        self.base.as_ref()?.as_ref().ok()
    }

    /// The times that it can restore.
    pub(in crate::backup) fn range(&self) -> Option<(Timestamp, Timestamp)> {
        self.files.range(self.base()?, &[])
    }

    pub(in crate::backup) fn restores(&self, at: Timestamp) -> bool {
        self.range().is_some_and(|(from, to)| from <= at && at <= to)
    }

    /// The latest time for which it has had a base and an object, even if it is damaged now.
    pub(in crate::backup) fn latest(&self) -> Option<Timestamp> {
        let end = self.files.end();
        self.base.as_ref()?.as_ref().map_or(true, |base| base.at <= end.0).then_some(end)
    }

    /// What is missing or damaged in it.
    pub(in crate::backup) fn problem(&self, store: &dyn Store) -> Option<String> {
        match self.base.as_ref()? {
            Err(why) => Some(why.clone()),
            Ok(base) => self.files.gap(&[]).map(|(number, before)| {
                let is_empty = self.files.object_bytes.get(&number) == Some(&0);
                let what = if is_empty { "has an empty" } else { "lacks" };
                format!(
                    "{} {what} object {number}, so it cannot restore the times from {} to {}",
                    store.place(&self.files.dir),
                    time::exact(before.next().max(Timestamp(base.at))),
                    time::exact(self.files.end())
                )
            }),
        }
    }

    /// Whether the objects that its first time needs match their checksums. Of many, it reads only
    /// the first.
    pub(super) fn has_intact_start(&self, store: &dyn Store) -> Result<bool, Fault> {
        let Some((start, _)) = self.range() else { return Ok(false) };
        for name in self.files.objects.iter().take(self.files.needed_for(start).min(START_OBJECTS)) {
            let stored = store.read(&format!("{}{}", self.files.dir, name.file()))?;
            if stored.is_none_or(|bytes| Object::decode(&bytes).is_err()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Downloads these objects, and returns each with its place.
    fn read(
        &self,
        store: &Arc<dyn Store>,
        names: Vec<ObjectName>,
    ) -> Prefetch<Result<(Object, String), Failure>> {
        let before =
            |name| self.files.objects.range(..name).next_back().map_or(Timestamp::ZERO, |it| it.restorable);
        let names = names.into_iter().map(|name| (name, before(name))).collect();
        let store = store.clone();
        let dir = self.files.dir.clone();
        Prefetch::new(names, prefetch::OBJECTS, move |(name, before): (ObjectName, Timestamp)| {
            let path = format!("{dir}{}", name.file());
            let place = store.place(&path);
            let object = store.read(&path)?.ok_or("it is missing").and_then(|bytes| Object::decode(&bytes));
            match object
                .and_then(|it| if it.restorable == name.restorable { Ok(it) } else { Err("it was renamed") })
            {
                Ok(object) => Ok((object, place)),
                Err(why) => Err(rejected(format!(
                    "{place}: {why}; its chain has no time after {}",
                    time::exact(before)
                ))),
            }
        })
    }

    /// The times of the flushes, for each object that has any.
    pub(in crate::backup) fn flushes(
        &self,
        store: &Arc<dyn Store>,
    ) -> impl Iterator<Item = Result<Vec<Timestamp>, Failure>> {
        let names = self.files.objects.iter().filter(|name| name.has_flush).copied().collect();
        self.read(store, names).map(|read| read.map(|(object, _)| object.flushes))
    }

    /// Reads the objects that a time needs. Also returns the files of the base.
    pub(in crate::backup) fn replay(
        &self,
        store: &Arc<dyn Store>,
        at: Timestamp,
        progress: &mut Progress,
    ) -> Result<(ChainReplay, ShardFiles), Failure> {
        let base =
            self.base().ok_or_else(|| rejected(format!("{} has no base", store.place(&self.files.dir))))?;
        let mut replay = ChainReplay::new(base.clone(), at).map_err(rejected)?;
        let objects = &self.files.objects;
        let needed = self.files.needed_for(at);
        for (number, read) in (1..).zip(self.read(store, objects.iter().take(needed).copied().collect())) {
            progress.show(format_args!("reading object {number} of {needed}"));
            let (object, place) = read?;
            replay.add(object, &place).map_err(rejected)?;
        }
        Ok((replay, ShardFiles::new(store, &self.files.dir, base)))
    }
}
