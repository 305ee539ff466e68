//! Transactions, scripts and commands whose keys may span shards.
//!
//! * `plan` determines whether one shard can execute a `MULTI` block or a script.
//! * `cross_shard` builds the request for the sequencer otherwise, and `sequenced` sends it and
//!   handles the reply.
//! * `homes` chooses the path of a script whose declared keys are in one shard.
//! * `hot_keys` tracks the keys that cross-shard scripts are using.
//! * `read_lists` gets the keys that scripts have read.

pub(super) mod cross_shard;
pub(super) mod homes;
pub(super) mod hot_keys;
pub(super) mod plan;
pub(super) mod read_lists;
pub(super) mod sequenced;
