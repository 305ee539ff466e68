//! Commands on values, one file for each family.
//!
//! * `strings`, with `counters` (integers), `long_double` (INCRBYFLOAT) and `lcs`.
//! * `sets`, `hashes`, `lists` and `sorted_sets` (with `sorted_set_unions`), over their shared
//!   parts (`collection`), with random choices (`draw`).
//! * `streams`, with `stream_groups` (consumers) and `stream_info` (XINFO, XPENDING).
//! * `bitmaps`, with `hyperloglog`: the bits of strings.
//! * `selections`, with `geo` (places) and `sort`.
//! * `keys`: keys of any type, with `expiry`, `encoding` and the key space (`scan`, `glob`).
//! * `effort`: how many elements a read looks at. `work`: the limit on one command.
//!
//! Each family has an `apply` and a `read` over a [`ShardState`](storage::state::ShardState). The
//! texts of errors are Redis's, word for word.

pub(crate) mod bitmaps;
mod collection;
mod counters;
mod draw;
pub(crate) mod effort;
mod encoding;
pub(crate) mod expiry;
mod field_expiry;
mod geo;
pub mod glob;
pub(crate) mod hashes;
mod hyperloglog;
pub(crate) mod keys;
mod lcs;
pub(crate) mod lists;
mod long_double;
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
