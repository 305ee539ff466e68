//! IDs, timestamps, commands, replies, peer messages and limits, with their encodings.
//!
//! This crate defines everything that two crates or two nodes exchange, but no behaviour: `node`
//! executes commands, and routes messages using the cluster metadata.
//!
//! Invariant: this crate is deterministic. It has no clock, thread, socket, file or random source.

pub mod abridged;
pub mod acl;
pub mod admin;
pub mod archive;
pub mod batch;
pub mod blocking;
pub mod changed_keys;
pub mod command;
pub mod commands;
pub mod conflict_record;
pub mod database;
pub mod entry_run;
pub mod error;
pub mod eviction;
pub mod frame;
pub mod geo;
pub mod glob;
pub mod hlc;
pub mod ids;
pub mod json;
pub mod key_events;
pub mod level;
pub mod lifetime;
pub mod limits;
pub mod log_entry;
mod logged_replies;
pub mod memory_parts;
pub mod migration;
pub mod ops;
pub mod outcome;
pub mod peer;
pub mod printable;
pub mod quota;
pub mod reply;
pub mod resp;
pub mod returned;
pub mod scaling;
pub mod score;
pub mod script;
pub mod script_calls;
pub mod script_header;
pub mod sequencer;
pub mod session;
pub mod shipped;
pub mod slots;
pub mod span;
pub mod status;
pub mod stored_errors;
pub mod stream_id;
pub mod subscribers;
pub mod superseded;
pub mod tentative;
pub mod time;
pub mod timing;
pub mod two_phase;
pub mod upload;
pub mod versions;
pub mod watch;
pub mod wire;
