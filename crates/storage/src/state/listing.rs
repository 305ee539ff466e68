//! Lists a shard's keys: all of them, a batch of a scan, or a random one.

use super::slot::position_of;
use super::{Cursor, ItemRef, ShardState, cursor};
use proto::values::database::Database;

impl ShardState {
    /// Every key with its item, in the order of slots and positions.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], ItemRef<'_>)> {
        self.slots.iter().flat_map(|content| content.iter()).filter(|(_, item)| !self.is_hidden(*item))
    }

    /// Runs one `SCAN` iteration over the keys of one database. A cursor before this shard starts
    /// at its first slot. Examines about `count` items of that database, and stops early once the
    /// keys total `max_bytes`. Items in the same place are returned together.
    ///
    /// Returns the items and the next cursor, which may point into the next shard, or is `None`
    /// after the last slot of the key space. Transactions call this, so all releases must agree:
    /// the keys of other databases count toward `max_bytes`.
    pub fn scan(
        &self,
        database: Database,
        from: Cursor,
        count: usize,
        max_bytes: usize,
    ) -> (Vec<(&[u8], ItemRef<'_>)>, Option<Cursor>) {
        self.scan_among(None, Some(database), from, count, max_bytes)
    }

    /// Like [`ShardState::scan`], but it avoids other databases, so replicas may end a step at
    /// different keys. `None` stands for all databases.
    pub fn scan_in(
        &self,
        only: Option<Database>,
        from: Cursor,
        count: usize,
        max_bytes: usize,
    ) -> (Vec<(&[u8], ItemRef<'_>)>, Option<Cursor>) {
        self.scan_among(only, only, from, count, max_bytes)
    }

    fn scan_among(
        &self,
        candidates: Option<Database>,
        only: Option<Database>,
        from: Cursor,
        count: usize,
        max_bytes: usize,
    ) -> (Vec<(&[u8], ItemRef<'_>)>, Option<Cursor>) {
        // Database 0 spans all slots.
        let database = only.unwrap_or(Database::MAIN);
        let mut found = Vec::new();
        let mut looked_at = 0;
        let mut bytes = 0;
        let slots = || self.slots_of(database);
        for slot in slots().filter(|&slot| slot >= from.slot() && !self.slot(slot).is_empty()) {
            let start = if slot == from.slot() { from.position() } else { 0 };
            let mut items = self.slot(slot).candidates_from(candidates, start).peekable();
            while let Some((key, item)) = items.next() {
                let is_its = only.is_none() || Database::of(key) == database;
                looked_at += usize::from(is_its);
                bytes += key.len();
                if is_its && !self.is_hidden(item) {
                    found.push((key, item));
                }
                if looked_at >= count || bytes >= max_bytes {
                    let position = position_of(key);
                    if items.peek().is_none_or(|(next, _)| !cursor::is_one_place(position_of(next), position))
                    {
                        return (found, Cursor::after(slot, position));
                    }
                }
            }
        }
        let end = if database == Database::MAIN { slots().next_back() } else { None };
        (found, end.and_then(Cursor::after_slot))
    }

    /// A key of a database, selected by `seed`; `None` if there is none.
    pub fn random_key(&self, database: Database, seed: u64) -> Option<&[u8]> {
        /// After this many samples hit overdue items or another database, the first key is used.
        const TRIES: u64 = 64;
        let drawn = (0..TRIES).filter_map(|number| {
            let seed = seed.wrapping_add(number << 40 | number);
            match database.slot() {
                Some(_) => self.slots_of(database).next().and_then(|slot| self.slot(slot).pick(seed)),
                None => self.pick(seed),
            }
        });
        let mut left = drawn.filter(|key| Database::of(key) == database && self.get(key).is_some());
        left.next().or_else(|| self.iter_database(database).next().map(|(key, _)| key))
    }

    fn pick(&self, seed: u64) -> Option<&[u8]> {
        let total = self.counts.total() as u64;
        let (first, mut index) = self.counts.locate(seed.checked_rem(total)? as usize)?;
        for content in &self.slots[first..] {
            match index.checked_sub(content.len()) {
                Some(rest) => index = rest,
                None => {
                    return content.pick((index as u64).wrapping_add(seed / total * content.len() as u64));
                }
            }
        }
        None
    }
}
