//! Transactions, scripts and commands whose keys may span shards.
//!
//! * `plan` determines whether one shard can execute a `MULTI` block or a script.
//! * `cross_shard` builds the request for the sequencer otherwise, and `sequenced` sends it and
//!   handles the reply.
//! * `homes` chooses the path of a script whose declared keys are in one shard.
//! * `hot_keys` tracks the keys that cross-shard scripts are using.
//! * `read_lists` gets the keys that scripts have read.

pub(crate) mod cross_shard;
pub(crate) mod homes;
pub(crate) mod hot_keys;
pub(crate) mod plan;
pub(crate) mod read_lists;
pub(crate) mod sequenced;
