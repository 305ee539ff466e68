//! Tests of a whole shard: expiry, counters, snapshots and scans.

use super::*;
use bytes::Bytes;
use proto::values::database::Database;
use std::collections::BTreeSet;

fn shard() -> ShardState {
    ShardState::new(Slot(0), 16_384)
}

fn expiring(at_ms: u64, version: Timestamp) -> Item {
    Item::new(Value::string(&b"v"[..]), version, Some(at_ms))
}

fn at(wall_ms: u64) -> Timestamp {
    Timestamp::from_wall_ms(wall_ms)
}

#[test]
fn keys_expire_exactly_at_their_expiry() {
    let mut state = shard();
    state.put(b"a", expiring(100, at(1)));
    state.put(b"b", expiring(200, at(1)));
    state.put(b"c", Item::string(b"v", at(1)));
    assert_eq!(state.next_expiry_ms(), Some(100));
    state.advance(at(99));
    assert_eq!(state.len(), 3);
    state.advance(at(100));
    let key = b"a".to_vec();
    let item = state.stored(b"a").map(ItemRef::to_item);
    let expired =
        Expired { key, version: at(1), at: at(100), past: Past::born_at(1), had_expiry: true, item };
    assert_eq!(state.sweep(9), [expired]);
    assert!(state.get(b"a").is_none() && state.get(b"b").is_some());
    assert_eq!(state.version_of(b"a"), at(100));
    assert_eq!(state.next_expiry_ms(), Some(200));
    state.advance(at(1000));
    assert_eq!((state.len(), state.next_expiry_ms()), (1, None));
}

#[test]
fn key_written_already_expired_is_deleted_at_its_version() {
    let mut state = shard();
    state.put(b"a", expiring(100, at(150)));
    state.advance(at(200));
    state.sweep(9);
    assert_eq!(state.version_of(b"a"), at(150));
}

#[test]
fn an_expiry_that_is_taken_away_or_moved_does_not_fire() {
    let mut state = shard();
    state.put(b"a", expiring(100, at(1)));
    state.put(b"a", Item::string(b"v", at(2)));
    state.put(b"b", expiring(100, at(1)));
    state.put(b"b", expiring(300, at(2)));
    state.put(b"c", expiring(100, at(1)));
    state.remove(b"c", at(3));
    state.advance(at(200));
    assert!(state.sweep(9).is_empty());
    assert_eq!((state.len(), state.expiry.len()), (2, 1));
    assert_eq!(state.version_of(b"c"), at(3));
}

#[test]
fn counters_go_back_to_zero() {
    let mut state = shard();
    for number in 0..1000u64 {
        state.put(format!("key:{number}").as_bytes(), expiring(number + 1, at(0)));
    }
    assert_eq!(state.len(), 1000);
    for number in 0..500u64 {
        assert!(state.remove(format!("key:{number}").as_bytes(), at(0)).is_some());
    }
    assert!(state.remove(b"key:0", at(9)).is_none());
    state.advance(at(2000));
    assert_eq!(state.len(), 0);
    assert_eq!(state.sweep(usize::MAX).len(), 500);
    assert_eq!((state.len(), state.bytes(), state.expiry.len()), (0, 0, 0));
}

#[test]
fn a_frozen_slot_does_not_change_under_its_reader() {
    let mut state = shard();
    state.put(b"a", Item::string(b"old", at(1)));
    let frozen = state.freeze();
    state.put(b"a", Item::string(b"new", at(2)));
    let (_, slot) = &frozen[usize::from(slot_of(b"a").0)];
    let born = |text: &[u8], ms| {
        let mut item = Item::string(text, at(ms));
        item.past = Past::born_at(ms);
        item
    };
    assert_eq!(slot.get(b"a"), Some(born(b"old", 1).view()));
    assert_eq!(state.get(b"a"), Some(born(b"new", 2).view()));
    drop(frozen);
    let before = Arc::as_ptr(&state.slots[usize::from(slot_of(b"a").0)]);
    state.put(b"a", Item::string(b"newer", at(3)));
    assert_eq!(
        before,
        Arc::as_ptr(&state.slots[usize::from(slot_of(b"a").0)]),
        "an unshared slot was copied"
    );
}

