//! Commands that read and write keys.
//!
//! * `key_value`: `get`, `put`, `del`, `cas`, `incr` and `append`.
//! * `keys`: `keys`, and scanning and printing for commands on several keys.
//! * `conflicts` and `watch`: the commands of these names. `conflict_files`: `conflicts --all`.
//! * `executor` runs their operations with the requested consistency options.

mod collections;
mod conflict_files;
pub(crate) mod conflicts;
mod executor;
pub(crate) mod key_value;
pub(crate) mod keys;
pub(crate) mod watch;
