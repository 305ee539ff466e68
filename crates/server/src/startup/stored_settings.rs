//! The settings that a data directory already has, and warnings about options that contradict them.
//!
//! The data directory wins. For example, three machines that were each started alone first, and
//! then with `--join`, are three clusters.

use crate::config::Config;
use crate::disk::DataDirDisk;
use metadata::bootstrap::{BootstrapSet, StoredBootstrap};
use metadata::{Address, MetadataState};
use proto::ids::ClusterId;
use proto::versions::Versions;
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

/// Logs a warning about options that have no effect. `has_served` is false at a node's first start.
pub(crate) fn log_ignored(config: &Config, metadata: &MetadataState, has_served: bool) {
    if let Some(message) = ignored(config, metadata, has_served) {
        tracing::warn!("{message}");
    }
    if config.holds_upgrade && metadata.protocol() > Versions::OURS.oldest {
        tracing::warn!(
            "--hold-upgrade has no effect: the cluster already uses peer protocol {}, so the previous release cannot open its data",
            metadata.protocol()
        );
    }
}

fn ignored(config: &Config, metadata: &MetadataState, has_served: bool) -> Option<String> {
    let nodes = metadata.members.len();
    let layout = Layout::of(metadata);
    let mut options = Vec::new();
    // In a larger cluster these two are the normal command line, whatever its size is by now.
    if nodes == 1 && has_served {
        let [own, ..] = config.advertised();
        let is_own =
            |address: &Address| *address == own || metadata.members.values().any(|me| me.peer == *address);
        if !config.join.iter().all(is_own) {
            options.push("--join".to_owned());
        }
        if let Some(expect) = config.bootstrap_expect.filter(|expect| *expect != 1) {
            options.push(format!("--bootstrap-expect {expect}"));
        }
    }
    if let Some(replicas) = config.replicas.filter(|replicas| *replicas != layout.replicas) {
        options.push(format!("--replicas {replicas}"));
    }
    if let Some(shards) = config.shards.filter(|shards| *shards != layout.shards) {
        options.push(format!("--shards {shards}"));
    }
    let last = options.pop()?;
    let has = if options.is_empty() { "has" } else { "have" };
    let options = if options.is_empty() { last } else { format!("{} and {last}", options.join(", ")) };
    Some(format!(
        "this data directory belongs to a cluster of {nodes} {} with {} shards and {} replicas of each; {options} {has} no effect. To bootstrap or join another cluster, start with an empty data directory",
        if nodes == 1 { "node" } else { "nodes" },
        layout.shards,
        layout.replicas,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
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
        assert_eq!(ignored(&config, &cluster(1), true), None);
        config.join = vec![Address::new("127.0.0.1", 7201)];
        assert_eq!(ignored(&config, &cluster(1), true), None, "it names this node alone");
        config.join.push(Address::new("127.0.0.1", 7202));
        config.bootstrap_expect = Some(3);
        config.shards = Some(32);
        config.replicas = None;
        let message = ignored(&config, &cluster(1), true).expect("three machines, each started alone before");
        assert!(message.contains("a cluster of 1 node with"), "{message}");
        assert!(message.contains("--join and --bootstrap-expect 3 have no effect"), "{message}");
        assert_eq!(ignored(&config, &cluster(3), true), None, "the same options as at bootstrap");
        assert_eq!(ignored(&config, &cluster(5), true), None, "the cluster has grown");
        assert_eq!(ignored(&config, &cluster(1), false), None, "a restored node that others will join");
        config.shards = Some(64);
        let message = ignored(&config, &cluster(3), true).expect("the number of shards is fixed");
        assert!(
            message.contains("of 3 nodes with 32 shards") && message.contains("--shards 64 has no effect")
        );
    }
}
