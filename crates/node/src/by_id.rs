//! A map for ids that every request looks up several times.
//!
//! Its order follows from the calls alone, as the simulator needs it. The hash is not keyed, so it
//! is for numbers that nodes give out, and never for what clients choose.

/// Something for each of some ids.
pub(crate) type IdMap<K, V> = indexmap::IndexMap<K, V, rustc_hash::FxBuildHasher>;
