//! Transactions, scripts and commands whose keys may span shards.
//!
//! * `plan` determines whether one shard can execute a `MULTI` block or a script.
//! * `cross_shard` builds the request for the sequencer otherwise. It travels in a write channel
//!   of its own, so plain writes to the sequencer's shard do not wait behind it.
//! * `script_paths` chooses the path of a script whose declared keys are in one shard.
//! * `request_ids` sends a write with an ID to the table that its retries will find.
//! * `hot_keys` tracks the keys that cross-shard scripts are using.
//! * `read_lists` gets the keys that scripts have read.

pub(crate) mod cross_shard;
pub(crate) mod hot_keys;
pub(crate) mod plan;
pub(crate) mod read_lists;
pub(crate) mod request_ids;
pub(crate) mod script_paths;
