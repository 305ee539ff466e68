//! State that the core owns and shares with its components: the outbox, the peer table, the memory
//! limit, disk health, duplicate detection for forwarded writes, changed keys, and status types.
//!
//! Components import these types from here and never import from `core`.

pub(crate) mod changed_keys;
pub mod disk_health;
pub mod memory;
pub mod outbox;
pub mod peers;
pub mod seen_forwards;
pub mod status;
