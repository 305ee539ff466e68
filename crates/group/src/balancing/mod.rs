//! Chooses the nodes that should lead, and transfers leadership to them.

pub(crate) mod leader_regions;
pub(crate) mod leadership;
pub(crate) mod transfer_backoff;

pub use leader_regions::LeaderRegions;
pub use leadership::Leadership;
