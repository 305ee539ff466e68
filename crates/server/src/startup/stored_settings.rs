//! The settings that a data directory already has, and warnings about options that contradict them.
//!
//! The stored layout wins, so that an old flag never stops a restart. `preflight` checks `--join`.

use crate::config::Config;
use crate::disk::DataDirDisk;
use metadata::MetadataState;
use metadata::bootstrap::{BootstrapSet, StoredBootstrap};
use proto::ids::ClusterId;
use proto::peer::versions::Versions;
use std::path::Path;
use storage::{identity, metadata_copy};

/// How a cluster divides and replicates its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The id of the cluster.
    pub cluster: ClusterId,
    /// The number of shards.
    pub shards: u32,
    /// The wanted number of replicas of each shard.
    pub replicas: u32,
}

impl Layout {
    fn of(metadata: &MetadataState) -> Layout {
        let shards = u32::try_from(metadata.map.shards.len()).unwrap_or(u32::MAX);
        Layout { cluster: metadata.cluster, shards, replicas: metadata.map.replication_factor }
    }
}

/// The layout of the cluster that a data directory belongs to. `None` if it has no readable
/// identity.
pub fn stored_layout(data: &Path) -> Option<Layout> {
    let mut disk = DataDirDisk::new(data);
    let stored = StoredBootstrap::decode(&identity::load(&mut disk).ok()??.bootstrap_record).ok()?;
    Some(Layout::of(&stored_metadata(&mut disk, &stored.set)))
}

/// The cluster metadata as this node last stored it.
pub(crate) fn stored_metadata(disk: &mut DataDirDisk, set: &BootstrapSet) -> MetadataState {
    let copy = metadata_copy::load(disk).ok().flatten();
    copy.and_then(|(_, bytes)| MetadataState::decode(&bytes).ok())
        .unwrap_or_else(|| MetadataState::genesis(set))
}

/// Logs a warning about options that have no effect.
pub(crate) fn log_ignored(config: &Config, metadata: &MetadataState) {
    if let Some(message) = ignored(config, metadata) {
        tracing::warn!("{message}");
    }
    if config.holds_upgrade && metadata.protocol() > Versions::OURS.oldest {
        tracing::warn!(
            "--hold-upgrade has no effect: the cluster already uses peer protocol {}, so the previous release cannot open its data",
            metadata.protocol()
        );
    }
}

fn ignored(config: &Config, metadata: &MetadataState) -> Option<String> {
    let layout = Layout::of(metadata);
    let mut options = Vec::new();
    if let Some(replicas) = config.replicas.filter(|replicas| *replicas != layout.replicas) {
        options.push(format!("--replicas {replicas}"));
    }
    if let Some(shards) = config.shards.filter(|shards| *shards != layout.shards) {
        options.push(format!("--shards {shards}"));
    }
    if options.is_empty() {
        return None;
    }
    Some(format!(
        "ignoring {}: this data directory belongs to a cluster with {} shards and {} replicas of each. `quartet settings` changes the replicas, and a restore the shards",
        options.join(" and "),
        layout.shards,
        layout.replicas,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::Address;
    use metadata::bootstrap::{BootstrapNode, Pattern};
    use proto::ids::ClusterId;

    fn cluster(nodes: u16) -> MetadataState {
        let at = |port| Address::new("127.0.0.1", port);
        let members = (0..nodes).map(|i| BootstrapNode {
            id: i.into(),
            peer: at(7201 + i),
            resp: at(7001 + i),
            http: at(7101 + i),
        });
        MetadataState::genesis(&BootstrapSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            replicas: 3,
            shards: 32,
            members: members.collect(),
            pattern: Pattern::Ring,
        })
    }

    #[test]
    fn options_that_contradict_the_data_dir_are_reported() {
        let mut config = Config::new("data".into());
        config.shards = Some(32);
        assert_eq!(ignored(&config, &cluster(3)), None, "the same options as at bootstrap");
        config.shards = Some(64);
        config.replicas = Some(5);
        let message = ignored(&config, &cluster(3)).expect("the layout is stored");
        assert!(message.starts_with("ignoring --replicas 5 and --shards 64: "), "{message}");
        assert!(message.contains("with 32 shards and 3 replicas"), "{message}");
    }
}
