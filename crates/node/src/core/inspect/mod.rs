//! Read-only views of a core, for the driver and the simulator.
//!
//! * `report`: status, routing, cluster metadata and probes of one core.
//! * `whole_node`: the same, combined over all cores of a node.
//! * `info_stats`: the counters for `INFO`.

pub mod info_stats;
pub mod report;
pub mod whole_node;
