//! The data types: what each operation (`proto::ops`) does to a shard's values, and what it costs.
//!
//! Each type is a directory: `strings`, `hashes`, `lists`, `sets`, `sorted_sets`, `streams`,
//! `bitmaps` (with HyperLogLog), `selections` (geospatial and SORT), `json`, and `keys` for keys of
//! any type. They share `collection`, `compact`, `long_double` and `random`. Each has the same
//! parts:
//!
//! * `apply` and `read` execute its operations on a [`ShardState`](storage::state::ShardState).
//!   `apply` changes it only through a `writer`, which fills a [`Report`].
//! * `cost` describes them to the estimates: [`effort`] for the elements that a read visits,
//!   [`work`] for CPU time, [`script_cost`] for a script's budget, [`replay_cost`] for the time of
//!   a restart, and [`growth`] for memory.
//! * `footprint` describes its writes to arbitration and to batches ([`footprint`]).
//!
//! No match on an enum has a default case, so an operation that one of them omits does not compile.
//!
//! The crate is deterministic, and knows nothing about logs, replicas or consistency levels.
//! Errors that Redis also has use its exact text, and all others are a `Reply::Abort` ([`aborts`]).
//! Replies are replicated state, so a released operation must keep its effect and its error texts
//! (`proto::legacy::forms`). A type's module `legacy` has the code that only earlier forms run.

#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

/// Evaluates an expression for the operation in a `Write` or a `Read`, with `$module` as the module
/// of its type.
macro_rules! for_type {
    ($kind:ident, $operation:expr, $module:ident, $inner:ident => $body:expr) => {
        match $operation {
            $kind::String($inner) => {
                use crate::strings as $module;
                $body
            }
            $kind::Key($inner) => {
                use crate::keys as $module;
                $body
            }
            $kind::Set($inner) => {
                use crate::sets as $module;
                $body
            }
            $kind::Hash($inner) => {
                use crate::hashes as $module;
                $body
            }
            $kind::List($inner) => {
                use crate::lists as $module;
                $body
            }
            $kind::SortedSet($inner) => {
                use crate::sorted_sets as $module;
                $body
            }
            $kind::Stream($inner) => {
                use crate::streams as $module;
                $body
            }
            $kind::Bitmap($inner) => {
                use crate::bitmaps as $module;
                $body
            }
            $kind::Selection($inner) => {
                use crate::selections as $module;
                $body
            }
            $kind::Json($inner) => {
                use crate::json as $module;
                $body
            }
        }
    };
}

pub mod aborts;
mod apply;
mod bitmaps;
mod collection;
mod compact;
pub mod effort;
pub mod footprint;
pub mod growth;
mod hashes;
pub mod json;
pub mod keys;
pub mod limits;
mod lists;
mod long_double;
pub mod random;
mod read;
#[cfg(test)]
mod released_results;
pub mod replay_cost;
pub mod reply_estimate;
pub mod reply_limits;
mod report;
pub mod script_cost;
pub mod selections;
mod sets;
pub mod sorted_sets;
mod streams;
mod strings;
pub mod work;
mod writer;

pub use apply::{Applied, apply, apply_reporting, flush_copy};
pub use growth::grows;
pub use read::read;
pub use report::{Event, Listing, Report};
