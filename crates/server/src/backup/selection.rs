//! The keys that a restore keeps, when not all of them fit into one node's memory.
//!
//! Stored scripts and functions are always kept.

use proto::ids::Slot;
use proto::values::database::{self, Database};
use std::ops::RangeInclusive;

/// The keys that a restore keeps. The default keeps every key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Only the keys of these hash slots are kept.
    pub slots: Option<RangeInclusive<u16>>,
    /// Keys that start with one of these are left out, in every database.
    pub without_prefixes: Vec<Vec<u8>>,
    /// The numbers of the databases that are left out.
    pub without_databases: Vec<u8>,
}

impl Selection {
    /// Whether it keeps every key, whatever the data is.
    pub fn is_everything(&self) -> bool {
        *self == Selection::default()
    }

    /// Whether the key with this slot and stored name is kept.
    pub(super) fn keeps(&self, slot: Slot, stored: &[u8]) -> bool {
        let database = Database::of(stored);
        let name = database::plain(stored);
        database == Database::SCRIPTS
            || self.slots.as_ref().is_none_or(|slots| slots.contains(&slot.0))
                && !self.without_databases.contains(&database.number())
                && !self.without_prefixes.iter().any(|prefix| name.starts_with(prefix))
    }
}
