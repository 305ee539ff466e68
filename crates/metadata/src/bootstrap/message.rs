//! The bootstrap message and its wire format.
//!
//! ```text
//! byte  0        4      5          8           12        16
//!       | magic  | ver  | zero     | length    | crc32c  | payload …
//!       | "QTB1" | u8   | 3 bytes  | u32 le    | u32 le  |
//! ```
//!
//! The checksum covers the first 12 bytes and the payload, which is `postcard` of
//! [`BootstrapMessage`]. The magic distinguishes a bootstrap message from a peer frame on the same
//! port. One message type is enough: each node repeats its whole view, so loss, duplication and
//! reordering only cause delay.
//!
//! A message with a set has the version of the set's [`Pattern`]. Any other has version 1, or 3 if
//! its sender restores a backup. In version 3, the payload ends with the [`RestorePlan`].

use super::pattern::{Pattern, RESTORING_VERSION};
use super::restore_plan::RestorePlan;
use super::set::{BootstrapNode, BootstrapSet};
use crate::address::Address;
use crate::limits::MAX_BOOTSTRAP_MESSAGE_BYTES;
use bytes::Bytes;
use proto::ids::{ClusterId, LogIndex, NodeId};
use proto::limits::{MAX_BOOTSTRAP_ADDRESSES, MAX_NODES};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The newest bootstrap message version of this build.
pub const BOOTSTRAP_VERSION: u8 = RESTORING_VERSION;
/// Bytes before the payload.
pub const HEADER_BYTES: usize = 16;
const MAGIC: &[u8; 4] = b"QTB1";

/// A node's view of the bootstrap, sent to one address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapMessage {
    /// The sender.
    pub sender: BootstrapNode,
    /// Its `--bootstrap-expect`: the number of initial members, itself included.
    pub expect: u32,
    /// Its `--replicas`.
    pub replicas: u32,
    /// Its `--shards`.
    pub shards: u32,
    /// The plan for its `--restore-from`.
    #[serde(skip)]
    pub restore: Option<RestorePlan>,
    /// Its round number, which starts at a random value and increases every 200 ms.
    pub round: u64,
    /// The address to which this was sent.
    pub dialed: Address,
    /// Addresses other than its own at which the receiver recently reached the sender. They let the
    /// receiver recognize aliases.
    pub aliases: Vec<Address>,
    /// The nodes that it receives messages from: each one's id and newest received round.
    pub heard: Vec<(u128, u64)>,
    /// The peer addresses of those nodes. Its own `--join` list is left out, because a name such as
    /// `localhost` means a different node on each machine.
    pub knows: Vec<Address>,
    /// Its progress.
    pub stage: Stage,
}

/// The sender's progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It has confirmed nothing.
    Seeking {
        /// The ids of its preferred initial members, in address order. Empty while it reaches too
        /// few nodes.
        choice: Vec<u128>,
    },
    /// It has durably confirmed this set. Sent to members of the set.
    Confirmed {
        /// The set.
        set: BootstrapSet,
    },
    /// All members confirmed this set. Sent to members of the set.
    Bootstrapped {
        /// The set.
        set: BootstrapSet,
    },
    /// It belongs to a set to which the receiver does not belong. The set's key is left out.
    OtherCluster {
        /// The set's cluster.
        cluster: ClusterId,
        /// The set's members.
        members: Vec<BootstrapNode>,
        /// All of them confirmed it.
        bootstrapped: bool,
    },
    /// It requests to join an existing cluster (`joining`).
    Joining,
    /// The cluster admitted the receiver.
    Welcome {
        /// The cluster's bootstrap set.
        set: BootstrapSet,
        /// The receiver's id.
        node: NodeId,
        /// The metadata group's log index at which the metadata was read.
        index: LogIndex,
        /// The encoded cluster metadata.
        metadata: Bytes,
    },
    /// The cluster rejected the receiver's join request.
    Rejected {
        /// The reason, for the log.
        why: String,
    },
    /// It is a member that is searching for its peers. The handshake carried its address.
    Discovering,
}

/// Why a bootstrap message cannot be decoded. The receiver closes the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageError {
    /// The magic bytes are wrong.
    Magic,
    /// The version is not supported.
    Version(u8),
    /// Longer than `MAX_BOOTSTRAP_MESSAGE_BYTES`, or not as long as its header announces.
    Length,
    /// The checksum does not match.
    Checksum,
    /// The payload is malformed or invalid.
    Payload,
}

impl fmt::Display for MessageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MessageError::Magic => {
                f.write_str("not a bootstrap message; check that no client connects to the peer port")
            }
            MessageError::Version(version) => {
                write!(
                    f,
                    "unsupported bootstrap message version {version} (this build supports up to {BOOTSTRAP_VERSION}); run the same version on all initial members"
                )
            }
            MessageError::Length => f.write_str("bootstrap message has an invalid length"),
            MessageError::Checksum => f.write_str("bootstrap message failed its checksum"),
            MessageError::Payload => f.write_str("malformed bootstrap message"),
        }
    }
}

impl std::error::Error for MessageError {}

impl BootstrapMessage {
    /// A message between a joining node and a member. Only the stage is significant.
    pub fn about_joining(sender: BootstrapNode, dialed: Address, stage: Stage) -> BootstrapMessage {
        BootstrapMessage {
            sender,
            expect: 0,
            replicas: 0,
            shards: 0,
            restore: None,
            round: 0,
            dialed,
            aliases: Vec::new(),
            heard: Vec::new(),
            knows: Vec::new(),
            stage,
        }
    }

