//! The maps and sets of the core. Each is cheaper than a B-tree for its use.
//!
//! Invariant: the order of iteration depends only on the sequence of calls, which keeps the
//! simulator deterministic.

mod by_group;
mod by_id;
mod scope_map;
mod small_map;

pub use by_group::{GroupMap, GroupSet};
pub use by_id::IdMap;
pub use scope_map::{ScopeMap, ScopeRef};
pub use small_map::{Entry, SmallMap};
