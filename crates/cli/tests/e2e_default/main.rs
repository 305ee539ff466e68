//! The subjects of end-to-end tests of which `cargo test` runs at least one. The program `e2e` has
//! the other subjects, and its header applies here too.

#![allow(clippy::print_stderr)] // a failed test prints the last log lines of its nodes

mod client_cache;
mod clients;
mod command_line;
mod crash;
mod disconnects;
mod held_upgrade;
mod http;
mod levels;
mod old_data_dirs;
mod partition_table;
mod reference;
mod script_effects;
mod standalone_port;
#[path = "../support/mod.rs"]
#[allow(dead_code, reason = "the other program of end-to-end tests uses the rest")]
mod support;
mod user_text;
