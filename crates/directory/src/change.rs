//! The changes that the directory's log carries, and what becomes of each.
//!
//! Every change is idempotent: whoever wants one proposes it until the directory shows it. A
//! refusal is an outcome that every replica reaches alike. Not here: the state that they change
//! (`state`).

use crate::founding::Founder;
use crate::placement::{Seat, Seats};
use crate::state::{DecodeError, Member, decode, encode};
use bytes::Bytes;
use proto::ids::{GroupId, Incarnation, LogIndex, NodeId};
use proto::limits::{
    MAX_NODES, MAX_REPLICAS, MAX_SETTING_NAME_BYTES, MAX_SETTING_VALUE_BYTES, MAX_SETTINGS, MAX_ZONE_BYTES,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The first byte of an encoded change.
const CHANGE_VERSION: u8 = 1;

/// One change of the directory, as its log carries it. Idempotent: proposing it twice does no harm.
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
    /// A new node asks to join. It gets an id, the same one however often it asks.
    Admit {
        /// The newcomer, by the id of its data folder, with its addresses.
        newcomer: Founder,
    },
    /// The zone in which a node stands: a machine, a rack, a building. Empty for none.
    Zone {
        /// The node.
        node: NodeId,
        /// The name of its zone.
        zone: String,
    },
    /// A group is to get another configuration.
    Move {
        /// The group.
        group: GroupId,
        /// The configuration from which this starts. If the group has another one, nothing changes.
        from: Seats,
        /// The voters that it is to have.
        voters: Vec<Seat>,
        /// The learners that it is to have.
        learners: Vec<Seat>,
    },
    /// A wish for a configuration is given up.
    GiveUp {
        /// The group.
        group: GroupId,
        /// The configuration that was wanted.
        next: Seats,
    },
    /// The leader of a group reports the configuration that is in force.
    Configured {
        /// The group.
        group: GroupId,
        /// Up to where that leader has applied the group's log.
        at: LogIndex,
        /// The configuration.
        seats: Seats,
    },
    /// A node is to get no replicas, and to hand over those that it has. Or no longer.
    Drain {
        /// The node.
        node: NodeId,
        /// Whether it is to be drained.
        drains: bool,
    },
    /// A node leaves the cluster for good.
    Remove {
        /// The node.
        node: NodeId,
        /// Whether it leaves although it has replicas. The others replace them.
        force: bool,
    },
    /// A majority of a shard's replicas is lost for good. One new replica takes their place.
    Recover {
        /// The shard's group.
        group: GroupId,
        /// The configuration that is lost. If the group has another one, nothing changes.
        from: Seats,
        /// The node of the new replica.
        node: NodeId,
    },
    /// The directory's own majority was lost. Its new log goes on with this state.
    Restore {
        /// The encoded state.
        state: Bytes,
    },
}

/// The effect of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeOutcome {
    /// The state is now different.
    Applied,
    /// The state was already so.
    Unchanged,
    /// Nothing changed, for this reason.
    Refused(Refusal),
}

/// Why a change was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The cluster has no such node.
    UnknownNode(NodeId),
    /// The directory has a newer start of that node on record. This one is left over, or comes from
    /// an old copy of its data folder.
    OldIncarnation {
        /// The node.
        node: NodeId,
        /// The newest start on record.
        known: Incarnation,
    },
    /// The same start of that node was seen at other addresses: its data folder runs twice.
    TwoPlaces(NodeId),
    /// An address that cannot be one.
    BadAddress(NodeId),
    /// A setting's name or value is too long, its name is empty, or there are too many settings.
    SettingTooLarge,
    /// The cluster has as many nodes as it can.
    Full,
    /// The name of a zone is too long.
    ZoneTooLong,
    /// There is no such group.
    UnknownGroup(GroupId),
    /// The group has another configuration than the one from which the change starts, or another
    /// change is under way.
    Overtaken(GroupId),
    /// No group may have this configuration.
    BadSeats(GroupId),
    /// The node has replicas.
    HasReplicas(NodeId),
    /// The node is the only one.
    LastNode(NodeId),
    /// A state of the directory that cannot be read.
    Unreadable,
    /// The number of replicas is out of range.
    BadReplicas,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::UnknownNode(node) => write!(f, "the cluster has no node {node}"),
            Refusal::OldIncarnation { node, known } => {
                write!(
                    f,
                    "node {node} has already been seen in a newer start ({known}); is this an old copy of its data folder?"
                )
            }
            Refusal::TwoPlaces(node) => {
                write!(
                    f,
                    "node {node} runs at two addresses in the same start; stop one of the two, its data folder is a copy"
                )
            }
            Refusal::BadAddress(node) => write!(f, "node {node} gave an address that cannot be one"),
            Refusal::SettingTooLarge => write!(
                f,
                "a setting has a name of 1 to {MAX_SETTING_NAME_BYTES} bytes and a value of at most {MAX_SETTING_VALUE_BYTES}; {MAX_SETTINGS} settings are kept"
            ),
            Refusal::Full => {
                write!(
                    f,
                    "the cluster has {MAX_NODES} nodes, and takes no more; remove one that is not needed"
                )
            }
            Refusal::ZoneTooLong => write!(f, "the name of a zone has at most {MAX_ZONE_BYTES} bytes"),
            Refusal::UnknownGroup(group) => write!(f, "there is no group {group}"),
            Refusal::Overtaken(group) => {
                write!(f, "the replicas of group {group} have changed meanwhile, or are changing")
            }
            Refusal::BadSeats(group) => write!(
                f,
                "group {group} can have 1 to {MAX_REPLICAS} voting replicas and cannot grow to 2, each on a node of its own"
            ),
            Refusal::HasReplicas(node) => {
                write!(
                    f,
                    "node {node} still has replicas; drain it first, or remove it by force if it is lost"
                )
            }
            Refusal::LastNode(node) => write!(f, "node {node} is the only one that can hold the data"),
            Refusal::Unreadable => f.write_str("this state of the directory cannot be read"),
            Refusal::BadReplicas => write!(f, "replicas must be a number from 1 to {MAX_REPLICAS}"),
        }
    }
}

impl Change {
    /// The bytes that `LogEntry::Directory` carries.
    pub fn encode(&self) -> Bytes {
        encode(CHANGE_VERSION, self)
    }

    /// The change from its bytes. Never panics, whatever the bytes.
    pub fn decode(bytes: &[u8]) -> Result<Change, DecodeError> {
        decode(CHANGE_VERSION, bytes)
    }
}
