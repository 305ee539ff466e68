//! Transactions, scripts and commands whose keys may span shards.
//!
//! * `plan` determines whether one shard can execute a `MULTI` block or a script.
//! * `cross_shard` builds the request for the sequencer otherwise, and `sequenced` sends it and
//!   handles the reply.
//! * `homes` tracks which scripts stay in the shard of their declared keys.
//! * `legacy` executes cross-shard requests while the cluster is below `Versions::BATCHES`.

pub(super) mod cross_shard;
pub(super) mod homes;
pub(crate) mod legacy;
pub(super) mod plan;
pub(super) mod sequenced;