#[test]
fn shard_restored_from_slots_equals_the_original() {
    let mut state = shard();
    for number in 0..100u64 {
        state.put(format!("key:{number}").as_bytes(), expiring(number + 10, at(0)));
    }
    state.advance(at(20));
    let mut copy = shard();
    copy.put(b"leftover", expiring(5, at(0)));
    for (slot, content) in state.freeze() {
        copy.replace_slot(slot, content);
    }
    copy.advance(state.last());
    assert_eq!(copy.slot_digests(), state.slot_digests());
    assert_eq!((copy.len(), copy.bytes(), copy.expiries()), (state.len(), state.bytes(), state.expiries()));
    copy.advance(at(60));
    state.advance(at(60));
    assert_eq!(copy.slot_digests(), state.slot_digests());
}

#[test]
fn writes_to_an_excerpt_or_overlay_do_not_change_the_shard() {
    let mut state = shard();
    state.put(b"a", expiring(100, at(1)));
    state.put(b"b", Item::string(b"v", at(2)));
    state.put(b"gone", Item::string(b"v", at(2)));
    state.remove(b"gone", at(3));
    state.advance(at(50));
    let before = state.slot_digests();
    let mut excerpt = state.excerpt(&[b"a", b"gone", b"nosuch"]);
    assert_eq!((excerpt.len(), excerpt.last()), (1, at(50)));
    assert_eq!((excerpt.version_of(b"gone"), excerpt.get(b"a")), (at(3), state.get(b"a")));
    excerpt.remove(b"a", at(60));
    let mut overlay = state.overlay();
    overlay.put(b"c", Item::string(b"new", at(60)));
    overlay.remove(b"a", at(60));
    assert_eq!((overlay.len(), state.len()), (2, 2));
    assert_eq!(state.slot_digests(), before);
    assert_eq!(state.next_expiry_ms(), Some(100));
}

#[test]
fn an_overlay_writes_and_deletes_overdue_keys_as_if_they_were_absent() {
    let mut state = shard();
    state.put(b"a", expiring(100, at(1)));
    state.put(b"b", expiring(100, at(1)));
    state.put(b"later", expiring(900, at(1)));
    state.advance(at(200));
    let mut overlay = state.overlay();
    overlay.put(b"a", Item::string(b"new", at(200)));
    assert_eq!((overlay.len(), overlay.overdue_len(), overlay.expiries()), (2, 1, (1, 900)));
    assert!(overlay.remove(b"a", at(200)).is_some() && overlay.remove(b"b", at(200)).is_none());
    assert!(overlay.remove(b"later", at(200)).is_some());
    assert_eq!((overlay.len(), overlay.overdue_len(), overlay.expiries()), (0, 1, (0, 0)));
    assert_eq!((state.len(), state.overdue_len(), state.expiries()), (1, 2, (1, 900)));
}

#[test]
fn a_flush_leaves_deletions_where_there_were_keys() {
    let mut state = shard();
    state.put(b"a", expiring(10, at(1)));
    state.flush(at(5));
    assert_eq!((state.len(), state.bytes(), state.next_expiry_ms()), (0, 0, None));
    assert_eq!((state.version_of(b"a"), state.version_of(b"b")), (at(5), Timestamp::ZERO));
}

#[test]
fn scan_returns_every_key_once_for_any_count() {
    let mut state = shard();
    for number in 0..300 {
        state.put(format!("{{tag}}{number}").as_bytes(), Item::string(b"", at(1)));
        state.put(format!("key:{number}").as_bytes(), Item::string(b"", at(1)));
    }
    for count in [1, 7, 1000] {
        let mut seen = Vec::new();
        let mut cursor = Some(Cursor::from_number(0).expect("a cursor"));
        while let Some(from) = cursor {
            let (found, next) = state.scan(Database::MAIN, from, count, usize::MAX);
            seen.extend(found.iter().map(|(key, _)| key.to_vec()));
            cursor = next;
        }
        let total = seen.len();
        seen.sort();
        seen.dedup();
        assert_eq!((total, seen.len()), (600, 600));
    }
}

#[test]
fn a_scan_of_one_shard_ends_at_the_next() {
    let state = ShardState::new(Slot(512), 512);
    let begin = Cursor::from_number(0).expect("a cursor");
    let (found, next) = state.scan(Database::MAIN, begin, 10, 99);
    assert!(found.is_empty());
    assert_eq!(next.map(Cursor::slot), Some(Slot(1024)));
    assert_eq!(ShardState::new(Slot(15_872), 512).scan(Database::MAIN, begin, 10, 99).1, None);
}

