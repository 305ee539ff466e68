//! Per-database views of a shard's keys (`proto::values::database`).

use super::expiries::Expiries;
use super::{ItemRef, ShardState};
use proto::ids::Slot;
use proto::values::database::Database;
use proto::values::slots::slot_of;

impl ShardState {
    /// The slots of this shard that may have keys of the database.
    pub(super) fn slots_of(&self, database: Database) -> impl DoubleEndedIterator<Item = Slot> + use<> {
        let all = self.first.0..self.first.0 + self.slot_count();
        let slots = match database.slot() {
            None => all,
            Some(own) if all.contains(&own.0) => own.0..own.0 + 1,
            Some(own) => own.0..own.0,
        };
        slots.map(Slot)
    }

    /// The exact number of keys of a database in this shard. It can take as long as a visit of all
    /// hashes with hidden fields.
    pub fn count_in(&self, database: Database) -> usize {
        self.len_in(database) - self.drained_len(|key| Database::of(key) == database)
    }

    /// The number of keys of a database in this shard, including its drained hashes.
    pub fn len_in(&self, database: Database) -> usize {
        let tagged = |database| self.slots_of(database).map(|slot| self.tagged_in(slot)).sum::<usize>();
        match database {
            Database::MAIN => self.len() - Database::numbered().map(tagged).sum::<usize>(),
            other => tagged(other),
        }
    }

    /// How many keys of a numbered database have an expiry. Items that are overdue count until they
    /// are removed.
    pub fn expiring_in(&self, database: Database) -> usize {
        self.slots_of(database).map(|slot| self.slot(slot).tagged_expiring_len()).sum()
    }

    /// The part of the allocated size that belongs to a database other than 0.
    pub fn allocated_bytes_in(&self, database: Database) -> u64 {
        debug_assert_ne!(database, Database::MAIN);
        let slots = self.slots_of(database).map(|slot| self.slot(slot));
        slots
            .map(|slot| slot.tagged_bytes() + Expiries::allocated_bytes_for(slot.tagged_expiring_len()))
            .sum()
    }

    /// The exact number of keys of database 0 in a slot.
    pub fn len_of_main(&self, slot: Slot) -> usize {
        let drained = self.drained_len(|key| slot_of(key) == slot && Database::of(key) == Database::MAIN);
        self.len_of(slot) - self.tagged_in(slot) - drained
    }

    fn tagged_in(&self, slot: Slot) -> usize {
        self.slot(slot).tagged_len() - self.expiry.overdue_tagged_len_of(slot.0)
    }

    /// The keys of a database in this shard, with their items.
    pub fn iter_database(&self, database: Database) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        self.slots_of(database).flat_map(move |slot| self.iter_slot(slot, database))
    }

    /// Those in one slot.
    pub fn iter_slot(&self, slot: Slot, database: Database) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        let candidates = self.slot(slot).candidates_from(Some(database), 0);
        candidates.filter(move |(key, item)| Database::of(key) == database && !self.is_hidden(*item))
    }
}
