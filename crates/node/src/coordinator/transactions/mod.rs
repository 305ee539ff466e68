//! Transactions, scripts and commands whose keys may span shards.
//!
//! * `plan` determines whether one shard can execute a `MULTI` block or a script.
//! * `cross_shard` builds the request for the sequencer otherwise, and `sequenced` sends it and
//!   handles the reply.
//! * `homes` tracks which scripts stay in the shard of their declared keys.
//! * `hot_keys` tracks the keys that cross-shard scripts are using.

pub(super) mod cross_shard;
pub(super) mod homes;
pub(super) mod hot_keys;
pub(super) mod plan;
pub(super) mod sequenced;
