//! Backups on disk: their manifest, verification and restore.
//!
//! A backup has one snapshot file per shard (`docs/internals/formats/snapshot.md`), all of the same
//! point in time, and `manifest.json`, which is written last. `new_cluster` creates one node's data
//! directory from it. That node is a new cluster with a new id, which other nodes then join.
//! With `initial_member`, each node of a new cluster restores only its own replicas.
//!
//! [`Files`] locates the files. `source` fetches them from each `member` of a running cluster.
//! `exported_keys` reads their keys, `rdb_export` converts those to an RDB file, and `rdb_jobs`
//! does that for `SYNC`.
//! `versions` decides which releases can read a backup. A restore can also take its shards from an
//! `archive`, or from `stopped` nodes, and keep only a `selection` of the keys.

pub mod archive;
pub mod exported_keys;
mod initial_member;
pub mod member;
mod new_cluster;
pub mod rdb_export;
pub(crate) mod rdb_jobs;
mod selection;
pub mod source;
pub mod stopped;
pub(crate) mod versions;

pub use initial_member::RestoreSource;
pub use new_cluster::{Options, Restored, restore};
pub use selection::Selection;

use crate::error::ServerError;
use bytes::Bytes;
use metadata::map::{ShardMap, ShardPlacement};
use metadata::users::Rules;
use new_cluster::{bootstrap_set, setting_changes};
use proto::hlc::Timestamp;
use proto::ids::{GroupId, LogIndex, NodeId, ShardId, Slot};
use proto::limits::{MAX_REPLICAS, MAX_SHARDS};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use shard::StateMachine;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::disk::{Disk, DiskError};
use storage::snapshot::{self, SnapshotError};

/// The name of the manifest file.
pub const MANIFEST: &str = "manifest.json";
/// The field of that file with the checksum of all others. Earlier versions do not write it.
const CHECKSUM_FIELD: &str = "checksum";
/// The size of one read.
const PIECE_BYTES: usize = 1024 * 1024;

/// The description of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The version of this file.
    pub format: u32,
    /// The cluster from which it was made.
    pub cluster: String,
    /// The point in time of the backup, in cluster time.
    pub at: u64,
    /// If cluster time was ahead of the clocks: the Unix time at which they were to catch up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ahead_until_ms: Option<u64>,
    /// The configured number of replicas per shard.
    pub replicas: u32,
    /// The number of `causal` and `eventual` writes that were unresolved at that time, and so are
    /// not included.
    pub undecided: u64,
    /// The cluster's settings, with the protocol version from 15 on. Early releases write none.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
    /// The rules of each user that the cluster stores, with password hashes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub users: BTreeMap<String, Rules>,
    /// All shards, in order.
    pub shards: Vec<ShardFile>,
}

/// The file of one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardFile {
    /// The shard.
    pub shard: u32,
    /// Its first hash slot.
    pub first_slot: u16,
    /// Its last hash slot.
    pub last_slot: u16,
    /// The last log entry in it. It is part of the file's name.
    pub index: u64,
    /// The number of keys.
    pub keys: u64,
    /// The length of the file.
    pub bytes: u64,
    /// XXH3 of the file, 128 bits in hexadecimal.
    pub checksum: String,
    /// A hash of the data. A later backup that finds the same needs no new file.
    pub digest: String,
}

impl ShardFile {
    fn group(&self) -> GroupId {
        ShardId(self.shard).group()
    }

    /// The name of its file.
    pub fn name(&self) -> String {
        snapshot::file_name(self.group(), LogIndex(self.index))
    }

    /// Checks the file in this directory against its checksum, and that a restore can decode
    /// it. It needs memory only for the largest value.
    ///
    /// # Errors
    /// The file is missing or damaged.
    pub fn check(&self, dir: &Path) -> Result<(), String> {
        self.compare_checksum(dir)?;
        self.check_content(&self.open(dir)?).map(drop)
    }

    /// Returns the time of its state.
    fn check_content(&self, file: &File) -> Result<Timestamp, String> {
        let emptied =
            snapshot::visit_slots(&mut ReadOnly(file), self.group(), LogIndex(self.index), &mut |_| ());
        self.machine(emptied.map_err(described)?).map(|machine| machine.last())
    }

