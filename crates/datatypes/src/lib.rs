//! The data types: what each operation (`proto::ops`) does to a shard's values, and what it costs.
//!
//! Each type is a directory with an `apply` and a `read` over a
//! [`ShardState`](storage::state::ShardState): `strings`, `hashes`, `lists`, `sets`, `sorted_sets`,
//! `streams`, `bitmaps` (with HyperLogLog), `selections` (geospatial and SORT), and `keys` for keys
//! of any type. They share `collection`, `long_double` and `random`.
//!
//! `effort` estimates how many elements a read visits, `work` the CPU time of an operation, and
//! `growth` the memory that a write adds.
//!
//! The crate is deterministic, and knows nothing about logs, replicas or consistency levels.
//! Errors that Redis also has use its exact text. Replies are replicated state, so a released
//! operation must keep its effect and its error texts (`proto::ops::Flag`).

mod apply;
mod bitmaps;
mod collection;
pub mod effort;
pub mod growth;
mod hashes;
pub mod keys;
mod lists;
mod long_double;
pub mod random;
mod read;
pub mod selections;
mod sets;
pub mod sorted_sets;
mod streams;
mod strings;
pub mod work;

pub use apply::{Applied, apply, flush_copy, grows};
pub use read::read;
