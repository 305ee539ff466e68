//! Finds the keys of database 0 in the slot of a large numbered database.
//!
//! One in 16,384 keys of database 0 hashes to that slot. Without this index, `KEYS`, `SCAN` and
//! `RANDOMKEY` in database 0 would pass over the whole numbered database to find them.
//!
//! The index is local: whether a slot has one changes neither its content nor its order.
//!
//! Invariant: it has the position of each such key once, in ascending order.

/// A slot with fewer keys of a numbered database is searched directly.
const MIN_OTHER_KEYS: usize = 1_024;
/// With more keys of database 0, a direct search finds them often enough.
const MAX_KEYS: usize = 16_384;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MainKeys {
    positions: Vec<u64>,
}

impl MainKeys {
    /// Whether a slot with these numbers of keys should get an index. It keeps the index until it
    /// has twice as many keys of database 0, so that it seldom builds one again.
    pub(super) fn is_due(main: usize, other: usize) -> bool {
        other >= MIN_OTHER_KEYS && main <= MAX_KEYS / 2
    }

    pub(super) fn of(ascending: impl Iterator<Item = u64>) -> MainKeys {
        MainKeys { positions: ascending.collect() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.positions.len() >= MAX_KEYS
    }

    pub(super) fn insert(&mut self, position: u64) {
        self.positions.insert(self.count_below(position), position);
    }

    pub(super) fn remove(&mut self, position: u64) {
        self.positions.remove(self.count_below(position));
    }

    /// The distinct positions, from this one on.
    pub(super) fn iter_from(&self, position: u64) -> impl Iterator<Item = u64> {
        self.positions[self.count_below(position)..].chunk_by(u64::eq).map(|equal| equal[0])
    }

    fn count_below(&self, position: u64) -> usize {
        self.positions.partition_point(|other| *other < position)
    }
}

#[cfg(test)]
mod tests {
    use crate::state::{Cursor, ShardState};
    use bytes::Bytes;
    use proto::hlc::Timestamp;
    use proto::values::database::Database;
    use proto::values::slots::slot_of;

    #[test]
    fn database_0_is_listed_without_passing_over_the_database_that_shares_its_slot() {
        let numbered = Database::selected(1).expect("it exists");
        let slot = numbered.slot().expect("it has a slot");
        let mut tags = (0..u32::MAX).map(|number| format!("{{{number}}}"));
        let tag = tags.find(|tag| slot_of(tag.as_bytes()) == slot).expect("every slot has a tag");
        let mut state = ShardState::new(slot, 1);
        let at = Timestamp(1);
        for number in 0..3_000 {
            state.put_string(&numbered.stored(&Bytes::from(number.to_string())), b"v", at, None);
            state.put_string(format!("{tag}{}", number / 100).as_bytes(), b"v", at, None);
        }
        for number in [0, 29] {
            state.remove(format!("{tag}{number}").as_bytes(), at);
        }
        state.check_invariants();
        let expected: Vec<_> = state.iter().filter(|(key, _)| key.starts_with(tag.as_bytes())).collect();
        assert_eq!(expected.len(), 28);
        assert_eq!(state.iter_database(Database::MAIN).collect::<Vec<_>>(), expected);

        // A step may examine the names of database 0, and few others.
        let step = |from, count| state.scan_in(Some(Database::MAIN), from, count, 400);
        let (first, next) = step(Cursor::from_number(0).expect("the start"), 10);
        assert_eq!([first, step(next.expect("a cursor"), 100).0].concat(), expected);
    }
}
