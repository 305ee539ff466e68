//! Bootstrap tests.
//!
//! `world` is the simulated network. `randomized` has seeded runs in it, `cases` has specific
//! scenarios, `restored` starts restored nodes, `single_node` drives one state machine directly,
//! and `bytes` feeds corrupt input to the decoders.

mod bytes;
mod cases;
mod randomized;
mod restored;
mod single_node;
mod world;
