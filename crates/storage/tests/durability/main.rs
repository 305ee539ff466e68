//! Tests the storage crate on a faulty disk: crashes at every operation, torn and lost writes, bit
//! flips, and failed fsyncs.
//!
//! All randomness comes from a seed, which a failure prints.

mod data_dir;
mod faulty_disk;
mod formats;
mod identity;
mod large_values;
mod log_crashes;
mod log_damage;
mod log_deferred;
mod log_end;
mod log_reuse;
mod received_snapshots;
mod snapshot_deltas;
mod snapshots;
