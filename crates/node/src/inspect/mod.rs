//! Read-only views of a node, for the driver and the simulator.
//!
//! * `whole_node`: the accessors of `Core`, combined over all workers.
//! * `info_stats`: the counters for `INFO` and the metrics.
//! * `replica`: one key in the local replica.

pub(crate) mod info_stats;
pub(crate) mod replica;
pub(crate) mod whole_node;
