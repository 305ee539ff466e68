//! The archiver in a simulated `world`, with a `node` that has a real state machine.
//!
//! `stories` has one mishap in each test, and `month` a seeded sequence of them. `scale` counts the
//! requests in a large archive.

mod month;
mod node;
mod scale;
mod stories;
mod world;
