//! This node's part in cluster membership.
//!
//! * `local_metadata`: the local copy of the cluster metadata.
//! * `planner`, `protocol_version`: the changes of the metadata that this node proposes.
//! * `replica_changes`: adding, removing and rebuilding local replicas.
//! * `forced_recovery`: restarting a group after permanent quorum loss.
//! * `leaders`: where the groups should be led.
//! * `readiness`: when a node that has started counts as ready.
//! * `revocations`: changes of users that reach a node late.

pub(crate) mod forced_recovery;
pub(crate) mod health;
pub(crate) mod leaders;
pub(crate) mod local_metadata;
pub(crate) mod planner;
pub(crate) mod protocol_version;
pub(crate) mod readiness;
pub(crate) mod replica_changes;
pub(crate) mod revocations;
