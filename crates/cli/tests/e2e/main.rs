//! End-to-end tests: the real binary, real processes, real sockets, real kills.
//!
//! Each test has its own cluster, data directory and ports, so tests can run in parallel. A test
//! waits for a condition, with a generous timeout that only ends a hang. It sleeps only to give a
//! fault its duration, or to show that something does not happen.
//!
//! `cargo test` builds this program only if it is named, so each test is marked as ignored, with
//! the tier that runs it (`docs/internals/testing.md`). A test fails if it is run without the
//! rights or tools that it needs.

#![allow(clippy::print_stderr)] // a failed test prints the last log lines of its nodes

mod acks;
mod ap_store;
mod backup;
mod backup_safety;
mod batch;
mod bench;
mod bootstrap;
mod broken_links;
mod cart;
mod chaos;
mod chaos_disks;
mod client_sessions;
mod conflicts;
mod damaged_files;
mod dashboard_api;
mod dev;
mod doctor;
mod faults;
mod full_disk;
mod graceful;
mod growth;
mod healing_store;
mod hostile;
mod incidents;
mod lifecycle;
mod limits;
mod locks;
mod long_strings;
mod members;
#[cfg(target_os = "linux")] // it reads `/proc`
mod memory;
mod monitoring;
mod one_address;
mod open_node;
mod overload;
mod oversized_elements;
mod packaging;
mod partitioned_store;
mod peer_security;
mod permissions;
mod power_failure;
mod probes;
mod quorum_loss;
mod rebuild;
mod replacement;
mod restore_from;
mod script_limits;
mod secrets;
mod sentinel;
mod slow_commands;
mod snapshots;
mod soak;
mod sockets;
mod stored_scripts;
#[path = "../support/mod.rs"]
#[allow(dead_code, reason = "the other program of end-to-end tests uses the rest")]
mod support;
mod tls;
mod transfer;
mod transfer_faults;
mod transfer_formats;
mod users;
mod wal_writes;
mod watch_faults;
mod watches;
mod weak_transactions;
mod workers;