    /// The state machine with this content.
    fn machine(&self, content: snapshot::Snapshot) -> Result<StateMachine, String> {
        let mut machine = node::restore::empty_shard(&ShardPlacement {
            shard: ShardId(self.shard),
            first_slot: Slot(self.first_slot),
            last_slot: Slot(self.last_slot),
            replicas: vec![node::restore::NODE],
        });
        let slots = content.slots.into_iter().map(|(slot, state)| (slot, Arc::new(state))).collect();
        if machine.restore(slots, &content.tables) {
            Ok(machine)
        } else {
            Err("its tables are invalid".to_owned())
        }
    }

    fn open(&self, dir: &Path) -> Result<File, String> {
        File::open(dir.join(self.name())).map_err(|error| error.to_string())
    }

    fn compare_checksum(&self, dir: &Path) -> Result<(), String> {
        let (found, _) = checksum(&dir.join(self.name())).map_err(|error| error.to_string())?;
        if found == self.checksum { Ok(()) } else { Err("it does not match its checksum".to_owned()) }
    }
}

/// The error without its advice, which is meant for a data directory.
fn described(error: SnapshotError) -> String {
    match error {
        SnapshotError::Missing { .. } => "it is missing".to_owned(),
        SnapshotError::Damage { offset, why, .. } => format!("it is damaged at byte {offset}: {why}"),
        SnapshotError::Invalid { offset, why, .. } => {
            format!("its checksums are valid, but it cannot be decoded at byte {offset}: {why}")
        }
        other => other.to_string(),
    }
}

/// Access to the files of one backup.
pub trait Files {
    /// Reads the manifest.
    ///
    /// # Errors
    /// The manifest is missing or invalid.
    fn manifest(&mut self) -> Result<Manifest, ServerError>;

    /// A local directory that contains the file until the next call.
    ///
    /// # Errors
    /// The file could not be fetched.
    fn dir_with(&mut self, file: &ShardFile) -> Result<PathBuf, ServerError>;

    /// The file's path or URL, for messages.
    fn place(&self, file: &ShardFile) -> String;
}

/// A backup in a local directory.
impl Files for PathBuf {
    fn manifest(&mut self) -> Result<Manifest, ServerError> {
        let path = self.join(MANIFEST);
        let bytes = std::fs::read(&path).map_err(|error| {
            let name = path.display();
            ServerError::new(format!(
                "cannot read {name}: {error}; specify a directory created by `quartet backup`"
            ))
        })?;
        Manifest::parse(&bytes, &path.display().to_string())
    }

    fn dir_with(&mut self, _: &ShardFile) -> Result<PathBuf, ServerError> {
        Ok(self.clone())
    }

    fn place(&self, file: &ShardFile) -> String {
        self.join(file.name()).display().to_string()
    }
}

impl Manifest {
    /// How far the times in its data are ahead of Unix time.
    pub fn lead(&self) -> proto::time::ClockLead {
        proto::time::ClockLead::ending_at(self.time_ahead_until_ms.unwrap_or(0))
    }

    /// Reads the manifest of a backup. `place` is where it was found.
    ///
    /// # Errors
    /// The manifest is damaged or has a newer format.
    pub fn parse(bytes: &[u8], place: &str) -> Result<Manifest, ServerError> {
        Manifest::parse_up_to(versions::FORMAT_WITH_PROTOCOL, bytes, place)
    }

    /// Parses the manifest of an archive's base.
    ///
    /// # Errors
    /// The manifest is damaged or has a newer format.
    pub fn parse_base(bytes: &[u8], place: &str) -> Result<Manifest, ServerError> {
        Manifest::parse_up_to(versions::FORMAT_OF_BASE, bytes, place)
    }

