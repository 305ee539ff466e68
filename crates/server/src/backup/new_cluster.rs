//! Creates the data directory of a new one-node cluster from the shards and settings of an old one.

use super::{Files, Manifest, Selection, ShardFile, read, versions};
use crate::disk::DataDirDisk;
use crate::disk::restore_target::Target;
use crate::error::ServerError;
use crate::startup::bootstrap;
use metadata::archive::Expectation;
use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern};
use metadata::map::ShardPlacement;
use metadata::state::PROTOCOL_SETTING;
use metadata::users::UserChange;
use metadata::{Address, Change, ChangeOutcome, MetadataState};
use node::restore::{self, RestoreError};
use proto::ids::ClusterId;
use proto::peer::sequencer::HOME;
use proto::peer::versions::Versions;
use shard::StateMachine;
use std::collections::BTreeMap;
use std::path::Path;
use storage::log::SegmentSizes;

/// How a restored cluster differs from the one in the backup.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Another number of shards, from 1 to `MAX_SHARDS`.
    pub shards: Option<u32>,
    /// Another number of replicas for each shard, from 1 to `MAX_REPLICAS`.
    pub replicas: Option<u32>,
    /// The keys that it has.
    pub selection: Selection,
}

/// What a restore has written.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The manifest, with the settings and the replica count of the new cluster.
    pub manifest: Manifest,
    /// The number of keys.
    pub keys: u64,
    /// Those of them that have expired since, and so disappear when the node starts.
    pub expired_keys: u64,
    /// The keys that the selection has left out.
    pub left_out_keys: u64,
    /// What the restored data counts toward the memory limit.
    pub data_bytes: u64,
}

/// Returns the state of a shard of the old cluster.
pub(super) type LoadShard<'a> = dyn FnMut(&ShardFile) -> Result<StateMachine, ServerError> + 'a;

/// Fills the data directory of a new one-node cluster from a backup. `each` is called before each
/// shard.
///
/// # Errors
/// The directory is not empty, the backup is damaged, or the disk failed. Nothing is left in the
/// directory then.
pub fn restore(
    from: &mut dyn Files,
    data: &Path,
    options: &Options,
    each: impl FnMut(u32),
) -> Result<Restored, ServerError> {
    let manifest = versions::supported_manifest(from)?;
    create(manifest, &mut |file| read(from, file), data, options, each)
}

/// Restores a backup as `restore` does, from any source of the manifest's shards.
pub(super) fn create(
    mut manifest: Manifest,
    load: &mut LoadShard<'_>,
    data: &Path,
    options: &Options,
    mut each: impl FnMut(u32),
) -> Result<Restored, ServerError> {
    let target = Target::begin(data)?;
    let mut disk = DataDirDisk::new(data);
    let set = bootstrap_set(bootstrap::data_dir_id(&mut disk)?, &manifest, options);
    let now_ms = crate::os::clock::wall_us() / 1_000;
    if let Some(value) = manifest.settings.get_mut(metadata::settings::ARCHIVE) {
        *value = Expectation::Restored { at_s: now_ms / 1_000 }.value();
    }
    let (changes, metadata) = setting_changes(&manifest, &set)?;
    let mut left_out_keys = BTreeMap::new();
    let load = &mut |file: &ShardFile| {
        let mut machine = load(file)?;
        if !options.selection.is_everything() {
            let count = machine.retain_keys(|slot, key| options.selection.keeps(slot, key));
            left_out_keys.insert(file.shard, count as u64);
        }
        Ok(machine)
    };
    let mut old = OldShards::new(load, &manifest.shards, &metadata);
    let mut keys = 0;
    let mut expired_keys = 0;
    let mut data_bytes = 0;
    let state_of = |place: &ShardPlacement| {
        each(place.shard.0);
        let machine = old.slots(place)?;
        for (_, item) in machine.as_shard().into_iter().flat_map(|shard| shard.state().iter()) {
            expired_keys += u64::from(item.expires_at_ms().is_some_and(|at_ms| at_ms <= now_ms));
        }
        keys += machine.freeze_for_backup().keys();
        data_bytes += machine.allocated_bytes();
        Ok(machine)
    };
    let restored = restore::restore(&mut disk, set, &changes, SegmentSizes::default(), state_of);
    drop(disk);
    restored.map_err(|error| match error {
        RestoreError::DataDir(why) => {
            ServerError::new(format!("cannot restore into {}: {why}", data.display()))
        }
        RestoreError::State(error) => error,
    })?;
    target.finish()?;
    manifest.replicas = metadata.map.replication_factor;
    manifest.settings = metadata.settings;
    Ok(Restored { manifest, keys, expired_keys, left_out_keys: left_out_keys.values().sum(), data_bytes })
}

