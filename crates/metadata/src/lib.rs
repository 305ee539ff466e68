//! Cluster metadata: the members, the replicas of each shard, and their preferred leaders.
//!
//! The metadata group (group 0) is a small replicated state machine with the members, the shard
//! map, the settings and the users. It is not on any request's path, because every node caches its
//! state. This crate has that state and its changes, the routing table derived from it, the
//! planners for leadership and replicas, and cluster bootstrap.
//!
//! Invariant: everything here is pure and deterministic; the caller provides time, randomness and
//! durability. Consensus belongs to `node`, links and files to `server`.

pub mod address;
pub mod archive;
pub mod bootstrap;
pub mod capacity;
pub mod change;
pub mod geography;
mod legacy;
pub mod limits;
pub mod map;
mod membership;
pub mod moves;
pub mod placement;
pub mod planner;
mod recovery;
pub mod regions;
pub mod routing;
pub mod settings;
pub mod state;
pub mod users;
mod zones;

pub use address::Address;
pub use map::{ShardMap, ShardPlacement};
pub use placement::{Placement, PlannedReplica, ReplicaSet};
pub use routing::Routing;
pub use state::{Change, ChangeOutcome, Member, MetadataState};
