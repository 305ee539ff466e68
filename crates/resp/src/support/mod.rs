//! Deterministic helpers that the frontend shares with the HTTP API, backups and peer links, so
//! that they behave alike. A driver needs none of them to run a frontend.

mod age;
pub mod backups;
pub mod cluster_changes;
mod fingerprints;
mod text;
mod throttle;
mod voters;
mod write_queue;

pub use crate::commands::admin::check_relayed_size;
pub use crate::commands::cluster_settings::cluster_name;
pub use crate::connection::replies::{class_of, error_reply};
pub use age::known_age_ms;
pub use fingerprints::add_fingerprint;
pub use text::{Text, json_of};
pub use throttle::Throttle;
pub use voters::Voters;
pub use write_queue::WriteQueue;

/// The members and settings of the cluster as JSON.
pub mod members {
    pub use crate::commands::members::{overview, settings};
}
