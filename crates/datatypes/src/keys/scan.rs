//! Keyspace commands: KEYS, SCAN, RANDOMKEY and the keys of a slot.

use crate::limits::MAX_SCAN_BYTES;
use bytes::Bytes;
use proto::ids::Slot;
use proto::ops::{KeySpaceRead, TypeFilter};
use proto::values::database::{Database, plain};
use proto::values::glob::Pattern;
use proto::values::reply::Reply;
use storage::state::{Cursor, ItemRef, ShardState};
use xxhash_rust::xxh3::xxh3_64;

/// A key without its database prefix.
fn bulk(key: &[u8]) -> Reply {
    Reply::Bulk(Bytes::copy_from_slice(plain(key)))
}

pub(super) fn keys(state: &ShardState, database: Database, pattern: &[u8]) -> Reply {
    let pattern = Pattern::new(pattern);
    let keys = state.iter_database(database).filter(|(key, _)| pattern.matches(plain(key)));
    Reply::Array(keys.map(|(key, _)| bulk(key)).collect())
}

/// Serves a read of a whole database that is stored in this shard.
pub(super) fn database(state: &ShardState, database: Database, read: &KeySpaceRead) -> Reply {
    match read {
        KeySpaceRead::Count => Reply::Int(state.count_in(database) as i64),
        KeySpaceRead::Keys { pattern } => keys(state, database, pattern),
        KeySpaceRead::Scan { cursor, count, pattern, type_filter } => {
            let mut reply =
                scan(state, Some(database), &Step { cursor: *cursor, count: *count, pattern, type_filter });
            if let Reply::Array(parts) = &mut reply {
                parts.truncate(2); // the count is for a scan over several shards
            }
            reply
        }
        KeySpaceRead::RandomKey { seed } => {
            state.random_key(database, xxh3_64(&seed.to_le_bytes())).map_or(Reply::Nil, bulk)
        }
    }
}

/// The arguments of one call of SCAN.
pub(super) struct Step<'a> {
    pub(super) cursor: u64,
    pub(super) count: u32,
    pub(super) pattern: &'a Option<Bytes>,
    pub(super) type_filter: &'a Option<TypeFilter>,
}

/// One step of a scan in one shard: `[next cursor, keys, number of keys found]`. The last number
/// counts also keys that do not match. A step examines about COUNT keys, or fewer if their names
/// are long.
///
/// A step may end inside its shard and have found fewer keys than COUNT: their names were long, or
/// keys had expired. It then reports COUNT all the same. So the coordinator ends the call here. The
/// cursor of a further shard would skip the rest of this one.
///
/// `whole` is a database that this state has in full. Otherwise the step is one shard's part of a
/// scan of database 0, which is never logged.
pub(super) fn scan(state: &ShardState, whole: Option<Database>, step: &Step<'_>) -> Reply {
    let Step { cursor, count, pattern, type_filter } = *step;
    let Some(cursor) = Cursor::from_number(cursor) else { return Reply::error("ERR invalid cursor") };
    let pattern = pattern.as_deref().map(Pattern::new);
    let max_bytes = MAX_SCAN_BYTES / pattern.as_ref().map_or(1, Pattern::steps);
    let count = count.max(1) as usize;
    let (found, next) = match whole {
        Some(database) => state.scan(database, cursor, count, max_bytes),
        None => state.scan_in(Some(Database::MAIN), cursor, count, max_bytes),
    };
    let ends_inside = next.is_some_and(|next| state.slots().any(|slot| slot == next.slot()));
    let looked = if ends_inside { found.len().max(count) } else { found.len() };
    let has_type = |item: &ItemRef<'_>| {
        type_filter
            .as_ref()
            .is_none_or(|TypeFilter(name)| name.eq_ignore_ascii_case(item.value.type_name().as_bytes()))
    };
    let keys = found
        .into_iter()
        .filter(|(key, item)| {
            has_type(item) && pattern.as_ref().is_none_or(|pattern| pattern.matches(plain(key)))
        })
        .map(|(key, _)| bulk(key));
    let keys = Reply::Array(keys.collect());
    Reply::Array(vec![
        Reply::bulk(next.map_or(0, Cursor::number).to_string()),
        keys,
        Reply::Int(looked as i64),
    ])
}

/// `[number of keys, key or Nil]`. The seed is hashed, because the coordinator has selected the
/// shard by the same one.
pub(super) fn random_key(state: &ShardState, seed: u64) -> Reply {
    let key = state.random_key(Database::MAIN, xxh3_64(&seed.to_le_bytes())).map_or(Reply::Nil, bulk);
    Reply::Array(vec![Reply::Int(state.count_in(Database::MAIN) as i64), key])
}

pub(super) fn keys_in_slot(state: &ShardState, slot: Slot, count: u32) -> Reply {
    let keys = state.iter_slot(slot, Database::MAIN);
    Reply::Array(keys.take(count as usize).map(|(key, _)| bulk(key)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::values::slots::slot_of;
    use storage::state::{Item, Value};

    /// Scans a shard of one slot to its end. Each step inside the shard must report as many keys as
    /// it was asked for. Returns the number of keys, and that of the steps.
    fn scan_all(state: &ShardState, count: u32, pattern: Option<&[u8]>) -> (usize, usize) {
        let mut cursor = 0;
        let mut keys = 0;
        let mut steps = 0;
        let pattern = &pattern.map(Bytes::copy_from_slice);
        let type_filter = &None;
        loop {
            let step = Step { cursor, count, pattern, type_filter };
            let Reply::Array(parts) = scan(state, None, &step) else { panic!("no step") };
            let [Reply::Bulk(next), Reply::Array(found), Reply::Int(looked)] = &parts[..] else {
                panic!("no step: {parts:?}")
            };
            keys += found.len();
            steps += 1;
            cursor = std::str::from_utf8(next).expect("text").parse().expect("a number");
            if Cursor::from_number(cursor).expect("a cursor").slot() != state.first_slot() {
                return (keys, steps);
            }
            assert!(*looked >= i64::from(count), "step {steps} reports {looked} of {count} keys");
        }
    }

    #[test]
    fn a_step_that_ends_inside_its_shard_reports_as_many_keys_as_it_was_asked_for() {
        let item = |expires_at_ms| Item::new(Value::string(b"v"), Timestamp(1), expires_at_ms);
        let mut state = ShardState::new(slot_of(b"{t}"), 1);
        for number in 0..100 {
            let expires_at_ms = (number % 10 != 0).then_some(100);
            state.put(format!("{{t}}{number}").as_bytes(), item(expires_at_ms));
        }
        state.advance(Timestamp::from_wall_ms(200));
        assert_eq!(state.overdue_len(), 90);
        let (keys, steps) = scan_all(&state, 7, None);
        assert!(keys == 10 && steps > 10, "{keys} keys in {steps} steps");

        let mut state = ShardState::new(slot_of(b"{t}"), 1);
        let run = "x".repeat(1_000);
        for number in 0..12 {
            state.put(format!("{{t}}{number}{}", run.repeat(60)).as_bytes(), item(None));
        }
        // With so long a pattern a step examines 256 KiB of names.
        let (keys, steps) = scan_all(&state, 1_000, Some(format!("*{run}*").as_bytes()));
        assert!(keys == 12 && steps > 2, "{keys} keys in {steps} steps");
    }
}