#[test]
fn random_keys_are_spread_over_small_and_large_slots() {
    let mut state = shard();
    assert_eq!(state.random_key(Database::MAIN, 7), None);
    for number in 0..1000 {
        state.put(format!("{{tag}}{number}").as_bytes(), Item::string(b"", at(1)));
    }
    state.put(b"other", Item::string(b"", at(1)));
    let mut seen = BTreeSet::new();
    for seed in 0..100_000u64 {
        seen.insert(
            state
                .random_key(Database::MAIN, seed.wrapping_mul(0x9e37_79b9_7f4a_7c15))
                .expect("there are keys"),
        );
    }
    assert!(seen.len() > 900, "{}", seen.len());
    assert!(seen.contains(&b"other"[..]));
}

#[test]
fn random_key_skips_many_overdue_items() {
    let mut state = shard();
    for number in 0..10_000 {
        state.put(format!("key:{number}").as_bytes(), expiring(100, at(1)));
    }
    state.put(b"kept", Item::string(b"", at(1)));
    state.advance(at(200));
    assert!((0..100).all(|seed| state.random_key(Database::MAIN, seed) == Some(b"kept")));
    state.remove(b"kept", at(200));
    assert_eq!(state.random_key(Database::MAIN, 7), None);
}

fn set(members: std::ops::Range<u32>) -> Value {
    let mut set = Set::default();
    for number in members {
        assert!(set.insert(&number.to_le_bytes()[..]));
    }
    set.into_value()
}

#[test]
fn edit_in_place_equals_put() {
    let mut edited = shard();
    let mut put = shard();
    for state in [&mut edited, &mut put] {
        state.put(b"k", Item::new(set(0..1000), at(1), Some(900)));
    }
    let frozen = edited.freeze();
    let before = edited.slot_digests();
    let answer = edited.edit(b"k", at(2), |value| {
        let set = Set::of_mut(value).expect("a set");
        (set.remove(&7u32.to_le_bytes()), true)
    });
    assert_eq!(answer, Some(true));
    let mut smaller = set(0..1000);
    Set::of_mut(&mut smaller).expect("a set").remove(&7u32.to_le_bytes());
    put.put_changed(b"k", Item::new(smaller, at(2), Some(900)));
    assert_eq!((edited.slot_digests(), edited.bytes()), (put.slot_digests(), put.bytes()));
    assert_eq!(edited.get(b"k"), put.get(b"k"));
    let kept: Vec<_> = frozen.iter().map(|(slot, content)| (*slot, content.digest())).collect();
    assert_eq!(kept, before, "a frozen slot changed");
    assert_eq!(edited.edit(b"k", at(3), |_| ((), false)), Some(()));
    assert_eq!(edited.version_of(b"k"), at(2));
    assert_eq!(edited.edit(b"absent", at(3), |_| ((), true)), None);
}

#[test]
fn a_collection_that_becomes_empty_deletes_its_key() {
    let mut state = shard();
    state.put(b"k", Item::new(set(0..1), at(1), Some(900)));
    state.edit(b"k", at(5), |value| (Set::of_mut(value).expect("a set").remove_all(&[0]), true));
    assert_eq!((state.len(), state.bytes(), state.next_expiry_ms()), (0, 0, None));
    assert_eq!(state.version_of(b"k"), at(5));
}

/// Everything that a reader can observe about the keys of a shard.
fn observe(state: &ShardState, names: &[String]) -> Vec<String> {
    let cursor = Cursor::from_number(0).expect("a cursor");
    let mut observe = vec![
        format!("{} {:?} {}", state.len(), state.next_expiry_ms(), state.is_empty()),
        format!("{:?}", state.iter().map(|(key, _)| key.to_vec()).collect::<Vec<_>>()),
        format!("{:?}", state.scan(Database::MAIN, cursor, usize::MAX, usize::MAX).0.len()),
        format!("{}", state.random_key(Database::MAIN, 5).is_none()),
    ];
    for name in names {
        let key = name.as_bytes();
        let slot = slot_of(name.as_bytes());
        observe.push(format!("{name} {:?} {} {}", state.get(key), state.version_of(key), state.len_of(slot)));
        observe.push(format!(
            "{} {}",
            state.newest_deletion(slot),
            state.iter_slot(slot, Database::MAIN).count()
        ));
    }
    observe
}

