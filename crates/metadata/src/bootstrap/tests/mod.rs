//! Bootstrap tests.
//!
//! `world` is the simulated network. `randomized` has seeded runs in it, `cases` has specific
//! scenarios, `join_check` starts nodes that have data already, `single_node` drives one state
//! machine directly, and `bytes` feeds corrupt input to the decoders.

mod bytes;
mod cases;
mod join_check;
mod randomized;
mod single_node;
mod world;
