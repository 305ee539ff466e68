//! This node's part in cluster membership.
//!
//! * `local_metadata`: the local copy of the cluster metadata.
//! * `membership`: adding and removing replicas to match the shard map.
//! * `protocol_version`: raising the cluster's peer protocol version.
//! * `replicas`: rebuilding replicas that have lost or diverged state.
//! * `rebuilding_voters`: the voters that run but cannot vote.
//! * `forced_recovery`: restarting a group after permanent quorum loss.
//! * `self_removal`, `takeover`: removal of a drained node, and readiness of a replacement node.
//! * `catch_up`: readiness after a start.
//! * `revocations`: changes of users that reach a node late.
//! * `slow_nodes`: reports of slow peers, which leaders then avoid.
//! * `usage`: reports of memory, disk space and shard sizes.

pub(super) mod catch_up;
pub(super) mod forced_recovery;
pub(super) mod local_metadata;
pub(super) mod membership;
pub(super) mod protocol_version;
pub(super) mod rebuilding_voters;
mod replicas;
pub(super) mod revocations;
mod self_removal;
mod slow_nodes;
pub(super) mod takeover;
mod usage;
