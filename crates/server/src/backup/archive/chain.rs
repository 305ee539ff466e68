//! Replays the objects of a chain onto its base.
//!
//! The objects are read once, and their sections are sorted by shard in a temporary file. So a
//! restore has only one shard and one section in memory.
//!
//! Invariant: a shard is returned only if no entry between its base and the time is missing.

use super::object::{Object, Section};
use crate::backup::RestoreSource;
use crate::backup::new_cluster::{self, Options, Restored};
use crate::backup::{Files, Manifest, ShardFile, read, versions};
use crate::error::ServerError;
use metadata::archive::Expectation;
use metadata::settings::ARCHIVE;
use metadata::state::PROTOCOL_SETTING;
use metadata::users::Rules;
use proto::hlc::Timestamp;
use serde::Deserialize;
use shard::StateMachine;
use shard::replay::Replay;
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Users and settings may be this many milliseconds older than the data.
const PRECISION_MS: u64 = 1_000;

/// The cluster metadata in an object.
#[derive(Deserialize)]
struct Metadata {
    replicas: u32,
    settings: BTreeMap<String, String>,
    users: BTreeMap<String, Rules>,
}

/// A chain, as far as its objects were added.
#[derive(Debug)]
pub struct ChainReplay {
    /// That of the base, with the time to restore and the settings and users of that time.
    manifest: Manifest,
    file: File,
    file_bytes: u64,
    /// By shard: the index of the next entry, and where its sections are in the file.
    shards: Vec<(u64, Vec<Range<u64>>)>,
    unobserved_change: Option<(Timestamp, Timestamp)>,
}

fn temporary(error: std::io::Error) -> ServerError {
    ServerError::new(format!(
        "cannot use a temporary file: {error}; set TMPDIR to a directory with more room"
    ))
}

impl ChainReplay {
    /// For the state as of `at`.
    ///
    /// # Errors
    /// A newer version has written the base, or there is no temporary directory.
    pub fn new(base: Manifest, at: Timestamp) -> Result<ChainReplay, ServerError> {
        let shards = base.shards.iter().map(|file| (file.index + 1, Vec::new())).collect();
        let manifest = versions::supported(Manifest { at: at.0, ..base })?;
        Ok(ChainReplay {
            manifest,
            file: tempfile::tempfile().map_err(temporary)?,
            file_bytes: 0,
            shards,
            unobserved_change: None,
        })
    }

    /// Adds the next object. `place` is where it was found.
    ///
    /// # Errors
    /// It does not continue the chain.
    pub fn add(&mut self, object: Object, place: &str) -> Result<(), ServerError> {
        let rejected = |why: String| ServerError::new(format!("{place}: {why}"));
        if object.cluster != self.manifest.cluster {
            return Err(rejected(format!("it belongs to cluster {}", object.cluster)));
        }
        for (between, json) in object.metadata {
            let Metadata { replicas, settings, users } = serde_json::from_str(&json)
                .map_err(|error| rejected(format!("its settings are invalid: {error}")))?;
            let manifest = &mut self.manifest;
            // Entries may use a new protocol a moment before the archiver learns of it.
            let protocol = settings
                .get_key_value(PROTOCOL_SETTING)
                .or(manifest.settings.get_key_value(PROTOCOL_SETTING));
            let protocol = protocol.map(|(name, value)| (name.clone(), value.clone()));
            if between.end.0 <= manifest.at {
                manifest.replicas = replicas;
                manifest.settings = settings;
                manifest.users = users;
            } else if between.start.wall_ms() + PRECISION_MS < Timestamp(manifest.at).wall_ms() {
                self.unobserved_change = Some((between.start, between.end));
            }
            manifest.settings.extend(protocol);
            self.manifest = versions::supported(self.manifest.clone())?;
        }
        for section in object.sections {
            let unknown = || rejected(format!("the cluster has no shard {}", section.shard));
            let (next, places) = self.shards.get_mut(section.shard.0 as usize).ok_or_else(unknown)?;
            if section.first.0 > *next {
                let shard = section.shard;
                let last = section.first.0 - 1;
                return Err(rejected(format!(
                    "the entries {next} to {last} of shard {shard} are missing before it"
                )));
            }
            *next = section.first.0.saturating_add(section.count).max(*next);
            let bytes = postcard::to_vec(&section).expect("encoding to memory cannot fail");
            self.file.write_all_at(&bytes, self.file_bytes).map_err(temporary)?;
            places.push(self.file_bytes..self.file_bytes + bytes.len() as u64);
            self.file_bytes += bytes.len() as u64;
        }
        Ok(())
    }

    /// If users or settings may have changed well before the time: the times between which they
    /// did.
    pub fn unobserved_change(&self) -> Option<(Timestamp, Timestamp)> {
        self.unobserved_change
    }

