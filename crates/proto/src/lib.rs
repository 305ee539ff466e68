//! IDs, timestamps, commands, replies, peer messages and limits, with their encodings.
//!
//! This crate defines everything that two crates or two nodes exchange, but no behaviour: `node`
//! executes commands, and routes messages using the cluster metadata.
//!
//! * [`values`]: keys, values and replies.
//! * [`resp`] decodes a client's bytes, [`commands`] parses them, and [`acl`] checks its rights.
//! * [`request`]: the parsed command, whose reads and writes are [`ops`], and its outcome.
//! * [`peer`]: the messages between nodes.
//! * [`log`]: the entries of a Raft log. [`wire`] encodes the most frequent entries and messages.
//! * [`watch`] and [`status`]: what a node reports about its keys and about itself.
//! * [`legacy`]: the forms that only earlier releases have logged or sent.
//!
//! Invariant: this crate is deterministic. It has no clock, thread, socket, file or random source.

pub mod acl;
pub mod commands;
pub mod hlc;
pub mod ids;
pub mod legacy;
pub mod limit_scale;
pub mod limits;
pub mod log;
pub mod ops;
pub mod peer;
pub mod request;
pub mod resp;
pub mod scaling;
pub mod status;
pub mod time;
pub mod values;
pub mod watch;
pub mod wire;