    fn parse_up_to(newest_format: u32, bytes: &[u8], place: &str) -> Result<Manifest, ServerError> {
        let rejected = |why: String| ServerError::new(format!("{place}: {why}"));
        let damaged = |error| rejected(format!("it is damaged: {error}"));
        let mut fields: Map<String, Value> = serde_json::from_slice(bytes).map_err(damaged)?;
        versions::check_format(&fields, newest_format).map_err(rejected)?;
        let manifest: Manifest = serde_json::from_slice(bytes).map_err(damaged)?;
        if fields.remove(CHECKSUM_FIELD).is_some_and(|written| written != content_checksum(fields.into())) {
            return Err(rejected(
                "it does not match its checksum, so it was edited or is damaged; use another backup"
                    .to_owned(),
            ));
        }
        if !(1..=MAX_REPLICAS).contains(&(manifest.replicas as usize)) {
            return Err(rejected(format!(
                "it is damaged: a shard cannot have {} replicas",
                manifest.replicas
            )));
        }
        let count = u32::try_from(manifest.shards.len()).unwrap_or(0).clamp(1, MAX_SHARDS);
        let map = ShardMap::even(&[NodeId(1)], 1, count);
        let is_of_map = manifest.shards.len() == map.shards.len()
            && manifest.shards.iter().zip(&map.shards).all(|(file, place)| {
                (file.shard, file.first_slot, file.last_slot)
                    == (place.shard.0, place.first_slot.0, place.last_slot.0)
            });
        if is_of_map {
            Ok(manifest)
        } else {
            Err(rejected("it does not list all shards of a cluster".to_owned()))
        }
    }

    /// Checks that a restore would accept this manifest.
    ///
    /// # Errors
    /// The error that the restore would return.
    pub fn check(&self) -> Result<(), ServerError> {
        let read = Manifest::parse_base(self.text().as_bytes(), MANIFEST)?;
        setting_changes(&read, &bootstrap_set(0, &read, &Options::default())).map(drop)
    }

    /// The text of the file, with its checksum.
    pub fn text(&self) -> String {
        #[derive(Serialize)]
        struct Checked<'a> {
            #[serde(flatten)]
            content: &'a Manifest,
            checksum: String,
        }
        serde_json::to_value(self)
            .map(content_checksum)
            .and_then(|checksum| serde_json::to_string_pretty(&Checked { content: self, checksum }))
            .expect("the manifest serializes to JSON")
    }
}

/// The checksum of a manifest's fields. It does not depend on their order or on white space.
fn content_checksum(mut content: Value) -> String {
    content.sort_all_objects();
    format!("{:032x}", xxhash_rust::xxh3::xxh3_128(content.to_string().as_bytes()))
}

/// The newest backup in a directory, or the directory itself if it is a backup. Renamed backups are
/// considered only if there are no others.
///
/// # Errors
/// The directory contains no backup.
pub fn newest(dir: &Path) -> Result<PathBuf, ServerError> {
    if dir.join(MANIFEST).is_file() {
        return Ok(dir.to_owned());
    }
    all(dir).pop().or_else(|| with_manifest(dir).pop()).ok_or_else(|| {
        ServerError::new(format!(
            "{} has no backup: specify a directory created by `quartet backup`, or the data directory of each stopped node",
            dir.display()
        ))
    })
}

/// Whether a backup may have this name: a time as `2026-12-20T02-23-55.911Z`.
pub fn is_name(name: &str) -> bool {
    const FORM: &str = "0000-00-00T00-00-00.000Z";
    let fits =
        |(letter, form): (char, char)| if form == '0' { letter.is_ascii_digit() } else { letter == form };
    name.len() == FORM.len() && name.chars().zip(FORM.chars()).all(fits)
}

/// All complete backups in a directory, oldest first. Subdirectories that are not named by a time
/// are skipped, because they were renamed or belong to another program.
pub fn all(dir: &Path) -> Vec<PathBuf> {
    let is_ours = |path: &PathBuf| path.file_name().and_then(|name| name.to_str()).is_some_and(is_name);
    with_manifest(dir).into_iter().filter(is_ours).collect()
}

fn with_manifest(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> =
        entries.map(|entry| entry.path()).filter(|path| path.join(MANIFEST).is_file()).collect();
    found.sort();
    found
}

