//! All integration tests of this crate in one binary, which builds much faster than one per file.

/// Makes two tests of each function, which takes the cluster's protocol version.
macro_rules! with_and_without_batches {
    ($($test:ident,)*) => {
        mod with_batches {
            $(#[test] fn $test() { super::$test(proto::versions::Versions::OURS.newest) })*
        }
        mod without_batches {
            $(#[test] fn $test() { super::$test(proto::versions::Versions::BATCHES - 1) })*
        }
    };
}

mod cluster;

mod arbitration;
mod batches;
mod blocking;
mod busy;
mod catch_up;
mod changed_keys;
mod clocks;
mod collections;
mod coordinator;
mod cross_shard_commands;
mod cross_shard_scripts;
mod cross_shard_transactions;
mod disks;
mod elections;
mod eviction;
mod field_expiry;
mod forced_recovery;
mod four_levels;
mod hints;
mod keyspace_notifications;
mod large;
mod leaving;
mod listed_origins;
mod memory;
mod model;
mod own_replicas;
mod pipelines;
mod point_in_time;
mod promises;
mod quarantine;
mod reclaiming;
mod removed_leader;
mod request_ids;
mod resolving;
mod rules;
mod scans;
mod script_rights;
mod state_machine;
mod statistics;
mod stored_tables;
mod stream_reads;
mod three_nodes;
mod transactions;
mod unreachable_origins;
mod versions;
mod waits;
mod watches;
mod work_limit;
