//! The load generator of `quartet bench`, for Quartet, Redis and etcd.
//!
//! * `scenarios`: the measurements.
//! * `connection`, `session`, `resp`, `etcd`: connections and protocols. The codecs are minimal, so
//!   that every store gets the same requests and the generator uses little CPU.
//! * `keys`, `zipf`: keys, values and key distributions.
//! * `histogram`, `processes`: latency, CPU time and memory.
//!
//! This crate does not start servers or print results.

pub mod connection;
pub mod etcd;
pub mod histogram;
pub mod keys;
pub mod processes;
pub mod resp;
pub mod scenarios;
pub mod session;
pub mod zipf;