#[test]
fn overdue_items_are_indistinguishable_from_removed_ones() {
    let mut lazy = shard();
    let mut eager = shard();
    let names: Vec<String> =
        (0..600).map(|n| if n % 3 == 0 { format!("{{tag}}{n}") } else { format!("key:{n}") }).collect();
    for state in [&mut lazy, &mut eager] {
        for (n, name) in names.iter().enumerate() {
            let expiry = (n % 5 != 0).then_some(100 + n as u64 % 7);
            state.put(name.as_bytes(), Item::new(Value::string(&b"v"[..]), at(1), expiry));
        }
    }
    for now in [100, 103, 103, 200] {
        lazy.advance(at(now));
        eager.advance(at(now));
        eager.sweep(usize::MAX);
        assert_eq!(observe(&lazy, &names), observe(&eager, &names), "at {now}");
        // An overlay has no next expiry.
        assert_eq!(lazy.overlay().len(), eager.len());
        assert_eq!(
            observe(&lazy.overlay(), &names)[1..],
            observe(&eager, &names)[1..],
            "at {now}, in an overlay"
        );
        assert!(lazy.sweep(50).len() >= 50);
        assert_eq!(observe(&lazy, &names), observe(&eager, &names), "at {now}, after some were swept");
        // A write to an overdue key finds it absent.
        let key = names[(now % 90) as usize + 1].as_bytes();
        for state in [&mut lazy, &mut eager] {
            state.remove(key, at(now));
            state.edit(key, at(now), |_| ((), true));
            state.put(key, Item::string(b"new", at(now)));
        }
        assert_eq!(observe(&lazy, &names), observe(&eager, &names), "at {now}, after a write");
    }
    assert!(lazy.overdue_len() > 100);
    // A replica restored from the shard's slots has the same overdue items.
    let mut copy = shard();
    for (slot, content) in lazy.freeze() {
        copy.replace_slot(slot, content);
    }
    copy.advance(lazy.last());
    assert!(copy.expiry.due_by(u64::MAX).eq(lazy.expiry.due_by(u64::MAX)));
    assert_eq!((copy.overdue_len(), copy.expiries()), (lazy.overdue_len(), lazy.expiries()));
    assert_eq!(copy.sweep(70), lazy.sweep(70));
    lazy.sweep(usize::MAX);
    assert_eq!((lazy.slot_digests(), lazy.bytes()), (eager.slot_digests(), eager.bytes()));
}

#[test]
fn deleted_values_are_freed_incrementally_and_counted_until_then() {
    let mut state = shard();
    let rounds = |state: &mut ShardState| {
        let mut rounds = 0;
        let mut bytes = state.lazy_free().bytes();
        while !state.lazy_free().is_empty() {
            state.lazy_free().free(1_000);
            assert!(state.lazy_free().bytes() <= bytes);
            rounds += 1;
            bytes = state.lazy_free().bytes();
        }
        assert_eq!(bytes, 0);
        rounds
    };
    state.put(b"large", Item::new(set(0..100_000), at(1), None));
    state.put(b"small", Item::new(set(0..10), at(1), None));
    let bytes = state.allocated_bytes();
    state.remove(b"small", at(2));
    assert!(state.lazy_free().is_empty(), "it is free already");
    state.remove(b"large", at(2));
    assert!(state.bytes() == 0 && state.lazy_free().bytes() * 10 > bytes * 9);
    assert!((80..200).contains(&rounds(&mut state)));
    // A value that something else still holds stays, and nothing is freed.
    state.put(b"large", Item::new(set(0..100_000), at(3), None));
    let kept = state.get(b"large").map(ItemRef::to_item);
    state.put(b"large", Item::string(b"", at(4)));
    assert_eq!(rounds(&mut state), 1);
    state.put(b"large", kept.expect("it was there"));
    for number in 0..5_000 {
        state.put(format!("{{tag}}{number}").as_bytes(), expiring(900, at(5)));
    }
    state.flush(at(6));
    assert!((85..220).contains(&rounds(&mut state)));
}