    /// The state of a shard as of the time. `visit` sees the whole state after each Raft entry.
    fn state_of(
        &self,
        base: &mut dyn Files,
        file: &ShardFile,
        visit: &mut dyn FnMut(u64, &StateMachine),
    ) -> Result<StateMachine, ServerError> {
        let rejected = |why: String| ServerError::new(format!("cannot restore shard {}: {why}", file.shard));
        let replay = Replay::new(read(base, file)?, Timestamp(self.manifest.at));
        let mut replay = replay.ok_or_else(|| rejected("its base is too new".to_owned()))?;
        let mut next = file.index + 1;
        for place in &self.shards[file.shard as usize].1 {
            let mut bytes = vec![0; (place.end - place.start) as usize];
            self.file.read_exact_at(&mut bytes, place.start).map_err(temporary)?;
            let section = postcard::from_bytes::<Section>(&bytes).ok();
            let entries = section.and_then(|section| Some((section.first.0, section.entries()?)));
            let (first, entries) = entries.ok_or_else(|| rejected(format!("entry {next} is damaged")))?;
            for data in entries.iter().skip((next - first) as usize) {
                replay.apply(data, &mut drop).map_err(|bad| {
                    let what = if bad.has_panicked {
                        "cannot be applied"
                    } else {
                        "cannot be decoded; a newer version may have written it"
                    };
                    let before =
                        jiff::Timestamp::from_millisecond(bad.before.wall_ms() as i64).unwrap_or_default();
                    rejected(format!("entry {next} {what}; a restore with --time {before} does not need it"))
                })?;
                if replay.machine().last().0 < self.manifest.at {
                    visit(next, replay.machine());
                }
                next += 1;
            }
        }
        if replay.is_complete() {
            Ok(replay.finish())
        } else {
            Err(rejected(format!("the entries from {next} on are missing")))
        }
    }

    /// Fills the data directory of a new one-node cluster. `each` is called before each shard.
    ///
    /// # Errors
    /// The chain is damaged, the directory is not empty, or the disk has failed. Nothing is left in
    /// the directory then.
    pub fn restore(
        &self,
        base: &mut dyn Files,
        data: &Path,
        options: &Options,
        each: impl FnMut(u32),
    ) -> Result<Restored, ServerError> {
        let load = &mut |file: &ShardFile| self.state_of(base, file, &mut |_, _| ());
        new_cluster::create(self.restored_manifest(), load, data, options, each)
    }

    /// The source from which the initial members of a new cluster restore the same state.
    pub fn into_source(self, mut base: impl Files + 'static) -> RestoreSource {
        let manifest = self.restored_manifest();
        RestoreSource::new(manifest, Box::new(move |file| self.state_of(&mut base, file, &mut |_, _| ())))
    }

    /// The cluster has had an archiver, even if its release did not record that.
    fn restored_manifest(&self) -> Manifest {
        let mut manifest = self.manifest.clone();
        manifest.settings.insert(ARCHIVE.to_owned(), Expectation::Expected.value());
        manifest
    }

    /// Counts the keys as of the time, shard by shard, until there are `enough`.
    ///
    /// # Errors
    /// The chain is damaged.
    pub fn count_keys(&self, base: &mut dyn Files, enough: u64) -> Result<u64, ServerError> {
        let mut keys = 0;
        for file in &self.manifest.shards {
            if keys >= enough {
                break;
            }
            keys += self.state_of(base, file, &mut |_, _| ())?.freeze_for_backup().keys();
        }
        Ok(keys)
    }

    /// Replays all shards. Where they pass the base of the `next` chain, they must have its data.
    ///
    /// # Errors
    /// The chain is damaged, or the data differs.
    pub fn verify(
        &self,
        base: &mut dyn Files,
        next: Option<&Manifest>,
        mut each: impl FnMut(u32),
    ) -> Result<(), ServerError> {
        self.manifest.check()?;
        for file in &self.manifest.shards {
            each(file.shard);
            let expected = next.and_then(|next| Some((next.at, next.shards.get(file.shard as usize)?)));
            let mut differs = false;
            self.state_of(base, file, &mut |index, machine| {
                // After a forced recovery, the same index can be another entry, of a later time.
                if let Some((_, later)) =
                    expected.filter(|(at, later)| later.index == index && *at <= self.manifest.at)
                {
                    differs = format!("{:032x}", machine.freeze().digest()) != later.digest;
                }
            })?;
            if differs {
                let shard = file.shard;
                return Err(ServerError::new(format!(
                    "the entries of shard {shard} do not lead to the data of the next base"
                )));
            }
        }
        Ok(())
    }
}
