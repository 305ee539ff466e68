//! Chooses the source of a restore, and reads it.
//!
//! Without a time, that is the newest data of any cluster, because a restored cluster continues in
//! the location of its predecessor. But a cluster that has lost its volumes also continues there,
//! so one with far fewer keys than its `predecessors` must be chosen by name.
//!
//! Invariant: a restore has exactly the requested time, or fails and names what is missing.

use super::archive::{Chain, ClockNote, is_in_future};
use super::predecessors::Predecessor;
use super::rejected;
use super::shard_files::ShardFiles;
use super::sources::{Newest, Source, Sources};
use super::stored_backup::StoredBackup;
use console::terminal::exit::Failure;
use console::terminal::progress::Progress;
use console::terminal::time;
use proto::hlc::Timestamp;
use server::backup::archive::ChainReplay;
use server::backup::{self, Files, Options, RestoreSource, Restored};
use std::path::Path;

/// A source that is ready to be restored.
pub(super) struct Loaded {
    /// The backup, or the base.
    files: ShardFiles,
    replay: Option<ChainReplay>,
    /// What it is, for messages.
    pub(super) origin: String,
}

impl Loaded {
    pub(super) fn of_backup(sources: &Sources, backup: &StoredBackup) -> Result<Loaded, Failure> {
        let origin = format!("{}, a backup", sources.store().place(&backup.dir));
        Ok(Loaded { files: sources.files_of(backup)?, replay: None, origin })
    }

    pub(super) fn of_chain(
        sources: &Sources,
        chain: &Chain,
        at: Timestamp,
        progress: &mut Progress,
    ) -> Result<Loaded, Failure> {
        let (replay, files) = chain.replay(sources.store(), at, progress)?;
        Ok(Loaded {
            files,
            replay: Some(replay),
            origin: format!("{}, an archive", sources.store().place("")),
        })
    }

    /// Counts the keys, at least until there are `enough`.
    pub(super) fn count_keys(&mut self, enough: u64) -> Result<u64, Failure> {
        let counted = match &self.replay {
            Some(replay) => replay.count_keys(&mut self.files, enough),
            None => self.files.manifest().map(|manifest| manifest.shards.iter().map(|file| file.keys).sum()),
        };
        counted.map_err(rejected)
    }

    /// Fills the data directory of a new cluster.
    pub(super) fn restore(
        &mut self,
        data: &Path,
        options: &Options,
        progress: &mut Progress,
    ) -> Result<Restored, Failure> {
        self.warn_of_unobserved_change(progress);
        let each = |shard| progress.show(format_args!("restoring shard {shard}"));
        let restored = match &self.replay {
            Some(replay) => replay.restore(&mut self.files, data, options, each),
            None => backup::restore(&mut self.files, data, options, each),
        };
        restored.map_err(rejected)
    }

    /// The source from which an initial member restores its own replicas.
    pub(super) fn into_source(mut self, progress: &mut Progress) -> Result<RestoreSource, Failure> {
        self.warn_of_unobserved_change(progress);
        let source = match self.replay.take() {
            Some(replay) => replay.into_source(self.files),
            None => RestoreSource::of_backup(self.files).map_err(rejected)?,
        };
        let at = time::utc(Timestamp(source.manifest().at));
        progress.eprint(format_args!("--restore-from has found {}, as of {at}", self.origin));
        Ok(source)
    }

    fn warn_of_unobserved_change(&self, progress: &mut Progress) {
        if let Some((from, to)) = self.replay.as_ref().and_then(ChainReplay::unobserved_change) {
            progress.eprint(format_args!(
                "warning: users or settings changed between {} and {}, while the archiver was held up; the new cluster has the earlier ones",
                time::utc(from),
                time::utc(to)
            ));
        }
    }
}

/// The state to restore.
pub(super) struct Choice<'a> {
    sources: &'a Sources,
    cluster: &'a str,
    at: Timestamp,
    /// `None` for an archive.
    backup: Option<&'a StoredBackup>,
    /// The last intact states of the other clusters, newest first, if the choice must be compared
    /// with them.
    earlier: Vec<Newest<'a>>,
    /// Data with a later time, which is older by the clocks.
    outdated: Option<Newest<'a>>,
    /// Whether the newest state is ahead of this machine's clock.
    is_in_future: bool,
}

