//! The members of the cluster, the nodes of each shard, and the nodes that should lead them.
//!
//! The directory is a small replicated state machine of its own (group 0): members, shard map,
//! settings. It is on no request's path; every node keeps a copy. This crate has its state and
//! changes, the routing table that is made from it, and the planner that spreads leadership. It
//! also has the founding round, by which N nodes that have only some addresses become one cluster.
//!
//! Invariant: everything here is pure and deterministic; time, randomness and durability are handed
//! in. It replicates nothing: consensus belongs to `node`, links and files to `server`.

pub mod address;
pub mod capacity;
pub mod change;
pub mod founding;
pub mod map;
mod membership;
pub mod moves;
pub mod placement;
pub mod planner;
mod recovery;
pub mod routing;
pub mod settings;
pub mod state;
mod zones;

pub use address::Address;
pub use map::{ShardMap, ShardPlacement};
pub use placement::{Placement, Seat, Seats};
pub use routing::Routing;
pub use state::{Change, ChangeOutcome, DirectoryState, Member};