#[test]
fn databases_are_isolated() {
    let numbered = Database::selected(3).expect("there is one");
    let mut state = shard();
    let name = |database: Database, number: u32| database.stored(&Bytes::from(format!("k{number}")));
    for number in 0..40 {
        state.put(&name(Database::MAIN, number), Item::string(b"v", at(1)));
    }
    for number in 0..1_000 {
        let expires_at_ms = (number < 10).then_some(50);
        state.put(&name(numbered, number), Item::new(Value::string(&b"v"[..]), at(1), expires_at_ms));
    }
    let counts = |state: &ShardState| {
        let scanned = |database| {
            let mut cursor = Cursor::from_number(0);
            let mut found = 0;
            while let Some(from) = cursor {
                let (keys, next) = state.scan(database, from, 7, usize::MAX);
                assert!(keys.iter().all(|(key, _)| Database::of(key) == database));
                cursor = next;
                found += keys.len();
            }
            found
        };
        [Database::MAIN, numbered, Database::SCRIPTS].map(|database| {
            assert_eq!(state.iter_database(database).count(), state.len_in(database));
            assert_eq!(scanned(database), state.len_in(database));
            state.len_in(database)
        })
    };
    assert_eq!(counts(&state), [40, 1_000, 0]);
    assert_eq!(state.expiring_in(numbered), 10);
    state.put(&name(numbered, 9), Item::string(b"for ever", at(2)));
    assert_eq!(state.expiring_in(numbered), 9);
    state.put(&name(numbered, 9), Item::new(Value::string(&b"v"[..]), at(3), Some(50)));
    state.advance(at(50));
    assert_eq!(counts(&state), [40, 990, 0], "some have expired and are not removed yet");
    state.sweep(usize::MAX);
    for number in 10..1_000 {
        state.remove(&name(numbered, number), at(60));
    }
    assert_eq!(counts(&state), [40, 0, 0]);
    assert!((0..50).all(|seed| state.random_key(Database::MAIN, seed).is_some()));
    assert_eq!(state.random_key(numbered, 1), None);
}

#[test]
fn overwrite_in_place_equals_put_and_preserves_snapshots() {
    let key = b"key";
    let at = Timestamp(9);
    let olds: [fn() -> Item; 4] = [
        || Item::string(&[1; 100], Timestamp(1)),
        || Item::string(&[1; 50], Timestamp(1)),
        || Item::string(&[1; 100], Timestamp(1)).edited(),
        || Item::new(Value::string(&[1; 100]), Timestamp(1), Some(5_000)),
    ];
    let seen = |state: &ShardState| {
        (
            state.get(key).map(ItemRef::to_item),
            state.slot_digests(),
            state.bytes(),
            state.len(),
            state.expiries(),
        )
    };
    let mut expected = ShardState::new(slot_of(key), 1);
    expected.put(key, Item::string(&[2; 100], at));
    for (old, is_frozen) in olds.into_iter().flat_map(|old| [(old, false), (old, true)]) {
        let mut state = ShardState::new(slot_of(key), 1);
        state.put(key, old());
        let frozen = is_frozen.then(|| state.freeze());
        state.put_string(key, &[2; 100], at, None);
        assert_eq!(seen(&state), seen(&expected));
        assert!(frozen.is_none_or(|slots| slots[0].1.get(key) == Some(old().view())));
    }
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "the expiry index differs from the items")]
fn the_check_finds_an_expiry_that_the_index_lacks() {
    let mut state = shard();
    state.put(b"a", expiring(100, at(1)));
    state.forget_expiry(slot_of(b"a"), b"a", Some(100));
    state.check_invariants();
}

#[test]
fn quiet_changes_of_a_stream_move_its_version_but_are_no_modification_also_after_decoding() {
    let mut state = ShardState::sparse(Timestamp(9));
    state.put(b"s", Item::new(Stream::default().into_value(), Timestamp(2), None));
    let unmodified_since = |state: &ShardState| {
        let item = decode_item(&encode_item(b"s", state.get(b"s").expect("it exists"))).expect("it is valid");
        assert_eq!(Some(item.view()), state.get(b"s"));
        (1..9).filter(|version| item.view().is_unmodified_since(Timestamp(*version))).collect::<Vec<u64>>()
    };
    for (at, edited, versions) in [
        (3, Edited::Quietly, &[2, 3][..]),
        (4, Edited::Quietly, &[2, 3, 4]),
        (4, Edited::Yes, &[4]),
        (4, Edited::Quietly, &[4]),
        (5, Edited::No, &[4]),
        (6, Edited::Quietly, &[4, 5, 6]),
    ] {
        state.edit(b"s", Timestamp(at), |_| ((), edited));
        assert_eq!(unmodified_since(&state), versions, "{edited:?} at {at}");
    }
    let copy = state.get(b"s").expect("it exists").to_item();
    state.put_changed(b"s", copy);
    assert_eq!(unmodified_since(&state), [6]);
}