/// XXH3 of a file, as manifests have it, and its length.
///
/// # Errors
/// The file cannot be read.
pub fn checksum(path: &Path) -> std::io::Result<(String, u64)> {
    let mut file = File::open(path)?;
    let mut hash = xxhash_rust::xxh3::Xxh3::new();
    let mut piece = vec![0; PIECE_BYTES];
    let mut bytes = 0;
    loop {
        match file.read(&mut piece)? {
            0 => return Ok((format!("{:032x}", hash.digest128()), bytes)),
            read => {
                hash.update(&piece[..read]);
                bytes += read as u64;
            }
        }
    }
}

/// Reads all of a backup. `each` is called before each file.
///
/// # Errors
/// A file is missing or damaged. The error names the first such file.
pub fn verify(from: &mut dyn Files, mut each: impl FnMut(&ShardFile)) -> Result<Manifest, ServerError> {
    let manifest = versions::supported_manifest(from)?;
    manifest.check()?;
    for file in &manifest.shards {
        each(file);
        read(from, file)?;
    }
    Ok(manifest)
}

/// Reads and checks one file.
fn read(from: &mut dyn Files, file: &ShardFile) -> Result<StateMachine, ServerError> {
    let dir = from.dir_with(file)?;
    let place = from.place(file);
    let rejected =
        |why: String| ServerError::new(format!("{place}: {why}; nothing was restored, use another backup"));
    file.compare_checksum(&dir).map_err(rejected)?;
    snapshot::read(&mut ReadOnly(&file.open(&dir).map_err(rejected)?), file.group(), LogIndex(file.index))
        .map_err(described)
        .and_then(|content| file.machine(content))
        .map_err(rejected)
}

/// A read-only `Disk` with one file, under any name.
struct ReadOnly<'a>(&'a File);

impl ReadOnly<'_> {
    fn rejected(&self) -> DiskError {
        let place = "a backup".to_owned();
        let message = "it is read-only".to_owned();
        DiskError { place, message, full: false, sync: false }
    }

    fn failed(file: &str) -> impl Fn(std::io::Error) -> DiskError + '_ {
        move |error| DiskError {
            place: file.to_owned(),
            message: error.to_string(),
            full: false,
            sync: false,
        }
    }
}

impl Disk for ReadOnly<'_> {
    fn list(&mut self) -> Result<Vec<String>, DiskError> {
        Err(self.rejected())
    }

    fn len_bytes(&mut self, file: &str) -> Result<Option<u64>, DiskError> {
        Ok(Some(self.0.metadata().map_err(ReadOnly::failed(file))?.len()))
    }

    fn read(&mut self, file: &str, offset: u64, len_bytes: u64) -> Result<Bytes, DiskError> {
        let mut bytes =
            vec![0; self.len_bytes(file)?.unwrap_or(0).saturating_sub(offset).min(len_bytes) as usize];
        self.0.read_exact_at(&mut bytes, offset).map_err(ReadOnly::failed(file))?;
        Ok(bytes.into())
    }

    fn create(&mut self, _: &str, _: u64) -> Result<(), DiskError> {
        Err(self.rejected())
    }

    fn write(&mut self, _: &str, _: u64, _: &[u8]) -> Result<(), DiskError> {
        Err(self.rejected())
    }

    fn sync(&mut self, _: &str) -> Result<(), DiskError> {
        Err(self.rejected())
    }

    fn rename(&mut self, _: &str, _: &str) -> Result<(), DiskError> {
        Err(self.rejected())
    }

    fn remove(&mut self, _: &str) -> Result<(), DiskError> {
        Err(self.rejected())
    }

    fn sync_dir(&mut self) -> Result<(), DiskError> {
        Err(self.rejected())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_backup_is_found_and_only_those_named_by_their_time_are_thinned_out() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let make = |name: &str| {
            std::fs::create_dir(dir.path().join(name)).expect("made");
            std::fs::write(dir.path().join(name).join(MANIFEST), "{}").expect("written");
        };
        assert!(newest(dir.path()).is_err());
        make("before-upgrade");
        assert_eq!(newest(dir.path()).expect("one"), dir.path().join("before-upgrade"));
        make("2026-12-20T02-23-55.911Z");
        let timed = dir.path().join("2026-12-20T02-23-55.911Z");
        assert_eq!((newest(dir.path()).expect("one"), all(dir.path())), (timed.clone(), vec![timed]));
    }
}
