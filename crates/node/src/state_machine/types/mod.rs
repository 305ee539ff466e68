//! Commands on values, one file per family.
//!
//! * `strings`, with `counters` (integers), `long_double` (INCRBYFLOAT) and `lcs`.
//! * `sets`, `hashes`, `lists` and `sorted_sets` (with `sorted_set_unions`), which share
//!   `collection` and `random`.
//! * `streams`, with `stream_groups` (consumer groups) and `stream_info` (XINFO, XPENDING).
//! * `bitmaps` and `hyperloglog`.
//! * `selections`, with `geo` (geospatial) and `sort`.
//! * `keys`: keys of any type, with `expiry`, `encoding` and the keyspace (`scan`).
//! * `effort` estimates how many elements a read visits. `work` enforces the work limit.
//!
//! Each family has an `apply` and a `read` over a [`ShardState`](storage::state::ShardState).
//! Errors that Redis also has use its exact text. Error texts are replicated state (see
//! `state_machine`).

pub(crate) mod bitmaps;
mod collection;
mod counters;
pub(crate) mod effort;
mod encoding;
pub(crate) mod expiry;
mod field_expiry;
mod geo;
pub(crate) mod hashes;
mod hyperloglog;
pub(crate) mod keys;
mod lcs;
pub(crate) mod lists;
mod long_double;
pub(crate) mod random;
mod scan;
pub(crate) mod selections;
pub(crate) mod sets;
pub(crate) mod sort;
pub(crate) mod sorted_set_unions;
pub(crate) mod sorted_sets;
mod stream_groups;
mod stream_info;
pub(crate) mod streams;
pub(crate) mod strings;
pub(crate) mod work;