impl<'a> Choice<'a> {
    /// The state as of a time.
    pub(super) fn at(sources: &'a Sources, at: Timestamp) -> Result<Choice<'a>, Failure> {
        let mut clusters = sources.chains().filter(|chain| chain.restores(at)).map(Chain::cluster);
        let cluster = clusters.next().ok_or_else(|| sources.lacks(at))?;
        if let Some(other) = clusters.find(|other| *other != cluster) {
            return Err(Failure::bad_input(format!(
                "the archives of {cluster} and {other} both have that time; choose one with --cluster"
            )));
        }
        Ok(Choice {
            sources,
            cluster,
            at,
            backup: None,
            earlier: Vec::new(),
            outdated: None,
            is_in_future: false,
        })
    }

    /// The newest state. `now` is the time of this machine.
    pub(super) fn latest(sources: &'a Sources, now: Timestamp) -> Result<Choice<'a>, Failure> {
        let all = sources.newest_of_each(Source::latest, now);
        let outdated = all.iter().filter(|it| it.at > all[0].at).max_by_key(|it| it.at).copied();
        let (at, cluster, backup) = match all.first() {
            Some(&Newest { cluster, at, source: Source::Chain(_) }) => (at, cluster, None),
            newest => {
                // A damaged manifest hides its time, so the names decide among backups, unless the
                // last name has a time that was ahead.
                let last = sources.newest_backup()?;
                let manifest = last.manifest.as_ref().map_err(rejected)?;
                match newest {
                    Some(&Newest { cluster, at, source: Source::Backup(backup) }) if outdated.is_some() => {
                        (at, cluster, Some(backup))
                    }
                    _ => (Timestamp(manifest.at), &manifest.cluster[..], Some(last)),
                }
            }
        };
        let mut earlier = sources.newest_of_each(|source| Some(source.range()?.1), now);
        earlier.retain(|it| it.cluster != cluster);
        Ok(Choice { sources, cluster, at, backup, earlier, outdated, is_in_future: is_in_future(at, now) })
    }

    /// What the operator should know about the choice. `is_by_clock`: the operator has named the
    /// time.
    pub(super) fn remarks(&self, is_by_clock: bool) -> Vec<String> {
        let Choice { sources, cluster, at, .. } = *self;
        let others: Vec<&str> = sources.clusters().filter(|other| *other != cluster).collect();
        let kind = if self.backup.is_some() { "a backup" } else { "the archive" };
        let other = (!others.is_empty()).then(|| {
            format!(
                "note: using {kind} of cluster {cluster}; --cluster chooses another: {}",
                others.join(", ")
            )
        });
        let newest_backup = if self.backup.is_none() { sources.backups().next_back() } else { None };
        let damage = newest_backup.and_then(|backup| backup.manifest.as_ref().err());
        let damage = damage
            .map(|why| format!("warning: using the archive, although the newest backup may be later: {why}"));
        let note = if is_by_clock { ClockNote::near(sources.clock_notes(cluster), at) } else { None };
        let ahead = note.map(|note| {
            let condition = if at < note.clock() { " and the difference already existed" } else { "" };
            format!(
                "warning: the cluster's time was about {} s ahead of the archiver's clock at {}, and --time was taken as the cluster's time; if you took it from a clock{condition}, the state lacks the latest writes, and you need about --time {}",
                note.ahead_ms() / 1_000,
                time::utc(note.clock()),
                time::exact(Timestamp::from_wall_ms(at.wall_ms() + note.ahead_ms()))
            )
        });
        let outdated = self.outdated.map(|it| {
            format!(
                "warning: cluster {} has data as of {}, but that is older, because its time was ahead of its archiver's clock",
                it.cluster,
                time::utc(it.at)
            )
        });
        let future = self.is_in_future.then(|| {
            let advice = if others.is_empty() { "" } else { ", and whether another cluster has newer data" };
            format!("warning: the restored time is in the future by this machine's clock; check the clocks{advice}")
        });
        [other, outdated, future, damage, ahead].into_iter().flatten().collect()
    }

    /// Loads the state and passes it on. If a chain fails, another one with that time is tried.
    pub(super) fn load<T>(
        &self,
        progress: &mut Progress,
        mut then: impl FnMut(Loaded, &mut Progress) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let predecessor = Predecessor::find(self.sources, &self.earlier, progress);
        let mut proceed = |mut loaded: Loaded, progress: &mut Progress| {
            predecessor.as_ref().map_or(Ok(()), |it| it.compare(&mut loaded, self.cluster, self.at))?;
            then(loaded, progress)
        };
        if let Some(backup) = self.backup {
            return proceed(Loaded::of_backup(self.sources, backup)?, progress);
        }
        let mut first_failure = None;
        for chain in
            self.sources.chains().rev().filter(|it| it.cluster() == self.cluster && it.restores(self.at))
        {
            match Loaded::of_chain(self.sources, chain, self.at, progress)
                .and_then(|it| proceed(it, progress))
            {
                Ok(result) => return Ok(result),
                Err(failure) => drop(first_failure.get_or_insert(failure)),
            }
        }
        Err(first_failure.unwrap_or_else(|| self.sources.lacks(self.at)))
    }
}
