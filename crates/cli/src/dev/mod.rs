//! `dev`: a cluster of node processes on this machine.
//!
//! * `plan` has the directories, ports and flags of a cluster, and `layout` stores them for the
//!   next start.
//! * `cluster` starts, monitors and stops the processes, and for tests kills, pauses and resumes
//!   them. `availability` checks that a node's ports and data directory are free.
//! * `command` runs a cluster in the foreground and `background` without a terminal. `lock` finds
//!   the `dev` that is running in a directory, and `parent` ties a node's lifetime to it.
//!
//! End-to-end tests start their clusters with the same [`Cluster`], so they test what users run.
//!
//! Invariants: no node outlives the process that started it, however that process exits. A node
//! that has exited is never restarted automatically.

mod availability;
mod background;
mod cluster;
mod command;
mod layout;
mod lock;
mod parent;
mod plan;
mod regions;

pub use availability::check_port;
pub use cluster::{Cluster, DevError, NodeExit};
pub use plan::{Host, NodePlan, Plan, start_arguments};

pub(crate) use command::run;
pub(crate) use parent::exit_with_parent;
pub use regions::Regions;
