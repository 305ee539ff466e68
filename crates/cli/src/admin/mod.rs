//! Commands that inspect and administer a cluster.
//!
//! * Inspection: `status`, `doctor`, `wait`, `trace`, and `locate` (the command `where`).
//! * Changes to the cluster metadata: `members` (`drain`, `leave`, `plan`) and `settings`. Both
//!   send their changes through `request`. `users` lists and replaces the users.
//! * Failures: `fault` injects them, `recover` forces recovery after quorum loss, and `rebuild`
//!   resets a damaged data directory.

pub(crate) mod doctor;
pub(crate) mod fault;
pub(crate) mod locate;
pub(crate) mod members;
pub(crate) mod rebuild;
pub(crate) mod recover;
mod request;
pub(crate) mod settings;
pub(crate) mod status;
pub(crate) mod trace;
pub(crate) mod users;
pub(crate) mod wait;
