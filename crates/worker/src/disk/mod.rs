//! The WAL that all groups and workers of a node share, and the health of its disk.

pub(crate) mod disk_health;
pub(crate) mod shared_log;

pub use disk_health::{DiskContext, DiskHealth, fatal_disk_message, growth_rejection, needs_space, no_room};
pub use shared_log::journal_entry::{JOURNAL, JournalEntry};
pub use shared_log::{Journals, SharedLog};
