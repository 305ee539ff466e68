//! Restores the replicas of one initial member of a new cluster, for `start --restore-from`.
//!
//! All members read the same backup, and each writes only its own replicas. So no node ever holds
//! more than its share of the data.
//!
//! Invariant: the replicas of a group are identical on all members, so nothing here may depend on
//! the node or its clock.

use super::new_cluster::{LoadShard, OldShards, bootstrap_set, setting_changes};
use super::{Files, Manifest, Options, read, versions};
use crate::error::ServerError;
use metadata::archive::Expectation;
use metadata::bootstrap::{BootstrapSet, RestorePlan};
use metadata::map::{ShardMap, ShardPlacement};
use metadata::state::PROTOCOL_SETTING;
use metadata::{Change, MetadataState};
use node::restore::{self, RestoreError};
use proto::hlc::Timestamp;
use proto::ids::NodeId;
use proto::peer::versions::Versions;
use storage::disk::Disk;
use storage::log::SegmentSizes;
use storage::metadata_copy;

/// A backup, or an archive as of one time.
pub struct RestoreSource {
    manifest: Manifest,
    load: Box<LoadShard<'static>>,
}

impl RestoreSource {
    /// The source for a backup.
    ///
    /// # Errors
    /// Its manifest is damaged, or this build cannot read it.
    pub fn of_backup(mut files: impl Files + 'static) -> Result<RestoreSource, ServerError> {
        let manifest = versions::supported_manifest(&mut files)?;
        Ok(RestoreSource::new(manifest, Box::new(move |file| read(&mut files, file))))
    }

    pub(super) fn new(mut manifest: Manifest, load: Box<LoadShard<'static>>) -> RestoreSource {
        if let Some(value) = manifest.settings.get_mut(metadata::settings::ARCHIVE) {
            *value = Expectation::Restored { at_s: Timestamp(manifest.at).wall_ms() / 1_000 }.value();
        }
        RestoreSource { manifest, load }
    }

    /// The description of its state.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    pub(crate) fn checksum(&self) -> u128 {
        xxhash_rust::xxh3::xxh3_128(self.manifest.text().as_bytes())
    }

    /// The plan for a cluster with these numbers. It assumes that a file's data is spread evenly
    /// over its slots.
    pub(crate) fn plan(&self, nodes: usize, replicas: u32, shards: u32) -> RestorePlan {
        let bytes_of = |place: &ShardPlacement| {
            let mut bytes: u64 = 0;
            for file in &self.manifest.shards {
                let end = file.last_slot.min(place.last_slot.0) + 1;
                let shared_slots = end.saturating_sub(file.first_slot.max(place.first_slot.0));
                let slot_bytes = file.bytes.div_ceil(u64::from(file.last_slot - file.first_slot) + 1);
                bytes = bytes.saturating_add(slot_bytes.saturating_mul(u64::from(shared_slots)));
            }
            bytes
        };
        let shard_bytes: Vec<u64> =
            ShardMap::even(&[NodeId(1)], 1, shards).shards.iter().map(bytes_of).collect();
        RestorePlan::new(self.checksum(), &shard_bytes, nodes, replicas as usize)
    }

    /// The settings and users with which any cluster from it begins.
    pub(crate) fn settings_and_users(&self) -> Result<MetadataState, ServerError> {
        self.first_changes(&bootstrap_set(0, &self.manifest, &Options::default())).map(|(_, state)| state)
    }

    /// The first changes of the metadata, and their result. Earlier releases cannot read the set,
    /// so the cluster begins at a version that excludes them.
    fn first_changes(&self, set: &BootstrapSet) -> Result<(Vec<Change>, MetadataState), ServerError> {
        let (mut changes, _) = setting_changes(&self.manifest, set)?;
        let value = Versions::RESTORING_MEMBERS.to_string();
        changes.push(Change::Setting { name: PROTOCOL_SETTING.to_owned(), value });
        let mut state = MetadataState::genesis(set);
        for change in &changes {
            state.apply(change);
        }
        Ok((changes, state))
    }

    /// Writes the replicas of this member, and its copy of the metadata.
    pub(crate) fn write(
        mut self,
        disk: &mut dyn Disk,
        set: &BootstrapSet,
        node: NodeId,
    ) -> Result<(), ServerError> {
        let failed = |why: String| ServerError::new(format!("cannot restore into the data directory: {why}"));
        let (changes, state) = self.first_changes(set)?;
        let mut old = OldShards::new(&mut *self.load, &self.manifest.shards, &state);
        let state_of = |place: &ShardPlacement| {
            tracing::info!("restoring shard {}", place.shard);
            old.slots(place)
        };
        let index = restore::write_replicas(disk, set, node, &changes, SegmentSizes::default(), state_of)
            .map_err(|error| match error {
                RestoreError::DataDir(why) => failed(why),
                RestoreError::State(error) => error,
            })?;
        // A member without a replica of the metadata group must know the users too.
        storage::disk::run(disk, &metadata_copy::store_ops(index, &state.encode()))
            .map(drop)
            .map_err(|error| failed(error.to_string()))
    }
}
