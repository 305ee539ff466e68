//! The keys of a watch: one key, or all keys of one database with a prefix.

use crate::ids::Slot;
use crate::values::database::Database;
use crate::values::slots::{slot_of, slot_of_prefix};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The keys of a watch, by their stored names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Scope {
    /// One key.
    Key(Bytes),
    /// The keys with this prefix, in the prefix's own database.
    Prefix(Bytes),
}

impl Scope {
    /// All keys of a database.
    pub fn of_database(database: Database) -> Scope {
        Scope::Prefix(database.stored(&Bytes::new()))
    }

    /// The key or the prefix.
    pub fn bytes(&self) -> &Bytes {
        let (Scope::Key(bytes) | Scope::Prefix(bytes)) = self;
        bytes
    }

    /// The database of its keys.
    pub fn database(&self) -> Database {
        Database::of(self.bytes())
    }

    /// Whether it contains this stored name.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Scope::Key(own) => own == key,
            Scope::Prefix(prefix) => key.starts_with(prefix) && Database::of(key) == self.database(),
        }
    }

    /// Whether it contains all keys of another scope.
    pub fn covers(&self, other: &Scope) -> bool {
        self.contains(other.bytes()) && !matches!((self, other), (Scope::Key(_), Scope::Prefix(_)))
    }

    /// The slot of all its keys, if they share one.
    pub fn slot(&self) -> Option<Slot> {
        match self {
            Scope::Key(key) => Some(slot_of(key)),
            Scope::Prefix(prefix) => slot_of_prefix(prefix),
        }
    }

    /// A copy that does not keep a network or log buffer alive.
    pub fn detached(&self) -> Scope {
        let bytes = Bytes::copy_from_slice(self.bytes());
        if matches!(self, Scope::Key(_)) { Scope::Key(bytes) } else { Scope::Prefix(bytes) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_stays_within_its_database() {
        let first = Database::selected(1).unwrap();
        let key = first.stored(&"k".into());
        assert!(Scope::of_database(first).contains(&key));
        for length in 0..5 {
            assert!(!Scope::Prefix(key.slice(..length)).contains(&key), "{length} bytes of the tag");
        }
    }

    #[test]
    fn only_a_complete_hash_tag_determines_the_slot() {
        let slot = |prefix: &'static str| Scope::Prefix(prefix.into()).slot();
        assert_eq!(slot("a{b}c"), Some(slot_of(b"b")));
        assert_eq!([slot(""), slot("a{b"), slot("{}{b}")], [None; 3]);
    }

    #[test]
    fn a_key_does_not_cover_the_prefix_of_its_name() {
        let key = Scope::Key("a".into());
        let prefix = Scope::Prefix("a".into());
        assert!(prefix.covers(&key) && key.covers(&key) && !key.covers(&prefix));
    }
}