    /// Notifies a node that is still bootstrapping that the cluster of `set` exists. Any member may
    /// send this. It does not contain the set's key.
    pub fn cluster_exists(sender: BootstrapNode, dialed: Address, set: &BootstrapSet) -> BootstrapMessage {
        let stage =
            Stage::OtherCluster { cluster: set.cluster, members: set.members.clone(), bootstrapped: true };
        BootstrapMessage::about_joining(sender, dialed, stage)
    }

    /// Whether the available bytes match the start of a bootstrap message rather than a peer frame.
    pub fn is_one(buffer: &[u8]) -> bool {
        let known = buffer.len().min(MAGIC.len());
        buffer[..known] == MAGIC[..known]
    }

    /// The total length of the message at the start of the buffer, or `None` if its header is
    /// incomplete.
    pub fn total_bytes(buffer: &[u8]) -> Result<Option<usize>, MessageError> {
        if !BootstrapMessage::is_one(buffer) {
            return Err(MessageError::Magic);
        }
        if buffer.len() < HEADER_BYTES {
            return Ok(None);
        }
        if !(1..=BOOTSTRAP_VERSION).contains(&buffer[4]) {
            return Err(MessageError::Version(buffer[4]));
        }
        let length = u32::from_le_bytes(buffer[8..12].try_into().expect("four bytes")) as usize;
        if length > MAX_BOOTSTRAP_MESSAGE_BYTES - HEADER_BYTES {
            return Err(MessageError::Length);
        }
        Ok(Some(HEADER_BYTES + length))
    }

    /// The message's bytes, header included.
    pub fn encode(&self) -> Bytes {
        let mut out = vec![0; HEADER_BYTES];
        postcard::to_extend(self, &mut out).expect("writing to memory cannot fail");
        let pattern = match &self.stage {
            Stage::Confirmed { set } | Stage::Bootstrapped { set } | Stage::Welcome { set, .. } => {
                set.pattern.clone()
            }
            _ => self.restore.clone().map_or(Pattern::Ring, Pattern::Restored),
        };
        pattern.encode_rest(&mut out);
        let length = u32::try_from(out.len() - HEADER_BYTES).expect("a bootstrap message is small");
        out[..4].copy_from_slice(MAGIC);
        out[4] = pattern.version();
        out[8..12].copy_from_slice(&length.to_le_bytes());
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&out[..12]), &out[HEADER_BYTES..]);
        out[12..16].copy_from_slice(&checksum.to_le_bytes());
        out.into()
    }

    /// Decodes one complete message. Never panics.
    pub fn decode(bytes: &[u8]) -> Result<BootstrapMessage, MessageError> {
        if BootstrapMessage::total_bytes(bytes)? != Some(bytes.len()) {
            return Err(MessageError::Length);
        }
        let checksum = u32::from_le_bytes(bytes[12..16].try_into().expect("four bytes"));
        if crc32c::crc32c_append(crc32c::crc32c(&bytes[..12]), &bytes[HEADER_BYTES..]) != checksum {
            return Err(MessageError::Checksum);
        }
        let (mut message, rest) = postcard::take_from_bytes::<BootstrapMessage>(&bytes[HEADER_BYTES..])
            .map_err(|_| MessageError::Payload)?;
        let pattern = Pattern::decode(bytes[4], rest).ok_or(MessageError::Payload)?;
        message.restore = pattern.restore_plan().cloned();
        if let Stage::Confirmed { set } | Stage::Bootstrapped { set } | Stage::Welcome { set, .. } =
            &mut message.stage
        {
            set.pattern = pattern;
        }
        if message.is_valid() { Ok(message) } else { Err(MessageError::Payload) }
    }

    fn is_valid(&self) -> bool {
        let mut addresses = self.knows.iter().chain(&self.aliases).chain([&self.dialed]);
        let is_stage_valid = match &self.stage {
            Stage::Seeking { choice } => choice.len() <= MAX_NODES,
            Stage::Confirmed { set } | Stage::Bootstrapped { set } => {
                set.check().is_ok() && set.member(self.sender.id).is_some()
            }
            Stage::OtherCluster { members, .. } => {
                (1..=MAX_NODES).contains(&members.len())
                    && members.iter().all(|member| member.check().is_ok())
            }
            Stage::Joining | Stage::Rejected { .. } | Stage::Discovering => true,
            Stage::Welcome { set, node, .. } => set.check().is_ok() && node.0 > 0,
        };
        is_stage_valid
            && self.sender.check().is_ok()
            && self.heard.len() <= MAX_BOOTSTRAP_ADDRESSES
            && self.knows.len() <= MAX_BOOTSTRAP_ADDRESSES
            && self.aliases.len() <= MAX_BOOTSTRAP_ADDRESSES
            && addresses.all(|address| address.check().is_ok())
    }
}

impl Stage {
    /// Whether this stage belongs to the join protocol.
    pub fn is_about_joining(&self) -> bool {
        matches!(self, Stage::Joining | Stage::Welcome { .. } | Stage::Rejected { .. } | Stage::Discovering)
    }

    /// Whether the sender is still trying to bootstrap a cluster.
    pub fn is_bootstrapping(&self) -> bool {
        !self.is_about_joining() && !self.is_bootstrapped()
    }

    /// Whether the sender's cluster exists.
    pub(super) fn is_bootstrapped(&self) -> bool {
        matches!(self, Stage::Bootstrapped { .. } | Stage::OtherCluster { bootstrapped: true, .. })
    }
}
