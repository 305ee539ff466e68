//! The deterministic simulator: runs the unmodified node core in one thread, with time, network,
//! disks and clocks derived from one seed.
//!
//! `server` drives the core in production; this crate is a second driver for the same core. A run
//! has a safety phase with faults enabled. Then all faults are healed, and the cluster must finish
//! and converge within a bound of virtual time. `docs/internals/simulator.md` explains how to use
//! it.
//!
//! * `params`: everything that a seed determines, and overrides for it.
//! * `world`: the event loop, machines, network, disks, clocks and the driver.
//! * `faults`: the fault plan and its injection.
//! * `clients`: the layer through which all clients send Redis commands.
//! * `actors`: small applications that check their own replies.
//! * `workload`: clients whose history the checkers compare with the logs.
//! * `disasters`: backup, restore and forced recovery.
//! * `drills`: experiments that bound the bytes and waiting times of cross-shard requests.
//! * `endurance`: fixed cases in which applications run through an outage of minutes.
//! * `miniature`: worlds of one key, which try the rule for weak writes on every command.
//! * `checkers`: the invariants.
//! * `runner`: the phases of a run, batches, shrinking and the command line.
//! * `trace`, `coverage`: the record of a run, and counts of what it reached.
//! * `stories`: scripted scenarios without randomness.
//!
//! Invariant: a run is a function of its seed. It depends on no clock, file, memory address or hash
//! map order.

pub mod actors;
pub mod checkers;
pub mod clients;
pub mod coverage;
pub mod disasters;
pub mod drills;
pub mod endurance;
pub mod faults;
pub mod miniature;
pub mod params;
pub mod runner;
pub mod stories;
pub mod trace;
pub mod workload;
pub mod world;
