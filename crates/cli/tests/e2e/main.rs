//! End-to-end tests: the real binary, real processes, real sockets, real kills.
//!
//! They are one program, because linking takes most of the time. Each test has its own cluster, in
//! its own folder and at its own ports. It waits for the status of the nodes and never for a fixed
//! time. The limits are generous: they end a test that hangs, and measure nothing.

#![allow(clippy::print_stderr)] // a failed test prints the last log lines of its nodes

mod ap_store;
mod backup;
mod batch;
mod bench;
mod broken_links;
mod cart;
mod client_cache;
mod clients;
mod command_line;
mod conflicts;
mod copies;
mod cores;
mod crash;
mod dev;
mod disconnects;
mod faults;
mod founding;
mod full_disk;
mod graceful;
mod growth;
mod healing_store;
mod hostile;
mod http;
mod hurt;
mod hurt_disks;
mod levels;
mod lost_majority;
mod members;
mod overload;
mod packaging;
mod partition_table;
mod partitioned_store;
mod power;
mod rebuild;
mod script_limits;
mod slow_commands;
mod snapshots;
mod soak;
mod sockets;
mod stored;
mod stored_scripts;
mod support;
mod transfer;
mod user_text;
