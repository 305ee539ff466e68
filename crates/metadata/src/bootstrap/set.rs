//! The bootstrap set (a cluster's initial members and options) and its stored form.
//!
//! The cluster id identifies a set. A proposer generates a new id at each start and confirms at
//! most one set, so no two sets share an id.

use super::message::BOOTSTRAP_VERSION;
use super::pattern::Pattern;
use crate::address::Address;
use crate::limits::MAX_BOOTSTRAP_MESSAGE_BYTES;
use crate::state::DecodeError;
use bytes::Bytes;
use proto::ids::{ClusterId, NodeId};
use proto::limits::{MAX_NODES, MAX_REPLICAS, MAX_SHARDS};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A node that is bootstrapping or joining a cluster, identified by its data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapNode {
    /// A random id that is generated once and stored in the data directory.
    pub id: u128,
    /// The address for its peers.
    pub peer: Address,
    /// The address for Redis clients.
    pub resp: Address,
    /// The address for HTTP clients.
    pub http: Address,
}

/// The initial members of a cluster, and the values that they agreed on.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BootstrapSet {
    /// The cluster's permanent id.
    pub cluster: ClusterId,
    /// The key that signs session tokens. Secret: never printed, never sent to a node outside the
    /// set.
    pub token_key: [u8; 32],
    /// In the order of their peer addresses; the first proposed the set.
    pub members: Vec<BootstrapNode>,
    /// How many replicas each shard should have.
    pub replicas: u32,
    /// Number of shards.
    pub shards: u32,
    /// The first placement. It is encoded as the version and the end of the enclosing file or
    /// message.
    #[serde(skip)]
    pub pattern: Pattern,
}

/// A node's bootstrap file: the one set that it confirmed, and whether all members have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBootstrap {
    /// The set that this node confirmed.
    pub set: BootstrapSet,
    /// All of its members confirmed it: the cluster exists.
    pub bootstrapped: bool,
}

impl BootstrapNode {
    pub(crate) fn check(&self) -> Result<(), String> {
        for address in [&self.peer, &self.resp, &self.http] {
            address.check().map_err(|why| why.to_string())?;
        }
        Ok(())
    }
}

impl BootstrapSet {
    /// Checks that the members are sorted and unique, and that all values are within limits.
    pub fn check(&self) -> Result<(), String> {
        if self.members.is_empty() || self.members.len() > MAX_NODES {
            return Err(format!("{} members; expected 1 to {MAX_NODES}", self.members.len()));
        }
        for (at, member) in self.members.iter().enumerate() {
            member.check()?;
            let earlier = &self.members[..at];
            if earlier.last().is_some_and(|last| last.peer >= member.peer) {
                return Err(format!("{} is out of order", member.peer));
            }
            if earlier.iter().any(|other| other.id == member.id) {
                return Err(format!("{} has another member's id", member.peer));
            }
        }
        if !(1..=MAX_REPLICAS).contains(&(self.replicas as usize)) {
            return Err(format!("{} replicas; expected 1 to {MAX_REPLICAS}", self.replicas));
        }
        if !(1..=MAX_SHARDS).contains(&self.shards) {
            return Err(format!("{} shards; expected 1 to {MAX_SHARDS}", self.shards));
        }
        if self.pattern.restore_plan().is_some_and(|plan| !plan.fits(self.shards, self.members.len())) {
            return Err("the placement is for other shards or members".to_owned());
        }
        Ok(())
    }

    /// The node id of the initial member with this data directory id, if there is one.
    pub fn node_id_of(&self, id: u128) -> Option<NodeId> {
        self.members.iter().position(|member| member.id == id).map(|at| NodeId(at as u64 + 1))
    }

    /// The member with this id.
    pub fn member(&self, id: u128) -> Option<&BootstrapNode> {
        self.members.iter().find(|member| member.id == id)
    }
}

impl fmt::Debug for BootstrapSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BootstrapSet")
            .field("cluster", &self.cluster)
            .field("members", &self.members)
            .field("replicas", &self.replicas)
            .field("shards", &self.shards)
            .field("pattern", &self.pattern)
            .finish_non_exhaustive()
    }
}

impl StoredBootstrap {
    /// The bytes: version, CRC-32C (little endian), `postcard`. The driver writes them durably to
    /// a file of their own.
    pub fn encode(&self) -> Bytes {
        let mut out = vec![self.set.pattern.version(), 0, 0, 0, 0];
        postcard::to_extend(self, &mut out).expect("writing to memory cannot fail");
        self.set.pattern.encode_rest(&mut out);
        let checksum = checksum_of(out[0], &out[5..]);
        out[1..5].copy_from_slice(&checksum.to_le_bytes());
        out.into()
    }

    /// Decodes the bytes of [`StoredBootstrap::encode`]. Never panics.
    pub fn decode(bytes: &[u8]) -> Result<StoredBootstrap, DecodeError> {
        if bytes.len() > MAX_BOOTSTRAP_MESSAGE_BYTES {
            return Err(DecodeError::TooLong);
        }
        let version = match bytes.first() {
            None | Some(0) => return Err(DecodeError::Damaged),
            Some(&version @ ..=BOOTSTRAP_VERSION) => version,
            Some(&version) => return Err(DecodeError::Version(version)),
        };
        let (head, payload) = bytes.split_at_checked(5).ok_or(DecodeError::Damaged)?;
        let checksum = u32::from_le_bytes(head[1..5].try_into().expect("four bytes"));
        if checksum_of(version, payload) != checksum {
            return Err(DecodeError::Damaged);
        }
        let Ok((mut stored, rest)) = postcard::take_from_bytes::<StoredBootstrap>(payload) else {
            return Err(DecodeError::Damaged);
        };
        stored.set.pattern = Pattern::decode(version, rest).ok_or(DecodeError::Damaged)?;
        stored.set.check().map_err(DecodeError::Broken)?;
        Ok(stored)
    }
}

/// From version 2 on the checksum covers the version, so that damage cannot change the pattern.
fn checksum_of(version: u8, payload: &[u8]) -> u32 {
    let start = if version == 1 { 0 } else { crc32c::crc32c(&[version]) };
    crc32c::crc32c_append(start, payload)
}
