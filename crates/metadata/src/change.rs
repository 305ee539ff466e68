//! The changes in the metadata group's Raft log, and their outcomes.
//!
//! Every change is idempotent: the proposer retries until the metadata reflects it. Rejection is
//! deterministic, so every replica reaches the same outcome. `state` applies the changes.

use crate::bootstrap::BootstrapNode;
use crate::limits::{MAX_REGION_BYTES, MAX_SETTING_NAME_BYTES, MAX_SETTINGS, MAX_USERS_BYTES};
use crate::placement::{PlannedReplica, ReplicaSet};
use crate::state::{DecodeError, Member, decode, encode};
use crate::users::UserChange;
use bytes::Bytes;
use proto::ids::{GroupId, Incarnation, LogIndex, NodeId};
use proto::limits::{MAX_NODES, MAX_REPLICAS, MAX_SETTING_VALUE_BYTES, MAX_USERS, MAX_ZONE_BYTES};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The first byte of an encoded change.
const CHANGE_VERSION: u8 = 1;

/// One change to the cluster metadata. Applying it twice has the same effect as applying it once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// A node started: its newest incarnation and its addresses.
    MemberStarted {
        /// The node as it is now.
        member: Member,
    },
    /// A setting of the whole cluster; an empty value removes it.
    Setting {
        /// Its name.
        name: String,
        /// Its new value.
        value: String,
    },
    /// A new node requests to join. Repeated requests get the same node id.
    Admit {
        /// The new node's data directory id and addresses.
        newcomer: BootstrapNode,
    },
    /// Sets a node's zone: a machine, rack or building. An empty name removes it.
    Zone {
        /// The node.
        node: NodeId,
        /// The name of its zone.
        zone: String,
    },
    /// Starts a configuration change of a group.
    Move {
        /// The group.
        group: GroupId,
        /// The expected current configuration. The change is rejected if the group has another.
        from: ReplicaSet,
        /// The target voters.
        voters: Vec<PlannedReplica>,
        /// The target learners.
        learners: Vec<PlannedReplica>,
    },
    /// Cancels a pending configuration change.
    CancelMove {
        /// The group.
        group: GroupId,
        /// The target configuration to cancel.
        next: ReplicaSet,
    },
    /// A group's leader reports the configuration in effect.
    Configured {
        /// The group.
        group: GroupId,
        /// That leader's applied index.
        at: LogIndex,
        /// The configuration.
        replicas: ReplicaSet,
    },
    /// Starts or stops draining a node. A draining node gets no replicas and hands over its own.
    Drain {
        /// The node.
        node: NodeId,
        /// True to start, false to stop.
        drains: bool,
    },
    /// Removes a node permanently.
    Remove {
        /// The node.
        node: NodeId,
        /// Remove it even if it has replicas. Other nodes replace them.
        force: bool,
    },
    /// Forced recovery of a shard after permanent quorum loss: one new replica replaces all others.
    Recover {
        /// The shard's group.
        group: GroupId,
        /// The lost configuration. The change is rejected if the group has another.
        from: ReplicaSet,
        /// The node of the new replica.
        node: NodeId,
    },
    /// Forced recovery of the metadata group itself: its new log starts from this state.
    Restore {
        /// The encoded state.
        state: Bytes,
    },
    /// Creates, changes or deletes users.
    Users(UserChange),
    /// Changes several settings in one step.
    Settings(Vec<(String, String)>),
    /// Sets a node's region. An empty name removes it. Needs `Versions::REGIONS`.
    Region {
        /// The node.
        node: NodeId,
        /// The name of its region.
        region: String,
    },
}

/// The effect of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    /// The state changed.
    Applied,
    /// The state already reflected the change.
    Unchanged,
    /// The change was rejected and had no effect.
    Rejected(Rejection),
}

