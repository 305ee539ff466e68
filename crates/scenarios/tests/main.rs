//! Tests that drive real cores message by message, in one program, which builds much faster than
//! one for each file.
//!
//! They have a package of their own because a package's tests are optimised as its library is.
//! Optimising these would cost minutes of compile time.

mod cluster;

mod abridged_appends;
mod archives;
mod batches;
mod blocking;
mod busy;
mod catch_up;
mod changed_keys;
mod clocks;
mod commit_notices;
mod cross_shard_commands;
mod cross_shard_scripts;
mod cross_shard_transactions;
mod damaged_snapshots;
mod disks;
mod elections;
mod eviction;
mod fast_paths;
mod faulty_peers;
mod field_expiry;
mod flushes;
mod forced_recovery;
mod four_levels;
mod group_commit;
mod hints;
mod keyspace_notifications;
mod lagging_replicas;
mod large;
mod leaving;
mod legacy;
mod listed_origins;
mod long_logs;
mod lost_shards;
mod memory;
mod merged_sets;
mod own_replicas;
mod pipelines;
mod point_in_time;
mod quarantine;
mod reclaiming;
mod reloads;
mod remote_values;
mod replay_work;
mod request_ids;
mod resolving;
mod revocations;
mod rules;
mod scans;
mod script_rights;
mod script_sandbox;
mod sleep;
mod snapshot_turns;
mod state_machine;
mod statistics;
mod stream_reads;
mod three_nodes;
mod transactions;
mod unequal_limits;
mod unreachable_origins;
mod uploads;
mod versions;
mod waits;
mod watched_keys;
mod watches;
mod weak_pipelines;
mod work_limit;
