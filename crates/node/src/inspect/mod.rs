//! Read-only views of a core, for the driver and the simulator.
//!
//! * `report`: status, routing, cluster metadata and probes of one core.
//! * `whole_node`: the same, combined over all cores of a node.
//! * `figures`: a copy of one core's part of the status, which any thread can combine.
//! * `info_stats`: the counters for `INFO` and the metrics. `replica`: one key in the local
//!   replica.

pub mod figures;
pub mod info_stats;
pub mod replica;
pub mod report;
pub mod watch_stats;
pub mod whole_node;