/// Why a change was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The cluster has no such node.
    UnknownNode(NodeId),
    /// The metadata has a newer incarnation of the node. The change is stale, or comes from an old
    /// copy of its data directory.
    OldIncarnation {
        /// The node.
        node: NodeId,
        /// The newest known incarnation.
        known: Incarnation,
    },
    /// One incarnation was seen at different addresses: the data directory was cloned.
    DuplicateNode(NodeId),
    /// An invalid address.
    BadAddress(NodeId),
    /// A setting's name or value is too long, its name is empty, or there are too many settings.
    SettingTooLarge,
    /// The cluster has `MAX_NODES` members.
    Full,
    /// The name of a zone is too long.
    ZoneTooLong,
    /// The name of a region is invalid.
    BadRegion,
    /// There is no such group.
    UnknownGroup(GroupId),
    /// The group's configuration is not the expected one, or another change is in progress.
    ConfigurationChanged(GroupId),
    /// The configuration is invalid.
    BadReplicaSet(GroupId),
    /// The node has replicas.
    HasReplicas(NodeId),
    /// The node is the only one.
    LastNode(NodeId),
    /// The encoded metadata cannot be decoded.
    Unreadable,
    /// The number of replicas is out of range.
    BadReplicas,
    /// The users are no longer at the revision that the change names.
    UsersChanged,
    /// The users would exceed their limits.
    TooManyUsers,
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rejection::UnknownNode(node) => write!(f, "the cluster has no node {node}"),
            Rejection::OldIncarnation { node, known } => {
                write!(
                    f,
                    "node {node} has already started with a newer incarnation ({known}); start it from its current data directory, not from an old copy"
                )
            }
            Rejection::DuplicateNode(node) => {
                write!(
                    f,
                    "node {node} is running at two addresses with a cloned data directory; stop one of the two processes"
                )
            }
            Rejection::BadAddress(node) => write!(f, "node {node} sent an invalid address"),
            Rejection::SettingTooLarge => write!(
                f,
                "setting exceeds the limits: names have 1 to {MAX_SETTING_NAME_BYTES} bytes, values at most {MAX_SETTING_VALUE_BYTES} bytes, and there are at most {MAX_SETTINGS} settings"
            ),
            Rejection::Full => {
                write!(f, "the cluster has reached its limit of {MAX_NODES} nodes; remove a node first")
            }
            Rejection::ZoneTooLong => write!(f, "the zone name exceeds {MAX_ZONE_BYTES} bytes"),
            Rejection::BadRegion => write!(
                f,
                "the name of a region begins with a letter, has at most {MAX_REGION_BYTES} lowercase letters, digits, dots, hyphens or underscores, and is not `auto`"
            ),
            Rejection::UnknownGroup(group) => write!(f, "there is no group {group}"),
            Rejection::ConfigurationChanged(group) => {
                write!(f, "the replicas of group {group} have changed or are changing; try again")
            }
            Rejection::BadReplicaSet(group) => write!(
                f,
                "invalid configuration for group {group}: it needs 1 to {MAX_REPLICAS} voters on different nodes, and cannot grow to 2"
            ),
            Rejection::HasReplicas(node) => {
                write!(
                    f,
                    "node {node} still has replicas; drain it first, or remove it by force if it is lost"
                )
            }
            Rejection::LastNode(node) => {
                write!(f, "node {node} is the only node that can hold the data; add a node first")
            }
            Rejection::Unreadable => f.write_str("cannot decode the cluster metadata"),
            Rejection::BadReplicas => write!(f, "replicas must be a number from 1 to {MAX_REPLICAS}"),
            Rejection::UsersChanged => f.write_str("the users have changed in the meantime"),
            Rejection::TooManyUsers => {
                write!(
                    f,
                    "a cluster has at most {MAX_USERS} users, with {MAX_USERS_BYTES} bytes of rules in total"
                )
            }
        }
    }
}

impl Change {
    /// The bytes that `LogEntry::Metadata` carries.
    pub fn encode(&self) -> Bytes {
        encode(CHANGE_VERSION, self)
    }

    /// Decodes a change. Never panics.
    pub fn decode(bytes: &[u8]) -> Result<Change, DecodeError> {
        decode(CHANGE_VERSION, bytes)
    }
}
