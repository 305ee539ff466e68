//! A map for IDs that every request looks up several times.
//!
//! Its iteration order depends only on the sequence of calls, which keeps the simulator
//! deterministic. The hash is not keyed, so use it only for IDs that nodes assign, never for values
//! that clients choose.

/// A map with a fast, unkeyed hash and deterministic order.
pub type IdMap<K, V> = indexmap::IndexMap<K, V, rustc_hash::FxBuildHasher>;