/// The changes that give a new cluster the backup's settings and users, and the resulting metadata.
/// The new cluster has regions of its own, and is not the target of a migration.
pub(super) fn setting_changes(
    manifest: &Manifest,
    set: &BootstrapSet,
) -> Result<(Vec<Change>, MetadataState), ServerError> {
    let mut changes = Vec::new();
    let mut metadata = MetadataState::genesis(set);
    let is_restored = |name: &str| {
        ![PROTOCOL_SETTING, metadata::settings::VOTER_REGIONS, proto::log::migration::SETTING].contains(&name)
    };
    for (name, value) in manifest.settings.iter().filter(|(name, _)| is_restored(name)) {
        let change = Change::Setting { name: name.clone(), value: value.clone() };
        if let ChangeOutcome::Rejected(why) = metadata.apply(&change) {
            return Err(ServerError::new(format!("the backup's setting `{name}` is invalid: {why}")));
        }
        changes.push(change);
    }
    if !manifest.users.is_empty() {
        let users = manifest.users.iter().map(|(name, rules)| (name.clone(), Some(rules.clone()))).collect();
        let change = Change::Users(UserChange { revision: 0, id: 0, users });
        if let ChangeOutcome::Rejected(why) = metadata.apply(&change) {
            return Err(ServerError::new(format!("the backup's users are invalid: {why}")));
        }
        changes.push(change);
    }
    changes.extend(versions::protocol_change(manifest));
    Ok((changes, metadata))
}

/// The shards of the backup. Both maps are in the order of the slots, so each is read once, unless
/// request IDs must move.
pub(super) struct OldShards<'a, 'b> {
    load: &'a mut LoadShard<'b>,
    files: &'a [ShardFile],
    /// The shard that was read last, and its index in the list.
    read: Option<(usize, StateMachine)>,
    /// Whether the retry of a write with several slots may look for its ID in another table. That
    /// is so if the map chooses the table, and changes. The home shard then gets all IDs, and all
    /// shards get those of the home shard.
    moves_ids: bool,
    /// The old home shard without its keys.
    home_ids: Option<StateMachine>,
}

impl<'a, 'b> OldShards<'a, 'b> {
    /// `new` is the metadata of the restored cluster.
    pub(super) fn new(
        load: &'a mut LoadShard<'b>,
        files: &'a [ShardFile],
        new: &MetadataState,
    ) -> OldShards<'a, 'b> {
        let moves_ids =
            new.initial_protocol() < Versions::HOME_REQUEST_IDS && new.map.shards.len() != files.len();
        OldShards { load, files, read: None, moves_ids, home_ids: None }
    }

    /// The state with which a shard of the new cluster begins.
    pub(super) fn slots(&mut self, place: &ShardPlacement) -> Result<StateMachine, ServerError> {
        let mut new = restore::empty_shard(place);
        let gets_all_ids = self.moves_ids && place.shard.group() == HOME;
        let overlaps =
            |file: &ShardFile| file.first_slot <= place.last_slot.0 && file.last_slot >= place.first_slot.0;
        if self.moves_ids && !overlaps(&self.files[0]) {
            new.take_over(self.home_ids()?);
        }
        for (at, file) in self.files.iter().enumerate().filter(|(_, file)| gets_all_ids || overlaps(file)) {
            if self.read.as_ref().is_none_or(|(last, _)| *last != at) {
                self.read = None; // only one is in memory at a time
                self.read = Some((at, (self.load)(file)?));
            }
            new.take_over(&self.read.as_ref().expect("just read").1);
        }
        Ok(new)
    }

    fn home_ids(&mut self) -> Result<&StateMachine, ServerError> {
        if self.home_ids.is_none() {
            self.read = None;
            let mut home = (self.load)(&self.files[0])?;
            home.retain_keys(|_, _| false);
            self.home_ids = Some(home);
        }
        Ok(self.home_ids.as_ref().expect("just read"))
    }
}

/// The bootstrap set of the new one-node cluster.
pub(super) fn bootstrap_set(id: u128, manifest: &Manifest, options: &Options) -> BootstrapSet {
    // Placeholder addresses, which the first start replaces. No process listens on these ports.
    let at = |port| Address::new("127.0.0.1", port);
    let count = u32::try_from(manifest.shards.len()).expect("as many as a map has");
    BootstrapSet {
        cluster: ClusterId(crate::os::random::bytes()),
        token_key: crate::os::random::bytes(),
        members: vec![BootstrapNode { id, peer: at(1), resp: at(2), http: at(3) }],
        replicas: options.replicas.unwrap_or(manifest.replicas),
        shards: options.shards.unwrap_or(count),
        pattern: Pattern::Ring,
    }
}
