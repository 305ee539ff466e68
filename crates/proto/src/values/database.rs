//! Numbered databases (`SELECT`).
//!
//! Database 0 spans all shards. Each other database lives entirely in one slot: its keys are stored
//! with a hash tag of its own as a prefix. Clients cannot write that tag, because database 0
//! rejects keys that start with it. So slots, snapshots and backups are independent of databases.
//! The tags are part of the stored format and never change.
//!
//! One more database, which clients cannot select, holds the scripts of `SCRIPT LOAD`.

use crate::ids::Slot;
use crate::values::slots::slot_of;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The length of a tag, including the braces.
pub const TAG_BYTES: usize = 5;

/// The hash with the text of each function library, in the database of stored scripts.
pub const LIBRARIES: &[u8] = b"libraries";

/// The last byte of each tag, from database 1 on. They spread the databases over the slots.
const ENDINGS: [u8; 16] = [52, 244, 209, 114, 87, 151, 178, 214, 243, 51, 22, 181, 144, 80, 117, 21];

/// The number of a database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Database(u8);

impl Database {
    /// Database 0.
    pub const MAIN: Database = Database(0);
    /// The database of stored scripts.
    pub const SCRIPTS: Database = Database(16);

    /// The number of databases that clients can select.
    pub const SELECTABLE: usize = 16;

    /// The database that a client selects by this number.
    pub fn selected(number: i64) -> Option<Database> {
        u8::try_from(number).ok().filter(|number| *number < 16).map(Database)
    }

    /// Its number.
    pub fn number(self) -> u8 {
        self.0
    }

    /// The databases that live in one slot each.
    pub fn numbered() -> impl Iterator<Item = Database> {
        (1..=ENDINGS.len() as u8).map(Database)
    }

    fn tag(self) -> Option<[u8; TAG_BYTES]> {
        let ending = ENDINGS.get(usize::from(self.0).checked_sub(1)?)?;
        Some([b'{', 0, self.0, *ending, b'}'])
    }

    /// The slot with all its keys; `None` for database 0.
    pub fn slot(self) -> Option<Slot> {
        self.tag().map(|tag| slot_of(&tag))
    }

    /// The name under which a key of this database is stored.
    pub fn stored(self, key: &Bytes) -> Bytes {
        self.tag().map_or_else(|| key.clone(), |tag| Bytes::from([&tag[..], key].concat()))
    }

    /// The name under which a borrowed key of this database is stored.
    #[inline]
    pub fn stored_name(self, key: &[u8]) -> Cow<'_, [u8]> {
        self.tag().map_or(Cow::Borrowed(key), |tag| Cow::Owned([&tag[..], key].concat()))
    }

    /// The database of a stored name.
    pub fn of(stored: &[u8]) -> Database {
        match stored {
            [b'{', 0, number, ..] => Database(*number).named(stored),
            _ => Database::MAIN,
        }
    }

    fn named(self, stored: &[u8]) -> Database {
        if self.tag().is_some_and(|tag| stored.starts_with(&tag)) { self } else { Database::MAIN }
    }
}

/// The client-visible name of a stored key.
pub fn plain(stored: &[u8]) -> &[u8] {
    if Database::of(stored) == Database::MAIN { stored } else { &stored[TAG_BYTES..] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_databases_are_spread_over_the_shards() {
        let shards: BTreeSet<u16> =
            Database::numbered().filter_map(|database| database.slot()).map(|slot| slot.0 / 512).collect();
        assert_eq!(shards.len(), 16, "each database has its own shard out of 32");
        assert_eq!(Database::MAIN.slot(), None);
    }

    #[test]
    fn a_stored_name_splits_into_database_and_key() {
        let key = Bytes::from_static(b"k{t}");
        for database in Database::numbered() {
            let stored = database.stored(&key);
            assert_eq!((Database::of(&stored), plain(&stored)), (database, &key[..]));
            assert_eq!(Some(slot_of(&stored)), database.slot());
        }
        assert_eq!(Database::MAIN.stored(&key), key);
        for other in [&b"k"[..], b"", b"{", b"{\0", b"{\0\x01x}k", b"{\0\x63\x34}k"] {
            assert_eq!((Database::of(other), plain(other)), (Database::MAIN, other));
        }
        assert_eq!(
            (Database::selected(15), Database::selected(16), Database::selected(-1)),
            (Some(Database(15)), None, None)
        );
    }

    /// Stored key names must never change their meaning.
    #[test]
    fn database_tags_are_stable() {
        assert_eq!(Database(1).stored(&Bytes::from_static(b"k")), &b"{\0\x01\x34}k"[..]);
        assert_eq!(Database(16).stored(&Bytes::from_static(b"k")), &b"{\0\x10\x15}k"[..]);
    }
}
