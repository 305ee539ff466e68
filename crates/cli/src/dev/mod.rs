//! `dev`: a cluster of node processes on this machine.
//!
//! * `plan` has the folders, ports and flags of a cluster, and `folder` keeps them for the next
//!   start.
//! * `cluster` starts, watches and stops the processes, and for tests kills, pauses and resumes
//!   them. `occupied` finds the process that has a node's place.
//! * `command` prints for the person. `background` runs a cluster without a terminal, and
//!   `presence` finds a `dev` that runs in a folder.
//!
//! End-to-end tests start their clusters with the same [`Cluster`], so they test what a person
//! runs.
//!
//! Invariants: no node outlives the process that started it, however that one ends. A node that has
//! ended is never started again by itself.

mod background;
mod cluster;
mod command;
mod layout;
mod availability;
mod parent;
mod plan;
mod lock;

pub use cluster::{Cluster, Death, DevError};
pub use availability::check_port;
pub use plan::{Host, NodePlan, Plan};

pub(crate) use command::run;
pub(crate) use parent::exit_with_parent;
