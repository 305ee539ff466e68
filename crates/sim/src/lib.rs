//! The simulated world: the whole node core, unchanged, in one thread, with time, network, disks
//! and clocks drawn from one seed.
//!
//! `server` has the driver for the real world, and this crate has another one for the same core. A
//! run goes through a safety phase with faults on. Then everything is healed, and the cluster must
//! finish and converge within a bound of virtual time. `docs/internals/simulator.md` explains how to use it.
//!
//! * `random`, `schedule`, `clocks`, `sim_disk`, `network`, `silent_link_faults`: the world's
//!   parts.
//! * `params`, `faults`, `tentative_mix`, `aims`: everything that a seed decides. `overrides`: the
//!   changes that a person, or `shrink`, makes to it.
//! * `operations`, `workload`: the clients' requests, and what clients remember. `work_story`:
//!   counts of them.
//! * `machine`, `founders`: a node's machine, and how it becomes a member.
//! * `world`: the loop over events. Beside it `body` drives cores, `links` and `client_transport`
//!   connect them, `inject` and `disk_faults` do damage, `moves` lets replicas come and go.
//! * `disasters`: backups, and clusters that lose all nodes or a majority for good.
//! * `judges`: the invariants, one file each.
//! * `run`, `verdict`, `batch`, `shrink`: phases of a run, how it can end, many seeds on some
//!   threads, the smallest world that still fails. `planted_table`: how soon planted bugs are
//!   caught.
//! * `write_gaps`: how long writes stand still when links break.
//! * `stories`: the same cores in a world where nothing is drawn.
//! * `trace`, `shiviz`, `describe`, `coverage`: what happened, for comparing, for reading, for
//!   drawing, for counting.
//!
//! Invariant: a run is a function of its seed. Nothing here reads a clock, a file, an address or
//! the order of a hash map.

pub mod checkers;
pub mod coverage;
pub mod disasters;
pub mod faults;
pub mod params;
pub mod runner;
pub mod stories;
pub mod trace;
pub mod workload;
pub mod world;
