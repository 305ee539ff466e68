//! Moves data into and out of a running cluster: [`export`], [`import`] and [`migrate`]. `parts`
//! has the representation of keys that they share.
//!
//! Invariants:
//!
//! * This crate is a client. It reaches a cluster only through commands, and links no node.
//! * A large collection is transferred in parts, and `limits` bounds what waits to be written.
//! * Every command can be killed and run again. `import` writes a key whole or not at all.

pub mod export;
pub mod import;
mod limits;
pub mod migrate;
mod parts;

pub use parts::quoted;
